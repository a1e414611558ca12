"""Tar shards with a `shards.jsonl`, the index of earlier releases. Each process reads all of it.

Shards that have changed since it was written, or are not in it, are read from front to back.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import islice

from strongroom import unchecked_index
from strongroom.call import erased_error
from strongroom.errors import ErasedError, StaleIndexError
from strongroom.index.build import READERS
from strongroom.index.kind import Folder, Listed
from strongroom.reads import Reads, changed
from strongroom.shard_index import INDEX, Shard, ShardIndex, key_hash, parse_index
from strongroom.shard_scan import scan
from strongroom.source import Undecodable
from strongroom.tar import BLOCK
from strongroom.tar_sample import Sample, has_filler, tar_sample

LISTED_PER_REQUEST = 20
"""About so many entries of a listing cost as much as one more request."""

_log = logging.getLogger(__name__)


class ListedShards:
    def __init__(self, folder: Folder, found: dict[str, Listed]) -> None:
        self._origin, self.prefix = folder
        self.bucket, self.client = self._origin.bucket, self._origin.client
        self._listed = len(found)
        self.index = ShardIndex(_shards(folder, found))
        if not self.index:
            raise FileNotFoundError(f"{folder.address('')} has no tar shards with samples")
        if any(shard.checksum is None for shard in self.index.shards):
            text = "%s has no checksums, which makes reading slower. %s"
            _log.warning(text, folder.address(INDEX), self._write_again)

    def reads(self, indices: Sequence[int]) -> Reads[list[Sample | Undecodable]]:
        places = [self.index[index] for index in indices]
        wanted = [_ranges(*place) for place in places]
        items = [
            self._origin.item(self.prefix + shard.name, span)
            for (shard, _), spans in zip(places, wanted, strict=True)
            for span in spans
        ]
        bodies = iter((yield from self._origin.read_unless_erased(items)))
        self._check_etags(shard for shard, _ in places if shard.checksum is None)
        return [
            self._unless_erased(shard, number, list(islice(bodies, len(spans))))
            for (shard, number), spans in zip(places, wanted, strict=True)
        ]

    def _unless_erased(
        self, shard: Shard, number: int, found: list[bytes | ErasedError]
    ) -> Sample | Undecodable:
        bodies = [b"" if isinstance(body, ErasedError) else body for body in found]
        span = shard.begin[number] * BLOCK, shard.blocks[number] * BLOCK
        if shard.checksum is None:
            # The other ranges are of its neighbours, and the first one may begin before the sample.
            at = span[0] - unchecked_index.ranges(shard, number)[0][0]
            if bodies[0] and not has_filler([bodies[0][at : at + span[1]]]):
                return self._sample(shard, number, bodies)
        elif all(bodies):
            try:
                return self._sample(shard, number, bodies)
            except StaleIndexError:
                if not has_filler(bodies):
                    raise
        item = self._origin.item(self.prefix + shard.name, span)
        return Undecodable(erased_error(self.bucket, item))

    def _sample(self, shard: Shard, number: int, bodies: list[bytes]) -> Sample:
        """The sample in the bytes of its ranges, if it is the one that the index describes."""
        if shard.checksum is None and not unchecked_index.is_whole(shard, number, bodies):
            raise self._wrong_index(shard)
        try:
            key, checksum, sample = tar_sample(bodies, [name for name, _ in shard.apart.of(number)])
        except ValueError:
            raise changed(self.bucket, self.prefix + shard.name) from None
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
            if found.get(key, "").strip('"') != etag.strip('"'):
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


def _shards(folder: Folder, found: dict[str, Listed]) -> Iterator[Shard]:
    lines = parse_index(folder.open(found[INDEX], is_bound=False), folder.address(INDEX))
    known = {shard.name: shard for shard in lines}

    def find(listed: Listed) -> Shard:
        # Saved states have a hash of the ETags with their quotes.
        name, etag, size = listed.name, f'"{listed.etag}"', listed.size
        if name in known and known[name].etag.strip('"') == listed.etag:
            shard = known[name]._replace(etag=etag, size=size)
            if shard.checksum is not None or unchecked_index.is_usable(shard):
                return shard
        try:
            return scan(folder.open(listed, is_bound=False), name, etag, size).shard
        except StaleIndexError:
            raise
        except ValueError as error:
            raise ValueError(f"{folder.address(name)}: {error}") from None

    shards = (each for name, each in found.items() if name.lower().endswith(".tar"))
    with ThreadPoolExecutor(READERS, "strongroom-index") as readers:
        yield from readers.map(find, shards)
