"""Turns the bytes of a sample into a dictionary. This module does no I/O.

Importing MosaicML Streaming imports PyTorch, torchvision and transformers, which takes seconds and
hundreds of megabytes in each process. So texts, numbers and arrays are decoded here, and only the
other encodings, such as images, by its `mds_decode`.
"""

from __future__ import annotations

import importlib
import json
import pickle
import struct
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from types import ModuleType
from typing import Any

Decode = Callable[[bytes], Any]
NUMBER_TYPES = {
    bits + code: f"{family}{bits}"
    for code, family in enumerate(["uint", "int", "float"])
    for bits in (8, 16, 32, 64)
    if (family, bits) != ("float", 8)
}
"""By the byte with which an array without a fixed type begins."""
SIMPLE: dict[str, Decode] = {
    "bytes": bytes,
    "str": bytes.decode,
    "int": partial(int.from_bytes, byteorder="little", signed=True),
    "json": lambda data: json.loads(data.decode()),
    "str_int": lambda data: int(data.decode()),
    "str_float": lambda data: float(data.decode()),
    "str_decimal": lambda data: Decimal(data.decode()),
}


class Columns:
    """Of a shard. A `ValueError` says why the wanted ones cannot be read."""

    def __init__(self, stored: str, wanted: Sequence[str] | None, allows_pickle: bool) -> None:
        columns = json.loads(stored)
        places = {name: at for at, (name, _, _) in enumerate(columns)}
        if absent := [name for name in wanted or () if name not in places]:
            raise ValueError(f"it has no column {absent[0]!r}, only {list(places)}")
        self._sizes: list[int | None] = [size for _, _, size in columns]
        self._lengths = struct.Struct(f"<{sum(not size for size in self._sizes)}I")
        self._wanted = [
            (name, places[name], _decoder(name, columns[places[name]][1], allows_pickle))
            for name in wanted or places
        ]
        self.sample_bytes = None if self._lengths.size else sum(filter(None, self._sizes))
        """If all samples have the same length."""

    def decode(self, data: bytes) -> dict[str, Any]:
        lengths, borders = iter(self._lengths.unpack_from(data)), [self._lengths.size]
        for size in self._sizes:
            borders.append(borders[-1] + (size or next(lengths)))
        if borders[-1] != len(data):
            raise ValueError(f"it has {len(data)} bytes, and its columns have {borders[-1]}")
        return {
            name: decode(data[borders[at] : borders[at + 1]]) for name, at, decode in self._wanted
        }


def needed(module: str, package: str, purpose: str) -> ModuleType:
    try:
        return importlib.import_module(module)
    except ImportError as error:
        raise ImportError(f"{purpose} needs {package}: pip install {package} ({error})") from error


def _decoder(name: str, encoding: str, allows_pickle: bool) -> Decode:
    family, *settings = encoding.split(":")
    purpose = f"the column {name!r} of the encoding {encoding}"
    if encoding in SIMPLE:
        return SIMPLE[encoding]
    if family == "pkl":
        if not allows_pickle:
            raise ValueError(
                f"its column {name!r} is pickled, and reading it can run any code. If you trust "
                "its writer, pass allow_unsafe_types=True. Or leave it out with columns="
            )
        return pickle.loads
    if encoding in NUMBER_TYPES.values():
        numpy = needed("numpy", "numpy", purpose)
        dtype = numpy.dtype(encoding).newbyteorder("<")
        return lambda data: numpy.frombuffer(data, dtype)[0]
    if family == "ndarray":
        fixed, sides = (*settings, "", "")[:2]
        if fixed and fixed not in NUMBER_TYPES.values():
            raise ValueError(f"{purpose} has no type of numbers")
        shape = tuple(map(int, sides.split(","))) if sides else None
        return _array_decoder(needed("numpy", "numpy", purpose), fixed, shape)
    library = needed("streaming.base.format.mds.encodings", "mosaicml-streaming", purpose)
    if family not in library.get_mds_encodings():
        raise ValueError(f"{purpose} is unknown to the installed MosaicML Streaming")
    if not (allows_pickle or library.is_mds_encoding_safe(encoding)):
        raise ValueError(f"{purpose} is unsafe. If you trust it, pass allow_unsafe_types=True")
    return partial(library.mds_decode, encoding)


def _array_decoder(numpy: Any, fixed: str, fixed_shape: tuple[int, ...] | None) -> Decode:
    """What the encoding does not fix stands before the values: first the type, then the shape."""
    dtypes = {name: numpy.dtype(name).newbyteorder("<") for name in NUMBER_TYPES.values()}

    def decode(data: bytes) -> Any:
        dtype, at = (dtypes[fixed], 0) if fixed else (dtypes[NUMBER_TYPES[data[0]]], 1)
        if (shape := fixed_shape) is None:
            sides, width = divmod(data[at], 4)
            stored = struct.Struct(f"<{sides}{'BHIQ'[width]}")
            shape, at = stored.unpack_from(data, at + 1), at + 1 + stored.size
        # The copy is aligned and writable, as PyTorch wants it.
        return numpy.frombuffer(bytearray(data[at:]), dtype).reshape(shape)

    return decode
