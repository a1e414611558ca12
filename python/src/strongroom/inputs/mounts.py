"""Notes the version of a `strongroom mount` when the program opens something in it.

A host may have mounts of other jobs, so a mount counts only once Python opens or lists a path in
it. Without a mount at the import of the package, nothing is watched.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from strongroom.inputs import process
from strongroom.inputs.record import Record, of_identity

TABLE = Path("/proc/self/mounts")
ATTRIBUTE = "user.strongroom.identity"
EVENTS = {"open", "os.listdir", "os.scandir"}


def watch() -> None:
    unread = set(_folders())

    def check(event: str, arguments: tuple[Any, ...]) -> None:
        if event in EVENTS and unread and not isinstance(path := arguments[0], int):
            # The call itself reports what is wrong with its path.
            with suppress(OSError, ValueError, TypeError):
                if folder := _around(path or ".", unread.copy()):
                    unread.discard(folder)
                    process.note(_record(folder))

    if unread:
        sys.addaudithook(check)


def record_at(path: str | os.PathLike[str]) -> Record | None:
    """Of the mount that has this path, if there is one."""
    folder = _around(path, _folders())
    return _record(folder) if folder else None


def _folders() -> list[str]:
    """Each ends with a slash."""
    try:
        rows = [line.split(b" ") for line in TABLE.read_bytes().split(b"\n") if line]
    except OSError:
        return []
    found = (row[1] for row in rows if row[0] == b"strongroom" and row[2].startswith(b"fuse"))
    # The table has a space as \040.
    plain = (re.sub(rb"\\([0-7]{3})", lambda it: bytes([int(it[1], 8)]), each) for each in found)
    return [os.fsdecode(each) + "/" for each in plain]


def _around(path: Any, folders: Iterable[str]) -> str | None:
    real = os.path.realpath(os.fsdecode(path)) + "/"
    return max(filter(real.startswith, folders), key=len, default=None)


def _record(folder: str) -> Record:
    try:
        return of_identity(os.getxattr(folder, ATTRIBUTE).decode())
    except OSError:
        # A mount of release 0.5 does not say which version it shows.
        return of_identity(None)
