"""Makes the index of a folder: to be stored, or for one data set in memory.

A shard is read only if it has no table that is whole and bound to its ETag. Tables are stored
before the catalog, so a run that was interrupted loses little, and readers see no half index.
"""

from __future__ import annotations

import copy
import io
import shutil
import tempfile
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import IO, Any, NamedTuple

from strongroom.ahead import in_order
from strongroom.errors import StaleIndexError
from strongroom.index import table
from strongroom.index.catalog import Head, TreeWriter, encode_head
from strongroom.index.kind import (
    Entry,
    Folder,
    Identity,
    Kind,
    Listed,
    table_name,
)
from strongroom.index.other_files import check_files
from strongroom.index.survey import NESTED, Survey
from strongroom.reads import run
from strongroom.upload import Upload

READERS = 4
CATALOG_IN_MEMORY = 64 << 20
"""Bytes. Only the keys of about a million shards or more go to a temporary file."""


class Indexed(NamedTuple):
    entry: Entry
    summary: bytes = b""
    table: bytes = b""
    """If it is not stored."""


def listed(folder: Folder, found: Iterable[dict[str, Any]]) -> Iterator[Listed]:
    """The entries of a listing of S3."""
    skipped = len(folder.prefix)
    return (Listed(each["Key"][skipped:], each["ETag"].strip('"'), each["Size"]) for each in found)


def catalog_name(kind: Kind) -> str:
    return table_name(kind.name)


def kept_name(kind: Kind, word: str) -> str:
    """Of an earlier catalog, by `Index.word`."""
    return table_name(f"{kind.name}.{word}")


def write_index(kind: Kind, folder: Folder, listing: Iterable[Listed]) -> Head:
    """Stores the tables that are missing or outdated, and then the catalog."""
    return store_catalog(kind, folder, indexed(kind, folder, listing, is_kept=True))


def store_catalog(kind: Kind, folder: Folder, shards: Iterable[Indexed]) -> Head:
    with tempfile.SpooledTemporaryFile(CATALOG_IN_MEMORY) as nodes:
        head = _catalog(kind, folder, shards, nodes)
        nodes.seek(0)
        store(folder, catalog_name(kind), encode_head(head), nodes)
    return head


def in_memory(
    kind: Kind, folder: Folder, found: Iterable[Indexed]
) -> tuple[bytes, dict[str, bytes]]:
    """The catalog, and the tables that are not stored, by the names of their shards."""
    shards, nodes = list(found), io.BytesIO()
    head = _catalog(copy.deepcopy(kind), folder, shards, nodes)
    tables = {shard.entry.name: shard.table for shard in shards if shard.table}
    return encode_head(head) + nodes.getvalue(), tables


def of_entries(kind: Kind, folder: Folder, entries: Iterable[Entry]) -> bytes:
    """The catalog of shards whose tables are not read. It has no checksums of their bytes."""
    kind, nodes = copy.deepcopy(kind), io.BytesIO()
    kind.has_checksums = False
    return encode_head(_catalog(kind, folder, map(Indexed, entries), nodes)) + nodes.getvalue()


def _catalog(kind: Kind, folder: Folder, shards: Iterable[Indexed], nodes: IO[bytes]) -> Head:
    tree, identity, survey = TreeWriter(nodes), Identity(), Survey(kind)
    count, last = 0, ""
    for entry, summary, _ in shards:
        tree.add(entry)
        survey.add(entry.name)
        count, last = count + 1, entry.name
        if entry.units:
            identity.etags.update(f'"{entry.etag}" {entry.companion}'.encode())
            kind.identify(identity, entry, summary)
    root = tree.finish()
    if not root.units:
        raise FileNotFoundError(f"{folder.address('')} has no {kind.description}")
    words = [identity.etags, identity.bytes] if kind.has_checksums else [identity.etags]
    contents = " ".join(word.hexdigest() for word in words)
    facts = kind.facts() | {"telling": survey.telling_names}
    if not kind.suffixes:
        facts[NESTED] = True
    if absent := next(survey.absent(), None):
        facts["absent"] = absent
    return Head(kind.name, count, last, kind.fingerprint(identity), contents, facts, root)


def indexed(
    kind: Kind, folder: Folder, listing: Iterable[Listed], is_kept: bool
) -> Iterator[Indexed]:
    """All shards of a folder."""
    if not kind.suffixes:
        # Each object is a sample, and there may be more of them than fit into memory.
        yield from (Indexed(Entry(*each, units=1)) for each in listing if kind.is_shard(each))
        return
    found = {each.name: each for each in listing}
    yield from scanned(kind, folder, shards_of_folder(kind, folder, found).values(), found, is_kept)


def shards_of_folder(kind: Kind, folder: Folder, found: dict[str, Listed]) -> dict[str, Listed]:
    kind.check_folder(folder, found)
    shards = kind.shards(found)
    if kind.suffixes:
        check_files(kind, folder, found, shards)
    return shards


def scanned(
    kind: Kind, folder: Folder, shards: Iterable[Listed], found: dict[str, Listed], is_kept: bool
) -> Iterator[Indexed]:
    """These shards. `found` has their tables and companions."""
    if not kind.suffixes:
        yield from (Indexed(Entry(*each, units=1)) for each in shards)
        return
    tasks = (partial(_index_shard, kind, folder, shard, found, is_kept) for shard in shards)
    with ThreadPoolExecutor(READERS, "strongroom-index") as readers:
        yield from in_order(readers, tasks, 2 * READERS)


def _index_shard(
    kind: Kind, folder: Folder, shard: Listed, found: dict[str, Listed], is_kept: bool
) -> Indexed:
    origin, name = folder.origin, table_name(shard.name)
    companion = found.get(kind.companion(shard.name) or "")
    companion_etag = companion.etag if companion else ""
    secret = b""
    if kind.has_tables and (is_kept or name in found):
        secret = table.secret_of(shard, folder.piece(shard, 0, table.SECRET_FROM))
    if secret and name in found:
        [stored] = run(origin.find([origin.item(folder.prefix + name)]))
        if isinstance(stored, bytes) and (
            known := table.decode(stored, shard, kind.name, companion_etag, secret)
        ):
            return Indexed(*known)
    try:
        scan = kind.scan(folder, shard, companion, is_kept)
    except StaleIndexError:
        raise
    except ValueError as error:
        raise ValueError(f"{folder.address(shard.name)}: {error}") from None
    rows = len(scan.rows) // table.ROW_BYTES
    entry = Entry(*shard, scan.units, rows, companion_etag, scan.details)
    if not rows and scan.members is None:
        return Indexed(entry, scan.summary)
    encoded = table.encode(shard, scan, kind.name, companion_etag, secret)
    if not is_kept:
        return Indexed(entry, scan.summary, encoded)
    store(folder, name, encoded, io.BytesIO())
    return Indexed(entry, scan.summary)


def store(folder: Folder, name: str, first: bytes, rest: IO[bytes]) -> None:
    upload = Upload(folder.origin.client, folder.origin.bucket, folder.prefix + name)
    try:
        upload.write(first)
        shutil.copyfileobj(rest, upload)
        upload.finish()
    except BaseException:
        upload.abort()
        raise
