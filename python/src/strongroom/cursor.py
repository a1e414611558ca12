"""Where a run is: an epoch, and a position in the order of that epoch.

A saved state names the next sample. After the last batch of an epoch, that is the first sample of
the next epoch. A loop that resumes there may still count the old epoch and call `set_epoch` with
it; that loop is then empty.

A cursor keeps a position as it was loaded. Whether the epoch is over there depends on the number
of ranks, which may not be known yet. This module does no I/O.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from strongroom.share import Share


class Place(NamedTuple):
    epoch: int
    position: int


@dataclass
class Cursor:
    place: Place = Place(0, 0)
    is_restored: bool = False
    """A state was loaded, and no loop has begun since."""
    repeats_end: bool = False
    """The next loop belongs to the epoch that has just ended."""
    is_rewound: bool = False
    """The program has gone back to the beginning of an epoch that it has just read."""

    def next_place(self, share: Share) -> Place:
        """Where the next batch begins."""
        epoch, position = self.place
        return Place(epoch + 1, 0) if position and share.is_over(position) else self.place

    def go_to(self, place: Place) -> None:
        self.place = place
        self.is_restored = self.repeats_end = self.is_rewound = False

    def restore(self, place: Place) -> None:
        self.go_to(place)
        self.is_restored = True

    def set_epoch(self, epoch: int, share: Share) -> None:
        """Goes to the beginning of an epoch, unless a state of that epoch has just been loaded."""
        loaded = self.next_place(share)
        if not self.is_restored or epoch > loaded.epoch:
            self.go_to(Place(epoch, 0))
        elif epoch == loaded.epoch or Place(epoch + 1, 0) == loaded:
            self.repeats_end = epoch < loaded.epoch
        else:
            raise ValueError(
                f"set_epoch({epoch}) would repeat samples: the state that was loaded is in epoch "
                f"{loaded.epoch}. Write `for epoch in range(dataset.epoch, epochs)`"
            )

    def skip(self, steps: int, share: Share) -> None:
        """Goes past the first steps of the epoch. A loaded state is past them already."""
        epoch, position = self.next_place(share)
        if not self.is_restored or (epoch, position) == (0, 0):
            if not self.repeats_end:
                self.go_to(Place(epoch, share.after(0, steps)))
                self.repeats_end = share.is_over(self.place.position)
        elif steps and not position:
            self.repeats_end = True

    def start(self, share: Share) -> Place:
        """Where the next loop begins."""
        place = self.next_place(share)
        return Place(place.epoch - 1, share.length) if self.repeats_end else place


@dataclass
class Loop:
    """One pass over the rest of an epoch. It moves a cursor past the batches that it counts."""

    cursor: Cursor
    share: Share
    place: Place
    """After the batches that were counted."""

    @classmethod
    def begin(cls, cursor: Cursor, share: Share) -> Loop:
        cursor.go_to(cursor.start(share))
        return cls(cursor, share, cursor.place)

    @property
    def is_over(self) -> bool:
        return self.share.is_over(self.place.position)

    def count(self) -> None:
        if self.cursor.place != self.place:
            raise RuntimeError(
                "set_epoch, load_state_dict, take_new_files or another loop has moved the data set "
                "while this loop was running: leave the loop and begin a new one. Two loops at the "
                "same time need a StreamingDataset each"
            )
        self.place = Place(self.place.epoch, self.share.after(self.place.position, 1))
        self.cursor.go_to(self.place)

    def end(self) -> None:
        if self.cursor.place == self.place:
            self.cursor.go_to(Place(self.place.epoch + 1, 0))


def check_share(share: Share, position: int, *, needs_even_steps: bool) -> None:
    """Refuses, before its first batch, a loop that would be empty or leave ranks waiting."""
    if share.is_over(0):
        raise ValueError(
            f"drop_last leaves nothing of {share.length} samples: a step takes {share.step}"
            if share.drop_last
            else "the data set has no samples"
        )
    if needs_even_steps and not share.is_even(position):
        left = share.length - position
        remedy = "a batch_size of 2 or more" if left >= 2 * share.world_size else "fewer ranks"
        raise ValueError(
            f"{share.world_size} ranks cannot take the same number of steps: {left} samples are "
            f"left in the epoch, with batch_size={share.batch_size}. Use {remedy}, or pass "
            "drop_last=True to StreamingDataset to leave out the last samples. If the ranks do not "
            "wait for each other, pass uneven=True"
        )
