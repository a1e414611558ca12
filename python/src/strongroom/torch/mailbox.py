"""Shared memory between a rank and its workers.

A worker gets a copy of the data set when it starts, and may live for many epochs. What changes
later reaches it here. There are no locks: a slot is read only while its writer waits.

Ranks never share a mailbox, although they may inherit one from the process that started them.
"""

from __future__ import annotations

import os
import pickle
import zlib
from enum import IntEnum
from typing import Any

import torch
from torch.utils.data import get_worker_info

SLOT_BYTES = 512
MOST_WORKERS = 256


class Slot(IntEnum):
    ORDER = 0
    """The `RunOrder`."""
    PLAN = 1
    """The plan of the current loop, for workers of `strongroom.torch.DataLoader`."""
    CURSOR = 2
    """The cursor, for workers of other loaders."""
    BEGUN = 3
    """One for each worker of another loader: the `Begun` of a loop that nobody counts."""
    LOADED = BEGUN + MOST_WORKERS
    """One for each worker of `StatefulDataLoader`: the place in the state that it has loaded."""
    ERASED = LOADED + MOST_WORKERS
    """From here on, 64 bits for each worker: its erased samples. They may be read at any time."""


class _Shared:
    def __init__(self, *shape: int) -> None:
        self._own(torch.zeros(*shape, dtype=torch.uint8, device="cpu"))

    def __getstate__(self) -> tuple[torch.Tensor, int]:
        return self._slots(), self._owner

    def __setstate__(self, state: tuple[torch.Tensor, int]) -> None:
        self._memory, self._owner = state
        # Only `multiprocessing` passes the memory itself on. `pickle` and `deepcopy` copy it.
        if not self._memory.is_shared():
            self._own(self._memory)

    def _slots(self) -> torch.Tensor:
        if self._owner != os.getpid() and get_worker_info() is None:
            self._own(self._memory)
        return self._memory

    def _own(self, memory: torch.Tensor) -> None:
        # Lightning makes data sets in inference mode, whose tensors cannot be changed outside it.
        with torch.inference_mode(False):
            self._memory, self._owner = memory.clone().share_memory_(), os.getpid()


class Noticeboard(_Shared):
    """One long text."""

    def put(self, text: str) -> None:
        data = bytearray(zlib.compress(text.encode(), 1))
        if len(data) > len(self._slots()):
            if get_worker_info():
                raise ValueError(
                    "the state is too large for workers: use strongroom.torch.DataLoader"
                )
            # Workers that run already keep the earlier memory.
            self._own(torch.zeros(2 * len(data), dtype=torch.uint8, device="cpu"))
        self._slots()[: len(data)] = torch.frombuffer(data, dtype=torch.uint8)

    def get(self) -> str:
        data = bytes(self._slots().tolist())
        return zlib.decompressobj().decompress(data).decode() if data[0] else ""


class Mailbox(_Shared):
    def __init__(self) -> None:
        super().__init__(Slot.ERASED + 8 * MOST_WORKERS // SLOT_BYTES, SLOT_BYTES)

    def put(self, slot: Slot, value: object, worker: int = 0) -> None:
        data = bytearray(pickle.dumps(value))
        if len(data) > SLOT_BYTES:
            raise ValueError("the seed or the epoch is too large: use numbers of 64 bits")
        self._slot(slot, worker)[: len(data)] = torch.frombuffer(data, dtype=torch.uint8)

    def get(self, slot: Slot, worker: int = 0) -> Any:
        """What was put there last, or `None`."""
        data = bytes(self._slot(slot, worker).tolist())
        return pickle.loads(data) if data[0] else None

    def has_any(self, slot: Slot) -> bool:
        """Whether any worker has put something there."""
        return bool(self._slots()[slot : slot + MOST_WORKERS, 0].any())

    def clear(self, slot: Slot) -> None:
        """Removes what all workers have put there."""
        self._slots()[slot : slot + MOST_WORKERS, 0] = 0

    def count_erased(self) -> None:
        worker = get_worker_info()
        self._erased()[worker.id % MOST_WORKERS if worker else 0] += 1

    def erased(self) -> int:
        """The sum of all workers."""
        return int(self._erased().sum())

    def _erased(self) -> torch.Tensor:
        return self._slots()[Slot.ERASED :].flatten().view(torch.int64)

    def _slot(self, slot: Slot, worker: int) -> torch.Tensor:
        if worker >= MOST_WORKERS:
            raise ValueError(
                f"this loader may have at most {MOST_WORKERS} workers: "
                "use fewer, or strongroom.torch.DataLoader"
            )
        return self._slots()[slot + worker]
