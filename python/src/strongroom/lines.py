"""Samples that are lines of JSONL files. The table of a file has the place of each line."""

from __future__ import annotations

import codecs
import hashlib
import json
from collections.abc import Iterator, Sequence
from typing import Any, BinaryIO
from zlib import crc32

from strongroom.client import Client
from strongroom.errors import ErasedError
from strongroom.index.kind import PIECE_BYTES, Folder, Kind, Listed, Scan
from strongroom.index.opening import open_index
from strongroom.index.source import IndexedSource
from strongroom.index.table import SPAN
from strongroom.reads import Reads, changed
from strongroom.shard_index import INDEX
from strongroom.source import Undecodable

MOST_LINE_BYTES = 256 << 20
GZIP_MAGIC = b"\x1f\x8b"
WIDE_MARKS = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)


class Lines(IndexedSource[Any]):
    """Each line that is not blank is a sample, as `json.loads` returns it.

    `prefix` is a folder, or one file. Without an index, every data set reads all files from front
    to back when it is made.
    """

    def __init__(
        self, bucket: str, prefix: str = "", *, client: Client | None = None, index: bool = True
    ) -> None:
        self._index = open_index(LineKind(), bucket, prefix, client, use_stored=index)

    def name_of(self, index: Any) -> str:
        return self._index.name_of(index, "record")

    def reads(self, indices: Sequence[int]) -> Reads[list[Any]]:
        index, origin = self._index, self._index.folder.origin
        places = yield from index.locate(indices)
        rows = list(map(SPAN.unpack, (yield from index.rows(places))))
        items = [
            origin.item(index.key(file), (offset, length), file.etag)
            for (file, _), (offset, length, _) in zip(places, rows, strict=True)
        ]
        bodies = yield from origin.read_unless_erased(items)
        samples = []
        for item, (offset, _, check), body in zip(items, rows, bodies, strict=True):
            if isinstance(body, ErasedError):
                samples.append(Undecodable(body))
                continue
            if crc32(body) != check:
                raise changed(origin.bucket, item.key)
            try:
                samples.append(json.loads(body.decode()))
            except (ValueError, RecursionError) as error:
                what = f"{origin.address(item.key)}: the line at byte {offset} is no JSON in UTF-8"
                samples.append(Undecodable(ValueError(f"{what}: {error}")))
        return samples


class LineKind(Kind):
    name = "lines"
    suffixes = (".jsonl", ".ndjson")
    description = "lines in files .jsonl or .ndjson"
    has_tables = has_checksums = True

    def is_shard(self, listed: Listed) -> bool:
        return super().is_shard(listed) and listed.name.rpartition("/")[2] != INDEX

    def scan(self, folder: Folder, shard: Listed, companion: Listed | None, is_kept: bool) -> Scan:
        file = folder.open(shard)
        start = file.peek(4)[:4]
        if start.startswith(GZIP_MAGIC):
            raise ValueError("it is compressed with gzip. Upload it decompressed")
        if start.startswith(WIDE_MARKS) or b"\0" in start:
            raise ValueError("it is in UTF-16 or UTF-32, or no text. Save it as UTF-8")
        rows, digest = bytearray(), hashlib.blake2b(digest_size=16)
        for offset, line in _lines(file):
            # Joined files have a byte order mark in the middle.
            text = line.removeprefix(codecs.BOM_UTF8).lstrip()
            offset += len(line) - len(text)
            if text := text.rstrip():
                rows += SPAN.pack(offset, len(text), crc32(text))
                digest.update(text + b"\n")
        return Scan(len(rows) // SPAN.size, rows=bytes(rows), summary=digest.digest())


def _lines(file: BinaryIO) -> Iterator[tuple[int, bytes]]:
    """Offset and bytes of each line. LF, CRLF and CR end a line, as in Python's text files."""
    offset, rest = 0, b""
    # A long line doubles the piece, so that it is not copied again and again.
    while piece := file.read(min(max(PIECE_BYTES, len(rest)), MOST_LINE_BYTES + 1 - len(rest))):
        *lines, rest = (rest + piece).splitlines(keepends=True)
        for line in lines:
            yield offset, line
            offset += len(line)
        if len(rest) > MOST_LINE_BYTES:
            raise ValueError(f"the line at byte {offset} has more than {MOST_LINE_BYTES} bytes")
    yield offset, rest
