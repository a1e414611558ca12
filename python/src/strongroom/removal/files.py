"""Each file of a version is searched, or is named in the report, or stops the command."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from importlib import import_module
from types import ModuleType

from botocore.exceptions import ClientError

from strongroom.errors import ErasedError, MissingItemError
from strongroom.index import removed
from strongroom.index.kind import SUFFIX, Folder, Listed
from strongroom.index.other_files import NOTES
from strongroom.lines import names
from strongroom.outage import may_pass
from strongroom.removal import json_lines, parquet
from strongroom.removal.values import Findings, Values
from strongroom.rows.described import MARKS
from strongroom.rows.parquet import SUFFIXES as PARQUET

OWN_FILES = (SUFFIX, removed.NAME, ".srinputs")
GIT_FILES = (".gitattributes", ".gitignore")


class Unsearched(str):
    """Why a file that may have rows cannot be searched."""


class Left(str):
    """Why a file stays as it is without a search."""


def search(
    folder: Folder, file: Listed, values: Values, leave: Sequence[str]
) -> Findings | Left | Unsearched | None:
    """`None`: the file cannot have a row."""
    key, name = file.name, file.name.rpartition("/")[2]
    if not file.size or name.endswith(OWN_FILES):
        return None
    if any(fnmatchcase(key, pattern) for pattern in leave):
        return Left("--leave")
    if table := next((table for table, mark in MARKS.items() if mark.fullmatch(key)), None):
        return Unsearched(f"it belongs to a table of {table}. Delete rows with that table's tools")
    if name == "_metadata":
        return Unsearched("it has the statistics of Parquet files, which may have the values")
    if NOTES.fullmatch(name) or name in GIT_FILES or _is_description(key):
        return Left("a note, by its name")
    try:
        if not key.lower().endswith(PARQUET + names.SUFFIXES):
            # It may be erased.
            folder.piece(file, 0, 1)
            return Unsearched("it is neither JSON lines nor Parquet")
        found: Findings = format_of(key).search(folder, file, values)
    except ErasedError:
        return Left("erased")
    except (ValueError, MissingItemError, ClientError) as error:
        if may_pass(error):
            raise
        return Unsearched(error)
    return found


def format_of(key: str) -> ModuleType:
    return parquet if key.lower().endswith(PARQUET) else json_lines


def _is_description(key: str) -> bool:
    """A compressed file is searched, whatever its name."""
    return not names.is_compressed(key) and names.is_description(key)


def load_libraries(keys: Iterable[str]) -> None:
    """Arrow's allocator crashes once the thread that loaded it has ended, so no worker may."""
    if any(key.lower().endswith(PARQUET) for key in keys):
        # The search of such a file says what to install.
        with suppress(ImportError):
            import_module("pyarrow.parquet")
