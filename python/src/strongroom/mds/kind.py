"""Which shards a folder of MDS has. Its `index.json` says that, so indexing reads no shard.

The outermost `index.json` between the folder and a shard decides, because `merge_index` leaves
those of the subfolders in place.
"""

from __future__ import annotations

import json
import posixpath
from typing import Any, NamedTuple

from strongroom.descriptions import DESCRIPTION, check_present, read_description
from strongroom.index.kind import Entry, Folder, Identity, Kind, Listed, Scan
from strongroom.index.lookup import Index

COMPRESSIONS = ("br", "bz2", "gz", "snappy", "zstd")
MOST_COMPRESSED_BYTES = 1 << 30
"""Of a compressed shard after decompression. It is held in memory."""
MOST_COLUMNS_BYTES = 24 << 10
"""Each entry has the columns, and a node of the catalog is limited."""
CHECKED_LAYOUTS = 64


class Details(NamedTuple):
    """Of an entry."""

    compression: str | None
    raw_bytes: int
    columns: str
    """JSON: name, encoding and fixed length of each. As text, it is a key for caches."""


class _File(NamedTuple):
    size: int
    samples: int
    details: Details
    plain: str | None
    """Of a compressed file: the name of its decompressed form."""


class MdsKind(Kind):
    name = "mds"
    suffixes = (".mds", *(f".mds.{each}" for each in COMPRESSIONS))
    description = f"MDS shards that an {DESCRIPTION} lists"
    needs_listing = True

    def __init__(self) -> None:
        self._layouts: dict[str, int] = {}
        self._units = self._compressed = 0
        self.forget()

    def forget(self) -> None:
        """Drops the descriptions. They are large, and may have changed before their next use."""
        self._folder: Folder | None = None
        self._described: dict[str, dict[str, _File] | None] = {}
        """By directory."""
        self._checked: dict[str, Listed] | None = None

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"_folder": None, "_described": {}, "_checked": None}

    def check_folder(self, folder: Folder, found: dict[str, Listed]) -> None:
        self._folder, self._described, self._checked = folder, {}, found
        # This reads each description that decides about a file, also in a folder without shards.
        self._files(folder, "")
        for name in super().shards(found):
            self._file(folder, name)
        for directory, files in self._described.items():
            twins = {file.plain: name for name, file in (files or {}).items() if file.plain}
            plain = (name for name, file in (files or {}).items() if not file.plain)
            listed = ((name, twins[name]) if name in twins else (name,) for name in plain)
            check_present(folder, directory, listed, found)

    def shards(self, found: dict[str, Listed]) -> dict[str, Listed]:
        """A cache of MosaicML may have a shard in both forms. The plain one is read.

        Only the names of the listing that was checked last can be looked up in a description. Of
        other listings, `scan` refuses the shards that are not listed.
        """
        shards = super().shards(found)
        folder = self._folder if found == self._checked else None
        return {
            name: each
            for name, each in shards.items()
            if name.rpartition(".")[0] not in shards and (not folder or self._file(folder, name))
        }

    def check_index(self, index: Index) -> None:
        """A stored index may be older than the description."""
        for entry in index.entries():
            file = self._file(index.folder, entry.name)
            if not file or (file.samples, list(file.details)) != (entry.units, entry.details):
                address = index.folder.address(entry.name)
                raise index.stale(f"{DESCRIPTION} does not list {address} as the index does")

    def is_known(self, name: str) -> bool:
        return posixpath.basename(name) == DESCRIPTION

    def scan(self, folder: Folder, shard: Listed, companion: Listed | None, is_kept: bool) -> Scan:
        if (file := self._file(folder, shard.name)) is None:
            raise ValueError(
                f"no {DESCRIPTION} lists it. Upload the one that MDSWriter has written"
            )
        if file.size != shard.size:
            raise ValueError(f"it has {shard.size} bytes, and {DESCRIPTION} says {file.size}")
        compression, raw_bytes, columns = file.details
        if raw_bytes < 4 * (file.samples + 2):
            raise ValueError(f"it is too short for the {file.samples} samples of {DESCRIPTION}")
        if compression and raw_bytes > MOST_COMPRESSED_BYTES:
            raise ValueError(
                f"it is compressed, and has more than {MOST_COMPRESSED_BYTES >> 20} MiB when "
                "decompressed. Write it with a smaller size_limit, or without compression"
            )
        if len(json.dumps(columns)) > MOST_COLUMNS_BYTES:
            raise ValueError(f"the list of its columns has more than {MOST_COLUMNS_BYTES} bytes")
        return Scan(file.samples, list(file.details))

    def identify(self, identity: Identity, entry: Entry, summary: bytes) -> None:
        super().identify(identity, entry, summary)
        details = Details(*entry.details)
        if len(self._layouts) < CHECKED_LAYOUTS:
            self._layouts.setdefault(details.columns, self._units)
        self._units += entry.units
        self._compressed += details.compression is not None

    def facts(self) -> dict[str, Any]:
        """`layouts` has a sample of each list of columns, so that a start can check them."""
        return {"compressed": self._compressed, "layouts": list(self._layouts.values())}

    def _file(self, folder: Folder, name: str) -> _File | None:
        directory = ""
        for part in name.split("/"):
            if (files := self._files(folder, directory)) is not None:
                return files.get(name)
            directory += part + "/"
            if len(directory) > len(name):
                break
        return None

    def _files(self, folder: Folder, directory: str) -> dict[str, _File] | None:
        if folder != self._folder:
            self._folder, self._described, self._checked = folder, {}, None
        described = self._described
        if directory not in described:
            stored = read_description(folder, directory)
            try:
                described[directory] = None if stored is None else _parsed(stored, directory)
            except ValueError as error:
                raise ValueError(f"{folder.address(directory + DESCRIPTION)}: {error}") from None
        return described[directory]


def _parsed(stored: Any, directory: str) -> dict[str, _File]:
    match stored:
        case {"version": 2, "shards": list(shards)}:
            pass
        case _:
            raise ValueError("it is no index of MosaicML Streaming of version 2")
    files: dict[str, _File] = {}
    layouts: dict[str, str] = {}
    for number, shard in enumerate(shards):
        match shard:
            case {
                "version": 2,
                "format": "mds",
                "samples": int(samples),
                "raw_data": {"basename": str(plain), "bytes": int(raw_bytes)},
                "column_names": list(names),
                "column_encodings": list(encodings),
                "column_sizes": list(sizes),
            } if samples >= 0 and _are_columns(names, encodings, sizes):
                columns = json.dumps(list(zip(names, encodings, sizes, strict=True)))
            case {"format": str(other)} if other != "mds":
                raise ValueError(f"shard {number} has the format {other}. Only mds is read")
            case _:
                raise ValueError(f"shard {number} is not described as MDS of version 2")
        details = Details(None, raw_bytes, layouts.setdefault(columns, columns))
        if (plain := directory + posixpath.normpath(plain)) in files:
            raise ValueError(f"it lists {plain} twice. Merge the indexes again")
        files[plain] = _File(raw_bytes, samples, details, None)
        name = plain
        match shard.get("zip_data"), str(shard.get("compression")).partition(":")[0]:
            case None, _:
                pass
            case {"basename": str(name), "bytes": int(size)}, family if family in COMPRESSIONS:
                name = directory + posixpath.normpath(name)
                files[name] = _File(size, samples, details._replace(compression=family), plain)
            case _:
                raise ValueError(f"shard {number} has no compression of {COMPRESSIONS}")
        if not MdsKind().is_shard(Listed(name, "", 0)):
            raise ValueError(f"it lists {name}, which is hidden, outside the folder or no .mds")
    return files


def _are_columns(names: list[Any], encodings: list[Any], sizes: list[Any]) -> bool:
    return (
        len(names) == len(encodings) == len(sizes)
        and all(isinstance(each, str) for each in names + encodings)
        and all(each is None or (isinstance(each, int) and each >= 0) for each in sizes)
    )
