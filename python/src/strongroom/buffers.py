"""Memory for large items.

The kernel maps and clears new memory page by page. That takes several times as long as receiving
the bytes. So large items go into memory that was used before, or else into huge pages.
"""

from __future__ import annotations

import ctypes
import functools
import io
import mmap
import sys
import weakref
from typing import Any

SMALLEST_BLOCK = 128 << 10
"""The C library reuses smaller allocations by itself."""
HUGE_PAGE = 2 << 20
MADV_HUGEPAGE, MADV_POPULATE_WRITE = 14, 23
"""From Linux's `mman-common.h`. Not every build of Python names them."""


class Buffers:
    """Memory that is used again: `client.get(bucket, keys, into=buffers)`.

    A buffer returns here when nothing refers to it any more: no view, array or tensor. So no item
    is ever overwritten. Threads and forked processes may share it, and it can be pickled.
    """

    def __init__(self, keep: int = 1 << 30) -> None:
        """At most `keep` bytes wait here for their next use."""
        if keep < 0:
            raise ValueError(f"keep={keep}: at least 0 bytes")
        self._keep = keep
        # There is no lock, because the garbage collector can return a block while its thread holds
        # one. Each block leaves its list by one `pop`, which is atomic.
        self._idle: dict[int, list[mmap.mmap]] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        return Buffers, (self._keep,)

    def __call__(self, size: int) -> memoryview:
        """A writable buffer of `size` bytes. It may still hold an earlier item."""
        if size < SMALLEST_BLOCK:
            return memoryview(bytearray(size))
        # Four sizes between two powers of two, so that items of similar sizes share blocks.
        capacity = size + -size % (1 << size.bit_length() - 3)
        try:
            block = self._idle[capacity].pop()
        except LookupError:
            block = mmap.mmap(-1, capacity, access=mmap.ACCESS_COPY)
            _prepare(memoryview(block))
        # Every view of the buffer keeps this object alive, and nothing else does.
        lease = _array(capacity).from_buffer(block)
        weakref.finalize(lease, self._take_back, block).atexit = False
        return memoryview(lease).cast("B")[:size]

    @property
    def idle(self) -> int:
        """The bytes that wait for their next use."""
        return sum(size * len(blocks) for size, blocks in self._idle.copy().items())

    def _take_back(self, block: mmap.mmap) -> None:
        self._idle.setdefault(len(block), []).append(block)
        excess = self.idle - self._keep
        # Blocks of other sizes go first: items of their sizes may never come again.
        for size in sorted(self._idle.copy(), key=len(block).__eq__):
            blocks = self._idle[size]
            while excess > 0 and blocks:
                del blocks[:1]
                excess -= size


class NewBytes:
    """`bytes` whose memory is written in place."""

    def __init__(self, size: int) -> None:
        # CPython's `BytesIO` takes and returns its bytes without a copy if no view of them is left.
        self._file = io.BytesIO(bytes(size))
        self.view = self._file.getbuffer()
        _prepare(self.view)

    def finish(self) -> bytes:
        self.view.release()
        return self._file.getvalue()


def copy(target: memoryview, source: memoryview) -> None:
    """Copies between writable buffers of one length. Other threads run meanwhile."""
    if len(source) < SMALLEST_BLOCK or len(target) != len(source):
        target[:] = source
    else:
        _prepare(target)
        ctypes.memmove(_address(target), _address(source), len(source))


def _prepare(memory: memoryview) -> None:
    """Spares a page fault for every page of memory that is about to be written. Linux is asked for
    huge pages, as numpy does, or else for all pages at once. A refusal changes nothing.
    """
    if len(memory) >= SMALLEST_BLOCK and sys.platform == "linux":
        advice = MADV_HUGEPAGE if len(memory) >= 2 * HUGE_PAGE else MADV_POPULATE_WRITE
        address = _address(memory)
        before = -address % mmap.PAGESIZE
        length = (len(memory) - before) // mmap.PAGESIZE * mmap.PAGESIZE
        _libc().madvise(ctypes.c_void_p(address + before), ctypes.c_size_t(length), advice)


def _address(memory: memoryview) -> int:
    return ctypes.addressof(ctypes.c_char.from_buffer(memory))


@functools.cache
def _array(length: int) -> Any:
    return ctypes.c_ubyte * length


@functools.cache
def _libc() -> ctypes.CDLL:
    return ctypes.CDLL(None)
