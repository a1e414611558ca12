"""Columns from folders such as `lang=de/`, as pyarrow's hive partitioning has them.

This module does no I/O.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from urllib.parse import unquote

NULL = "__HIVE_DEFAULT_PARTITION__"
Types = dict[str, bool]
"""For each partition column, whether all of its values are integers of 32 bits."""


def add_types(types: Types, key: str) -> None:
    for name, text in _segments(key, "replace"):
        types[name] = types.get(name, True) and (text == NULL or _integer(text) is not None)


def values(types: Types, key: str) -> dict[str, int | str | None]:
    """All partition columns of one file. The outer one of two folders for a column counts."""
    try:
        texts = dict(reversed(list(_segments(key, "strict"))))
    except UnicodeDecodeError:
        raise ValueError(f"{key}: the escapes in the name of a folder are not UTF-8") from None
    found: dict[str, int | str | None] = {}
    for name, is_integer in types.items():
        text = texts.get(name, NULL)
        found[name] = None if text == NULL else _integer(text) if is_integer else text
    return found


def _segments(key: str, errors: str) -> Iterator[tuple[str, str]]:
    for folder in key.split("/")[:-1]:
        name, equals, text = folder.partition("=")
        if equals:
            yield unquote(name, errors=errors), unquote(text, errors=errors)


def _integer(text: str) -> int | None:
    if re.fullmatch("0[xX][0-9a-fA-F]{1,8}", text):
        return (int(text, 16) + 2**31) % 2**32 - 2**31
    if re.fullmatch("-?[0-9]+", text) and -(2**31) <= int(text) < 2**31:
        return int(text)
    return None
