"""What a process keeps of an index, in bounded memory.

It has two generations in place of a list of last uses. So it needs no lock, which a forked worker
could inherit while it is held.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any, Generic, TypeVar

V = TypeVar("V")


class Cache(Generic[V]):
    """Holds about `limit` bytes, and in any case what the last `kept_uses` calls of `get` used."""

    def __init__(self, limit: int, kept_uses: int = 0) -> None:
        self._limit, self._kept_uses = limit, kept_uses
        self._new: dict[Hashable, tuple[V, int]] = {}
        self._old: dict[Hashable, tuple[V, int]] = {}
        self._bytes = self._uses = 0

    def __reduce__(self) -> tuple[Any, ...]:
        return Cache, (self._limit, self._kept_uses)

    def get(self, key: Hashable) -> V | None:
        self._uses += 1
        found = self._new.get(key)
        if found is None and (found := self._old.pop(key, None)) is not None:
            self.put(key, *found)
        return None if found is None else found[0]

    def put(self, key: Hashable, value: V, size: int) -> None:
        if key not in self._new:
            if 2 * self._bytes >= self._limit and self._uses >= self._kept_uses:
                self._old, self._new, self._bytes, self._uses = self._new, {}, 0, 0
            self._bytes += size
        self._new[key] = value, size
