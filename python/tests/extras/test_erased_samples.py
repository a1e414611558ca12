# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""A loader raises at an erased sample, or skips and counts it."""

from itertools import islice

import pytest
from counting import flat

from strongroom import ErasedError, Objects
from strongroom.torch import DataLoader, MapDataset, StreamingDataset

ERASED = {3, 4, 17}


def number(sample):
    return int(sample.body)


def dataset(batch_size=4, transform=number, **options):
    return StreamingDataset(Objects("corpus"), batch_size, transform, seed=1, **options)


def erase(store):
    for each in ERASED:
        store.erase(f"corpus/{each:02}")


def kept(batches):
    return [[each for each in batch if each not in ERASED] for batch in batches]


@pytest.fixture(autouse=True)
def objects(store):
    for each in range(24):
        store.put("corpus", f"{each:02}", b"%d" % each)


@pytest.mark.parametrize("on_error", ["raise", "skip", "replace"])
def test_an_erased_sample_ends_the_loop_by_default(store, on_error):
    erase(store)
    with pytest.raises(ErasedError, match='on_erased="skip"'):
        list(DataLoader(dataset(on_error=on_error), num_workers=1))
    with pytest.raises(ErasedError):
        MapDataset(Objects("corpus"))[3]


@pytest.mark.parametrize("workers", [0, 2])
def test_skipped_samples_are_counted_and_move_no_others(store, workers):
    before = list(dataset())
    erase(store)
    loader = DataLoader(dataset(on_erased="skip"), num_workers=workers, collate_fn=list)
    assert list(loader) == kept(before)
    assert loader.dataset.erased == len(ERASED)


def test_a_state_from_before_the_erasure_resumes_on_other_ranks(store):
    before, first = list(dataset()), DataLoader(dataset())
    list(islice(first, 1))
    erase(store)
    ranks = [dataset(2, rank=rank, world_size=2, on_erased="skip") for rank in range(2)]
    for each in ranks:
        each.load_state_dict(first.state_dict())
    assert [left + right for left, right in zip(*ranks, strict=True)] == kept(before[1:])


@pytest.mark.parametrize(("batch_size", "on_erased"), [(1, "skip"), (4, "replace")])
def test_a_substitute_keeps_the_ranks_in_step(store, batch_size, on_erased):
    before = flat(dataset())
    erase(store)
    samples = dataset(batch_size, on_erased=on_erased)
    after = flat(samples)
    assert not ERASED & set(after) and samples.erased == len(ERASED)
    assert all(new == old or old in ERASED for new, old in zip(after, before, strict=True))


def test_skipping_erased_samples_hides_no_other_error():
    with pytest.raises(ZeroDivisionError):
        list(dataset(transform=lambda sample: 1 / number(sample), on_erased="skip"))
    with pytest.raises(ValueError, match="on_erased='ignore'"):
        dataset(on_erased="ignore")
