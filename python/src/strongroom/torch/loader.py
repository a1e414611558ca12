"""The loader that counts the batches of a `StreamingDataset`."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from typing import Any

import torch
import torch.utils.data
from torch.utils.data import default_collate, default_convert

from strongroom.cursor import Loop
from strongroom.inputs import process
from strongroom.torch import with_accelerate, with_lightning
from strongroom.torch.callers import call_of
from strongroom.torch.collation import collate
from strongroom.torch.reading import kept_random_numbers, seed_of, workers_generator
from strongroom.torch.streaming import StreamingDataset

_END = object()


class DataLoader(with_accelerate.Preparable, torch.utils.data.DataLoader[Any]):
    """PyTorch's `DataLoader` for a `StreamingDataset`. It knows which batches it has returned.

    It takes the same options, except those that choose samples: the data set does that.
    """

    dataset: StreamingDataset[Any]

    def __init__(
        self,
        dataset: StreamingDataset[Any],
        *,
        collate_fn: Callable[[list[Any]], Any] = default_collate,
        **options: Any,
    ) -> None:
        if not hasattr(dataset, "count_batch"):
            raise TypeError(
                f"this loader takes a StreamingDataset, not a {type(dataset).__name__}: "
                "use torch.utils.data.DataLoader"
            )
        for option in ("batch_size", "shuffle", "sampler", "batch_sampler", "drop_last"):
            # Lightning's `predict` makes a loader again, and passes `None` for some of these.
            if options.pop(option, None) is not None:
                raise TypeError(
                    f"{option} belongs to the StreamingDataset, if it has such an option"
                )
        if options.get("in_order") is False:
            raise TypeError("in_order=False would make the state inexact")
        # Each loop draws a number for the workers. From PyTorch's global generator, it would
        # change all later random numbers of a run that was resumed.
        self._seeds_workers = options.get("generator") is None
        if self._seeds_workers:
            options["generator"] = torch.Generator()
        super().__init__(dataset, batch_size=None, collate_fn=_Collate(collate_fn), **options)
        # PyTorch takes no sampler with an iterable data set, and refuses to set one later.
        object.__setattr__(self, "sampler", _EpochSampler(dataset))

    def set_epoch(self, epoch: int) -> None:
        """As `StreamingDataset.set_epoch`. This loader goes on to the next epoch without it."""
        self.dataset.set_epoch(epoch)

    def take_new_files(self) -> None:
        self.dataset.take_new_files()

    def state_dict(self) -> dict[str, Any]:
        """Where the run is, after the batches that this loader has returned."""
        return self.dataset.state_dict()

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self.dataset.load_state_dict(state)

    def __len__(self) -> int:
        if call := call_of("transformers", "set_initial_training_values"):
            from strongroom.torch import with_trainer

            with_trainer.attach(call.f_locals["self"], self)
        length: int = super().__len__()
        return length

    def __iter__(self) -> Any:
        # A generator begins at its first batch. Lightning calls `iter` before it names the epoch.
        loop = self.dataset.begin(self.num_workers)
        process.share()
        batches = self._start(loop)
        with self._accelerated() as deliver:
            while True:
                with nullcontext() if self.num_workers else kept_random_numbers():
                    batch = next(batches, _END)
                if batch is _END:
                    return self.dataset.end_epoch(loop)
                self.dataset.count_batch(loop)
                yield deliver(batch, loop.is_over)

    def _start(self, loop: Loop) -> Iterator[Any]:
        # PyTorch would warn of each batch beyond the length that it was last asked for.
        self._IterableDataset_len_called = None
        try:
            if self._seeds_workers:
                run = f"workers {self.dataset.seed} {loop.place.epoch} {loop.place.position}"
                seed = seed_of(f"{run} {loop.share.rank}")
                self.generator = workers_generator().manual_seed(seed)
            batches: Iterator[Any] = super().__iter__()
            return batches
        finally:
            self.dataset._has_plan = False


class _Collate:
    """Calls `collate_fn`. PyTorch would take a `StopIteration` from it for the end of the epoch."""

    def __init__(self, collate_fn: Callable[[list[Any]], Any] | None) -> None:
        is_default = collate_fn is default_collate
        self._collate_fn = collate if is_default else collate_fn or default_convert

    def __call__(self, samples: list[Any]) -> Any:
        try:
            return self._collate_fn(samples)
        except StopIteration as error:
            raise RuntimeError("collate_fn raised StopIteration") from error


class _EpochSampler(torch.utils.data.Sampler[None]):
    """Chooses nothing. Lightning and loops for `DistributedSampler` tell a sampler the epoch."""

    def __init__(self, dataset: StreamingDataset[Any]) -> None:
        self._dataset = dataset

    def __iter__(self) -> Iterator[None]:
        return itertools.repeat(None)

    def set_epoch(self, epoch: int) -> None:
        if with_lightning.is_calling():
            with_lightning.set_epoch(self._dataset, epoch)
        else:
            self._dataset.set_epoch(epoch)
