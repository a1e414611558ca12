"""Where rows were removed from the files of a directory: its object `.srremoved`.

A row's side of a split depends on its position, so a split needs the positions that rows had when
their file was written. The object has nothing of the rows themselves:

    {"0.jsonl": {"99": [7], "98": [7, 40]}}

The positions stand under the number of rows that the file has without them. The record is written
before the file, so it has the file's state before and after the last removal. A file with another
number of rows was written anew.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from strongroom.reads import Origin
from strongroom.sides import Gaps

NAME = ".srremoved"


class Removed:
    """The records of the directories that have these keys."""

    def __init__(self, origin: Origin, keys: Iterable[str]) -> None:
        self.records: dict[str, dict[str, Any]] = {}
        wanted = sorted(set(map(record_key, keys)))
        found = origin.plain().find_optional(list(map(origin.item, wanted)))
        for key, body in zip(wanted, found, strict=True):
            if isinstance(body, bytes):
                self.records[key] = _decoded(origin.address(key), body)

    def positions(self, key: str, rows: int) -> list[int]:
        """Sorted, for a file that has so many rows now."""
        file = self.records.get(record_key(key), {}).get(key.rpartition("/")[2], {})
        return list(file.get(str(rows), ()))

    def note(self, key: str, rows: int, removed: list[int]) -> None:
        """A file with so many rows loses those with these present numbers."""
        earlier = self.positions(key, rows)
        positions = sorted([*earlier, *map(Gaps(earlier).former, removed)])
        file = {str(rows): earlier, str(rows - len(removed)): positions}
        self.records.setdefault(record_key(key), {})[key.rpartition("/")[2]] = file

    def encoded(self, key: str) -> bytes:
        return json.dumps(self.records[key], sort_keys=True).encode()


def record_key(key: str) -> str:
    return key[: key.rfind("/") + 1] + NAME


def _decoded(address: str, body: bytes) -> dict[str, Any]:
    try:
        record: dict[str, Any] = json.loads(body)
        for file in record.values():
            for rows, gaps in file.items():
                former = range(int(rows) + len(gaps))
                if gaps != sorted(set(gaps)) or any(at not in former for at in gaps):
                    raise ValueError
    except (ValueError, TypeError, AttributeError):
        raise ValueError(
            f"{address} is damaged, so rows would change their side of a split. Copy it again from "
            "the data set version that `remove-rows` has made"
        ) from None
    return record
