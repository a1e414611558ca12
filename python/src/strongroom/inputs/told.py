"""Inputs that the package cannot see by itself."""

from __future__ import annotations

import os
from pathlib import Path

from strongroom.client import Client, default_client
from strongroom.inputs import mounts, process
from strongroom.inputs.record import NAME, UNVERSIONED, decode
from strongroom.inputs.stored import VERSION


def note_input(source: str | os.PathLike[str], *, client: Client | None = None) -> None:
    """Adds data that the program reads by other means to the inputs of all that it saves later.

    `source` is a version such as `corpus--v3`, an address such as `s3://corpus--v3/train`, or a
    path in a `strongroom mount`. Any other address or existing path is noted as no version.
    """
    text = os.fspath(source)
    scheme, is_address, rest = text.partition("://")
    bucket = (rest if is_address else text).partition("/")[0]
    is_path = not is_address and Path(text).exists()
    if is_path and (record := mounts.record_at(text)):
        process.note(record)
    elif VERSION.fullmatch(bucket) and (scheme in ("s3", "strongroom") or not is_address):
        # The client notes the response.
        (client or default_client()).call("head_bucket", Bucket=bucket)
    elif is_path or is_address:
        process.note(UNVERSIONED)
    else:
        raise FileNotFoundError(
            f"{text} is no version, address or existing path. Name a version, such as corpus--v3"
        )


def note_local_model(folder: str) -> None:
    """The run has loaded a checkpoint or a model that is not in the store."""
    try:
        record = mounts.record_at(folder) or decode(Path(folder, NAME).read_bytes())
    except OSError:
        record = UNVERSIONED
    process.note(record)
