"""Saves a checkpoint for `torch.distributed.checkpoint`.

PyTorch may cache a plan, and people use one writer for many saves. So neither holds anything that
belongs to one save: each rank names its files when it writes them, and tells the coordinator in its
results.
"""

from __future__ import annotations

import copy
import dataclasses
import functools
import os
import threading
import uuid
import warnings
from collections.abc import Iterator, Mapping
from typing import Any

import torch.distributed as dist
from torch.distributed.checkpoint.filesystem import FileSystemWriter, _StorageInfo
from torch.distributed.checkpoint.metadata import Metadata, MetadataIndex, TensorStorageMetadata
from torch.distributed.checkpoint.planner import SavePlan, SavePlanner
from torch.distributed.checkpoint.storage import WriteResult
from torch.futures import Future

from strongroom import checkpoint
from strongroom.checkpoint import (
    archives,
    commit,
    copies,
    lineage,
    metadata_file,
    rank_values,
    retention,
)
from strongroom.checkpoint.location import Location, locate
from strongroom.checkpoint.streams import Memory, Store, Uploads
from strongroom.client import Client
from strongroom.errors import DamagedCheckpointError
from strongroom.inputs import process as inputs
from strongroom.inputs.record import Record
from strongroom.inputs.stored import replacing


class Writer(FileSystemWriter):
    """Saves a checkpoint. It appears when all ranks have saved everything, or never.

    `keep=3` then deletes all but the three newest checkpoints of this run whose names differ from
    its own only in their numbers. The run's checkpoints are those that this process has saved or
    resumed from, and their ancestors. The other options are those of `FileSystemWriter`.

    A contiguous CPU tensor of 512 KiB or more is sent without a copy. That needs a planner that
    looks values up as `DefaultSavePlanner` does, no extensions, and no
    `single_file_per_rank=False`. With `async_save`, tensors of a GPU qualify too.
    """

    fs: Any

    def __init__(
        self,
        path: str | None = None,
        *,
        keep: int | None = None,
        client: Client | None = None,
        **options: Any,
    ) -> None:
        if keep is not None and keep < 1:
            raise ValueError(f"keep={keep}: at least 1")
        serialization = options.get("serialization_format")
        if serialization and serialization.value != "torch_save":
            raise ValueError(
                f"serialization_format={serialization}: such a checkpoint cannot be loaded by "
                "`Reader` or `FileSystemReader`. Leave the option out"
            )
        # An object is durable when the store has answered, so there is nothing to sync.
        super().__init__(path or "", **{**options, "sync_files": False})
        self.client = client or Client()
        self.client.expect_store()
        self.keep = keep
        self.fs = Store(self.client)
        # `torch.distributed.checkpoint.save` may name the place instead.
        self.path: Any = locate(path) if path else None
        self._running = _Running()

    @property
    def checkpoint_id(self) -> str:
        return str(self.path)

    @classmethod
    def validate_checkpoint_id(cls, checkpoint_id: str | os.PathLike[str]) -> bool:
        return Store.validate_checkpoint_id(checkpoint_id)

    def reset(self, checkpoint_id: str | os.PathLike[str] | None = None) -> None:
        super().reset(checkpoint_id)
        self._running.next_place = locate(checkpoint_id) if checkpoint_id else None

    def set_up_storage_writer(self, is_coordinator: bool, *args: Any, **kwargs: Any) -> None:
        """PyTorch passes its options only to a parameter with the name `kwargs`."""
        running = self._running
        place = running.next_place or self.path
        running.next_place, running.place, running.save = None, place, None
        alone = not (dist.is_available() and dist.is_initialized()) or dist.get_world_size() == 1
        if kwargs.get("use_collectives") is False and not alone:
            raise ValueError(
                "with use_collectives=False, no rank knows when the checkpoint is complete. "
                "Leave the option out"
            )
        if place is None:
            raise ValueError("neither the Writer nor `checkpoint_id` names a place")
        if self.keep and not lineage.progress(place).is_clear:
            raise ValueError(
                f"keep={self.keep} could delete the checkpoints of other runs, because {place} has "
                "several numbers. Put the word `step` before the step, as in fold-1-step-100"
            )
        super().set_up_storage_writer(is_coordinator, *args, **kwargs)
        if is_coordinator:
            if self.keep and len(retention.pattern(place)) == 1:
                warnings.warn(
                    f"keep={self.keep} deletes no checkpoint beside {place}, because that name has "
                    "no number. Use names such as step-100",
                    stacklevel=2,
                )
            process = running.sender or lineage.this_process()
            running.save = commit.begin(self.client, place, process, overwrite=self.overwrite)

    def prepare_local_plan(self, plan: SavePlan) -> SavePlan:
        return plan

    def write_data(self, plan: SavePlan, planner: SavePlanner) -> Any:
        # An extension, such as compression, has to see all bytes.
        has_extensions = getattr(getattr(self, "transforms", None), "extensions", None)
        ours: list[archives.Archive] = []
        others = plan.items
        if self.single_file_per_rank and not has_extensions:
            ours, others = archives.divide(plan.items, planner)
        uploads = Uploads(self.client, ours)
        step = self._step(uploads)
        prefix = f"{uuid.uuid4()}/{plan.storage_data.prefix}"
        names = dataclasses.replace(plan.storage_data, prefix=prefix)
        rest = dataclasses.replace(plan, items=others, storage_data=names)
        results = list(super(Writer, step).write_data(rest, planner).value())
        for item, file, offset, length in uploads.appended:
            name = file.key[file.key.rindex(prefix) :]
            results.append(WriteResult(item.index, length, _StorageInfo(name, offset, length)))
        # PyTorch does not pass on the errors of its additional threads.
        if len(results) != len(plan.items):
            raise uploads.failure or RuntimeError(f"{step.path}: not everything was written")
        for stored in (result.storage_data for result in results):
            # An attribute, and no class of ours, so that PyTorch alone can read the metadata.
            checksums = uploads.checksums[step.path / stored.relative_path]
            stored.crc32 = checksums[stored.offset, stored.length]
        if isinstance(state := getattr(planner, "state_dict", None), Mapping):
            # Results are all that PyTorch sends to the coordinator once the writer sees the values.
            summary = copies.summarize(state, is_coordinator=self._running.save is not None)
            results.append(WriteResult(MetadataIndex(""), 0, summary))
        results.append(WriteResult(MetadataIndex(""), 0, inputs.current() | self._running.sent))
        done = Future()
        done.set_result(results)
        return done

    def finish(self, metadata: Metadata, results: list[list[WriteResult]]) -> None:
        memory, save = Memory(self.client), self._save
        summaries = list(map(_summary, results))
        differing = copies.compare(save.place, summaries, metadata.state_dict_metadata)
        values = [each.values for each in summaries]
        of_ranks = rank_values.save(self.client, save.place, metadata, differing, values)
        record = _record(results)
        results = [list(filter(_is_stored, of_rank)) for of_rank in results]
        super(Writer, self._step(memory)).finish(metadata, results)
        for index in _items(metadata):
            if index not in metadata.storage_data:
                raise DamagedCheckpointError(
                    f"{save.place} is not saved: no rank has written {index.fqn}. "
                    "Save it again without plan caching"
                )
        files = metadata_file.needed(
            (each.relative_path, each.offset, each.length)
            for each in metadata.storage_data.values()
        )
        prepared = commit.prepare(self.client, save, files | of_ranks, memory.content)
        with replacing(self.client, save.place, record):
            self._publish(prepared.content)
        commit.conclude(self.client, prepared, self.keep, checkpoint.ABANDONED)

    def _publish(self, content: bytes) -> None:
        commit.publish(self.client, self._save, content)

    @property
    def _save(self) -> commit.Save:
        if self._running.save is None:
            raise RuntimeError(f"{self.path}: a save must end in the thread in which it began")
        return self._running.save

    def _step(self, fs: Store) -> Writer:
        """A copy for one step of PyTorch's writer, which takes both from its attributes."""
        step = copy.copy(self)
        step.fs, step.path = fs, self._running.place or self.path
        return step


class _Running(threading.local):
    """The save of this thread. With `async_save`, each has a thread, and they can overlap."""

    next_place: Location | None = None
    place: Location | None = None
    save: commit.Save | None = None
    """Only the coordinator has it."""

    def __init__(self, sender: lineage.Process | None = None, sent: Record | None = None) -> None:
        self.sender = sender
        """The process for which this one saves."""
        self.sent = sent or Record()
        """What that process had read."""

    def __reduce__(self) -> tuple[Any, ...]:
        """`async_save` can send the writer to another process."""
        return _Running, (self.sender or lineage.this_process(), self.sent | inputs.current())

    def __deepcopy__(self, memo: object) -> _Running:
        """A copy within the process must see its later loads."""
        return _Running(self.sender, self.sent)


def _is_stored(result: WriteResult) -> bool:
    return not isinstance(result.storage_data, (copies.Summary, Record))


def _record(results: list[list[WriteResult]]) -> Record:
    """What all ranks have read."""
    sent = (each.storage_data for of_rank in results for each in of_rank)
    return functools.reduce(Record.__or__, (it for it in sent if isinstance(it, Record)), Record())


def _is_summary(result: WriteResult) -> bool:
    return isinstance(result.storage_data, copies.Summary)


def _summary(results: list[WriteResult]) -> copies.Summary:
    found = (each.storage_data for each in results if _is_summary(each))
    return next(found, None) or copies.summarize({}, is_coordinator=False)


def _items(metadata: Metadata) -> Iterator[MetadataIndex]:
    """Everything that a load may ask for."""
    for name, described in metadata.state_dict_metadata.items():
        if isinstance(described, TensorStorageMetadata):
            yield from (MetadataIndex(name, c.offsets) for c in described.chunks if all(c.sizes))
        else:
            yield MetadataIndex(name)
