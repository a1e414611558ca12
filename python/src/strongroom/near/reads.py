"""Asks for hints, and reads the items of a call from several gateways at once."""

from __future__ import annotations

import json
import logging
import threading
import time
import zlib
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from queue import SimpleQueue
from typing import Any, TypeAlias

from strongroom.batch import Item, Missing, entries, request_line
from strongroom.buffers import NewBytes
from strongroom.call import Body, Part
from strongroom.errors import BrokenAnswerError
from strongroom.gateways.balancer import Balancer
from strongroom.gateways.routing import asking, balancer_of
from strongroom.near.hints import WINDOW, Hints, Window, WindowKey
from strongroom.near.plan import (
    ROUND_BYTES,
    SMALLEST_SHARE,
    Cut,
    Entry,
    bytes_of,
    cut,
    rounds,
    shares,
)
from strongroom.response import Response

Bodies: TypeAlias = Generator[Body, None, None]
Usual: TypeAlias = Callable[[Part, str | None], Bodies]
"""Reads a part with one request, preferably from the gateway with this id."""

SMALLEST_OBJECT = 1 << 20
"""Shorter objects have no hints."""
SMALLEST_RANGE = 4 << 10
"""Planning a shorter range would take longer than reading it."""
MOST_HINTS = 256
"""In one request."""
SAMPLED = 8
"""So many hints tell whether the objects of a bucket are large."""

_log = logging.getLogger("strongroom")


class NearReads:
    """Belongs to one client of botocore in one process."""

    def __init__(self, s3: Any) -> None:
        self._s3 = s3
        self._hints = Hints()
        self._are_large: dict[str, bool] = {}
        """By bucket: whether the whole objects that were read last had hints to expect."""

    def read(self, part: Part, usual: Usual) -> Bodies:
        """What was found for each item, as `usual` would find it."""
        balancer = balancer_of(self._s3)
        if balancer is None:
            return usual(part, None)
        return self._observed(part, self._read(part, balancer, usual))

    def _observed(self, part: Part, bodies: Bodies) -> Bodies:
        size = count = 0
        with closing(bodies):
            # The end of `bodies` frees its connection, so they come first.
            for body, item in zip(bodies, part.items, strict=False):
                if _is_whole(item) and not isinstance(body, Missing):
                    size, count = size + len(body), count + 1
                yield body
        if count:
            self._are_large[part.call.bucket] = size >= count * SMALLEST_OBJECT

    def _read(self, part: Part, balancer: Balancer, usual: Usual) -> Bodies:
        if not balancer.has_heard and len(part.items) > SAMPLED:
            # The first response tells whether the store has near gateways.
            yield from usual(part._replace(items=part.items[:1]), None)
            part = Part(part.call, part.first + 1, part.items[1:])
        if not self._may_gain(part, balancer):
            yield from usual(part, None)
            return
        bucket, first = part.call.bucket, part.first
        for at in range(0, len(part.items), MOST_HINTS):
            items = [_item(each) for each in part.items[at : at + MOST_HINTS]]
            windows = self._windows(bucket, items, balancer.near_ids())
            while items:
                # Each round leaves the gateways that the one before it has found slow.
                usable = frozenset(balancer.near_ids())
                cuts = next(rounds(cut(*each, usable) for each in zip(items, windows, strict=True)))
                count = len(cuts)
                reading = Part(part.call, first, list(items[:count]))
                yield from _Round(self._s3, balancer, self._hints, reading, cuts).read(usual)
                first, items, windows = first + count, items[count:], windows[count:]

    def _may_gain(self, part: Part, balancer: Balancer) -> bool:
        bucket = part.call.bucket
        if self._are_large.get(bucket, True) and any(map(_is_whole, part.items)):
            if not (ids := balancer.near_ids()):
                return False
            if bucket not in self._are_large:
                some = [_item(each) for each in part.items if _is_whole(each)][:SAMPLED]
                sizes = [each[0].size for each in self._windows(bucket, some, ids) if each]
                self._are_large[bucket] = sum(sizes) >= len(some) * SMALLEST_OBJECT
            if self._are_large[bucket]:
                return True
        lengths = [length for each in part.items if (length := _hinted_length(each))]
        if sum(lengths) < SMALLEST_SHARE or not (ids := balancer.near_ids()):
            return False
        return max(max(lengths), sum(lengths) // len(ids)) >= SMALLEST_SHARE

    def _windows(self, bucket: str, items: list[Item], ids: list[str]) -> list[list[Window]]:
        """The hints for the bytes of each item. The first tells how many there are."""
        are_large, now = self._are_large.get(bucket, True), time.monotonic()

        def has_hint(item: Item) -> bool:
            if item.range is None or item.member is not None:
                return are_large and _is_whole(item)
            # A range near the beginning does not show that its object is large, but a hint does.
            known = self._hints.get(_window_key(bucket, item, item.range[0]), now)
            return _hinted_length(item) > 0 or (known is not None and item.range[1] > 0)

        firsts = [[it.range[0] if it.range else 0] if has_hint(it) else [] for it in items]
        found = self._find(bucket, items, firsts, ids)
        further = []
        for item, windows in zip(items, found, strict=True):
            wanted = bytes_of(item, windows[0].size if windows else 0)
            further.append(list(range((wanted.start // WINDOW + 1) * WINDOW, wanted.stop, WINDOW)))
        if any(further):
            for windows, more in zip(found, self._find(bucket, items, further, ids), strict=True):
                windows += more
        return found

    def _find(
        self, bucket: str, items: list[Item], positions: list[list[int]], ids: list[str]
    ) -> list[list[Window]]:
        """The hint for each position in the object of each item."""
        now, keys = time.monotonic(), []
        known: dict[WindowKey, Window] = {}
        unknown: dict[WindowKey, int] = {}
        for item, own in zip(items, positions, strict=True):
            keys.append([_window_key(bucket, item, position) for position in own])
            for key, position in zip(keys[-1], own, strict=True):
                if window := self._hints.get(key, now):
                    known[key] = window
                else:
                    unknown.setdefault(key, position)
        asked = list(unknown.items())
        for at in range(0, len(asked), MOST_HINTS):
            some = asked[at : at + MOST_HINTS]
            for (key, _), window in zip(some, self._ask(bucket, some, ids), strict=True):
                known[key] = window
                self._hints.put(key, window)
        return [[known[key] for key in own] for own in keys]

    def _ask(self, bucket: str, asked: list[tuple[WindowKey, int]], ids: list[str]) -> list[Window]:
        items = [Item(key.key, (at, 1), None, key.bucket, key.version) for key, at in asked]
        try:
            # The readers of an object all ask one gateway, which can so tell a crowd.
            with asking(ids[zlib.crc32(items[0].key.encode()) % len(ids)] if ids else None):
                lines = "\n".join(map(request_line, items)).encode()
                answer = self._s3.get_near_gateways(Bucket=bucket, Items=lines, Missing="mark")
            told = zip(asked, json.loads(answer["Body"].read()), strict=True)
            return [Window(time.monotonic(), each) for _, each in told]
        except Exception as error:
            _log.debug("hints are asked for again later: %r", error)
            return [Window(time.monotonic()) for _ in asked]


class _Round:
    """Items that are read together, with a request and a thread for each gateway."""

    def __init__(
        self, s3: Any, balancer: Balancer, hints: Hints, part: Part, cuts: list[Cut]
    ) -> None:
        self._s3, self._balancer, self._hints = s3, balancer, hints
        self._part, self._cuts = part, cuts
        self._ended = threading.Event()
        self._lock = threading.Condition()
        self._turn = 0
        """The number of the item that the caller waits for, or has got last."""
        self._unplanned = 0
        """Bytes of items whose size no hint has told."""
        self._memory: dict[int, memoryview | NewBytes] = {}
        """Of the items that come in pieces, from their first piece until their turn."""

    def read(self, usual: Usual) -> Bodies:
        divided, count = shares(self._cuts), 0
        if len(divided) > 1:
            with closing(self._bodies(divided, usual)) as bodies:
                for body in bodies:
                    yield body
                    count += 1
        if rest := self._part.items[count:]:
            gateway = next(iter(divided)) if len(divided) == 1 else None
            yield from usual(Part(self._part.call, self._part.first + count, rest), gateway)

    def _bodies(self, divided: dict[str | None, list[Entry]], usual: Usual) -> Bodies:
        """Ends early if a request fails. No thread writes into the caller's memory after that."""
        awaited: list[list[SimpleQueue[Body | None]]] = [[] for _ in self._cuts]
        with ThreadPoolExecutor(len(divided), "strongroom-near") as threads:
            try:
                for gateway, share in divided.items():
                    results: SimpleQueue[Body | None] = SimpleQueue()
                    threads.submit(self._fetch, gateway, share, results)
                    for entry in share:
                        awaited[entry.number].append(results)
                for number, queues in enumerate(awaited):
                    self._begin_turn(number)
                    found: list[Body] = []
                    for results in queues:
                        if (result := results.get()) is None:
                            return
                        found.append(result)
                    if len(found) == 1:
                        yield found.pop()
                    elif any(isinstance(each, Missing) for each in found):
                        yield from self._read_again(number, usual)
                    else:
                        yield _finished(self._memory.pop(number))
            finally:
                self._ended.set()
                self._begin_turn(len(self._cuts))

    def _begin_turn(self, number: int) -> None:
        with self._lock:
            self._turn = number
            self._lock.notify_all()

    def _await_room(self, number: int, size: int) -> None:
        """Once items of unknown size would fill a round, they are read only in their turn."""
        with self._lock:
            self._unplanned += max(size - self._cuts[number].size, 0)
            self._lock.wait_for(lambda: self._unplanned <= ROUND_BYTES or number <= self._turn)
        if self._ended.is_set():
            raise RuntimeError("the round has ended")

    def _read_again(self, number: int, usual: Usual) -> Bodies:
        """The object has changed since its hint, or cannot be read. One request tells which."""
        part, item = self._part, self._cuts[number].item
        self._hints.forget(_window_key(part.call.bucket, item, 0))
        self._memory.pop(number, None)
        return usual(Part(part.call, part.first + number, [item]), None)

    def _fetch(
        self, gateway: str | None, share: list[Entry], results: SimpleQueue[Body | None]
    ) -> None:
        """Gives a result for each entry. None stands for all that are left."""
        arrived = 0
        try:
            # A connection that breaks gets one more try, at any gateway.
            for near in (gateway, None):
                try:
                    for body in self._receive(near, share[arrived:]):
                        results.put(body)
                        arrived += 1
                    return
                except BrokenAnswerError:
                    if arrived == len(share):
                        return
        except Exception as error:
            _log.debug("a near read is repeated in the usual way: %r", error)
        finally:
            results.put(None)

    def _receive(self, gateway: str | None, share: list[Entry]) -> Iterator[Body]:
        began, received, bucket = time.monotonic(), 0, self._part.call.bucket
        views: list[memoryview] = []

        def memory(at: int, size: int) -> memoryview | list[memoryview] | None:
            nonlocal received
            received += size
            number, _, pieces = share[at]
            if not pieces:
                self._await_room(number, size)
                return self._part.memory(number, size) if self._part.call.targets else None
            whole = self._memory_of(number)
            views[:] = (whole[piece] for piece in pieces)
            if sum(map(len, views)) != size:
                raise RuntimeError("pieces have other lengths than their hint says")
            return views

        lines = "\n".join(entry.line for entry in share).encode()
        with asking(gateway):
            answer = self._s3.batch_get_objects(Bucket=bucket, Items=lines, Missing="mark")
        with closing(Response(answer["Body"])) as response:
            for body, entry in zip(entries(response, memory), share, strict=True):
                # While a view is left, the bytes of its item would be copied.
                while views:
                    views.pop().release()
                yield b"" if entry.pieces and not isinstance(body, Missing) else body
                if self._ended.is_set() and entry is not share[-1]:
                    return
        if self._unplanned <= ROUND_BYTES:
            self._balancer.note_pace(gateway, received, time.monotonic() - began)

    def _memory_of(self, number: int) -> memoryview:
        part, size = self._part, self._cuts[number].size
        with self._lock:
            if number not in self._memory:
                has_targets = part.call.targets is not None
                self._memory[number] = part.memory(number, size) if has_targets else NewBytes(size)
            memory = self._memory[number]
        return memory.view if isinstance(memory, NewBytes) else memory


def _finished(memory: memoryview | NewBytes) -> Body:
    return memory.finish() if isinstance(memory, NewBytes) else memory


def _item(item: str | Item) -> Item:
    return Item(item) if isinstance(item, str) else item


def _is_whole(item: str | Item) -> bool:
    return isinstance(item, str) or (item.range is None and item.member is None)


def _hinted_length(item: str | Item) -> int:
    """Of a range that is worth a hint, in an object that is long enough to have one. Else 0."""
    if isinstance(item, str) or item.range is None or item.member is not None:
        return 0
    first, length = item.range
    is_hinted = first >= 0 and length >= SMALLEST_RANGE and first + length >= SMALLEST_OBJECT
    return length if is_hinted else 0


def _window_key(bucket: str, item: Item, position: int) -> WindowKey:
    return WindowKey(item.bucket or bucket, item.key, item.version, position // WINDOW)
