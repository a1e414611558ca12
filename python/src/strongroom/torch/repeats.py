"""Refuses loops that would read one epoch again and again.

Each epoch of a plain source has all its samples. An epoch of a mixture may have only some samples
of a source, and the next epoch goes on with the others. So a mixture needs loops that advance.
"""

from __future__ import annotations

from enum import Enum
from typing import Any, NamedTuple

from strongroom.course import guards_of
from strongroom.cursor import Cursor, Loop
from strongroom.mixture import Mixture
from strongroom.share import Share
from strongroom.source import Samples


class Repeat(Enum):
    """Why a loop does not advance, and what to do about it."""

    RESTART = "with restart=True, every loop reads the same epoch", "To train, remove restart=True"
    EVALUATION = "Lightning evaluates the same epoch each time", "Evaluate each source by itself"
    REWIND = "set_epoch begins the epoch again that has just ended", "Pass it the next epoch"
    WORKERS = (
        "the workers of this loader begin the same epoch again",
        "Call dataset.set_epoch(epoch) before each loop, or use strongroom.torch.DataLoader",
    )
    LIGHTNING = (
        "Lightning has trained before, but this loader begins with the first epoch",
        "Train with strongroom.torch.DataLoader(dataset)",
    )

    def check(self, samples: Samples[Any], seed: int | None) -> None:
        if isinstance(samples, Mixture):
            samples.check_one_epoch(seed, *self.value)


class Begun(NamedTuple):
    """A loop in a worker of another loader."""

    epoch: int
    has_ended: bool = False
    is_second: bool = False
    """The worker had begun this epoch before."""


def ended_epoch(cursor: Cursor, loop: Loop | None, begun: Begun | None) -> int | None:
    """The epoch that the last loop has read to its end, if the data set has not moved since."""
    if isinstance(begun, Begun):
        return begun.epoch if begun.has_ended else None
    if loop is None or not loop.is_over or cursor.is_restored:
        return None
    return loop.place.epoch if cursor.next_place(loop.share) == (loop.place.epoch + 1, 0) else None


def check_new_run(samples: Samples[Any], share: Share) -> None:
    """A run that has loaded a state goes on as it began, and is not checked."""
    if isinstance(samples, Mixture):
        samples.check_sources()
        # A source may be first read late in the run.
        for guard in guards_of(samples):
            guard.check()
        if share.drop_last:
            samples.check_dropping(share.step)
