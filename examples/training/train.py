"""Trains a small language model on the CPU, on a mixture of token files in Strongroom.

    python train.py s3://training--v1 s3://runs/first --steps-log first.jsonl
    torchrun --standalone --nproc-per-node=2 train.py …        on 1, 2 or 4 ranks

Started again after a crash, on any of these numbers of ranks, it goes on from the newest
checkpoint. Everything that influences the result follows from a seed or lies in the checkpoint. So
an interrupted run computes exactly what an undisturbed one computes. The log shows it: it has a
line for each step, with the loss and the tokens of each sample. Steps after the newest checkpoint
are repeated, and then have two lines.
"""

from __future__ import annotations

import argparse
import json
import os
import time
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from recipe import EPOCH_STEPS, STEP_SAMPLES, STRIDE, WEIGHTS
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from torch.nn import functional

from strongroom import Mixture, Tokens
from strongroom.checkpoint import Reader, Writer, latest
from strongroom.torch import DataLoader, StreamingDataset

SEED = 1
MICRO_BATCHES = 4
"""In a step, on all ranks together."""
WIDTH = 64
STEPS_BETWEEN_CHECKPOINTS = 50
KEPT_CHECKPOINTS = 3


class Model(torch.nn.Module):
    """Predicts the next byte of a text."""

    def __init__(self) -> None:
        super().__init__()
        self.embedding = torch.nn.Embedding(256, WIDTH)
        self.memory = torch.nn.GRU(WIDTH, 2 * WIDTH, batch_first=True)
        self.output = torch.nn.Linear(2 * WIDTH, 256)

    def forward(self, text: torch.Tensor) -> torch.Tensor:
        """The loss of a batch of texts."""
        remembered, _ = self.memory(self.embedding(text[:, :-1]))
        predicted = self.output(remembered)
        return functional.cross_entropy(predicted.mT, text[:, 1:])


class Run:
    """The state of a run. A checkpoint holds all of it."""

    def __init__(self, loader: DataLoader) -> None:
        self.loader = loader
        self.model = Model()
        self.optimizer = torch.optim.AdamW(self.model.parameters(), lr=0.005)
        self.step = 0

    def state_dict(self) -> dict[str, Any]:
        model, optimizer = get_state_dict(self.model, self.optimizer)
        return {
            "model": model,
            "optimizer": optimizer,
            "loader": self.loader.state_dict(),
            "step": self.step,
        }

    def load_state_dict(self, state: dict[str, Any]) -> None:
        set_state_dict(
            self.model,
            self.optimizer,
            model_state_dict=state["model"],
            optim_state_dict=state["optimizer"],
        )
        self.loader.load_state_dict(state["loader"])
        self.step = state["step"]

    def learn(self, text: torch.Tensor) -> float:
        """Makes a step with this rank's samples. Returns the loss of all ranks before it.

        `DistributedDataParallel` would add gradients in an order that depends on the number of
        ranks, and so round differently. Here every rank adds the same micro-batches in one order.
        """
        parameters = list(self.model.parameters())
        own = []
        for micro_batch in text.split(STEP_SAMPLES // MICRO_BATCHES):
            loss = self.model(micro_batch)
            parts = [loss.detach(), *torch.autograd.grad(loss, parameters)]
            own.append(torch.cat([part.flatten() for part in parts]))
        mean = gathered(torch.stack(own)).mean(0)
        gradients = mean[1:].split([parameter.numel() for parameter in parameters])
        for parameter, gradient in zip(parameters, gradients, strict=True):
            parameter.grad = gradient.view_as(parameter)
        self.optimizer.step()
        self.step += 1
        return float(mean[0])


def gathered(own: torch.Tensor) -> torch.Tensor:
    """The rows of all ranks, in the order of the ranks."""
    if not dist.is_initialized():
        return own
    parts = [torch.empty_like(own) for _ in range(dist.get_world_size())]
    dist.all_gather(parts, own)
    return torch.cat(parts)


def mixture(data: str) -> Mixture:
    """Each sample has one token more than the model reads: the last one that it predicts."""
    bucket, _, prefix = (data.removeprefix("s3://").rstrip("/") + "/").partition("/")
    sources = [
        (Tokens(bucket, prefix + part, length=STRIDE + 1, stride=STRIDE, dtype="uint8"), weight)
        for part, weight in WEIGHTS.items()
    ]
    return Mixture(sources, length=EPOCH_STEPS * STEP_SAMPLES, numbered=True)


def batches(loader: DataLoader, epochs: int) -> Iterator[tuple[int, float, Any]]:
    """Epoch, the seconds that the model had to wait, and batch, up to the end of the last epoch."""
    while (epoch := loader.dataset.epoch) < epochs:
        asked = time.monotonic()
        for batch in loader:
            yield epoch, time.monotonic() - asked, batch
            asked = time.monotonic()


def train(data: str, checkpoints: str, log: Path, epochs: int) -> None:
    # PyTorch warns when a checkpoint has a single process.
    warnings.filterwarnings("ignore", "torch.distributed is disabled")
    torch.set_num_threads(1)
    torch.use_deterministic_algorithms(True)
    torch.manual_seed(SEED)
    rank, ranks = (dist.get_rank(), dist.get_world_size()) if dist.is_initialized() else (0, 1)
    if MICRO_BATCHES % ranks:
        raise SystemExit(f"{MICRO_BATCHES} micro-batches do not divide among {ranks} ranks")
    dataset: StreamingDataset[Any] = StreamingDataset(
        mixture(data), STEP_SAMPLES // ranks, seed=SEED
    )
    loader = DataLoader(dataset, num_workers=1)
    run = Run(loader)
    newest = latest(checkpoints)
    if newest:
        dcp.load({"run": run}, storage_reader=Reader(newest))
        print(f"rank {rank} of {ranks} goes on from {newest}", flush=True)
    with open(os.devnull if rank else log, "a" if newest else "w", buffering=1) as lines:
        for epoch, waited, (sources, text) in batches(loader, epochs):
            loss = run.learn(text.long())
            samples = zip(gathered(sources).tolist(), gathered(text).tolist(), strict=True)
            line = {
                "step": run.step,
                "epoch": epoch,
                "ranks": ranks,
                "loss": loss,
                "samples": [(source, bytes(tokens).hex()) for source, tokens in samples],
                "time": time.time(),
                "waited": waited,
            }
            lines.write(json.dumps(line) + "\n")
            if run.step % STEPS_BETWEEN_CHECKPOINTS == 0 or loader.dataset.epoch == epochs:
                place = f"{checkpoints}/step-{run.step}"
                dcp.save({"run": run}, storage_writer=Writer(place, keep=KEPT_CHECKPOINTS))
                if not rank:
                    print(f"epoch {epoch}, step {run.step}: loss {loss:.3f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("data", help="folders of token files, such as s3://training--v1")
    parser.add_argument("checkpoints", help="a folder for this run, such as s3://runs/first")
    # torchrun would take `--log` for an abbreviation of its own options.
    parser.add_argument("--steps-log", type=Path, required=True, help="a JSON line for each step")
    parser.add_argument("--epochs", type=int, default=2)
    arguments = parser.parse_args()
    if "WORLD_SIZE" in os.environ:
        dist.init_process_group("gloo")
    train(arguments.data, arguments.checkpoints, arguments.steps_log, arguments.epochs)
    if dist.is_initialized():
        dist.destroy_process_group()


if __name__ == "__main__":
    main()
