"""Gives each rank back its own small values, where PyTorch would give all ranks the same.

Only the coordinator learns that values differ, and only once the ranks have written. So each rank
sends its small values along with its results. The coordinator writes those that differ to one more
data file, a record for each rank, and notes the records in the attribute `rank_values` of the
metadata. Both hold only Python's own types, so PyTorch alone still loads one copy of each value.
"""

from __future__ import annotations

import ctypes
import io
import pickle
import uuid
from collections.abc import Collection, Mapping, Sequence
from typing import Any, NamedTuple

import torch
from torch.distributed.checkpoint.planner import LoadPlanner, ReadItem

from strongroom.checkpoint import ranges, tensors
from strongroom.checkpoint.location import Location
from strongroom.checkpoint.metadata_file import Files
from strongroom.checkpoint.ranges import Limits, Range
from strongroom.client import Client
from strongroom.crc import crc32
from strongroom.upload import Upload

LARGEST = 64 << 10
"""Bytes of a value that each rank may have for itself."""
ATTRIBUTE = "rank_values"

Packed = tuple[tuple[str, tuple[int, ...]] | None, bytes]
"""The dtype and shape of a tensor with its elements, or `None` with a pickle."""


class Differing(NamedTuple):
    """The names of the values that differ between ranks, by what a load does with them."""

    own: list[str]
    """On the same number of ranks, each rank gets its own."""
    portable: list[str]
    """Those of `own` that any rank of any run can use."""
    bound: list[str]
    """Those of `own` that make sense only on the same number of ranks."""
    shared: list[str]
    """All ranks get that of rank 0."""


def pack(value: Any) -> Packed | None:
    """Nothing if the value is too large."""
    if isinstance(value, torch.Tensor):
        is_dense = value.layout == torch.strided and not (value.is_nested or value.is_quantized)
        if not is_dense or value.is_meta or value.nbytes > LARGEST:
            return None
        plain = torch.empty(value.shape, dtype=value.dtype, device="cpu").copy_(value.detach())
        described = str(value.dtype).removeprefix("torch."), tuple(value.shape)
        return described, ctypes.string_at(plain.data_ptr(), plain.nbytes)
    file = _Small()
    try:
        _Pickler(file, protocol=4).dump(value)
    except Exception:
        # If the value cannot be pickled at all, the rank that saves it says so.
        return None
    return None, file.getvalue()


def save(
    client: Client,
    place: Location,
    metadata: Any,
    differing: Differing,
    values: Sequence[Mapping[str, Packed]],
) -> Files:
    """Takes the values of each rank. Returns the file that it has written, if any."""
    # PyTorch may have cached the metadata of an earlier save.
    vars(metadata).pop(ATTRIBUTE, None)
    if not differing.own and not differing.shared:
        return {}
    name = f"{uuid.uuid4()}/__0_0.distcp"
    wanted = [(of_rank, differing.own) for of_rank in values] + [(values[0], differing.shared)]
    upload, records, offset = Upload(client, *place / name), [], 0
    try:
        for of_rank, names in wanted:
            record = pickle.dumps({each: of_rank[each] for each in names if each in of_rank}, 4)
            upload.write(record)
            records.append((offset, len(record), crc32(record)))
            offset += len(record)
        upload.finish()
    except BaseException:
        upload.abort()
        raise
    noted = {"file": name, "ranks": records[:-1], "shared": records[-1]}
    setattr(metadata, ATTRIBUTE, noted | {"portable": differing.portable, "bound": differing.bound})
    return {name: offset}


def check(place: Location, noted: Mapping[str, Any], ranks: int, names: Collection[str]) -> None:
    """Refuses to load the values of some ranks on another number of ranks."""
    saved_by = len(noted["ranks"])
    if ranks != saved_by and (bound := [name for name in noted["bound"] if name in names]):
        raise ValueError(
            f"{place} is not loaded: each of its {saved_by} ranks had its own {listed(bound)}, and "
            f"this load has {ranks}. Load it on {saved_by} ranks, or leave that out of the state"
        )


def read(
    client: Client, place: Location, noted: Mapping[str, Any], rank: int, ranks: int, limits: Limits
) -> dict[str, Packed]:
    """The values that a rank gets in place of PyTorch's copy."""
    records = noted["ranks"]
    wanted = [Range(place / noted["file"], *records[rank % len(records)])]
    wanted.append(Range(place / noted["file"], *noted["shared"]))
    own, shared = (pickle.loads(content) for _, content in ranges.read(client, wanted, limits))
    if ranks != len(records):
        own = {name: own[name] for name in noted["portable"] if name in own}
    return {**own, **shared}


def deliver(packed: Packed, item: ReadItem, planner: LoadPlanner) -> None:
    described, content = packed
    if described:
        tensor = torch.empty(described[1], dtype=getattr(torch, described[0]), device="cpu")
        assert tensor.nbytes == len(content)
        ctypes.memmove(tensor.data_ptr(), content, len(content))
        tensors.deliver(tensor, item, planner)
    else:
        file = io.BytesIO()
        torch.save(pickle.loads(content), file)
        file.seek(0)
        planner.load_bytes(item, file)


def listed(names: Sequence[str], most: int = 5) -> str:
    more = f" and {len(names) - most} more" if len(names) > most else ""
    return ", ".join(names[:most]) + more


class _Small(io.BytesIO):
    def write(self, data: Any) -> int:
        if self.tell() + memoryview(data).nbytes > LARGEST:
            raise OverflowError
        return super().write(data)


class _Pickler(pickle.Pickler):
    def reducer_override(self, value: Any) -> Any:
        """A tensor or an array would copy all its bytes before it writes the first."""
        size = getattr(value, "nbytes", 0)
        if isinstance(value, torch.Tensor):
            size = value.untyped_storage().nbytes()
        if isinstance(size, int) and size > LARGEST:
            raise OverflowError
        return NotImplemented
