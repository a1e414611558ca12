"""Token files that other files describe: LitData's chunks, and datatrove's `.ds`.

    LitData     chunk-0-0.bin   items n ‖ n + 1 offsets ‖ tokens; the numbers are of uint32
                index.json      the type of the tokens, and items and tokens of each chunk
    datatrove   X.ds            tokens of uint16 or uint32
                X.ds.metadata   lines: TOKENIZER|WIDTH, and the number of tokens
                X.ds.index      the end of each document in tokens, as uint64

All numbers are little-endian.
"""

from __future__ import annotations

import re
from typing import Any, NamedTuple

from botocore.exceptions import ClientError

from strongroom.descriptions import (
    DESCRIPTION,
    beginnings,
    check_present,
    directory_of,
    read_description,
)
from strongroom.index.cache import Cache
from strongroom.index.kind import Folder, Listed
from strongroom.outage import status

CHUNK_NAME = re.compile(r"(\A|/)chunk-\d[^/]*\.bin\Z")
LITDATA_TYPES = {
    "no_header_tensor": {11: "u1", 12: "i1", 13: "i2", 14: "i2", 15: "i4", 16: "i4"}
    | {17: "i8", 18: "i8", 20: "u2"},
    "no_header_numpy": dict(enumerate(["i1", "i2", "i4", "i8", "u1", "u2", "u4", "u8"])),
}
"""The whole numbers of `_TORCH_DTYPES_MAPPING` and `_NUMPY_DTYPES_MAPPING` in its constants."""
UNLISTED = f"LitData's {DESCRIPTION} beside it does not list it. Move it elsewhere"
KEPT_CHUNKS = 1 << 16
METADATA_BYTES = 4096


class Layout(NamedTuple):
    """Of the tokens in a file."""

    tool: str
    dtype: str
    offset: int
    tokens: int
    starts: Any
    """The first token of each document, if that is known and wanted."""


class _Chunks(NamedTuple):
    config: dict[str, Any]
    by_name: dict[str, Any]


def may_be_described(name: str) -> bool:
    return name.endswith(".ds") or CHUNK_NAME.search(name) is not None


class LitData:
    """Keeps the last descriptions, so that each is read once for all its chunks."""

    def __init__(self) -> None:
        self._known: Cache[_Chunks] = Cache(KEPT_CHUNKS)

    def check_folder(self, folder: Folder, found: dict[str, Listed], shards: list[str]) -> None:
        self._known = Cache(KEPT_CHUNKS)
        by_directory: dict[str, list[str]] = {}
        for name in shards:
            by_directory.setdefault(directory_of(name), []).append(name)
        for directory, names in by_directory.items():
            if directory + DESCRIPTION not in found or not any(map(CHUNK_NAME.search, names)):
                continue
            if listed := self._chunks(folder, directory).by_name:
                if other := next((name for name in names if name not in listed), None):
                    raise ValueError(f"{folder.address(other)}: {UNLISTED}")
                check_present(folder, directory, ((name,) for name in listed), found)

    def layout(
        self, folder: Folder, shard: Listed, start: bytes, with_documents: bool
    ) -> Layout | None:
        """`start` is the beginning of the file. `None`: the file is no chunk."""
        import numpy

        items, first = (int.from_bytes(start[at : at + 4], "little") for at in (0, 4))
        has_header = items > 0 and first == 4 * (items + 2) <= shard.size
        if has_header:
            last = start[first - 4 : first] or folder.piece(shard, first - 4, 4)
            has_header = int.from_bytes(last, "little") == shard.size
        if not has_header and not CHUNK_NAME.search(shard.name):
            return None
        config, by_name = self._chunks(folder, directory_of(shard.name))
        if not by_name:
            if has_header:
                raise ValueError(f"it is a chunk of LitData. Upload its {DESCRIPTION} beside it")
            return None
        if (chunk := by_name.get(shard.name)) is None:
            raise ValueError(UNLISTED)
        dtype = _litdata_type(config)
        tokens, rest = divmod(shard.size - first, dtype.itemsize)
        if not has_header or rest or (items, tokens) != (chunk.get("chunk_size"), chunk.get("dim")):
            raise ValueError(f"{DESCRIPTION} describes another file, or this one is cut short")
        starts = None
        if with_documents:
            offsets = numpy.frombuffer(folder.piece(shard, 4, first - 4), "<u4").astype("i8")
            if (numpy.diff(offsets) < 0).any():
                raise ValueError("its header is damaged. Upload it again")
            starts = (offsets - first) // dtype.itemsize
        return Layout("litdata", dtype.str, first, tokens, starts)

    def _chunks(self, folder: Folder, directory: str) -> _Chunks:
        """Without chunks, if the directory has no description of LitData."""
        if (known := self._known.get(folder.address(directory))) is None:
            match read_description(folder, directory):
                case {"chunks": list(chunks), "config": dict(config)}:
                    listed = (each for each in chunks if isinstance(each, dict))
                    by_name = {f"{directory}{each.get('filename')}": each for each in listed}
                    known = _Chunks(config, by_name)
                case _:
                    known = _Chunks({}, {})
            self._known.put(folder.address(directory), known, len(known.by_name) + 1)
        return known


def _litdata_type(config: dict[str, Any]) -> Any:
    import numpy

    for setting in ("compression", "encryption"):
        if config.get(setting):
            raise ValueError(f"LitData has written it with {setting}. Write it without {setting}")
    match config.get("item_loader", "TokensLoader"), config.get("data_format"):
        case "TokensLoader", [str(first), *_]:
            serializer, _, code = first.partition(":")
            if code.isdecimal() and (found := LITDATA_TYPES.get(serializer, {}).get(int(code))):
                return numpy.dtype("<" + found)
    raise ValueError(
        f"LitData's {DESCRIPTION} says that it has items of {config.get('data_format')} for "
        f"{config.get('item_loader')}. Only whole numbers for item_loader=TokensLoader() are read"
    )


def datatrove_layout(
    folder: Folder, shard: Listed, dtype: str | None, with_documents: bool
) -> Layout | None:
    """`dtype` is the program's. `None`: nothing describes the file."""
    import numpy

    if not shard.name.endswith(".ds") or not shard.size:
        return None
    names = shard.name + ".metadata", shard.name + ".index"
    metadata, has_ends = beginnings(folder, names, METADATA_BYTES)
    width, tokens = _stated(metadata or b"")
    is_counted = width is not None or tokens is not None
    ends = None
    if has_ends and (with_documents or not is_counted) and (index := _listed(folder, names[1])):
        if index.size % 8:
            raise ValueError(f"{names[1]} is cut short. Upload it again")
        begin = 0 if with_documents else index.size - 8
        ends = numpy.frombuffer(folder.piece(index, begin, index.size), "<i8")
    if not is_counted:
        if ends is None:
            return None
        tokens = int(ends[-1])
    width = width or shard.size // max(tokens or 0, 1)
    tokens = shard.size // max(width, 1) if tokens is None else tokens
    if width not in (2, 4) or tokens * width != shard.size:
        raise ValueError(
            f"{names[not is_counted]} describes another file, or this one is cut short"
        )
    starts = None
    if with_documents and ends is not None:
        starts = numpy.concatenate([[0], ends])
        if (numpy.diff(starts) < 0).any() or ends[-1] != tokens:
            raise ValueError(f"{names[1]} describes another file, or is cut short")
    # The type is part of the fingerprint, and programs name signed types for PyTorch's sake.
    own = dtype if dtype == f"<i{width}" else f"<u{width}"
    return Layout("datatrove", own, 0, tokens, starts)


def _stated(metadata: bytes) -> tuple[int | None, int | None]:
    """Width and number of tokens, as far as a `.metadata` has them."""
    tokenizer, count, *_ = *metadata.splitlines(), b"", b""
    _, bar, width = tokenizer.rpartition(b"|")
    return int(width) if bar and width.isdigit() else None, int(count) if count.isdigit() else None


def _listed(folder: Folder, name: str) -> Listed | None:
    origin = folder.origin
    try:
        head = origin.client.call("head_object", Bucket=origin.bucket, Key=folder.prefix + name)
    except ClientError as error:
        if status(error) != 404:
            raise
        return None
    etag = head["ResponseMetadata"]["HTTPHeaders"].get("x-strongroom-first-etag", head["ETag"])
    return Listed(name, etag.strip('"'), head["ContentLength"])
