"""The processes that save or load together. One alone needs no PyTorch."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple, TypeVar

T = TypeVar("T")


class Ranks(NamedTuple):
    """All ranks of the default process group, or this process alone."""

    rank: int = 0
    size: int = 1

    def each(self, task: Callable[[], T]) -> list[T]:
        """Runs a task on every rank. All ranks get all results, or all ranks fail."""
        try:
            result = task()
        except Exception as error:
            self._gather((None, f"rank {self.rank} has failed: {error}"))
            raise
        results, faults = zip(*self._gather((result, "")), strict=True)
        if any(faults):
            raise RuntimeError(next(filter(None, faults)))
        return list(results)

    def first(self, task: Callable[[], T]) -> T:
        found: list[Any] = self.each(lambda: None if self.rank else task())
        result: T = found[0]
        return result

    def _gather(self, own: Any) -> list[Any]:
        found = [own] * self.size
        if self.size > 1:
            import torch.distributed

            torch.distributed.all_gather_object(found, own)
        return found


ALONE = Ranks()
