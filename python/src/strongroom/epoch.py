"""Reads the batches of one process in an epoch, ahead of their use. This needs no PyTorch."""

from __future__ import annotations

from collections import deque
from collections.abc import Generator, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import islice
from typing import Any, NamedTuple

from strongroom.cursor import Place
from strongroom.reads import pipeline
from strongroom.share import Share
from strongroom.source import Order, Ordering, Samples, order_of, reads_of


class Plan(NamedTuple):
    """All that decides which batches a rank gets in a loop."""

    share: Share
    start: Place
    seed: int
    shuffle: bool
    ordering: Ordering = Ordering()

    def order(self, samples: Samples[Any]) -> Order:
        return order_of(samples, self.seed if self.shuffle else None, self.start.epoch)


def read_epoch(
    samples: Samples[Any], plan: Plan, order: Order, turn: int, workers: int, read_ahead: int
) -> Generator[tuple[range, list[Any]], None, None]:
    """The positions and the samples of each batch of a worker.

    Each batch that is read ahead has a thread and a pipeline. They take turns.
    """

    def batches() -> Iterator[range]:
        return plan.share.batches(plan.start.position, turn, workers)

    def lane(number: int) -> Iterator[list[Any]]:
        own = islice(batches(), number, None, read_ahead)
        return pipeline(reads_of(samples, list(map(order, positions))) for positions in own)

    readers = ThreadPoolExecutor(read_ahead, "strongroom-ahead")
    running: deque[tuple[Iterator[list[Any]], Future[Any]]] = deque()
    try:
        for each in map(lane, range(read_ahead)):
            running.append((each, readers.submit(next, each, None)))
        for positions in batches():
            each, reading = running.popleft()
            found = reading.result()
            running.append((each, readers.submit(next, each, None)))
            yield positions, found
    finally:
        readers.shutdown(cancel_futures=True)
