"""The shuffled order of a source that has compressed files. This module does no I/O.

The files are shuffled, laid end to end, and cut into one lane for each reader. Batch number j comes
from lane `j % readers`, so a reader decompresses only its own files. A lane has a few slots. In
each round, each slot gives the next block of its file, and the lines of these blocks are shuffled.
The lane's next file goes to the slot that is free first.

    round    0   1   2   3   4
    slot 0   a0  a1  a2  d0  d1
    slot 1   b0  c0  c1  c2

The order is part of the interface: a state that was saved by one release is resumed by later ones.
"""

from __future__ import annotations

import hashlib
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import NamedTuple

from strongroom.index.kind import Entry
from strongroom.lines.kind import layout_of
from strongroom.order import Permutation
from strongroom.part import Part, Ranges
from strongroom.source import Ordering

MOST_SLOTS = 4
LANE_BYTES = 512 << 20
"""What the open files of a lane may take. Long windows or long lines leave it fewer slots."""
MIXED_BYTES = 8 << 20
"""The same for a source of a mixture, so that a process has room for a hundred."""
OPEN_FILE_BYTES = 768 << 10
"""Beside its block and its window."""
PLAIN_BLOCK_LINES = 1024


class File(NamedTuple):
    first: int
    """The index of its first line in the source."""
    lines: int
    block_lines: int
    memory: int
    """The bytes that it takes while it is open."""


def files_of(entries: Sequence[Entry]) -> list[File]:
    files, first = [], 0
    for entry in entries:
        block_lines, memory = PLAIN_BLOCK_LINES, 0
        if layout := layout_of(entry):
            block_lines = layout.block_lines
            memory = layout.largest_block + layout.window + OPEN_FILE_BYTES
        if entry.units:
            files.append(File(first, entry.units, block_lines, memory))
        first += entry.units
    return files


class Lanes:
    """From a position in an epoch to a number in the part. Threads may share it."""

    def __init__(
        self, files: Sequence[File], part: Part, ordering: Ordering, seed: int, epoch: int
    ) -> None:
        self._part, self._seed = part, f"{seed} {epoch}"
        self._batch_size, self._readers = ordering.batch_size, ordering.readers
        shuffled = (files[each] for each in Permutation(len(files), seed, epoch))
        self._pieces = [
            _Piece(file, range(part.before(file.first), part.before(file.first + file.lines)))
            for file in shuffled
        ]
        self._starts = [0, *accumulate(len(piece.numbers) for piece in self._pieces)]
        room = MIXED_BYTES if self._batch_size == self._readers == 1 else LANE_BYTES
        self._slots = max(1, min(MOST_SLOTS, room // max(1, *(file.memory for file in files))))
        self._lanes: dict[int, _Lane] = {}

    def __call__(self, position: int) -> int:
        batch, within = divmod(range(self._starts[-1])[position], self._batch_size)
        turn, number = divmod(batch, self._readers)
        if (lane := self._lanes.get(number)) is None:
            lane = self._lanes[number] = self._lane(number)
        return lane.number_at(turn * self._batch_size + within)

    def _lane(self, number: int) -> _Lane:
        pieces = list(self._stretch(self._start(number), self._start(number + 1)))
        # Ranks share the last two steps of an epoch evenly, so they read the ends of other lanes.
        # These ends are the first lines of a file, which are cheap to reach.
        last = range(0)
        heads = [at for at, piece in enumerate(pieces) if self._begins_file(piece)]
        if self._readers > 1 and heads:
            at = max(heads, key=lambda at: len(pieces[at].numbers))
            file, numbers = pieces[at]
            last = numbers[: 2 * self._batch_size]
            pieces[at] = _Piece(file, numbers[len(last) :])
        slots = [_Slot(self._part) for _ in range(self._slots)]
        for piece in pieces:
            if piece.numbers:
                min(slots, key=lambda slot: slot.rounds).add(piece)
        return _Lane(slots, last, f"{self._seed} {number}")

    def _start(self, lane: int) -> int:
        turns, rest = divmod(self._starts[-1], self._batch_size * self._readers)
        return lane * turns * self._batch_size + min(rest, lane * self._batch_size)

    def _stretch(self, begin: int, end: int) -> Iterator[_Piece]:
        at = bisect_right(self._starts, begin) - 1
        while (start := self._starts[at]) < end:
            file, numbers = self._pieces[at]
            yield _Piece(file, numbers[max(begin - start, 0) : end - start])
            at += 1

    def _begins_file(self, piece: _Piece) -> bool:
        return piece.numbers.start == self._part.before(piece.file.first)


class _Piece(NamedTuple):
    """Lines of one file, by their numbers in the part."""

    file: File
    numbers: range


class _Slot:
    """Pieces one after the other, a block in each round."""

    def __init__(self, part: Part) -> None:
        self._part = part
        self._pieces: list[tuple[_Piece, int]] = []
        """Each with its first block."""
        self._first_rounds, self._before = [0], [0]

    @property
    def rounds(self) -> int:
        return self._first_rounds[-1]

    def add(self, piece: _Piece) -> None:
        file, numbers = piece
        first, last = ((self._part[numbers[at]] - file.first) // file.block_lines for at in (0, -1))
        self._pieces.append((piece, first))
        self._first_rounds.append(self.rounds + last - first + 1)
        self._before.append(self._before[-1] + len(numbers))

    def before(self, round: int) -> int:
        """How many samples it gives before a round."""
        at = bisect_right(self._first_rounds, round) - 1
        if round == self._first_rounds[at] or at == len(self._pieces):
            return self._before[at]
        (file, numbers), first_block = self._pieces[at]
        index = file.first + (first_block + round - self._first_rounds[at]) * file.block_lines
        return self._before[at] + self._part.before(index) - numbers.start

    def numbers(self, round: int) -> range:
        if round >= self.rounds:
            return range(0)
        at = bisect_right(self._first_rounds, round) - 1
        begin, end = (self.before(each) - self._before[at] for each in (round, round + 1))
        return self._pieces[at][0].numbers[begin:end]


class _Round(NamedTuple):
    offsets: range
    """In its lane."""
    numbers: Part
    order: Sequence[int]


class _Lane:
    def __init__(self, slots: list[_Slot], last: range, seed: str) -> None:
        """The numbers of `last` are a round of their own, after those of the slots."""
        self._slots, self._last, self._seed = slots, last, seed
        self._rounds = max(slot.rounds for slot in slots)
        self._recent = _Round(range(0), Ranges([]), [])

    def number_at(self, offset: int) -> int:
        if offset not in (round := self._recent).offsets:
            round = self._recent = self._round_at(offset)
        return round.numbers[round.order[offset - round.offsets.start]]

    def _round_at(self, offset: int) -> _Round:
        round = bisect_right(range(self._rounds + 1), offset, key=self._before) - 1
        blocks = [slot.numbers(round) for slot in self._slots]
        if round == self._rounds:
            blocks = [self._last]
        numbers, begin = Ranges(sorted(blocks, key=lambda each: each.start)), self._before(round)
        seed = hashlib.blake2b(f"lines 1 {self._seed} {round}".encode(), digest_size=16).digest()
        order = Permutation(len(numbers), int.from_bytes(seed, "big"))
        return _Round(range(begin, begin + len(numbers)), numbers, order)

    def _before(self, round: int) -> int:
        return sum(slot.before(round) for slot in self._slots)
