"""Decompresses gzip and zstd in small pieces, whatever the ratio. This module does no I/O.

The frames of zstd (RFC 8878) are taken apart here, and a library gets one block at a time. So each
library gives at most 128 KiB at once, and none can take a file that is cut short for a whole one.
"""

from __future__ import annotations

import io
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache, partial
from importlib import import_module
from itertools import chain
from typing import Any

GZIP_MAGIC = b"\x1f\x8b"
ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"
SKIPPABLE_MAGICS = tuple(bytes([0x50 + each]) + b"\x2a\x4d\x18" for each in range(16))
OUTPUT_BYTES = 128 << 10
INPUT_BYTES = 32 << 10
"""zlib copies the input that it has not used yet, in each call."""
GZIP_WINDOW = 32 << 10
MOST_WINDOW_LOG = 31
"""That of `zstd --long=31`. Libraries stop at 27 unless they are told otherwise."""
RLE_BLOCK = 1
ZSTD_LIBRARIES = ("compression.zstd", "backports.zstd", "zstandard", "pyarrow")
INSTALL = "pip install zstandard"


def compression_of(start: bytes) -> str | None:
    """By the first four bytes of a file."""
    if start.startswith(GZIP_MAGIC):
        return "gzip"
    return "zstd" if start.startswith((ZSTD_MAGIC, *SKIPPABLE_MAGICS)) else None


class Decompression:
    """One pass over a file. `more` gives the file's next bytes, and none at its end."""

    def __init__(self, more: Callable[[], bytes]) -> None:
        self._more = more
        self._input, self._at = b"", 0
        self.window = 0
        """The most bytes of earlier output that the library has had to keep so far."""

    def pieces(self) -> Iterator[bytes]:
        """A `ValueError` says what is wrong with the file."""
        compression = compression_of(self._peek(4))
        if compression is None:
            what = "is compressed with neither gzip nor zstd" if self._peek(1) else "is empty"
            raise ValueError(f"it {what}, although its name says that it is compressed")
        return self._gzip() if compression == "gzip" else self._zstd()

    def _gzip(self) -> Iterator[bytes]:
        self.window = GZIP_WINDOW
        while start := self._peek(INPUT_BYTES):
            # Zeros may pad a member, as on tapes.
            if padding := len(start) - len(start.lstrip(b"\0")):
                self._at += padding
                continue
            member = zlib.decompressobj(16 + zlib.MAX_WBITS)
            while not member.eof:
                given = self._peek(INPUT_BYTES)
                try:
                    piece = member.decompress(given, OUTPUT_BYTES)
                except zlib.error as error:
                    raise _damaged(error) from None
                if not (given or piece or member.eof):
                    raise _cut_short()
                self._at += len(given) - len(
                    member.unused_data if member.eof else member.unconsumed_tail
                )
                yield piece

    def _zstd(self) -> Iterator[bytes]:
        decompress = _zstd_library()
        while self._peek(1):
            magic = self._take(4)
            if magic in SKIPPABLE_MAGICS:
                left = int.from_bytes(self._take(4), "little")
                while left:
                    left -= len(self._take(min(left, INPUT_BYTES)))
                continue
            if magic != ZSTD_MAGIC:
                raise _damaged("other bytes follow a frame")
            [flags] = self._take(1)
            is_one_segment = flags >> 5 & 1
            size_bytes = (is_one_segment, 2, 4, 8)[flags >> 6]
            fields = self._take(1 - is_one_segment + (0, 1, 2, 4)[flags & 3] + size_bytes)
            window = 1 << MOST_WINDOW_LOG
            if not is_one_segment:
                window = (8 + (fields[0] & 7)) << (7 + (fields[0] >> 3))
            header, written = magic + bytes([flags]) + fields, 0
            for piece in decompress(chain([header], self._blocks(has_checksum=bool(flags & 4)))):
                written += len(piece)
                self.window = max(self.window, min(window, written))
                yield piece

    def _blocks(self, *, has_checksum: bool) -> Iterator[bytes]:
        is_last = False
        while not is_last:
            header = self._take(3)
            bits = int.from_bytes(header, "little")
            is_last = bool(bits & 1)
            size = 1 if bits >> 1 & 3 == RLE_BLOCK else bits >> 3
            yield header + self._take(size + 4 * (is_last and has_checksum))

    def _peek(self, count: int) -> bytes:
        while len(self._input) - self._at < count and (more := self._more()):
            self._input, self._at = self._input[self._at :] + more, 0
        return self._input[self._at : self._at + count]

    def _take(self, count: int) -> bytes:
        if len(taken := self._peek(count)) < count:
            raise _cut_short()
        self._at += count
        return taken


def zstd_library() -> Any:
    for name in ZSTD_LIBRARIES:
        with suppress(ImportError):
            return import_module(name)
    raise ImportError(f"files that are compressed with zstd need a library: {INSTALL}")


@cache
def _zstd_library() -> Callable[[Iterator[bytes]], Iterator[bytes]]:
    """What decompresses the parts of one frame."""
    library = zstd_library()
    return partial(_with_pyarrow if library.__name__ == "pyarrow" else _with_zstd, library)


def _with_zstd(library: Any, parts: Iterator[bytes]) -> Iterator[bytes]:
    if library.__name__ == "zstandard":
        frame = library.ZstdDecompressor(max_window_size=1 << MOST_WINDOW_LOG).decompressobj()
    else:
        options = {library.DecompressionParameter.window_log_max: MOST_WINDOW_LOG}
        frame = library.ZstdDecompressor(options=options)
    try:
        yield from map(frame.decompress, parts)
    except library.ZstdError as error:
        raise _damaged(error) from None


def _with_pyarrow(pyarrow: Any, parts: Iterator[bytes]) -> Iterator[bytes]:
    stream = pyarrow.CompressedInputStream(io.BufferedReader(_Joined(parts)), "zstd")
    try:
        yield from iter(partial(stream.read, OUTPUT_BYTES), b"")
    except OSError as error:
        # Errors of the store have classes of their own.
        if type(error) is not OSError:
            raise
        if "too much memory" in str(error):
            raise ImportError(f"pyarrow reads no zstd window above 128 MiB: {INSTALL}") from None
        raise _damaged(error) from None


class _Joined(io.RawIOBase):
    def __init__(self, parts: Iterator[bytes]) -> None:
        self._parts, self._left = parts, b""

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        part = self._left or next(self._parts, b"")
        count = min(len(part), len(buffer))
        buffer[:count], self._left = part[:count], part[count:]
        return count


def _cut_short() -> ValueError:
    return ValueError("it is cut short. Upload it again")


def _damaged(cause: object) -> ValueError:
    return ValueError(f"it is damaged ({cause}). Upload it again")
