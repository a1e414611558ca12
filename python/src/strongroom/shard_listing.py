"""The tar shards below a prefix: from their index where it is current, else from the shards."""

from __future__ import annotations

import io
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from strongroom import unchecked_index
from strongroom.batch import Item
from strongroom.client import Client
from strongroom.errors import MissingItemError, StaleIndexError
from strongroom.shard_index import INDEX, Shard, parse_index
from strongroom.shard_scan import scan

READERS = 4
PIECE_BYTES = 8 << 20
COMPRESSED = re.compile(
    r"\.(tar\.(gz|gzip|bz2?|xz|zstd?|lz[4o]?|lzma|br|sz|z|zip)|t(gz|az|bz2?|b2|xz|zst|lz|z2?))\Z",
    re.IGNORECASE,
)


class ShardListing:
    """One listing of the folder that has the shards."""

    def __init__(self, client: Client, bucket: str, prefix: str) -> None:
        self._client, self._bucket, self._prefix = client, bucket, prefix
        self._found = {
            entry["Key"][len(prefix) :]: (entry["ETag"], entry["Size"])
            for entry in client.listing(bucket, prefix)
        }

    def __len__(self) -> int:
        """The number of objects, also of those that are no shards."""
        return len(self._found)

    def shards(self, *, need_checksums: bool = False) -> Iterator[Shard]:
        """All objects `*.tar`. Those that have changed since the index was written, or are not in
        it, are read from front to back.
        """
        self._refuse_compressed()
        known = {}
        if INDEX in self._found:
            lines = parse_index(self._open(INDEX), self._address(INDEX))
            known = {shard.name: shard for shard in lines}

        def find(name: str) -> Shard:
            etag, size = self._found[name]
            if name in known and known[name].etag == etag:
                shard = known[name]._replace(size=size)
                if shard.checksum is not None:
                    return shard
                if not need_checksums and unchecked_index.is_usable(shard):
                    return shard
            try:
                return scan(self._open(name), name, etag, size)
            except StaleIndexError:
                raise
            except ValueError as error:
                raise ValueError(f"{self._address(name)}: {error}") from None

        names = (name for name in self._found if name.lower().endswith(".tar"))
        with ThreadPoolExecutor(READERS, "strongroom-index") as readers:
            yield from readers.map(find, names)

    def _refuse_compressed(self) -> None:
        """Their samples would be missing, unless each has its decompressed form beside it."""
        for name in filter(COMPRESSED.search, self._found):
            plain = COMPRESSED.sub(".tar", name)
            if plain not in self._found:
                raise ValueError(
                    f"{self._address(name)} is compressed, so no sample can be read by itself. "
                    f"Upload it decompressed as {self._address(plain)}, or move it elsewhere"
                )

    def _open(self, name: str) -> io.BufferedReader:
        file = _File(self._client, self._bucket, self._prefix + name, self._found[name][1])
        return io.BufferedReader(file, PIECE_BYTES)

    def _address(self, name: str) -> str:
        return f"s3://{self._bucket}/{self._prefix}{name}"


class _File(io.RawIOBase):
    """An object as a file. Only the pieces that are read are asked for."""

    def __init__(self, client: Client, bucket: str, key: str, size: int) -> None:
        self._client, self._bucket, self._key = client, bucket, key
        self._size = size
        self._at = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        base = {io.SEEK_SET: 0, io.SEEK_CUR: self._at, io.SEEK_END: self._size}[whence]
        self._at = base + offset
        return self._at

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        length = min(len(buffer), max(self._size - self._at, 0))
        if length:
            item = Item(self._key, (self._at, length))
            [buffer[:length]] = read_ranges(self._client, self._bucket, [item])
            self._at += length
        return length


def read_ranges(client: Client, bucket: str, items: list[Item]) -> list[bytes]:
    """Ranges that their objects had when they were listed."""
    try:
        bodies = client.get(bucket, items)
    except MissingItemError as error:
        if error.code == "InvalidRange":
            raise changed(bucket, error.key) from None
        raise
    for item, body in zip(items, bodies, strict=True):
        if item.range and len(body) != item.range[1]:
            raise changed(bucket, item.key)
    return bodies


def changed(bucket: str, key: str) -> StaleIndexError:
    return StaleIndexError(
        f"s3://{bucket}/{key} has changed since this data set was made. Make the data set again, "
        "or read a version of it, in which nothing can change"
    )
