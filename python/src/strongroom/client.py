"""A client of an S3 endpoint that reads many objects in one request.

botocore finds the endpoint, the credentials and all other settings, signs, and repeats requests
that were not answered. This module adds the batch call, resumes an answer that broke off, and reads
objects one by one from stores that do not know the call.
"""

from __future__ import annotations

import logging
import os
import threading
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from typing import Any, Literal, NamedTuple, TypeAlias, TypeVar, overload
from weakref import WeakValueDictionary

from botocore.exceptions import ClientError, CredentialRetrievalError

from strongroom.ahead import in_order
from strongroom.batch import Item, Missing, address, entries, request_line
from strongroom.call import TOO_MANY, Body, Call, Items, Part, parts_ahead, read_ahead_of_use
from strongroom.call import missing_error as missing_error
from strongroom.credentials import REFUSED
from strongroom.errors import BrokenAnswerError
from strongroom.gateways.routing import asking
from strongroom.inputs.stored import note_answer, note_items
from strongroom.memory_file import RequestBody
from strongroom.near.reads import NearReads
from strongroom.outage import Outage, error_code, is_renewal_late, may_pass, status
from strongroom.response import Response
from strongroom.session import Environment, environment, open_s3
from strongroom.session import models as models
from strongroom.targets import Into, Targets

T = TypeVar("T")
Raise: TypeAlias = Literal["raise"]
Mark: TypeAlias = Literal["mark"]
MOST_ITEMS = 5_000
"""Items in one request. With the longest names, its lines stay below the limit of 16 MiB."""
PATIENCE = 120.0
"""Seconds that a store may be away."""
THREADS = 16
UNKNOWN_CALL = {400, 404, 405, 411, 412, 415, 501}
"""How S3 stores answer a call that they do not know."""
NOT_ABOUT_THE_CALL = {*REFUSED, "AuthorizationHeaderMalformed", "RequestTimeout"}
"""Codes with such a status that any request can get."""
ASKED_AGAIN = 600.0
"""Seconds after which a store without batches is asked again: it may have been upgraded."""

JOB_VARIABLES = ("AWS_SDK_UA_APP_ID", "SLURM_JOB_NAME", "PBS_JOBNAME", "LSB_JOBNAME")
"""Where the name of the job is looked for, in this order."""

_without_batches: dict[str, float] = {}
"""By endpoint, the time until which it is not asked for batches."""
_reached: set[str] = set()
"""The endpoints that have answered any client of this process."""
_defaults: WeakValueDictionary[tuple[str | None, Environment], Client] = WeakValueDictionary()
"""The shared clients that are in use, by job and environment."""


def default_client() -> Client:
    """A `Client()` that all callers with the same settings in the environment share.

    A forked process shares its own connections in the same way, and so does one that unpickles it.
    """
    return _default_client(_job_name(), was_reached=False)


def _default_client(job: str | None, was_reached: bool) -> Client:
    settings = environment()
    client = _defaults.get((job, settings))
    # A client reads the environment at its first use, and that may have been another by then.
    if client is None or (client._opened and client._opened.environment != settings):
        client = _defaults[job, settings] = Client(job=job)
        client._is_default = True
    client._was_reached |= was_reached
    return client


def _job_name() -> str | None:
    return next(filter(None, map(os.environ.get, JOB_VARIABLES)), None)


class _Opened(NamedTuple):
    process: int
    environment: Environment
    s3: Any
    threads: ThreadPoolExecutor
    near: NearReads


class Client:
    """Reads from one S3 store. Threads and forked processes may share it, and it can be pickled.

    Without arguments, everything is as for awscli and boto3: `AWS_ENDPOINT_URL`, `AWS_PROFILE`,
    `AWS_CA_BUNDLE` and so on, and the files in `~/.aws`. But no service has a default address.
    """

    _connections = 1
    """For a client that an earlier release has pickled."""
    _job: str | None = None
    _is_default = False
    _expects_store = False

    def __init__(
        self,
        *,
        endpoint_url: str | Sequence[str] | None = None,
        region_name: str | None = None,
        profile_name: str | None = None,
        verify: bool | str | None = None,
        threads: int = THREADS,
        patience: float = PATIENCE,
        job: str | None = None,
        connections: int = 1,
    ) -> None:
        """`endpoint_url` may be several endpoints, as a list or separated by commas. Requests are
        spread over all addresses of all of them.

        `threads` read single objects, `patience` is how many seconds the store may be away.
        `job` is the name under which operators see the requests. `connections` requests share the
        items of one `get`, or those that a `stream` reads ahead.
        """
        if connections < 1:
            raise ValueError(f"connections={connections}: at least 1")
        self._connections = connections
        self._job = job or _job_name()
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

    def __reduce_ex__(self, protocol: Any) -> Any:
        if self._is_default:
            return _default_client, (self._job, self._was_reached)
        return super().__reduce_ex__(protocol)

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
    def get(self, bucket: str, items: Items, *, missing: Raise = ...) -> list[bytes]: ...
    @overload
    def get(self, bucket: str, items: Items, *, missing: Mark) -> list[bytes | Missing]: ...
    @overload
    def get(
        self, bucket: str, items: Items, *, missing: Raise | Mark = ..., into: Into | None
    ) -> list[Any]: ...
    def get(
        self,
        bucket: str,
        items: Items,
        *,
        missing: Raise | Mark = "raise",
        into: Into | None = None,
    ) -> list[Any]:
        """Reads all items, in their order. A missing one is an error, or a `Missing` in its place.

        Items are `bytes`. With `into`, they are `memoryview`s of the caller's memory: of a buffer
        for each item, or of what a function such as `Buffers()` returns for the item's size.

        The function may be called from several threads, and again if a connection breaks inside an
        item. After an error, buffers may be partly written.
        """
        ahead = 0
        if self._connections > 1 and not isinstance(items, str):
            items = list(items)
            ahead = len(items)
        return list(self.stream(bucket, items, missing=missing, into=into, read_ahead=ahead))

    @overload
    def stream(
        self, bucket: str, items: Items, *, missing: Raise = ..., read_ahead: int = ...
    ) -> Iterator[bytes]: ...
    @overload
    def stream(
        self, bucket: str, items: Items, *, missing: Mark, read_ahead: int = ...
    ) -> Iterator[bytes | Missing]: ...
    @overload
    def stream(
        self,
        bucket: str,
        items: Items,
        *,
        missing: Raise | Mark = ...,
        into: Into | None,
        read_ahead: int = ...,
    ) -> Iterator[Any]: ...
    def stream(
        self,
        bucket: str,
        items: Items,
        *,
        missing: Raise | Mark = "raise",
        into: Into | None = None,
        read_ahead: int = 0,
    ) -> Iterator[Any]:
        """The same one after the other, as they arrive. There may be any number of them.

        Threads read up to `read_ahead` further items while the caller uses the earlier ones.

        That number is rounded up to whole requests. Memory also holds the request that is in use.
        """
        if missing not in ("raise", "mark"):
            raise ValueError(f"missing={missing!r}: it is 'raise' or 'mark'")
        if isinstance(items, str):
            raise TypeError("items is a string: a single item needs a list around it")
        if read_ahead < 0:
            raise ValueError(f"read_ahead={read_ahead}: at least 0 items")
        targets = None if into is None else Targets(bucket, into)
        call = Call(bucket, targets, marks_missing=missing == "mark", ended=threading.Event())
        if not read_ahead:
            return (body for part in call.parts(items, MOST_ITEMS) for body in self._resumed(part))
        requests = min(self._connections, read_ahead)
        ahead = parts_ahead(read_ahead, requests)
        parts = call.parts(items, min(-(-read_ahead // ahead), MOST_ITEMS))
        return read_ahead_of_use(call, map(self._resumed, parts), requests, ahead)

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
        method, body = getattr(self.s3, operation), parameters.get("Body")

        def request() -> Any:
            if isinstance(body, RequestBody):
                # An earlier attempt may have read from it.
                body.seek(0)
            return method(**parameters)

        answer = self._insist(request, f"s3://{parameters['Bucket']}/{what}")
        note_answer(self, parameters["Bucket"], answer)
        return answer

    def expect_store(self) -> None:
        """From now on, waits also for a store that has never answered. That suits a checkpoint:
        to lose one costs more than to learn late of a wrong address.
        """
        self._expects_store = True

    def _insist(self, request: Callable[[], T], what: str) -> T:
        """Repeats a request while the store does not answer. An error names `what`."""
        outage = Outage()
        while True:
            try:
                answer = request()
            except Exception as error:
                if isinstance(error, ClientError) and not may_pass(error):
                    error.args = (f"{what}: {error}",)
                self._wait(outage, error, what)
            else:
                self._note_answer()
                return answer

    def _note_answer(self) -> None:
        self._was_reached = True
        _reached.add(self.s3.meta.endpoint_url)

    def _wait(self, outage: Outage, error: Exception, what: str) -> None:
        """Until the store was reached, a wrong address is more likely than an outage."""
        opened = self._opened
        is_known = self._was_reached or bool(opened and opened.s3.meta.endpoint_url in _reached)
        # A login has reached its store before.
        is_known = is_known or is_renewal_late(error)
        if self._expects_store and not is_known and may_pass(error) and not outage.has_begun:
            message = "%s: %s. Waiting up to %.0f s for the store. Is its address right?"
            logging.getLogger("strongroom").warning(message, what, error, self._patience)
        outage.wait(error, what, self._patience if is_known or self._expects_store else 0)

    def _open(self) -> _Opened:
        """Sockets and threads belong to the process that opened them: a forked one opens its
        own.
        """
        opened = self._opened
        if opened is None or opened.process != os.getpid():
            s3 = self._open_s3()
            threads = ThreadPoolExecutor(self._threads, "strongroom")
            opened = _Opened(os.getpid(), environment(), s3, threads, NearReads(s3))
            self._opened = opened
        return opened

    def _open_s3(self) -> Any:
        """botocore runs a `credential_process` at once, and a worker may begin during an outage."""
        connections, outage = max(self._threads, self._connections), Outage()
        while True:
            try:
                return open_s3(self._profile, self._job, connections, self._options)
            except CredentialRetrievalError as error:
                outage.wait(error, "renewing the login", self._patience)

    def _resumed(self, part: Part) -> Iterator[Body]:
        """What was found for each item, from as many requests as are necessary."""
        call, most, outage = part.call, MOST_ITEMS, Outage()
        # A client that expects its store reads checkpoints. Sources that share it note their data.
        note_items(self, call.bucket, part.items, are_data=not self._expects_store)
        while part.items and not call.ended.is_set():
            asked, arrived = part._replace(items=part.items[:most]), 0
            try:
                with closing(self._open().near.read(asked, self._read)) as bodies:
                    for body in bodies:
                        if isinstance(body, Missing):
                            call.check(asked.items[arrived], body, self._is_absent)
                        yield body
                        arrived += 1
            except Exception as error:
                if arrived:
                    outage = Outage()
                if arrived < len(asked.items):
                    what = address(call.bucket, asked.items[arrived])
                    self._wait(outage, error, what)
            part = Part(call, part.first + arrived, part.items[arrived:])
            # An item that cannot be read breaks the answer. Asked for alone, it has the cause as
            # its status.
            most = 8 * most if arrived else 1

    def _is_absent(self, bucket: str, item: str | Item) -> bool:
        """Unlike a batch, a single request distinguishes a refusal from an absent object."""
        item = Item(item) if isinstance(item, str) else item
        version = {} if item.version is None else {"VersionId": item.version}
        try:
            self.call("head_object", Bucket=item.bucket or bucket, Key=item.key, **version)
        except ClientError as error:
            return status(error) == 404
        return False

    def _read(self, part: Part, gateway: str | None) -> Generator[Body, None, None]:
        """What one request answers. It goes to the gateway with this id, if that is in use."""
        with asking(gateway):
            answer = self._ask(part.call.bucket, part.items)
        if answer is None:
            yield from self._one_by_one(part)
            return
        self._note_answer()
        count = 0
        with closing(Response(answer)) as response:
            for body in entries(response, part.memory if part.call.targets else None):
                count += 1
                if count > len(part.items):
                    raise RuntimeError(TOO_MANY)
                yield body
        if count < len(part.items):
            raise BrokenAnswerError("a batch was answered with too few items")

    def _ask(self, bucket: str, items: list[str | Item]) -> Any:
        """The answer to a batch, or nothing if the items have to be read one by one."""
        endpoint = self.s3.meta.endpoint_url
        if time.monotonic() < _without_batches.get(endpoint, 0):
            return None
        try:
            return self._ask_batch(bucket, items)
        except ClientError as error:
            if not _is_refusal_of("BatchGetObjects", error):
                raise
            refusal = error
        # Either the store does not know the call, or something is wrong with an item. Nothing is
        # wrong with this one, whether it exists or not.
        try:
            self._ask_batch(bucket, ["a"]).close()
        except ClientError as error:
            if not _is_refusal_of("BatchGetObjects", error):
                raise
            if error_code(error) == "NoSuchBucket":
                # That says nothing about the store. Strongroom would have marked the item.
                return None
            if error_code(error) == "AccessDenied" or status(error) in UNKNOWN_CALL:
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

    def _one_by_one(self, part: Part) -> Iterator[Body]:
        """Single requests, several at a time. Memory holds twice as many items as there are
        threads.
        """
        tasks = [partial(self._get_one, part.call.bucket, item) for item in part.items]
        if len(tasks) == 1:
            yield part.placed(0, tasks[0]())
            return
        with closing(in_order(self.threads, tasks, 2 * self._threads - 1)) as bodies:
            yield from map(part.placed, range(len(tasks)), bodies)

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
        if item.etag is not None:
            options["IfMatch"] = f'"{item.etag}"'

        def read() -> bytes:
            body: bytes = self.s3.get_object(**options)["Body"].read()
            return body

        try:
            return self._insist(read, address(bucket, item))
        except ClientError as error:
            is_missing = (
                status(error) in (404, 410, 412, 416) or error_code(error) == "AccessDenied"
            )
            if is_missing and _is_refusal_of("GetObject", error):
                return Missing(status(error), error_code(error))
            raise


def _is_refusal_of(operation: str, error: ClientError) -> bool:
    """Whether an error is about the request. It may also be one of STS, raised while signing."""
    is_general = may_pass(error) or error_code(error) in NOT_ABOUT_THE_CALL
    return error.operation_name == operation and not is_general
