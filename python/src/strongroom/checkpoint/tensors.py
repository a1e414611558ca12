"""Loads a tensor from verified bytes with one copy.

`torch.load` copies a tensor's bytes into new memory, and PyTorch's reader copies them again. Here
`torch.load` reads only the description of the tensor, with `weights_only`. The elements stay where
they were received until they are copied to their destination.

Only plain, dense tensors are loaded in this way. Everything else, including every malformed
archive, is left to PyTorch's reader.
"""

from __future__ import annotations

import ctypes
import struct
import sys
import zipfile
from typing import Any

import torch
from torch.distributed.checkpoint.planner import LoadPlanner, ReadItem

from strongroom.memory_file import MemoryFile

SMALLEST = 512 << 10
"""Bytes. Smaller tensors cost less to copy than their archives cost to examine."""
LOCAL_HEADER = struct.Struct("<4s22xHH")
"""Of a member of a zip archive: the signature, and the lengths of its name and its extra field."""


def view(content: memoryview) -> torch.Tensor | None:
    """The tensor that `torch.save` wrote, in the memory of `content`."""
    if len(content) < SMALLEST:
        return None
    try:
        elements = _elements(content)
        if elements is None:
            return None
        described = torch.load(MemoryFile(content), map_location="meta", weights_only=True)
        if not _is_plain(described) or described.untyped_storage().nbytes() != len(elements):
            return None
        flat = torch.frombuffer(elements, dtype=described.dtype)
        if flat.data_ptr() % flat.element_size():
            return None
        return flat.as_strided(described.shape, described.stride(), described.storage_offset())
    except Exception:
        # PyTorch's reader loads the archive, or says what is wrong with it.
        return None


def deliver(stored: torch.Tensor, item: ReadItem, planner: LoadPlanner) -> None:
    """Copies the part that `item` asks for. The planner gets the calls of PyTorch's reader."""
    for axis, (offset, length) in enumerate(zip(item.storage_offsets, item.lengths, strict=False)):
        if length < stored.size(axis):
            stored = stored.narrow(axis, offset, length)
    target = planner.resolve_tensor(item).detach()
    if target.size() != stored.size():
        raise ValueError(
            f"{item.storage_index.fqn} has the size {list(stored.size())} in the checkpoint, and "
            f"{list(target.size())} in the state"
        )
    if is_one_block(stored) and is_one_block(target) and target.dtype == stored.dtype:
        # After `copy_`, the threads of OpenMP spin on the cores that receive the next tensors.
        ctypes.memmove(target.data_ptr(), stored.data_ptr(), stored.nbytes)
        torch.autograd.graph.increment_version(target)
    else:
        target.copy_(stored)
    planner.commit_tensor(item, target)


def _elements(content: memoryview) -> memoryview | None:
    """The bytes of the only storage in the archive, if this machine can use them as they are."""
    with zipfile.ZipFile(MemoryFile(content)) as opened:
        members = {each.filename.partition("/")[2]: each for each in opened.infolist()}
        storages = [each for name, each in members.items() if name.startswith("data/")]
        if len(members) != len(opened.infolist()) or storages != [members.get("data/0")]:
            return None
        if "byteorder" not in members:
            return None
        byte_order = _member(members["byteorder"], content)
    is_native = byte_order is not None and bytes(byte_order) == sys.byteorder.encode()
    return _member(storages[0], content) if is_native else None


def _member(member: zipfile.ZipInfo, content: memoryview) -> memoryview | None:
    signature, name, extra = LOCAL_HEADER.unpack_from(content, member.header_offset)
    begin = member.header_offset + LOCAL_HEADER.size + name + extra
    found = content[begin : begin + member.file_size]
    is_stored = signature == b"PK\x03\x04" and member.compress_type == zipfile.ZIP_STORED
    return found if is_stored and len(found) == member.file_size == member.compress_size else None


def _is_plain(value: Any) -> bool:
    """Whether dtype, sizes and strides say all about the meaning of a tensor's bytes."""
    return (
        type(value) is torch.Tensor
        and value.layout == torch.strided
        and not (value.is_quantized or value.is_nested or value.is_conj() or value.is_neg())
    )


def is_one_block(tensor: torch.Tensor) -> bool:
    """Whether the elements lie in order in this process's memory. FSDP frees the storage of a
    tensor and keeps its sizes.
    """
    if not (_is_plain(tensor) and tensor.is_cpu and tensor.is_contiguous()):
        return False
    end = int(tensor.storage_offset()) * tensor.element_size() + tensor.nbytes
    return bool(tensor.data_ptr() and end <= tensor.untyped_storage().nbytes())
