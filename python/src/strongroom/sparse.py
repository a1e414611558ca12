"""Files with holes, of which a tar has only the pieces between the holes and a map of them.

The manual of GNU tar describes four forms of the map, in "Storing Sparse Files":

    old GNU     in the header of the member, and in blocks after it
    pax 0.0     a pair of records for each piece
    pax 0.1     one record
    pax 1.0     lines before the data; bsdtar writes this without being asked
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

MOST_BYTES = 4 << 30
"""Of a sparse file with its holes. A few bytes of a tar could otherwise fill any memory."""
MOST_PIECES = 1 << 20


class SparseMap(NamedTuple):
    """Where the stored bytes of a file belong."""

    size: int
    """With the holes."""
    pieces: list[tuple[int, int]]
    """Offset and length of each."""

    def expand(self, stored: bytes) -> bytes:
        """The file, with zeros in its holes."""
        parts, taken, end = [], 0, 0
        for offset, length in self.pieces:
            parts += [bytes(offset - end), stored[taken : taken + length]]
            taken, end = taken + length, offset + length
        return b"".join([*parts, bytes(self.size - end)])


def checked_map(size: int, numbers: Sequence[int], stored: int) -> SparseMap:
    """The map for offsets and lengths in turn, which must account for all `stored` bytes."""
    if size > MOST_BYTES:
        raise ValueError(f"it has {size} bytes with its holes, and at most {MOST_BYTES} are read")
    check_count(len(numbers) // 2)
    pieces = list(zip(numbers[::2], numbers[1::2], strict=False))
    end = 0
    for offset, length in pieces:
        if offset < end or length < 0:
            raise ValueError("the pieces in its map overlap")
        end = offset + length
    if len(numbers) % 2 or end > size or sum(numbers[1::2]) != stored:
        raise ValueError("its map does not match its size")
    return SparseMap(size, pieces)


def check_count(pieces: int) -> None:
    if pieces > MOST_PIECES:
        raise ValueError(f"it has more than {MOST_PIECES} pieces")


def numbers_before_data(next_block: Callable[[], bytes]) -> list[int]:
    """The map of pax 1.0: a line with the number of pieces, then two lines for each piece."""
    numbers: list[int] = []
    rest = b""
    while not numbers or len(numbers) <= 2 * numbers[0]:
        *lines, rest = (rest + next_block()).split(b"\n")
        if not lines:
            raise ValueError("its map is damaged")
        for line in lines:
            if not line.isdigit():
                raise ValueError("its map is damaged")
            numbers.append(int(line))
        check_count(numbers[0])
    return numbers[1:]
