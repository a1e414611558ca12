"""Reads the same shards of MDS with one loader, and prints how many samples come in a second.

Each loader has the same workers and batches, an empty local cache, and otherwise its default
settings. The clock runs from the making of the data set to the end of one shuffled epoch. A sample
that is damaged, missing or repeated ends the run.

    mds.py fill
    mds.py CLIENT SEED      strongroom or mosaic; with the ending -zstd, on compressed shards
"""

import os
import resource
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import data
import numpy
from data import BUCKET

TOKENS = 2048
SAMPLES = 48_000
"""About 200 MB."""
SHARD_BYTES = 16 << 20
BATCH = 256
WORKERS = 2
COLUMNS = {"number": "int", "source": "str", "tokens": f"ndarray:uint16:{TOKENS}"}
"""The text makes the lengths of samples differ, so that a loader has to look up their offsets."""
Loader = Callable[[str, str, int], Iterable[Any]]
"""Takes the prefix, a folder for its cache, and a seed."""


def fill() -> None:
    from streaming import MDSWriter

    s3 = data.client()
    for prefix, compression in (("mds", None), ("mds-zstd", "zstd")):
        dice = numpy.random.default_rng(0)
        with tempfile.TemporaryDirectory() as folder:
            out = Path(folder, "out")
            options = {"compression": compression, "size_limit": SHARD_BYTES}
            with MDSWriter(out=str(out), columns=COLUMNS, **options) as writer:
                for number in range(SAMPLES):
                    # Small tokens are frequent, as in text, so the shards compress.
                    tokens = (50_000 ** dice.random(TOKENS)).astype("uint16")
                    tokens[0] = tokens[-1] = number
                    writer.write({"number": number, "source": f"web/{number}", "tokens": tokens})
            for path in out.iterdir():
                s3.put_object(Bucket=BUCKET, Key=f"{prefix}/{path.name}", Body=path.read_bytes())


def strongroom() -> Loader:
    from strongroom.mds import MDS
    from strongroom.torch import DataLoader, StreamingDataset

    def batches(prefix: str, cache: str, seed: int) -> Iterable[Any]:
        dataset: Any = StreamingDataset(MDS(BUCKET, prefix), batch_size=BATCH, seed=seed)
        return DataLoader(dataset, num_workers=WORKERS)

    return batches


def mosaic() -> Loader:
    os.environ["S3_ENDPOINT_URL"] = os.environ["AWS_ENDPOINT_URL"]
    from streaming import StreamingDataLoader, StreamingDataset
    from streaming.base.util import clean_stale_shared_memory

    clean_stale_shared_memory()

    def batches(prefix: str, cache: str, seed: int) -> Iterable[Any]:
        remote = f"s3://{BUCKET}/{prefix}"
        dataset = StreamingDataset(
            remote=remote, local=cache, batch_size=BATCH, shuffle=True, shuffle_seed=seed
        )
        # Forked workers would share the connection that has fetched the index, and mix responses.
        for stream in dataset.streams:
            stream._downloader.clean_up()
        return StreamingDataLoader(dataset, batch_size=BATCH, num_workers=WORKERS)

    return batches


LOADERS: dict[str, Callable[[], Loader]] = {"strongroom": strongroom, "mosaic": mosaic}
"""Each imports its packages, which is not measured."""


def processor_seconds() -> float:
    """Of this process and of the workers that have ended."""
    usages = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(usage.ru_utime + usage.ru_stime for usage in usages)


def main(client: str, seed: int) -> None:
    name, dash, compression = client.partition("-")
    loader, numbers, first = LOADERS[name](), [], 0.0
    with tempfile.TemporaryDirectory() as cache:
        began, used = time.monotonic(), processor_seconds()
        for batch in loader(f"mds{dash}{compression}", cache, seed):
            first = first or time.monotonic() - began
            own, tokens = batch["number"].numpy(), batch["tokens"].numpy()
            if (own != tokens[:, [0, TOKENS - 1]].T).any() or batch["source"][0] != f"web/{own[0]}":
                raise SystemExit("a sample is damaged")
            numbers.append(own.copy())
        took, used = time.monotonic() - began, processor_seconds() - used
    if not numpy.array_equal(numpy.sort(numpy.concatenate(numbers)), numpy.arange(SAMPLES)):
        raise SystemExit("the epoch does not have each sample once")
    data.report(
        {
            "samples/s": SAMPLES / took,
            "seconds to the first batch": first,
            "processor seconds of the loader": used,
        }
    )


if __name__ == "__main__":
    if sys.argv[1] == "fill":
        fill()
    else:
        main(sys.argv[1], int(sys.argv[2]))
