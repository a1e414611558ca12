"""What a format tells about one file. This module does no I/O."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple, Protocol

Span = tuple[int, int]
"""Offset and length."""
COLUMN_BYTES = 1024
"""About what a decoded column takes beside its values."""


class Details(NamedTuple):
    """Of an entry of the index. Earlier releases stored only the first two numbers."""

    layout_bytes: int
    """Parquet: the footer with its tail. Arrow: the data of the file's table."""
    groups: int
    group_rows: int = 0
    """Of the row group in which a row lies, as a mean over all rows."""
    group_bytes: int = 0
    """The same for its decoded bytes, with all columns."""
    parsed_bytes: int = 0
    """About what the layout takes in memory. The order of version 2 depends on these three."""
    check: int = 0
    """Arrow: the CRC-32 of the data of the file's table."""


class Layout(Protocol):
    """Where the row groups of a file lie, and how they are decoded."""

    names: list[str]
    """Of the columns."""
    starts: list[int]
    """The first row of each row group, and the number of all rows."""
    size: int
    """About its own bytes in memory."""

    def shared_spans(self, group: int) -> list[Span]:
        """What this row group needs, and others may need, too."""
        ...

    def spans(self, group: int, columns: Sequence[str] | None) -> list[Span]: ...

    def decode(
        self, group: int, columns: Sequence[str] | None, bodies: dict[Span, bytes]
    ) -> tuple[Any, int]:
        """A table of pyarrow, and its bytes in memory."""
        ...


def typical(groups: Sequence[tuple[int, int]]) -> tuple[int, int]:
    """`Details.group_rows` and `Details.group_bytes`, from rows and bytes of each row group."""
    total = sum(rows for rows, _ in groups) or 1
    return (
        sum(rows * rows for rows, _ in groups) // total,
        sum(rows * size for rows, size in groups) // total,
    )


def arrow_library() -> Any:
    try:
        import pyarrow
        import pyarrow.ipc
        import pyarrow.parquet
    except ImportError as error:
        raise ImportError("Rows needs pyarrow: pip install pyarrow") from error
    return pyarrow
