"""Reads the stored ranges of a checkpoint ahead of their use, and verifies each one."""

from __future__ import annotations

import io
import zipfile
from collections import deque
from collections.abc import Generator, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import NamedTuple
from zlib import crc32

from strongroom.batch import Item
from strongroom.checkpoint.location import Location
from strongroom.client import Client
from strongroom.errors import DamagedCheckpointError


class Range(NamedTuple):
    """A stored tensor or other value. It is read as a whole, also if only a part is needed."""

    file: Location
    offset: int
    length: int
    crc32: int | None
    """Nothing in checkpoints that were saved without checksums."""


class Limits(NamedTuple):
    request_bytes: int
    request_items: int
    requests: int


class _Piece(NamedTuple):
    """A range, or a part of a large one."""

    of: Range
    offset: int
    length: int


def read(
    client: Client, ranges: Iterable[Range], limits: Limits
) -> Generator[tuple[Range, bytes], None, None]:
    """Each range with its verified content, in this order."""
    bodies: list[bytes] = []
    readers = ThreadPoolExecutor(limits.requests, "strongroom-load")
    running: deque[tuple[list[_Piece], Future[list[bytes]]]] = deque()

    def first() -> Iterator[tuple[Range, bytes]]:
        request, answer = running.popleft()
        for piece, body in zip(request, answer.result(), strict=True):
            bodies.append(body)
            if piece.offset + piece.length == piece.of.offset + piece.of.length:
                content = b"".join(bodies)
                bodies.clear()
                _verify(piece.of, content)
                yield piece.of, content

    try:
        for request in _requests(_pieces(ranges, limits), limits):
            running.append((request, readers.submit(_get, client, request)))
            if len(running) == limits.requests:
                yield from first()
        while running:
            yield from first()
    finally:
        readers.shutdown(cancel_futures=True)


def _get(client: Client, request: list[_Piece]) -> list[bytes]:
    items = [Item(each.of.file.key, (each.offset, each.length)) for each in request if each.length]
    bodies = iter(client.get(request[0].of.file.bucket, items))
    return [next(bodies) if each.length else b"" for each in request]


def _pieces(ranges: Iterable[Range], limits: Limits) -> Iterator[_Piece]:
    for each in ranges:
        end = each.offset + each.length
        for at in range(each.offset, end, limits.request_bytes) or [end]:
            yield _Piece(each, at, min(limits.request_bytes, end - at))


def _requests(pieces: Iterable[_Piece], limits: Limits) -> Iterator[list[_Piece]]:
    request: list[_Piece] = []
    length = 0
    for piece in pieces:
        full = length + piece.length > limits.request_bytes or len(request) == limits.request_items
        if request and full:
            yield request
            request, length = [], 0
        request.append(piece)
        length += piece.length
    if request:
        yield request


def _verify(stored: Range, content: bytes) -> None:
    if len(content) != stored.length:
        fault = f"only {len(content)} exist"
    elif not (_zip_is_intact(content) if stored.crc32 is None else crc32(content) == stored.crc32):
        fault = "they fail their checksum"
    else:
        return
    raise DamagedCheckpointError(
        f"{stored.file} is damaged: {stored.length} bytes were saved at offset {stored.offset}, "
        f"and {fault}. Load another checkpoint"
    )


def _zip_is_intact(content: bytes) -> bool:
    """`torch.save` writes a zip archive with checksums, which `torch.load` does not check."""
    if not content.startswith(b"PK\x03\x04"):
        return True
    try:
        archive = zipfile.ZipFile(io.BytesIO(content))
    except zipfile.BadZipFile:
        # Whether this is damage or another format is for its reader to say.
        return True
    # After `torch.serialization.set_crc32_options(False)`, the checksums are 0.
    return not any(member.CRC for member in archive.infolist()) or archive.testzip() is None
