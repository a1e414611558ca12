# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Checkpoints name the versions that all ranks have read, also before a resume."""

import json
import os

import fsspec
import lightning
import pytest
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from inputs import A, B, C, forget_inputs, noted, put_versions, record, saved
from test_hugging_face import fresh_accelerate  # noqa: F401
from test_pretrained import OLD
from test_stored_trainer import steps, trainer
from torch.distributed.checkpoint.state_dict_saver import AsyncCheckpointerType

from strongroom import Objects, note_input
from strongroom.checkpoint import Reader, Writer
from strongroom.filesystem import StrongroomFileSystem
from strongroom.huggingface import save_pretrained
from strongroom.inputs import process
from strongroom.inputs.record import of_identity
from strongroom.torch import MapDataset

pytestmark = pytest.mark.filterwarnings("ignore")


@pytest.fixture
def store(store):
    put_versions(store)
    return store


def state():
    return {"weight": torch.ones(3)}


def run_rank(rank, meeting):
    os.environ["GLOO_SOCKET_IFNAME"] = "lo"
    dataset = MapDataset(Objects("ab"[rank] + "--v1", "data"))
    dist.init_process_group("gloo", init_method=f"file://{meeting}", rank=rank, world_size=2)
    list(torch.utils.data.DataLoader(dataset, shuffle=True))
    dist.barrier()
    if rank == 0:
        save_pretrained(OLD, "s3://runs/model")
    dist.barrier()
    if rank == 1:
        note_input("c--v1")
    dcp.save(state(), storage_writer=Writer("s3://runs/step-1"))
    kind = AsyncCheckpointerType.PROCESS
    writer = Writer("s3://runs/step-2")
    dcp.async_save(state(), storage_writer=writer, async_checkpointer_type=kind).result()
    dist.destroy_process_group()


def test_saves_name_the_versions_of_all_ranks(store, tmp_path):
    torch.multiprocessing.spawn(run_rank, (tmp_path / "meeting",), nprocs=2)
    assert saved(store, "runs/model") == record(A, B)
    assert saved(store, "runs/step-1") == saved(store, "runs/step-2") == record(A, B, C)


def test_a_resumed_run_keeps_the_inputs_of_its_checkpoint(store):
    note_input("a--v1")
    dcp.save(state(), storage_writer=Writer("s3://runs/step-1"))
    forget_inputs()
    dcp.load(state(), storage_reader=Reader("s3://runs/step-1"))
    unlisted = MapDataset(Objects("b--v1", keys=["data/0.jsonl"]))
    list(torch.utils.data.DataLoader(unlisted, num_workers=1, multiprocessing_context="fork"))
    has_record = []

    def watch(method, target):
        if method == "PUT" and target.endswith(".metadata"):
            has_record.append("runs/step-2/.srinputs" in store.objects)

    store.intercept = watch
    dcp.save(state(), storage_writer=Writer("s3://runs/step-2", keep=1))
    assert saved(store, "runs/step-2") == record(A, B) and has_record == [True]
    assert not [key for key in store.objects if "step-1" in key]

    forget_inputs()
    dcp.save(state(), storage_writer=Writer("s3://runs/step-2"))
    assert saved(store, "runs/step-2") == record(), "another run has replaced the checkpoint"
    del store.objects["runs/step-2/.srinputs"]
    dcp.load(state(), storage_reader=Reader("s3://runs/step-2"))
    assert noted() == record(unversioned=True)


def test_trainer_keeps_its_inputs_over_a_resume(store, tmp_path):
    note_input("a--v1")
    trainer(max_steps=2).train()
    forget_inputs()
    note_input("b--v1")
    resumed = trainer(max_steps=4, save_total_limit=1)
    resumed.train(True)
    resumed.save_model()
    resumed.save_model(str(tmp_path))
    assert steps(store) == {4}
    assert saved(store, "runs/a/checkpoint-4") == saved(store, "runs/a") == record(A, B)
    assert json.loads((tmp_path / ".srinputs").read_text()) == record(A, B)


def test_files_of_fsspec_are_noted(store):
    files = StrongroomFileSystem(skip_instance_cache=True)
    store.put("a--v1", "data/.srinputs", b"{}")
    assert files.glob("a--v1/data/*") == ["a--v1/data/0.jsonl"]
    with files.open("a--v1/data/0.jsonl") as file:
        file.read()
    files.cat("b--v1/data/0.jsonl")
    assert noted() == record(A, B)
    files.cat("plain/data/0.jsonl")
    assert noted() == record(A, B, unversioned=True)


class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.weight = torch.nn.Parameter(torch.ones(1))

    def training_step(self, batch):
        return self.weight.sum()

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.1)


def test_lightning_keeps_its_inputs_over_a_resume(bucket):
    fsspec.register_implementation("strongroom", StrongroomFileSystem, clobber=True)
    StrongroomFileSystem.clear_instance_cache()
    files, start = fsspec.filesystem("strongroom"), None
    for number, identity in enumerate((A, B), 1):
        forget_inputs()
        process.note(of_identity(identity))
        run = lightning.Trainer(max_epochs=number, logger=False, enable_checkpointing=False)
        run.fit(Module(), [0], ckpt_path=start)
        run.save_checkpoint(start := f"strongroom://{bucket}/{number}/last.ckpt")
    assert json.loads(files.cat(f"{bucket}/2/.srinputs")) == record(A, B)
