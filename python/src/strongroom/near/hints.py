"""Which gateways are near the bytes of objects, as far as a process knows. No I/O."""

from __future__ import annotations

import os
import threading
from array import array
from bisect import bisect_right
from collections import OrderedDict
from collections.abc import Container
from itertools import accumulate
from typing import Any, NamedTuple

WINDOW = 256 << 20
"""A hint is about one such part of an object."""
MOST_WINDOWS = 4096
"""1 TiB of objects in about 12 MB."""
RETRIED_AFTER = 10.0
"""Seconds, for a hint that could not be had."""


class WindowKey(NamedTuple):
    bucket: str
    key: str
    version: str | None
    number: int


class Span(NamedTuple):
    """Bytes of an object, and whom to ask for them."""

    gateway: str | None
    """None stands for any."""
    first: int
    end: int


class Window:
    """The hint for one window. Without `told`, it is one that could not be had."""

    __slots__ = ("_ends", "_gateways", "_places", "pin", "size", "until")

    def __init__(self, now: float, told: Any = None) -> None:
        told = told or {}
        self.until = now + float(told.get("seconds", RETRIED_AFTER))
        self.size = int(told.get("size", 0))
        self.pin = str(told.get("pin", ""))
        spans, self._gateways = told.get("spans", ()), told.get("gateways", ())
        self._ends = array("I", accumulate(length for length, _ in spans))
        self._places = array("H", (place for _, place in spans))
        if max(self._places, default=-1) >= len(self._gateways):
            raise ValueError("a span has no list of gateways")

    def spans(self, first: int, end: int, usable: Container[str]) -> list[Span]:
        """Covers a range in this window. Only the `usable` gateways are named."""
        begins, spans = first - first % WINDOW, []
        for at in range(bisect_right(self._ends, first - begins), len(self._ends)):
            reached = min(begins + self._ends[at], end)
            if reached > first:
                spans.append(Span(self._choose(self._places[at], usable), first, reached))
                first = reached
            if first == end:
                return spans
        return [*spans, Span(None, first, end)]

    def _choose(self, place: int, usable: Container[str]) -> str | None:
        """Processes choose differently among the gateways of one host."""
        near: list[str] = [each for each in self._gateways[place] if each in usable]
        return near[os.getpid() % len(near) if len(near) > 1 else 0] if near else None


class Hints:
    """Those that were used last. Threads may share it."""

    def __init__(self) -> None:
        self._windows: OrderedDict[WindowKey, Window] = OrderedDict()
        self._lock = threading.Lock()

    def get(self, key: WindowKey, now: float) -> Window | None:
        with self._lock:
            window = self._windows.get(key)
            if window is None or now >= window.until:
                return None
            self._windows.move_to_end(key)
            return window

    def put(self, key: WindowKey, window: Window) -> None:
        with self._lock:
            self._windows[key] = window
            self._windows.move_to_end(key)
            if len(self._windows) > MOST_WINDOWS:
                self._windows.popitem(last=False)

    def forget(self, key: WindowKey) -> None:
        """All windows of its object."""
        with self._lock:
            for known in [each for each in self._windows if each[:3] == key[:3]]:
                del self._windows[known]
