"""A source that got further files in the middle of an epoch.

The rest of that epoch has the unread samples of the earlier files in their order, and all samples
of the new ones among them. Later epochs are those of the whole source.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import Any

from strongroom.cursor import Place
from strongroom.interleaving import Interleaving
from strongroom.part import Part
from strongroom.reads import Reads
from strongroom.source import Draw, Order, Ordering, Source, reads_of_draws, sample_bytes_of

EARLIER, WHOLE = 0, 1
MOST_JOINS = 64
"""In one epoch. Each is a level of calls, and an index that a resume makes."""


class Grown(Source[Any]):
    def __init__(self, earlier: Source[Any], whole: Source[Any], joined: Place) -> None:
        self.earlier, self.whole, self.joined = earlier, whole, joined
        self.follows_readers = whole.follows_readers
        self.joins: int = earlier.joins + 1 if isinstance(earlier, Grown) else 1
        if self.joins > MOST_JOINS:
            raise ValueError(
                f"{whole.address} has got new files {MOST_JOINS} times in this epoch, which is the "
                "limit. Call take_new_files() less often"
            )

    def __len__(self) -> int:
        return len(self.whole)

    @property
    def address(self) -> str:
        return self.whole.address

    @property
    def fingerprint(self) -> str:
        return self.whole.fingerprint

    @property
    def sample_bytes(self) -> int | None:
        return sample_bytes_of([self.earlier, self.whole])

    @property
    def contents(self) -> str:
        return self.whole.contents

    def in_order(self, ordering: Ordering) -> Grown:
        other = Grown(self.earlier.in_order(ordering), self.whole.in_order(ordering), self.joined)
        other._added = self._added
        return other

    def poor_order(self, ordering: Ordering) -> str | None:
        return self.whole.poor_order(ordering)

    def order(self, seed: int | None, epoch: int) -> Order:
        if epoch != self.joined.epoch:
            whole = self.whole.order(seed, epoch)
            return lambda position: Draw(WHOLE, whole(position))
        read, added = self.joined.position, self._added
        earlier = self.earlier.order(seed, epoch)
        new = self.whole.order_of_part(added, seed, epoch)
        turns = Interleaving(len(added), len(self) - read, f"joined {seed} {epoch} {read}")

        def draw(position: int) -> Draw:
            if position < (len(self.earlier) if seed is None else read):
                return Draw(EARLIER, earlier(position))
            if seed is None:
                return Draw(WHOLE, added[new(position - len(self.earlier))])
            is_new, number = turns.place(position - read)
            if is_new:
                return Draw(WHOLE, added[new(number)])
            return Draw(EARLIER, earlier(read + number))

        return draw

    def reads(self, indices: Sequence[Draw]) -> Reads[list[Any]]:
        return reads_of_draws([self.earlier, self.whole], indices)

    def name_of(self, index: Draw) -> str:
        return [self.earlier, self.whole][index.source].name_of(index.sample)

    @cached_property
    def _added(self) -> Part:
        return self.whole.added_since(latest(self.earlier))


def latest(source: Source[Any]) -> Source[Any]:
    return source.whole if isinstance(source, Grown) else source


def grown(source: Source[Any], whole: Source[Any], place: Place) -> Source[Any]:
    """`source` with the further files of `whole`, from a place on."""
    if not place.position:
        return whole
    is_same_epoch = isinstance(source, Grown) and source.joined.epoch == place.epoch
    return Grown(source if is_same_epoch else latest(source), whole, place)
