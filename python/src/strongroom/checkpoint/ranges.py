"""Reads the stored ranges of a checkpoint ahead of their use, and verifies each one."""

from __future__ import annotations

import io
import zipfile
from collections.abc import Generator, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from itertools import chain
from typing import NamedTuple

from strongroom.ahead import in_order
from strongroom.batch import Item
from strongroom.buffers import Buffers
from strongroom.checkpoint.location import Location
from strongroom.client import Client
from strongroom.crc import crc32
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
    content: memoryview
    """The memory of the whole range."""


def read(
    client: Client, ranges: Iterable[Range], limits: Limits
) -> Generator[tuple[Range, memoryview], None, None]:
    """Each range with its verified content, in this order."""
    buffers = Buffers(keep=2 * limits.requests * limits.request_bytes)
    requests = _requests(_pieces(ranges, limits, buffers), limits)
    tasks = (partial(_get, client, request) for request in requests)
    arrived = 0
    with (
        ThreadPoolExecutor(limits.requests, "strongroom-load") as readers,
        closing(in_order(readers, tasks, limits.requests)) as answers,
    ):
        for piece, length in chain.from_iterable(answers):
            arrived += length
            if piece.offset + piece.length == piece.of.offset + piece.of.length:
                _verify(piece.of, piece.content, arrived)
                arrived = 0
                yield piece.of, piece.content


def _get(client: Client, request: list[_Piece]) -> list[tuple[_Piece, int]]:
    """Reads each piece into its place, and tells how many of its bytes exist."""
    wanted = [each for each in request if each.length]
    items = [Item(each.of.file.key, (each.offset, each.length)) for each in wanted]
    places = [each.content[each.offset - each.of.offset :][: each.length] for each in wanted]
    bodies = iter(client.get(request[0].of.file.bucket, items, into=places))
    return [(each, len(next(bodies)) if each.length else 0) for each in request]


def _pieces(ranges: Iterable[Range], limits: Limits, buffers: Buffers) -> Iterator[_Piece]:
    for each in ranges:
        end, content = each.offset + each.length, buffers(each.length)
        for at in range(each.offset, end, limits.request_bytes) or [end]:
            yield _Piece(each, at, min(limits.request_bytes, end - at), content)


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


def _verify(stored: Range, content: memoryview, arrived: int) -> None:
    if arrived != stored.length:
        fault = f"only {arrived} exist"
    elif not (_zip_is_intact(content) if stored.crc32 is None else crc32(content) == stored.crc32):
        fault = "they fail their checksum"
    else:
        return
    raise DamagedCheckpointError(
        f"{stored.file} is damaged: {stored.length} bytes were saved at offset {stored.offset}, "
        f"and {fault}. Load another checkpoint"
    )


def _zip_is_intact(content: memoryview) -> bool:
    """`torch.save` writes a zip archive with checksums, which `torch.load` does not check."""
    if bytes(content[:4]) != b"PK\x03\x04":
        return True
    try:
        archive = zipfile.ZipFile(io.BytesIO(content))
    except zipfile.BadZipFile:
        # Whether this is damage or another format is for its reader to say.
        return True
    # After `torch.serialization.set_crc32_options(False)`, the checksums are 0.
    return not any(member.CRC for member in archive.infolist()) or archive.testzip() is None
