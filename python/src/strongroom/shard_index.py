"""Where the samples of a tar shard lie, so that any of them can be read at once."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from typing import NamedTuple
from zlib import crc32

from strongroom.tar import BLOCK, Member


class Apart:
    """The members of a shard that lie apart from their samples, in 20 bytes each.

    They are links, or the tar is not sorted. A row has the number of the sample in the shard, the
    extension, and begin and blocks of the file.
    """

    def __init__(self, rows: Iterable[tuple[int, str, int, int]] = ()) -> None:
        """The rows are in the order of their samples."""
        self._sample, self._begin, self._blocks = array("I"), array("I"), array("I")
        self._extension: list[str] = []
        known: dict[str, str] = {}
        for sample, extension, begin, blocks in rows:
            self._sample.append(sample)
            self._extension.append(known.setdefault(extension, extension))
            self._begin.append(begin)
            self._blocks.append(blocks)

    def __iter__(self) -> Iterator[tuple[int, str, int, int]]:
        return zip(self._sample, self._extension, self._begin, self._blocks, strict=True)

    def of(self, sample: int) -> list[tuple[str, tuple[int, int]]]:
        """Extension, offset and length of each member of a sample."""
        if not self._sample:
            return []
        rows = range(bisect_left(self._sample, sample), bisect_right(self._sample, sample))
        return [
            (self._extension[row], (self._begin[row] * BLOCK, self._blocks[row] * BLOCK))
            for row in rows
        ]


class Shard(NamedTuple):
    """In blocks of 512 bytes, `begin` is where the first header of a sample lies, and `blocks` its
    length up to the end of the members that follow each other there. `key` is the CRC-32 of its
    name, and `checksum` covers all its members: they tell whether the sample is still there.
    """

    name: str
    etag: str
    begin: array[int]
    blocks: array[int]
    key: array[int]
    checksum: array[int] | None
    apart: Apart
    size: int = 0


def split_name(name: str) -> tuple[str, str]:
    """Key and extension of a member: `a/b.seg.png` is the part `seg.png` of the sample `a/b`."""
    folder, slash, file = name.rpartition("/")
    stem, _, extension = file.partition(".")
    return folder + slash + stem, extension.lower() if stem else ""


def key_hash(key: str) -> int:
    return crc32(key.encode("utf-8", "surrogateescape"))


def add_to_checksum(checksum: int, extension: str, file: Member, stored: int) -> int:
    """The checksum of a sample with one more file. `stored` is the CRC of its bytes in the tar."""
    text = f"{extension}/{file.size} {stored} "
    if file.sparse:
        text += f"{file.sparse.size} " + "".join(f"{at}+{size} " for at, size in file.sparse.pieces)
    return crc32(text.encode("utf-8", "surrogateescape"), checksum)
