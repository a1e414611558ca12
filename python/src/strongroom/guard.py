"""Keeps a new run from reading the wrong files, and lets a saved run go on with the files it has.

A source is made before a state is loaded, so its refusal waits for the first read. The state may be
loaded in a worker, or into another part of a split that has a source of its own. So equal sources
of a process and of its workers share what they know of states, in shared memory.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from strongroom.errors import StaleIndexError
from strongroom.shared_memory import shared_bytes

NEW, RESUMED, RESUMED_UNCOMPARED = range(3)
"""A state says whether its run compares the index with the folder. Earlier releases did not."""


class Guard:
    def __init__(
        self,
        source: str,
        refusal: ValueError | None,
        comparison: Callable[[Sequence[int], int], None] | None = None,
    ) -> None:
        """`comparison` gets the numbers of the samples that are read, and the number of all."""
        self.refusal, self._comparison = refusal, comparison
        self._stage = shared_bytes(f"guard {source} {refusal}", 1)

    @property
    def compares(self) -> bool:
        return self._comparison is not None and self._stage.memory[0] != RESUMED_UNCOMPARED

    @property
    def refuses(self) -> bool:
        return self.refusal is not None and self._stage.memory[0] == NEW

    def check(self, indices: Sequence[int] = (), length: int = 1) -> None:
        """Before these samples are read."""
        if self.refusal and self.refuses:
            raise type(self.refusal)(*self.refusal.args)
        if self._comparison and self.compares:
            self._comparison(indices, length)

    def resume(self, *, compares: bool) -> None:
        """A loaded state has fixed the run's files."""
        self._stage.memory[0] = RESUMED if compares else RESUMED_UNCOMPARED


def has_refusal(guard: Guard | None) -> bool:
    """Whether a new run would be refused. No state excuses a stale index for further files."""
    return bool(guard and guard.refusal and not isinstance(guard.refusal, StaleIndexError))


def after_reopening(old: Guard | None, new: Guard | None, *, had_reason: bool) -> Guard | None:
    """The guard of a run that takes further files. No state covers those, so they are refused at
    once, unless the run's own files have a reason against them, too.
    """
    if old:
        old.check()
    if not (new and new.refusal):
        return new
    is_stale = isinstance(new.refusal, StaleIndexError)
    if is_stale or not (had_reason or (old and old.refusal)):
        raise new.refusal
    return None
