"""The order of samples, and who reads which."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterator
from itertools import islice

import pytest

from strongroom.order import Permutation
from strongroom.share import Share


@pytest.mark.parametrize("length", [0, 1, 2, 3, 10, 99, 100, 101, 5000])
def test_an_order_has_every_sample_once(length: int) -> None:
    order = Permutation(length, seed=7, epoch=3)
    assert sorted(order) == list(range(length))
    assert order[:] == list(order)


def test_an_order_never_changes() -> None:
    """States that were saved by an earlier release are resumed."""
    assert Permutation(10, seed=1, epoch=0)[:] == ORDER_OF_TEN
    assert Permutation(10**9, seed=1, epoch=2)[:3] == ORDER_OF_A_BILLION


def test_orders_are_even() -> None:
    """Each sample comes at each position about equally often; chi-squared stays below its 99.9 %
    quantile.
    """
    length, epochs = 20, 4000
    found = Counter(
        (position, sample)
        for epoch in range(epochs)
        for position, sample in enumerate(Permutation(length, seed=5, epoch=epoch))
    )
    wanted = epochs / length
    squares = sum(
        (found[position, sample] - wanted) ** 2 / wanted
        for position in range(length)
        for sample in range(length)
    )
    assert squares < 450


@pytest.mark.parametrize("seed", range(300))
def test_a_run_reads_every_sample_once(seed: int) -> None:
    """Method: stop at random steps, and go on with other numbers of ranks and workers and another
    batch size.
    """
    choose = random.Random(seed)
    length = choose.randrange(1, 400)
    position, read = 0, []
    while position < length:
        batch_size, ranks, workers = (choose.randrange(1, 9) for _ in range(3))
        steps = choose.randrange(1, 9)
        for rank in range(ranks):
            share = Share(length, batch_size, rank, ranks)
            batches = [share.batches(position, worker, workers) for worker in range(workers)]
            # As PyTorch does: the workers in turn, without those that are at their end.
            turns = [batch for turn in zip_all(batches) for batch in turn]
            assert turns == list(share.batches(position))
            read += [each for batch in turns[:steps] for each in batch]
        position = share.after(position, steps)
    assert sorted(read) == list(range(length))


def zip_all(iterators: list[Iterator[range]]) -> list[list[range]]:
    lists = [list(iterator) for iterator in iterators]
    return [
        [batches[turn] for batches in lists if turn < len(batches)]
        for turn in range(max(map(len, lists)))
    ]


@pytest.mark.parametrize("seed", range(100))
def test_every_rank_has_as_many_batches_as_announced(seed: int) -> None:
    choose = random.Random(seed)
    length, batch_size, ranks = (choose.randrange(1, limit) for limit in (200, 9, 5))
    for drop_last in (False, True):
        shares = [Share(length, batch_size, rank, ranks, drop_last) for rank in range(ranks)]
        found = [len(list(share.batches(0))) for share in shares]
        assert found == [len(share) for share in shares]
        if drop_last:
            assert set(found) == {length // (batch_size * ranks)}
        assert shares[0].is_over(max(found) * shares[0].step)
        assert not found[-1] or not shares[0].is_over((max(found) - 1) * shares[0].step)


@pytest.mark.parametrize("batch_size", [1, 2, 3, 5])
@pytest.mark.parametrize("ranks", [1, 2, 3, 8])
def test_all_ranks_take_the_same_number_of_steps(batch_size: int, ranks: int) -> None:
    """Method: every number of samples left, up to three steps. The steps are uneven only where no
    division into batches of at most `batch_size` is even.
    """
    length = 3 * batch_size * ranks + 1
    shares = [Share(length, batch_size, rank, ranks) for rank in range(ranks)]
    for position in range(length):
        left, steps = length - position, shares[0].steps(position)
        batches = [list(share.batches(position)) for share in shares]
        is_possible = any(n * ranks <= left <= n * ranks * batch_size for n in range(1, 5))
        assert shares[0].is_even(position) == is_possible
        assert ({len(own) for own in batches} == {steps}) == is_possible
        assert all(len(batch) <= batch_size for own in batches for batch in own)
        read = [each for own in batches for batch in own for each in batch]
        assert sorted(read) == list(range(position, length))
        # A run that resumes after any step gets the batches of the undisturbed run.
        for step in range(steps):
            resumed = shares[0].after(position, step)
            assert [list(share.batches(resumed)) for share in shares] == [
                own[step:] for own in batches
            ]


def test_a_worker_of_a_long_epoch_starts_at_once() -> None:
    share = Share(10**12, batch_size=4, rank=1, world_size=2)
    assert list(islice(share.batches(10**11, worker=1, workers=3), 1)) == [
        range(10**11 + 12, 10**11 + 16)
    ]


ORDER_OF_TEN = [9, 3, 8, 1, 2, 7, 4, 5, 0, 6]
ORDER_OF_A_BILLION = [374741502, 499076133, 179265741]
