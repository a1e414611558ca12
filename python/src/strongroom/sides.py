"""Which samples of a source a split holds out for validation. This module does no I/O.

Both ways are part of the interface: saved states and the evaluations of models depend on them.
"""

from __future__ import annotations

import math
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from fractions import Fraction

from strongroom.interleaving import MASK, Interleaving
from strongroom.part import Part


class _Side:
    """Spreads the held samples evenly over the source. A further file moves all later ones."""

    def __init__(self, length: int, validation: float | int, seed: int, is_held: bool) -> None:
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


def even_sides(length: int, validation: float | int, seed: int) -> tuple[Part, Part]:
    """For training, and for validation."""
    return _Side(length, validation, seed, False), _Side(length, validation, seed, True)


def sides_by_file(files: Iterable[tuple[str, int]], share: float, seed: int) -> tuple[Part, Part]:
    """The same from the name and the number of samples of each file. A sample's side depends only
    on its own file and its number there.

    Programs name one file by several folders and lists, so its last name alone is its seed. A file
    that may give no sample needs its folders too, or all `image.jpg` would be on one side.
    """
    held = _Held(files, Fraction(str(share)), seed)
    return _Kept(held), held


def digest_of(held: Part) -> str:
    """Of the names that have decided the sides. Empty if none have."""
    return f" {held.digest:x}" if isinstance(held, _Held) else ""


class _Held:
    """It notes only the files with a held sample, since a file may be a single sample."""

    def __init__(self, files: Iterable[tuple[str, int]], share: Fraction, seed: int) -> None:
        self._turns = Interleaving(share.numerator, share.denominator, "")
        self.starts, self.ends, self._keys = array("Q"), array("Q"), array("Q")
        self.earlier = array("Q", [0])
        """The held samples before each of these files, and then all of them."""
        self.samples = self.digest = 0
        enough = math.ceil(1 / min(share, 1 - share))
        for name, count in files:
            own = name if count < enough else name.rpartition("/")[2]
            key = Interleaving.key_of(f"split {seed} {own}")
            if held := self._turns.with_key(key).before(count):
                self.starts.append(self.samples)
                self.ends.append(self.samples + count)
                self._keys.append(key)
                self.earlier.append(self.earlier[-1] + held)
            self.digest = (self.digest + key * count * (2 * self.samples + 1)) & MASK
            self.samples += count

    def __len__(self) -> int:
        return self.earlier[-1]

    def __getitem__(self, number: int) -> int:
        number = range(len(self))[number]
        file = bisect_right(self.earlier, number) - 1
        return self.starts[file] + self.turns(file).position(True, number - self.earlier[file])

    def before(self, index: int) -> int:
        if (file := bisect_right(self.starts, index) - 1) < 0:
            return 0
        within = min(index, self.ends[file]) - self.starts[file]
        return self.earlier[file] + self.turns(file).before(within)

    def turns(self, file: int) -> Interleaving:
        return self._turns.with_key(self._keys[file])


class _Kept:
    """All samples that are not held."""

    def __init__(self, held: _Held) -> None:
        self._held = held
        self._earlier = array("Q", map(int.__sub__, held.starts, held.earlier))

    def __len__(self) -> int:
        return self._held.samples - len(self._held)

    def __getitem__(self, number: int) -> int:
        number, held = range(len(self))[number], self._held
        file = bisect_right(self._earlier, number) - 1
        behind = number + held.earlier[file + 1]
        if file < 0 or behind >= held.ends[file]:
            return behind
        return held.starts[file] + held.turns(file).position(False, number - self._earlier[file])

    def before(self, index: int) -> int:
        return index - self._held.before(index)


class Gaps:
    """Converts between the numbers that samples had before some were removed, and have now."""

    def __init__(self, removed: Sequence[int]) -> None:
        self._removed = removed
        self._kept_before = [at - earlier for earlier, at in enumerate(removed)]

    def __len__(self) -> int:
        return len(self._removed)

    def former(self, number: int) -> int:
        return number + bisect_right(self._kept_before, number)

    def present(self, former: int) -> int:
        return former - bisect_left(self._removed, former)


class Remaining:
    """What is left of a side of the source as it was before rows were removed.

    `files` are those of that source, and `removed` is as `Source.removed` returns it.
    """

    def __init__(
        self, side: Part, files: Iterable[tuple[str, int]], removed: dict[int, list[int]]
    ) -> None:
        self._side = side
        self.removed: dict[int, list[int]] = {}
        """The same for the side as a source of its own."""
        of_source, of_side, start = [], [], 0
        for file, (_, count) in enumerate(files):
            for at in removed.get(file, ()):
                of_source.append(start + at)
                if (number := side.before(start + at)) < side.before(start + at + 1):
                    of_side.append(number)
                    self.removed.setdefault(file, []).append(number - side.before(start))
            start += count
        self._of_source, self._of_side = Gaps(of_source), Gaps(of_side)

    def __len__(self) -> int:
        return len(self._side) - len(self._of_side)

    def __getitem__(self, number: int) -> int:
        return self._of_source.present(self._side[self._of_side.former(range(len(self))[number])])

    def before(self, index: int) -> int:
        return self._of_side.present(self._side.before(self._of_source.former(index)))


class Within:
    """A part of a part."""

    def __init__(self, outer: Part, inner: Part) -> None:
        self._outer, self._inner = outer, inner

    def __len__(self) -> int:
        return len(self._inner)

    def __getitem__(self, number: int) -> int:
        return self._outer[self._inner[number]]

    def before(self, index: int) -> int:
        return self._inner.before(self._outer.before(index))
