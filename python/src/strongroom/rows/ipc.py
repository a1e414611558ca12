"""The headers of Arrow's IPC formats. This module does no I/O.

    stream     schema message ‖ messages of dictionaries and record batches ‖ end mark, if any
    file       "ARROW1" ‖ padding ‖ stream ‖ footer ‖ length of the footer ‖ "ARROW1"
    message    0xFFFFFFFF, except in old files ‖ length of the header ‖ header ‖ body

pyarrow tells where a message lies and how many rows it has only after it has read the body. So the
few fields that say this are read here, by their numbers in Arrow's `Message.fbs` and `File.fbs`.
Damaged bytes raise a `struct.error`.
"""

from __future__ import annotations

import struct
from typing import Any, NamedTuple

from strongroom.rows.layout import Span

MAGIC = b"ARROW1"
TAIL = struct.Struct("<i6s")
CONTINUATION = b"\xff" * 4
SCHEMA, DICTIONARY, BATCH = 1, 2, 3


class Message(NamedTuple):
    type: int
    offset: int
    length: int
    """With its body."""
    rows: int = 0
    buffers: int = 0
    """Their number."""
    compressed: tuple[int, ...] = ()
    """The offset of each compressed buffer. It begins with its uncompressed length, or with -1."""
    dictionary: int = 0
    is_delta: bool = False


def header_span(start: bytes) -> Span:
    """Where the header lies in a message, by its first 8 bytes. The end mark has an empty one."""
    at = 4 if start.startswith(CONTINUATION) else 0
    return at + 4, struct.unpack_from("<I", start, at)[0]


def message(head: bytes, offset: int) -> Message:
    """`head` has the bytes before the body of the message at this offset."""
    at, length = header_span(head)
    root = _Table.root(head[at : at + length])
    found = Message(root.number(1, "B"), offset, at + length + root.number(3, "Q"))
    if found.type not in (DICTIONARY, BATCH):
        return found
    batch = root.table(2)
    if found.type == DICTIONARY:
        found = found._replace(dictionary=batch.number(0, "q"), is_delta=bool(batch.number(2, "B")))
        batch = batch.table(1)
    buffers, body = batch.structs(2, "QQ"), offset + at + length
    compressed = [body + begin for begin, size in buffers if size >= 8 and batch.place(3)]
    return found._replace(
        rows=batch.number(0, "Q"), buffers=len(buffers), compressed=tuple(compressed)
    )


def heads(footer: bytes) -> list[Span]:
    """The messages of a file without their bodies: first all dictionaries, then the batches."""
    root = _Table.root(footer)
    blocks = root.structs(2, "QI4xQ") + root.structs(3, "QI4xQ")
    return [(offset, length) for offset, length, _ in blocks]


def schema_message(footer: bytes) -> bytes:
    """The schema of a file as the first message of a stream: a header that points into the footer.

    The ids of dictionaries stay as they are, which they would not if pyarrow wrote the schema.
    """
    root = _Table.root(footer)
    vtable = struct.pack("<5H2x", 10, 12, 8, 10, 4)
    table = struct.pack("<iIhB5x", 12, 12 + root.table(1).at, root.number(0, "h"), SCHEMA)
    header = struct.pack("<I", 16) + vtable + table + footer + bytes(-len(footer) % 8)
    return CONTINUATION + struct.pack("<I", len(header)) + header


class _Table(NamedTuple):
    """A table of FlatBuffers."""

    data: bytes
    at: int

    @staticmethod
    def root(data: bytes) -> _Table:
        return _Table(data, _Table(data, 0)._read("I", 0))

    def place(self, field: int) -> int:
        """0 if the field is absent."""
        vtable, slot = self.at - self._read("i", self.at), 4 + 2 * field
        offset = self._read("H", vtable + slot) if slot < self._read("H", vtable) else 0
        return offset and self.at + offset

    def number(self, field: int, code: str) -> int:
        return self._read(code, at) if (at := self.place(field)) else 0

    def table(self, field: int) -> _Table:
        if not (at := self.place(field)):
            raise struct.error("a table is missing")
        return _Table(self.data, at + self._read("I", at))

    def structs(self, field: int, codes: str) -> list[Any]:
        if not self.place(field):
            return []
        at, each = self.table(field).at, struct.Struct("<" + codes)
        length = self._read("I", at) * each.size
        if at + 4 + length > len(self.data):
            raise struct.error("a vector is cut short")
        return list(each.iter_unpack(self.data[at + 4 : at + 4 + length]))

    def _read(self, code: str, at: int) -> int:
        if at < 0:
            raise struct.error("an offset is negative")
        return int(struct.unpack_from("<" + code, self.data, at)[0])
