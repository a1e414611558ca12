"""The compressed files that a process is reading, in memory that all its sources share.

A decompression can only go on. So the block that it gave last keeps it, and a later block is
reached from the nearest such block before it. One file may be open at several places: no reader
has to go back for another one.

A decompression belongs to one thread at a time, and never waits inside a `Reads` generator, which
may be interleaved with others or dropped. So it makes its own requests. Forked processes and
pickled copies begin with no open file.
"""

from __future__ import annotations

import logging
import os
import threading
from collections import OrderedDict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from operator import itemgetter
from typing import Any
from weakref import WeakSet

from strongroom.errors import StaleIndexError
from strongroom.index.kind import PIECE_BYTES, Entry, Folder
from strongroom.lines.compression import Decompression
from strongroom.lines.kind import LINE_OVERHEAD, Layout
from strongroom.lines.lanes import OPEN_FILE_BYTES
from strongroom.lines.text import lines_in
from strongroom.reads import changed, run

MOST_BYTES = 1 << 30
"""For all sources of a process, beside the largest open file: a window may have 2 GiB."""
PASSED_BYTES = 48 << 20
"""For each source: blocks that a decompression has left behind. A slower thread may want them."""
IDLE_READS = 256
"""A block is dropped after so many reads of its source that needed new blocks, and not this one."""
REQUEST_BYTES = 512 << 10

_Key = tuple[str, int]
"""The name of a file, and the number of a block."""
_log = logging.getLogger(__name__)
_lock = threading.Lock()
"""For the blocks of all sources. Nothing waits while it is held."""
_sources: WeakSet[OpenFiles] = WeakSet()


class OpenFiles:
    """Those of one source. Threads may share it."""

    def __init__(self, folder: Folder) -> None:
        self._folder = folder
        self._forget()
        with _lock:
            _sources.add(self)

    def _forget(self) -> None:
        self._reading = threading.Lock()
        self._used, self._passed = _Blocks(), _Blocks()
        self._clock, self._has_decompressed, self._has_warned = 0, False, False

    def __reduce__(self) -> tuple[Any, ...]:
        return OpenFiles, (self._folder,)

    def has(self, entry: Entry, number: int) -> bool:
        key = entry.name, number // Layout(*entry.details).block_lines
        return key in self._used.blocks or key in self._passed.blocks

    def begin_read(self) -> None:
        """Comes before the calls of `lines` for one batch."""
        with _lock:
            self._clock += self._has_decompressed
            self._has_decompressed = False
            while self._used.blocks and self._used.oldest().used_at < self._clock - IDLE_READS:
                self._used.drop_oldest()

    def lines(self, entry: Entry, numbers: Sequence[int], start: bytes) -> dict[int, bytes]:
        """Lines of a file by their numbers. `start` is what the caller has of its first bytes."""
        block_lines = Layout(*entry.details).block_lines
        found, current, lines = {}, -1, [b""]
        with self._reading:
            for number in sorted(numbers):
                block, within = divmod(number, block_lines)
                if block != current:
                    current, lines = block, self._block(entry, block, start)
                found[number] = lines[within]
        return found

    def _block(self, entry: Entry, number: int, start: bytes) -> list[bytes]:
        key = entry.name, number
        with _lock:
            if block := self._used.pop(key) or self._passed.pop(key):
                block.used_at = self._clock
                self._used.put(key, block)
                return block.lines
            stream = self._take_stream(entry.name, number) or _Stream(self._folder, entry, start)
        stream.approach(number, PASSED_BYTES)
        while stream.block < number:
            passed = (entry.name, stream.block), _Block(stream.next_block())
            with _lock:
                self._passed.put(*passed)
                self._make_room()
        lines = stream.next_block()
        with _lock:
            self._used.put(key, _Block(lines, None if stream.is_over else stream, self._clock))
            self._has_decompressed = True
            self._make_room()
        return lines

    def _take_stream(self, name: str, before: int) -> _Stream | None:
        for number in reversed(range(before)):
            block = self._used.blocks.get((name, number))
            if block and (block.stream or block.is_closed):
                self._used.pop((name, number))
                self._passed.put((name, number), _Block(block.lines))
                if block.stream:
                    return block.stream
        return None

    def _make_room(self) -> None:
        """The source that has the most gives way, so a rare source keeps its open files."""
        while self._passed.memory > PASSED_BYTES:
            self._passed.drop_oldest()
        sources = list(_sources)
        excess = sum(map(OpenFiles._memory, sources)) - MOST_BYTES
        if excess > 0:
            blocks = (block for each in sources for block in each._used.blocks.values())
            excess -= max((block.memory for block in blocks), default=0)
        while excess > 0:
            excess -= max(sources, key=OpenFiles._memory)._give_way()

    def _give_way(self) -> int:
        """The bytes that it has freed."""
        before = self._memory()
        if self._passed.blocks:
            self._passed.drop_oldest()
        elif closed := self._used.shrink():
            self._warn_if_in_use(closed)
        return before - self._memory()

    def _warn_if_in_use(self, closed: _Block) -> None:
        if closed.used_at >= self._clock - 1 and not self._has_warned:
            self._has_warned = True
            _log.warning(
                "the open compressed files of this process need more than %d MiB, so those of %s "
                "are read again and again. Decompress them, or compress them with a shorter window",
                MOST_BYTES >> 20,
                self._folder.address(""),
            )

    def _memory(self) -> int:
        return self._used.memory + self._passed.memory


class _Stream:
    """A decompression that stands before a block."""

    def __init__(self, folder: Folder, entry: Entry, start: bytes) -> None:
        self._folder, self._entry, self._layout = folder, entry, Layout(*entry.details)
        self._download = _Download(folder, entry, start)
        self._lines = _lines_of(self._download)
        self.block = 0

    @property
    def is_over(self) -> bool:
        return self.block * self._layout.block_lines >= self._entry.units

    @property
    def memory(self) -> int:
        return self._layout.window + OPEN_FILE_BYTES + max(self._download.last - REQUEST_BYTES, 0)

    def approach(self, block: int, distance: int) -> None:
        """Skips the blocks that may lie more than `distance` bytes before this one."""
        block_lines, largest, _ = self._layout
        self._download.skip((block - self.block) * block_lines)
        while self.block < block - distance // largest:
            self.next_block()

    def next_block(self) -> list[bytes]:
        folder, entry, block_lines = self._folder, self._entry, self._layout.block_lines
        count = min(block_lines, entry.units - self.block * block_lines)
        try:
            lines = list(islice(self._lines, count))
        except StaleIndexError:
            raise
        except ValueError as error:
            raise ValueError(f"{folder.address(entry.name)}: {error}") from None
        if len(lines) < count:
            raise changed(folder.origin.bucket, folder.prefix + entry.name)
        self.block += 1
        return lines


class _Download:
    """The bytes of a file from its beginning."""

    def __init__(self, folder: Folder, entry: Entry, start: bytes) -> None:
        self._folder, self._entry, self._start, self._at = folder, entry, start, 0
        self._goal = 0
        self.last = 0
        """The bytes of the last request."""

    def skip(self, lines: int) -> None:
        """Requests are larger on the way. They shrink again, because the last one is kept."""
        self._goal = self._at + self._entry.size * lines // self._entry.units

    def more(self) -> bytes:
        (origin, prefix), entry = self._folder, self._entry
        piece, self._start = self._start, b""
        wanted = max((self._goal - self._at) // 2, REQUEST_BYTES)
        length = min(wanted, PIECE_BYTES, entry.size - self._at)
        if length and not piece:
            item = origin.item(prefix + entry.name, (self._at, length), entry.etag)
            [piece], self.last = run(origin.read([item])), length
        self._at += len(piece)
        return piece


def _lines_of(download: _Download) -> Iterator[bytes]:
    yield from map(itemgetter(1), lines_in(Decompression(download.more).pieces()))


@dataclass
class _Block:
    lines: list[bytes]
    stream: _Stream | None = None
    """It stands before the next block."""
    used_at: int = 0
    is_closed: bool = False
    """Its stream was ended for lack of memory."""

    def __post_init__(self) -> None:
        self.line_memory = sum(map(len, self.lines)) + LINE_OVERHEAD * len(self.lines)
        self.memory = self.line_memory + (self.stream.memory if self.stream else 0)


class _Blocks:
    """From the one that was put first to the one that was put last."""

    def __init__(self) -> None:
        self.blocks: OrderedDict[_Key, _Block] = OrderedDict()
        self.memory = 0

    def put(self, key: _Key, block: _Block) -> None:
        self.pop(key)
        self.blocks[key] = block
        self.memory += block.memory

    def pop(self, key: _Key) -> _Block | None:
        if block := self.blocks.pop(key, None):
            self.memory -= block.memory
        return block

    def oldest(self) -> _Block:
        return next(iter(self.blocks.values()))

    def drop_oldest(self) -> None:
        self.pop(next(iter(self.blocks)))

    def shrink(self) -> _Block | None:
        """Ends a stream and returns its block, or drops a block.

        A closed block is dropped last: it can be used up before its file is read again.
        """
        rest = (each for each in self.blocks.items() if not each[1].is_closed)
        key, block = next(rest, next(iter(self.blocks.items())))
        if block.stream is None:
            self.pop(key)
            return None
        self.memory -= block.memory - block.line_memory
        block.stream, block.memory, block.is_closed = None, block.line_memory, True
        return block


def _after_fork() -> None:
    """Another thread may have held a lock, or stood in the middle of a decompression."""
    global _lock
    _lock = threading.Lock()
    for source in _sources:
        source._forget()


os.register_at_fork(after_in_child=_after_fork)
