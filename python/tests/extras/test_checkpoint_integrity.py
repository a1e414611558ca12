"""A load returns what one save stored, or fails. The fake store lets tests damage it."""

from __future__ import annotations

import dataclasses
import io
import pickle
import threading
from pathlib import Path
from typing import Any

import pytest
import torch
import torch.distributed.checkpoint as dcp
from checkpoints import RUN, below, folders, put_golden
from fake import Store
from thread_ranks import Group, Shards, ShardsPlanner, load_only, on_ranks, use_threads
from torch.distributed.checkpoint.filesystem import SerializationFormat

from strongroom import Lines, Mixture, checkpoint
from strongroom import Shards as TarShards
from strongroom.checkpoint import Reader, Writer, latest
from strongroom.torch import DataLoader, StreamingDataset

pytestmark = pytest.mark.filterwarnings("ignore:torch.distributed is disabled")
WEIGHTS = torch.arange(8.0).reshape(4, 2)
"""Those of the golden checkpoint."""


class Numbers:
    fingerprint = "twenty numbers"

    def __len__(self) -> int:
        return 20

    def read(self, indices: Any) -> list[int]:
        return list(indices)


def load(name: str, **state: Any) -> dict[str, Any]:
    dcp.load(state, storage_reader=Reader(f"{RUN}/{name}"))
    return state


def test_a_checkpoint_of_the_first_version_resumes(store: Store) -> None:
    put_golden(store, "step-1000")
    assert latest(RUN) == f"{RUN}/step-1000"
    loader = DataLoader(StreamingDataset(Numbers(), 4))
    found = load("step-1000", weights=torch.zeros(4, 2), step=None, data=loader)
    assert torch.equal(found["weights"], WEIGHTS) and found["step"] == 1000
    # What the loader that was saved went on to return.
    rest = [17, 9, 5, 0, 3, 6, 15, 18, 13, 8, 19, 14]
    assert [each for batch in loader for each in batch.tolist()] == rest
    assert loader.dataset.epoch == 2


def test_a_checkpoint_of_release_f8b42e9d_resumes(store: Store) -> None:
    """Method: its loader had read two batches of a mixture of the samples in `golden/index`."""
    golden = Path(__file__).parents[1] / "golden"
    for folder, bucket, prefix in (
        (golden / "index", "corpus", ""),
        (golden / "checkpoint-f8b42e9d", "bucket", "run/step-2000/"),
    ):
        for file in filter(Path.is_file, folder.rglob("*")):
            store.put(bucket, f"{prefix}{file.relative_to(folder)}", file.read_bytes())
    assert latest(RUN) == f"{RUN}/step-2000"
    mixture = Mixture([(TarShards("corpus"), 1), (Lines("corpus"), 2)], length=12)
    dataset = StreamingDataset(mixture, 2, lambda each: each.get("__key__") or f"line {each['n']}")
    loader = DataLoader(dataset)
    found = load("step-2000", weights=torch.zeros(4, 2), step=None, data=loader)
    assert torch.equal(found["weights"], WEIGHTS) and found["step"] == 2000
    # What the loader that was saved went on to return.
    assert list(loader) == [
        ["patient-b", "line 1"],
        ["line 1", "./patient-a"],
        ["line 0", "line 0"],
        ["patient-b", "line 1"],
    ]


def test_pytorch_alone_loads_a_downloaded_checkpoint(store: Store, tmp_path: Path) -> None:
    dcp.save({"weights": WEIGHTS}, storage_writer=Writer(f"{RUN}/step-1"))
    for path, content in store.objects.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_bytes(content)
    found = {"weights": torch.zeros(4, 2)}
    dcp.load(found, checkpoint_id=tmp_path / "bucket/run/step-1")
    assert torch.equal(found["weights"], WEIGHTS)

    class WithoutStrongroom(pickle.Unpickler):
        def find_class(self, module: str, name: str) -> Any:
            assert module.startswith("torch")
            return super().find_class(module, name)

    WithoutStrongroom(io.BytesIO(store.objects["bucket/run/step-1/.metadata"])).load()


def test_an_uploaded_checkpoint_of_pytorch_loads_and_stays(store: Store, tmp_path: Path) -> None:
    dcp.save({"weights": WEIGHTS, "step": 1}, checkpoint_id=tmp_path)
    for file in tmp_path.iterdir():
        store.put("bucket", f"run/step-1/{file.name}", file.read_bytes())
    assert latest(RUN) == f"{RUN}/step-1"
    dcp.save({"step": 2}, storage_writer=Writer(f"{RUN}/step-2", keep=1))
    assert torch.equal(load("step-1", weights=torch.zeros(4, 2))["weights"], WEIGHTS)


def test_a_checkpoint_can_name_the_files_of_another(store: Store) -> None:
    dcp.save({"weights": WEIGHTS}, storage_writer=Writer(f"{RUN}/step-1"))
    metadata = Reader(f"{RUN}/step-1").read_metadata()
    for stored in metadata.storage_data.values():
        stored.relative_path = f"../step-1/{stored.relative_path}"
    store.put("bucket", "run/best/.metadata", pickle.dumps(metadata))
    dcp.save({"step": 2}, storage_writer=Writer(f"{RUN}/step-2", keep=1))
    assert torch.equal(load("best", weights=torch.zeros(4, 2))["weights"], WEIGHTS)


def test_a_flipped_byte_anywhere_fails_the_load(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Method: every 97th byte of each file in turn. The load needs one element of the tensor."""
    monkeypatch.setattr(checkpoint, "REQUEST_BYTES", 1000)
    dcp.save({"weights": torch.arange(200.0), "step": 1}, storage_writer=Writer(f"{RUN}/step-1"))
    part = load_only(torch.zeros(200), [((5,), (1,))])
    assert load("step-1", weights=part, step=None)["weights"].sum() == 5
    # A load does not need the record of inputs.
    del store.objects["bucket/run/step-1/.srinputs"]
    for path, content in below(store, "step-1").items():
        for at in range(0, len(content), 97):
            store.objects[path] = content[:at] + bytes([content[at] ^ 1]) + content[at + 1 :]
            with pytest.raises(dcp.CheckpointException, match=f"s3://{path} is damaged"):
                load("step-1", weights=part, step=None)
        store.objects[path] = content[:-1]
        with pytest.raises(dcp.CheckpointException, match=f"s3://{path} is damaged"):
            load("step-1", weights=part, step=None)
        store.objects[path] = content


def test_a_changed_value_in_a_checkpoint_of_the_first_version_fails_the_load(store: Store) -> None:
    put_golden(store, "step-1")
    three, four = (b"\x00\x00\x40\x40", b"\x00\x00\x80\x40")
    for path, content in below(store, "step-1").items():
        store.objects[path] = content.replace(
            b"\x00\x00\x00\x40" + three, b"\x00\x00\x00\x40" + four
        )
    with pytest.raises(dcp.CheckpointException, match="__0_0.distcp is damaged"):
        load("step-1", weights=torch.zeros(4, 2))


def test_a_tensor_is_fetched_once_for_all_its_shards(store: Store) -> None:
    dcp.save({"weights": WEIGHTS}, storage_writer=Writer(f"{RUN}/step-1"))
    rows = load_only(torch.zeros(4, 2), [((row, 0), (1, 2)) for row in range(4)])
    store.items.clear()
    assert torch.equal(load("step-1", weights=rows)["weights"], WEIGHTS)
    # One for `.metadata`, one for the tensor, one for `.srinputs`.
    assert store.items == [1, 1, 1]


def test_a_writer_that_is_used_twice_is_atomic(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    use_threads(monkeypatch)
    writers = [Writer(f"{RUN}/last") for _ in range(2)]

    def save(group: Group, weights: torch.Tensor, planner: Any) -> None:
        state = {"weights": Shards(weights, [((2 * group.rank, 0), (2, 2))])}
        dcp.save(state, storage_writer=writers[group.rank], planner=planner, process_group=group)

    class Failing(ShardsPlanner):
        def resolve_data(self, item: Any) -> Any:
            return super().resolve_data(item) if self.is_coordinator else 1 / 0

    on_ranks(2, lambda group: save(group, WEIGHTS, ShardsPlanner()))
    with pytest.raises(dcp.CheckpointException, match="ZeroDivisionError"):
        on_ranks(2, lambda group: save(group, WEIGHTS + 100, Failing()))
    assert torch.equal(load("last", weights=torch.zeros(4, 2))["weights"], WEIGHTS)


def test_saves_of_one_writer_can_overlap(store: Store) -> None:
    """Method: the first waits in the middle until the second has returned."""
    waits, goes_on = threading.Event(), threading.Event()

    class Slow(dcp.DefaultSavePlanner):
        def finish_plan(self, plan: Any) -> Any:
            waits.set()
            assert goes_on.wait(300)
            return plan

    writer = Writer(keep=2)
    options = {"storage_writer": writer, "planner": Slow(), "checkpoint_id": f"{RUN}/step-1"}
    first = dcp.async_save({"step": 1}, **options)
    assert waits.wait(300)
    dcp.async_save({"step": 2}, storage_writer=writer, checkpoint_id=f"{RUN}/step-2").result(300)
    goes_on.set()
    first.result(300)
    assert [load(f"step-{step}", step=None)["step"] for step in (1, 2)] == [1, 2]
    assert latest(RUN) == f"{RUN}/step-2"


def test_ranks_do_not_load_different_saves(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    use_threads(monkeypatch)
    dcp.save({"step": 1}, storage_writer=Writer(f"{RUN}/last"))
    old = Reader(f"{RUN}/last").read_metadata()
    left = dict(store.objects)
    dcp.save({"step": 2}, storage_writer=Writer(f"{RUN}/last"))
    store.objects = left | store.objects

    def load_on(group: Group) -> None:
        reader = Reader(f"{RUN}/last")
        if group.rank == 0:
            reader.read_metadata = lambda: old
        dcp.load({"step": None}, storage_reader=reader, process_group=group)

    with pytest.raises(dcp.CheckpointException, match="was replaced while the ranks read it"):
        on_ranks(2, load_on)


def test_a_save_that_could_not_be_loaded_is_refused(store: Store) -> None:
    class Forgetful(dcp.DefaultSavePlanner):
        def finish_plan(self, plan: Any) -> Any:
            return dataclasses.replace(plan, items=plan.items[1:])

    for state in ({"a": 1, "b": 2}, {"a": WEIGHTS, "b": 2}):
        with pytest.raises(dcp.CheckpointException, match="no rank has written a"):
            dcp.save(state, storage_writer=Writer(f"{RUN}/step-1"), planner=Forgetful())
    assert latest(RUN) is None
    with pytest.raises(ValueError, match="cannot be loaded"):
        Writer(f"{RUN}/step-1", serialization_format=SerializationFormat.SAFETENSORS)


def test_a_single_process_needs_no_collectives(store: Store) -> None:
    dcp.save({"step": 1}, storage_writer=Writer(f"{RUN}/step-1"), use_collectives=False)
    assert latest(RUN) == f"{RUN}/step-1"
    assert load("step-1", step=None) == {"step": 1}


def test_empty_things_are_saved_and_deleted(store: Store) -> None:
    options: dict[str, Any] = {"keep": 1, "thread_count": 3, "sync_files": True}
    dcp.save({"none": torch.zeros(0, 2)}, storage_writer=Writer(f"{RUN}/step-1", **options))
    assert load("step-1", none=torch.zeros(0, 2))["none"].shape == (0, 2)
    dcp.save({}, storage_writer=Writer(f"{RUN}/step-2", **options))
    assert load("step-2") == {}
    assert folders(store) == {"step-2"}
