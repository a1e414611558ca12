"""Reads shuffled windows of 4 096 tokens with one loader, and prints how many come in a second.

Each loader has the same tokens in its own format, the same workers and batches, an empty local
cache, and otherwise its default settings. The clock runs from the making of the data set to the end
of one epoch, so a loader that downloads whole shards uses all that it has downloaded. A window that
is damaged, missing or repeated ends the run.
"""

import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import data
import numpy
from data import BUCKET

LENGTH = 4096
SOURCES = 10
FILES = 20
WINDOWS_OF_A_FILE = 6400
"""50 MiB. The other formats have shards of their usual 64 MB."""
WINDOWS = FILES * WINDOWS_OF_A_FILE
BATCH = 256
WORKERS = 2
Batches = Iterable[Any]
Loader = Callable[[str, int], Batches]
"""Takes a folder for its cache, and a seed."""


def tokens(file: int) -> Any:
    """The windows of a file. Each has its number in its first two and in its last two tokens."""
    shape = WINDOWS_OF_A_FILE, LENGTH
    windows = numpy.random.default_rng(file).integers(50_000, size=shape, dtype="uint16")
    numbers = numpy.arange(WINDOWS_OF_A_FILE) + file * WINDOWS_OF_A_FILE
    windows[:, :2] = windows[:, -2:] = numpy.stack(divmod(numbers, 1 << 15), axis=1)
    return windows


def documents(file: int) -> Iterator[Any]:
    """What LitData's `optimize` takes."""
    yield from tokens(file)


def fill(formats: list[str]) -> None:
    s3 = data.client()
    for file in range(FILES):
        key = f"tokens/{file % SOURCES}/{file:02}.bin"
        s3.put_object(Bucket=BUCKET, Key=key, Body=tokens(file).tobytes())
    for name in formats:
        with tempfile.TemporaryDirectory() as folder:
            out = Path(folder, "out")
            {"mosaic": write_mosaic, "litdata": write_litdata}[name](out)
            for path in out.iterdir():
                s3.put_object(Bucket=BUCKET, Key=f"{name}/{path.name}", Body=path.read_bytes())


def write_mosaic(out: Path) -> None:
    from streaming import MDSWriter

    with MDSWriter(out=str(out), columns={"tokens": f"ndarray:uint16:{LENGTH}"}) as writer:
        for file in range(FILES):
            for window in tokens(file):
                writer.write({"tokens": window})


def write_litdata(out: Path) -> None:
    os.environ["DATA_OPTIMIZER_CACHE_FOLDER"] = str(out.parent / "chunks")
    os.environ["DATA_OPTIMIZER_DATA_CACHE_FOLDER"] = str(out.parent / "data")
    from litdata import TokensLoader, optimize

    optimize(
        documents,
        list(range(FILES)),
        output_dir=str(out),
        chunk_size=LENGTH * 8000,
        item_loader=TokensLoader(),
        num_workers=1,
        start_method="fork",
    )


def strongroom(is_mixture: bool, run: int = 1) -> Loader:
    """All files as one data set, or as ten with the same weight."""
    from strongroom import Client, Mixture, Tokens
    from strongroom.torch import DataLoader, StreamingDataset

    def batches(cache: str, seed: int) -> Batches:
        client = Client()

        def source(prefix: str) -> Any:
            return Tokens(BUCKET, prefix, length=LENGTH, dtype="uint16", run=run, client=client)

        samples = (
            Mixture([(source(f"tokens/{number}/"), 1) for number in range(SOURCES)])
            if is_mixture
            else source("tokens/")
        )
        dataset: Any = StreamingDataset(samples, batch_size=BATCH, seed=seed)
        return DataLoader(dataset, num_workers=WORKERS)

    return batches


def mosaic() -> Loader:
    os.environ["S3_ENDPOINT_URL"] = os.environ["AWS_ENDPOINT_URL"]
    from streaming import StreamingDataLoader, StreamingDataset
    from streaming.base.util import clean_stale_shared_memory

    clean_stale_shared_memory()

    def batches(cache: str, seed: int) -> Batches:
        remote = f"s3://{BUCKET}/mosaic"
        dataset = StreamingDataset(
            remote=remote, local=cache, batch_size=BATCH, shuffle=True, shuffle_seed=seed
        )
        # Forked workers would share the connection that has fetched the index, and mix responses.
        for stream in dataset.streams:
            stream._downloader.clean_up()
        loader = StreamingDataLoader(dataset, batch_size=BATCH, num_workers=WORKERS)
        return (batch["tokens"] for batch in loader)

    return batches


def litdata() -> Loader:
    from litdata import StreamingDataLoader, StreamingDataset, TokensLoader
    from litdata.streaming import downloader

    # LitData downloads with obstore, and has no setting that lets it use http.
    downloader._OBSTORE_CLIENT_OPTIONS["allow_http"] = True

    def batches(cache: str, seed: int) -> Batches:
        dataset = StreamingDataset(
            f"s3://{BUCKET}/litdata",
            cache_dir=cache,
            item_loader=TokensLoader(block_size=LENGTH),
            shuffle=True,
            seed=seed,
        )
        return StreamingDataLoader(dataset, batch_size=BATCH, num_workers=WORKERS)

    return batches


def memory() -> Loader:
    """No store: what PyTorch's loader alone costs, if windows are collated and handed over."""
    import torch.utils.data

    files = [tokens(file) for file in range(FILES)]

    class Windows(torch.utils.data.Dataset[Any]):
        def __len__(self) -> int:
            return WINDOWS

        def __getitem__(self, number: int) -> Any:
            return files[number // WINDOWS_OF_A_FILE][number % WINDOWS_OF_A_FILE]

    def batches(cache: str, seed: int) -> Batches:
        torch.manual_seed(seed)
        return torch.utils.data.DataLoader(Windows(), BATCH, shuffle=True, num_workers=WORKERS)

    return batches


LOADERS: dict[str, Callable[[], Loader]] = {
    "strongroom": lambda: strongroom(is_mixture=False),
    "runs": lambda: strongroom(is_mixture=False, run=16),
    "mixture": lambda: strongroom(is_mixture=True),
    "memory": memory,
    "mosaic": mosaic,
    "litdata": litdata,
}
"""Each imports its packages, which is not measured."""


def main(name: str, seed: int) -> None:
    loader, numbers, first = LOADERS[name](), [], 0.0
    with tempfile.TemporaryDirectory() as cache:
        began = time.monotonic()
        for batch in loader(cache, seed):
            first = first or time.monotonic() - began
            windows = batch.numpy()
            if windows.shape[1] != LENGTH or (windows[:, :2] != windows[:, -2:]).any():
                raise SystemExit("a window is damaged")
            numbers.append(windows[:, :2].astype("int64") @ [1 << 15, 1])
        took = time.monotonic() - began
    if not numpy.array_equal(numpy.sort(numpy.concatenate(numbers)), numpy.arange(WINDOWS)):
        raise SystemExit("the epoch does not have each window once")
    files = [len(numpy.unique(batch // WINDOWS_OF_A_FILE)) for batch in numbers]
    data.report(
        {
            "windows/s": WINDOWS / took,
            "seconds to the first batch": first,
            "files in a batch": sum(files) / len(files),
        }
    )


if __name__ == "__main__":
    if sys.argv[1] == "fill":
        fill(sys.argv[2:])
    else:
        main(sys.argv[1], int(sys.argv[2]))
