"""One call of `get` or `stream`: how its items are divided among requests, and read ahead."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from itertools import islice
from typing import NamedTuple, TypeAlias

from strongroom.ahead import in_order
from strongroom.batch import Item, Missing, address
from strongroom.errors import ErasedError, MissingItemError, StaleIndexError
from strongroom.targets import Targets

Items: TypeAlias = Iterable[str | Item]
Body: TypeAlias = bytes | memoryview | Missing
TOO_MANY = "a batch was answered with too many items"
STALE_INDEX = "StaleIndex"
"""The code of a member that may well exist. So it is an error, also where missing items are not."""
ERASED = "ObjectErased"
ADVICE = {
    "NoSuchKey": ". It does not exist, or this access key may not read it",
    "UnreadableMember": ". It is a sparse file or a link out of the shard, or the shard is "
    "compressed or damaged. strongroom.Shards reads sparse files, and names the other faults",
    STALE_INDEX: ". The index beside the shard is stale, cut short or of another shard. Write it "
    "again: python -m strongroom index",
}
"""What an error adds to the code of a missing item."""


class Call(NamedTuple):
    """What all requests of a call have in common."""

    bucket: str
    targets: Targets | None
    marks_missing: bool
    ended: threading.Event
    """The caller wants no more items."""

    def parts(self, items: Items, length: int) -> Iterator[Part]:
        rest, first = iter(items), 0
        while taken := list(islice(rest, length)):
            if self.targets:
                self.targets.check(first + len(taken))
            yield Part(self, first, taken)
            first += len(taken)

    def check(
        self, item: str | Item, found: Missing, is_absent: Callable[[str, str | Item], bool]
    ) -> None:
        """Raises the error of a marked item, unless the caller wants the mark."""
        if not self.marks_missing or found.code == STALE_INDEX:
            error = missing_error(self.bucket, item, found)
            if isinstance(error, MissingItemError):
                error.is_absent = partial(is_absent, self.bucket, item)
            raise error


class Part(NamedTuple):
    """The items of one request."""

    call: Call
    first: int
    """The number of its first item in the call."""
    items: list[str | Item]

    def memory(self, number: int, size: int) -> memoryview:
        """Where the item with this number in the part goes, if the call has targets."""
        assert self.call.targets
        if number >= len(self.items):
            raise RuntimeError(TOO_MANY)
        return self.call.targets.memory(self.first + number, self.items[number], size)

    def placed(self, number: int, body: bytes | Missing) -> Body:
        """Copies an item that was not read in place."""
        if isinstance(body, Missing) or not self.call.targets:
            return body
        memory = self.memory(number, len(body))
        memory[:] = body
        return memory


def missing_error(
    bucket: str, item: str | Item, found: Missing
) -> MissingItemError | StaleIndexError:
    """The error for an item that was marked as missing."""
    item = Item(item) if isinstance(item, str) else item
    if found.code == ERASED:
        return erased_error(bucket, item)
    message = f"{address(bucket, item)} cannot be read: {found.code}{ADVICE.get(found.code, '')}"
    if found.code == STALE_INDEX:
        return StaleIndexError(message)
    return MissingItemError(message, item.bucket or bucket, item.key, found.code)


def erased_error(bucket: str, item: Item) -> ErasedError:
    """The error for an item that is erased, or has an erased member in its range."""
    what = address(bucket, item)
    if item.range:
        what = f"the record at byte {item.range[0]} of {what}"
    message = (
        f"{what} cannot be read: {ERASED}. Two operators have erased it for good. To train without "
        'erased samples, pass on_erased="skip" to StreamingDataset'
    )
    return ErasedError(message, item.bucket or bucket, item.key, ERASED)


def parts_ahead(read_ahead: int, requests: int) -> int:
    """Into how many parts the items that are read ahead are cut. Results are used in order. So with
    one part for each request, all connections would wait for the slowest.
    """
    spare = 4 * requests
    return spare if requests > 1 and read_ahead >= spare else requests


def read_ahead_of_use(
    call: Call, parts: Iterable[Iterator[Body]], requests: int, ahead: int
) -> Iterator[Body]:
    """The items of all parts, of which `requests` threads read the next `ahead`. An error comes in
    the place of its item, as it does without threads.
    """

    def whole(part: Iterator[Body]) -> tuple[list[Body], Exception | None]:
        found: list[Body] = []
        try:
            for body in part:
                if call.ended.is_set():
                    break
                found.append(body)
        except Exception as error:
            return found, error
        return found, None

    # Not the client's threads: with other stores, a part waits for those.
    with (
        ThreadPoolExecutor(requests, "strongroom-read") as threads,
        closing(in_order(threads, (partial(whole, part) for part in parts), ahead)) as results,
    ):
        try:
            for found, error in results:
                found.reverse()
                while found:
                    yield found.pop()
                if error:
                    raise error
        finally:
            call.ended.set()
