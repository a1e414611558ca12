"""What the samples of a data set are: objects, or members of tar shards.

len(samples)             their number
samples.read([7, 42])    reads some of them in one request
samples.fingerprint      changes when they are others, or in another order
"""

from __future__ import annotations

import hashlib
import io
import logging
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import islice
from typing import NamedTuple, Protocol, TypeVar
from zlib import crc32

from strongroom import unchecked_index
from strongroom.batch import Item
from strongroom.client import Client
from strongroom.errors import StaleIndexError
from strongroom.names import Names
from strongroom.shard_index import INDEX, Shard, ShardIndex, add_to_checksum, key_hash, split_name
from strongroom.shard_listing import ShardListing, changed, read_ranges
from strongroom.tar import BLOCK, Kind, Member, members

S = TypeVar("S")
LISTED_PER_REQUEST = 20
"""About so many entries of a listing cost as much as one more request."""

_log = logging.getLogger(__name__)


class Samples(Protocol[S]):
    """What a data set reads."""

    def __len__(self) -> int: ...
    def read(self, indices: Sequence[int]) -> list[S]:
        """These samples, in this order, from one request."""
        ...

    @property
    def fingerprint(self) -> str:
        """Differs if there are other samples or if their order is another."""
        ...


class Object(NamedTuple):
    """An object as a sample."""

    key: str
    body: bytes


class Objects:
    """Every object below a prefix is a sample, in the order of the keys.

    The bucket is listed once, here. `keys` names the objects instead, if you know them already.
    """

    def __init__(
        self,
        bucket: str,
        prefix: str = "",
        *,
        keys: Iterable[str] | None = None,
        client: Client | None = None,
    ) -> None:
        self.bucket = bucket
        self.client = client or Client()
        if keys is None:
            # Some programs make empty objects that stand for folders.
            found = self.client.listing(bucket, prefix)
            keys = (each["Key"] for each in found if each["Size"] or each["Key"][-1] != "/")
        self.keys = Names(keys)
        if not self.keys:
            raise FileNotFoundError(f"s3://{bucket}/{prefix} has no objects")

    def __len__(self) -> int:
        return len(self.keys)

    def read(self, indices: Sequence[int]) -> list[Object]:
        keys = [self.keys[index] for index in indices]
        return list(map(Object, keys, self.client.get(self.bucket, keys)))

    @cached_property
    def fingerprint(self) -> str:
        return _hash(self.keys.text, self.keys.ends.tobytes())


class Shards:
    """The members of tar shards, grouped by their names as webdataset does.

    A sample is a dictionary: `{"__key__": "000042", "jpg": b"…", "cls": b"7"}`. `python -m
    strongroom index s3://BUCKET/PREFIX/` finds the samples once and for all. Without it, every data
    set reads all shards from front to back when it is made.
    """

    def __init__(self, bucket: str, prefix: str = "", *, client: Client | None = None) -> None:
        self.bucket = bucket
        # Shards lie in a folder, with the index.
        self.prefix = prefix = prefix if prefix.endswith("/") or not prefix else prefix + "/"
        self.client = client or Client()
        listing = ShardListing(self.client, bucket, prefix)
        self._listed = len(listing)
        self.index = ShardIndex(listing.shards())
        if not self.index:
            raise FileNotFoundError(f"s3://{bucket}/{prefix} has no tar shards with samples")
        if any(shard.checksum is None for shard in self.index.shards):
            _log.warning(
                "s3://%s/%s%s has no checksums, which makes reading slower. %s",
                bucket,
                prefix,
                INDEX,
                self._write_again,
            )

    def __len__(self) -> int:
        return len(self.index)

    def read(self, indices: Sequence[int]) -> list[dict[str, str | bytes]]:
        places = [self.index[index] for index in indices]
        wanted = [_ranges(*place) for place in places]
        items = [
            Item(self.prefix + shard.name, span)
            for (shard, _), spans in zip(places, wanted, strict=True)
            for span in spans
        ]
        bodies = iter(read_ranges(self.client, self.bucket, items))
        self._check_etags(shard for shard, _ in places if shard.checksum is None)
        return [
            self._sample(shard, number, list(islice(bodies, len(spans))))
            for (shard, number), spans in zip(places, wanted, strict=True)
        ]

    @property
    def fingerprint(self) -> str:
        return self.index.fingerprint

    @property
    def contents(self) -> str:
        """Tells shards apart that have the same fingerprint: they have the same bytes if their
        `contents` have a word in common.
        """
        return self.index.contents

    def _sample(self, shard: Shard, number: int, bodies: list[bytes]) -> dict[str, str | bytes]:
        """The sample in the bytes of its ranges, if it is the one that the index describes."""
        if shard.checksum is None and not unchecked_index.is_whole(shard, number, bodies):
            raise self._wrong_index(shard)
        try:
            key, files = _files(bodies, [extension for extension, _ in shard.apart.of(number)])
        except ValueError:
            raise changed(self.bucket, self.prefix + shard.name) from None
        sample: dict[str, str | bytes] = {"__key__": key}
        checksum = 0
        for extension, file, stored in files:
            checksum = add_to_checksum(checksum, extension, file, crc32(stored))
            sample[extension] = file.sparse.expand(stored) if file.sparse else stored
        is_named = key_hash(key) == shard.key[number]
        if shard.checksum is None:
            if not is_named:
                raise self._wrong_index(shard)
        elif not is_named or checksum != shard.checksum[number]:
            raise changed(self.bucket, self.prefix + shard.name)
        return sample

    def _check_etags(self, shards: Iterable[Shard]) -> None:
        """Without checksums, only the ETag after a read tells that the shard was the same."""
        etags = {self.prefix + shard.name: shard.etag for shard in shards}
        if not etags:
            return
        prefixes = [self.prefix] if self._listed < LISTED_PER_REQUEST * len(etags) else list(etags)
        listings = self.client.threads.map(
            lambda prefix: list(self.client.listing(self.bucket, prefix)), prefixes
        )
        found = {entry["Key"]: entry["ETag"] for listing in listings for entry in listing}
        for key, etag in etags.items():
            if found.get(key) != etag:
                raise changed(self.bucket, key)

    def _wrong_index(self, shard: Shard) -> StaleIndexError:
        return StaleIndexError(
            f"s3://{self.bucket}/{self.prefix}{shard.name} has links, sparse files or other "
            f"members that an earlier release indexed wrongly. {self._write_again}"
        )

    @property
    def _write_again(self) -> str:
        return f"Write the index again: python -m strongroom index s3://{self.bucket}/{self.prefix}"


def _ranges(shard: Shard, number: int) -> list[tuple[int, int]]:
    """Offset and length of what is read for a sample."""
    if shard.checksum is None:
        return unchecked_index.ranges(shard, number)
    together = shard.begin[number] * BLOCK, shard.blocks[number] * BLOCK
    return [together, *(span for _, span in shard.apart.of(number))]


def _files(bodies: list[bytes], apart: list[str]) -> tuple[str, list[tuple[str, Member, bytes]]]:
    """The key of a sample, and its files with their extensions and their bytes in the tar.

    The first body has the members that follow each other. The next ones have a file each, for the
    extensions in `apart`.
    """
    keys, files = [], []
    for member in _members(bodies[0]):
        key, extension = split_name(member.name)
        if extension and member.kind is not Kind.FOLDER:
            keys.append(key)
            if member.kind is Kind.FILE:
                files.append((extension, member, bodies[0]))
    for extension, body in zip(apart, bodies[1:], strict=False):
        [member] = _members(body)
        files.append((extension, member, body))
    key, *_ = keys
    return key, [
        (name, file, body[file.data : file.data + file.size]) for name, file, body in files
    ]


def _members(body: bytes) -> Iterator[Member]:
    return members(io.BytesIO(body), len(body), has_end=False)


def _hash(*blocks: bytes | bytearray) -> str:
    digest = hashlib.blake2b(digest_size=16)
    for block in blocks:
        digest.update(block)
    return digest.hexdigest()
