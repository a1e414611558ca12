"""Ranks of `torch.distributed.checkpoint` as threads, with any shards. A process for each rank
would take seconds to start.

Only the transport is replaced: PyTorch's own `save` and `load` run, and all messages are pickled.
"""

from __future__ import annotations

import pickle
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, NamedTuple

import pytest
import torch
import torch.distributed.checkpoint as dcp
from torch.distributed.checkpoint import state_dict_loader, state_dict_saver
from torch.distributed.checkpoint.metadata import (
    ChunkStorageMetadata,
    MetadataIndex,
    TensorProperties,
)
from torch.distributed.checkpoint.planner import TensorWriteData, WriteItem, WriteItemType
from torch.distributed.checkpoint.utils import _DistWrapper

Box = tuple[tuple[int, ...], tuple[int, ...]]
"""Offsets and sizes of a shard."""


class Group(NamedTuple):
    """Takes the place of a process group."""

    rank: int
    messages: list[bytes]
    barrier: threading.Barrier


class _Collectives(_DistWrapper):
    def __init__(self, group: Group | None, use_dist: bool, coordinator_rank: int) -> None:
        super().__init__(None, False, coordinator_rank)
        self._threads = group or Group(0, [b""], threading.Barrier(1))
        self.rank = self._threads.rank
        self.is_coordinator = self.rank == 0

    def get_world_size(self) -> int:
        return len(self._threads.messages)

    def all_gather_object(self, message: Any) -> list[Any]:
        self._threads.messages[self.rank] = pickle.dumps(message)
        self._threads.barrier.wait()
        messages = list(self._threads.messages)
        self._threads.barrier.wait()
        return [pickle.loads(each) for each in messages]

    def gather_object(self, message: Any) -> list[Any] | None:
        messages = self.all_gather_object(message)
        return messages if self.is_coordinator else None

    def broadcast_object(self, message: Any) -> Any:
        return self.all_gather_object(message)[0]

    def scatter_object(self, messages: list[Any] | None) -> Any:
        return self.broadcast_object(messages)[self.rank]


def use_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (state_dict_saver, state_dict_loader):
        monkeypatch.setattr(module, "_DistWrapper", _Collectives)


def on_ranks(size: int, work: Callable[[Group], Any]) -> list[Any]:
    """The results of all ranks. If any fails, raises the error of the first."""
    messages, barrier = [b""] * size, threading.Barrier(size, timeout=300)
    with ThreadPoolExecutor(size) as threads:
        ranks = [threads.submit(work, Group(rank, messages, barrier)) for rank in range(size)]
    return [rank.result() for rank in ranks]


@dataclass
class Shards:
    """The parts of a tensor that one rank saves."""

    whole: torch.Tensor
    boxes: list[Box]

    def __create_write_items__(self, name: str, _: object) -> list[WriteItem]:
        properties = TensorProperties(dtype=self.whole.dtype)
        return [
            WriteItem(
                MetadataIndex(name, chunk.offsets),
                WriteItemType.SHARD,
                tensor_data=TensorWriteData(chunk, properties, self.whole.size()),
            )
            for chunk in _chunks(self.boxes)
        ]


class ShardsPlanner(dcp.DefaultSavePlanner):
    def lookup_object(self, index: MetadataIndex) -> Any:
        found = self.state_dict[index.fqn]
        if isinstance(found, Shards):
            return _shard(found.whole, found.boxes, index)
        return super().lookup_object(index)


def load_only(whole: torch.Tensor, boxes: list[Box]) -> torch.Tensor:
    """Has a load fill these parts of a tensor, each as a shard of its own."""
    whole.__create_chunk_list__ = lambda: _chunks(boxes)
    whole.__get_tensor_shard__ = lambda index: _shard(whole, boxes, index)
    return whole


def cut(whole: torch.Tensor, box: Box) -> torch.Tensor:
    return whole[tuple(slice(at, at + size) for at, size in zip(*box, strict=True))]


def _chunks(boxes: list[Box]) -> list[ChunkStorageMetadata]:
    return [ChunkStorageMetadata(torch.Size(at), torch.Size(sizes)) for at, sizes in boxes]


def _shard(whole: torch.Tensor, boxes: list[Box], index: MetadataIndex) -> torch.Tensor:
    return cut(whole, next(box for box in boxes if box[0] == tuple(index.offset)))
