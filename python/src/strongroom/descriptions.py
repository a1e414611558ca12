"""Reads the `index.json` in which LitData and MosaicML Streaming list the files of a folder.

It is no companion in the sense of `Kind.companion`: it changes whenever files are appended, and the
files that were there before stay the same samples.
"""

from __future__ import annotations

import json
from collections.abc import Container, Iterable
from typing import Any

from strongroom.batch import Missing
from strongroom.index.kind import Folder

DESCRIPTION = "index.json"
MOST_BYTES = 256 << 20
PROBED = 8


def directory_of(name: str) -> str:
    """With its slash, or empty."""
    return name[: name.rfind("/") + 1]


def beginnings(folder: Folder, names: Iterable[str], length: int) -> list[bytes | None]:
    """Up to `length` bytes of each file, or `None` if it does not exist."""
    items = [folder.origin.item(folder.prefix + name, (0, length)) for name in names]
    return [
        (b"" if body.code == "InvalidRange" else None) if isinstance(body, Missing) else body
        for body in folder.origin.find_optional(items)
    ]


def read_description(folder: Folder, directory: str) -> Any:
    """The parsed `index.json` of a directory below the folder, or `None`."""
    name = directory + DESCRIPTION
    [text] = beginnings(folder, [name], MOST_BYTES + 1)
    if text is None:
        return None
    if len(text) > MOST_BYTES:
        raise ValueError(
            f"{folder.address(name)} has more than {MOST_BYTES >> 20} MiB. Divide the folder, and "
            "make a Mixture"
        )
    try:
        return json.loads(text)
    except (ValueError, RecursionError) as error:
        raise ValueError(f"{folder.address(name)} is no JSON: {error}. Upload it again") from None


def check_present(
    folder: Folder, directory: str, listed: Iterable[tuple[str, ...]], found: Container[str]
) -> None:
    """Refuses a folder that lacks a file of its description. A file may have several names.

    `found` may be a part of the folder, so the store is asked about the first and the last files
    that `found` lacks.
    """
    absent = [names for names in listed if not any(name in found for name in names)]
    asked = absent if len(absent) <= 2 * PROBED else absent[:PROBED] + absent[-PROBED:]
    flat = [name for names in asked for name in names]
    bodies = dict(zip(flat, beginnings(folder, flat, 1), strict=True))
    for names in asked:
        if all(bodies[name] is None for name in names):
            raise ValueError(
                f"{folder.address(directory + DESCRIPTION)} lists {folder.address(names[-1])}, "
                "which does not exist. Upload it, or pass a list of the files to read"
            )
