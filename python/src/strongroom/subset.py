"""The two parts of a source that is split for training and validation."""

from __future__ import annotations

import copy
import logging
from collections.abc import Iterable, Sequence
from fractions import Fraction
from typing import Any, TypeVar

from strongroom.errors import ChangedDataError
from strongroom.index.patterns import WILDCARD
from strongroom.interleaving import Interleaving
from strongroom.part import Part, Ranges
from strongroom.reads import Reads
from strongroom.source import (
    Order,
    Ordering,
    Source,
    Undecodable,
    changed_splits,
    reads_of,
    sample_bytes_of,
)
from strongroom.split_files import files_of

S = TypeVar("S")

_log = logging.getLogger(__name__)


def split(source: Source[S], validation: float | int, seed: int) -> tuple[Subset[S], Subset[S]]:
    is_valid = 0 < validation < (len(source) if isinstance(validation, int) else 1)
    parts = [Subset(source, validation, seed, it) for it in (False, True)] if is_valid else []
    if not (parts and all(parts)):
        raise ValueError(
            f"validation={validation!r} of {len(source)} samples: it is a share below 1, or a "
            "number of samples, and each part needs at least one"
        )
    return parts[0], parts[1]


class _Side:
    """The `Part` of a split."""

    def __init__(self, length: int, validation: float | int, seed: int, is_held: bool) -> None:
        # A share does not depend on the length, so samples that follow move no earlier one.
        share = Fraction(str(validation)) / (length if isinstance(validation, int) else 1)
        self._turns = Interleaving(share.numerator, share.denominator, f"split {seed}")
        self._is_held = is_held
        self._length = self.before(length)

    def __len__(self) -> int:
        return self._length

    def __getitem__(self, number: int) -> int:
        return self._turns.position(self._is_held, range(self._length)[number])

    def before(self, index: int) -> int:
        held = self._turns.before(index)
        return held if self._is_held else index - held


class _Within:
    """A part of a part."""

    def __init__(self, outer: Part, inner: Part) -> None:
        self._outer, self._inner = outer, inner

    def __len__(self) -> int:
        return len(self._inner)

    def __getitem__(self, number: int) -> int:
        return self._outer[self._inner[number]]

    def before(self, index: int) -> int:
        return self._inner.before(self._outer.before(index))


class Subset(Source[S]):
    """The samples for validation are spread evenly over the source, which may be sorted."""

    _has_followed = False

    def __init__(self, source: Source[S], validation: float | int, seed: int, is_held: bool):
        self._source, self._validation, self._seed, self._is_held = (
            source,
            validation,
            seed,
            is_held,
        )
        self._part = _Side(len(source), validation, seed, is_held)
        self.follows_readers = source.follows_readers
        self._splits = source._splits
        if not self._splits and WILDCARD.search(source.address):
            kind = type(source).__name__
            self._splits = [files_of(f"{kind} {source.address} {validation} {seed}")]

    def __len__(self) -> int:
        return len(self._side)

    @property
    def address(self) -> str:
        return f"{self._whole.address} ({'validation' if self._is_held else 'training'})"

    @property
    def fingerprint(self) -> str:
        return f"{self._whole.fingerprint}/split/{self._validation}/{self._seed}/{self._is_held:d}"

    @property
    def sample_bytes(self) -> int | None:
        return sample_bytes_of([self._whole])

    @property
    def contents(self) -> str:
        return self._whole.contents

    def versions(self) -> dict[str, str]:
        return self._whole.versions()

    def reads(self, indices: Sequence[int]) -> Reads[list[S | Undecodable]]:
        for files in self._splits:
            files.note_read(self._is_held)
        side = self._side
        return reads_of(self._whole, [side[each] for each in indices])

    def name_of(self, index: Any) -> str:
        return self._whole.name_of(self._side[index])

    def order(self, seed: int | None, epoch: int) -> Order:
        return self._whole.order_of_part(self._side, seed, epoch)

    def order_of_part(self, part: Part, seed: int | None, epoch: int) -> Order:
        return self._whole.order_of_part(_Within(self._side, part), seed, epoch)

    def in_order(self, ordering: Ordering) -> Subset[S]:
        other = copy.copy(self._current())
        other._source = self._whole.in_order(ordering)
        return other

    def poor_order(self, ordering: Ordering) -> str | None:
        return self._whole.poor_order(ordering)

    def pin(self) -> Any:
        pin = self._whole.pin()
        return pin and [pin, self._validation, self._seed, self._is_held]

    def pinned(self, pin: Any) -> Subset[S] | None:
        is_same = tuple(pin[1:]) == (self._validation, self._seed, self._is_held)
        now = self._whole
        source = now.pinned(pin[0]) if is_same else None
        if source is None or not self._splits or now._is_earlier:
            return self._of(source)
        is_safe = self._has_same_sides(source, now)
        earlier = now._as_earlier() if source._is_earlier or not is_safe else None
        if earlier and (found := earlier.pinned(pin[0])):
            self._check_added(found, earlier)
            if self._splits[0].may_change(self._is_held):
                self._splits[0].change(earlier.pin())
                text = "%s: both parts of the split keep the files that release 0.4 selected. A "
                text += "program that loads no state needs a list of those keys for the same split"
                _log.warning(text, now.address)
                return self._of(found)
        if source._is_earlier and not is_safe:
            raise ChangedDataError(
                f"{source.address} selected other files when release 0.4 began this run, and the "
                "program has already read from the split, so validation may have samples of "
                "training. Load the state first, or pass the sorted list of the run's keys"
            )
        return self._of(source)

    def file_marks(self, count: int | None) -> Iterable[str]:
        """Validation shares the files with training, but no samples."""
        return () if self._is_held else self._whole.file_marks(count)

    def reopened(self) -> Subset[S] | None:
        more = self._of(self._whole.reopened())
        is_alone = self._whole._is_earlier and not all(it.are_earlier for it in self._splits)
        if is_alone and more and len(more) != len(self):
            raise ChangedDataError(
                f"{self.address} has the files of release 0.4, and its other part does not, so it "
                "takes no further files. Load the state before you read from the split"
            )
        return more

    def added_since(self, earlier: Source[S]) -> Part:
        assert isinstance(earlier, Subset)
        self._whole.added_since(earlier._whole)
        return Ranges([range(len(earlier), len(self))])

    def _of(self, source: Source[S] | None) -> Subset[S] | None:
        """The same part of more or fewer files. The other part may still have the present ones."""
        if source is None:
            return None
        self._check_added(source, self._whole)
        return Subset(source, self._validation, self._seed, self._is_held)

    def _has_same_sides(self, one: Source[S], other: Source[S]) -> bool:
        try:
            self._check_added(one, other)
        except ChangedDataError:
            return False
        return len(one) != len(other) or one._is_earlier == other._is_earlier

    def _check_added(self, source: Source[S], other: Source[S]) -> None:
        fewer, more = sorted((source, other), key=len)
        if len(fewer) < len(more) and (
            isinstance(self._validation, int) or more.added_since(fewer)[0] < len(fewer)
        ):
            raise ChangedDataError(
                f"files were added to {source.address}, and validation would get samples of "
                "training. Name the earlier files by a pattern or a list. A split takes further "
                "files only if it is by a share, and if their names follow all others"
            )

    @property
    def _whole(self) -> Source[S]:
        return self._current()._source

    @property
    def _side(self) -> _Side:
        return self._current()._part

    def _current(self) -> Subset[S]:
        """Follows the part that has loaded a state of release 0.4."""
        if not self._has_followed and changed_splits(self):
            source = self._source
            if not (source._is_earlier or isinstance(source, Subset)):
                source = self._source = _with_earlier_files(source, self._splits[0].pin())
            self._part = _Side(len(source), self._validation, self._seed, self._is_held)
            self.follows_readers, self._has_followed = source.follows_readers, True
        return self


def _with_earlier_files(source: Source[S], pin: Any) -> Source[S]:
    earlier = source._as_earlier()
    # A pin ends with options such as the length of windows, which this source need not share.
    if earlier and not (pin[1] and earlier.pin()[:2] == pin[:2]):
        earlier = earlier.pinned(pin)
    if not earlier:
        raise ChangedDataError(f"{source.address}: a file of the run was changed or removed")
    return earlier
