"""Values that have one name on several ranks, and saves that begin in an outage."""

from __future__ import annotations

import random
from collections.abc import Callable
from itertools import islice
from typing import Any

import numpy
import pytest
import torch
import torch.distributed.checkpoint as dcp
from checkpoints import RUN
from fake import Store
from thread_ranks import Group, on_ranks, use_threads
from torch.testing._internal.distributed.fake_pg import FakeStore
from torchdata.stateful_dataloader import StatefulDataLoader

from strongroom import client
from strongroom.checkpoint import Reader, Writer, copies, latest
from strongroom.torch import DataLoader, StreamingDataset

pytestmark = pytest.mark.filterwarnings("ignore:torch.distributed is disabled")
PLACE = f"{RUN}/step-1"


class Numbers:
    fingerprint = "twenty numbers"

    def __len__(self) -> int:
        return 20

    def read(self, indices: Any) -> list[int]:
        return list(indices)


@pytest.fixture(autouse=True)
def ranks(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    use_threads(monkeypatch)


def loader(batches: int, **options: Any) -> DataLoader:
    made = DataLoader(StreamingDataset(Numbers(), 2, **options))
    list(islice(made, batches))
    return made


def save(states: list[dict[str, Any]], **options: Any) -> None:
    def on_rank(group: Group) -> None:
        # PyTorch has a cache of plans for each name of a class, as if each were a process.
        planner = type(f"Of{group.rank}", (dcp.DefaultSavePlanner,), {})(**options)
        state = states[group.rank]
        dcp.save(state, storage_writer=Writer(PLACE), planner=planner, process_group=group)

    on_ranks(len(states), on_rank)


def load(states: list[dict[str, Any]]) -> list[dict[str, Any]]:
    def on_rank(group: Group) -> None:
        dcp.load(states[group.rank], storage_reader=Reader(PLACE), process_group=group)

    on_ranks(len(states), on_rank)
    return states


@pytest.mark.parametrize("flatten", [True, False])
@pytest.mark.parametrize(
    "place",
    [
        lambda data: {"data": data},
        lambda data: {"run": {"loaders": [data.state_dict()]}},
        lambda data: {"both": (1, data.state_dict())},
        lambda data: data.state_dict(),
    ],
)
def test_loaders_at_different_positions_are_refused(
    place: Callable[[DataLoader], dict[str, Any]], flatten: bool
) -> None:
    states = [place(loader(batches)) for batches in (4, 4, 0)]
    with pytest.raises(dcp.CheckpointException, match="position is 8 on rank 0 and 0 on rank 2"):
        save(states, flatten_state_dict=flatten)
    assert latest(RUN) is None


@pytest.mark.parametrize("workers", [0, 1])
def test_stateful_loaders_at_different_positions_are_refused(workers: int) -> None:
    def state(rank: int, batches: int) -> dict[str, Any]:
        dataset: Any = StreamingDataset(Numbers(), 2, rank=rank, world_size=2)
        data = StatefulDataLoader(dataset, batch_size=None, num_workers=workers)
        list(islice(data, batches))
        return {"data": data.state_dict()}

    first = state(0, 2)
    save([first, state(1, 2)])
    with pytest.raises(dcp.CheckpointException, match="the loader's data"):
        save([first, state(1, 1)])


def test_a_loader_may_be_in_the_state_of_the_reading_rank_only() -> None:
    save([{"step": 4}, {"step": 4, "data": loader(4)}])
    resumed = loader(0)
    load([{"step": 0}, {"step": 0, "data": resumed}])
    assert resumed.state_dict()["position"] == 8


def test_seeds_count_only_for_a_shuffle() -> None:
    save([{"data": loader(1, seed=seed, shuffle=False)} for seed in (1, 2)])
    with pytest.raises(dcp.CheckpointException, match="data.seed is 1 on rank 0 and 2"):
        save([{"data": loader(1, seed=seed)} for seed in (1, 2)])


def portable(rank: int) -> dict[str, Any]:
    return {
        "torch": torch.Generator().manual_seed(rank).get_state(),
        "numpy": numpy.random.RandomState(rank).get_state(),
        "python": random.Random(rank).getstate(),
        "rng": numpy.random.default_rng(rank).bit_generator.state,
        "loss": torch.tensor(rank / 2).bfloat16(),
        "seconds": rank / 4,
        "start_time_ns": rank,
    }


def plain(states: list[dict[str, Any]]) -> list[dict[str, Any]]:
    def of(value: Any) -> Any:
        if isinstance(value, tuple):
            return tuple(map(of, value))
        return value.tolist() if hasattr(value, "tolist") else value

    return [{name: of(value) for name, value in state.items()} for state in states]


@pytest.mark.parametrize("owners", [[0, 1], [0], [0, 1, 0]])
def test_random_states_and_times_return_to_their_ranks(owners: list[int]) -> None:
    save([portable(0), portable(1)])
    assert plain(load([portable(9) for _ in owners])) == plain(list(map(portable, owners)))


def test_other_small_values_load_only_on_as_many_ranks() -> None:
    def state(rank: int) -> dict[str, Any]:
        return {"file": f"{rank}.tar", "offset": torch.tensor([rank, 7]), "seen": {rank}, "step": 5}

    save([state(0), state(1)])
    assert plain(load([state(9), state(9)])) == plain([state(0), state(1)])
    with pytest.raises(
        dcp.CheckpointException, match="2 ranks had its own file, offset, seen, and"
    ):
        load([state(9)])
    assert load([{"step": 0}]) == [{"step": 5}]


def test_a_rank_that_loads_alone_gets_its_own_values() -> None:
    save([{"seed": 10 + rank} for rank in range(3)])
    state = {"seed": 0}
    torch.distributed.init_process_group("fake", store=FakeStore(), rank=2, world_size=3)
    try:
        dcp.load(state, storage_reader=Reader(PLACE), no_dist=True)
    finally:
        torch.distributed.destroy_process_group()
    assert state == {"seed": 12}


def test_a_cached_plan_keeps_no_values_of_an_earlier_save() -> None:
    for offsets in ([1, 2], [3, 3]):
        save([{"offset": each} for each in offsets], enable_plan_caching=True)
        assert load([{"offset": 0}, {"offset": 0}]) == [{"offset": each} for each in offsets]


@pytest.mark.parametrize("size", [1, 3])
def test_all_ranks_get_the_batch_statistics_of_rank_0(size: int) -> None:
    def model(rank: int) -> dict[str, Any]:
        layers = torch.nn.Sequential(torch.nn.BatchNorm1d(40), torch.nn.BatchNorm1d(40))
        layers(torch.randn(4, 40, generator=torch.Generator().manual_seed(rank)))
        return dict(layers.state_dict())

    save([model(rank) for rank in range(3)])
    assert plain(load([model(9) for _ in range(size)])) == plain([model(0)] * size)


@pytest.mark.parametrize(
    "value",
    [
        lambda rank: torch.full((300, 200), rank).bfloat16().T,
        lambda rank: torch.zeros(rank + 1),
        lambda rank: numpy.full(100_000, rank),
        lambda rank: [rank] * 100_000,
    ],
)
def test_values_that_a_rank_would_lose_are_refused(value: Callable[[int], Any]) -> None:
    same = {"step": 1, "loss": float("nan"), "names": {"a", "b"}, "data": loader(2)}
    with pytest.raises(dcp.CheckpointException, match="the ranks differ in generator.weight, and"):
        save([same | {"generator.weight": value(rank)} for rank in (0, 1)])
    assert latest(RUN) is None
    save([same | {"weight": value(1)}, same | {"weight": value(1), "own": value(2)}])
    assert latest(RUN) == PLACE


def test_damaged_values_of_a_rank_fail_the_load(store: Store) -> None:
    save([{"file": "first"}, {"file": "other"}])
    for path, content in store.objects.items():
        if b"first" in content and b"other" in content:
            store.objects[path] = content.replace(b"other", b"wrong")
    with pytest.raises(dcp.CheckpointException, match="distcp is damaged"):
        load([{"file": ""}, {"file": ""}])


def test_a_summary_does_not_read_all_bytes() -> None:
    """Method: a view of a terabyte, which no copy would survive."""
    huge = torch.zeros(1).expand(1 << 14, 1 << 12, 1 << 12)
    assert len(copies.summarize({"weights": huge, "in": (huge,)}, is_coordinator=True).hashes) == 32


def test_a_save_and_a_load_wait_for_a_store_that_has_never_answered(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")

    def begin_outage() -> None:
        monkeypatch.setattr(client, "_reached", set())
        refusals = [(503, "SlowDown")] * 3
        store.intercept = lambda *_: refusals.pop() if refusals else None

    begin_outage()
    save([{"step": 1}])
    begin_outage()
    state = {"step": 0}
    dcp.load(state, storage_reader=Reader(PLACE))
    assert state == {"step": 1}
