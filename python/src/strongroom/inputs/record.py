"""The bytes of `.srinputs`: `{"inputs": [IDENTITY, …], "unversioned": false}`.

A record has no names, so none outlasts a destruction or reaches a lower label. This module does no
I/O.
"""

from __future__ import annotations

import json
import re
import warnings
from typing import NamedTuple

NAME = ".srinputs"
IDENTITY = re.compile(r"[0-9a-f]{32}")
MOST_INPUTS = 1800
"""The cluster reads records of up to 64 KiB."""


class Record(NamedTuple):
    inputs: frozenset[str] = frozenset()
    """The identities of versions."""
    unversioned: bool = False
    """The run has also read data that no identity stands for."""

    def __or__(self, other: Record) -> Record:
        return Record(self.inputs | other.inputs, self.unversioned or other.unversioned)


UNVERSIONED = Record(unversioned=True)


def of_identity(identity: str | None) -> Record:
    is_version = identity is not None and IDENTITY.fullmatch(identity)
    return Record(frozenset([str(identity)])) if is_version else UNVERSIONED


def is_record(key: str) -> bool:
    return key.rpartition("/")[2] == NAME


def encode(record: Record) -> bytes:
    inputs, unversioned = sorted(record.inputs), record.unversioned
    if len(inputs) > MOST_INPUTS:
        warnings.warn(
            f"this run has read {len(inputs)} data set versions, and {NAME} names only "
            f"{MOST_INPUTS}. The others count as data that is no version",
            stacklevel=1,
        )
        inputs, unversioned = inputs[:MOST_INPUTS], True
    return json.dumps({"inputs": inputs, "unversioned": unversioned}).encode()


def decode(content: object) -> Record:
    """A record that is missing or damaged says that the inputs are not known."""
    try:
        fields = json.loads(content if isinstance(content, bytes) else b"")
        inputs = frozenset(filter(IDENTITY.fullmatch, fields["inputs"]))
        is_partial = inputs != set(fields["inputs"]) or fields["unversioned"] is not False
    except (ValueError, KeyError, TypeError):
        return UNVERSIONED
    return Record(inputs, is_partial)
