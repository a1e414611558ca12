"""Keeps a file of s3fs from replacing an object that its program did not mean to replace."""

from __future__ import annotations

import dis
import inspect
import sys
import traceback
from contextlib import suppress
from typing import cast

from s3fs import S3File

EXIT_AFTER_ERROR = dis.opmap["WITH_EXCEPT_START"]
"""The instruction that calls `__exit__` with an exception."""


class WrittenFile(S3File):
    """Stores nothing if an exception ends its `with` block, or if mode `x` finds an object."""

    kwargs: dict[str, object]
    _failed_blocks_at_open: int
    _is_discarded = False

    @classmethod
    def of(cls, opened: S3File) -> WrittenFile:
        """s3fs has no way to choose the class of its files."""
        opened.__class__ = cls
        file = cast("WrittenFile", opened)
        # An `__exit__` may write a whole file about the error.
        file._failed_blocks_at_open = _failed_blocks()
        return file

    def close(self) -> None:
        # `GeneratorExit` is how a generator that receives data ends normally.
        has_failed = sys.exc_info()[0] not in (None, GeneratorExit)
        if has_failed and not self.closed and _failed_blocks() > self._failed_blocks_at_open:
            self._give_up()
        super().close()

    def commit(self) -> None:
        if self._is_discarded:
            # A transaction commits all of its files.
            return
        if "x" in self.mode and self.tell() == 0:
            # s3fs sets this condition only for a file with bytes.
            self.kwargs = {**self.kwargs, "IfNoneMatch": "*"}
        try:
            super().commit()
        except FileExistsError:
            self._give_up()
            raise

    def _give_up(self) -> None:
        self.closed = self._is_discarded = True
        # The caller gets the first error. An upload that is not aborted only uses space.
        with suppress(Exception):
            self.discard()


def _failed_blocks() -> int:
    """How many `with` blocks of the callers are being ended by an exception.

    The file's own `__exit__` would miss most: text mode, compression, `fsspec.open` and pandas wrap
    the file, and call only `close`. A `close` in an `except` or `finally` clause does not count.
    """
    frames = (frame for frame, _ in traceback.walk_stack(inspect.currentframe()))
    return sum(frame.f_code.co_code[frame.f_lasti] == EXIT_AFTER_ERROR for frame in frames)
