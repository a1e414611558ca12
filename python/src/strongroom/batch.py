"""The batch call of Strongroom: `POST /BUCKET?batch`.

The request has a JSON document a line for each item. The answer is a tar with one entry for each
item, in the same order. This module writes the one and reads the other, without any I/O of its own.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from json.encoder import encode_basestring as quote
from typing import NamedTuple

from strongroom.errors import BrokenAnswerError
from strongroom.tar import BLOCK, GLOBAL_PAX, PAX, records

READ_BYTES = 256 << 10
SHORT_NAME = 100
"""Longer names of entries need a header more."""


class Item(NamedTuple):
    """What to read: an object, a range of its bytes, or a member of a tar shard."""

    key: str
    range: tuple[int, int] | None = None
    """Offset and length."""
    member: str | None = None
    bucket: str | None = None
    """If it is not the bucket of the request."""
    version: str | None = None


class Missing(NamedTuple):
    """Stands for an item that does not exist, or that the caller may not read."""

    status: int
    code: str


def request_line(item: str | Item) -> str:
    """The JSON document for an item."""
    if isinstance(item, str):
        item = Item(item)
    key, range, member, bucket, version = item
    line = '{"key":' + quote(key)
    if range is not None:
        line += f',"range":[{range[0]},{range[1]}]'
    if member is not None:
        if not member.isascii() and any("\ud800" <= letter <= "\udfff" for letter in member):
            raise ValueError(
                f"the member {member!r} of {key} has a name that is not UTF-8, which a batch "
                "cannot ask for. Read it by its range, or with strongroom.Shards"
            )
        line += ',"member":' + quote(member)
    if bucket is not None:
        line += ',"bucket":' + quote(bucket)
    if version is not None:
        line += ',"version":' + quote(version)
    name = member or key
    if len(name) > SHORT_NAME or not name.isascii():
        # Nobody reads the names in the answer.
        line += ',"name":"item"'
    return line + "}"


def entries(read: Callable[[int], bytes]) -> Iterator[bytes | Missing]:
    """The items of an answer. `read` returns up to so many bytes, and none at its end."""
    buffer, at = b"", 0
    pax: dict[str, str] = {}
    while True:
        while len(buffer) - at < BLOCK:
            more = read(READ_BYTES)
            if not more:
                raise BrokenAnswerError("the answer of a batch ends early")
            buffer, at = buffer[at:] + more, 0
        if not buffer[at]:
            break
        kind = buffer[at + 156]
        try:
            # Only entries from 8 GiB on have their size in the pax header.
            size = int(pax["size"]) if "size" in pax else int(buffer[at + 124 : at + 135], 8)
        except ValueError:
            raise BrokenAnswerError("the answer of a batch is no tar") from None
        at += BLOCK
        end = at + size
        padded = end + -size % BLOCK
        if padded <= len(buffer):
            body, at = buffer[at:end], padded
        else:
            known = buffer[at:end]
            body = known + _exactly(read, size - len(known))
            _exactly(read, padded - max(end, len(buffer)))
            buffer, at = b"", 0
        if kind == PAX:
            try:
                pax = records(body)
            except ValueError:
                raise BrokenAnswerError("the answer of a batch has a damaged header") from None
        elif "STRONGROOM.status" in pax:
            yield Missing(int(pax["STRONGROOM.status"]), pax.get("STRONGROOM.error", ""))
            pax = {}
        elif kind != GLOBAL_PAX:
            yield body
            pax = {}
    # The connection can be used again only when the answer has been read to its end.
    while read(READ_BYTES):
        pass


def _exactly(read: Callable[[int], bytes], length: int) -> bytes:
    pieces = []
    while length > 0:
        piece = read(length)
        if not piece:
            raise BrokenAnswerError("the answer of a batch ends early")
        pieces.append(piece)
        length -= len(piece)
    return b"".join(pieces)
