"""Schedulers and `torchrun` send SIGTERM to a rank and to its workers. All must finish the step."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple


@contextmanager
def on_sigterm(note: Callable[[], None]) -> Iterator[None]:
    """A program that handles the signal itself keeps its handler."""
    is_main = threading.current_thread() is threading.main_thread()
    if not is_main or signal.getsignal(signal.SIGTERM) != signal.SIG_DFL:
        yield
        return
    signal.signal(signal.SIGTERM, lambda *_: note())
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


def shield_workers(loader: Any) -> None:
    loader = getattr(loader, "base_dataloader", loader)
    if getattr(loader, "num_workers", 0) and not isinstance(loader.worker_init_fn, _Shield):
        loader.worker_init_fn = _Shield(loader.worker_init_fn, os.getpid())


class _Shield(NamedTuple):
    """A worker obeys only the SIGTERM of its rank, which would otherwise wait for it for ever."""

    then: Callable[[int], None] | None
    rank_process: int

    def __call__(self, worker: int) -> None:
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        # Threads that exist already do not block it.
        signal.signal(signal.SIGTERM, lambda *_: None)
        threading.Thread(target=self._wait, daemon=True).start()
        if self.then:
            self.then(worker)

    def _wait(self) -> None:
        while signal.sigwaitinfo([signal.SIGTERM]).si_pid != self.rank_process:
            pass
        os._exit(0)
