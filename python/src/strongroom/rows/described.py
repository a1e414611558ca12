"""Folders that describe themselves. They are refused unless their files are their rows.

A table of Delta Lake, Iceberg or Hudi keeps the files of earlier versions beside the current ones.
Its root may lie above the folder that is read, and its description beyond the listing's first page.
So descriptions are also asked for by name.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable
from typing import Any

from botocore.exceptions import ClientError

from strongroom.index.kind import Folder
from strongroom.outage import error_code
from strongroom.reads import DENIED, Origin

DELTA, ICEBERG, HUDI = "Delta Lake", "Iceberg", "Hudi"
MARKS = {
    DELTA: re.compile(r"(.*/|)_delta_log/(\d{20}\..*|_last_checkpoint)"),
    ICEBERG: re.compile(r"(.*/|)metadata/(v\d+|\d+-[-0-9a-f]{36})(\.gz)?\.metadata\.json(\.gz)?"),
    HUDI: re.compile(r"(.*/|)\.hoodie/hoodie\.properties"),
}
"""The group is the root of the table."""
FIXED_NAMES = (
    f"_delta_log/{0:020}.json",
    "_delta_log/_last_checkpoint",
    ".hoodie/hoodie.properties",
)
"""Delta Lake removes its first commit only after it has written a checkpoint."""
CURRENT_FILES = {
    DELTA: "deltalake.DeltaTable(…).file_uris()",
    ICEBERG: "PyIceberg's table.scan().plan_files()",
    HUDI: "the latest file slices of a snapshot query",
}
STATE, SPLITS = "state.json", "dataset_dict.json"
MOST_JSON_BYTES = 16 << 20


def refuse_tables(
    folder: Folder, shards: Collection[str], listed: Iterable[str], unlisted: Iterable[str]
) -> None:
    """The folders above the names in `unlisted` may have more files than are `listed`."""
    if not shards:
        return
    origin, prefix = folder
    roots = {root for name in shards for root in _folders_above(prefix + name)}
    asked = roots.intersection(root for name in unlisted for root in _folders_above(prefix + name))
    keys = [prefix + name for name in listed]
    keys += _find(origin, [root + name for root in sorted(asked) for name in FIXED_NAMES], 1)
    # Iceberg's metadata has no fixed name. It lies beside the folder `data/`.
    for root in sorted(asked):
        if root + "data/" in roots:
            keys += _first_keys(origin, root + "metadata/")
    for key in keys:
        for name, mark in MARKS.items():
            if (match := mark.fullmatch(key)) and match[1] in roots:
                raise ValueError(
                    f"{origin.address(match[1])} is a table of {name}, so its files may have rows "
                    "that were deleted or replaced. Pass the keys of its current files as a list: "
                    f"Rows(bucket, [key, …]). They are in {CURRENT_FILES[name]}. If the table "
                    "marks deleted rows in other files, export it to plain Parquet"
                )


def check_saved(folder: Folder, shards: Collection[str], listed: Collection[str]) -> None:
    """Compares Arrow files with what Hugging Face's `save_to_disk` has written about them."""
    by_folder: dict[str, list[str]] = {}
    for name in shards:
        by_folder.setdefault(_parent(name), []).append(name[len(_parent(name)) :])
    by_parent: dict[str, list[str]] = {}
    for each in filter(None, by_folder):
        by_parent.setdefault(_parent(each[:-1]), []).append(each)
    names = [each + STATE for each in by_folder] + [each + SPLITS for each in by_parent]
    found = _find(folder.origin, [folder.prefix + name for name in names], MOST_JSON_BYTES)
    for name in names:
        if (body := found.get(folder.prefix + name)) is None:
            continue
        root = _parent(name)
        try:
            description = json.loads(body)
            if name.endswith(SPLITS):
                fault = _fault_of_splits(folder, root, description["splits"], by_parent[root])
            elif isinstance(description, dict) and "_data_files" in description:
                fault = _fault_of_state(description, by_folder[root], is_whole=name in listed)
            else:
                continue
        except (ValueError, KeyError, TypeError, RecursionError):
            fault = "is damaged. Pass the keys of the data files as a list"
        if fault:
            raise ValueError(f"{folder.address(name)} {fault}")


def _fault_of_splits(folder: Folder, root: str, splits: list[str], read: list[str]) -> str | None:
    if len(splits) == 1 and read == [f"{root}{splits[0]}/"]:
        return None
    example = folder.prefix + root + ("train" if "train" in splits or not splits else splits[0])
    return f'has the splits {splits}. Pass the folder of one split, such as "{example}/"'


def _fault_of_state(state: dict[str, Any], read: list[str], is_whole: bool) -> str | None:
    named = [each["filename"] for each in state["_data_files"]]
    if state.get("_indices_data_files"):
        return "selects rows by a file of indices. Load it with datasets, and save it again"
    if others := sorted(set(read).difference(named)):
        return (
            f"does not name {others[0]}, which may be left from an earlier save. Remove that "
            "file, or pass the keys of the files in `_data_files` as a list"
        )
    if is_whole and (missing := sorted(set(named).difference(read))):
        return f"names {missing[0]}, which is missing. Upload it, or pass the other keys as a list"
    if named != sorted(set(named)):
        return "names its files in another order than that of their keys. Save the data set again"
    return None


def _parent(name: str) -> str:
    return name[: name.rfind("/") + 1]


def _folders_above(key: str) -> list[str]:
    return ["", *(key[: slash.end()] for slash in re.finditer("/", key))]


def _find(origin: Origin, keys: list[str], length: int) -> dict[str, bytes]:
    """The first bytes of those objects that exist."""
    found = origin.find_optional([origin.item(key, (0, length)) for key in keys])
    return {key: body for key, body in zip(keys, found, strict=True) if isinstance(body, bytes)}


def _first_keys(origin: Origin, prefix: str) -> list[str]:
    """Manifests have random names. Metadata files begin with `0`, or with `v` after all of them."""
    try:
        pages = [
            origin.client.call(
                "list_objects_v2", Bucket=origin.bucket, Prefix=prefix + start, MaxKeys=100
            )
            for start in "0v"
        ]
    except ClientError as error:
        if error_code(error) != DENIED:
            raise
        return []
    return [each["Key"] for page in pages for each in page.get("Contents", ())]
