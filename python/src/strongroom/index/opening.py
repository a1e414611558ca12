"""Finds the index of a data set, and what speaks against reading its files.

A reader compares a small folder with its stored index at once. Of a large folder, it compares the
first page and what follows the last indexed shard, and the rest while it reads (`coverage`).
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain, islice

from botocore.exceptions import ClientError

from strongroom.client import Client
from strongroom.earlier.patterns import EarlierNames, select_for_any_run
from strongroom.errors import StaleIndexError
from strongroom.guard import Guard
from strongroom.index.build import (
    catalog_name,
    in_memory,
    indexed,
    listed,
    of_entries,
    scanned,
    shards_of_folder,
)
from strongroom.index.coverage import Comparison, difference
from strongroom.index.kind import Entry, Folder, Kind, Listed
from strongroom.index.lookup import Index, read_catalog
from strongroom.index.other_files import check_files, passed_over
from strongroom.index.patterns import WILDCARD
from strongroom.index.pins import spread
from strongroom.index.selection import files_of_shard, is_pattern
from strongroom.index.survey import NESTED, Survey
from strongroom.outage import error_code
from strongroom.reads import Origin, run

PAGE = 1000
"""Entries in a page of a listing."""
MOST_COMPARED = 10_000
"""A folder with so many shards is compared with its index as a whole."""
MOST_EXTENDED = 100_000
"""A larger index that lacks shards is refused: each process would have to list the folder."""
SURVEYED = 64
"""Shards of a large catalog that has no telling names, as those of earlier releases."""

_log = logging.getLogger(__name__)


@dataclass
class Stored:
    """What a reader finds in a folder."""

    index: Index | None
    """`None`: the reader must index the folder itself."""
    listing: Iterable[Listed]
    """Lazy. With an index, it is empty unless all of it was compared."""
    stale: StaleIndexError | None = None
    comparison: Comparison | None = None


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
        (_, shards, found, refusal), _ = select_for_any_run(kind, folder.origin, index.named)
    else:
        listing = listed(folder, folder.origin.listing(folder.prefix))
        found = {each.name: each for each in listing}
        shards = list(shards_of_folder(kind, folder, found).values())
    new = _from_entries(kind, folder, shards, found, index)
    new.named, new.use_stored = index.named, index.use_stored
    if not index.named:
        refusal = survey_of(new).refusal(folder) or passed_over(kind, folder, found)
    new.guard = guard_of(kind, folder, refusal)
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
        try:
            own = {each.name: each for each in files_of_shard(kind, folder, name)}
        except ClientError as error:
            # The permission may be for a folder with this name. If not, reading that is refused.
            if error_code(error) not in ("AccessDenied", "403"):
                raise
            return None
        # Spark names its folders like files.
        if name in own:
            shards = scanned(kind, folder, [own[name]], own, is_kept=False)
            index = Index(kind, folder, *in_memory(kind, folder, shards))
            index.named = [prefix]
            return index
    return None


def stored_index(kind: Kind, folder: Folder, *, use_stored: bool = True) -> Stored:
    """The index may be of `kind.earlier()`."""
    rest = listed(folder, folder.origin.listing(folder.prefix))
    if not use_stored:
        return Stored(None, rest)
    try:
        page = list(islice(rest, PAGE))
    except ClientError as error:
        # The permission to read a data set need not include listing. Its index then says which
        # files it has.
        if error_code(error) == "AccessDenied" and (index := _catalog(kind, folder)) is not None:
            is_large = index.head.shards > MOST_COMPARED
            comparison = Comparison(kind, index, may_list=False) if is_large else None
            return Stored(index, (), None, comparison)
        raise
    is_small = is_whole = len(page) < PAGE
    names = {catalog_name(it) for it in (kind, kind.earlier()) if it}
    may_exist = not is_small or any(each.name in names for each in page)
    if not may_exist or (index := _catalog(kind, folder)) is None:
        return Stored(None, chain(page, rest))
    if not is_small and (kind.needs_listing or index.head.shards <= MOST_COMPARED):
        # Each shard may have a table and a companion.
        page += islice(rest, None if kind.needs_listing else 3 * MOST_COMPARED)
        is_whole = kind.needs_listing or len(page) < PAGE + 3 * MOST_COMPARED
    found = {each.name: each for each in page}
    kind.check_folder(folder, found)
    changed, removed, added = difference(kind, index, page, is_whole)
    if is_small and changed:
        raise index.stale(changed)
    if is_small and removed:
        return Stored(None, page, index.stale(removed))
    if added and (is_whole or index.head.shards <= MOST_EXTENDED):
        _log.warning("%s. Until then, each process indexes the new files", index.stale(added))
        if is_small:
            return Stored(None, page)
        found = {each.name: each for each in chain(page, rest)}
        shards = shards_of_folder(kind, folder, found).values()
        extended = _from_entries(kind, folder, shards, found, index)
        extended.extends = index
        return Stored(extended, found.values())
    stale = index.stale(fault) if (fault := changed or removed or added) else None
    if not is_whole:
        # In a part of a listing, a file may lack what would explain it.
        return Stored(index, (), stale, Comparison(kind, index, may_list=True))
    if kind.suffixes:
        check_files(kind, folder, found, kind.shards(found))
    return Stored(index, page, stale)


def guarded_index(kind: Kind, folder: Folder, stored: Stored, use_stored: bool) -> Index:
    """The index of a whole folder."""
    index, found = stored.index, {each.name: each for each in stored.listing}
    if index is None:
        shards = indexed(kind, folder, found.values(), is_kept=False)
        index = Index(kind, folder, *in_memory(kind, folder, shards))
    refusal = stored.stale or refusal_by_names(index) or passed_over(kind, folder, found)
    index.use_stored, index.guard = use_stored, guard_of(kind, folder, refusal, stored.comparison)
    return index


def guard_of(
    kind: Kind, folder: Folder, refusal: str | ValueError, comparison: Comparison | None = None
) -> Guard | None:
    if not (refusal or comparison):
        return None
    error = ValueError(refusal) if isinstance(refusal, str) and refusal else refusal or None
    assert not isinstance(error, str)
    return Guard(f"{kind.name} {folder.address('')}", error, comparison)


def refusal_by_names(index: Index) -> str:
    """What the names of its own files say against them."""
    return survey_of(index).refusal(index.folder, absent=index.head.facts.get("absent", ""))


def survey_of(index: Index) -> Survey:
    facts = index.head.facts
    names = facts.get("telling", ())
    if ("telling" if index.kind.suffixes else NESTED) in facts:
        return Survey(index.kind, names)
    if index.head.shards <= MOST_COMPARED:
        return Survey(index.kind, (entry.name for entry in index.entries()))
    places = run(index.locate([0, *spread(len(index), SURVEYED), -1]))
    return Survey(index.kind, chain(names, (entry.name for entry, _ in places)))


def _folder_index(kind: Kind, folder: Folder, use_stored: bool) -> Index:
    stored = stored_index(kind, folder, use_stored=use_stored)
    return guarded_index(kind, folder, stored, use_stored)


def _selected_index(kind: Kind, origin: Origin, named: Sequence[str], use_stored: bool) -> Index:
    (folder, shards, found, refusal), unmatched = select_for_any_run(kind, origin, named)
    stored = _catalog(kind, folder) if use_stored else None
    is_cheap = stored is not None and stored.head.shards <= max(MOST_EXTENDED, 100 * len(shards))
    index = _from_entries(kind, folder, shards, found, stored if is_cheap else None)
    index.named, index.use_stored = named, use_stored
    index.guard = guard_of(kind, folder, unmatched or refusal)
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
    for each in filter(None, (kind, kind.earlier())):
        if (index := read_catalog(each, folder, catalog_name(each))) is not None:
            return index
    return None
