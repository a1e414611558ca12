"""Loads a checkpoint for `torch.distributed.checkpoint`."""

from __future__ import annotations

import dataclasses
import os
from collections import defaultdict
from contextlib import closing
from typing import Any

import torch.distributed as dist
from torch.distributed.checkpoint.filesystem import FileSystemReader
from torch.distributed.checkpoint.metadata import Metadata
from torch.distributed.checkpoint.planner import LoadItemType, LoadPlan, LoadPlanner, ReadItem
from torch.futures import Future

from strongroom import checkpoint
from strongroom.checkpoint import lineage, ranges, rank_values, tensors
from strongroom.checkpoint.ranges import Limits, Range
from strongroom.checkpoint.streams import OneRange, Store
from strongroom.client import Client
from strongroom.inputs.stored import note_loaded


class Reader(FileSystemReader):
    """Loads a checkpoint. Tensors are read in parallel, small ones many at a time. Each is verified
    before PyTorch sees it.
    """

    fs: Any
    _noted: dict[str, Any] | None = None
    """Where the checkpoint has the values of single ranks."""

    def __init__(self, path: str, *, client: Client | None = None, **options: Any) -> None:
        super().__init__(str(path), **options)
        self.client = client or Client()
        self.client.expect_store()
        self.fs = Store(self.client)
        self.path = self.fs.init_path(path)

    @property
    def checkpoint_id(self) -> str:
        return str(self.path)

    @classmethod
    def validate_checkpoint_id(cls, checkpoint_id: str | os.PathLike[str]) -> bool:
        return Store.validate_checkpoint_id(checkpoint_id)

    def set_up_storage_reader(
        self, metadata: Metadata, is_coordinator: bool, *args: Any, **kwargs: Any
    ) -> None:
        super().set_up_storage_reader(metadata, is_coordinator, *args, **kwargs)
        self._noted = getattr(metadata, rank_values.ATTRIBUTE, None)

    def prepare_local_plan(self, plan: LoadPlan) -> LoadPlan:
        """Each rank reads `.metadata` by itself. The name of a file tells which save it found."""
        first = next((stored.relative_path for stored in self.storage_data.values()), "")
        return dataclasses.replace(plan, storage_data=(self.checkpoint_id, first))

    def prepare_global_plan(self, plans: list[LoadPlan]) -> list[LoadPlan]:
        saves: dict[str, str] = {}
        for place, first in (plan.storage_data for plan in plans if plan.storage_data):
            if saves.setdefault(place, first) != first:
                raise RuntimeError(f"{place} was replaced while the ranks read it. Load it again")
        return [
            dataclasses.replace(plan, storage_data=(rank, len(plans)))
            for rank, plan in enumerate(plans)
        ]

    def read_data(self, plan: LoadPlan, planner: LoadPlanner) -> Any:
        limits = Limits(checkpoint.REQUEST_BYTES, checkpoint.REQUEST_ITEMS, checkpoint.REQUESTS)
        own = {}
        if self._noted:
            rank, ranks = plan.storage_data
            if ranks == 1 and dist.is_available() and dist.is_initialized():
                # With `no_dist=True`, each rank of the job loads by itself.
                rank, ranks = dist.get_rank(), dist.get_world_size()
            names = {item.storage_index.fqn for item in plan.items}
            rank_values.check(self.path, self._noted, ranks, names)
            own = rank_values.read(self.client, self.path, self._noted, rank, ranks, limits)
        # With another sharding, several items need parts of the same stored range.
        items: dict[Range, list[ReadItem]] = defaultdict(list)
        for item in plan.items:
            if packed := own.get(item.storage_index.fqn):
                rank_values.deliver(packed, item, planner)
                continue
            stored = self.storage_data[item.storage_index]
            file, checksum = self.path / stored.relative_path, getattr(stored, "crc32", None)
            items[Range(file, stored.offset, stored.length, checksum)].append(item)
        in_order = sorted(items, key=lambda each: (each.file, each.offset))
        store = self.fs
        try:
            with closing(ranges.read(self.client, in_order, limits)) as contents:
                for each, content in contents:
                    self.fs = OneRange(self.client, each, content)
                    self._load(dataclasses.replace(plan, items=items[each]), planner, content)
        finally:
            self.fs = store
        if origin := store.origins.get(self.path):
            lineage.this_process().loaded(self.path, origin)
        note_loaded(self.client, self.path)
        done = Future()
        done.set_result(None)
        return done

    def _load(self, plan: LoadPlan, planner: LoadPlanner, content: memoryview) -> None:
        """Loads the items of one range."""
        stored, tensor = self.storage_data[plan.items[0].storage_index], None
        is_tensor = all(item.type == LoadItemType.TENSOR for item in plan.items)
        if is_tensor and not getattr(stored, "transform_descriptors", None):
            tensor = tensors.view(content)
        if tensor is None:
            super().read_data(plan, planner).wait()
        else:
            for item in plan.items:
                tensors.deliver(tensor, item, planner)
