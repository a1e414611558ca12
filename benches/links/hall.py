"""Stores the data of a hall's readers, or reads it with a process for each reader.

Arguments: store|read JOB STRONGROOM READERS SECONDS BYTES_A_SECOND

large        each reader gets its own objects of 32 MiB from the package
get          the same by plain GETs, which the package only spreads over the gateways
mount        the same as files of one mount
checkpoint   the same as ranges of a checkpoint, verified
members      batches of 64 members of 100 KB, shuffled over all tar shards
small        batches of 64 objects of 100 KB
same         each reader gets one and the same object of 16 MiB, once

`read` prints a line when the readers are ready, and starts them when it gets a line. After SECONDS
they begin nothing new. Then it prints a sample as JSON.
"""

from __future__ import annotations

import io
import json
import multiprocessing
import random
import statistics
import subprocess
import sys
import tarfile
import tempfile
import time
import zlib
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import strongroom
from strongroom.checkpoint import REQUEST_BYTES, REQUEST_ITEMS, REQUESTS, ranges
from strongroom.checkpoint.location import Location

BUCKET = "hall"
LARGE, SAME, SMALL, BATCH, MEMBERS = 32 << 20, 16 << 20, 100_000, 64, 300
SPARE = 1.35
"""Some readers are faster than others, and must not run out of data."""

verb, job, program = sys.argv[1:4]
readers, seconds, rate = map(int, sys.argv[4:])
content = random.Random(1).randbytes(LARGE)
first_bytes: list[float] = []


def store() -> None:
    client = strongroom.Client()
    client.expect_store()
    client.call("create_bucket", Bucket=BUCKET)
    body = {"members": shard, "small": lambda: content[:SMALL], "same": lambda: content[:SAME]}
    data = body.get(job, lambda: content)()
    count = 1 if job == "same" else int(SPARE * rate * seconds / len(data)) + readers
    ending = ".tar" if job == "members" else ""

    def put(number: int) -> None:
        client.call("put_object", Bucket=BUCKET, Key=f"data/{number:06}{ending}", Body=data)

    with ThreadPoolExecutor(8 if job == "small" else 3) as threads:
        list(threads.map(put, range(count)))
    if job == "members":
        quietly(sys.executable, "-m", "strongroom", "index", f"s3://{BUCKET}/data/")
    if job == "mount":
        quietly(program, "dataset", "tag", f"s3://{BUCKET}", "v1")


def shard() -> bytes:
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for number in range(MEMBERS):
            member = tarfile.TarInfo(f"{number:06}.jpg")
            member.size = SMALL
            tar.addfile(member, io.BytesIO(content[number : number + SMALL]))
    return file.getvalue()


def quietly(*command: str | Path) -> None:
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def read() -> None:
    keys = list(strongroom.Client().keys(BUCKET, "data/"))
    processes = multiprocessing.get_context("fork")
    start, results = processes.Barrier(readers + 1), processes.Queue()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        if job == "mount":
            quietly(program, "mount", f"s3://{BUCKET}--v1", folder, "--background")
            stack.callback(quietly, "fusermount3", "-uz", folder)
        shards = strongroom.Shards(BUCKET, "data/") if job == "members" else None
        taken = processes.Value("q", 0)

        def take(count: int, of: int) -> range:
            """The next ones that no reader has had."""
            with taken.get_lock():
                taken.value += count
                return range(min(taken.value - count, of), min(taken.value, of))

        def run() -> None:
            try:
                results.put(work(steps(keys, folder, shards, take), start.wait))
            except BaseException:
                start.abort()
                results.put(None)
                raise

        for _ in range(readers):
            processes.Process(target=run, daemon=True).start()
        start.wait()
        print("ready", flush=True)
        input()
        start.wait()
        found = [results.get() for _ in range(readers)]
        firsts = [each for _, own in found for each in own]
        sample = dict.fromkeys(["seconds", "requests", "p50", "p99", "client_cpu"], 0)
        first = 1000 * statistics.median(firsts or [0])
        print(json.dumps(sample | {"bytes": sum(size for size, _ in found), "first": first}))
        sys.stdout.flush()


def work(sizes: Iterator[int], wait: Callable[[], int]) -> tuple[int, list[float]]:
    next(sizes)
    wait()
    wait()
    end, total = time.monotonic() + seconds, 0
    for size in sizes:
        total += size
        if time.monotonic() >= end:
            return total, first_bytes
    if job != "same":
        raise RuntimeError("a reader has run out of data")
    return total, first_bytes


def steps(
    keys: list[str], folder: Path, shards: Any, take: Callable[[int, int], range]
) -> Iterator[int]:
    """Yields 0 when it is ready, and then the bytes of each step."""
    client = shards.client if shards else strongroom.Client()
    client.s3.meta  # noqa: B018 - opens the client
    order = random.Random(2).sample(range(len(shards)), len(shards)) if shards else []
    if shards:
        # Gateways then have the shards' tables in their caches, as for all but a run's first steps.
        shards.read([order[at] for at in take(BATCH, len(order))])
    yield 0
    if job == "same":
        yield checked(*client.get(BUCKET, keys))
    elif job == "members":
        while some := take(BATCH, len(order)):
            yield sum(len(each["jpg"]) for each in shards.read([order[at] for at in some]))
    elif job == "small":
        while some := take(BATCH, len(keys)):
            yield sum(map(checked, client.get(BUCKET, [keys[at] for at in some])))
    else:
        while some := take(1, len(keys)):
            yield read_large(client, keys[some[0]], folder)


def read_large(client: strongroom.Client, key: str, folder: Path) -> int:
    began = time.monotonic()
    if job == "large":
        return checked(*client.get(BUCKET, [key]))
    if job == "checkpoint":
        stored = ranges.Range(Location(BUCKET, key), 0, LARGE, zlib.crc32(content))
        limits = ranges.Limits(REQUEST_BYTES, REQUEST_ITEMS, REQUESTS)
        return sum(len(body) for _, body in ranges.read(client, [stored], limits))
    with (
        (folder / key).open("rb", buffering=0)
        if job == "mount"
        else client.call("get_object", Bucket=BUCKET, Key=key)["Body"]
    ) as file:
        pieces = [file.read(1)]
        first_bytes.append(time.monotonic() - began)
        while piece := file.read(1 << 20):
            pieces.append(piece)
    return checked(b"".join(pieces))


def checked(body: bytes) -> int:
    if len(body) not in (LARGE, SAME, SMALL) or not content.startswith(body):
        raise RuntimeError("an object has wrong bytes")
    return len(body)


store() if verb == "store" else read()
