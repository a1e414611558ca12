"""Saves and loads a checkpoint of 2 GiB with one client, and prints the speed and cost of both.

One rank has the tensors of 32 transformer layers. Both clients have their default settings. A value
that differs after the load ends the run.
"""

import os
import sys
import time
import uuid
import warnings
from collections.abc import Callable
from typing import Any

import data
import torch
import torch.distributed.checkpoint as dcp
from data import BUCKET

LAYERS = 32
WIDTH = 2048
LAYER = {
    "attention.in": (3 * WIDTH, WIDTH),
    "attention.out": (WIDTH, WIDTH),
    "mlp.up": (2 * WIDTH, WIDTH),
    "mlp.down": (WIDTH, 2 * WIDTH),
    "norm": (WIDTH,),
}
"""64 MiB in bfloat16, and a small tensor."""
Makers = tuple[Callable[[str], Any], Callable[[str], Any]]
"""Of a writer and of a reader, for an address."""


def strongroom() -> Makers:
    from strongroom.checkpoint import Reader, Writer

    return Writer, Reader


def connector() -> Makers:
    if ca := os.environ.get("AWS_CA_BUNDLE"):
        os.environ["SSL_CERT_FILE"] = ca
    from s3torchconnector import S3ClientConfig
    from s3torchconnector.dcp import S3StorageReader, S3StorageWriter

    config = S3ClientConfig(force_path_style=True)
    return (
        lambda place: S3StorageWriter("us-east-1", place, s3client_config=config),
        lambda place: S3StorageReader("us-east-1", place, s3client_config=config),
    )


def main(name: str) -> None:
    warnings.filterwarnings("ignore", "torch.distributed is")
    writer, reader = {"strongroom": strongroom, "connector": connector}[name]()
    noise = {
        part: torch.empty(shape, dtype=torch.int16).random_(1 << 14)
        for part, shape in LAYER.items()
    }

    def value(layer: int, part: str) -> torch.Tensor:
        return (noise[part] + layer).view(torch.bfloat16)

    names = {f"{layer}.{part}": (layer, part) for layer in range(LAYERS) for part in LAYER}
    state = {key: value(*of) for key, of in names.items()}
    gigabytes = sum(tensor.nbytes for tensor in state.values()) / 1e9
    place = f"s3://{BUCKET}/checkpoints/{uuid.uuid4()}/step-1"

    def measure(done: str, work: Callable[[], object]) -> dict[str, float]:
        began, used = time.monotonic(), time.process_time()
        work()
        return {
            f"GB/s {done}": gigabytes / (time.monotonic() - began),
            f"client's processor seconds a GB {done}": (time.process_time() - used) / gigabytes,
        }

    saved = measure("saved", lambda: dcp.save(state, storage_writer=writer(place)))
    for tensor in state.values():
        tensor.zero_()
    loaded = measure("loaded", lambda: dcp.load(state, storage_reader=reader(place)))

    for key, of in names.items():
        if not torch.equal(state[key].view(torch.int64), value(*of).view(torch.int64)):
            raise SystemExit(f"{key} differs after the load")
    data.report(saved | loaded)


if __name__ == "__main__":
    main(sys.argv[1])
