"""The two parts of a source that is split for training and validation."""

from __future__ import annotations

import copy
from collections.abc import Iterable, Sequence
from contextlib import suppress
from fractions import Fraction
from typing import Any, TypeVar

from strongroom.errors import ChangedDataError
from strongroom.interleaving import Interleaving
from strongroom.part import Part, Ranges
from strongroom.reads import Reads
from strongroom.source import Order, Ordering, Source, Undecodable, reads_of, sample_bytes_of

S = TypeVar("S")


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


class _Tail:
    """A part without its first samples."""

    def __init__(self, part: Part, skipped: int) -> None:
        self._part, self._skipped = part, skipped

    def __len__(self) -> int:
        return len(self._part) - self._skipped

    def __getitem__(self, number: int) -> int:
        return self._part[self._skipped + number]

    def before(self, index: int) -> int:
        return max(self._part.before(index) - self._skipped, 0)


class Subset(Source[S]):
    """The samples for validation are spread evenly over the source, which may be sorted."""

    def __init__(self, source: Source[S], validation: float | int, seed: int, is_held: bool):
        self._source, self._validation, self._seed, self._is_held = (
            source,
            validation,
            seed,
            is_held,
        )
        self._part = _Side(len(source), validation, seed, is_held)
        self.follows_readers = source.follows_readers

    def __len__(self) -> int:
        return len(self._part)

    @property
    def address(self) -> str:
        return f"{self._source.address} ({'validation' if self._is_held else 'training'})"

    @property
    def fingerprint(self) -> str:
        return f"{self._source.fingerprint}/split/{self._validation}/{self._seed}/{self._is_held:d}"

    @property
    def sample_bytes(self) -> int | None:
        return sample_bytes_of([self._source])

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

    def order_of_part(self, part: Part, seed: int | None, epoch: int) -> Order:
        """The part is that of `added_since`."""
        return self._source.order_of_part(_Tail(self._part, part[0]), seed, epoch)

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
        is_same = tuple(pin[1:]) == (self._validation, self._seed, self._is_held)
        source = self._source.pinned(pin[0]) if is_same else None
        if source is None or source._is_earlier == self._source._is_earlier:
            return self._of(source)
        if len(source) != len(self._source):
            with suppress(ChangedDataError):
                return self._of(source)
        # The other part is out of reach, and splits the files that the pattern selects now.
        raise ChangedDataError(
            f"{source.address} selected other files when release 0.4 began this run, so validation "
            "would get samples of training. Pass the sorted list of those keys in place of the "
            "pattern. In 0.4, wildcards also matched a leading dot, and ** always crossed folders"
        )

    def file_marks(self, count: int | None) -> Iterable[str]:
        """Validation shares the files with training, but no samples."""
        return () if self._is_held else self._source.file_marks(count)

    def reopened(self) -> Subset[S] | None:
        return self._of(self._source.reopened())

    def added_since(self, earlier: Source[S]) -> Part:
        assert isinstance(earlier, Subset)
        self._source.added_since(earlier._source)
        return Ranges([range(len(earlier), len(self))])

    def _of(self, source: Source[S] | None) -> Subset[S] | None:
        """The same part of more or fewer files. The other part may still have the present ones."""
        if source is None:
            return None
        fewer, more = sorted((source, self._source), key=len)
        if len(fewer) < len(more) and (
            isinstance(self._validation, int) or more.added_since(fewer)[0] < len(fewer)
        ):
            raise ChangedDataError(
                f"files were added to {source.address}, and validation would get samples of "
                "training. Name the earlier files by a pattern or a list. A split takes further "
                "files only if it is by a share, and if their names follow all others"
            )
        return Subset(source, self._validation, self._seed, self._is_held)
