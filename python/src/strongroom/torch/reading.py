"""Reads and transforms the batches of one process, each with random numbers of its own."""

from __future__ import annotations

import gc
import hashlib
import os
import random
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import cache
from typing import Any, TypeVar

import torch
from torch.utils.data import get_worker_info

from strongroom.epoch import Plan, read_epoch
from strongroom.source import Samples
from strongroom.torch.decoding import Decoder

T = TypeVar("T")
READ_AHEAD = 1
"""By default, the requests that a process has under way while it returns a batch."""


def read_batches(
    samples: Samples[Any], decoder: Decoder[T], plan: Plan, turn: int, workers: int, ahead: int
) -> Iterator[list[T]]:
    """Reads the next batches while the last one is used.

    It seeds the global generators for each batch and leaves them so. The transform and then
    `collate_fn` get the same numbers for the same batch, in whichever process they run and wherever
    the run was resumed. A process that trains calls it within `kept_random_numbers`.
    """
    if get_worker_info():
        _freeze_inherited_objects(os.getpid())
    epoch, order = plan.start.epoch, plan.order(samples)

    def index_at(position: int, attempt: int | None) -> Any:
        if attempt is None:
            return order(position)
        choice = random.Random(f"substitute {plan.seed} {epoch} {position} {attempt}").random()
        return order(int(choice * plan.share.length))

    with closing(read_epoch(samples, plan, order, turn, workers, ahead)) as batches:
        for positions, found in batches:
            _seed_generators(seed_of(f"{plan.seed} {epoch} {positions.start}"))
            yield decoder.batch(positions, found, index_at, samples)


@contextmanager
def kept_random_numbers() -> Iterator[None]:
    """The random numbers of the training itself go on as if nothing had happened."""
    numpy = sys.modules.get("numpy")
    before = random.getstate(), torch.get_rng_state(), numpy and numpy.random.get_state()
    on_gpu = torch.cuda.get_rng_state() if torch.cuda.is_initialized() else None
    try:
        yield
    finally:
        if on_gpu is not None:
            torch.cuda.set_rng_state(on_gpu)
        random.setstate(before[0])
        torch.set_rng_state(before[1])
        if numpy:
            numpy.random.set_state(before[2])


def seed_of(text: str) -> int:
    return int.from_bytes(hashlib.blake2b(text.encode(), digest_size=4).digest(), "big")


def workers_generator() -> torch.Generator:
    """For the number that PyTorch's loader draws for its workers, on the default device."""
    return torch.Generator(torch.get_default_device())


def as_it_is(sample: Any) -> Any:
    return sample


@cache
def _freeze_inherited_objects(process: int) -> None:
    """Once in each worker. A full garbage collection would write to every object of the imported
    modules and of the training, so the kernel would copy their pages.
    """
    gc.freeze()


def _seed_generators(seed: int) -> None:
    random.seed(seed)
    # `torch.manual_seed` would change the generators of all GPUs, even of those not yet in use.
    torch.default_generator.manual_seed(seed)
    if torch.cuda.is_initialized():
        torch.cuda.manual_seed(seed)
    if numpy := sys.modules.get("numpy"):
        numpy.random.seed(seed)
