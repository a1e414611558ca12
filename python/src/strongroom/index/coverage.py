"""Whether a stored index has the files of its folder.

A folder may have a billion objects and thousands of readers, and no store says cheaply what was
added to it. So the readers of a large folder share one listing of it. Its keys are cut into
stretches of about a page, each stretch belongs to one sample, and whoever reads that sample
compares the stretch. No epoch ends before all stretches are compared, however ranks share the
samples. The ETag of a shard is checked when it is read.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from strongroom.index.build import listed
from strongroom.index.kind import SUFFIX, Kind, Listed
from strongroom.index.lookup import Index
from strongroom.reads import run

STRETCH = 900
"""Shards in a stretch, on average. A page has room for them and a few other files."""
AFTER_LAST = 16


class Difference(NamedTuple):
    """The first file of each sort, as a message."""

    changed: str = ""
    removed: str = ""
    added: str = ""


def difference(kind: Kind, index: Index, page: list[Listed], is_whole: bool) -> Difference:
    """In the beginning of a listing, and after the last indexed shard."""
    address, own = index.folder.address, index.kind
    found = {each.name: each for each in page}
    shards = own.shards(found) if is_whole else _shards_of_part(own, found, [index.head.last])
    removed = ""
    for entry in run(index.first_entries(len(shards) + 1)):
        if (shard := shards.pop(entry.name, None)) is None:
            removed = removed or (entry.name if is_whole or entry.name < page[-1].name else "")
            continue
        name = own.companion(entry.name) or ""
        companion = found[name].etag if name in found else "" if is_whole else entry.companion
        if (shard.etag, shard.size) != (entry.etag, entry.size):
            return Difference(f"{address(entry.name)} has changed since it was indexed")
        if companion != entry.companion:
            return Difference(f"{address(name)} has changed since {entry.name} was indexed")
    if removed:
        return Difference(removed=f"{address(removed)} is in the index, but does not exist")
    added = next((name for name, each in shards.items() if kind.is_shard(each)), "")
    added = added or ("" if is_whole else _after_last(kind, index, found))
    return Difference(added=added and _lacks(index, added))


class Comparison:
    """For `Guard`. A file that is younger than the source is none of its files."""

    def __init__(self, kind: Kind, index: Index, *, may_list: bool) -> None:
        self._kind, self._index, self._opened = kind, index, time.time()
        self._stretches = -(-index.head.shards // STRETCH) if may_list else 0
        self._compared: set[int] = set()

    def __call__(self, indices: Sequence[int], length: int) -> None:
        count = self._stretches
        for index in indices:
            at = int(index) % length * count
            for stretch in range(-(-at // length), -(-(at + count) // length)):
                if stretch not in self._compared:
                    self._compare(stretch)
                    self._compared.add(stretch)

    def _compare(self, stretch: int) -> None:
        """It follows the shard with its first unit, and ends with that of the next stretch."""
        index, count = self._index, self._stretches
        first, last = (min(len(index) * it // count, len(index)) for it in (stretch, stretch + 1))
        names = [entry.name for entry in run(index.entries_around(first, last))]
        (after, _), (end, _) = run(index.locate([first, min(last, len(index) - 1)]))
        files = self._files(after.name if stretch else "", end.name if last < len(index) else None)
        older = (each for each in files if each["LastModified"].timestamp() <= self._opened)
        found = {each.name: each for each in listed(index.folder, older)}
        shards = _shards_of_part(self._kind, found, [*names, index.head.last])
        if added := shards.keys() - names:
            raise index.stale(_lacks(index, min(added)))

    def _files(self, after: str, end: str | None) -> Iterator[dict[str, Any]]:
        prefix = self._index.folder.prefix
        while True:
            page = _page(self._index, after)
            for each in page.get("Contents", ()):
                after = each["Key"][len(prefix) :]
                if end is not None and after > end:
                    return
                yield each
            if not page.get("IsTruncated"):
                return


def _lacks(index: Index, name: str) -> str:
    return f"{index.folder.address(name)} is not in the index"


def _shards_of_part(
    kind: Kind, found: dict[str, Listed], known: Iterable[str]
) -> dict[str, Listed]:
    """Which files count can depend on what else the folder has. Known shards stand for that."""
    shards = kind.shards({name: Listed(name, "", 1) for name in known} | found)
    return {name: each for name, each in shards.items() if name in found}


def _after_last(kind: Kind, index: Index, first: dict[str, Listed]) -> str:
    """A shard that follows the last indexed one."""
    after, most = index.head.last, AFTER_LAST
    while True:
        page = _page(index, after, most)
        found = {each.name: each for each in listed(index.folder, page.get("Contents", ()))}
        shards = _shards_of_part(kind, first | found, [index.head.last])
        if added := [it for it in shards if it in found]:
            return added[0]
        if not page.get("IsTruncated") or not found:
            return ""
        after = max(found)
        parent, slash, name = after.rpartition("/")
        if name.startswith("_") and name.endswith(SUFFIX):
            # There may be a table for each shard.
            after = f"{parent}{slash}_\U0010ffff"
        else:
            most = 1000


def _page(index: Index, after: str, most: int = 1000) -> Any:
    origin, prefix = index.folder
    start = {"StartAfter": prefix + after} if after else {}
    return origin.client.call(
        "list_objects_v2", Bucket=origin.bucket, Prefix=prefix, MaxKeys=most, **start
    )
