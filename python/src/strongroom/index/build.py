"""Makes the index of a folder: to be stored, or for one data set in memory.

A shard is read only if it has no table that is whole and bound to its ETag. Tables are stored
before the catalog, so a run that was interrupted loses little, and readers see no half index.
"""

from __future__ import annotations

import io
import logging
import re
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
    SUFFIX,
    Entry,
    Folder,
    Identity,
    Kind,
    Listed,
    is_hidden,
    table_name,
)
from strongroom.reads import run
from strongroom.shard_index import INDEX
from strongroom.upload import Upload

READERS = 4
COMPRESSED = re.compile(r"\.(gz|gzip|bz2?|xz|zstd?|lz[4o]?|lzma|br|sz|z|zip)\Z", re.IGNORECASE)
COMPRESSED_TAR = re.compile(r"\.t(ar|gz|az|bz2?|b2|xz|zst|lz|z2?)\Z", re.IGNORECASE)
NOTICED_SHARE = 0.1
"""Other files with less than this part of the shards' bytes are taken for notes about them."""

_log = logging.getLogger(__name__)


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


def write_index(kind: Kind, folder: Folder, listing: Iterable[Listed]) -> Head:
    """Stores the tables that are missing or outdated, and then the catalog."""
    return store_catalog(kind, folder, _indexed(kind, folder, listing, is_kept=True))


def store_catalog(kind: Kind, folder: Folder, shards: Iterable[Indexed]) -> Head:
    with tempfile.TemporaryFile() as nodes:
        head = _catalog(kind, folder, shards, nodes)
        nodes.seek(0)
        _store(folder, catalog_name(kind), encode_head(head), nodes)
    return head


def in_memory(
    kind: Kind, folder: Folder, listing: Iterable[Listed]
) -> tuple[bytes, dict[str, bytes]]:
    """The catalog, and the tables that are not stored, by the names of their shards."""
    shards, nodes = list(_indexed(kind, folder, listing, is_kept=False)), io.BytesIO()
    head = _catalog(kind, folder, shards, nodes)
    tables = {shard.entry.name: shard.table for shard in shards if shard.table}
    return encode_head(head) + nodes.getvalue(), tables


def refuse_compressed(kind: Kind, folder: Folder, found: dict[str, Listed]) -> None:
    """Their samples would be missing, unless each has its decompressed form beside it."""
    for name, each in found.items():
        plain = _plain(name)
        is_compressed = plain.lower() != name.lower()
        is_lost = is_compressed and plain not in found and not kind.is_shard(each)
        if is_lost and kind.is_shard(each._replace(name=plain)):
            raise ValueError(
                f"{folder.address(name)} is compressed, so no sample can be read by itself. "
                f"Upload it decompressed as {folder.address(plain)}, or move it elsewhere"
            )


def warn_of_other_files(kind: Kind, folder: Folder, found: dict[str, Listed]) -> None:
    """Names what may be data and is left out, and what is read although it is hidden."""
    shards = kind.shards(found)
    if hidden := next(filter(is_hidden, shards), None):
        _log.warning("%s is read, although it is hidden", folder.address(hidden))
    known = {*shards, *map(kind.companion, shards), INDEX}
    others = [
        each
        for name, each in found.items()
        if not (is_hidden(name) or name.endswith(SUFFIX) or name in known or _plain(name) in known)
    ]
    noticed = NOTICED_SHARE * sum(each.size for each in shards.values())
    if shards and sum(each.size for each in others) > noticed:
        largest = folder.address(max(others, key=lambda each: each.size).name)
        text = "only %s are read. Left out: %d other files, such as %s"
        _log.warning(text, kind.description, len(others), largest)


def _plain(name: str) -> str:
    return COMPRESSED_TAR.sub(".tar", COMPRESSED.sub("", name))


def _catalog(kind: Kind, folder: Folder, shards: Iterable[Indexed], nodes: IO[bytes]) -> Head:
    tree, identity = TreeWriter(nodes), Identity()
    count, last = 0, ""
    for entry, summary, _ in shards:
        tree.add(entry)
        count, last = count + 1, entry.name
        if entry.units:
            identity.etags.update(f'"{entry.etag}" {entry.companion}'.encode())
            kind.identify(identity, entry, summary)
    root = tree.finish()
    if not root.units:
        raise FileNotFoundError(f"{folder.address('')} has no {kind.description}")
    words = [identity.etags, identity.bytes] if kind.has_checksums else [identity.etags]
    contents = " ".join(word.hexdigest() for word in words)
    return Head(kind.name, count, last, kind.fingerprint(identity), contents, kind.facts(), root)


def _indexed(
    kind: Kind, folder: Folder, listing: Iterable[Listed], is_kept: bool
) -> Iterator[Indexed]:
    if not kind.suffixes:
        # Each object is a sample, and there may be more of them than fit into memory.
        yield from (Indexed(Entry(*each, units=1)) for each in listing if kind.is_shard(each))
        return
    found = {each.name: each for each in listing}
    kind.check_folder(folder, found)
    refuse_compressed(kind, folder, found)
    warn_of_other_files(kind, folder, found)
    shards = kind.shards(found).values()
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
    _store(folder, name, encoded, io.BytesIO())
    return Indexed(entry, scan.summary)


def _store(folder: Folder, name: str, first: bytes, rest: IO[bytes]) -> None:
    upload = Upload(folder.origin.client, folder.origin.bucket, folder.prefix + name)
    try:
        upload.write(first)
        shutil.copyfileobj(rest, upload)
        upload.finish()
    except BaseException:
        upload.abort()
        raise
