"""Keeps Lightning's count of batches in line with the data set.

Lightning ends an epoch after `len(loader)` batches, and a checkpoint holds how many it has counted.
After a resume with other ranks or another batch size, that count is wrong. Too high, it cuts the
epoch short. Too low, the epoch ends without validation and without its last optimizer step.

After the count is corrected, the first optimizer step may accumulate fewer batches.
"""

from __future__ import annotations

import sys
import traceback
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from strongroom.cursor import Place
from strongroom.ranks import Ranks
from strongroom.torch.callers import calls_from

if TYPE_CHECKING:
    from strongroom.torch.streaming import StreamingDataset

PACKAGES = ("lightning", "pytorch_lightning", "lightning_fabric")


def is_calling() -> bool:
    return any(calls_from(*PACKAGES))


def calling_trainer() -> Any:
    """The `Trainer` whose loop is calling, or `None`."""
    for call in calls_from(*PACKAGES):
        is_loop = ".loops." in call.f_globals["__name__"]
        if is_loop and (trainer := getattr(call.f_locals.get("self"), "trainer", None)):
            return trainer
    return None


def replicas(world_size: int) -> Ranks | None:
    """The data-parallel ranks, if Lightning calls and its strategy has fewer than all."""
    if not any(package in sys.modules for package in PACKAGES) or not is_calling():
        return None
    owner: Any = calling_trainer() or next(_fabrics(), None)
    try:
        # What Lightning gives to the sampler of PyTorch's loader.
        sampler = owner.strategy.distributed_sampler_kwargs
    except (AttributeError, AssertionError, RuntimeError):
        # Not every strategy has ranks, and a device mesh is made late.
        return None
    found = Ranks(sampler["rank"], sampler["num_replicas"]) if sampler else None
    return found if found and found.world_size < world_size else None


def _fabrics() -> Iterator[Any]:
    """Fabric's loaders do not know their `Fabric`. The program that loops over them does."""
    modules = (sys.modules.get(name) for name in ("lightning.fabric", "lightning_fabric"))
    classes = tuple(module.Fabric for module in modules if module)
    for frame, _ in traceback.walk_stack(None):
        for value in [*frame.f_locals.values(), *frame.f_globals.values()]:
            if issubclass(type(value), classes):
                yield value


def evaluates() -> bool:
    """Whether Lightning reads for a sanity check, validation, a test or predictions."""
    trainer = calling_trainer()
    return trainer is not None and not trainer.training


def set_epoch(dataset: StreamingDataset[Any], epoch: int) -> None:
    """Lightning is about to begin or resume this epoch."""
    trainer = calling_trainer()
    # Fabric has no trainer. It counts epochs from 0 again after a resume, so its number is ignored.
    if trainer is None or not trainer.training:
        return
    fit, cursor = trainer.fit_loop, dataset._cursor
    if getattr(fit, "is_resuming", False) and not cursor.is_restored:
        _load_unused_state(fit, dataset)
    # With `limit_train_batches` or several loaders, an epoch of Lightning is only a number of
    # batches, and each goes on where the last one stopped.
    is_only = getattr(trainer.train_dataloader, "dataset", None) is dataset
    has_same_epochs = is_only and trainer.num_training_batches == len(dataset)
    place = cursor.next_place(dataset.share)
    if not cursor.is_restored:
        # Batches that were taken before, by a look at the data or a tuner, come again.
        is_stray = place.position and (has_same_epochs or not trainer.global_step)
        if is_stray or place == (0, 0):
            cursor.go_to(Place(max(epoch, place.epoch), 0))
    cursor.repeats_end = False
    if has_same_epochs and fit.epoch_loop.restarting:
        _recount(fit.epoch_loop, dataset)
    if getattr(fit, "restarted_on_epoch_end", False):
        # With `max_steps`, Lightning enters the finished epoch once more. It would count that
        # epoch twice, and reach `max_epochs` an epoch early.
        for epochs in (fit.epoch_progress.current, fit.epoch_progress.total):
            epochs.processed = epochs.completed
    dataset._publish()


def check_resume(dataset: StreamingDataset[Any]) -> None:
    """Refuses to resume within an epoch if the checkpoint has no state of the loader."""
    trainer = calling_trainer()
    if trainer is None or not trainer.training or trainer.fit_loop._combined_loader is None:
        return
    fit = trainer.fit_loop
    progress = fit.epoch_loop.batch_progress
    if not fit.epoch_loop.restarting or not 0 < progress.current.processed < len(dataset.share):
        return
    for loader in fit._combined_loader.flattened:
        is_stateless = getattr(loader, "dataset", None) is dataset and not hasattr(
            loader, "state_dict"
        )
        # The program may have loaded the state of the data set by itself.
        if is_stateless and not dataset._cursor.is_restored and not progress.is_last_batch:
            raise ValueError(
                "Lightning resumes within an epoch, but PyTorch's DataLoader has no state. Samples "
                "would be repeated and lost. Train with strongroom.torch.DataLoader(dataset), and "
                "resume from a checkpoint of that loader or from the end of an epoch"
            )


def check_length(dataset: StreamingDataset[Any], earlier: int) -> None:
    """Refuses a loop that Lightning would end after the `earlier` number of batches."""
    trainer = calling_trainer()
    if (
        trainer is None
        or not trainer.training
        or not isinstance(trainer.limit_train_batches, float)
    ):
        return
    if trainer.num_training_batches == earlier != len(dataset.share):
        raise RuntimeError(
            "Lightning would end this epoch without the new files. Pass new_files_at_resume=True "
            "to StreamingDataset. Or call take_new_files() in on_train_epoch_end, and give the "
            "Trainer reload_dataloaders_every_n_epochs=1"
        )


def _load_unused_state(fit: Any, dataset: StreamingDataset[Any]) -> None:
    """Lightning saves the states of loaders at the end of an epoch, but does not load them."""
    loaders = [each for each in fit._combined_loader.flattened if hasattr(each, "state_dict")]
    for loader, state in zip(loaders, fit._combined_loader_states_to_load, strict=False):
        if getattr(loader, "dataset", None) is dataset and "fingerprint" in state:
            # Between two epochs, a run may go on with other data.
            if state["position"] or dataset._has_samples_of(state):
                dataset.load_state_dict(state)
            return


def _recount(epoch_loop: Any, dataset: StreamingDataset[Any]) -> None:
    """Sets Lightning's count so that it reaches `len(loader)` with the last batch."""
    progress, cursor, share = epoch_loop.batch_progress, dataset._cursor, dataset.share
    epoch, position = cursor.next_place(share)
    has_ended = progress.is_last_batch and not position
    remaining = 0 if has_ended else share.steps(position)
    shift = len(share) - remaining - progress.current.processed
    for counter in ("ready", "started", "processed", "completed"):
        setattr(progress.current, counter, getattr(progress.current, counter) + shift)
    # From a checkpoint of the last batch, Lightning goes on with the next epoch. From a later one,
    # it enters the finished epoch once more, and must not get a batch there.
    goes_on = getattr(epoch_loop, "restarted_on_train_batch_end", False)
    cursor.repeats_end = has_ended and not goes_on
