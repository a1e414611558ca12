"""Where the items of a read go: the meanings of `into=`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, TypeAlias

from strongroom.batch import Item, address
from strongroom.buffers import Buffers

Into: TypeAlias = Sequence[Any] | Callable[[int], Any]
"""A buffer for each item, or a function that returns a buffer for so many bytes."""


class Targets:
    """The memory for the items of one call."""

    def __init__(self, bucket: str, into: Into) -> None:
        if into is Buffers:
            raise TypeError("into is the class Buffers: write into=Buffers()")
        if _is_flat(into):
            raise TypeError(
                "into is one flat buffer: it needs a list with a buffer for each item, or an array "
                "with a row for each item"
            )
        self._bucket = bucket
        self._into = into

    def check(self, items: int) -> None:
        """Refuses more items than there are buffers, before they are requested."""
        if not callable(self._into) and items > len(self._into):
            raise ValueError(f"into has {len(self._into)} buffers, and there are more items")

    def memory(self, number: int, item: str | Item, size: int) -> memoryview:
        """Exactly `size` bytes for the item with this number in the call."""
        buffer = self._into(size) if callable(self._into) else self._into[number]
        try:
            view = memoryview(buffer)
        except TypeError:
            raise TypeError(
                f"into has a {type(buffer).__name__}, which is no buffer. Give a bytearray or a "
                "numpy array, such as `tensor.numpy()`"
            ) from None
        if view.readonly or not view.c_contiguous:
            fault = "is read-only" if view.readonly else "is not contiguous"
        elif view.nbytes < size:
            fault = f"has {view.nbytes} bytes, and the item has {size}"
        else:
            return view.cast("B")[:size] if size else memoryview(bytearray())
        raise ValueError(f"the buffer for {address(self._bucket, item)} {fault}")


def _is_flat(into: Any) -> bool:
    """Whether the elements of `into` are numbers, and not buffers."""
    try:
        view = memoryview(into)
    except (TypeError, ValueError):
        return False
    return view.ndim <= 1 and view.format != "O"
