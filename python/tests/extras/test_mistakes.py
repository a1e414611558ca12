"""Ways to write a program that would lose samples. Each gets an error."""

from __future__ import annotations

from contextlib import nullcontext
from itertools import islice
from pathlib import Path
from typing import Any

import pytest
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from counting import LENGTH, Numbers, flat, numbers, order
from fake import Store
from torchdata.stateful_dataloader import StatefulDataLoader

from strongroom.checkpoint import Writer, latest
from strongroom.torch import DataLoader, MapDataset, StreamingDataset

pytestmark = pytest.mark.filterwarnings("ignore:torch.distributed is disabled")


def differ_as_rank(rank: int, address: str) -> None:
    dist.init_process_group("gloo", address, rank=rank, world_size=2)
    if rank == 0:
        # Nobody waits for this loop, and no other data set is compared with it.
        flat(DataLoader(numbers(3, seed=7)))
    reordered = Numbers()
    reordered.fingerprint = f"listed by rank {rank}"
    cases = [
        (numbers(seed=42 + rank), "rank 1 has seed=43, and rank 0 has seed=42"),
        (numbers(4 + rank), "batch_size=5"),
        (StreamingDataset(Numbers(20 + rank), 4), r"len\(samples\)=21"),
        (StreamingDataset(reordered, 4), "fingerprint"),
    ]
    for dataset, message in cases:
        if rank == 0:
            flat(DataLoader(dataset))
        dist.barrier()
        if rank == 1:
            with pytest.raises(ValueError, match=message):
                next(iter(DataLoader(dataset)))
            with pytest.raises(ValueError, match=message):
                dataset.set_epoch(0)
    assert len(flat(DataLoader(numbers(seed=rank, rank=0, world_size=1)))) == LENGTH
    assert len(list(DataLoader(numbers(seed=rank, shuffle=False)))) == 3
    reseeded = numbers()
    for seed in range(2):
        reseeded.seed = seed
        assert len(list(DataLoader(reseeded))) == 3
    dist.barrier()
    dist.destroy_process_group()


def move_as_rank(rank: int, address: str) -> None:
    dist.init_process_group("gloo", address, rank=rank, world_size=2)
    state = numbers().state_dict() | {"epoch": 1, "position": 4}
    # What rank 0 does alone, what both do then, and how rank 1 differs after that.
    cases: list[tuple[Any, Any, str | None]] = [
        (lambda it: it.load_state_dict(state), len, "epoch=0, and rank 0 has epoch=1"),
        (lambda it: it.load_state_dict(state | {"epoch": 0}), len, "position=0"),
        (lambda it: next(iter(it)), len, "position=0, and rank 0 has position=8"),
        (lambda it: next(iter(it)), lambda it: it.load_state_dict(state), None),
        (lambda it: list(islice(it, 2)), lambda it: it.set_epoch(0), None),
    ]
    for earlier_loops in range(2):
        for alone, together, message in cases[: 1 if earlier_loops else None]:
            loader = DataLoader(numbers())
            if earlier_loops:
                flat(loader)
                message = "position=0, and rank 0 has position=4"
            if rank == 0:
                alone(loader)
            together(loader)
            if rank == 0:
                flat(loader), flat(loader)
            dist.barrier()
            if rank == 1:
                with pytest.raises(ValueError, match=message) if message else nullcontext():
                    flat(loader), flat(loader)
    evaluation = DataLoader(numbers(restart=True))
    for epoch in range(rank, 2):
        evaluation.set_epoch(epoch)
        flat(evaluation)
    dist.barrier()
    dist.destroy_process_group()


@pytest.mark.parametrize("program", [differ_as_rank, move_as_rank])
def test_ranks_with_different_orders_or_positions_are_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, program: Any
) -> None:
    monkeypatch.setenv("GLOO_SOCKET_IFNAME", "lo")
    torch.multiprocessing.start_processes(
        program, (f"file://{tmp_path}/group",), nprocs=2, start_method="fork"
    )


@pytest.mark.parametrize("is_async", [False, True])
def test_a_loader_within_the_state_is_refused(store: Store, is_async: bool) -> None:
    state, writer = {"app": {"data": DataLoader(numbers())}}, Writer("s3://bucket/run/step-1")
    with pytest.raises(dcp.CheckpointException, match="at the top level of the state"):
        if is_async:
            dcp.async_save(state, storage_writer=writer).result()
        else:
            dcp.save(state, storage_writer=writer)
    assert latest("s3://bucket/run") is None


@pytest.mark.parametrize("workers", [0, 1])
def test_a_loader_may_not_drop_whole_batches(workers: int) -> None:
    loader = torch.utils.data.DataLoader(numbers(), 4, drop_last=True, num_workers=workers)
    with pytest.raises(TypeError, match="would drop whole batches"):
        list(loader)


def test_a_loader_may_not_batch_again() -> None:
    with pytest.raises(TypeError, match="pass batch_size=None"):
        flat(torch.utils.data.DataLoader(numbers()))


@pytest.mark.parametrize("persists", [False, True])
def test_workers_may_not_repeat_an_epoch(persists: bool) -> None:
    dataset = numbers()
    loader = torch.utils.data.DataLoader(dataset, None, num_workers=2, persistent_workers=persists)
    next(iter(loader))
    for epoch in range(2):
        dataset.set_epoch(epoch)
        assert flat(loader) == order(epoch)
    with pytest.raises(RuntimeError, match="would read epoch 1 again"):
        flat(loader)


@pytest.mark.parametrize("options", [{"restart": True}, {"shuffle": False}])
def test_workers_may_evaluate_again(options: dict[str, Any]) -> None:
    loader = torch.utils.data.DataLoader(numbers(**options), None, num_workers=1)
    assert sorted(flat(loader) + flat(loader)) == sorted(order(0, 0))


def test_a_resume_after_a_loop_may_not_repeat_its_epoch() -> None:
    first, forgetful, right = (StatefulDataLoader(numbers(), None, num_workers=1) for _ in range(3))
    flat(first)
    for loader in (forgetful, right):
        loader.load_state_dict(first.state_dict())
    with pytest.raises(RuntimeError, match="would read epoch 0 again"):
        flat(forgetful)
    right.dataset.set_epoch(1)
    assert flat(right) == order(1)


@pytest.mark.parametrize("context", ["fork", "spawn"])
def test_workers_of_a_stateful_loader_may_not_overtake_each_other(context: str) -> None:
    options = {"num_workers": 1, "in_order": False, "multiprocessing_context": context}
    with pytest.raises(TypeError, match="in_order=False"):
        flat(StatefulDataLoader(numbers(), None, **options))


def test_a_transform_cannot_end_the_epoch() -> None:
    def transform(number: int) -> Any:
        return next(each for each in range(7) if each == number)

    with pytest.raises(RuntimeError, match="the transform raised StopIteration"):
        list(torch.utils.data.DataLoader(MapDataset(Numbers(), transform), 4))


def test_stop_iteration_in_collate_fn_ends_no_epoch() -> None:
    loader = DataLoader(StreamingDataset(Numbers(), 4), collate_fn=lambda _: next(iter(())))
    with pytest.raises(RuntimeError, match="collate_fn raised StopIteration"):
        list(loader)


def test_our_loader_names_the_loader_for_other_data_sets() -> None:
    with pytest.raises(TypeError, match=r"not a MapDataset: use torch\.utils\.data\.DataLoader"):
        DataLoader(MapDataset(Numbers()))
