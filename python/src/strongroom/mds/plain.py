"""Reads samples of uncompressed shards by ranges.

If all samples of a shard have one length, their places are computed. Otherwise the offsets in the
shard's header are read: two for a sample, or a page of them once a process comes back to it.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence

from strongroom.errors import ErasedError
from strongroom.index.cache import Cache
from strongroom.index.kind import Entry, Folder
from strongroom.reads import Reads

SPAN = struct.Struct("<II")
"""Two offsets that follow each other: where a sample begins and ends."""
PAGE_SAMPLES = 256
WHOLE_PAGE_FROM = 3
"""The use of a page from which it is read whole."""
CACHE_BYTES = 64 << 20
KEY_BYTES = 200


def offset_at(sample: int) -> int:
    return 4 + 4 * sample


def checked_span(folder: Folder, shard: Entry, size: int, begin: int, end: int) -> tuple[int, int]:
    if not offset_at(shard.units + 1) <= begin <= end <= size:
        raise ValueError(
            f"{folder.address(shard.name)} is damaged, or index.json describes another file"
        )
    return begin, end


class PlainShards:
    def __init__(self, folder: Folder) -> None:
        self._folder = folder
        self._pages: Cache[bytes] = Cache(CACHE_BYTES)
        self._uses: Cache[int] = Cache(CACHE_BYTES // 8)

    def samples(
        self, places: Sequence[tuple[Entry, int]], lengths: dict[str, int | None]
    ) -> Reads[list[bytes | ErasedError]]:
        """`lengths` has that of all samples for each shard's name, where there is one."""
        origin, prefix = self._folder
        spans = yield from self._spans(places, lengths)
        # Samples that follow each other in a shard share a range.
        ranges: list[tuple[Entry, int, int]] = []
        owners = []
        for (shard, _), span in zip(places, spans, strict=True):
            if not isinstance(span, ErasedError) and span[0] < span[1]:
                begin, end = span
                if ranges and ranges[-1][2] == begin and ranges[-1][0].name == shard.name:
                    begin = ranges.pop()[1]
                ranges.append((shard, begin, end))
            owners.append(len(ranges) - 1)
        items = [
            origin.item(prefix + shard.name, (begin, end - begin), shard.etag)
            for shard, begin, end in ranges
        ]
        bodies = yield from origin.read_unless_erased(items)
        found: list[bytes | ErasedError] = []
        for span, owner in zip(spans, owners, strict=True):
            if isinstance(span, ErasedError):
                found.append(span)
            elif span[0] == span[1]:
                found.append(b"")
            elif isinstance(body := bodies[owner], ErasedError):
                found.append(body)
            else:
                found.append(body[span[0] - ranges[owner][1] : span[1] - ranges[owner][1]])
        return found

    def _spans(
        self, places: Sequence[tuple[Entry, int]], lengths: dict[str, int | None]
    ) -> Reads[list[tuple[int, int] | ErasedError]]:
        origin, prefix = self._folder
        spans: list[tuple[int, int] | ErasedError] = []
        wanted, items = [], []
        for at, (shard, sample) in enumerate(places):
            page, within = divmod(sample, PAGE_SAMPLES)
            key = shard.name, page
            if (length := lengths[shard.name]) is not None:
                begin = shard.size - (shard.units - sample) * length
                spans.append(checked_span(self._folder, shard, shard.size, begin, begin + length))
            elif (known := self._pages.get(key)) is not None:
                spans.append(self._span(shard, known, within))
            else:
                uses = (self._uses.get(key) or 0) + 1
                self._uses.put(key, uses, KEY_BYTES)
                first, count = sample, 1
                if is_whole := uses >= WHOLE_PAGE_FROM:
                    first, count = sample - within, min(PAGE_SAMPLES, shard.units - sample + within)
                span = offset_at(first), 4 * (count + 1)
                items.append(origin.item(prefix + shard.name, span, shard.etag))
                wanted.append((at, shard, sample - first, key if is_whole else None))
                spans.append((0, 0))
        bodies = yield from origin.read_unless_erased(items)
        for (at, shard, within, whole), body in zip(wanted, bodies, strict=True):
            if isinstance(body, ErasedError):
                spans[at] = body
                continue
            spans[at] = self._span(shard, body, within)
            if whole:
                self._pages.put(whole, body, len(body) + KEY_BYTES)
        return spans

    def _span(self, shard: Entry, offsets: bytes, number: int) -> tuple[int, int]:
        return checked_span(self._folder, shard, shard.size, *SPAN.unpack_from(offsets, 4 * number))
