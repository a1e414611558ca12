"""Ways to write a program that would lose samples. Each gets an error or a warning."""

from __future__ import annotations

import warnings
from pathlib import Path
from typing import Any

import pytest
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from counting import LENGTH, Numbers, flat, numbers, order
from fake import Store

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


def test_ranks_with_different_orders_are_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("GLOO_SOCKET_IFNAME", "lo")
    torch.multiprocessing.start_processes(
        differ_as_rank, (f"file://{tmp_path}/group",), nprocs=2, start_method="fork"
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


def test_a_loader_that_batches_again_gets_a_warning() -> None:
    with pytest.warns(UserWarning, match="pass batch_size=None"):
        assert flat(torch.utils.data.DataLoader(numbers())) == order(0)


def fail_at_warnings(worker: int) -> None:
    warnings.filterwarnings("error", "this loop")


@pytest.mark.parametrize("persists", [False, True])
def test_a_repeated_order_gets_a_warning(persists: bool) -> None:
    dataset = numbers()
    options = {"num_workers": 1, "persistent_workers": persists, "worker_init_fn": fail_at_warnings}
    loader = torch.utils.data.DataLoader(dataset, batch_size=None, **options)
    for epoch in range(2):
        dataset.set_epoch(epoch)
        assert flat(loader) == order(epoch)
    with pytest.raises(UserWarning, match="repeats the order of epoch 1"):
        flat(loader)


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
