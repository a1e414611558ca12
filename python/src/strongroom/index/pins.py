"""Finds the files that a run began with, among those that a folder has now.

A state is too small for their names. It has their number, and a digest of their ETags. The files
are those of a catalog that `renewal` has kept, or the first ones by name, or the oldest ones.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from os.path import commonprefix
from typing import Any, TypeVar

from strongroom.errors import ChangedDataError
from strongroom.index.build import kept_name
from strongroom.index.kind import Folder
from strongroom.index.lookup import Index, read_catalog
from strongroom.reads import run

T = TypeVar("T")


def earlier_index(index: Index, shards: int, word: str) -> Index | None:
    if (index.head.shards, index.word) == (shards, word):
        return index
    if index.extends and (index.extends.head.shards, index.extends.word) == (shards, word):
        return index.extends
    if shards >= index.head.shards:
        return None
    kept = read_catalog(index.kind, index.folder, kept_name(index.kind, word))
    if kept is not None and kept.head.shards == shards:
        kept.named, kept.use_stored = index.named, index.use_stored
        return kept
    for entries in earlier_files(index.folder, list(index.entries()), shards, lambda it: it.name):
        if any(entry.units for entry in entries):
            found = index.with_entries(entries)
            if found.word == word:
                return found
    return None


def earlier_files(
    folder: Folder, files: list[T], count: int, name_of: Callable[[T], str]
) -> Iterator[list[T]]:
    """The ways in which `count` of the files may have been there before the others."""
    yield files[:count]
    origin, prefix = folder
    start = prefix + commonprefix([name_of(files[0]), name_of(files[-1])])
    listing = origin.listing(start)
    written: dict[str, Any] = {each["Key"][len(prefix) :]: each["LastModified"] for each in listing}
    present = [at for at, file in enumerate(files) if name_of(file) in written]
    oldest = sorted(present, key=lambda at: written[name_of(files[at])])[:count]
    yield [files[at] for at in sorted(oldest)]


def added_units(index: Index, earlier: Index) -> list[range]:
    """The units of the files that only `index` has."""
    entries, added, unit = earlier.entries(), [], 0
    awaited = next(entries, None)
    for entry in index.entries():
        if awaited and awaited[:4] == entry[:4]:
            awaited = next(entries, None)
        else:
            added.append(range(unit, unit + entry.units))
        unit += entry.units
    if awaited:
        raise changed_file(index.folder.address(awaited.name))
    return added


def marks_of(index: Index, count: int | None) -> Iterable[str]:
    if count is None:
        return (entry.etag for entry in index.entries() if entry.units)
    return [entry.etag for entry, _ in run(index.locate(spread(len(index), count)))]


def spread(length: int, count: int) -> list[int]:
    return [(2 * at + 1) * length // (2 * count) for at in range(count)]


def changed_file(address: str) -> ChangedDataError:
    return ChangedDataError(f"{address} was changed or removed. A run can only take added files")
