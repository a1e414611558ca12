"""Runs requests before their results are needed."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Iterable
from concurrent.futures import Executor, Future, wait
from typing import TypeVar

T = TypeVar("T")


def in_order(
    threads: Executor, tasks: Iterable[Callable[[], T]], ahead: int
) -> Generator[T, None, None]:
    """The results of the tasks. While the caller has one, the next `ahead` tasks run or are done.

    No task runs any more once this has ended or was closed, so tasks may write into the caller's
    memory.
    """
    running: deque[Future[T]] = deque()
    try:
        for task in tasks:
            running.append(threads.submit(task))
            if len(running) > ahead:
                yield _first(running)
        while running:
            yield _first(running)
    finally:
        wait([task for task in running if not task.cancel()])


def _first(running: deque[Future[T]]) -> T:
    # A task stays in the queue until it is done, because the wait can be interrupted.
    result = running[0].result()
    running.popleft()
    return result
