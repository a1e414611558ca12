"""Emulates accelerators as MLPerf Storage does, and prints how busy storage keeps them.

Each accelerator computes for a fixed time a batch, and reads the next batches meanwhile. Its
utilisation is the time in which it computes, divided by all of the time.
"""

import itertools
import json
import multiprocessing
import os
import queue
import random
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any, NamedTuple

import data
from data import BUCKET, IMAGES, VOLUMES, Part


class Workload(NamedTuple):
    """An accelerator at work, as MLPerf Storage configures it."""

    samples: Part
    batch: int
    compute: float
    """Seconds a batch."""


WORKLOADS = {
    "retinanet": Workload(IMAGES, 24, 0.04755),
    "unet3d": Workload(VOLUMES, 7, 0.323),
}
"""RetinaNet on a B200, UNet3D on an H100."""
AHEAD = 2
"""Batches that are read ahead."""


def batches(work: Workload, seed: int) -> Iterator[int]:
    """Reads batches, and yields their bytes."""
    from strongroom import Buffers, Client

    reader, memory = Client(threads=8), Buffers()
    dice = random.Random(seed)
    while True:
        names = [
            data.key(work.samples, dice.randrange(work.samples.objects)) for _ in range(work.batch)
        ]
        yield sum(map(len, reader.stream(BUCKET, names, into=memory)))


def accelerator(work: Workload, seed: int, seconds: float, begin: Any, results: Any) -> None:
    """Computes for some seconds, and reports its utilisation."""
    ready: queue.Queue[int] = queue.Queue(AHEAD)

    def read() -> None:
        for size in batches(work, seed):
            ready.put(size)

    threading.Thread(target=read, daemon=True).start()
    ready.get()
    begin.wait()
    began = time.monotonic()
    for done in itertools.count(1):
        ready.get()
        time.sleep(work.compute)
        took = time.monotonic() - began
        if took >= seconds:
            results.put(done * work.compute / took)
            results.close()
            results.join_thread()
            # The thread that reads ahead would fail while Python ends.
            os._exit(0)


def main(name: str, count: int, seconds: float) -> None:
    work = WORKLOADS[name]
    context = multiprocessing.get_context("spawn")
    begin, results = context.Barrier(count), context.Queue()
    running = [
        context.Process(target=accelerator, args=(work, seed, seconds, begin, results), daemon=True)
        for seed in range(count)
    ]
    for process in running:
        process.start()
    found = sorted(results.get(timeout=seconds + 300) for _ in running)
    print(json.dumps({"lowest": found[0], "mean": sum(found) / count}))
    sys.stdout.flush()


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), float(sys.argv[3]))
