"""Some samples of a source, numbered from 0 in the source's order. This module does no I/O."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from itertools import accumulate
from typing import Protocol


class Part(Protocol):
    def __len__(self) -> int: ...

    def __getitem__(self, number: int, /) -> int:
        """The index in the source of a sample of the part. It grows with the number."""
        ...

    def before(self, index: int) -> int:
        """How many samples of the part lie before this index of the source."""
        ...


class Ranges:
    """A part that consists of ranges, which are sorted and do not overlap."""

    def __init__(self, ranges: Iterable[range]) -> None:
        self.ranges = [each for each in ranges if each]
        self._starts = [each.start for each in self.ranges]
        self._before = [0, *accumulate(map(len, self.ranges))]

    def __len__(self) -> int:
        return self._before[-1]

    def __getitem__(self, number: int) -> int:
        at = bisect_right(self._before, number) - 1
        return self.ranges[at][number - self._before[at]]

    def before(self, index: int) -> int:
        if (at := bisect_right(self._starts, index) - 1) < 0:
            return 0
        return self._before[at] + min(index - self._starts[at], len(self.ranges[at]))


def whole(length: int) -> Part:
    return Ranges([range(length)])
