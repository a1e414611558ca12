"""The record of this process. It only grows.

    worker --file in memory--> the process that started it --store of the group--> all ranks

A worker may be the only process that reads. And many programs save on rank 0 alone, where a
collective would hang. So each process leaves what it has noted, and nobody waits for anybody.
"""

from __future__ import annotations

import ctypes
import multiprocessing
import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any
from weakref import WeakKeyDictionary

from strongroom.inputs.record import UNVERSIONED, Record, of_identity

INBOX = "strongroom-inputs-{}"
"""The name of the file to which the workers of a process append, with the id of the process."""
CLOSE_ON_EXEC = 1
GROUP_KEY = "strongroom/inputs"
NO_VERSION = "unversioned"

_noted: set[str] = set()
"""Identities, and perhaps `NO_VERSION`. Threads share it without a lock, which a fork could copy
while it is held.
"""
_shared: WeakKeyDictionary[Any, frozenset[str]] = WeakKeyDictionary()
"""By process group, what its store has of this process."""
_create_file = getattr(ctypes.CDLL(None), "memfd_create", None) if os.name == "posix" else None
"""Python from conda-forge has no `os.memfd_create`."""
_inbox: int | None = None
_inherited_group: Any = None
"""Its connections belong to the process from which this one was forked."""


def note(record: Record) -> None:
    words = record.inputs | {NO_VERSION} if record.unversioned else record.inputs
    if new := words - _noted:
        _noted.update(new)
        _tell_parent(new)
        share()


def current() -> Record:
    """What this process and its workers have read."""
    if _inbox is not None:
        lines = os.pread(_inbox, os.fstat(_inbox).st_size, 0).decode()
        _noted.update(lines.rpartition("\n")[0].split())
    return _record(_noted.copy())


def of_all_ranks() -> Record:
    """The same, with what the other ranks have shared so far."""
    record = current()
    try:
        if (store := _group_store()) is not None and store.check([GROUP_KEY]):
            record |= _record(set(store.get(GROUP_KEY).decode().split()))
    except RuntimeError:
        return record | UNVERSIONED
    return record


def share() -> None:
    """Lets the other ranks know. Sources are often made before the process group, so loaders call
    this too.
    """
    # The store is gone once its host has ended.
    with suppress(RuntimeError):
        if (store := _group_store()) is None:
            return
        current()
        group, words = _group(), frozenset(_noted)
        if new := words - _shared.get(group, frozenset()):
            store.append(GROUP_KEY, _line(new))
            _shared[group] = words


def _group() -> Any:
    dist = sys.modules.get("torch.distributed")
    # Another thread may be importing it.
    is_ready = hasattr(dist, "is_initialized") and hasattr(dist, "distributed_c10d")
    return dist.group.WORLD if dist and is_ready and dist.is_initialized() else None


def _group_store() -> Any:
    group = _group()
    if group is None or group is _inherited_group or group.size() == 1:
        return None
    return sys.modules["torch.distributed"].distributed_c10d._get_default_store()


def _tell_parent(words: frozenset[str]) -> None:
    """A spawned worker inherits no descriptor, so each worker finds the file by its name."""
    if (parent := multiprocessing.parent_process()) is None:
        return
    wanted = f"/memfd:{INBOX.format(parent.pid)} (deleted)"
    with suppress(OSError):
        for descriptor in Path(f"/proc/{parent.pid}/fd").iterdir():
            with suppress(FileNotFoundError):
                if str(descriptor.readlink()) == wanted:
                    with descriptor.open("a") as inbox:
                        inbox.write(_line(words))
                    return


def _line(words: frozenset[str]) -> str:
    return " ".join(words) + "\n"


def _record(words: set[str]) -> Record:
    records = list(map(of_identity, words))
    return Record(frozenset().union(*(it.inputs for it in records)), UNVERSIONED in records)


def _open_inbox() -> None:
    global _inbox
    made = _create_file(INBOX.format(os.getpid()).encode(), CLOSE_ON_EXEC) if _create_file else -1
    _inbox = made if made >= 0 else None


def _after_fork() -> None:
    global _inherited_group
    _inherited_group = _group()
    _open_inbox()


_open_inbox()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
