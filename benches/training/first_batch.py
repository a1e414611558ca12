"""Starts rank 0 of 1 024 on a synthetic index, and prints what its first batch costs.

The clock runs from the making of the data set, after the imports. The rank has no workers, so the
memory of this process is all that it uses.
"""

import sys
import time
from pathlib import Path
from typing import Any

import data
from data import BUCKET

SIZES = (10**8, 10**9)
BATCH = 64
RANKS = 1024


def fill() -> None:
    import synthetic_index

    for samples in SIZES:
        synthetic_index.write(BUCKET, f"first/{samples}/", samples, first=4 * BATCH)


def megabytes(field: str) -> float:
    status = Path("/proc/self/status").read_text()
    return int(status.partition(f"{field}:")[2].split()[0]) * 1024 / 1e6


def main(samples: int) -> None:
    from strongroom import Shards
    from strongroom.torch import DataLoader, StreamingDataset

    imports, began = megabytes("VmRSS"), time.monotonic()
    shards = Shards(BUCKET, f"first/{samples}/")
    dataset: Any = StreamingDataset(shards, batch_size=BATCH, seed=0, rank=0, world_size=RANKS)
    batches = iter(DataLoader(dataset))
    batch = next(batches)
    took, peak = time.monotonic() - began, megabytes("VmHWM")
    numbers = list(map(int, batch["bin"]))
    if (len(shards), len(numbers)) != (samples, BATCH) or numbers != [*map(int, batch["__key__"])]:
        raise SystemExit("the first batch has wrong samples")
    data.report({"seconds": took, "MB with PyTorch": peak, "MB beyond imports": peak - imports})


if __name__ == "__main__":
    if sys.argv[1] == "fill":
        fill()
    else:
        main(int(sys.argv[1]))
