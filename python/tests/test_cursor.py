"""Where a run is after loops, breaks, resumes and `set_epoch`."""

from __future__ import annotations

import random
from collections.abc import Iterator
from dataclasses import replace

import pytest

from strongroom.cursor import Cursor, Loop, Place, check_share
from strongroom.share import Share

EPOCHS = 3


def steps_of(cursor: Cursor, share: Share) -> Iterator[list[Place]]:
    """A loop: the samples of all ranks in each step."""
    loop = Loop.begin(cursor, share)
    epoch, position = loop.place
    ranks = [replace(share, rank=rank) for rank in range(share.world_size)]
    for step in range(share.steps(position)):
        loop.count()
        yield [Place(epoch, each) for own in ranks for each in own.batch(position, step)]
    loop.end()


def restored(place: Place) -> Cursor:
    cursor = Cursor()
    cursor.restore(place)
    return cursor


@pytest.mark.parametrize("style", ["no call", "epoch of the state", "own epoch", "skip"])
@pytest.mark.parametrize("seed", range(50))
def test_each_loop_has_the_rest_of_its_own_epoch(seed: int, style: str) -> None:
    """Method: a run is killed after random steps and resumed with other ranks and batch sizes. Its
    loop takes the first epoch from the state or from its own checkpoint, as tutorials do.
    """
    choose = random.Random(seed)
    length = choose.randrange(1, 40)
    state, own_epoch, own_steps = Place(0, 0), 0, 0
    read: list[Place] = []
    while state.epoch < EPOCHS:
        share = Share(length, choose.randrange(1, 6), 0, choose.randrange(1, 5))
        cursor, lifetime = restored(state), choose.randrange(1, 8)
        first = own_epoch if style in ("own epoch", "skip") else state.epoch
        for epoch in range(first, EPOCHS):
            if style != "no call":
                cursor.set_epoch(epoch, share)
            if style == "skip" and epoch == first:
                cursor.skip(own_steps, share)
            for step in steps_of(cursor, share):
                assert {place.epoch for place in step} == {epoch}
                read += step
                own_steps = own_steps + 1 if epoch == own_epoch else 1
                state, own_epoch = cursor.next_place(share), epoch
                if not (lifetime := lifetime - 1):
                    break
            if not lifetime:
                break
    assert read == [Place(epoch, each) for epoch in range(EPOCHS) for each in range(length)]


def test_set_epoch_goes_to_the_beginning_once_a_loop_has_begun() -> None:
    share, cursor = Share(10, 2), restored(Place(1, 4))
    assert next(steps_of(cursor, share))[0] == (1, 4)
    assert next(steps_of(cursor, share))[0] == (1, 6)
    cursor.set_epoch(1, share)
    assert next(steps_of(cursor, share))[0] == (1, 0)


@pytest.mark.parametrize("place", [Place(1, 4), Place(2, 0)])
def test_an_epoch_before_the_loaded_one_is_refused(place: Place) -> None:
    with pytest.raises(ValueError, match=r"range\(dataset.epoch, epochs\)"):
        restored(place).set_epoch(0, Share(10, 2))


def test_the_ranks_at_the_first_batch_decide_whether_an_epoch_is_over() -> None:
    cursor, alone = restored(Place(0, 6)), Share(10, 2, drop_last=True)
    assert cursor.next_place(replace(alone, world_size=4)) == (1, 0)
    assert cursor.next_place(alone) == (0, 6)


@pytest.mark.parametrize(("steps", "first"), [(0, 0), (2, 4), (5, 10), (9, 10)])
def test_without_a_state_steps_are_skipped_from_the_beginning(steps: int, first: int) -> None:
    share, cursor = Share(10, 2), Cursor(Place(1, 8))
    cursor.skip(steps, share)
    read = [place for step in steps_of(cursor, share) for place in step]
    assert read == [(1, each) for each in range(first, 10)]
    assert cursor.place == (2, 0)


def test_a_loop_that_was_overtaken_is_refused() -> None:
    share, cursor = Share(10, 2), Cursor()
    first, second = steps_of(cursor, share), steps_of(cursor, share)
    assert [next(first)[0], next(second)[0]] == [(0, 0), (0, 2)]
    with pytest.raises(RuntimeError, match="begin a new one"):
        next(first)


@pytest.mark.parametrize(
    ("share", "position", "remedy"),
    [(Share(33, 1, 0, 2), 0, "a batch_size of 2 or more"), (Share(33, 4, 0, 4), 30, "fewer ranks")],
)
def test_uneven_steps_are_refused_where_ranks_wait(
    share: Share, position: int, remedy: str
) -> None:
    with pytest.raises(ValueError, match=f"Use {remedy}, or pass drop_last=True"):
        check_share(share, position, needs_even_steps=True)
    check_share(replace(share, drop_last=True), position, needs_even_steps=True)
    check_share(share, position, needs_even_steps=False)
