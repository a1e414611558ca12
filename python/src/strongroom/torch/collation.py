"""PyTorch's default collation, with less work for arrays of numpy in a worker.

`default_collate` makes a tensor of each array, and copies them into new shared memory, where each
page causes a fault. Here one system call writes all arrays to the file behind that memory.

The result is always that of `default_collate`, which also gets whatever is not the plain case.
"""

from __future__ import annotations

import os
import sys
from typing import Any

import torch
import torch.multiprocessing
from torch.utils.data import default_collate, get_worker_info
from torch.utils.data._utils.collate import (
    collate_numpy_array_fn,
    collate_tensor_fn,
    default_collate_fn_map,
)

WRITTEN_TOGETHER = 1024
"""The most buffers of a system call on Linux."""


def collate(samples: list[Any]) -> Any:
    if not (samples and _shares_files() and (numpy := sys.modules.get("numpy"))):
        return default_collate(samples)
    # A program may have registered a collation of its own. Arrays also pass that of tensors.
    registered = [default_collate_fn_map.get(kind) for kind in (numpy.ndarray, torch.Tensor)]
    if registered != [collate_numpy_array_fn, collate_tensor_fn]:
        return default_collate(samples)
    first = samples[0]
    if type(first) is dict and not isinstance(first, tuple(default_collate_fn_map)):
        return {key: collate([sample[key] for sample in samples]) for key in first}
    if _are_alike(samples, numpy.ndarray) and (stacked := _stacked(samples)) is not None:
        return stacked
    return default_collate(samples)


def _shares_files() -> bool:
    """Whether this process hands tensors over as files that it can write to."""
    return (
        sys.platform == "linux"
        and get_worker_info() is not None
        and torch.multiprocessing.get_sharing_strategy() == "file_descriptor"  # type: ignore[no-untyped-call]
    )


def _are_alike(samples: list[Any], array: Any) -> bool:
    """Whether they are contiguous arrays of numbers, with one type and one shape."""
    first = samples[0]
    if type(first) is not array or first.dtype.kind not in "biuf" or not first.size:
        return False
    dtype, shape = first.dtype, first.shape
    return all(
        type(it) is array and it.dtype == dtype and it.shape == shape and it.flags.c_contiguous
        for it in samples
    )


def _stacked(arrays: list[Any]) -> torch.Tensor | None:
    """`None` if they were not written. PyTorch then tries, and has the message for a failure."""
    first: Any = torch.as_tensor(arrays[0])
    if first.device.type != "cpu":
        return None
    size = arrays[0].nbytes
    try:
        storage = first.untyped_storage()._new_shared(len(arrays) * size)
        file = storage._get_shared_fd()
        for at in range(0, len(arrays), WRITTEN_TOGETHER):
            some = arrays[at : at + WRITTEN_TOGETHER]
            if os.pwritev(file, some, at * size) != len(some) * size:
                return None
    except (AttributeError, OSError):
        # The two methods of the storage are private, so another release may lack them.
        return None
    stacked: torch.Tensor = first.new_empty(0).set_(storage, 0, (len(arrays), *first.shape))
    return stacked
