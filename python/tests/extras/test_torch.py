"""Data sets for PyTorch, with its own worker processes."""

from __future__ import annotations

import random
import traceback
from itertools import islice
from typing import Any

import numpy
import pytest
import torch
from fake import Store
from torch.utils.data import random_split

from strongroom import ChangedDataError, Client, MissingItemError, Object, Objects
from strongroom.torch import DataLoader, MapDataset, StreamingDataset

LENGTH = 103


@pytest.fixture
def samples(store: Store) -> Objects:
    for number in range(LENGTH):
        store.put("corpus", f"train/{number:03}", str(number).encode())
    return Objects("corpus", "train/")


def number(sample: Object) -> int:
    return int(sample.body)


def read(loader: Any, batches: int | None = None) -> list[int]:
    """The numbers in the next batches, or in all."""
    found: list[int] = []
    for count, batch in enumerate(loader, 1):
        found += batch.tolist()
        if count == batches:
            break
    return found


@pytest.mark.parametrize("workers", [0, 2])
def test_an_ordinary_loader_sends_one_request_a_batch(
    store: Store, samples: Objects, workers: int
) -> None:
    dataset = MapDataset(samples, number)
    options = {"batch_size": 16, "shuffle": True, "num_workers": workers}
    found = read(torch.utils.data.DataLoader(dataset, **options))
    assert found != sorted(found) == list(range(LENGTH))
    assert sorted(store.items) == [LENGTH % 16] + [16] * (LENGTH // 16)
    store.items.clear()
    part, _ = random_split(dataset, [40, LENGTH - 40])
    assert len(set(read(torch.utils.data.DataLoader(part, **options)))) == 40
    assert sorted(store.items) == [8, 16, 16]


def test_samples_are_collated_without_a_transform(samples: Objects) -> None:
    loader = torch.utils.data.DataLoader(MapDataset(samples), batch_size=2)
    first = next(iter(loader))
    assert list(first.key) == ["train/000", "train/001"]
    assert list(first.body) == [b"0", b"1"]


@pytest.mark.parametrize("seed", range(6))
def test_a_run_resumes_at_the_exact_sample(samples: Objects, seed: int) -> None:
    """Method: stop at random, and go on with other numbers of workers and ranks."""
    choose = random.Random(seed)
    state: dict[str, Any] | None = None
    found: list[int] = []
    while state is None or not state["epoch"]:
        ranks, batches, batch_size = (choose.randrange(1, most) for most in (4, 6, 12))
        states = []
        for rank in range(ranks):
            dataset = StreamingDataset(
                samples, batch_size, number, seed=seed, rank=rank, world_size=ranks
            )
            loader = DataLoader(dataset, num_workers=choose.randrange(3))
            if state:
                loader.load_state_dict(state)
            found += read(loader, batches)
            states.append(loader.state_dict())
        state = states[0]
        assert states == [state] * ranks or state["epoch"]
    assert sorted(found) == list(range(LENGTH))


@pytest.mark.parametrize("context", ["fork", "spawn"])
def test_epochs_differ_and_workers_do_not_matter(samples: Objects, context: str) -> None:
    """Also with workers that live for several epochs, and when an iteration goes on after a
    `break`.
    """
    alone = StreamingDataset(samples, 10, number, seed=3)
    orders = [read(DataLoader(alone)) for _ in range(3)]
    assert len({tuple(order) for order in orders}) == 3
    dataset = StreamingDataset(samples, 10, number, seed=3)
    loader = DataLoader(
        dataset, num_workers=2, persistent_workers=True, multiprocessing_context=context
    )
    assert read(loader) == orders[0]
    assert read(loader, 4) + read(loader) == orders[1]
    assert dataset.epoch == 2
    assert read(loader) == orders[2]


def augmented(sample: Object) -> tuple[int, float, float, float]:
    return number(sample), random.random(), numpy.random.random(), float(torch.rand(()))


def test_random_transforms_do_not_depend_on_the_process(samples: Objects) -> None:
    """They are the same with any number of workers and after a resume, and other ones in each
    epoch. The global generators stay as they are.
    """

    def start(seed: int, workers: int) -> DataLoader:
        dataset = StreamingDataset(samples, 10, augmented, seed=seed)
        return DataLoader(dataset, num_workers=workers)

    def rows(loader: DataLoader, batches: int | None = None) -> list[tuple[float, ...]]:
        batches_read = islice(loader, batches)
        found = [zip(*map(torch.Tensor.tolist, batch), strict=True) for batch in batches_read]
        return [row for batch in found for row in batch]

    torch.manual_seed(1)
    before = torch.get_rng_state(), random.getstate(), str(numpy.random.get_state())
    loader = start(3, 0)
    first, second = rows(loader), rows(loader)
    assert len({row[1:] for row in first + second + rows(start(4, 0))}) == 3 * LENGTH
    assert rows(start(3, 2)) == first
    stopped, resumed = start(3, 1), start(0, 2)
    begun = rows(stopped, 4)
    resumed.load_state_dict(stopped.state_dict())
    assert begun + rows(resumed) == first
    assert str(numpy.random.get_state()) == before[2]
    assert torch.equal(torch.get_rng_state(), before[0])
    assert random.getstate() == before[1]


def test_a_loader_that_does_not_count_gives_no_state(samples: Objects) -> None:
    dataset = StreamingDataset(samples, 10, number)
    plain = torch.utils.data.DataLoader(
        dataset, batch_size=None, num_workers=1, collate_fn=torch.tensor
    )
    first = read(plain)
    with pytest.raises(RuntimeError, match=r"use strongroom\.torch\.DataLoader"):
        dataset.state_dict()
    dataset.set_epoch(1)
    assert first != read(plain) != sorted(first)


def test_a_state_belongs_to_its_data(store: Store, samples: Objects) -> None:
    state = StreamingDataset(samples, 10).state_dict()
    del store.objects["corpus/train/077"]
    with pytest.raises(ChangedDataError, match="103 samples, now there are 102"):
        StreamingDataset(Objects("corpus", "train/"), 10).load_state_dict(state)


def test_an_error_of_a_worker_names_the_object(store: Store, samples: Objects) -> None:
    del store.objects["corpus/train/077"]
    with pytest.raises(MissingItemError, match="s3://corpus/train/077 cannot be read: NoSuchKey"):
        read(DataLoader(StreamingDataset(samples, 10, number), num_workers=2))


@pytest.mark.parametrize("workers", [0, 1])
def test_an_error_of_a_transform_names_the_sample(
    store: Store, samples: Objects, workers: int
) -> None:
    store.put("corpus", "train/077", b"no number")
    with pytest.raises(ValueError) as error:
        read(DataLoader(StreamingDataset(samples, 10, number), num_workers=workers))
    assert "train/077" in "".join(traceback.format_exception(error.value))


def test_options_that_would_leave_nothing_are_refused(samples: Objects) -> None:
    with pytest.raises(ValueError, match="a step takes 200"):
        StreamingDataset(samples, 100, world_size=2, rank=0, drop_last=True)
    with pytest.raises(TypeError, match="batch_size"):
        DataLoader(StreamingDataset(samples, 10), batch_size=10)


def test_a_client_of_its_own_reaches_the_workers(store: Store, samples: Objects) -> None:
    own = Objects("corpus", "train/", client=Client(endpoint_url=store.url, threads=2))
    assert len(read(DataLoader(StreamingDataset(own, 50, number), num_workers=1))) == LENGTH
