"""Ranks that each hold a part of one model of Hugging Face."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest
from counting import flat, numbers
from fake import Store

RANK = """
import json, sys
import torch, torch.distributed as dist, torch.distributed.checkpoint as dcp, transformers
from accelerate import Accelerator
from accelerate.state import AcceleratorState
from counting import flat, numbers
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import Shard, distribute_tensor
from strongroom.huggingface import Trainer, from_pretrained, save_pretrained
from strongroom.torch import DataLoader

dist.init_process_group("gloo", "file://" + sys.argv[1], rank=int(sys.argv[2]), world_size=2)
mesh = init_device_mesh("cpu", (1, 2), mesh_dim_names=("dp_shard", "tp"))

class Sharded:
    def save_pretrained(folder, distributed_checkpoint, joins=False):
        weights = {"w": distribute_tensor(torch.arange(4.0), mesh["tp"], [Shard(0)])}
        options = {"save_distributed": True, "enable_consolidation": joins}
        dcp.save(weights, storage_writer=dcp.HuggingFaceStorageWriter(folder, **options))

    def from_pretrained(folder):
        weights = {"w": torch.zeros(4)}
        dcp.load(weights, storage_reader=dcp.HuggingFaceStorageReader(folder))
        return weights["w"].tolist()

save_pretrained(Sharded, "s3://runs/a", distributed_checkpoint=True)
found = {"weights": from_pretrained(Sharded, "s3://runs/a")}
try:
    save_pretrained(Sharded, "s3://runs/joined", distributed_checkpoint=True, joins=True)
except ValueError as error:
    found["refusal"] = str(error)

arguments = transformers.TrainingArguments("s3://runs/b", use_cpu=True)
trainer = Trainer(torch.nn.Linear(1, 1), arguments, torch.tensor, numbers())
accelerator = Accelerator(cpu=True)
AcceleratorState._shared_state["device_mesh"] = mesh
found["trainer"] = flat(trainer.get_train_dataloader())
found["accelerate"] = flat(accelerator.prepare(DataLoader(numbers(), num_workers=1)))
found["named"] = flat(accelerator.prepare(DataLoader(numbers(rank=dist.get_rank(), world_size=2))))
dist.barrier()
print(json.dumps(found))
dist.destroy_process_group()
"""


def test_the_ranks_of_one_model_save_all_shards_and_read_the_same_samples(
    store: Store, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Method: two processes. They write shards as Transformers 5.27 does, and then as 5.17 does."""
    monkeypatch.setenv("GLOO_SOCKET_IFNAME", "lo")
    script = f"import sys; sys.path[:0] = {sys.path!r}\n{RANK}"
    command = [sys.executable, "-c", script, str(tmp_path / "store")]
    ranks = [subprocess.Popen([*command, str(rank)], stdout=subprocess.PIPE) for rank in range(2)]
    try:
        results = [json.loads(it.communicate(timeout=600)[0].splitlines()[-1]) for it in ranks]
    finally:
        for it in ranks:
            it.kill()
    for rank, found in enumerate(results):
        assert found["weights"] == [0, 1, 2, 3]
        assert "Upgrade Transformers" in found["refusal"]
        assert found["trainer"] == found["accelerate"] == flat(numbers())
        assert found["named"] == flat(numbers(rank=rank, world_size=2))
    assert not any(key.startswith("runs/joined") for key in store.objects)
