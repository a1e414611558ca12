"""Writes the index of a folder again, and keeps the earlier catalog for the runs that use it.

A catalog is kept only while all its shards are there and unchanged. So no kept catalog has the name
of an object that the folder's own catalog lacks.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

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
from strongroom.index.kind import SUFFIX, Entry, Folder, Kind
from strongroom.index.lookup import Index, read_catalog

MOST_KEPT = 32


def renew_index(kind: Kind, folder: Folder) -> Head:
    try:
        old = read_catalog(kind, folder, catalog_name(kind))
    except StaleIndexError:
        old = None
    listing = listed(folder, folder.origin.client.listing(folder.origin.bucket, folder.prefix))
    shards = indexed(kind, folder, listing, is_kept=True)
    return store_catalog(kind, folder, _compared(kind, folder, old, shards))


def _compared(
    kind: Kind, folder: Folder, old: Index | None, shards: Iterator[Indexed]
) -> Iterator[Indexed]:
    """Passes the shards on. After the last one, the old catalog is still in its place."""
    entries, count = _readable_entries(old), 0
    awaited = next(entries, None)
    same = 0
    for shard in shards:
        count += 1
        if awaited and awaited[:5] == shard.entry[:5]:
            awaited, same = next(entries, None), same + 1
        yield shard
    origin, prefix = folder
    start = prefix + catalog_name(kind).removesuffix(SUFFIX) + "."
    files = list(origin.client.listing(origin.bucket, start))
    name = re.compile(f"{re.escape(start)}[0-9a-f]{{16}}{re.escape(SUFFIX)}")
    kept = [each for each in files if name.fullmatch(each["Key"])]
    kept.sort(key=lambda each: each["LastModified"], reverse=True)
    has_all = old is not None and same == old.head.shards
    if old is not None and has_all and count > same:
        [own] = (each for each in listed(folder, files) if each.name == catalog_name(kind))
        store(folder, kept_name(kind, old.word), b"", folder.open(own))
    for each in kept[MOST_KEPT - 1 :] if has_all else kept:
        origin.client.call("delete_object", Bucket=origin.bucket, Key=each["Key"])


def _readable_entries(old: Index | None) -> Iterator[Entry]:
    try:
        yield from () if old is None else old.entries()
    except StaleIndexError:
        return
