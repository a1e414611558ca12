"""Reads random samples with one client for some seconds, and prints how many there were.

Every client runs in a process of its own and gets the same settings, in the variables of AWS.
"""

import asyncio
import multiprocessing
import os
import random
import resource
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import data
from data import BUCKET, LARGE, PARTS, SHARDS, SMALL, VOLUMES, Part

BATCH = 512
"""Samples in one batch of a client that has batches."""
Sizes = Iterator[list[int]]
"""The sizes of the samples in each round. The first round is not measured."""


def choose(part: Part, seed: int) -> Iterator[tuple[int, int]]:
    """Random objects, and the number of a member in each."""
    dice = random.Random(seed)
    while True:
        yield dice.randrange(part.objects), dice.randrange(SHARDS.length)


def strongroom(part: Part, seed: int) -> Sizes:
    """Batches, one after the other."""
    from strongroom import Client, Item

    def item(number: int, member: int) -> str | Item:
        name = data.key(part, number)
        return Item(name, member=data.member(member)) if part is SHARDS else name

    chosen = choose(part, seed)
    reader = Client()
    while True:
        items = [item(*next(chosen)) for _ in range({LARGE: 32, VOLUMES: 7}.get(part, BATCH))]
        yield list(map(len, reader.get(BUCKET, items)))


def buffers(part: Part, seed: int) -> Sizes:
    """A stream into reused memory, as docs/training/batch.md advises for large samples."""
    from strongroom import Buffers, Client

    chosen = choose(part, seed)
    reader, memory = Client(connections=2), Buffers()
    length, ahead = (14, 2) if part is VOLUMES else (1024, 64)
    while True:
        keys = [data.key(part, next(chosen)[0]) for _ in range(length)]
        yield list(map(len, reader.stream(BUCKET, keys, into=memory, read_ahead=ahead)))


def boto3(part: Part, seed: int) -> Sizes:
    """16 threads."""
    s3 = data.client()

    def get(chosen: tuple[int, int]) -> int:
        number, member = chosen
        options = {}
        if part is SHARDS:
            first, length = data.member_range(member)
            options["Range"] = f"bytes={first}-{first + length - 1}"
        answer = s3.get_object(Bucket=BUCKET, Key=data.key(part, number), **options)
        return len(answer["Body"].read())

    chosen = choose(part, seed)
    with ThreadPoolExecutor(16) as threads:
        while True:
            yield list(threads.map(get, [next(chosen) for _ in range(256)]))


def obstore(part: Part, seed: int) -> Sizes:
    """64 requests in flight, or 4 for the largest objects."""
    from obstore import get_async, get_range_async
    from obstore.store import S3Store

    options: dict[str, Any] = {}
    if ca := os.environ.get("AWS_CA_BUNDLE"):
        os.environ.setdefault("SSL_CERT_FILE", ca)
    endpoint = os.environ["AWS_ENDPOINT_URL"]
    options["client_options"] = {"allow_http": endpoint.startswith("http:")}
    store = S3Store(BUCKET, endpoint=endpoint, region="us-east-1", **options)

    length, in_flight = (14, 4) if part is VOLUMES else (1024, 64)

    async def get(number: int, member: int) -> int:
        name = data.key(part, number)
        if part is SHARDS:
            first, length = data.member_range(member)
            return len(await get_range_async(store, name, start=first, length=length))
        return len(await (await get_async(store, name)).bytes_async())

    async def round_of(chosen: list[tuple[int, int]]) -> list[int]:
        flying = asyncio.Semaphore(in_flight)

        async def one(number: int, member: int) -> int:
            async with flying:
                return await get(number, member)

        return await asyncio.gather(*(one(*pair) for pair in chosen))

    chosen = choose(part, seed)
    with asyncio.Runner() as runner:
        while True:
            yield runner.run(round_of([next(chosen) for _ in range(length)]))


def connector(part: Part, seed: int) -> Sizes:
    """The map-style data set of s3torchconnector, with the four workers of a `DataLoader`."""
    import torch
    from s3torchconnector import S3ClientConfig, S3MapDataset

    addresses = [f"s3://{BUCKET}/{data.key(part, number)}" for number in range(part.objects)]
    samples = S3MapDataset.from_objects(
        addresses,
        region="us-east-1",
        endpoint=os.environ["AWS_ENDPOINT_URL"],
        transform=lambda reader: len(reader.read()),
        s3client_config=S3ClientConfig(force_path_style=True),
    )
    yield from _loaded(torch, samples, seed)


def loader(part: Part, seed: int) -> Sizes:
    """The map-style data set of Strongroom's package, with the same workers."""
    import torch

    from strongroom import Objects, Shards
    from strongroom.torch import MapDataset

    if part is SHARDS:
        shards = Shards(BUCKET, part.prefix)
        samples = MapDataset(shards, lambda sample: len(sample["bin"]))
    else:
        names = [data.key(part, number) for number in range(part.objects)]
        samples = MapDataset(Objects(BUCKET, keys=names), lambda sample: len(sample.body))
    yield from _loaded(torch, samples, seed)


def webdataset(part: Part, seed: int) -> Sizes:
    """Whole shards, whose samples are shuffled in a buffer, with the same workers."""
    import torch
    from webdataset import WebDataset

    s3 = data.client()
    names = [data.key(part, number) for number in range(part.objects)]
    addresses = [
        s3.generate_presigned_url("get_object", {"Bucket": BUCKET, "Key": name}) for name in names
    ]
    shards = [f"pipe:curl --silent --fail '{address}'" for address in addresses]
    samples = WebDataset(shards, shardshuffle=len(shards), seed=seed).shuffle(1000)
    samples = samples.map(lambda sample: len(sample["bin"]))
    while True:
        yield from torch.utils.data.DataLoader(
            samples, batch_size=BATCH, num_workers=4, collate_fn=list
        )


def _loaded(torch: Any, samples: Any, seed: int) -> Sizes:
    shuffle = torch.Generator().manual_seed(seed)
    while True:
        yield from torch.utils.data.DataLoader(
            samples,
            batch_size=BATCH,
            shuffle=True,
            generator=shuffle,
            num_workers=4,
            collate_fn=list,
        ).__iter__()


CLIENTS: dict[str, Callable[[Part, int], Sizes]] = {
    "strongroom": strongroom,
    "buffers": buffers,
    "boto3": boto3,
    "obstore": obstore,
    "connector": connector,
    "loader": loader,
    "webdataset": webdataset,
}


def used() -> float:
    """The processor time of this process and its workers."""
    parts = [resource.getrusage(of) for of in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)]
    running = 0
    for child in multiprocessing.active_children():
        # Those that run are not among the others. Fields 14 and 15 are ticks; the name in field 2
        # may have spaces.
        fields = Path(f"/proc/{child.pid}/stat").read_text().rsplit(")", 1)[1].split()
        running += int(fields[11]) + int(fields[12])
    ended = sum(part.ru_utime + part.ru_stime for part in parts)
    return ended + running / os.sysconf("SC_CLK_TCK")


def main(name: str, part: Part, seconds: float, seed: int) -> None:
    expected = SMALL.length if part is SHARDS else part.length
    count = 0
    sizes = CLIENTS[name](part, seed)
    _ = next(sizes)  # Connections and processes are there from now on.
    began, cpu = time.monotonic(), used()
    for found in sizes:
        for size in found:
            if size != expected:
                raise SystemExit(f"a sample has {size} bytes instead of {expected}")
            count += 1
        if time.monotonic() - began >= seconds:
            break
    took = time.monotonic() - began
    data.report({"samples/s": count / took, "µs of CPU": (used() - cpu) / count * 1e6})


if __name__ == "__main__":
    main(sys.argv[1], PARTS[sys.argv[2]], float(sys.argv[3]), int(sys.argv[4]))
