"""`Lines`: a plain file gives each line by its range, and a compressed one from its open files."""

from __future__ import annotations

import copy
import json
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from typing import Any
from zlib import crc32

from strongroom.client import Client
from strongroom.errors import ErasedError
from strongroom.index.kind import Entry
from strongroom.index.lookup import Index
from strongroom.index.opening import open_index
from strongroom.index.source import IndexedSource
from strongroom.index.table import SPAN
from strongroom.lines.kind import LineKind
from strongroom.lines.lanes import Lanes, files_of
from strongroom.lines.open_files import OpenFiles
from strongroom.part import Part, whole
from strongroom.reads import Reads, changed, run, together
from strongroom.source import Order, Ordering, Undecodable

SMALL_FILE_BYTES = 64 << 10
"""A compressed file up to this size is read whole, in the request of its batch."""
Place = tuple[Entry, int]


class Lines(IndexedSource[Any]):
    """Each line that is not blank is a sample, as `json.loads` returns it.

    `prefix` is a folder, or one file. Without an index, every data set reads all files from front
    to back when it is made. Files that are compressed with gzip or zstd are shuffled by file and in
    a buffer.

    Compressed files end in .gz, .gzip, .zst or .zstd, and are skipped if the folder also has them
    decompressed. zstd needs Python 3.14, `backports.zstd`, `zstandard` or pyarrow. Its window may
    have 2 GiB, or 128 MiB with pyarrow.
    """

    _loses_rows = True
    _compressed: _Compressed | None = None
    _ordering: Ordering | None = None

    def __init__(
        self,
        bucket: str,
        prefix: str | Sequence[str] = "",
        *,
        client: Client | None = None,
        index: bool = True,
    ) -> None:
        self._index = open_index(LineKind(), bucket, prefix, client, use_stored=index)
        self._prepare()

    def _prepare(self) -> None:
        self.follows_readers = bool(self._index.head.facts.get("compressed"))
        self._compressed = _Compressed(self._index) if self.follows_readers else None

    def name_of(self, index: Any) -> str:
        return self._index.name_of(index, "record")

    def order(self, seed: int | None, epoch: int) -> Order:
        if self._compressed is None:
            return super().order(seed, epoch)
        return self.order_of_part(whole(len(self)), seed, epoch)

    def order_of_part(self, part: Part, seed: int | None, epoch: int) -> Callable[[int], int]:
        if self._compressed is None or seed is None:
            return super().order_of_part(part, seed, epoch)
        files = files_of(self._compressed.entries)
        return Lanes(files, part, self._ordering or Ordering(), seed, epoch)

    def in_order(self, ordering: Ordering) -> Lines:
        other = copy.copy(self)
        other._ordering = ordering
        return other

    def poor_order(self, ordering: Ordering) -> str | None:
        if self._compressed is None or ordering.readers == 1:
            return None
        entries, address = self._compressed.entries, self._index.folder.address("")
        files = [entry for entry in entries if entry.details is not None and entry.units]
        # A reader begins in a file as often as it has lines, and on average in its middle.
        skipped = ordering.readers * sum(file.size * file.units for file in files) / len(self) / 2
        times = 1 + skipped / sum(entry.size for entry in entries)
        if times <= 2:
            return None
        return (
            f"{ordering.readers} readers (ranks times workers) share {len(files)} compressed files "
            f"of {address}. Each reader decompresses a file from its beginning, so an epoch reads "
            f"the data about {times:.0f} times. Split the files, so that each reader has several, "
            "or decompress them"
        )

    def reads(self, indices: Sequence[int]) -> Reads[list[Any]]:
        places = yield from self._index.locate(indices)
        if self._compressed is None:
            return (yield from self._plain_reads(places))
        plain = self._plain_reads([place for place in places if place[0].details is None])
        others = self._compressed.reads([place for place in places if place[0].details is not None])
        of_plain, of_others = map(iter, (yield from together([plain, others])))
        return [next(of_plain if file.details is None else of_others) for file, _ in places]

    def _plain_reads(self, places: Sequence[Place]) -> Reads[list[Any]]:
        index, origin = self._index, self._index.folder.origin
        rows = list(map(SPAN.unpack, (yield from index.rows(places))))
        items = [
            origin.item(index.key(file), (offset, length), file.etag)
            for (file, _), (offset, length, _) in zip(places, rows, strict=True)
        ]
        bodies = yield from origin.read_unless_erased(items)
        samples = []
        for (file, _), (offset, _, check), body in zip(places, rows, bodies, strict=True):
            if isinstance(body, bytes) and crc32(body) != check:
                raise changed(origin.bucket, index.key(file))
            samples.append(_sample(body, index, file, "the line at byte", offset))
        return samples


class _Compressed:
    """What the copies of a source in different orders share."""

    def __init__(self, index: Index) -> None:
        self._index, self._open = index, OpenFiles(index.folder)

    @cached_property
    def entries(self) -> list[Entry]:
        return run(self._index.first_entries(self._index.head.shards))

    def reads(self, places: Sequence[Place]) -> Reads[list[Any]]:
        index, origin = self._index, self._index.folder.origin
        wanted: dict[str, tuple[Entry, list[int]]] = {}
        for file, number in places:
            wanted.setdefault(file.name, (file, []))[1].append(number)
        # Each batch asks for a byte of its files, so that nothing is served from memory that has
        # been erased or replaced.
        items = []
        for file, numbers in wanted.values():
            is_whole = file.size <= SMALL_FILE_BYTES and not self._open.has(file, numbers[0])
            items.append(origin.item(index.key(file), (0, file.size if is_whole else 1), file.etag))
        starts = yield from origin.read_unless_erased(items)
        self._open.begin_read()
        lines: dict[str, Mapping[int, bytes | ErasedError]] = {}
        for (file, numbers), start in zip(wanted.values(), starts, strict=True):
            try:
                if isinstance(start, ErasedError):
                    raise start
                lines[file.name] = self._open.lines(file, numbers, start)
            except ErasedError as error:
                lines[file.name] = dict.fromkeys(numbers, error)
        return [_sample(lines[file.name][at], index, file, "record", at) for file, at in places]


def _sample(line: bytes | ErasedError, index: Index, file: Entry, what: str, where: int) -> Any:
    if isinstance(line, ErasedError):
        return Undecodable(line)
    try:
        return json.loads(line.decode())
    except (ValueError, RecursionError) as error:
        place = f"{index.folder.address(file.name)}: {what} {where}"
        return Undecodable(ValueError(f"{place} is no JSON in UTF-8: {error}"))
