"""The batch call of Strongroom: `POST /BUCKET?batch`.

The request has a JSON document a line for each item. The answer is a tar with one entry for each
item, in the same order. This module writes the one and reads the other, without any I/O of its own.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from json.encoder import encode_basestring as quote
from typing import NamedTuple, Protocol, TypeAlias

from strongroom.buffers import NewBytes
from strongroom.errors import BrokenAnswerError
from strongroom.tar import BLOCK, GLOBAL_PAX, PAX, records

READ_BYTES = 256 << 10
"""Small items are cut out of pieces of up to this length."""
LARGE = 64 << 10
"""After an item of this size, only the next header is read ahead. So nothing of a large item that
follows has to be copied."""
SHORT_NAME = 100
"""Longer names of entries need a header more."""


Memory: TypeAlias = Callable[[int, int], memoryview | list[memoryview] | None]
"""Where the item with a number and a size goes: into one place, into several, or into `bytes`."""


class Item(NamedTuple):
    """What to read: an object, a range of its bytes, or a member of a tar shard."""

    key: str
    range: tuple[int, int] | None = None
    """Offset and length."""
    member: str | None = None
    bucket: str | None = None
    """If it is not the bucket of the request."""
    version: str | None = None
    etag: str | None = None
    """Without quotes. An object with another ETag counts as missing."""


class Missing(NamedTuple):
    """Stands for an item that does not exist, or that the caller may not read."""

    status: int
    code: str


class Source(Protocol):
    """The bytes of an answer. Both methods deliver none only at its end."""

    def read1(self, most: int, /) -> bytes: ...
    def readinto(self, target: memoryview, /) -> int: ...


def address(bucket: str, item: str | Item) -> str:
    """How messages name an item."""
    item = Item(item) if isinstance(item, str) else item
    whole = f"s3://{item.bucket or bucket}/{item.key}"
    return whole if item.member is None else f"{whole}, member {item.member}"


def request_line(item: str | Item) -> str:
    """The JSON document for an item."""
    if isinstance(item, str):
        item = Item(item)
    key, range, member, bucket, version, etag = item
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
    if etag is not None:
        line += ',"etag":' + quote(etag)
    name = member or key
    if len(name) > SHORT_NAME or not name.isascii():
        # Nobody reads the names in the answer.
        line += ',"name":"item"'
    return line + "}"


def entries(source: Source, memory: Memory | None = None) -> Iterator[bytes | memoryview | Missing]:
    """The items of an answer. Of an item in several places, this yields the first place."""
    buffer, at, ahead = b"", 0, READ_BYTES
    pax: dict[str, str] = {}
    number = 0
    while True:
        # `at` is beyond the buffer while the padding of the last item has not arrived.
        while len(buffer) - at < BLOCK:
            more = _more(source, at + ahead - len(buffer) if ahead == BLOCK else ahead)
            buffer, at = buffer[at:] + more, max(at - len(buffer), 0)
        if not buffer[at]:
            break
        kind = buffer[at + 156]
        try:
            # Only entries from 8 GiB on have their size in the pax header.
            size = int(pax["size"]) if "size" in pax else int(buffer[at + 124 : at + 135], 8)
        except ValueError:
            size = -1
        if size < 0:
            raise BrokenAnswerError("the answer of a batch is no tar")
        begin = at + BLOCK
        is_data = kind != PAX and kind != GLOBAL_PAX and "STRONGROOM.status" not in pax
        place = memory(number, size) if memory and is_data else None
        if size < LARGE and not memory:
            # Reading only the rest would take two calls for each of the items that follow.
            while len(buffer) < begin + size:
                buffer, begin = buffer[begin:] + _more(source, READ_BYTES), 0
        at = end = begin + size
        body: bytes | memoryview
        if place is not None:
            place = place if isinstance(place, list) else [place]
            _fill(source, memoryview(buffer)[begin:end], place)
            body, place = place[0], None
        elif end <= len(buffer):
            body = buffer[begin:end]
        else:
            body = _filled(source, memoryview(buffer)[begin:], size)
        if end > len(buffer):
            buffer, at = b"", 0
        at += -size % BLOCK
        ahead = READ_BYTES if size < LARGE else BLOCK
        if kind == PAX:
            try:
                pax = records(bytes(body))
            except ValueError:
                raise BrokenAnswerError("the answer of a batch has a damaged header") from None
        elif kind != GLOBAL_PAX:
            if is_data:
                yield body
            else:
                yield Missing(int(pax["STRONGROOM.status"]), pax.get("STRONGROOM.error", ""))
            # The caller alone decides how long a large item stays in memory.
            pax, number, body = {}, number + 1, b""
    # The connection can be used again only when the answer has been read to its end.
    while source.read1(READ_BYTES):
        pass


def _more(source: Source, most: int) -> bytes:
    if more := source.read1(most):
        return more
    raise BrokenAnswerError("the answer of a batch ends early")


def _filled(source: Source, known: memoryview, size: int) -> bytes:
    body = NewBytes(size)
    _fill(source, known, [body.view])
    return body.finish()


def _fill(source: Source, known: memoryview, targets: list[memoryview]) -> None:
    """Writes the bytes that have arrived already, and reads the others in place."""
    for target in targets:
        filled = min(len(known), len(target))
        target[:filled], known = known[:filled], known[filled:]
        while filled < len(target):
            count = source.readinto(target[filled:])
            if not count:
                raise BrokenAnswerError("the answer of a batch ends early")
            filled += count
