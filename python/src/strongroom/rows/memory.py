"""What a process keeps of files: decoded row groups, layouts and dictionaries.

The batches that are read ahead need the same row groups at the same time. So one thread loads a
row group, and the others wait for it. A thread never waits or yields while others wait for it.
"""

from __future__ import annotations

import os
import threading
from collections import OrderedDict, deque
from collections.abc import Callable, Hashable, Iterable, Iterator
from concurrent.futures import Future
from typing import Any, NamedTuple, TypeVar

K = TypeVar("K", bound=Hashable)
LOAD_BYTES = 16 << 20
"""A thread loads about so many stored bytes at once, and leaves the rest to others."""


class Limits(NamedTuple):
    size: int
    kept_rows: int
    """What so many last rows have used stays, although `size` is exceeded,"""
    most_kept: int
    """unless that is more than so many things."""


class Memory:
    """Drops what was used least recently. It is empty in each new process."""

    def __init__(self) -> None:
        self._processes: dict[int, _State] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        return Memory, ()

    def count_rows(self, rows: int) -> None:
        state = self._state()
        with state.lock:
            state.rows += rows

    def get(self, keys: Iterable[K]) -> dict[K, Any]:
        """Those that are there."""
        state = self._state()
        with state.lock:
            return {key: state.use(key) for key in keys if key in state.kept}

    def put(self, key: Hashable, value: Any, size: int, limits: Limits) -> None:
        state = self._state()
        with state.lock:
            if key not in state.kept:
                state.kept[key] = _Kept(value, size, state.rows)
                state.size += size
            while state.size > limits.size:
                oldest = next(iter(state.kept.values()))
                is_recent = state.rows - oldest.row <= limits.kept_rows
                if is_recent and len(state.kept) <= limits.most_kept:
                    break
                state.size -= state.kept.popitem(last=False)[1].size

    def load(
        self, sizes: dict[K, int], load: Callable[[list[K]], dict[K, Any]]
    ) -> Iterator[tuple[K, Any]]:
        """Each value, from `load` in this thread or in another one. `load` puts what it returns."""
        state, wanted = self._state(), deque(sizes)
        awaited: deque[tuple[K, Future[Any]]] = deque()
        while wanted or awaited:
            found: dict[K, Any] = {}
            own: list[K] = []
            size = 0
            try:
                with state.lock:
                    while wanted and size < LOAD_BYTES:
                        if (key := wanted.popleft()) in state.kept:
                            found[key] = state.use(key)
                        elif key in state.loading:
                            awaited.append((key, state.loading[key]))
                        else:
                            state.loading[key] = Future()
                            own.append(key)
                            size += sizes[key]
                found.update(load(own) if own else {})
            finally:
                with state.lock:
                    for key in own:
                        state.loading.pop(key).set_result(found.get(key))
            yield from found.items()
            while awaited and not wanted:
                key, future = awaited.popleft()
                # The other thread may have failed for a row group that this one does not need.
                if (value := future.result()) is None:
                    wanted.append(key)
                else:
                    yield key, value

    def _state(self) -> _State:
        """A forked worker could inherit a lock that is held, and loads that nobody finishes."""
        process = os.getpid()
        return self._processes.get(process) or self._processes.setdefault(process, _State())


class _Kept:
    def __init__(self, value: Any, size: int, row: int) -> None:
        self.value, self.size, self.row = value, size, row


class _State:
    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.kept: OrderedDict[Hashable, _Kept] = OrderedDict()
        self.loading: dict[Hashable, Future[Any]] = {}
        self.size = self.rows = 0

    def use(self, key: Hashable) -> Any:
        self.kept.move_to_end(key)
        kept = self.kept[key]
        kept.row = self.rows
        return kept.value
