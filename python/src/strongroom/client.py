"""A client of an S3 endpoint that reads many objects in one request.

botocore finds the endpoint, the credentials and all other settings, signs, and repeats requests
that were not answered. This module adds the batch call, resumes an answer that broke off, and reads
objects one by one from stores that do not know the call.
"""

from __future__ import annotations

import functools
import os
import re
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import datetime
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, Literal, NamedTuple, TypeVar, cast, overload
from urllib.parse import urlsplit

import botocore.session
from botocore.config import Config
from botocore.exceptions import ClientError
from botocore.loaders import create_loader
from botocore.utils import parse_timestamp

from strongroom.batch import Item, Missing, entries, request_line
from strongroom.errors import BrokenAnswerError, MissingItemError
from strongroom.outage import Outage, may_pass, status

T = TypeVar("T")
MOST_ITEMS = 5_000
"""Items in one request. With the longest names, its lines stay below the limit of 16 MiB."""
PATIENCE = 120.0
"""Seconds that a store may be away."""
THREADS = 16
UNKNOWN_CALL = {400, 404, 405, 411, 412, 415, 501}
"""How S3 stores answer a call that they do not know."""
ASKED_AGAIN = 600.0
"""Seconds after which a store without batches is asked again: it may have been upgraded."""
ADVICE = {
    "NoSuchKey": ". It does not exist, or this access key may not read it",
    "UnreadableMember": ". It is a sparse file or a link out of the shard, or the shard is "
    "compressed or damaged. strongroom.Shards reads sparse files, and names the other faults",
}
"""What an error adds to the code of a missing item."""

JOB_VARIABLES = ("AWS_SDK_UA_APP_ID", "SLURM_JOB_NAME", "PBS_JOBNAME", "LSB_JOBNAME")
"""Where the name of the job is looked for, in this order."""

_without_batches: dict[str, float] = {}
"""By endpoint, the time until which it is not asked for batches."""


def models() -> Path:
    """The folder that gives boto3 and awscli the batch call, if `AWS_DATA_PATH` names it."""
    return Path(__file__).parent / "models"


class _Opened(NamedTuple):
    process: int
    s3: Any
    threads: ThreadPoolExecutor


class Client:
    """Reads from one S3 endpoint. Threads and forked processes may share it, and it can be pickled.

    Without arguments, everything is as for awscli and boto3: `AWS_ENDPOINT_URL`, `AWS_PROFILE`,
    `AWS_CA_BUNDLE` and so on, and the files in `~/.aws`.
    """

    def __init__(
        self,
        *,
        endpoint_url: str | None = None,
        region_name: str | None = None,
        profile_name: str | None = None,
        verify: bool | str | None = None,
        threads: int = THREADS,
        patience: float = PATIENCE,
        job: str | None = None,
    ) -> None:
        """`threads` read single objects, `patience` is how many seconds the store may be away.
        `job` is the name under which operators see the requests.
        """
        self._job = job or next(filter(None, map(os.environ.get, JOB_VARIABLES)), None)
        self._profile = profile_name
        self._options = {
            "endpoint_url": endpoint_url,
            "region_name": region_name,
            "verify": verify,
        }
        self._threads = threads
        self._patience = patience
        self._was_reached = False
        self._opened: _Opened | None = None

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_opened": None}

    @property
    def s3(self) -> Any:
        """The client of botocore, for all other operations of S3."""
        return self._open().s3

    @property
    def threads(self) -> ThreadPoolExecutor:
        """For requests that run side by side. A task in it must not wait for another one."""
        return self._open().threads

    @overload
    def get(
        self, bucket: str, items: Iterable[str | Item], *, missing: Literal["raise"] = "raise"
    ) -> list[bytes]: ...
    @overload
    def get(
        self, bucket: str, items: Iterable[str | Item], *, missing: Literal["mark"]
    ) -> list[bytes | Missing]: ...
    def get(
        self,
        bucket: str,
        items: Iterable[str | Item],
        *,
        missing: Literal["raise", "mark"] = "raise",
    ) -> list[bytes] | list[bytes | Missing]:
        """Reads all items, in their order. A missing one is an error, or a `Missing` in its
        place.
        """
        if missing == "mark":
            return list(self.stream(bucket, items, missing="mark"))
        return list(self.stream(bucket, items))

    @overload
    def stream(
        self, bucket: str, items: Iterable[str | Item], *, missing: Literal["raise"] = "raise"
    ) -> Iterator[bytes]: ...
    @overload
    def stream(
        self, bucket: str, items: Iterable[str | Item], *, missing: Literal["mark"]
    ) -> Iterator[bytes | Missing]: ...
    def stream(
        self,
        bucket: str,
        items: Iterable[str | Item],
        *,
        missing: Literal["raise", "mark"] = "raise",
    ) -> Iterator[bytes] | Iterator[bytes | Missing]:
        """The same one after the other, as they arrive. There may be any number of them."""
        if missing not in ("raise", "mark"):
            raise ValueError(f"missing={missing!r}: it is 'raise' or 'mark'")
        if isinstance(items, str):
            raise TypeError("items is a string: a single item needs a list around it")
        found = self._found(bucket, items)
        return (body for _, body in found) if missing == "mark" else _present(bucket, found)

    def keys(self, bucket: str, prefix: str = "") -> Iterator[str]:
        """The keys below a prefix, in their order."""
        return (entry["Key"] for entry in self.listing(bucket, prefix))

    def listing(self, bucket: str, prefix: str = "") -> Iterator[dict[str, Any]]:
        """The objects below a prefix, as S3 lists them: with `Key`, `Size`, `ETag` and
        `LastModified`.
        """
        next_page: dict[str, str] = {}
        while True:
            page = self.call("list_objects_v2", Bucket=bucket, Prefix=prefix, **next_page)
            yield from page.get("Contents", ())
            if not page.get("IsTruncated"):
                return
            next_page = {"ContinuationToken": page["NextContinuationToken"]}

    def call(self, operation: str, **parameters: Any) -> Any:
        """An operation of `s3` on a bucket, repeated while the store does not answer."""
        what = parameters.get("Key", parameters.get("Prefix", ""))
        request = partial(getattr(self.s3, operation), **parameters)
        return self._insist(request, f"s3://{parameters['Bucket']}/{what}")

    def _insist(self, request: Callable[[], T], what: str) -> T:
        """Repeats a request while the store does not answer. An error names `what`."""
        outage = Outage()
        while True:
            try:
                answer = request()
            except Exception as error:
                if isinstance(error, ClientError) and not may_pass(error):
                    error.args = (f"{what}: {error}",)
                outage.wait(error, what, self._patience_now)
            else:
                self._was_reached = True
                return answer

    @property
    def _patience_now(self) -> float:
        """Until the store was reached, a wrong address is more likely than an outage."""
        return self._patience if self._was_reached else 0

    def _open(self) -> _Opened:
        """Sockets and threads belong to the process that opened them: a forked one opens its
        own.
        """
        opened = self._opened
        if opened is None or opened.process != os.getpid():
            session = botocore.session.Session(profile=self._profile)
            session.register_component("data_loader", _loader(os.environ.get("AWS_DATA_PATH")))
            parsers = session.get_component("response_parser_factory")
            parsers.set_parser_defaults(timestamp_parser=_parse_time)
            config = Config(max_pool_connections=self._threads)
            if self._job:
                config = config.merge(Config(user_agent_appid=self._job))
            s3 = session.create_client("s3", config=config, **self._options)
            self._check_endpoint(s3.meta.endpoint_url)
            opened = _Opened(os.getpid(), s3, ThreadPoolExecutor(self._threads, "strongroom"))
            self._opened = opened
        return opened

    def _check_endpoint(self, found: str) -> None:
        """Without an address, botocore sends everything to AWS. Nobody's data leaves by mistake."""
        variables = ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
        given = self._options["endpoint_url"] or any(map(os.environ.get, variables))
        host = urlsplit(found).hostname or ""
        if not given and re.search(r"\.amazonaws\.com(\.cn)?$", host):
            raise ValueError(
                "there is no address of a store: set AWS_ENDPOINT_URL. For S3 of AWS, it is "
                f"{found}"
            )

    def _found(
        self, bucket: str, items: Iterable[str | Item]
    ) -> Iterator[tuple[str | Item, bytes | Missing]]:
        """Every item with what was found, from as many requests as are necessary."""
        rest = iter(items)
        while part := list(islice(rest, MOST_ITEMS)):
            most = MOST_ITEMS
            outage = Outage()
            while part:
                asked, arrived = part[:most], 0
                try:
                    for body in self._read(bucket, asked):
                        yield asked[arrived], body
                        arrived += 1
                except Exception as error:
                    if arrived:
                        outage = Outage()
                    if arrived < len(asked):
                        what = _address(bucket, asked[arrived])
                        outage.wait(error, what, self._patience_now)
                part = part[arrived:]
                # An item that cannot be read breaks the answer. Asked for alone, it has the cause
                # as its status.
                most = 8 * most if arrived else 1

    def _read(self, bucket: str, items: list[str | Item]) -> Iterator[bytes | Missing]:
        """What one request answers."""
        answer = self._ask(bucket, items)
        if answer is None:
            yield from self._one_by_one(bucket, items)
            return
        self._was_reached = True
        count = 0
        try:
            # Unlike `read`, `read1` waits for no more bytes than there are. So the first items come
            # sooner, and those that have arrived are not lost if the connection breaks.
            for body in entries(getattr(answer._raw_stream, "read1", answer.read)):
                count += 1
                if count > len(items):
                    raise RuntimeError("a batch was answered with too many items")
                yield body
        finally:
            answer.close()
        if count < len(items):
            raise BrokenAnswerError("a batch was answered with too few items")

    def _ask(self, bucket: str, items: list[str | Item]) -> Any:
        """The answer to a batch, or nothing if the items have to be read one by one."""
        endpoint = self.s3.meta.endpoint_url
        if time.monotonic() < _without_batches.get(endpoint, 0):
            return None
        try:
            return self._ask_batch(bucket, items)
        except ClientError as error:
            if may_pass(error):
                raise
            refusal = error
        # Either the store does not know the call, or something is wrong with an item. Nothing is
        # wrong with this one, whether it exists or not.
        try:
            self._ask_batch(bucket, ["a"]).close()
        except ClientError as error:
            if may_pass(error):
                raise
            if _code(error) == "NoSuchBucket":
                # That says nothing about the store. Strongroom would have marked the item.
                return None
            if _code(error) == "AccessDenied" or status(error) in UNKNOWN_CALL:
                _without_batches[endpoint] = time.monotonic() + ASKED_AGAIN
                return None
        raise refusal

    def _ask_batch(self, bucket: str, items: list[str | Item]) -> Any:
        lines = "\n".join(map(request_line, items)).encode()
        answer = self.s3.batch_get_objects(Bucket=bucket, Items=lines, Missing="mark")
        if not str(answer.get("ContentType")).startswith("application/x-tar"):
            answer["Body"].close()
            # Some stores take an unknown call for another one.
            refusal = {
                "Error": {"Code": "NotImplemented"},
                "ResponseMetadata": {"HTTPStatusCode": 501},
            }
            raise ClientError(refusal, "BatchGetObjects")
        return answer["Body"]

    def _one_by_one(self, bucket: str, items: list[str | Item]) -> Iterator[bytes | Missing]:
        """Single requests, several at a time. Memory holds twice as many items as there are
        threads.
        """
        if len(items) == 1:
            yield self._get_one(bucket, items[0])
            return
        running: deque[Future[bytes | Missing]] = deque()
        try:
            for item in items:
                running.append(self.threads.submit(self._get_one, bucket, item))
                if len(running) == 2 * self._threads:
                    yield running.popleft().result()
            while running:
                yield running.popleft().result()
        finally:
            for body in running:
                body.cancel()

    def _get_one(self, bucket: str, item: str | Item) -> bytes | Missing:
        item = Item(item) if isinstance(item, str) else item
        if item.member is not None:
            raise NotImplementedError(
                f"{self.s3.meta.endpoint_url} does not find members of tar shards; "
                "strongroom.Shards reads them by an index"
            )
        options = {"Bucket": item.bucket or bucket, "Key": item.key}
        if item.range is not None:
            offset, length = item.range
            if length == 0:
                return b""
            options["Range"] = f"bytes={offset}-{offset + length - 1}"
        if item.version is not None:
            options["VersionId"] = item.version

        def read() -> bytes:
            body: bytes = self.s3.get_object(**options)["Body"].read()
            return body

        try:
            return self._insist(read, _address(bucket, item))
        except ClientError as error:
            if status(error) in (404, 416) or _code(error) == "AccessDenied":
                return Missing(status(error), _code(error))
            raise


@functools.cache
def _loader(data_path: str | None) -> Any:
    """Reads the models of botocore once for all clients, and ours."""
    loader = create_loader(data_path)
    loader.search_paths.insert(0, str(models()))
    return loader


def _parse_time(text: Any) -> datetime:
    """botocore guesses the format, which takes most of the time of a long listing."""
    try:
        return datetime.fromisoformat(text.replace("Z", "+00:00"))
    except (AttributeError, ValueError):
        return cast(datetime, parse_timestamp(text))


def _present(bucket: str, found: Iterator[tuple[str | Item, bytes | Missing]]) -> Iterator[bytes]:
    for item, body in found:
        if isinstance(body, Missing):
            what = _address(bucket, item)
            item = Item(item) if isinstance(item, str) else item
            message = f"{what} cannot be read: {body.code}{ADVICE.get(body.code, '')}"
            raise MissingItemError(message, item.bucket or bucket, item.key, body.code)
        yield body


def _address(bucket: str, item: str | Item) -> str:
    item = Item(item) if isinstance(item, str) else item
    address = f"s3://{item.bucket or bucket}/{item.key}"
    return address if item.member is None else f"{address}, member {item.member}"


def _code(error: ClientError) -> str:
    return str(error.response["Error"].get("Code", ""))
