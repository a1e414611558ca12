"""Where the samples of tar shards lie, so that any of them can be read at once.

Earlier releases stored this as `shards.jsonl` beside the shards, with a line for each of them:

    {"shard":"000007.tar","etag":"…","begin":[0,21,…],"blocks":[21,30,…],"key":[3052450511,…],
     "checksum":[771566984,…],"apart":[[1,"cls",2,2],…]}

In blocks of 512 bytes, `begin` is where the first header of a sample lies, and `blocks` its length
up to the end of the members that follow each other there. `key` is the CRC-32 of its name, and
`checksum` covers all its members: they tell whether the sample is still there.

`apart` has the members whose bytes lie elsewhere, because they are links or the tar is not sorted:
the number of the sample in the shard, the extension, and begin and blocks of the file.

Lines of the first release have neither `checksum` nor `apart`; see `unchecked_index`.
"""

from __future__ import annotations

import hashlib
import json
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from functools import cached_property
from itertools import accumulate
from typing import NamedTuple
from zlib import crc32

from strongroom.tar import BLOCK, Member

INDEX = "shards.jsonl"


class Apart:
    """The members of a shard that lie apart from their samples, in 20 bytes each."""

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
    """A line of the index."""

    name: str
    etag: str
    begin: array[int]
    blocks: array[int]
    key: array[int]
    checksum: array[int] | None
    apart: Apart
    size: int = 0
    """Of the object. It is from the listing, and not in the line."""


class ShardIndex:
    """The places of all samples, in 16 bytes each, since every worker has them."""

    def __init__(self, shards: Iterable[Shard]) -> None:
        self.shards = [shard for shard in shards if shard.key]
        self._ends = list(accumulate(len(shard.key) for shard in self.shards))
        """Of each shard, the number of samples up to its last one."""

    def __len__(self) -> int:
        return self._ends[-1] if self._ends else 0

    def __getitem__(self, sample: int) -> tuple[Shard, int]:
        """The shard of a sample, and the number of the sample in it."""
        sample = range(len(self))[sample]
        number = bisect_right(self._ends, sample)
        shard = self.shards[number]
        return shard, sample - self._ends[number] + len(shard.key)

    @cached_property
    def fingerprint(self) -> str:
        """Of names and places. Saved states have it, so it must stay as it is."""
        digest = hashlib.blake2b(digest_size=16)
        for shard in self.shards:
            digest.update(f"{shard.name} {len(shard.begin)} ".encode())
            for numbers in (shard.begin, shard.blocks, shard.key):
                digest.update(numbers.tobytes())
        return digest.hexdigest()

    @cached_property
    def contents(self) -> str:
        """A word for the ETags, and one for the checksums if all shards have them.

        ETags may change when shards are copied. Checksums appear when an index is written again.
        """
        etags, checksums = hashlib.blake2b(digest_size=16), hashlib.blake2b(digest_size=16)
        for shard in self.shards:
            etags.update(f"{shard.etag} ".encode())
            checksums.update(shard.checksum or b"")
        is_checked = all(shard.checksum is not None for shard in self.shards)
        return etags.hexdigest() + (f" {checksums.hexdigest()}" if is_checked else "")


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


def parse_index(lines: Iterable[bytes], address: str) -> Iterator[Shard]:
    for number, line in enumerate(lines, 1):
        try:
            found = json.loads(line)
            begin, blocks, key = (array("I", found[name]) for name in ("begin", "blocks", "key"))
            checksum = array("I", found["checksum"]) if "checksum" in found else None
            if (
                not len(begin)
                == len(blocks)
                == len(key)
                == len(key if checksum is None else checksum)
            ):
                raise ValueError("the lists differ in length")
            apart = Apart(found.get("apart", ()))
            yield Shard(found["shard"], found["etag"], begin, blocks, key, checksum, apart)
        except (ValueError, KeyError, TypeError, OverflowError) as error:
            raise ValueError(
                f"{address}, line {number}: {error!r}. Delete the index and write it again"
            ) from None
