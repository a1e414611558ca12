"""The bytes of `.metadata`: PyTorch's pickle, after a head, a list of files, and the origin.

    Vstrongroom-1 SEQUENCE LIST_BYTES LIST_CRC PICKLE_CRC HEAD_CRC\\n0
    V{"ATTEMPT/__0_0.distcp": BYTES, …}\\n0
    Vorigin PROCESS LOADS LINE\\n0
    V{"PROCESS": SEQUENCE, …}\\n0
    PICKLE

To `pickle`, `V…\\n` is a string and `0` drops it. So PyTorch's own reader loads the file, too. The
head has a fixed length, so one batch reads the heads of all checkpoints in a folder. It is part of
the content because copies lose the dates and the user metadata of objects.

Release 0.5.0 stores no origin. It reads the origin as a part of the pickle, whose checksum covers
it. PyTorch's own writers and the first version of `Writer` store the pickle alone. This module does
no I/O, and never runs code that a pickle names.
"""

from __future__ import annotations

import hashlib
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
_STAMP_FIELDS = b"Vorigin %32s %020d %32s\n0"
_STAMP = re.compile(rb"Vorigin ([0-9a-f]{32}) (\d{20}) ([0-9a-f]{32})\n0")
STAMP_BYTES = len(_STAMP_FIELDS % (b"", 0, b""))


class Head(NamedTuple):
    sequence: int
    list_bytes: int
    list_crc: int
    pickle_crc: int


class Stamp(NamedTuple):
    """Who has saved a checkpoint. It has a fixed length, so one batch reads many."""

    process: str
    loads: int
    """The number of the last load of that process from this folder."""
    line: str


class Origin(NamedTuple):
    stamp: Stamp
    ancestors: dict[str, int]
    """For each earlier process of the run, the highest sequence that the run descends from."""


def encode_origin(origin: Origin) -> bytes:
    """What comes before the pickle."""
    process, loads, line = origin.stamp
    ancestors = b"V%s\n0" % json.dumps(origin.ancestors).encode()
    return _STAMP_FIELDS % (process.encode(), loads, line.encode()) + ancestors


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


def parse_stamp(content: bytes, at: int = 0) -> Stamp | None:
    found = _STAMP.match(content, at)
    return Stamp(found[1].decode(), int(found[2]), found[3].decode()) if found else None


def stamp(file: Location, content: bytes) -> Stamp:
    """If there is a head, `content` may end after the stamp. A checkpoint without a stamp counts as
    the only save of a process of its own.
    """
    found = head(file, content)
    if found and (stored := parse_stamp(content, HEAD_BYTES + found.list_bytes)):
        return stored
    name = digest(file.parent.name.encode() + (content[:HEAD_BYTES] if found else content))
    return Stamp(name, 0, name)


def origin(file: Location, content: bytes) -> Origin:
    """What a run inherits when it loads this verified file. The checkpoint is an ancestor, too."""
    found, ancestors = head(file, content), {}
    if found and parse_stamp(content, HEAD_BYTES + found.list_bytes):
        begin = HEAD_BYTES + found.list_bytes + STAMP_BYTES + 1
        ancestors = json.loads(content[begin : content.index(b"\n", begin)])
    own = stamp(file, content)
    ancestors[own.process] = max(ancestors.get(own.process, 0), found.sequence if found else 0)
    return Origin(own, ancestors)


def digest(content: bytes) -> str:
    return hashlib.blake2b(content, digest_size=16).hexdigest()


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
