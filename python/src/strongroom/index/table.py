"""The table of one shard: `_SHARD.srindex`. This module does no I/O.

    header ‖ rows ‖ data ‖ pages of members ‖ note

Each row and each page has a check that covers the shard's ETag and size, and its own place. So any
of them can be read alone, and none passes for that of another shard.

A table has no name of a member. What is derived from names is hashed or masked with a secret that
is made of the shard's first bytes.
"""

from __future__ import annotations

import hashlib
import json
import struct
from collections.abc import Sequence
from zlib import crc32

from strongroom.index.kind import Entry, Listed, Scan

MAGIC = b"SRTABLE1"
HEADER = struct.Struct(">8s32sQQIQI")
"""Magic, binding, rows, bytes of data, pages, bytes of the note, CRC-32 of all that follows."""
ROW_BYTES = 20
STORED_ROW_BYTES = ROW_BYTES + 4
SPAN = struct.Struct(">QQI")
"""A row that points to bytes: offset, length, CRC-32."""
SECRET_FROM = 64 << 10
"""So many bytes of a shard make its secret."""
PAGE_BYTES = 4096
PAGE_CHECK_BYTES = 32
MEMBER = struct.Struct(">16sQQ")
PAGE_MEMBERS = (PAGE_BYTES - PAGE_CHECK_BYTES) // MEMBER.size


def binding(shard: Listed | Entry) -> bytes:
    return hashlib.sha256(shard.size.to_bytes(8, "big") + shard.etag.encode()).digest()


def secret_of(shard: Listed, first_bytes: bytes) -> bytes:
    return hashlib.sha256(b"strongroom index secret v1" + binding(shard) + first_bytes).digest()


def row_offset(row: int) -> int:
    """For the number of rows, this is where the data begin."""
    return HEADER.size + row * STORED_ROW_BYTES


def row_seed(shard: Listed | Entry) -> int:
    return crc32(binding(shard))


def checked_row(stored: bytes, seed: int, number: int) -> bytes | None:
    """The row in its stored bytes, if it is the row with this number of the seed's shard."""
    row = stored[:ROW_BYTES]
    return row if stored[ROW_BYTES:] == _row_check(row, seed, number) else None


def encode(shard: Listed, scan: Scan, kind: str, companion: str, secret: bytes) -> bytes:
    seed, count = row_seed(shard), len(scan.rows) // ROW_BYTES
    body = bytearray()
    for number in range(count):
        row = scan.rows[number * ROW_BYTES : (number + 1) * ROW_BYTES]
        body += row + _row_check(row, seed, number)
    pages = [] if scan.members is None else member_pages(scan.members, secret)
    note = json.dumps([kind, companion, scan.units, scan.details]).encode() + b"\n" + scan.summary
    body += b"".join([scan.data, *pages, _masked(note, secret)])
    sizes = count, len(scan.data), len(pages), len(note)
    return HEADER.pack(MAGIC, binding(shard), *sizes, crc32(body)) + body


def decode(
    stored: bytes, shard: Listed, kind: str, companion: str, secret: bytes
) -> tuple[Entry, bytes] | None:
    """Entry and summary of a shard, if the table is whole and belongs to it."""
    if len(stored) < HEADER.size:
        return None
    magic, bound_to, rows, data, pages, note_bytes, check = HEADER.unpack_from(stored)
    note_at = row_offset(rows) + data + pages * PAGE_BYTES
    whole = MAGIC, binding(shard), len(stored), crc32(memoryview(stored)[HEADER.size :])
    if (magic, bound_to, note_at + note_bytes, check) != whole:
        return None
    line, _, summary = _masked(stored[note_at:], secret).partition(b"\n")
    if not line.startswith(json.dumps([kind, companion])[:-1].encode()):
        return None
    _, _, units, details = json.loads(line)
    return Entry(*shard, units, rows, companion, details), summary


def member_pages(members: Sequence[tuple[bytes, int, int]], secret: bytes) -> list[bytes]:
    """A hash table of plain names, each with offset and length of its bytes.

    An offset of 0 marks a member that a gateway cannot read; the length is then the reason.
    """
    slots = sorted(
        MEMBER.pack(hashlib.sha256(secret + name).digest()[:16], offset, length)
        for name, offset, length in members
    )
    count = len(slots) * 3 // (2 * PAGE_MEMBERS) + 1
    while True:
        pages: list[list[bytes]] = [[] for _ in range(count)]
        for slot in slots:
            pages[int.from_bytes(slot[:8], "big") % count].append(slot)
        if max(map(len, pages)) <= PAGE_MEMBERS:
            break
        count += count // 16 + 1
    bodies = (b"".join(page).ljust(PAGE_BYTES - PAGE_CHECK_BYTES, b"\0") for page in pages)
    return [
        body + hashlib.sha256(secret + struct.pack(">BII", 0, count, number) + body).digest()
        for number, body in enumerate(bodies)
    ]


def _row_check(row: bytes, seed: int, number: int) -> bytes:
    return crc32(number.to_bytes(8, "big") + row, seed).to_bytes(4, "big")


def _masked(text: bytes, secret: bytes) -> bytes:
    mask = hashlib.shake_128(secret).digest(len(text))
    return (int.from_bytes(text, "big") ^ int.from_bytes(mask, "big")).to_bytes(len(text), "big")
