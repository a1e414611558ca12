"""Samples that are members of tar shards.

The table of a shard has a row for each sample: begin and blocks of the members that follow each
other, a check of its key and bytes, and the first and the number of its further rows. A further row
stands for a link, or a member that lies apart: where its name is, and where its bytes are.
"""

from __future__ import annotations

import struct
import sys
from array import array
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Any
from zlib import crc32

from strongroom import tar
from strongroom.batch import Item
from strongroom.call import erased_error
from strongroom.client import Client
from strongroom.earlier import INDEX
from strongroom.earlier.shard_listing import ListedShards
from strongroom.errors import ErasedError
from strongroom.guard import Guard
from strongroom.index.kind import Entry, Folder, Identity, Kind, Listed, Scan
from strongroom.index.lookup import Index
from strongroom.index.opening import as_folder, guarded_index, named_index, stored_index
from strongroom.index.source import IndexedSource
from strongroom.reads import Origin, Reads, changed
from strongroom.shard_index import key_hash
from strongroom.shard_scan import scan
from strongroom.source import Undecodable
from strongroom.tar import BLOCK
from strongroom.tar_sample import Sample, extension_in, has_filler, tar_sample
from strongroom.tar_tree import Tree

ROW = struct.Struct(">5I")
SPARSE, NO_TARGET, NO_FILE = 1, 2, 3
"""Why a gateway cannot read a member."""


class Shards(IndexedSource[Sample]):
    """The members of tar shards, grouped by their names as webdataset does.

    A sample is a dictionary: `{"__key__": "000042", "jpg": b"…", "cls": b"7"}`. `python -m
    strongroom index s3://BUCKET/PREFIX/` finds the samples once and for all. Without it, every data
    set reads all shards from front to back when it is made.

    It reads v7, ustar, pax and GNU tar, links within a shard, and sparse files of up to 4 GiB.
    Extensions are returned in lower case.
    """

    def __init__(
        self,
        bucket: str,
        prefix: str | Sequence[str] = "",
        *,
        client: Client | None = None,
        index: bool = True,
    ) -> None:
        kind, origin = TarKind(), Origin(bucket, client)
        self.bucket, self.client = bucket, origin.client
        self._shards: Index | ListedShards
        stored = named_index(kind, origin, prefix, use_stored=index)
        if stored is None:
            folder = Folder(origin, as_folder(str(prefix)))
            there = stored_index(kind, folder, use_stored=index)
            found = {each.name: each for each in there.listing}
            if index and there.index is None and INDEX in found:
                self._shards = listed = ListedShards(kind, folder, found, there.stale)
                self.prefix, self._identity = folder.prefix, listed.index.identity()
                return
            there.listing = found.values()
            stored = guarded_index(kind, folder, there, index)
        self._index, self.prefix = stored, stored.folder.prefix
        self._prepare()

    def _prepare(self) -> None:
        self._shards = index = self._index
        self._identity = len(index), index.head.fingerprint, index.head.contents

    @property
    def _guard(self) -> Guard | None:
        return self._shards.guard

    @property
    def address(self) -> str:
        is_listed = isinstance(self._shards, ListedShards)
        return f"s3://{self.bucket}/{self.prefix}" if is_listed else super().address

    def pin(self) -> Any:
        return None if isinstance(self._shards, ListedShards) else super().pin()

    def pinned(self, pin: Any) -> IndexedSource[Sample] | None:
        return None if isinstance(self._shards, ListedShards) else super().pinned(pin)

    def reopened(self) -> IndexedSource[Sample] | None:
        return None if isinstance(self._shards, ListedShards) else super().reopened()

    def files(self) -> Iterator[tuple[str, int]]:
        if isinstance(self._shards, ListedShards):
            return ((it.name, len(it.key)) for it in self._shards.index.shards)
        return super().files()

    def file_marks(self, count: int | None) -> Iterable[str]:
        return () if isinstance(self._shards, ListedShards) else super().file_marks(count)

    def as_indexed(self) -> IndexedSource[Sample]:
        return self if isinstance(self._shards, ListedShards) else super().as_indexed()

    def _order_identity(self) -> str:
        """The fingerprint is made of the tables, which follow from the bytes."""
        return ""

    def versions(self) -> dict[str, str]:
        return Origin(self.bucket, self.client).version()

    def __len__(self) -> int:
        return self._identity[0]

    @property
    def fingerprint(self) -> str:
        return self._identity[1]

    @property
    def contents(self) -> str:
        return self._identity[2]

    def reads(self, indices: Sequence[int]) -> Reads[list[Any]]:
        index = self._shards
        if isinstance(index, ListedShards):
            return (yield from index.reads(indices))
        places = yield from index.locate(indices)
        rows = list(map(ROW.unpack, (yield from index.rows(places))))
        further = [
            (entry, first + each)
            for (entry, _), (*_, first, count) in zip(places, rows, strict=True)
            for each in range(count)
        ]
        apart = map(ROW.unpack, (yield from index.rows(further)))
        origin, items = index.folder.origin, []
        for (entry, _), (begin, blocks, _, _, count) in zip(places, rows, strict=True):
            # Checksums suffice, and stay valid if a shard is uploaded again. Only a stored index
            # must not outlive its ETag.
            key, etag = index.key(entry), entry.etag if index.is_stored else None
            items.append(origin.item(key, (begin * BLOCK, blocks * BLOCK), etag))
            for row in islice(apart, count):
                for at in (0, 2):
                    items.append(origin.item(key, (row[at] * BLOCK, row[at + 1] * BLOCK), etag))
        found = yield from origin.read_unless_erased(items)
        samples, at = [], 0
        for _, _, check, _, count in rows:
            samples.append(self._sample(items[at], check, found[at : at + 1 + 2 * count]))
            at += 1 + 2 * count
        return samples

    def _sample(
        self, first: Item, check: int, found: list[bytes | ErasedError]
    ) -> Sample | Undecodable:
        bodies = [body for body in found if not isinstance(body, ErasedError)]
        if len(bodies) == len(found):
            with suppress(ValueError):
                apart = list(map(extension_in, bodies[1::2]))
                key, checksum, sample = tar_sample(bodies[::2], apart)
                if _check(key_hash(key), checksum) == check:
                    return sample
            if not has_filler(bodies):
                raise changed(self.bucket, first.key)
        return Undecodable(erased_error(self.bucket, first))


class TarKind(Kind):
    name = "shards"
    description = "tar shards with samples"
    suffixes = (".tar",)
    has_tables = has_checksums = True

    def is_shard(self, listed: Listed) -> bool:
        return listed.name.lower().endswith(self.suffixes)

    def scan(self, folder: Folder, shard: Listed, companion: Listed | None, is_kept: bool) -> Scan:
        found, named_at, tree = scan(folder.open(shard, is_bound=is_kept), *shard)
        assert found.checksum is not None
        apart = list(found.apart)
        counts = Counter(sample for sample, *_ in apart)
        rows, first = bytearray(), len(found.key)
        columns = found.begin, found.blocks, found.key, found.checksum
        for number, (begin, blocks, key, checksum) in enumerate(zip(*columns, strict=True)):
            rows += ROW.pack(begin, blocks, _check(key, checksum), first, counts[number])
            first += counts[number]
        for named, (_, _, begin, blocks) in zip(named_at, apart, strict=True):
            rows += ROW.pack(*named, begin, blocks, 0)
        summary = b"".join(map(_little_endian, columns))
        members = list(_members(tree)) if is_kept else None
        return Scan(len(found.key), rows=bytes(rows), summary=summary, members=members)

    def identify(self, identity: Identity, entry: Entry, summary: bytes) -> None:
        """The same words as `ShardIndex` has for these shards, so that saved states stay valid."""
        checksums_at = 3 * 4 * entry.units
        identity.samples.update(f"{entry.name} {entry.units} ".encode() + summary[:checksums_at])
        identity.bytes.update(summary[checksums_at:])


def _check(key: int, checksum: int) -> int:
    """Without the bytes of a sample, this says nothing about its key."""
    return crc32(key.to_bytes(4, "big"), checksum)


def _little_endian(numbers: array[int]) -> bytes:
    if sys.byteorder == "big":
        numbers = array("I", numbers)
        numbers.byteswap()
    return numbers.tobytes()


def _members(tree: Tree) -> Iterator[tuple[bytes, int, int]]:
    for name, member in tree.items():
        if member.kind is tar.Kind.FOLDER:
            continue
        if (file := tree.file(name)) is None:
            place = 0, NO_FILE if member.kind is tar.Kind.OTHER else NO_TARGET
        else:
            place = (0, SPARSE) if file.sparse else (file.data, file.size)
        yield name.encode("utf-8", "surrogateescape"), *place
