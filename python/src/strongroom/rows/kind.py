"""Which files have rows, and what the index has of each."""

from __future__ import annotations

import json
import re
from typing import Any

from strongroom.index.kind import Entry, Folder, Identity, Kind, Listed, Scan
from strongroom.rows import arrow, described, parquet, partitions

CACHE_FILE = re.compile(r"cache-[0-9a-f]{16,}(_\d+_of_\d+)?\.arrow")
"""Hugging Face's `map`, `filter` and `shuffle` write their results beside the data."""
DESCRIPTIONS = (described.STATE, described.SPLITS, "dataset_info.json", "dataset_infos.json")
SUMMARIES = ("_metadata", "_common_metadata")
MOST_TYPES_BYTES = 4096
"""The head of a catalog is small."""


def is_arrow(name: str) -> bool:
    return name.lower().endswith(arrow.SUFFIXES)


class RowKind(Kind):
    """The details of an entry are `layout.Details`."""

    name = "rows"
    suffixes = parquet.SUFFIXES + arrow.SUFFIXES
    description = "rows in files .parquet or .arrow"
    has_tables = True

    def __init__(self) -> None:
        self._groups = 0
        self._types: partitions.Types = {}

    def is_shard(self, listed: Listed) -> bool:
        """As pyarrow does, this also leaves out files whose own names begin with `_`."""
        file = listed.name.rpartition("/")[2]
        return super().is_shard(listed) and not (file.startswith("_") or CACHE_FILE.fullmatch(file))

    def shards(self, found: dict[str, Listed]) -> dict[str, Listed]:
        """Arrow files beside Parquet files are often the same rows again."""
        shards = super().shards(found)
        return {name: each for name, each in shards.items() if not is_arrow(name)} or shards

    def passed_over(self, found: dict[str, Listed]) -> str:
        read = {name.rpartition(".")[0] for name in self.shards(found)}
        return next((it for it in super().shards(found) if it.rpartition(".")[0] not in read), "")

    def check_folder(self, folder: Folder, found: dict[str, Listed]) -> None:
        shards = self.shards(found)
        described.refuse_tables(folder, shards, found, ["", max(found, default="")])
        described.check_saved(folder, list(filter(is_arrow, shards)), found)

    def is_known(self, name: str) -> bool:
        file = name.rpartition("/")[2]
        return file in DESCRIPTIONS + SUMMARIES or bool(CACHE_FILE.fullmatch(file))

    def scan(self, folder: Folder, shard: Listed, companion: Listed | None, is_kept: bool) -> Scan:
        return (arrow.scan if is_arrow(shard.name) else parquet.scan)(folder, shard)

    def identify(self, identity: Identity, entry: Entry, summary: bytes) -> None:
        super().identify(identity, entry, summary)
        self._groups += entry.details[1]
        partitions.add_types(self._types, entry.name)

    def facts(self) -> dict[str, Any]:
        """Earlier releases stored no `partitions`."""
        fits = len(json.dumps(self._types)) <= MOST_TYPES_BYTES
        return {"groups": self._groups, "partitions": self._types if fits else None}
