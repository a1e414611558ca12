"""Finds the index of a data set, and checks it against the folder as far as that is cheap.

A folder may have millions of shards and a thousand readers. So each reader lists only its first
pages, and what follows the last indexed shard. Other shards are checked when they are read, by
their ETag.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import chain, islice

from botocore.exceptions import ClientError

from strongroom.client import Client
from strongroom.index.build import (
    catalog_name,
    in_memory,
    indexed,
    listed,
    of_entries,
    scanned,
    shards_of_folder,
)
from strongroom.index.kind import SUFFIX, Entry, Folder, Kind, Listed
from strongroom.index.lookup import Index, read_catalog
from strongroom.index.other_files import check_files
from strongroom.index.patterns import WILDCARD, EarlierNames
from strongroom.index.selection import files_of_shard, is_pattern, select
from strongroom.outage import error_code
from strongroom.reads import Origin, run

PAGE = 1000
"""Entries in a page of a listing."""
AFTER_LAST = 16
MOST_COMPARED = 2000
"""A folder with so many shards is compared with its index as a whole."""
MOST_EXTENDED = 100_000
"""For a larger index, added shards are only named: each process would have to list the folder."""

_log = logging.getLogger(__name__)


def as_folder(prefix: str) -> str:
    return prefix if prefix.endswith("/") or not prefix else prefix + "/"


def open_index(
    kind: Kind,
    bucket: str,
    prefix: str | Sequence[str],
    client: Client | None,
    *,
    use_stored: bool = True,
) -> Index:
    """The stored index of a folder, or else one in memory. `prefix` may also name shards."""
    origin = Origin(bucket, client)
    index = named_index(kind, origin, prefix, use_stored=use_stored)
    if index is None:
        assert isinstance(prefix, str)
        index = _folder_index(kind, Folder(origin, as_folder(prefix)), use_stored)
    return index


def reopen_index(index: Index) -> Index:
    """Of the files that are there now."""
    kind, folder = index.kind, index.folder
    if index.is_stored and not index.named:
        return _folder_index(kind, folder, index.use_stored)
    if index.named:
        _, shards, found = select(kind, folder.origin, index.named)
    else:
        listing = listed(folder, folder.origin.client.listing(folder.origin.bucket, folder.prefix))
        found = {each.name: each for each in listing}
        shards = list(shards_of_folder(kind, folder, found).values())
    new = _from_entries(kind, folder, shards, found, index)
    new.named, new.use_stored = index.named, index.use_stored
    return new


def index_by_earlier_rules(index: Index) -> Index | None:
    """Of the files that its patterns select by the rules of release 0.4."""
    if any(map(WILDCARD.search, index.named)):
        named = EarlierNames(index.named)
        with suppress(FileNotFoundError):
            return _selected_index(index.kind, index.folder.origin, named, index.use_stored)
    return None


def named_index(
    kind: Kind, origin: Origin, prefix: str | Sequence[str], *, use_stored: bool
) -> Index | None:
    """The index of one shard, of a pattern or of a list. `None`: `prefix` is a folder."""
    keys = [prefix] if isinstance(prefix, str) else prefix
    is_list = isinstance(keys, Sequence) and all(isinstance(key, str) for key in keys)
    if "/" in origin.bucket or not is_list:
        raise ValueError(
            f'{origin.bucket!r}, {prefix!r}: pass a bucket and one prefix, such as "corpus", '
            '"web/", or a list of files'
        )
    if not isinstance(prefix, str) or is_pattern(origin, prefix):
        return _selected_index(kind, origin, list(keys), use_stored)
    parent, slash, name = prefix.rpartition("/")
    if kind.has_suffix(name):
        folder = Folder(origin, parent + slash)
        own = {each.name: each for each in files_of_shard(kind, folder, name)}
        # Spark names its folders like files.
        if name in own:
            shards = scanned(kind, folder, [own[name]], own, is_kept=False)
            index = Index(kind, folder, *in_memory(kind, folder, shards))
            index.named = [prefix]
            return index
    return None


def index_in_memory(kind: Kind, folder: Folder, listing: Iterator[Listed]) -> Index:
    shards = indexed(kind, folder, listing, is_kept=False)
    return Index(kind, folder, *in_memory(kind, folder, shards))


def stored_index(
    kind: Kind, folder: Folder, *, use_stored: bool = True
) -> tuple[Index | None, Iterator[Listed]]:
    """An index of the folder's shards if one is stored, and the folder's lazy listing."""
    origin = folder.origin
    rest = listed(folder, origin.client.listing(origin.bucket, folder.prefix))
    if not use_stored:
        return None, rest
    try:
        page = list(islice(rest, PAGE))
    except ClientError as error:
        # The permission to read a data set need not include listing.
        if error_code(error) == "AccessDenied" and (index := _catalog(kind, folder)) is not None:
            return index, iter(())
        raise
    is_small = is_whole = len(page) < PAGE
    may_exist = not is_small or any(each.name == catalog_name(kind) for each in page)
    if not may_exist or (index := _catalog(kind, folder)) is None:
        return None, chain(page, rest)
    if not is_small and kind.suffixes and index.head.shards <= MOST_COMPARED:
        # Each shard may have a table and a companion.
        page += islice(rest, 3 * MOST_COMPARED)
        is_whole = len(page) < PAGE + 3 * MOST_COMPARED
    found = {each.name: each for each in page}
    kind.check_folder(folder, found)
    removed, added = _difference(kind, index, page, is_whole)
    difference = f"{folder.address(added)} is not in the index"
    if removed:
        difference = f"{folder.address(removed)} is in the index, but does not exist"
    stale = index.stale(difference)
    if removed and not is_small:
        raise stale
    if removed or (added and is_small):
        _log.warning("%s. Until then, each process indexes the folder itself", stale)
        return None, chain(page, rest)
    if added and index.head.shards <= MOST_EXTENDED:
        _log.warning("%s. Until then, each process indexes the added files itself", stale)
        found = {each.name: each for each in chain(page, rest)}
        shards = shards_of_folder(kind, folder, found).values()
        extended = _from_entries(kind, folder, shards, found, index)
        extended.extends = index
        return extended, iter(found.values())
    if added:
        _log.warning("%s. Until then, added files are not read", stale)
    # In a part of a listing, a file may lack what would explain it.
    if kind.suffixes and is_whole:
        check_files(kind, folder, found, kind.shards(found))
    return index, chain(page, rest)


def _folder_index(kind: Kind, folder: Folder, use_stored: bool) -> Index:
    index, listing = stored_index(kind, folder, use_stored=use_stored)
    index = index if index is not None else index_in_memory(kind, folder, listing)
    index.use_stored = use_stored
    return index


def _selected_index(kind: Kind, origin: Origin, named: Sequence[str], use_stored: bool) -> Index:
    folder, shards, found = select(kind, origin, named)
    stored = _catalog(kind, folder) if use_stored else None
    is_cheap = stored is not None and stored.head.shards <= max(MOST_EXTENDED, 100 * len(shards))
    index = _from_entries(kind, folder, shards, found, stored if is_cheap else None)
    index.named, index.use_stored = named, use_stored
    return index


def _from_entries(
    kind: Kind,
    folder: Folder,
    shards: Iterable[Listed],
    found: dict[str, Listed],
    known: Index | None,
) -> Index:
    """Only the shards that the known index lacks are read."""
    wanted = {shard.name: shard for shard in shards}
    entries: dict[str, Entry] = {}
    tables = {}
    for entry in () if known is None else known.entries():
        companion = found.get(kind.companion(entry.name) or "")
        is_described = entry.companion == (companion.etag if companion else "")
        if wanted.get(entry.name) == entry[:3] and is_described:
            entries[entry.name] = entry
            if known is not None and (table := known.table_in_memory(entry)):
                tables[entry.name] = table
    rest = [shard for name, shard in wanted.items() if name not in entries]
    for entry, _, table in scanned(kind, folder, rest, found, is_kept=False):
        entries[entry.name] = entry
        if table:
            tables[entry.name] = table
    return Index(kind, folder, of_entries(kind, folder, map(entries.__getitem__, wanted)), tables)


def _catalog(kind: Kind, folder: Folder) -> Index | None:
    return read_catalog(kind, folder, catalog_name(kind))


def _difference(kind: Kind, index: Index, page: list[Listed], is_whole: bool) -> tuple[str, str]:
    """A shard that was removed, or else one that was added. One that was replaced is an error."""
    folder = index.folder
    found = {each.name: each for each in page}
    shards = kind.shards(found) if is_whole else _shards_of_part(kind, index, found)
    entries = run(index.first_entries(len(shards) + 1))
    removed = []
    for entry in entries:
        if (shard := shards.pop(entry.name, None)) is None:
            removed += [entry.name] if is_whole or entry.name < page[-1].name else []
            continue
        name = kind.companion(entry.name) or ""
        companion = found[name].etag if name in found else "" if is_whole else entry.companion
        if (shard.etag, shard.size) != (entry.etag, entry.size):
            raise index.stale(f"{folder.address(entry.name)} has changed since it was indexed")
        if companion != entry.companion:
            raise index.stale(f"{folder.address(name)} has changed since {entry.name} was indexed")
    if removed:
        return removed[0], ""
    return "", next(iter(shards), "") or ("" if is_whole else _after_last(kind, index, found))


def _shards_of_part(kind: Kind, index: Index, found: dict[str, Listed]) -> dict[str, Listed]:
    """Which files count can depend on what else the folder has. Its last shard stands for that."""
    last = Listed(index.head.last, "", 1)
    shards = kind.shards({last.name: last} | found)
    return {name: each for name, each in shards.items() if name in found}


def _after_last(kind: Kind, index: Index, first: dict[str, Listed]) -> str:
    """A shard that follows the last indexed one."""
    (origin, prefix), after, most = index.folder, index.head.last, AFTER_LAST
    while True:
        page = origin.client.call(
            "list_objects_v2",
            Bucket=origin.bucket,
            Prefix=prefix,
            StartAfter=prefix + after,
            MaxKeys=most,
        )
        found = {each.name: each for each in listed(index.folder, page.get("Contents", ()))}
        if added := [it for it in _shards_of_part(kind, index, first | found) if it in found]:
            return added[0]
        if not page.get("IsTruncated") or not found:
            return ""
        after = max(found)
        parent, slash, name = after.rpartition("/")
        if name.startswith("_") and name.endswith(SUFFIX):
            # There may be a table for each shard.
            after = f"{parent}{slash}_\U0010ffff"
        else:
            most = PAGE
