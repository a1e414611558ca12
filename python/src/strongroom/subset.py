"""The two parts of a source that is split for training and validation."""

from __future__ import annotations

import copy
from collections.abc import Sequence
from typing import Any, TypeVar

from strongroom.interleaving import Interleaving
from strongroom.reads import Reads
from strongroom.source import Order, Ordering, Source, Undecodable, reads_of

S = TypeVar("S")


def split(source: Source[S], validation: float | int, seed: int) -> tuple[Subset[S], Subset[S]]:
    held = validation if isinstance(validation, int) else round(validation * len(source))
    if not 0 < held < len(source):
        raise ValueError(
            f"validation={validation!r} would take {held} of {len(source)} samples. It is a share "
            "below 1, or a number of samples, and each part needs at least one"
        )
    return Subset(source, validation, seed, False), Subset(source, validation, seed, True)


class _Side:
    """The `Part` of a split."""

    def __init__(self, length: int, held: int, seed: int, is_held: bool) -> None:
        self._turns = Interleaving(held, length, f"split {seed}")
        self._length, self._is_held = held if is_held else length - held, is_held

    def __len__(self) -> int:
        return self._length

    def __getitem__(self, number: int) -> int:
        return self._turns.position(self._is_held, range(self._length)[number])

    def before(self, index: int) -> int:
        held = self._turns.before(index)
        return held if self._is_held else index - held


class Subset(Source[S]):
    """The samples for validation are spread evenly over the source, which may be sorted."""

    def __init__(self, source: Source[S], validation: float | int, seed: int, is_held: bool):
        self._source, self._validation, self._seed, self._is_held = (
            source,
            validation,
            seed,
            is_held,
        )
        held = validation if isinstance(validation, int) else round(validation * len(source))
        self._part = _Side(len(source), held, seed, is_held)
        self.follows_readers = source.follows_readers

    def __len__(self) -> int:
        return len(self._part)

    @property
    def address(self) -> str:
        return f"{self._source.address} ({'validation' if self._is_held else 'training'})"

    @property
    def fingerprint(self) -> str:
        return f"{self._source.fingerprint}/split/{len(self)}/{self._seed}/{self._is_held:d}"

    @property
    def contents(self) -> str:
        return self._source.contents

    def versions(self) -> dict[str, str]:
        return self._source.versions()

    def reads(self, indices: Sequence[int]) -> Reads[list[S | Undecodable]]:
        return reads_of(self._source, [self._part[each] for each in indices])

    def name_of(self, index: Any) -> str:
        return self._source.name_of(self._part[index])

    def order(self, seed: int | None, epoch: int) -> Order:
        return self._source.order_of_part(self._part, seed, epoch)

    def in_order(self, ordering: Ordering) -> Subset[S]:
        other = copy.copy(self)
        other._source = self._source.in_order(ordering)
        return other

    def poor_order(self, ordering: Ordering) -> str | None:
        return self._source.poor_order(ordering)

    def pin(self) -> Any:
        pin = self._source.pin()
        return pin and [pin, self._validation, self._seed, self._is_held]

    def pinned(self, pin: Any) -> Subset[S] | None:
        """Further files would move samples between the parts, so none ever join."""
        options = self._validation, self._seed, self._is_held
        source = self._source.pinned(pin[0]) if tuple(pin[1:]) == options else None
        return None if source is None else Subset(source, *options)
