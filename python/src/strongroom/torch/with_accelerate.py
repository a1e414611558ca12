"""Lets `accelerator.prepare` and `skip_first_batches` keep the loader.

Both would build a new loader around the data set. That loader divides the batches among the ranks
a second time, and reads a batch ahead of the state. So the loader says that it is prepared already,
and does what a prepared loader does: it moves batches to the device, and reports its last batch
for gradient accumulation.
"""

from __future__ import annotations

import itertools
import math
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

import torch
import torch.utils.data

from strongroom.share import Share
from strongroom.torch.callers import call_of, calls_from
from strongroom.torch.reading import as_it_is, workers_generator

if TYPE_CHECKING:
    from strongroom.torch.streaming import StreamingDataset


class _Preparation(NamedTuple):
    device: Any
    """`None` if the program moves batches itself."""
    non_blocking: bool


class Preparable:
    """The part of `strongroom.torch.DataLoader` that Accelerate uses."""

    dataset: StreamingDataset[Any]
    use_stateful_dataloader = True
    """`accelerator.save_state` and `load_state` include this loader."""
    end_of_dataloader = False
    remainder = 0
    """No batch is padded, so `gather_for_metrics` has nothing to cut off."""
    _preparation: _Preparation | None = None

    @property
    def _is_accelerate_prepared(self) -> bool:
        if call := call_of("accelerate", "prepare_data_loader"):
            self._prepare(call.f_locals["self"], call.f_locals["device_placement"])
        return True

    @_is_accelerate_prepared.setter
    def _is_accelerate_prepared(self, _: bool) -> None:
        """`accelerator.prepare` sets it on all that it returns."""

    if not TYPE_CHECKING:

        def __getattribute__(self, name):
            # `skip_first_batches` copies data set and options into a new loader. It gets those of
            # a stand-in, so that the batches still pass through this loader and are counted.
            is_accelerate = sys._getframe(1).f_globals.get("__name__") == "accelerate.data_loader"
            if is_accelerate and (call := call_of("accelerate", "skip_first_batches")):
                return getattr(_stand_in(self, call.f_locals["num_batches"]), name)
            return super().__getattribute__(name)

    def _prepare(self, accelerator: Any, places_batches: bool | None) -> None:
        if accelerator.split_batches and accelerator.num_processes > 1:
            raise ValueError(
                "the batch_size of a StreamingDataset is that of one rank: remove "
                "split_batches=True, and divide batch_size by accelerator.num_processes"
            )
        self.dataset._peers.follow_framework(ranks_per_replica(accelerator))
        if places_batches is None:
            places_batches = accelerator.device_placement
        device = accelerator.device if places_batches else None
        self._preparation = _Preparation(device, accelerator.non_blocking)

    @contextmanager
    def _accelerated(self) -> Iterator[Callable[[Any, bool], Any]]:
        """Lasts for a loop. Gives the function that each batch passes, with whether it is last."""
        if self._preparation is None:
            yield lambda batch, _: batch
            return
        from accelerate.state import GradientState
        from accelerate.utils import send_to_device

        device, non_blocking = self._preparation

        def deliver(batch: Any, is_last: bool) -> Any:
            self.end_of_dataloader = is_last
            return batch if device is None else send_to_device(batch, device, non_blocking)

        gradients = GradientState()
        self.end_of_dataloader = False
        gradients._add_dataloader(self)
        try:
            yield deliver
        finally:
            gradients._remove_dataloader(self)


def ranks_per_replica(accelerator: Any) -> int:
    """So many consecutive ranks get the same batches from a loader of Accelerate."""
    mesh = accelerator._prepare_device_mesh()
    sizes = dict(zip(mesh.mesh_dim_names, mesh.shape, strict=True)) if mesh else {}
    return int(math.prod(sizes.get(name, 1) for name in ("tp", "cp")))


def wraps(share: Share) -> bool:
    """Whether a loader of Accelerate is calling the data set. Refuses it if samples would be lost.

    Such a loader is what `accelerator.prepare` makes of any loader but ours.
    """
    callers = (call.f_locals.get("self") for call in calls_from("accelerate"))
    wrapper: Any = next((each for each in callers if hasattr(each, "base_dataloader")), None)
    if wrapper is None:
        return False
    collate = getattr(wrapper.collate_fn, "data_collator", wrapper.collate_fn)
    if wrapper.batch_size and getattr(collate, "__module__", "").startswith("transformers."):
        raise TypeError(
            "Trainer expects single samples, and a StreamingDataset gives batches. Return "
            "strongroom.torch.DataLoader(dataset) from get_train_dataloader of a subclass of "
            "Trainer, or pass a MapDataset"
        )
    if share.world_size > 1:
        raise TypeError(
            "Accelerate would divide the batches of a StreamingDataset among the ranks a second "
            "time, and lose samples. Write "
            "accelerator.prepare(strongroom.torch.DataLoader(dataset))"
        )
    return True


def _stand_in(loader: Any, skipped: int) -> Any:
    return torch.utils.data.DataLoader(
        _Rest(loader, skipped), batch_size=None, collate_fn=as_it_is, generator=workers_generator()
    )


class _Rest(torch.utils.data.IterableDataset[Any]):
    """A `None` for each batch that Accelerate throws away, and then the rest of the epoch."""

    def __init__(self, loader: Any, skipped: int) -> None:
        self._loader = loader
        self._skipped = skipped

    def __len__(self) -> int:
        dataset = self._loader.dataset
        position = dataset._place().position if dataset._cursor.is_restored else 0
        return self._skipped + dataset.share.steps(position) if position else len(dataset)

    def __iter__(self) -> Iterator[Any]:
        dataset = self._loader.dataset
        dataset._cursor.skip(self._skipped, dataset.share)
        yield from itertools.repeat(None, self._skipped)
        yield from self._loader
