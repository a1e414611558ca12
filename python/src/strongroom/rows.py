"""Samples that are rows of Parquet files. The footer of a file is its table.

A row cannot be read without its row group. So the order of an epoch keeps neighbours together:

1. The rows are rotated by a random number, and cut into blocks of eight mean row groups.
2. The blocks are shuffled. Within a block, the rows of each eighth are shuffled.
3. This sequence is cut into streams, which take turns with a run of rows each.

The order is part of the interface: a state that was saved by one release is resumed by later ones.
"""

from __future__ import annotations

import hashlib
import io
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import Any, NamedTuple

from strongroom.call import erased_error
from strongroom.client import Client
from strongroom.errors import ErasedError
from strongroom.index.cache import Cache
from strongroom.index.kind import Entry, Folder, Identity, Kind, Listed, Scan
from strongroom.index.opening import open_index
from strongroom.index.source import IndexedSource
from strongroom.order import Permutation
from strongroom.reads import Reads
from strongroom.source import Order, Undecodable

MAGIC = b"PAR1"
TAIL_BYTES = 8
"""The length of the footer, and the magic."""
BLOCK_GROUPS = 8
CACHE_BYTES = 256 << 20
KEPT_ROWS = 256
"""The row groups of so many last rows stay in memory, whatever their size."""


class _Footer(NamedTuple):
    metadata: Any
    starts: list[int]
    """The first row of each row group."""


class Rows(IndexedSource[dict[str, Any]]):
    """Each row is a sample: a dictionary of its `columns`, as pyarrow's `to_pylist` returns it.

    `prefix` is a folder, or one file. The shuffled order takes `run` rows from each of `streams`
    places in turn. With `run` as the batch size and `streams` as ranks times workers, each row
    group is read by one process only.
    """

    def __init__(
        self,
        bucket: str,
        prefix: str = "",
        *,
        columns: Sequence[str] | None = None,
        streams: int = 4,
        run: int = 1,
        client: Client | None = None,
        index: bool = True,
    ) -> None:
        if streams < 1 or run < 1:
            raise ValueError(f"streams={streams}, run={run}: both are at least 1")
        if isinstance(columns, str) or (columns is not None and not columns):
            raise ValueError(f"columns={columns!r}: it is a list with at least one name")
        self.columns = None if columns is None else list(columns)
        self.streams, self.run = streams, run
        self._index = open_index(RowKind(), bucket, prefix, client, use_stored=index)
        self._group_rows = -(-len(self) // int(self._index.head.facts["groups"]))
        self._footers: Cache[_Footer] = Cache(CACHE_BYTES // 4)
        self._groups: Cache[Any] = Cache(CACHE_BYTES, KEPT_ROWS)
        self._erased: set[str] = set()
        """The keys of files that are known to be erased. Their cached rows are not used."""

    @property
    def fingerprint(self) -> str:
        return f"{self._index.head.fingerprint}/{self._group_rows}/{self.streams}/{self.run}"

    def order(self, seed: int | None, epoch: int) -> Order:
        if seed is None:
            return super().order(seed, epoch)
        return _Order(len(self), self._group_rows, self.streams, self.run, seed, epoch).row

    def name_of(self, index: Any) -> str:
        return self._index.name_of(index, "row")

    def reads(self, indices: Sequence[int]) -> Reads[list[Any]]:
        places = yield from self._index.locate(indices)
        origin = self._index.folder.origin
        keys = [self._index.key(file) for file, _ in places]
        while True:
            kept = [at for at, key in enumerate(keys) if key not in self._erased]
            try:
                rows = yield from self._read_rows([places[at] for at in kept])
                break
            except ErasedError as error:
                self._erased.add(error.key)
        found = dict(zip(kept, rows, strict=True))
        return [
            found[at] if at in found else Undecodable(erased_error(origin.bucket, origin.item(key)))
            for at, key in enumerate(keys)
        ]

    def _read_rows(self, places: list[tuple[Entry, int]]) -> Reads[list[dict[str, Any]]]:
        files = {file.name: file for file, _ in places}
        footers = yield from self._read_footers(list(files.values()))
        tables: dict[tuple[str, int], Any] = {}
        rows: dict[tuple[str, int], list[int]] = {}
        keys = []
        for file, row in places:
            starts = footers[file.name].starts
            key = file.name, bisect_right(starts, row) - 1
            known = self._groups.get(key)
            tables[key] = tables.get(key) if known is None else known
            rows.setdefault(key, []).append(row - starts[key[1]])
            keys.append(key)
        origin = self._index.folder.origin
        wanted = {
            (name, group): [
                origin.item(self._index.key(files[name]), span, files[name].etag)
                for span in self._spans(footers[name].metadata.row_group(group))
            ]
            for (name, group), table in tables.items()
            if table is None
        }
        bodies = iter((yield from origin.read([item for each in wanted.values() for item in each])))
        for (name, group), items in wanted.items():
            chunks = {item.range[0]: next(bodies) for item in items if item.range}
            tables[name, group] = self._decode(files[name], footers[name], group, chunks)
        found = {key: iter(_taken(tables[key], numbers)) for key, numbers in rows.items()}
        return [next(found[key]) for key in keys]

    def _read_footers(self, files: list[Entry]) -> Reads[dict[str, _Footer]]:
        origin = self._index.folder.origin
        footers = {each.name: known for each in files if (known := self._footers.get(each.name))}
        wanted = [file for file in files if file.name not in footers]
        items = [
            origin.item(
                self._index.key(file), (file.size - file.details[0], file.details[0]), file.etag
            )
            for file in wanted
        ]
        for file, body in zip(wanted, (yield from origin.read(items)), strict=True):
            metadata = _metadata(body)
            names = metadata.schema.to_arrow_schema().names
            if absent := [name for name in self.columns or () if name not in names]:
                address = self._index.folder.address(file.name)
                raise ValueError(f"{address} has no column {absent[0]!r}, only {names}")
            sizes = (metadata.row_group(each).num_rows for each in range(metadata.num_row_groups))
            footers[file.name] = _Footer(metadata, [0, *accumulate(sizes)])
            # Parsed, a footer takes several times its bytes.
            self._footers.put(file.name, footers[file.name], 8 * len(body))
        return footers

    def _spans(self, group: Any) -> Iterator[tuple[int, int]]:
        for column in map(group.column, range(group.num_columns)):
            path = column.path_in_schema + "."
            if self.columns is None or any(path.startswith(name + ".") for name in self.columns):
                begin = min(filter(None, (column.dictionary_page_offset, column.data_page_offset)))
                yield begin, column.total_compressed_size

    def _decode(self, file: Entry, footer: _Footer, group: int, chunks: dict[int, bytes]) -> Any:
        import pyarrow
        import pyarrow.parquet

        if (table := self._groups.get((file.name, group))) is None:
            try:
                reader = pyarrow.parquet.ParquetFile(
                    _Chunks(chunks, file.size), metadata=footer.metadata, pre_buffer=False
                )
                table = reader.read_row_group(group, self.columns, use_threads=False)
            except (pyarrow.ArrowException, OSError) as error:
                address = self._index.folder.address(file.name)
                raise ValueError(f"{address}: row group {group} cannot be read: {error}") from error
            self._groups.put((file.name, group), table, table.nbytes)
        return table


class RowKind(Kind):
    """The details of an entry are the bytes of its footer with the tail, and its row groups."""

    name = "rows"
    suffixes = (".parquet", ".parq", ".pq")
    description = "rows in files .parquet"

    def __init__(self) -> None:
        self._groups = 0

    def is_shard(self, listed: Listed) -> bool:
        """As pyarrow does, this also leaves out files whose own names begin with `_`."""
        is_internal = listed.name.rpartition("/")[2].startswith("_")
        return super().is_shard(listed) and not is_internal

    def scan(self, folder: Folder, shard: Listed, companion: Listed | None, is_kept: bool) -> Scan:
        tail = folder.piece(shard, max(shard.size - TAIL_BYTES, 0), TAIL_BYTES)
        length = int.from_bytes(tail[:4], "little") + TAIL_BYTES
        if tail[4:] != MAGIC or length > shard.size:
            raise ValueError("it has no footer of Parquet. It is cut short, or encrypted")
        metadata = _metadata(folder.piece(shard, shard.size - length, length))
        return Scan(metadata.num_rows, [length, metadata.num_row_groups])

    def identify(self, identity: Identity, entry: Entry, summary: bytes) -> None:
        super().identify(identity, entry, summary)
        self._groups += entry.details[1]

    def facts(self) -> dict[str, Any]:
        return {"groups": self._groups}


class _Order:
    def __init__(self, rows: int, group: int, streams: int, run: int, seed: int, epoch: int):
        self._rows, self._group, self._streams, self._run = rows, group, streams, run
        digest = hashlib.blake2b(f"strongroom rows 1 {seed} {epoch}".encode(), digest_size=8)
        self._rotation = int.from_bytes(digest.digest(), "big")
        self._stream_rows = rows // (streams * run) * run
        self._blocks = Permutation(rows // (group * BLOCK_GROUPS), seed, epoch)
        self._within = Permutation(group, seed, epoch)
        self._last = Permutation(rows % group, seed, epoch)

    def row(self, position: int) -> int:
        if position < self._stream_rows * self._streams:
            turn, within = divmod(position, self._run)
            runs, stream = divmod(turn, self._streams)
            position = stream * self._stream_rows + runs * self._run + within
        part, within = divmod(position, self._group)
        if part == self._rows // self._group:
            within = self._last[within]
        else:
            within = self._within[(within + part) % self._group]
        block, eighth = divmod(part, BLOCK_GROUPS)
        if block < len(self._blocks):
            part = self._blocks[block] * BLOCK_GROUPS + eighth
        return (part * self._group + within + self._rotation) % self._rows


class _Chunks(io.RawIOBase):
    """A Parquet file of which only some column chunks are there, by their offsets."""

    def __init__(self, chunks: dict[int, bytes], size: int) -> None:
        self._chunks, self._size, self._at = chunks, size, 0

    def readable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        self._at = offset + (0, self._at, self._size)[whence]
        return self._at

    def read(self, size: int = -1) -> bytes:
        if self._at not in self._chunks:
            raise OSError(f"no column chunk begins at byte {self._at}")
        return self._chunks[self._at][:size]


def _metadata(footer: bytes) -> Any:
    import pyarrow
    import pyarrow.parquet

    try:
        return pyarrow.parquet.read_metadata(pyarrow.BufferReader(MAGIC + footer))
    except (pyarrow.ArrowException, OSError) as error:
        raise ValueError(f"its footer is damaged: {error}") from None


def _taken(table: Any, rows: list[int]) -> list[dict[str, Any]]:
    # `take` would join the chunks of each column first, and does not know every type.
    return [table.slice(row, 1).to_pylist()[0] for row in rows]
