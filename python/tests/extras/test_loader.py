"""Resumes, ranks and random numbers of a `StreamingDataset`, with each kind of loader."""

from __future__ import annotations

import copy
import io
import json
import random
import tarfile
from itertools import islice
from pathlib import Path
from typing import Any

import numpy
import pytest
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from counting import LENGTH, Numbers, flat, numbers, order
from fake import Store
from torchdata.stateful_dataloader import StatefulDataLoader

from strongroom import ChangedDataError, Objects, Shards
from strongroom.torch import DataLoader, StreamingDataset

GOLDEN = json.loads((Path(__file__).parents[1] / "golden" / "loader_states.json").read_text())
"""States that release d67501b3 saved, each with the samples that it read from there."""

pytestmark = pytest.mark.filterwarnings(
    "ignore:.*set_vital", "ignore:torch.distributed is disabled", "ignore:This DataLoader will"
)


def state_after(batches: int) -> dict[str, Any]:
    loader = DataLoader(numbers())
    list(islice((batch for _ in range(3) for batch in loader), batches))
    return loader.state_dict()


def put_shard(store: Store, bodies: list[bytes]) -> None:
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for number, body in enumerate(bodies):
            member = tarfile.TarInfo(f"{number:03}.txt")
            member.size = len(body)
            tar.addfile(member, io.BytesIO(body))
    store.put("corpus", "shards/0.tar", file.getvalue())


@pytest.mark.parametrize("golden", GOLDEN)
def test_released_states_resume_with_the_same_samples(
    store: Store, tmp_path: Path, golden: dict[str, Any]
) -> None:
    """Method: through `torch.distributed.checkpoint`, which needs a state with the same keys."""
    bodies = [str(number).encode() for number in range(LENGTH)]
    if golden["samples"] == "shards":
        put_shard(store, bodies)
        dataset = StreamingDataset(Shards("corpus", "shards/"), 3, lambda each: int(each["txt"]))
    else:
        for number, body in enumerate(bodies):
            store.put("corpus", f"train/{number:03}", body)
        dataset = StreamingDataset(Objects("corpus", "train/"), 3, lambda each: int(each.body))
    is_own = golden["loader"] == "strongroom"
    loader = DataLoader(dataset) if is_own else StatefulDataLoader(dataset, batch_size=None)
    dcp.save({"data": golden["state"]}, checkpoint_id=tmp_path)
    dcp.load({"data": loader}, checkpoint_id=tmp_path)
    assert flat(loader) == golden["rest"]


def test_a_state_belongs_to_the_contents_of_its_shards(store: Store) -> None:
    put_shard(store, [b"1", b"2"])
    state = StreamingDataset(Shards("corpus", "shards/"), 1).state_dict()
    StreamingDataset(Shards("corpus", "shards/"), 1).load_state_dict(state)
    put_shard(store, [b"3", b"4"])
    with pytest.raises(ChangedDataError):
        StreamingDataset(Shards("corpus", "shards/"), 1).load_state_dict(state)


@pytest.mark.parametrize("batches", [2, 6])
@pytest.mark.parametrize("workers", [0, 2])
@pytest.mark.parametrize("is_own", [True, False])
def test_set_epoch_keeps_a_loaded_position(batches: int, workers: int, is_own: bool) -> None:
    """The state is from the middle of the first epoch, or from its last batch."""
    dataset = numbers(seed=9)
    options: dict[str, Any] = {"num_workers": workers, "persistent_workers": workers > 0}
    plain = torch.utils.data.DataLoader(dataset, batch_size=None, **options)
    loader = DataLoader(dataset, **options) if is_own else plain
    # Persistent workers start with the wrong seed.
    assert flat(loader) != order(0)
    dataset.load_state_dict(state_after(batches))
    read = []
    for epoch in range(2):
        dataset.set_epoch(epoch)
        read.append(flat(loader))
    assert read == [order(0)[4 * batches :], order(1)]


def test_a_plain_loader_does_not_repeat_the_rest_of_an_epoch() -> None:
    dataset = numbers()
    dataset.load_state_dict(state_after(2))
    loader = torch.utils.data.DataLoader(dataset, batch_size=None, num_workers=1)
    assert flat(loader) == order(0)[8:]
    with pytest.raises(RuntimeError, match=r"call dataset\.set_epoch"):
        flat(loader)


@pytest.mark.parametrize("workers", [0, 2])
def test_evaluation_restarts_and_training_continues(workers: int) -> None:
    training = DataLoader(numbers(), num_workers=workers)
    evaluation = DataLoader(numbers(restart=True), num_workers=workers)
    assert flat(islice(training, 2)) + flat(training) == order(0)
    assert flat(islice(evaluation, 2)) == order(0)[:8]
    assert flat(evaluation) + flat(evaluation) == order(0, 0)


def stateful(workers: int, batch_size: int = 4, **options: Any) -> Any:
    persists = options.pop("persistent_workers", False)
    dataset = numbers(batch_size, **options)
    return StatefulDataLoader(dataset, None, num_workers=workers, persistent_workers=persists)


@pytest.mark.parametrize(("workers", "persists"), [(0, False), (2, True), (3, False)])
def test_a_stateful_loader_resumes_after_any_step(workers: int, persists: bool) -> None:
    """Method: each run takes a few steps, with other ranks, another batch size and another seed.
    Some end with the last batch of an epoch, and one after its loop.
    """
    runs = [(1, 4, 1), (2, 3, 1), (1, 2, 0), (1, 5, 3), (2, 4, 2), (1, 6, 9), (1, 3, 2), (1, 4, 9)]
    state: dict[str, Any] = {}
    first_epoch = 0
    read: dict[int, list[int]] = {0: [], 1: [], 2: [], 3: []}
    for ranks, batch_size, steps in runs:
        taken = []
        for rank in range(ranks):
            options = {"rank": rank, "world_size": ranks, "persistent_workers": persists}
            loader = stateful(workers, batch_size, seed=7 if state else 1, **options)
            loader.load_state_dict(copy.deepcopy(state))
            own: list[tuple[int, list[int]]] = []
            for epoch in (first_epoch, first_epoch + 1):
                loader.dataset.set_epoch(epoch)
                own = [(epoch, batch) for batch in islice(loader, steps)]
                if own or not steps:
                    break
            taken.append(own)
        for step in zip(*taken, strict=True):
            for first_epoch, batch in step:
                read[first_epoch] += batch
        first_epoch += len(own) < steps
        state = loader.state_dict()
    assert read == {0: order(0), 1: order(1), 2: order(2), 3: []}


def test_a_stateful_loader_keeps_its_number_of_workers() -> None:
    stopped, resumed = stateful(1), stateful(2)
    next(iter(stopped))
    resumed.load_state_dict(stopped.state_dict())
    with pytest.raises(ValueError, match="saved with num_workers=1"):
        flat(resumed)


def noise(_: object) -> tuple[float, ...]:
    return random.random(), numpy.random.random(), float(torch.rand(()))


def test_random_numbers_of_collate_fn_belong_to_the_batch() -> None:
    def drawn(workers: int, **options: Any) -> list[tuple[float, ...]]:
        torch.manual_seed(0)
        loader = DataLoader(numbers(**options), num_workers=workers, collate_fn=noise)
        return [*loader, *loader]

    runs = [drawn(2, seed=seed, rank=rank, world_size=2) for seed in (1, 2) for rank in (0, 1)]
    found = [number for run in runs for batch in run for number in batch]
    assert len(set(found)) == len(found)
    before = random.getstate()
    assert drawn(0, rank=0, world_size=2) == runs[0]
    assert random.getstate() == before


def worker_seed(_: object) -> Any:
    return torch.utils.data.get_worker_info().seed


def test_workers_get_seeds_of_their_own() -> None:
    datasets = [numbers(seed=seed, rank=rank, world_size=2) for seed in (1, 2) for rank in (0, 1)]
    loaders = [DataLoader(each, num_workers=1, collate_fn=worker_seed) for each in datasets]
    assert len({next(iter(loader)) for loader in loaders}) == 4


def test_the_rank_is_found_when_the_loop_begins(monkeypatch: pytest.MonkeyPatch) -> None:
    loader = DataLoader(numbers())
    monkeypatch.setenv("SLURM_PROCID", "1")
    monkeypatch.setenv("SLURM_NTASKS", "2")
    assert flat(islice(loader, 1)) == order(0)[4:8]
    monkeypatch.setenv("WORLD_SIZE", "3")
    assert len(loader) == 2
    with pytest.raises(RuntimeError, match="one of 3 ranks, and nothing says which"):
        flat(loader)


def read_as_rank(rank: int, folder: Path, loader: DataLoader, plain: Any) -> None:
    dist.init_process_group("gloo", f"file://{folder}/group", rank=rank, world_size=2)
    steps = []
    # One rank after the other: they would notice if they shared a position.
    for turn in range(2):
        if turn == rank:
            steps = [flat([batch]) for _ in range(2) for batch in loader]
            steps += [flat([batch]) for batch in plain]
        dist.barrier()
    with pytest.raises(ValueError, match="2 ranks cannot take the same number of steps"):
        next(iter(DataLoader(numbers(1))))
    assert len(list(DataLoader(numbers(1, uneven=True)))) == 11 + rank
    (folder / str(rank)).write_text(json.dumps(steps))
    dist.destroy_process_group()


def test_loaders_and_states_may_be_older_than_the_process_group(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Method: the ranks inherit loaders with a loaded state. Nine samples of that epoch are left,
    one more than a step takes. The plain loader's worker is spawned, so it has no process group.
    """
    monkeypatch.setenv("GLOO_SOCKET_IFNAME", "lo")
    loader = DataLoader(numbers(), num_workers=1, persistent_workers=True)
    loader.load_state_dict(state_after(0) | {"position": 14})
    options = {"batch_size": None, "num_workers": 1, "multiprocessing_context": "spawn"}
    plain = torch.utils.data.DataLoader(numbers(), **options)
    torch.multiprocessing.start_processes(
        read_as_rank, (tmp_path, loader, plain), nprocs=2, start_method="fork"
    )
    ranks = [json.loads((tmp_path / str(rank)).read_text()) for rank in range(2)]
    read = flat(batch for step in zip(*ranks, strict=True) for batch in step)
    assert read == order(0, 1, 0)[14:]


def test_a_copy_of_a_data_set_has_its_own_position() -> None:
    dataset = numbers()
    loader = DataLoader(copy.deepcopy(dataset), num_workers=1, persistent_workers=True)
    assert flat(loader) + flat(loader) == order(0, 1)
    assert flat(dataset) == order(0)


def test_a_data_set_may_be_made_in_inference_mode() -> None:
    with torch.inference_mode():
        dataset = numbers()
    assert flat(DataLoader(dataset)) == order(0)


def test_a_data_set_without_samples_is_refused() -> None:
    with pytest.raises(ValueError, match="no samples"):
        StreamingDataset(Numbers(0), 4)
