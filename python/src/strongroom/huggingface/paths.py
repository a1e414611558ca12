"""What becomes of the paths that a loaded object has noted.

The name of its folder becomes the address, because adapters and model cards save that name. Every
other path may be read later: a tokenizer copies its vocabulary when it is saved, and a model that
is offloaded to "disk" reads its weights in each step. Such a path keeps the download in memory.
"""

from __future__ import annotations

import os
import weakref
from contextlib import ExitStack
from typing import Any


def settle(loaded: Any, local: str, address: str, download: ExitStack) -> None:
    """Takes over `download`, and closes it once no path leads into the folder `local`."""
    lease = _Lease(download.pop_all())
    waiting, seen = [getattr(loaded, "__dict__", {})], set()
    while waiting:
        fields = waiting.pop()
        if id(fields) in seen:
            continue
        seen.add(id(fields))
        for name, value in fields.items() if isinstance(fields, dict) else enumerate(fields):
            if isinstance(value, str):
                if not value.startswith(local):
                    continue
                if str(name).endswith("name_or_path"):
                    fields[name] = address + value.removeprefix(local)
                else:
                    fields[name] = path = _LeasedPath(value)
                    path.lease = lease
            elif isinstance(value, os.PathLike) and str(value).startswith(local):
                weakref.finalize(loaded, lambda _: None, lease)
            elif type(value) is list or isinstance(value, dict):
                waiting.append(value)
            elif _is_part(type(value)):
                waiting.append(getattr(value, "__dict__", {}))


def _is_part(kind: type) -> bool:
    """The hooks of Accelerate have the index of offloaded weights."""
    is_hook = str(kind.__module__).startswith(("accelerate.hooks", "accelerate.utils.offload"))
    return is_hook or hasattr(kind, "save_pretrained") or hasattr(kind, "modules")


class _Lease:
    def __init__(self, download: ExitStack) -> None:
        weakref.finalize(self, download.close)


class _LeasedPath(str):
    """A copy of its owner shares the lease. A pickle has the plain path."""

    lease: _Lease

    def __deepcopy__(self, _: Any) -> _LeasedPath:
        return self

    def __reduce__(self) -> tuple[Any, ...]:
        return str, (str(self),)
