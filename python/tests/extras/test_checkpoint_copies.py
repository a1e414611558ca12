"""Values that have one name on several ranks, and saves that begin in an outage."""

from __future__ import annotations

import random
import warnings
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


def save(states: list[dict[str, Any]], **options: Any) -> list[str]:
    """Returns the warnings about differing values."""

    def on_rank(group: Group) -> None:
        planner = dcp.DefaultSavePlanner(**options)
        state = states[group.rank]
        dcp.save(state, storage_writer=Writer(PLACE), planner=planner, process_group=group)

    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        on_ranks(len(states), on_rank)
    return [str(each.message) for each in caught if "differ" in str(each.message)]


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
    assert not save([{"step": 4}, {"step": 4, "data": loader(4)}])
    resumed = loader(0)
    states: list[dict[str, Any]] = [{"step": 0}, {"step": 0, "data": resumed}]
    on_ranks(2, lambda g: dcp.load(states[g.rank], storage_reader=Reader(PLACE), process_group=g))
    assert resumed.state_dict()["position"] == 8


def test_seeds_count_only_for_a_shuffle() -> None:
    save([{"data": loader(1, seed=seed, shuffle=False)} for seed in (1, 2)])
    with pytest.raises(dcp.CheckpointException, match="data.seed is 1 on rank 0 and 2"):
        save([{"data": loader(1, seed=seed)} for seed in (1, 2)])


def values(seed: int) -> dict[str, Any]:
    generator = torch.Generator().manual_seed(seed)
    return {
        "generator": generator.get_state(),
        "large": torch.randn(300, 200, generator=generator).bfloat16().T,
        "numpy": numpy.random.RandomState(seed).get_state(),
        "python": random.Random(seed).getstate(),
        "scalar": torch.tensor(seed),
        "shape": torch.zeros(seed),
        "text": f"host-{seed}",
    }


def test_other_values_that_differ_are_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(copies, "NAMED", 10)
    same = {"step": 1, "loss": float("nan"), "names": {"a", "b"}, "data": loader(2)}
    assert not save([same | values(1), same | values(1) | {"own": 1}])
    [warning] = save([same | values(1), same | values(2)])
    assert f"one rank: {', '.join(values(1))}. " in warning
    assert latest(RUN) == PLACE


def test_a_summary_does_not_read_all_bytes() -> None:
    """Method: a view of a terabyte, which no copy would survive."""
    huge = torch.zeros(1).expand(1 << 14, 1 << 12, 1 << 12)
    assert len(copies.summarize({"weights": huge}).hashes) == 16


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
