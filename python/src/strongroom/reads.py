"""Reads that take several rounds, and share their requests with others.

A sample may need a page of a catalog, then a row of an index, and then its bytes. Such a read is a
generator: it yields what it wants next, and is sent what was found. So reads can be combined:

    together    the sources of a mixture share each round
    pipeline    the bytes of one batch share a round with the index of the next ones

A round is one request for each client in it. Only `_fetch` does I/O.
"""

from __future__ import annotations

import copy
from collections import deque
from collections.abc import Generator, Hashable, Iterable, Iterator, Sequence
from http import HTTPStatus
from itertools import islice
from typing import Any, Generic, NamedTuple, TypeVar

from botocore.exceptions import ClientError

from strongroom.batch import Item, Missing
from strongroom.call import ERASED, erased_error
from strongroom.client import Client, default_client, missing_error
from strongroom.errors import ErasedError, StaleIndexError
from strongroom.inputs import process
from strongroom.inputs.record import UNVERSIONED
from strongroom.inputs.stored import VERSION, identity_in
from strongroom.outage import error_code

T = TypeVar("T")
Found = list[bytes | Missing]
Reads = Generator[list["Wanted"], list[Found], T]
"""A read whose result is a `T`."""
CHANGED = ("PreconditionFailed", "InvalidRange")
DENIED = "AccessDenied"


class Origin:
    """A bucket, and the client that reads it."""

    _listed: str | None = None
    """A prefix that the job was allowed to list."""

    def __init__(self, bucket: str, client: Client | None, into: Any = None) -> None:
        self.bucket = bucket
        self.client = client or default_client()
        self.into = into
        """Gives the memory for each body, as for `Client.get`."""
        self._note_if_unversioned()

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        self._note_if_unversioned()

    def _note_if_unversioned(self) -> None:
        """The client notes versions. It cannot tell other data from checkpoints."""
        if not VERSION.fullmatch(self.bucket):
            process.note(UNVERSIONED)

    def plain(self) -> Origin:
        """The same, with bodies that are `bytes`."""
        other = copy.copy(self)
        other.into = None
        return other

    def version(self) -> dict[str, str]:
        """The identity of the bucket by its name, if it is a data set version and says so."""
        if not VERSION.fullmatch(self.bucket):
            return {}
        try:
            answer = self.client.call("head_bucket", Bucket=self.bucket)
        except ClientError as error:
            # A job may be allowed to read objects, and nothing else.
            if error.response["ResponseMetadata"].get("HTTPStatusCode") == HTTPStatus.FORBIDDEN:
                return {}
            raise
        identity = identity_in(answer)
        return {self.bucket: identity} if identity else {}

    def address(self, key: str) -> str:
        return f"s3://{self.bucket}/{key}"

    def item(self, key: str, span: tuple[int, int] | None = None, etag: str | None = None) -> Item:
        return Item(key, span, None, self.bucket, None, etag)

    def listing(self, prefix: str) -> Iterator[dict[str, Any]]:
        for entry in self.client.listing(self.bucket, prefix):
            self._listed = prefix
            yield entry

    def find(self, items: list[Item]) -> Reads[Found]:
        """The items, with a mark for each one that is missing."""
        if not items:
            return []
        [found] = yield [Wanted(self, items)]
        return found

    def find_optional(self, items: list[Item]) -> Found:
        """The same for files that say how to read the data, if they exist.

        A job may be allowed to read its data and nothing beside it, and S3 refuses such a job also
        what does not exist. So a refused file counts as missing, unless a listing shows it.
        """
        found = self._find_or_refusal(items)
        for item, body in zip(items, found, strict=True):
            if isinstance(body, Missing) and body.code == DENIED and self._is_listed(item.key):
                raise missing_error(self.bucket, item, body)
        return found

    def _find_or_refusal(self, items: list[Item]) -> Found:
        try:
            return run(self.find(items))
        except ClientError as error:
            if error_code(error) != DENIED:
                raise
        if len(items) == 1:
            return [Missing(HTTPStatus.FORBIDDEN, DENIED)]
        # One key outside the permitted prefix must not hide the others.
        half = len(items) // 2
        return self._find_or_refusal(items[:half]) + self._find_or_refusal(items[half:])

    def _is_listed(self, key: str) -> bool:
        try:
            return next(self.client.keys(self.bucket, key), None) == key
        except ClientError as error:
            if error_code(error) != DENIED:
                raise
        if self._listed is not None:
            # This raises if the job has lost its permissions, and did not just lack this one.
            self.client.call("list_objects_v2", Bucket=self.bucket, Prefix=self._listed, MaxKeys=1)
        return False

    def read(self, items: list[Item]) -> Reads[list[bytes]]:
        """The items, as their objects had them when they were indexed."""
        bodies = []
        for body in (yield from self.read_unless_erased(items)):
            if isinstance(body, ErasedError):
                raise body
            bodies.append(body)
        return bodies

    def read_unless_erased(self, items: list[Item]) -> Reads[list[bytes | ErasedError]]:
        """The same, with its error in the place of each erased item."""
        found = yield from self.find(items)
        bodies: list[bytes | ErasedError] = []
        for item, body in zip(items, found, strict=True):
            if isinstance(body, Missing):
                if body.code == ERASED:
                    bodies.append(erased_error(self.bucket, item))
                    continue
                if body.code in CHANGED:
                    raise changed(self.bucket, item.key)
                raise missing_error(self.bucket, item, body)
            if item.range and len(body) != item.range[1]:
                raise changed(self.bucket, item.key)
            bodies.append(body)
        return bodies


class Wanted(NamedTuple):
    origin: Origin
    items: list[Item]


def changed(bucket: str, key: str) -> StaleIndexError:
    return StaleIndexError(
        f"s3://{bucket}/{key} has changed since this data set was made or indexed. Write its index "
        "again, if it has one, and make the data set again. Or read a version of it, in which "
        "nothing can change"
    )


def run(reads: Reads[T]) -> T:
    """Carries out one read."""
    return next(pipeline([reads]))


def together(all_reads: Sequence[Reads[T]]) -> Reads[list[T]]:
    """The results of several reads, in as many rounds as the longest takes."""
    return list((yield from side_by_side(all_reads)))


def side_by_side(all_reads: Sequence[Reads[T]]) -> Reads[Iterator[T]]:
    """The same, but the error of a read is raised at its turn, after the results before it."""
    jobs = deque(_Job(reads) for reads in all_reads)
    while waiting := [job for job in jobs if job.wanted]:
        _hand_out((yield _all_wanted(waiting)), waiting)
    return (jobs.popleft().result() for _ in range(len(jobs)))


def pipeline(all_reads: Iterable[Reads[T]]) -> Generator[T, None, None]:
    """The results in order. Each round begins one more read, so a read costs one round.

    The error of a read is raised at its turn, after the results before it.
    """
    upcoming: Iterator[Reads[T]] = iter(all_reads)
    jobs: deque[_Job[T]] = deque()
    while True:
        if (reads := next(upcoming, None)) is not None:
            jobs.append(_Job(reads))
        if not jobs:
            return
        if jobs[0].wanted:
            waiting = [job for job in jobs if job.wanted]
            _hand_out(_fetch(_all_wanted(waiting)), waiting)
        while jobs and not jobs[0].wanted:
            yield jobs.popleft().result()


class _Job(Generic[T]):
    """A read that has begun. It has ended when it wants nothing."""

    def __init__(self, reads: Reads[T]) -> None:
        self._reads = reads
        self._error: Exception | None = None
        self.advance(None)

    def advance(self, found: Any) -> None:
        self.wanted: list[Wanted] = []
        try:
            self.wanted = self._reads.send(found)
        except StopIteration as end:
            self._result: T = end.value
        except Exception as error:
            self._error = error

    def result(self) -> T:
        if self._error:
            raise self._error
        return self._result


def _all_wanted(jobs: Sequence[_Job[T]]) -> list[Wanted]:
    return [wanted for job in jobs for wanted in job.wanted]


def _hand_out(found: list[Found], jobs: Sequence[_Job[T]]) -> None:
    rest = iter(found)
    for job in jobs:
        job.advance([next(rest) for _ in job.wanted])


def _fetch(all_wanted: list[Wanted]) -> list[Found]:
    """One request for each client."""
    channels = [(origin.client, id(origin.into)) for origin, _ in all_wanted]
    requests: dict[Hashable, Wanted] = {}
    for channel, (origin, items) in zip(channels, all_wanted, strict=True):
        requests.setdefault(channel, Wanted(origin, [])).items.extend(items)
    found = {channel: _request(*wanted) for channel, wanted in requests.items()}
    return [
        list(islice(found[channel], len(items)))
        for channel, (_, items) in zip(channels, all_wanted, strict=True)
    ]


def _request(origin: Origin, items: list[Item]) -> Iterator[Any]:
    """An item that is wanted twice is read once, unless its memory is writable."""
    asked = list(dict.fromkeys(items)) if origin.into is None else items
    bodies = origin.client.get(origin.bucket, asked, missing="mark", into=origin.into)
    if len(asked) == len(items):
        return iter(bodies)
    return map(dict(zip(asked, bodies, strict=True)).__getitem__, items)
