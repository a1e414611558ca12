"""Arrow files, in the stream format and in the file format.

A stream has no footer, so the index has a table of each file, whose data are `_Places` as JSON. A
row group is decoded as a stream of its own: the schema, the dictionaries in force, its batches.
"""

from __future__ import annotations

import json
import struct
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import Any, NamedTuple
from zlib import crc32

from strongroom.index import table
from strongroom.index.kind import Entry, Folder, Listed, Scan
from strongroom.index.lookup import Index
from strongroom.reads import Reads, run
from strongroom.rows import ipc
from strongroom.rows.layout import Details, Span, arrow_library, typical

SUFFIXES = (".arrow", ".arrows", ".feather", ".ipc")
MOST_MESSAGE_BYTES = 2 << 30
MOST_HEADER_BYTES = 64 << 20
GROUP_BYTES = 64 << 10
"""Record batches are joined until a row group has so many stored bytes."""
HEAD_BYTES = 1024
SMALL_MESSAGE_BYTES = 16 << 10
PIECE_BYTES = 1 << 20
"""After a small message, so much is read at once. A request for each header would cost more."""
MEASURED_MESSAGES = 8
PARSED_FACTOR = 10
"""Parsed, the data of a table take about so many times their bytes."""
BUFFER_BYTES = 256
"""About what a decoded buffer takes beside its values."""


class _Places(NamedTuple):
    is_stream: bool
    schema: Span
    """The first message of a stream, or the footer of a file."""
    dictionaries: list[list[int]]
    """Offset, length, id, and whether it is a delta."""
    groups: list[list[int]]
    """Offset, length, rows, and the number of dictionaries before it."""


def scan(folder: Folder, shard: Listed) -> Scan:
    try:
        is_stream = folder.piece(shard, 0, len(ipc.MAGIC)) != ipc.MAGIC
        schema, messages = (_scan_stream if is_stream else _scan_file)(folder, shard)
    except struct.error:
        raise _damaged() from None
    places = _Places(is_stream, schema, [], [])
    expansion = _expansion(folder, shard, messages)
    in_force: dict[int, int] = {}
    sizes: list[int] = []
    for each in messages:
        size = each.length * expansion // 100 + BUFFER_BYTES * each.buffers
        last = places.groups[-1] if places.groups else [0, GROUP_BYTES]
        if each.type == ipc.DICTIONARY:
            places.dictionaries.append([each.offset, each.length, each.dictionary, each.is_delta])
            in_force[each.dictionary] = size + each.is_delta * in_force.get(each.dictionary, 0)
        elif last[1] < GROUP_BYTES and last[0] + last[1] == each.offset:
            last[1:3] = last[1] + each.length, last[2] + each.rows
            sizes[-1] += size
        elif each.rows:
            places.groups.append([each.offset, each.length, each.rows, len(places.dictionaries)])
            sizes.append(size + schema[1] + sum(in_force.values()))
    rows = [group[2] for group in places.groups]
    data = json.dumps(places, separators=(",", ":")).encode()
    means = typical(list(zip(rows, sizes, strict=True)))
    details = Details(
        len(data), len(rows), *means, PARSED_FACTOR * len(data) + schema[1], crc32(data)
    )
    return Scan(sum(rows), list(details), table.SPAN.pack(0, len(data), details.check), data)


def read_batches(index: Index, file: Entry) -> Reads[Batches]:
    details, origin = Details(*file.details), index.folder.origin
    [data] = yield from index.spans([(file, table.row_offset(1), details.layout_bytes)])
    if crc32(data) != details.check:
        raise index.wrong_table(file)
    places = _Places(*json.loads(data))
    offset, length = places.schema
    [schema] = yield from origin.read([origin.item(index.key(file), (offset, length), file.etag)])
    pyarrow = arrow_library()
    try:
        return Batches(places, schema, details.parsed_bytes)
    except (pyarrow.ArrowException, OSError, struct.error) as error:
        address = index.folder.address(file.name)
        raise ValueError(f"{address}: its schema is damaged: {error}") from error


class Batches:
    """The `Layout` of an Arrow file."""

    def __init__(self, places: _Places, schema: bytes, size: int) -> None:
        self._places = places
        self._schema = schema if places.is_stream else ipc.schema_message(schema)
        self._ids = {each[2] for each in places.dictionaries}
        self.names: list[str] = arrow_library().ipc.open_stream(self._schema).schema.names
        self.starts = [0, *accumulate(group[2] for group in places.groups)]
        self.size = size

    def shared_spans(self, group: int) -> list[Span]:
        """Of each dictionary, its last replacement and the deltas since then."""
        spans, wanted, at = [], set(self._ids), self._places.groups[group][3]
        while wanted and at:
            at -= 1
            offset, length, dictionary, is_delta = self._places.dictionaries[at]
            if dictionary in wanted:
                spans.append((offset, length))
                if not is_delta:
                    wanted.remove(dictionary)
        return spans[::-1]

    def spans(self, group: int, columns: Sequence[str] | None) -> list[Span]:
        offset, length, _, _ = self._places.groups[group]
        return [(offset, length)]

    def decode(
        self, group: int, columns: Sequence[str] | None, bodies: dict[Span, bytes]
    ) -> tuple[Any, int]:
        ipc_library = arrow_library().ipc
        spans = self.shared_spans(group) + self.spans(group, columns)
        stream = b"".join([self._schema, *(bodies[span] for span in spans)])
        options = ipc_library.IpcReadOptions(use_threads=False)
        rows = ipc_library.open_stream(stream, options=options).read_all()
        rows = rows if columns is None else rows.select(columns)
        # pyarrow trusts the offsets in a batch. Damaged ones would crash the process.
        rows.validate(full=True)
        # Columns that were not compressed point into the stream, and keep all of it.
        size = max(rows.get_total_buffer_size(), len(stream))
        return rows, size + BUFFER_BYTES * sum(column.num_chunks for column in rows.columns)


def _scan_stream(folder: Folder, shard: Listed) -> tuple[Span, list[ipc.Message]]:
    messages = _stream_messages(folder, shard)
    schema = next(messages, None)
    if schema is None or schema.type != ipc.SCHEMA:
        raise _damaged()
    return (0, schema.length), [_checked(each, shard) for each in messages]


def _stream_messages(folder: Folder, shard: Listed) -> Iterator[ipc.Message]:
    at, ahead, step, small = 0, b"", HEAD_BYTES, 0
    while at < shard.size:
        if len(ahead) < 8:
            ahead = folder.piece(shard, at, step)
        begin, length = ipc.header_span(ahead)
        if not length:
            if at + begin < shard.size:
                raise ValueError(f"its stream of Arrow ends at byte {at}, but more bytes follow")
            return
        if length > min(MOST_HEADER_BYTES, shard.size - at - begin):
            raise _damaged()
        if len(ahead) < begin + length:
            ahead += folder.piece(shard, at + len(ahead), max(begin + length - len(ahead), step))
        message = ipc.message(ahead[: begin + length], at)
        yield message
        at, ahead = at + message.length, ahead[message.length :]
        if message.type == ipc.BATCH:
            small = small + 1 if message.length < SMALL_MESSAGE_BYTES else 0
            step = min(max(begin + length, HEAD_BYTES, small * SMALL_MESSAGE_BYTES), PIECE_BYTES)


def _scan_file(folder: Folder, shard: Listed) -> tuple[Span, list[ipc.Message]]:
    end = max(shard.size - ipc.TAIL.size, 0)
    length, magic = ipc.TAIL.unpack(folder.piece(shard, end, ipc.TAIL.size))
    if magic != ipc.MAGIC or not 0 < length <= min(end, MOST_HEADER_BYTES):
        raise _damaged()
    spans = ipc.heads(folder.piece(shard, end - length, length))
    if sum(size for _, size in spans) > shard.size:
        raise _damaged()
    heads = zip(_pieces(folder, shard, spans), spans, strict=True)
    messages = [_checked(ipc.message(head, offset), shard) for head, (offset, _) in heads]
    return (end - length, length), messages


def _checked(message: ipc.Message, shard: Listed) -> ipc.Message:
    is_known = message.type in (ipc.DICTIONARY, ipc.BATCH)
    if not is_known or message.offset + message.length > shard.size or message.rows >> 40:
        raise _damaged()
    if message.length > MOST_MESSAGE_BYTES:
        raise ValueError(
            f"it has a record batch of {message.length} bytes, and the limit is 2 GiB. Write it "
            "with smaller batches: write_table(table, max_chunksize=1000)"
        )
    return message


def _expansion(folder: Folder, shard: Listed, messages: list[ipc.Message]) -> int:
    """The decoded bytes for 100 stored ones, measured on a few messages."""
    measured = messages[:: len(messages) // MEASURED_MESSAGES + 1]
    spans = [(offset, 8) for each in measured for offset in each.compressed]
    lengths = [
        int.from_bytes(each, "little", signed=True) for each in _pieces(folder, shard, spans)
    ]
    stored = sum(each.length for each in measured) or 1
    return max(100, 100 * sum(max(each, 0) for each in lengths) // stored)


def _pieces(folder: Folder, shard: Listed, spans: list[Span]) -> list[bytes]:
    if any(not length or offset + length > shard.size for offset, length in spans):
        raise _damaged()
    origin, key = folder.origin, folder.prefix + shard.name
    return run(origin.read([origin.item(key, span, shard.etag) for span in spans]))


def _damaged() -> ValueError:
    return ValueError("it is not in an IPC format of Arrow, or it is cut short or damaged")
