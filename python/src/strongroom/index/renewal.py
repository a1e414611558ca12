"""Writes the index of a folder again, and keeps the earlier catalog for the runs that use it.

A catalog is kept only while all its shards are there and unchanged. So no kept catalog has the name
of an object that the folder's own catalog lacks.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from strongroom.errors import StaleIndexError
from strongroom.index.build import (
    Indexed,
    catalog_name,
    indexed,
    kept_name,
    listed,
    store,
    store_catalog,
)
from strongroom.index.catalog import Head
from strongroom.index.kind import SUFFIX, Entry, Folder, Kind, Listed
from strongroom.index.lookup import Index, read_catalog

MOST_KEPT = 32


def renew_index(kind: Kind, folder: Folder) -> Head:
    origin, prefix = folder
    # Before it is read: if another program replaces the catalog meanwhile, its ETag tells.
    files = {each.name: each for each in listed(folder, _catalogs(kind, folder))}
    old = _Containment(_readable(kind, folder, catalog_name(kind)))
    listing = listed(folder, origin.listing(prefix))
    shards = indexed(kind, folder, listing, is_kept=True)
    head = store_catalog(kind, folder, _keeping(old, files.get(catalog_name(kind)), shards))

    before, _, after = (prefix + kept_name(kind, "*")).rpartition("*")
    name = re.compile(f"{re.escape(before)}[0-9a-f]{{16}}{re.escape(after)}")
    kept = [each for each in _catalogs(kind, folder) if name.fullmatch(each["Key"])]
    kept.sort(key=lambda each: each["LastModified"], reverse=True)
    for age, each in enumerate(listed(folder, kept)):
        if age >= MOST_KEPT or not (old.is_contained or _is_current(kind, folder, each.name)):
            origin.client.call("delete_object", Bucket=origin.bucket, Key=prefix + each.name)
    return head


def has_catalog(kind: Kind, folder: Folder) -> bool:
    return any(_catalogs(kind, folder))


class _Containment:
    """Finds out whether the sorted entries that it is shown have all those of an index."""

    def __init__(self, index: Index | None) -> None:
        self.index, self.shown, self._same = index, 0, 0
        self._entries = self._readable_entries()
        self._awaited = next(self._entries, None)

    @property
    def is_contained(self) -> bool:
        return self.index is not None and self._same == self.index.head.shards

    def show(self, entry: Entry) -> None:
        self.shown += 1
        if self._awaited and self._awaited[:5] == entry[:5]:
            self._awaited, self._same = next(self._entries, None), self._same + 1

    def _readable_entries(self) -> Iterator[Entry]:
        with suppress(StaleIndexError):
            yield from () if self.index is None else self.index.entries()


def _keeping(
    old: _Containment, file: Listed | None, shards: Iterable[Indexed]
) -> Iterator[Indexed]:
    """Passes the shards on. After the last one, the old catalog is still in its place."""
    for shard in shards:
        old.show(shard.entry)
        yield shard
    index = old.index
    if index is not None and file and old.is_contained and old.shown > index.head.shards:
        with suppress(StaleIndexError):
            store(index.folder, kept_name(index.kind, index.word), b"", index.folder.open(file))


def _is_current(kind: Kind, folder: Folder, name: str) -> bool:
    """Whether the folder's catalog has all shards of this one."""
    kept = _Containment(_readable(kind, folder, name))
    new = read_catalog(kind, folder, catalog_name(kind))
    for entry in () if new is None else new.entries():
        kept.show(entry)
    return kept.is_contained


def _readable(kind: Kind, folder: Folder, name: str) -> Index | None:
    with suppress(StaleIndexError):
        return read_catalog(kind, folder, name)
    return None


def _catalogs(kind: Kind, folder: Folder) -> Iterator[dict[str, Any]]:
    start = folder.prefix + catalog_name(kind).removesuffix(SUFFIX) + "."
    return folder.origin.listing(start)
