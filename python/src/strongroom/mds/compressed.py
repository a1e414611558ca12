"""Reads samples of compressed shards. A shard is read whole, and the last ones stay in memory.

Shards are read under a lock and with requests of their own, outside the rounds of `reads`.
Otherwise each thread that reads ahead would fetch the same shards.
"""

from __future__ import annotations

import bz2
import os
import threading
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import Any

from strongroom.errors import ErasedError
from strongroom.index.kind import Entry, Folder
from strongroom.lines.compression import ZSTD_MAGIC, Decompression
from strongroom.lines.lanes import LANE_BYTES, MOST_SLOTS
from strongroom.mds.columns import needed
from strongroom.mds.kind import Details
from strongroom.mds.plain import SPAN, checked_span, offset_at
from strongroom.reads import Reads, run

IDLE_READS = 256
"""A shard that so many reads have not used is dropped when another one is opened."""
EMPTY_ZSTD = ZSTD_MAGIC + b"\x20\0\1\0\0"


@dataclass
class _Shard:
    data: bytes | bytearray
    used_at: int


class OpenShards:
    """Holds up to `LANE_BYTES`, or two larger shards. Threads may share it."""

    def __init__(self, folder: Folder) -> None:
        self._folder = folder
        self._open: OrderedDict[str, _Shard] = OrderedDict()
        """The one that was used last comes last."""
        self._clock = 0
        self._locks: dict[int, threading.Lock] = {}
        """By process. A forked worker could inherit a lock while it is held."""

    def __reduce__(self) -> tuple[Any, ...]:
        return OpenShards, (self._folder,)

    def samples(self, places: Sequence[tuple[Entry, int]]) -> Reads[list[bytes | ErasedError]]:
        origin, prefix = self._folder
        wanted: dict[str, list[int]] = {}
        for at, (shard, _) in enumerate(places):
            wanted.setdefault(shard.name, []).append(at)
        shards = [places[own[0]][0] for own in wanted.values()]
        # Nothing is served from memory that has been erased or replaced.
        items = [origin.item(prefix + shard.name, (0, 1), shard.etag) for shard in shards]
        starts = dict(zip(wanted, (yield from origin.read_unless_erased(items)), strict=True))
        found = [starts[shard.name] for shard, _ in places]
        shards = [shard for shard in shards if not isinstance(starts[shard.name], ErasedError)]
        with self._locks.setdefault(os.getpid(), threading.Lock()):
            self._clock += 1
            for shard in self._opened(shards):
                for at in wanted[shard.name]:
                    found[at] = self._sample(shard, places[at][1])
        return found

    def _sample(self, shard: Entry, number: int) -> bytes:
        data = self._open[shard.name].data
        span = SPAN.unpack_from(data, offset_at(number))
        return bytes(data[slice(*checked_span(self._folder, shard, len(data), *span))])

    def _opened(self, shards: list[Entry]) -> Iterator[Entry]:
        """Each shard is open when it is yielded, and may be closed afterwards."""
        closed = [shard for shard in shards if shard.name not in self._open]
        for shard in shards:
            if known := self._open.get(shard.name):
                known.used_at = self._clock
                self._open.move_to_end(shard.name)
                yield shard
        largest = max((Details(*shard.details).raw_bytes for shard in closed), default=1)
        at_once = max(1, min(MOST_SLOTS, LANE_BYTES // (2 * largest)))
        for group in (closed[at : at + at_once] for at in range(0, len(closed), at_once)):
            self._make_room(sum(Details(*shard.details).raw_bytes for shard in group))
            with ThreadPoolExecutor(at_once, "strongroom-mds") as threads:
                for shard, read in zip(group, threads.map(self._read, group), strict=True):
                    self._open[shard.name] = read
            yield from group

    def _make_room(self, size: int) -> None:
        held = size + sum(len(shard.data) for shard in self._open.values())
        while len(self._open) > 1:
            is_idle = next(iter(self._open.values())).used_at < self._clock - IDLE_READS
            if held <= LANE_BYTES and not is_idle:
                return
            held -= len(self._open.popitem(last=False)[1].data)

    def _read(self, shard: Entry) -> _Shard:
        (origin, prefix), (compression, size, _) = self._folder, Details(*shard.details)
        [body] = run(origin.read([origin.item(prefix + shard.name, (0, shard.size), shard.etag)]))
        decompress, address = decompressor(str(compression)), self._folder.address(shard.name)
        try:
            data = decompress(body, size + 1)
        except MemoryError:
            raise
        except Exception as error:
            # Each library has errors of its own.
            raise ValueError(f"{address} cannot be decompressed: {error}") from error
        if (len(data), int.from_bytes(data[:4], "little")) != (size, shard.units):
            raise ValueError(f"{address} is damaged, or index.json describes another file")
        return _Shard(data, self._clock)


def decompressor(compression: str) -> Callable[[bytes, int], bytes | bytearray]:
    """It takes the data and a length, after which it stops if its library can do that."""
    if compression == "bz2":
        return lambda data, most: bz2.BZ2Decompressor().decompress(data, most)
    if compression == "gz" or (compression == "zstd" and _streams_zstd()):
        return _in_pieces
    # The libraries that MosaicML Streaming installs.
    names = {"br": ("brotli", "brotli"), "snappy": ("snappy", "python-snappy")}
    purpose = f"MDS that is compressed with {compression}"
    library = needed(*names.get(compression, ("zstd", "zstd")), purpose)
    return lambda data, _: bytes(library.decompress(data))


def _streams_zstd() -> bool:
    try:
        _in_pieces(EMPTY_ZSTD, 1)
    except ImportError:
        return False
    return True


def _in_pieces(data: bytes, most: int) -> bytearray:
    found = bytearray()
    for piece in Decompression(partial(next, iter([data]), b"")).pieces():
        found += piece
        if len(found) >= most:
            break
    return found
