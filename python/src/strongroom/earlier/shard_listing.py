"""Tar shards with a `shards.jsonl`. Each process reads all of it. A line is a `Shard`:

    {"shard":"000007.tar","etag":"…","begin":[0,21,…],"blocks":[21,30,…],"key":[3052450511,…],
     "checksum":[771566984,…],"apart":[[1,"cls",2,2],…]}

Shards that have changed since it was written, or are not in it, are read from front to back.

Lines of the first release are unchecked: they have neither `checksum` nor `apart`. That release
passed over links, sparse files of GNU tar and whatever followed the end of a tar. It took other
sparse files for samples of their own, and made several samples of one whose members lay apart. To
find that out beforehand, each process would have to read all shards. So a line is used if its
numbers look right, and each sample is read with its surroundings, which show what was passed over.
"""

from __future__ import annotations

import hashlib
import io
import json
import logging
from array import array
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import accumulate, islice

from strongroom import tar
from strongroom.call import erased_error
from strongroom.earlier import INDEX
from strongroom.errors import ErasedError, StaleIndexError
from strongroom.guard import Guard
from strongroom.index.build import READERS
from strongroom.index.kind import Folder, Kind, Listed
from strongroom.index.opening import guard_of
from strongroom.index.other_files import refuse_compressed
from strongroom.index.survey import Survey
from strongroom.reads import Reads, changed
from strongroom.shard_index import Apart, Shard, key_hash, split_name
from strongroom.shard_scan import scan
from strongroom.source import Undecodable
from strongroom.tar import BLOCK
from strongroom.tar_sample import Sample, has_filler, tar_sample
from strongroom.tar_tree import plain_name

LISTED_PER_REQUEST = 20
"""About so many entries of a listing cost as much as one more request."""
MOST_BETWEEN = 1 << 20
"""Bytes between two samples that are read with both."""
HEADER_BYTES = 4 * BLOCK
"""Of a neighbour: enough for the pax header of a sparse file."""

_log = logging.getLogger(__name__)


class ListedShards:
    guard: Guard | None = None

    def __init__(
        self, kind: Kind, folder: Folder, found: dict[str, Listed], stale: ValueError | None
    ) -> None:
        refuse_compressed(kind, folder, found)
        self._origin, self.prefix = folder
        self.bucket, self.client = self._origin.bucket, self._origin.client
        self._listed = len(found)
        self.index = ShardIndex(_shards(folder, found))
        if not self.index:
            raise FileNotFoundError(f"{folder.address('')} has no tar shards with samples")
        if any(shard.checksum is None for shard in self.index.shards):
            text = "%s has no checksums, which makes reading slower. %s"
            _log.warning(text, folder.address(INDEX), self._write_again)
        survey = Survey(kind, kind.shards(found))
        refusal = stale or survey.refusal(folder, absent=next(survey.absent(), ""))
        self.guard = guard_of(kind, folder, refusal)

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
            at = span[0] - _ranges(shard, number)[0][0]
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
        if shard.checksum is None and not _is_whole(shard, number, bodies):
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


class ShardIndex:
    """The places of all samples, in 16 bytes each, since every worker has them."""

    def __init__(self, shards: Iterable[Shard]) -> None:
        self.shards = [shard for shard in shards if shard.key]
        self._ends = list(accumulate(len(shard.key) for shard in self.shards))
        """Of each shard, the number of samples up to its last one."""

    def __len__(self) -> int:
        return self._ends[-1] if self._ends else 0

    def __getitem__(self, sample: int) -> tuple[Shard, int]:
        """The shard of a sample, and the number of the sample in it."""
        sample = range(len(self))[sample]
        number = bisect_right(self._ends, sample)
        shard = self.shards[number]
        return shard, sample - self._ends[number] + len(shard.key)

    def identity(self) -> tuple[int, str, str]:
        """Length, fingerprint and contents. Saved states have them, so they must stay as they are.

        The contents are a word for the ETags, which may change when shards are copied, and one for
        the checksums, which appear when an index is written again.
        """
        places, etags, checksums = (hashlib.blake2b(digest_size=16) for _ in range(3))
        for shard in self.shards:
            places.update(f"{shard.name} {len(shard.begin)} ".encode())
            for numbers in (shard.begin, shard.blocks, shard.key):
                places.update(numbers.tobytes())
            etags.update(f"{shard.etag} ".encode())
            checksums.update(shard.checksum or b"")
        is_checked = all(shard.checksum is not None for shard in self.shards)
        contents = etags.hexdigest() + (f" {checksums.hexdigest()}" if is_checked else "")
        return len(self), places.hexdigest(), contents


def _ranges(shard: Shard, sample: int) -> list[tuple[int, int]]:
    """Offset and length of what is read for a sample. An unchecked one is read with all that lies
    between it and its neighbours, and then with the first headers of each neighbour.
    """
    if shard.checksum is not None:
        together = shard.begin[sample] * BLOCK, shard.blocks[sample] * BLOCK
        return [together, *(span for _, span in shard.apart.of(sample))]
    begin = (shard.begin[sample - 1] + shard.blocks[sample - 1]) * BLOCK if sample else 0
    end = shard.size if sample == len(shard.key) - 1 else shard.begin[sample + 1] * BLOCK
    neighbours = (each for each in (sample - 1, sample + 1) if 0 <= each < len(shard.key))
    return [(begin, end - begin)] + [
        (shard.begin[each] * BLOCK, min(HEADER_BYTES, shard.blocks[each] * BLOCK))
        for each in neighbours
    ]


def _shards(folder: Folder, found: dict[str, Listed]) -> Iterator[Shard]:
    lines = _parse(folder.open(found[INDEX], is_bound=False), folder.address(INDEX))
    known = {shard.name: shard for shard in lines}

    def find(listed: Listed) -> Shard:
        # Saved states have a hash of the ETags with their quotes.
        name, etag, size = listed.name, f'"{listed.etag}"', listed.size
        if name in known and known[name].etag.strip('"') == listed.etag:
            shard = known[name]._replace(etag=etag, size=size)
            if shard.checksum is not None or _is_usable(shard):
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


def _parse(lines: Iterable[bytes], address: str) -> Iterator[Shard]:
    for number, line in enumerate(lines, 1):
        try:
            found = json.loads(line)
            begin, blocks, key = (array("I", found[name]) for name in ("begin", "blocks", "key"))
            checksum = array("I", found["checksum"]) if "checksum" in found else None
            if any(it is not None and len(it) != len(key) for it in (begin, blocks, checksum)):
                raise ValueError("the lists differ in length")
            apart = Apart(found.get("apart", ()))
            yield Shard(found["shard"], found["etag"], begin, blocks, key, checksum, apart)
        except (ValueError, KeyError, TypeError, OverflowError) as error:
            raise ValueError(
                f"{address}, line {number}: {error!r}. Delete the index and write it again"
            ) from None


def _is_usable(shard: Shard) -> bool:
    """Whether an unchecked line shows no sign of a fault. Otherwise its shard is read again."""
    if not shard.key or len(set(shard.key)) < len(shard.key):
        return False
    end = 0
    for begin, blocks in zip(shard.begin, shard.blocks, strict=True):
        if begin * BLOCK - end > MOST_BETWEEN:
            return False
        end = (begin + blocks) * BLOCK
    return BLOCK <= shard.size - end <= MOST_BETWEEN


def _is_whole(shard: Shard, sample: int, bodies: list[bytes]) -> bool:
    """Whether the `_ranges` of an unchecked line have only ordinary files of one sample."""
    body, *neighbours = bodies
    try:
        found = list(tar.members(io.BytesIO(body), len(body), has_end=sample == len(shard.key) - 1))
    except ValueError:
        return False
    keys = set()
    for member in found:
        key, extension = split_name(member.name)
        if extension and member.kind is not tar.Kind.FOLDER:
            if member.kind is not tar.Kind.FILE or member.sparse:
                return False
            keys.add(plain_name(key))
    return len(keys) == 1 and not any(b" GNU.sparse." in headers for headers in neighbours)
