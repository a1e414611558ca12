"""The values of a takedown, and the cells that match them. This module does no I/O.

A text matches if it has the same characters. A number matches a value that JSON would read as the
same number, without rounding: `7` and `7.0` match the number 7, and `007` matches only a text.
"""

from __future__ import annotations

import codecs
import re
from collections import Counter
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any
from uuid import UUID

NUMBER = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]{1,9})?")
ABSENT = object()


@dataclass
class Findings:
    """Of one file."""

    rows: int = 0
    matches: list[int] = field(default_factory=list)
    """The numbers of the rows that go."""
    counts: Counter[str] = field(default_factory=Counter)
    """Rows by value. A value that only a dictionary of Parquet has counts 0."""

    def add(self, values: list[str]) -> None:
        """The next row matches these values."""
        if values:
            self.matches.append(self.rows)
            self.counts.update(values)
        self.rows += 1


class Values:
    def __init__(self, column: str, file: bytes) -> None:
        """`file` has one value a line, as editors and spreadsheets save it."""
        self.column = column
        self._matching: dict[str | Decimal, list[str]] = {}
        lines = re.split(r"\r\n?|\n", _text(file))
        self.all = [line for line in dict.fromkeys(lines) if line.strip() not in ("", '""')]
        if not self.all:
            raise ValueError("it has no values. Write one value a line")
        for value in self.all:
            bare = value.strip()
            if re.fullmatch(r'"([^"]|"")*"', bare):
                bare = bare[1:-1].replace('""', '"')
            for form in {value, bare, Decimal(bare) if NUMBER.fullmatch(bare) else bare}:
                self._matching.setdefault(form, []).append(value)

    def cell(self, row: Any) -> Any:
        """The column of a row, or `ABSENT`. `meta.url` is also `url` inside `meta`."""
        if isinstance(row, dict) and self.column in row:
            return row[self.column]
        for name in self.column.split("."):
            row = row.get(name, ABSENT) if isinstance(row, dict) else ABSENT
        return row

    def matched_by(self, cell: Any) -> list[str]:
        if cell is None or cell is ABSENT:
            return []
        if isinstance(cell, bytes):
            try:
                cell = cell.decode()
            except UnicodeDecodeError:
                raise ValueError(f"its column {self.column!r} has bytes that are no text") from None
        elif isinstance(cell, bool | UUID):
            cell = str(cell).lower()
        if not isinstance(cell, str | int | Decimal):
            raise ValueError(
                f"its column {self.column!r} has a {type(cell).__name__}, not a text or a number"
            )
        return self._matching.get(Decimal(cell) if isinstance(cell, int) else cell, [])


def _text(file: bytes) -> str:
    is_wide = file.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        text = file.decode("utf-16" if is_wide else "utf-8")
    except UnicodeDecodeError:
        text = "\0"
    if "\0" in text:
        raise ValueError("it is neither UTF-8 nor UTF-16 with a byte order mark. Save it as UTF-8")
    # Joined files have a byte order mark in the middle.
    return text.replace("\ufeff", "")
