"""Data set versions in the fake store, and the records that name them."""

from __future__ import annotations

import json
import os
from typing import Any

from fake import Store

from strongroom.inputs import process, stored

A, B, C = ("a" * 32, "b" * 32, "c" * 32)


def put_versions(store: Store) -> None:
    """`a--v1`, `b--v1` and `c--v1`, and the bucket `plain`. Each has one file of two lines."""
    store.identities = {f"{identity[0]}--v1": identity for identity in (A, B, C)}
    for bucket in (*store.identities, "plain"):
        store.put(bucket, "data/0.jsonl", b"1\n2\n")


def forget_inputs() -> None:
    """Goes on as a process that has read nothing."""
    process._noted.clear()
    stored._known.clear()
    if process._inbox is not None:
        os.ftruncate(process._inbox, 0)


def noted() -> dict[str, Any]:
    found = process.current()
    return record(*found.inputs, unversioned=found.unversioned)


def saved(store: Store, folder: str) -> Any:
    return json.loads(store.objects[f"{folder}/.srinputs"])


def record(*inputs: str, unversioned: bool = False) -> dict[str, Any]:
    return {"inputs": sorted(inputs), "unversioned": unversioned}
