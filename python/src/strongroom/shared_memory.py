"""A few bytes that equal sources of a process and of its workers have in common.

A program may make the same source several times, and a worker may load the state. So the bytes are
found by a name, and lie in shared memory. They begin as zeros. A pickle fills in those that still
are.
"""

from __future__ import annotations

from multiprocessing.context import get_spawning_popen
from multiprocessing.sharedctypes import RawArray
from typing import Any

_by_name: dict[str, SharedBytes] = {}


class SharedBytes:
    def __init__(self, name: str, memory: Any) -> None:
        self._name, self.memory = name, memory

    def __reduce__(self) -> tuple[Any, ...]:
        # Only a process that is being started can get the memory itself.
        memory = self.memory if get_spawning_popen() else None
        return _unpickled, (self._name, memory, bytes(self.memory))


def shared_bytes(name: str, size: int) -> SharedBytes:
    return _by_name.get(name) or _by_name.setdefault(name, SharedBytes(name, RawArray("B", size)))


def _unpickled(name: str, memory: Any, values: bytes) -> SharedBytes:
    shared = shared_bytes(name, len(values))
    if memory:
        # A spawned worker may have made the same source while it imported the program.
        shared.memory = memory
    else:
        for at, value in enumerate(values):
            if value and not shared.memory[at]:
                shared.memory[at] = value
    return shared
