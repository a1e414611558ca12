"""The data set for loaders that choose the samples themselves."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Generic, TypeVar

import torch.utils.data

from strongroom.inputs import process
from strongroom.mixture import Mixture
from strongroom.samples import Samples
from strongroom.torch.decoding import transformed
from strongroom.torch.reading import as_it_is

T = TypeVar("T")


class MapDataset(torch.utils.data.Dataset[T], Generic[T]):
    """The samples by their numbers.

    `DataLoader`, `Subset` and `random_split` ask for a whole batch at once.
    """

    def __init__(self, samples: Samples[Any], transform: Callable[[Any], T] | None = None) -> None:
        if isinstance(samples, Mixture):
            samples.check_indexing()
        self.samples = samples
        self.transform = transform or as_it_is

    def __len__(self) -> int:
        process.share()
        return len(self.samples)

    def __getitem__(self, index: int) -> T:
        return self.__getitems__([index])[0]

    def __getitems__(self, indices: Sequence[int]) -> list[T]:
        return transformed(
            self.samples.read(indices), self.transform, self.samples, indices.__getitem__
        )
