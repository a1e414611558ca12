"""The catalog of a data set: its shards in the order of their keys. This module does no I/O.

    "SRCATLG1" ‖ length and CRC-32 of the head ‖ head ‖ nodes, the root last

The nodes are a tree over the units (samples or tokens) of all shards. A reader follows one path for
a sample, so its cost grows with the logarithm of the number of shards. Each pointer has the
checksum of its node: nodes of two catalogs cannot be mixed.
"""

from __future__ import annotations

import json
import struct
import zlib
from collections.abc import Iterable
from itertools import accumulate
from typing import IO, Any, NamedTuple

from strongroom.index.kind import Entry

MAGIC = b"SRCATLG1"
START = struct.Struct(">8sII")
LEAF_ENTRIES = 32
BRANCHES = 128
MOST_NODE_BYTES = 1 << 20


class Pointer(NamedTuple):
    """To a node."""

    units: int
    offset: int
    """From the end of the head."""
    length: int
    check: int


class Head(NamedTuple):
    kind: str
    shards: int
    last: str
    """The name of the last shard."""
    fingerprint: str
    contents: str
    facts: dict[str, Any]
    root: Pointer


class Node(NamedTuple):
    starts: list[int]
    """Of each child, the units of the node before it. The last number is that of all units."""
    children: list[Any]
    """Entries in a leaf, else pointers."""
    is_leaf: bool


class TreeWriter:
    """Writes the nodes of a catalog to a file, and keeps one open node for each level."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._levels: list[list[Any]] = [[]]

    def add(self, entry: Entry) -> None:
        self._add(0, entry)

    def finish(self) -> Pointer:
        """The root."""
        level = 0
        while level < len(self._levels) - 1:
            self._add(level + 1, self._write(level))
            level += 1
        return self._write(level)

    def _add(self, level: int, child: Entry | Pointer) -> None:
        if level == len(self._levels):
            self._levels.append([])
        if len(self._levels[level]) == (BRANCHES if level else LEAF_ENTRIES):
            self._add(level + 1, self._write(level))
        self._levels[level].append(child)

    def _write(self, level: int) -> Pointer:
        children, self._levels[level] = self._levels[level], []
        stored = zlib.compress(json.dumps([level, children], separators=(",", ":")).encode())
        units = sum(child.units for child in children)
        pointer = Pointer(units, self._file.tell(), len(stored), zlib.crc32(stored))
        self._file.write(stored)
        return pointer


def encode_head(head: Head) -> bytes:
    text = json.dumps(head._asdict()).encode()
    return START.pack(MAGIC, len(text), zlib.crc32(text)) + text


def decode_head(stored: bytes) -> tuple[Head, int] | None:
    """The head at the beginning of these bytes, and where it ends."""
    try:
        magic, length, check = START.unpack_from(stored)
        text = stored[START.size : START.size + length]
        if (magic, check) != (MAGIC, zlib.crc32(text)):
            return None
        fields = json.loads(text)
        head = Head(*(fields[name] for name in Head._fields))
        return head._replace(root=Pointer(*head.root)), START.size + length
    except (struct.error, ValueError, KeyError, TypeError):
        return None


def decode_node(stored: bytes, pointer: Pointer) -> Node | None:
    if (len(stored), zlib.crc32(stored)) != (pointer.length, pointer.check):
        return None
    try:
        level, children = json.loads(zlib.decompressobj().decompress(stored, MOST_NODE_BYTES))
        node = _node(map(Pointer._make if level else Entry._make, children), not level)
    except (zlib.error, ValueError, TypeError):
        return None
    return node if node.starts[-1] == pointer.units else None


def _node(children: Iterable[Any], is_leaf: bool) -> Node:
    children = list(children)
    return Node([0, *accumulate(child.units for child in children)], children, is_leaf)
