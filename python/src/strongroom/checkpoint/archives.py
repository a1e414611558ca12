"""Saves large tensors from their own memory, with one pass for all checksums.

`torch.save` sums a tensor for its zip archive. It then lends the bytes only for one call, so an
upload has to copy them. Here `torch.save` writes the archive without the elements. The upload sends
the elements from the tensor, and its CRC-32 is also that of the archive.

The archive has the bytes that `torch.save` writes, except for the `serialization_id`, which PyTorch
only logs. Tensors that do not qualify are left to PyTorch's writer.
"""

from __future__ import annotations

import ctypes
import io
from collections.abc import Iterable
from typing import Any, NamedTuple

import torch
from torch.distributed.checkpoint.default_planner import DefaultSavePlanner
from torch.distributed.checkpoint.planner import SavePlanner, WriteItem
from torch.distributed.tensor import DTensor

from strongroom.checkpoint.tensors import SMALLEST, is_one_block
from strongroom.upload import Upload

PLAIN = (torch.Tensor, torch.nn.Parameter)
LOOKUP = ("resolve_data", "lookup_object", "transform_object")
"""The methods by which a planner finds a value."""
DESCRIPTOR, DESCRIPTOR_CRC = b"PK\x07\x08", 4
ENTRY, ENTRY_CRC, ENTRY_NAME = b"PK\x01\x02", 16, 46
"""The two zip records with a member's CRC-32: their signatures, and offsets of their fields. The
descriptor follows the member, and the entry is in the directory at the end."""
MEMBER = b"archive/data/0"


class Archive(NamedTuple):
    """What `torch.save` writes for one tensor."""

    item: WriteItem
    head: bytes
    elements: memoryview
    """The tensor's own memory. It keeps the tensor alive."""
    tail: bytes
    crc_offsets: tuple[int, ...]
    """Where the tail needs the CRC-32 of the elements."""

    def write(self, upload: Upload) -> None:
        upload.write(self.head)
        crc = upload.lend(self.elements).to_bytes(4, "little")
        tail = bytearray(self.tail)
        for at in self.crc_offsets:
            tail[at : at + len(crc)] = crc
        upload.write(tail)


def divide(
    items: Iterable[WriteItem], planner: SavePlanner
) -> tuple[list[Archive], list[WriteItem]]:
    """The archives of the tensors that qualify, and the other items."""
    # Another planner may compute its tensors, one at a time or in memory that it uses again.
    only_looks_up = all(
        getattr(getattr(planner, name, None), "__func__", None) is getattr(DefaultSavePlanner, name)
        for name in LOOKUP
    )
    archives, others = [], []
    for item in items:
        is_candidate = only_looks_up and _holds_its_elements(planner.state_dict[item.index.fqn])
        if is_candidate and (archive := _archive(item, planner.resolve_data(item))):
            archives.append(archive)
        else:
            others.append(item)
    return archives, others


def _holds_its_elements(value: Any) -> bool:
    """Other values may compute their shards, as a planner may."""
    is_plain = type(value) in PLAIN and not hasattr(value, "__get_tensor_shard__")
    return is_plain or type(value) is DTensor


def _archive(item: WriteItem, value: Any) -> Archive | None:
    if type(value) not in PLAIN:
        return None
    tensor = value.detach()
    if not is_one_block(tensor) or tensor.nbytes < SMALLEST:
        return None
    # `Tensor.numpy` would forbid resizing the storage for good, which FSDP does.
    memory: Any = (ctypes.c_ubyte * tensor.nbytes).from_address(tensor.data_ptr())
    memory.owner = tensor
    # The tensor may be a view of a larger storage, all of which `torch.save` would write.
    alone = torch.frombuffer(memory, dtype=tensor.dtype).as_strided(tensor.shape, tensor.stride())
    outline = _Outline()
    with torch.serialization.skip_data():
        torch.save(alone, outline)
    if outline.gaps != [tensor.nbytes]:
        return None
    head, tail = map(bytes, outline.pieces)
    entry = tail.rfind(MEMBER) - ENTRY_NAME
    if not (tail.startswith(DESCRIPTOR) and entry > 0 and tail.startswith(ENTRY, entry)):
        return None
    has_crcs = torch.serialization.get_crc32_options()
    crc_offsets = (DESCRIPTOR_CRC, entry + ENTRY_CRC) if has_crcs else ()
    return Archive(item, head, memoryview(memory).cast("B"), tail, crc_offsets)


class _Outline(io.RawIOBase):
    """Takes an archive from `torch.save`, which seeks over the elements that it skips."""

    def __init__(self) -> None:
        self.pieces = [bytearray()]
        self.gaps: list[int | None] = []
        """The length of the gap after each piece but the last."""

    def write(self, data: Any) -> int:
        self.pieces[-1] += data
        return len(data)

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        self.gaps.append(offset if whence == io.SEEK_CUR else None)
        self.pieces.append(bytearray())
        return 0
