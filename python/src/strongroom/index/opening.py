"""Finds the index of a data set, and checks it against the folder as far as that is cheap.

A folder may have millions of shards and a thousand readers. So each reader lists only its first
page, and what follows the last indexed shard. Other shards are checked when they are read, by their
ETag.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from itertools import chain, islice

from botocore.exceptions import ClientError

from strongroom.batch import Missing
from strongroom.client import Client
from strongroom.index.build import (
    catalog_name,
    in_memory,
    listed,
    refuse_compressed,
    warn_of_other_files,
)
from strongroom.index.kind import Folder, Kind, Listed, table_name
from strongroom.index.lookup import Index
from strongroom.outage import error_code, status
from strongroom.reads import Origin, run

PAGE = 1000
"""Entries in a page of a listing."""
AFTER_LAST = 16
HEAD_BYTES = 16 << 10

_log = logging.getLogger(__name__)


def as_folder(prefix: str) -> str:
    return prefix if prefix.endswith("/") or not prefix else prefix + "/"


def open_index(
    kind: Kind, bucket: str, prefix: str, client: Client | None, *, use_stored: bool = True
) -> Index:
    """The stored index of a folder, or else one in memory. `prefix` may also name one shard."""
    if "/" in bucket or not isinstance(prefix, str):
        raise ValueError(
            f'{bucket!r}, {prefix!r}: pass a bucket and one prefix, such as "corpus", "web/"'
        )
    origin = Origin(bucket, client)
    parent, slash, name = prefix.rpartition("/")
    if kind.is_shard(Listed(name, "", 0)):
        folder = Folder(origin, parent + slash)
        own = _files_of_shard(kind, folder, name)
        # Spark names its folders like files.
        if any(each.name == name for each in own):
            return index_in_memory(kind, folder, iter(own))
    folder = Folder(origin, as_folder(prefix))
    index, listing = stored_index(kind, folder, use_stored=use_stored)
    return index if index is not None else index_in_memory(kind, folder, listing)


def index_in_memory(kind: Kind, folder: Folder, listing: Iterator[Listed]) -> Index:
    return Index(kind, folder, *in_memory(kind, folder, listing))


def stored_index(
    kind: Kind, folder: Folder, *, use_stored: bool = True
) -> tuple[Index | None, Iterator[Listed]]:
    """The stored index if it has the folder's shards, and the folder's listing, which is lazy."""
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
    may_exist = len(page) == PAGE or any(each.name == catalog_name(kind) for each in page)
    index = _catalog(kind, folder) if may_exist else None
    if index is not None and (difference := _difference(kind, index, page)):
        stale = index.stale(difference)
        if len(page) == PAGE:
            raise stale
        _log.warning("%s. Until then, each process indexes the folder itself", stale)
        index = None
    if index is not None and kind.suffixes and len(page) < PAGE:
        found = {each.name: each for each in page}
        refuse_compressed(kind, folder, found)
        warn_of_other_files(kind, folder, found)
    return index, chain(page, rest)


def _files_of_shard(kind: Kind, folder: Folder, name: str) -> list[Listed]:
    """A shard, its table and its companion, as far as they exist."""
    origin, prefix = folder
    names = list(filter(None, [name, table_name(name), kind.companion(name)]))
    starts = name.rpartition(".")[0], table_name(name)
    near = (origin.client.listing(origin.bucket, prefix + each) for each in starts)
    try:
        return [each for each in listed(folder, chain.from_iterable(near)) if each.name in names]
    except ClientError as error:
        if error_code(error) != "AccessDenied":
            raise
    found = []
    for each in names:
        try:
            head = origin.client.call("head_object", Bucket=origin.bucket, Key=prefix + each)
            headers = head["ResponseMetadata"]["HTTPHeaders"]
            etag = headers.get("x-strongroom-first-etag", head["ETag"])
            found.append(Listed(each, etag.strip('"'), head["ContentLength"]))
        except ClientError as error:
            # S3 tells only those who may list that an object does not exist.
            if status(error) not in (403, 404):
                raise
    return found


def _catalog(kind: Kind, folder: Folder) -> Index | None:
    item = folder.origin.item(folder.prefix + catalog_name(kind), (0, HEAD_BYTES))
    [start] = run(folder.origin.find([item]))
    if isinstance(start, Missing) and start.code != "InvalidRange":
        return None
    index = Index(kind, folder, b"" if isinstance(start, Missing) else start)
    # The root lies at the end, so this notices a catalog that is cut short.
    run(index.first_entries(1))
    return index


def _difference(kind: Kind, index: Index, page: list[Listed]) -> str | None:
    """Names a shard that was added or removed. One that was replaced is an error."""
    folder, is_whole = index.folder, len(page) < PAGE
    found = {each.name: each for each in page}
    shards = kind.shards(found)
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
        return f"{folder.address(removed[0])} is in the index, but does not exist"
    added = list(shards) or ([] if is_whole else _after_last(kind, index))
    return f"{folder.address(added[0])} is not in the index" if added else None


def _after_last(kind: Kind, index: Index) -> list[str]:
    origin, prefix = index.folder
    page = origin.client.call(
        "list_objects_v2",
        Bucket=origin.bucket,
        Prefix=prefix,
        StartAfter=prefix + index.head.last,
        MaxKeys=AFTER_LAST,
    )
    found = listed(index.folder, page.get("Contents", ()))
    return [each.name for each in found if kind.is_shard(each)]
