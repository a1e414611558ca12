"""The source of samples in MDS."""

from __future__ import annotations

import copy
from collections.abc import Callable, Sequence
from typing import Any

from strongroom.blame import is_fault_of_sample
from strongroom.client import Client
from strongroom.errors import ErasedError
from strongroom.index.cache import Cache
from strongroom.index.kind import Entry
from strongroom.index.opening import open_index
from strongroom.index.source import IndexedSource
from strongroom.lines.lanes import File, Lanes
from strongroom.mds.columns import Columns
from strongroom.mds.compressed import OpenShards, decompressor
from strongroom.mds.kind import Details, MdsKind
from strongroom.mds.plain import PlainShards
from strongroom.part import Part, whole
from strongroom.reads import Reads, run, together
from strongroom.source import Order, Ordering, Undecodable

KEPT_LAYOUTS = 1024


class MDS(IndexedSource[dict[str, Any]]):
    """Each sample is a dictionary of its `columns`, as MosaicML Streaming returns it.

    `prefix` is a folder with an `index.json`, or one shard. Pickled columns can run any code, so
    they are read only with `allow_unsafe_types`.

    Shards may be compressed with gz, bz2, zstd, br (needs `brotli`) or snappy (`python-snappy`).
    """

    def __init__(
        self,
        bucket: str,
        prefix: str | Sequence[str] = "",
        *,
        columns: Sequence[str] | None = None,
        allow_unsafe_types: bool = False,
        client: Client | None = None,
        index: bool = True,
    ) -> None:
        if isinstance(columns, str) or (columns is not None and not columns):
            raise ValueError(f"columns={columns!r}: it is a list with at least one name")
        self.columns = None if columns is None else list(columns)
        self.allow_unsafe_types = allow_unsafe_types
        self._ordering = Ordering()
        self._kind = MdsKind()
        self._index = open_index(self._kind, bucket, prefix, client, use_stored=index)
        self._kind.check_index(self._index)
        self._prepare()

    def _prepare(self) -> None:
        index = self._index
        self._kind.forget()
        self.follows_readers = bool(index.head.facts["compressed"])
        self._plain, self._compressed = PlainShards(index.folder), OpenShards(index.folder)
        self._layouts: Cache[Columns] = Cache(KEPT_LAYOUTS)
        self._files: list[File] = []
        for shard, _ in run(index.locate(index.head.facts["layouts"])):
            self._columns_of(shard)
        if not self.follows_readers:
            return
        first, compressions = 0, set()
        for shard in index.entries():
            details = Details(*shard.details)
            if shard.units:
                # A shard is one block. A batch may end one round of blocks and begin the next.
                memory = 2 * details.raw_bytes if details.compression else 0
                self._files.append(File(first, shard.units, shard.units, memory))
            compressions.add(details.compression)
            first += shard.units
        # A missing library shows now, and not in the middle of an epoch.
        for compression in filter(None, compressions):
            decompressor(compression)

    def order(self, seed: int | None, epoch: int) -> Order:
        return self.order_of_part(whole(len(self)), seed, epoch)

    def order_of_part(self, part: Part, seed: int | None, epoch: int) -> Callable[[int], int]:
        if seed is None or not self.follows_readers:
            return super().order_of_part(part, seed, epoch)
        return Lanes(self._files, part, self._ordering, seed, epoch)

    def in_order(self, ordering: Ordering) -> MDS:
        other = copy.copy(self)
        other._ordering = ordering
        return other

    def poor_order(self, ordering: Ordering) -> str | None:
        if not self.follows_readers or ordering.readers <= len(self._files):
            return None
        return (
            f"{self._index.folder.address('')} has {len(self._files)} shards for "
            f"{ordering.readers} readers (ranks times workers), so several readers decompress each "
            "shard. Write it with a smaller size_limit, or without compression"
        )

    def name_of(self, index: Any) -> str:
        return self._index.name_of(index, "sample")

    def reads(self, indices: Sequence[int]) -> Reads[list[Any]]:
        places = yield from self._index.locate(indices)
        shards = {shard.name: shard for shard, _ in places}
        columns = {name: self._columns_of(shard) for name, shard in shards.items()}
        packed = {name for name, shard in shards.items() if Details(*shard.details).compression}
        lengths = {name: each.sample_bytes for name, each in columns.items()}
        plain = [place for place in places if place[0].name not in packed]
        others = [place for place in places if place[0].name in packed]
        both = [self._plain.samples(plain, lengths), self._compressed.samples(others)]
        of_plain, of_packed = map(iter, (yield from together(both)))
        samples: list[Any] = []
        for shard, number in places:
            data = next(of_packed if shard.name in packed else of_plain)
            if isinstance(data, ErasedError):
                samples.append(Undecodable(data))
                continue
            try:
                samples.append(columns[shard.name].decode(data))
            except Exception as cause:
                if not is_fault_of_sample(cause):
                    raise
                address = self._index.folder.address(shard.name)
                error = ValueError(f"sample {number} of {address} cannot be decoded: {cause!r}")
                error.__cause__ = cause
                samples.append(Undecodable(error))
        return samples

    def _columns_of(self, shard: Entry) -> Columns:
        stored = Details(*shard.details).columns
        if (columns := self._layouts.get(stored)) is None:
            try:
                columns = Columns(stored, self.columns, self.allow_unsafe_types)
            except ValueError as error:
                raise ValueError(f"{self._index.folder.address(shard.name)}: {error}") from None
            self._layouts.put(stored, columns, 1)
        return columns
