"""Reads and transforms the batches of one process, each with random numbers of its own."""

from __future__ import annotations

import hashlib
import random
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any, NamedTuple, TypeVar

import torch

from strongroom.cursor import Place
from strongroom.order import Permutation
from strongroom.samples import Samples
from strongroom.share import Share

T = TypeVar("T")
READ_AHEAD = 1
"""Batches that a process reads while it returns another."""


class Plan(NamedTuple):
    """All that decides which batches a rank gets in a loop."""

    share: Share
    start: Place
    seed: int
    shuffle: bool


def read_batches(
    samples: Samples[Any], transform: Callable[[Any], T], plan: Plan, turn: int, workers: int
) -> Iterator[list[T]]:
    """Reads the next batch while the last one is used.

    It seeds the global generators for each batch and leaves them so. The transform and then
    `collate_fn` get the same numbers for the same batch, in whichever process they run and wherever
    the run was resumed. A process that trains calls it within `kept_random_numbers`.
    """
    epoch, position = plan.start
    length = plan.share.length
    order = Permutation(length, plan.seed, epoch) if plan.shuffle else range(length)
    running: deque[tuple[int, Future[list[Any]]]] = deque()

    def first() -> list[T]:
        position, reading = running.popleft()
        found = reading.result()
        _seed_generators(seed_of(f"{plan.seed} {epoch} {position}"))
        return transformed(found, transform)

    reader = ThreadPoolExecutor(READ_AHEAD, "strongroom-ahead")
    try:
        for positions in plan.share.batches(position, turn, workers):
            indices = [order[each] for each in positions]
            running.append((positions.start, reader.submit(samples.read, indices)))
            if len(running) > READ_AHEAD:
                yield first()
        while running:
            yield first()
    finally:
        reader.shutdown(cancel_futures=True)


@contextmanager
def kept_random_numbers() -> Iterator[None]:
    """The random numbers of the training itself go on as if nothing had happened."""
    numpy = sys.modules.get("numpy")
    before = random.getstate(), torch.get_rng_state(), numpy and numpy.random.get_state()
    try:
        yield
    finally:
        random.setstate(before[0])
        torch.set_rng_state(before[1])
        if numpy:
            numpy.random.set_state(before[2])


def seed_of(text: str) -> int:
    return int.from_bytes(hashlib.blake2b(text.encode(), digest_size=4).digest(), "big")


def transformed(samples: Iterable[Any], transform: Callable[[Any], T]) -> list[T]:
    found = []
    for sample in samples:
        try:
            found.append(transform(sample))
        except StopIteration as error:
            # A loader would take it for the end of the epoch.
            raise RuntimeError(
                f"the transform raised StopIteration with the sample {_name(sample)}"
            ) from error
        except Exception as error:
            if sys.version_info >= (3, 11):
                error.add_note(f"The transform failed with the sample {_name(sample)}")
            raise
    return found


def as_it_is(sample: Any) -> Any:
    return sample


def _seed_generators(seed: int) -> None:
    random.seed(seed)
    # `torch.manual_seed` would change the generators of GPUs, too.
    torch.default_generator.manual_seed(seed)
    if numpy := sys.modules.get("numpy"):
        numpy.random.seed(seed)


def _name(sample: Any) -> Any:
    return sample.get("__key__") if isinstance(sample, dict) else getattr(sample, "key", "")
