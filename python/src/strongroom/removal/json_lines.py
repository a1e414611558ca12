"""Searches and rewrites a file of JSON lines. The lines that stay keep their bytes."""

from __future__ import annotations

import codecs
import gzip
import json
from collections.abc import Iterable, Iterator
from contextlib import nullcontext
from decimal import Decimal
from functools import partial
from typing import Any

from strongroom.index.kind import PIECE_BYTES, Folder, Listed
from strongroom.lines import names
from strongroom.lines.compression import Decompression, compression_of, zstd_library
from strongroom.lines.kind import checked_lines
from strongroom.lines.text import LINE_ENDS
from strongroom.removal.values import ABSENT, Findings, Values

GZIP_LEVEL = 6
"""That of the program gzip."""
_EXACT = json.JSONDecoder(parse_float=Decimal, parse_int=Decimal, parse_constant=str)


def search(folder: Folder, file: Listed, values: Values) -> Findings:
    found, has_column = Findings(), False
    for offset, line in checked_lines(file.name, _pieces(folder, file)):
        try:
            cell = values.cell(_EXACT.decode(line.decode()))
        except (ValueError, ArithmeticError, RecursionError):
            raise ValueError(f"the line at byte {offset} is no JSON in UTF-8") from None
        has_column |= cell is not ABSENT
        found.add(values.matched_by(cell))
    if found.rows and not has_column:
        raise ValueError(f"no row has the column {values.column!r}")
    return found


def rewrite(folder: Folder, file: Listed, found: Findings, sink: Any) -> None:
    matches, row, last = set(found.matches), -1, b"\n"
    with _compressing(compression_of(folder.piece(file, 0, 4)), sink) as out:
        for line in _whole_lines(_pieces(folder, file)):
            is_row = bool(line.removeprefix(codecs.BOM_UTF8).strip())
            row += is_row
            if not (is_row and row in matches):
                out.write(last := line)
        # `Lines` takes a single line without an end for one document.
        if names.is_json(file.name) and last[-1] not in LINE_ENDS:
            out.write(b"\n")


def _pieces(folder: Folder, file: Listed) -> Iterator[bytes]:
    more = partial(folder.open(file).read, PIECE_BYTES)
    return Decompression(more).pieces() if names.is_compressed(file.name) else iter(more, b"")


def _whole_lines(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """With their ends. A CRLF may lie across two pieces."""
    begun = bytearray()
    for piece in pieces:
        for part in piece.splitlines(keepends=True):
            if begun and begun[-1] in LINE_ENDS and begun[-1:] + part[:1] != b"\r\n":
                yield bytes(begun)
                begun.clear()
            begun += part
    if begun:
        yield bytes(begun)


def _compressing(compression: str | None, sink: Any) -> Any:
    """One member or frame without a date, so that each run writes the same bytes."""
    if compression is None:
        return nullcontext(sink)
    if compression == "gzip":
        return gzip.GzipFile("", "wb", GZIP_LEVEL, sink, mtime=0)
    library = zstd_library()
    if library.__name__ == "pyarrow":
        return library.CompressedOutputStream(sink, "zstd")
    if library.__name__ == "zstandard":
        return library.ZstdCompressor().stream_writer(sink)
    return library.ZstdFile(sink, "w")
