"""What the index knows of a file of lines.

The table of a plain file has the place of each line. A compressed file can be read only from its
beginning, so its entry has the number of lines and a `Layout`.
"""

from __future__ import annotations

import codecs
import hashlib
from array import array
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import chain, islice, zip_longest
from operator import sub
from typing import Any, NamedTuple
from zlib import crc32

from strongroom.earlier import INDEX
from strongroom.index.kind import PIECE_BYTES, Entry, Folder, Identity, Kind, Listed, Scan
from strongroom.index.table import SPAN
from strongroom.lines import names
from strongroom.lines.compression import Decompression, compression_of
from strongroom.lines.text import CONVERT, LINE_ENDS, lines_in, refuse_document

WIDE_MARKS = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
BLOCK_BYTES = 2 << 20
"""The most that a block has beside its longest line. The order depends on it."""
LINE_OVERHEAD = 64
"""About what Python needs to keep a line, beside its bytes. The order depends on it."""


class Layout(NamedTuple):
    """Of a compressed file. Its lines are kept in memory, and shuffled, in blocks."""

    block_lines: int
    largest_block: int
    """In bytes of memory."""
    window: int
    """The bytes that its decompression keeps."""


def layout_of(entry: Entry) -> Layout | None:
    return None if entry.details is None else Layout(*entry.details)


class LineKind(Kind):
    name = "lines"
    suffixes = names.SUFFIXES
    description = "lines in files .jsonl, .ndjson or .json, plain or with .gz or .zst"
    has_tables = has_checksums = True
    _has_compressed = False

    def is_shard(self, listed: Listed) -> bool:
        name = listed.name
        is_ours = name.rpartition("/")[2] == INDEX
        return super().is_shard(listed) and not is_ours and not names.is_description(name)

    def shards(self, found: dict[str, Listed]) -> dict[str, Listed]:
        return names.chosen(super().shards(found))

    def passed_over(self, found: dict[str, Listed]) -> str:
        return names.passed_over(super().shards(found))

    def is_known(self, name: str) -> bool:
        return names.is_known_description(name)

    def scan(self, folder: Folder, shard: Listed, companion: Listed | None, is_kept: bool) -> Scan:
        more = partial(folder.open(shard).read, PIECE_BYTES)
        if names.is_compressed(shard.name):
            return _scan_compressed(shard.name, Decompression(more))
        rows, digest = bytearray(), hashlib.blake2b(digest_size=16)
        for offset, line in checked_lines(shard.name, iter(more, b"")):
            rows += SPAN.pack(offset, len(line), crc32(line))
            digest.update(line + b"\n")
        return Scan(len(rows) // SPAN.size, rows=bytes(rows), summary=digest.digest())

    def identify(self, identity: Identity, entry: Entry, summary: bytes) -> None:
        super().identify(identity, entry, summary)
        if layout := layout_of(entry):
            self._has_compressed = True
            identity.samples.update(f"{list(layout)} ".encode())

    def facts(self) -> dict[str, Any]:
        return {"compressed": True} if self._has_compressed else {}


def _scan_compressed(name: str, file: Decompression) -> Scan:
    sizes, digest = array("Q"), hashlib.blake2b(digest_size=16)
    for _, line in checked_lines(name, file.pieces()):
        sizes.append(len(line) + LINE_OVERHEAD)
        digest.update(line + b"\n")
    layout = Layout(*_blocks(sizes), file.window)
    # Only a file with a row gets a table, which spares the next indexing from reading it again.
    return Scan(len(sizes), list(layout), SPAN.pack(0, 0, 0), summary=digest.digest())


def _blocks(sizes: array[int]) -> tuple[int, int]:
    """The largest power of two of lines that fits each block, and the bytes of the largest."""
    lines, longest = 1, sizes
    while len(sizes) > 1:
        joined, longer = array("Q", map(sum, _pairs(sizes))), array("Q", map(max, _pairs(longest)))
        if max(map(sub, joined, longer)) > BLOCK_BYTES:
            break
        lines, sizes, longest = 2 * lines, joined, longer
    return lines, max(sizes, default=0)


def _pairs(numbers: Iterable[int]) -> Iterator[tuple[int, int]]:
    rest = iter(numbers)
    return zip_longest(rest, rest, fillvalue=0)


def checked_lines(name: str, pieces: Iterator[bytes]) -> Iterator[tuple[int, bytes]]:
    """The lines of a file, unless its beginning shows that it has none."""
    has_line_end = False

    def watched() -> Iterator[bytes]:
        nonlocal has_line_end
        start = b""
        for piece in filter(None, pieces):
            if len(start) < 4:
                _check_start(start := (start + piece[:4])[:4])
            has_line_end = piece[-1] in LINE_ENDS
            yield piece

    lines = lines_in(watched())
    if not names.is_json(name):
        return lines
    if first := list(islice(lines, 2)):
        refuse_document(first[0][1], is_only_line=len(first) == 1)
    # `json.dump` writes no line end, and the writers of JSON lines do.
    if len(first) == 1 and not has_line_end and not names.is_numbered(name):
        raise ValueError(f"it is one JSON document without a line end, not JSON lines. {CONVERT}")
    return chain(first, lines)


def _check_start(start: bytes) -> None:
    if compression := compression_of(start):
        suffix = ".gz" if compression == "gzip" else ".zst"
        raise ValueError(
            f"it is compressed with {compression}, and its name does not say so. Add {suffix} to "
            "the name of a file that is compressed once"
        )
    if start.startswith(WIDE_MARKS) or b"\0" in start:
        raise ValueError("it is in UTF-16 or UTF-32, or no text. Save it as UTF-8")
