"""Parquet files. The footer of a file is its table."""

from __future__ import annotations

import io
from collections.abc import Sequence
from itertools import accumulate
from typing import Any

from strongroom.index.kind import Folder, Listed, Scan
from strongroom.rows.layout import (
    COLUMN_BYTES,
    Details,
    Span,
    arrow_library,
    typical,
)

SUFFIXES = (".parquet", ".parq", ".pq")
MAGIC = b"PAR1"
TAIL_BYTES = 8
"""The length of the footer, and the magic."""
CHUNK_BYTES = 1024
"""About what a parsed footer takes for each column chunk, beside its own bytes."""
VALUE_BYTES = {"BOOLEAN": 1, "INT64": 8, "INT96": 8, "DOUBLE": 8}
"""Decoded, by physical type. A value of another type takes at least 4."""


def scan(folder: Folder, shard: Listed) -> Scan:
    tail = folder.piece(shard, max(shard.size - TAIL_BYTES, 0), TAIL_BYTES)
    length = int.from_bytes(tail[:4], "little") + TAIL_BYTES
    if tail[4:] != MAGIC or length > shard.size:
        raise ValueError("it has no footer of Parquet. It is cut short, or encrypted")
    footer = Footer(folder.piece(shard, shard.size - length, length), shard.size)
    return Scan(footer.starts[-1], list(footer.details()))


class Footer:
    """The `Layout` of a Parquet file."""

    def __init__(self, footer: bytes, file_bytes: int) -> None:
        pyarrow = arrow_library()
        try:
            self._metadata = pyarrow.parquet.read_metadata(pyarrow.BufferReader(MAGIC + footer))
            self.names: list[str] = self._metadata.schema.to_arrow_schema().names
        except (pyarrow.ArrowException, OSError) as error:
            raise ValueError(f"its footer is damaged: {error}") from None
        self._footer_bytes, self._file_bytes = len(footer), file_bytes
        # Some writers leave the footer's own number of rows at 0.
        self.starts = [0, *accumulate(group.num_rows for group in self._groups())]
        chunks = self._metadata.num_row_groups * self._metadata.num_columns
        self.size: int = len(footer) + CHUNK_BYTES * chunks

    def details(self) -> Details:
        groups = [
            (group.num_rows, sum(map(_decoded_bytes, _columns(group)))) for group in self._groups()
        ]
        return Details(self._footer_bytes, len(groups), *typical(groups), self.size)

    def shared_spans(self, group: int) -> list[Span]:
        return []

    def spans(self, group: int, columns: Sequence[str] | None) -> list[Span]:
        spans = []
        for column in _columns(self._metadata.row_group(group)):
            path = column.path_in_schema + "."
            if columns is None or any(path.startswith(name + ".") for name in columns):
                begin = min(filter(None, (column.dictionary_page_offset, column.data_page_offset)))
                spans.append((begin, column.total_compressed_size))
        return spans

    def decode(
        self, group: int, columns: Sequence[str] | None, bodies: dict[Span, bytes]
    ) -> tuple[Any, int]:
        chunks = _Chunks({begin: body for (begin, _), body in bodies.items()}, self._file_bytes)
        reader = arrow_library().parquet.ParquetFile(
            chunks, metadata=self._metadata, pre_buffer=False
        )
        table = reader.read_row_group(group, columns, use_threads=False)
        stored = _columns(self._metadata.row_group(group))
        expected = {column.path_in_schema: _decoded_bytes(column) for column in stored}
        for at, (field, column) in enumerate(zip(table.schema, table.columns, strict=True)):
            # A footer counts a repeated text once. So it must be kept once, to fit the budget.
            is_text = str(field.type).removeprefix("large_") in ("string", "binary")
            if is_text and column.nbytes > 2 * expected.get(field.name, column.nbytes):
                table = table.set_column(at, field.name, column.dictionary_encode())
        return table, table.nbytes + COLUMN_BYTES * table.num_columns

    def _groups(self) -> list[Any]:
        return [self._metadata.row_group(each) for each in range(self._metadata.num_row_groups)]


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


def _columns(group: Any) -> list[Any]:
    return [group.column(each) for each in range(group.num_columns)]


def _decoded_bytes(column: Any) -> int:
    """The uncompressed size is that of encoded values, which may take a few bits each."""
    plain = column.num_values * VALUE_BYTES.get(column.physical_type, 4)
    return int(max(column.total_uncompressed_size, plain)) + COLUMN_BYTES
