"""Reads the batches of one process in an epoch, ahead of their use. This needs no PyTorch."""

from __future__ import annotations

from collections import deque
from collections.abc import Generator, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import islice
from typing import Any, NamedTuple

from strongroom.cursor import Place
from strongroom.reads import pipeline, side_by_side
from strongroom.share import Share
from strongroom.source import Order, Ordering, Samples, order_of, reads_of, sample_bytes_of

REQUEST_BATCHES = 16
REQUEST_SAMPLES = 1024
REQUEST_BYTES = 8 << 20
"""Batches share a request within these limits. To make and sign a request takes as long as to
receive a hundred small samples."""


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

    Each request that is read ahead has a thread and a pipeline. They take turns.
    """
    most = _most_batches(samples, plan.share.batch_size)

    def requests() -> Iterator[list[range]]:
        # The first batch waits for no other, and a short loop reads little in vain.
        rest, count = iter(plan.share.batches(plan.start.position, turn, workers)), 1
        while batches := list(islice(rest, count)):
            yield batches
            count = min(2 * count, most)

    def lane(number: int) -> Iterator[Iterator[list[Any]]]:
        return pipeline(
            side_by_side([reads_of(samples, list(map(order, positions))) for positions in batches])
            for batches in islice(requests(), number, None, read_ahead)
        )

    readers = ThreadPoolExecutor(read_ahead, "strongroom-ahead")
    running: deque[tuple[Iterator[Iterator[list[Any]]], Future[Any]]] = deque()
    try:
        for each in map(lane, range(read_ahead)):
            running.append((each, readers.submit(next, each, None)))
        for batches in requests():
            each, reading = running.popleft()
            found = reading.result()
            running.append((each, readers.submit(next, each, None)))
            yield from zip(batches, found, strict=True)
    finally:
        readers.shutdown(cancel_futures=True)


def _most_batches(samples: Samples[Any], batch_size: int) -> int:
    """How many batches share a request."""
    if (size := sample_bytes_of([samples])) is None:
        return 1
    fitting = min(REQUEST_SAMPLES, REQUEST_BYTES // size) // batch_size
    return max(1, min(fitting, REQUEST_BATCHES))
