"""A file that reads from pieces of memory. `io.BytesIO` would first copy all of them."""

from __future__ import annotations

import io
from bisect import bisect_right
from itertools import accumulate
from typing import Any


class MemoryFile(io.RawIOBase):
    """The pieces, one after the other. As with any raw file, a read may return fewer bytes than it
    was asked for: it ends with its piece.
    """

    def __init__(self, *pieces: memoryview) -> None:
        self._pieces = pieces
        self._starts = list(accumulate(map(len, pieces), initial=0))
        self._at = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._at

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        origin = {io.SEEK_SET: 0, io.SEEK_CUR: self._at, io.SEEK_END: self._starts[-1]}[whence]
        if origin + offset < 0:
            raise OSError(f"position {origin + offset} is before the start of the file")
        self._at = origin + offset
        return self._at

    def readinto(self, buffer: Any) -> int:
        piece = self._take(len(buffer))
        memoryview(buffer)[: len(piece)] = piece
        return len(piece)

    def _take(self, most: int) -> memoryview:
        number = bisect_right(self._starts, self._at) - 1
        if number == len(self._pieces):
            return memoryview(b"")
        piece = self._pieces[number][self._at - self._starts[number] :][:most]
        self._at += len(piece)
        return piece


class RequestBody(MemoryFile):
    """Returns views in place of `bytes`. Sockets and hashes take those without a copy."""

    def read(self, size: int | None = -1, /) -> Any:
        return self.readall() if size is None or size < 0 else self._take(size)

    def readall(self) -> bytes:
        return b"".join(iter(lambda: self._take(self._starts[-1]), b""))
