"""Reads compressed JSON lines with one loader, and prints how many come in a second.

Each loader has the same files of gzip, the same workers and batches, and otherwise its default
settings for a shuffled stream. The clock runs from the making of the data set to the end of one
epoch. Our index is written with the files, as the manual advises. A sample that is damaged, missing
or repeated ends the run.
"""

import gzip
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from typing import Any
from zlib import crc32

import data
from data import BUCKET

PREFIX = "compressed/"
FILES = 32
LINES_OF_A_FILE = 640
"""About 1.4 MB before compression. Lines have 2 KB on average, as those of C4."""
LINES = FILES * LINES_OF_A_FILE
BATCH = 256
WORKERS = 2
Batches = Iterable[list[int]]
Loader = Callable[[int], Batches]
"""Takes a seed."""


def fill() -> None:
    s3, dice = data.client(), random.Random(0)
    letters = "etaoinshrdlucmfw"
    words = ["".join(dice.choices(letters, k=dice.randrange(2, 9))) for _ in range(20_000)]
    weights = [1 / rank for rank in range(1, len(words) + 1)]
    prose = " ".join(dice.choices(words, weights, k=1_000_000))
    for file in range(FILES):
        lines = []
        for number in range(file * LINES_OF_A_FILE, (file + 1) * LINES_OF_A_FILE):
            begin = dice.randrange(len(prose) // 2)
            text = prose[begin : begin + int(dice.lognormvariate(7.2, 1))]
            lines.append(json.dumps({"id": number, "text": text, "check": crc32(text.encode())}))
        body = gzip.compress("\n".join([*lines, ""]).encode(), 1)
        s3.put_object(Bucket=BUCKET, Key=f"{PREFIX}{file:02}.json.gz", Body=body)
    index = ["-m", "strongroom", "index", f"s3://{BUCKET}/{PREFIX}", "--kind", "lines"]
    subprocess.run([sys.executable, *index], check=True)


def checked(samples: list[dict[str, Any]]) -> list[int]:
    """Runs in the workers, in the place of a tokenizer."""
    if any(crc32(sample["text"].encode()) != sample["check"] for sample in samples):
        raise ValueError("a sample is damaged")
    return [sample["id"] for sample in samples]


def strongroom() -> Loader:
    from strongroom import Lines
    from strongroom.torch import DataLoader, StreamingDataset

    def batches(seed: int) -> Batches:
        dataset: Any = StreamingDataset(Lines(BUCKET, PREFIX), batch_size=BATCH, seed=seed)
        return DataLoader(dataset, num_workers=WORKERS, collate_fn=checked)

    return batches


def hugging_face() -> Loader:
    # `datasets` would report every use to the servers of Hugging Face.
    os.environ.update(HF_HUB_OFFLINE="1", HF_UPDATE_DOWNLOAD_COUNTS="0")
    import fsspec
    import s3fs
    from datasets import load_dataset
    from torch.utils.data import DataLoader

    class S3(s3fs.S3FileSystem):
        """For a compressed file, `datasets` passes settings of aiohttp, which s3fs refuses."""

        def __init__(self, *arguments: Any, client_kwargs: Any = None, **options: Any) -> None:
            super().__init__(*arguments, **options)

    fsspec.register_implementation("s3", S3, clobber=True)

    def batches(seed: int) -> Batches:
        files = f"s3://{BUCKET}/{PREFIX}*.json.gz"
        dataset = load_dataset("json", data_files=files, split="train", streaming=True)
        shuffled = dataset.shuffle(seed=seed)
        loader: Batches = DataLoader(shuffled, BATCH, num_workers=WORKERS, collate_fn=checked)
        return loader

    return batches


LOADERS: dict[str, Callable[[], Loader]] = {"strongroom": strongroom, "datasets": hugging_face}
"""Each imports its packages, which is not measured."""


def processor_seconds() -> float:
    """Of this process, and of the workers that have ended."""
    return sum(os.times()[:4])


def main(name: str, seed: int) -> None:
    with tempfile.TemporaryDirectory() as cache:
        os.environ["HF_HOME"] = cache
        loader, batches, first = LOADERS[name](), [], 0.0
        began, used = time.monotonic(), processor_seconds()
        for batch in loader(seed):
            first = first or time.monotonic() - began
            batches.append(batch)
        took, used = time.monotonic() - began, processor_seconds() - used
    if sorted(number for batch in batches for number in batch) != list(range(LINES)):
        raise SystemExit("the epoch does not have each line once")
    files = [len({number // LINES_OF_A_FILE for number in batch}) for batch in batches]
    data.report(
        {
            "lines/s": LINES / took,
            "processor seconds": used,
            "seconds to the first batch": first,
            "files in a batch": sum(files) / len(files),
        }
    )


if __name__ == "__main__":
    if sys.argv[1] == "fill":
        fill()
    else:
        main(sys.argv[1], int(sys.argv[2]))
