"""The bytes of `.metadata`: PyTorch's pickle, after a head and a list of files.

    Vstrongroom-1 SEQUENCE LIST_BYTES LIST_CRC PICKLE_CRC HEAD_CRC\\n0
    V{"ATTEMPT/__0_0.distcp": BYTES, …}\\n0
    PICKLE

To `pickle`, `V…\\n` is a string and `0` drops it. So PyTorch's own reader loads the file, too. The
head has a fixed length, so one batch reads the heads of all checkpoints in a folder. It is part of
the content because copies lose the dates and the user metadata of objects.

PyTorch's own writers and the first version of `Writer` store the pickle alone. This module does no
I/O, and never runs code that a pickle names.
"""

from __future__ import annotations

import io
import json
import pickle
import re
from collections.abc import Iterable
from typing import Any, NamedTuple
from zlib import crc32

from strongroom.checkpoint.location import Location
from strongroom.errors import DamagedCheckpointError

Files = dict[str, int]
"""The bytes that a checkpoint needs of each file, by the name relative to the checkpoint."""

_FIELDS = b"Vstrongroom-1 %020d %020d %010d %010d "
_HEAD = re.compile(rb"(Vstrongroom-1 (\d{20}) (\d{20}) (\d{10}) (\d{10}) )(\d{10})\n0")
HEAD_BYTES = len(_FIELDS % (0, 0, 0, 0)) + 12


class Head(NamedTuple):
    sequence: int
    list_bytes: int
    list_crc: int
    pickle_crc: int


def encode(sequence: int, files: Files, pickled: bytes) -> bytes:
    listed = b"V%s\n0" % json.dumps(files).encode()
    fields = _FIELDS % Head(sequence, len(listed), crc32(listed), crc32(pickled))
    return b"%s%010d\n0%s%s" % (fields, crc32(fields), listed, pickled)


def head(file: Location, content: bytes) -> Head | None:
    """Reads the first `HEAD_BYTES`. A pickle alone has no head."""
    if content.startswith(pickle.PROTO):
        return None
    found = _HEAD.match(content)
    if not found or crc32(found[1]) != int(found[6]):
        raise _damaged(file, "it does not begin as a checkpoint of this version does")
    return Head(*map(int, found.groups()[1:5]))


def files(file: Location, content: bytes) -> Files:
    """The files that a checkpoint names. If it has a head, `content` may end after the list."""
    found = head(file, content)
    if found is None:
        return _files_in_pickle(file, content)
    listed = content[HEAD_BYTES : HEAD_BYTES + found.list_bytes]
    if crc32(listed) != found.list_crc:
        raise _damaged(file, "its list of files fails its checksum")
    named: Files = json.loads(listed[1:-2])
    return named


def verify(file: Location, content: bytes) -> None:
    """Checks all checksums of the whole file."""
    if found := head(file, content):
        files(file, content)
        if crc32(memoryview(content)[HEAD_BYTES + found.list_bytes :]) != found.pickle_crc:
            raise _damaged(file, "it fails its checksum")


def needed(ranges: Iterable[tuple[str, int, int]]) -> Files:
    """The files for some ranges, each with name, offset and length."""
    ends: Files = {}
    for name, offset, length in ranges:
        if length:
            ends[name] = max(ends.get(name, 0), offset + length)
    return ends


def _damaged(file: Location, how: str) -> DamagedCheckpointError:
    return DamagedCheckpointError(f"{file} is damaged: {how}. Load another checkpoint")


def _files_in_pickle(file: Location, content: bytes) -> Files:
    try:
        stored = _InertUnpickler(io.BytesIO(content)).load().state["storage_data"].values()
        return needed(
            (str(each.state["relative_path"]), each.state["offset"], each.state["length"])
            for each in stored
        )
    except Exception as error:
        # A damaged pickle can raise any error.
        raise _damaged(file, f"it is not the metadata of PyTorch ({error!r})") from None


class _Inert:
    """Stands for every class and function that a pickle names, and keeps only its state."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        pass

    def __setstate__(self, state: Any) -> None:
        self.state = state

    def __setitem__(self, key: Any, value: Any) -> None:
        pass

    def extend(self, values: Any) -> None:
        pass


class _InertUnpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        # A new class each time, because a pickle can set the attributes of a class.
        return type("Inert", (_Inert,), {})
