"""A data set of numbers in memory, and the order in which a run must read it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from strongroom.order import Permutation
from strongroom.torch import StreamingDataset

LENGTH = 23
SEED = 1


class Numbers:
    def __init__(self, length: int = LENGTH) -> None:
        self.length = length
        self.fingerprint = str(length)
        self.requested: list[int] = []

    def __len__(self) -> int:
        return self.length

    def read(self, indices: Sequence[int]) -> list[int]:
        self.requested += indices
        return list(indices)


def numbers(batch_size: int = 4, **options: Any) -> StreamingDataset[Any]:
    return StreamingDataset(Numbers(), batch_size, **{"seed": SEED, **options})


def order(*epochs: int) -> list[int]:
    return [number for epoch in epochs for number in Permutation(LENGTH, SEED, epoch)]


def flat(batches: Iterable[Any]) -> list[int]:
    return [int(number) for batch in batches for number in batch]
