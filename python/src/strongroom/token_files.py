"""What a file of tokens holds: Megatron's `.bin` with its `.idx`, `.npy`, a shard of llm.c, a file
of `token_descriptions`, or only tokens.

The details of an entry are the dtype of the file and the offset of its first token. A third detail
names the tool whose description they come from.

A `.idx` says where documents begin, but only a search finds those of a window in it. So the table
of such a file has a row for each block of tokens, which points to the beginnings in that block.
"""

from __future__ import annotations

import io
import math
import re
import struct
from typing import Any
from zlib import crc32

from strongroom.descriptions import directory_of
from strongroom.errors import StaleIndexError
from strongroom.index.kind import Entry, Folder, Identity, Kind, Listed, Scan
from strongroom.index.lookup import Index
from strongroom.index.table import SPAN
from strongroom.reads import run
from strongroom.token_descriptions import LitData, datatrove_layout, may_be_described

BLOCK_TOKENS = 4096
NPY_MAGIC = b"\x93NUMPY"
NPY_HEADER_BYTES = 4096
MEGATRON_HEADER = struct.Struct("<9sQBQQ")
"""Magic, version, code of the dtype, sequences, and entries in the list of documents."""
MEGATRON_MAGIC = b"MMIDIDX\0\0"
MEGATRON_TYPES = {1: "u1", 2: "i1", 3: "i2", 4: "i4", 5: "i8", 8: "u2"}
MEGATRON_CACHE = re.compile(
    r"(\A|/)[0-9a-f]{32}([-_][\w-]*(index|idx)\.npy|-[\w-]*description\.txt|\.dsc)\Z"
    r"|_indexmap_[^/]*\.npy\Z"
)
"""The orders of earlier runs: in `cache/` and `index-cache/` by a hash, or beside the files."""
LLMC_HEADER = struct.Struct("<iii")
"""Magic, version, tokens."""
LLMC_HEADER_BYTES = 1024
LLMC_TYPES = {20240520: (1, "<u2"), 20240801: (7, "<u4")}
"""By magic: the version and the dtype, for GPT-2 and for Llama 3."""
NOTES = re.compile(r"(\A|/)(meta\.pkl|(\d+\.)?index\.json)\Z|\.ds\.(index|metadata|loss)\Z")
"""Of nanoGPT, LitData and datatrove."""
CHECKED_ENTRIES = 8192
CHECKED_PLACES = 256
OTHER_HEADERS = {
    b"PK\3\4": "a zip archive, as torch.save and numpy.savez write",
    (20240522).to_bytes(4, "little"): "a file of llm.c with examples for evaluation",
}


def token_type(dtype: Any) -> str:
    """As numpy writes it, such as `<u2`."""
    import numpy

    found = numpy.dtype(dtype)
    if found.kind not in "iu":
        raise ValueError(f"tokens are whole numbers, not {found}")
    return str(found.str)


class TokenKind(Kind):
    name = "tokens"
    suffixes = (".bin", ".npy", ".raw", ".tok", ".tokens", ".ds", ".dat")
    description = f"token files ({', '.join(suffixes)})"

    def __init__(self, dtype: Any = None, *, with_documents: bool = True) -> None:
        self._dtype = None if dtype is None else token_type(dtype)
        self.has_tables = with_documents
        self._first: Entry | None = None
        self._undivided: str | None = None
        self._raw: str | None = None
        self._is_in_doubt = False
        self._litdata = LitData()

    def is_shard(self, listed: Listed) -> bool:
        return super().is_shard(listed) and not MEGATRON_CACHE.search(listed.name)

    def is_known(self, name: str) -> bool:
        return bool(NOTES.search(name) or MEGATRON_CACHE.search(name))

    def check_folder(self, folder: Folder, found: dict[str, Listed]) -> None:
        self._litdata.check_folder(folder, found, list(self.shards(found)))

    def companion(self, name: str) -> str | None:
        return name[:-4] + ".idx" if name.endswith(".bin") else None

    def options(self) -> str:
        return super().options() + (f" --dtype '{self._dtype}'" if self._dtype else "")

    def scan(self, folder: Folder, shard: Listed, companion: Listed | None, is_kept: bool) -> Scan:
        if companion:
            return _megatron(folder, shard, companion, self.has_tables)
        # The name says little: `numpy.memmap` writes no header, whatever the file is called.
        start = folder.piece(shard, 0, NPY_HEADER_BYTES)
        if start.startswith(NPY_MAGIC):
            return _npy(start, shard.size)
        if int.from_bytes(start[:4], "little") in LLMC_TYPES:
            return _llmc(start, shard.size)
        layout = datatrove_layout(folder, shard, self._dtype, self.has_tables)
        if layout := layout or self._litdata.layout(folder, shard, start, self.has_tables):
            scan = Scan(layout.tokens, [layout.dtype, layout.offset, layout.tool])
            return scan if layout.starts is None else _with_starts(scan, layout.starts)
        if what := OTHER_HEADERS.get(start[:4]):
            raise ValueError(f"it is {what}. Save only its tokens, such as with numpy.save")
        if self._dtype is None:
            raise ValueError(
                'nothing says which type its tokens have. Pass one, such as dtype="uint16", or '
                "--dtype to the command"
            )
        tokens, rest = divmod(shard.size, int(self._dtype[2:]))
        if rest:
            raise ValueError(f"its {shard.size} bytes are no whole tokens of {self._dtype}")
        return Scan(tokens, [self._dtype, 0])

    def identify(self, identity: Identity, entry: Entry, summary: bytes) -> None:
        first = self._first = self._first or entry
        if entry.details[0][1:] != first.details[0][1:]:
            raise ValueError(
                f"{first.name} has tokens of {first.details[0]}, and {entry.name} of "
                f"{entry.details[0]}. Put them into two folders, and make a Mixture"
            )
        if not entry.companion:
            self._undivided = self._undivided or (None if entry.rows else entry.name)
            self._raw = self._raw if entry.details[1] else entry.details[0]
        self._is_in_doubt |= _is_in_doubt(entry)
        identity.samples.update(f"{entry.name} {entry.units} {entry.details[0]} ".encode())

    def facts(self) -> dict[str, Any]:
        assert self._first is not None
        facts = {"dtype": self._first.details[0][1:], "raw": self._raw}
        doubt = {"in_doubt": self._is_in_doubt} if self._undivided else {}
        return facts | {"undivided": self._undivided} | doubt


def check_stored(index: Index) -> None:
    """Refuses a stored index that has taken a described file, or Megatron's cache, for only tokens.

    Earlier releases wrote such indexes, and an index in memory may have entries of one. One file of
    each directory is looked at again. Of a large catalog, only the first entries and evenly spaced
    ones count, so that a start stays quick.
    """
    facts = index.head.facts
    if not facts.get("in_doubt", facts["undivided"]):
        return
    entries = run(index.first_entries(CHECKED_ENTRIES))
    if len(entries) < index.head.shards:
        places = [(len(index) - 1) * at // CHECKED_PLACES for at in range(CHECKED_PLACES + 1)]
        entries = entries + [entry for entry, _ in run(index.locate(places))]
    if cache := next((each for each in entries if MEGATRON_CACHE.search(each.name)), None):
        raise index.stale(f"the index takes {index.folder.address(cache.name)} for tokens")
    doubted = {
        (directory_of(each.name), each.name[-3:]): each for each in entries if _is_in_doubt(each)
    }
    for entry in doubted.values():
        kind = TokenKind(entry.details[0], with_documents=False)
        address = index.folder.address(entry.name)
        try:
            scan = kind.scan(index.folder, Listed(*entry[:3]), None, False)
        except StaleIndexError:
            raise
        except ValueError as error:
            raise ValueError(f"{address}: {error}") from None
        if (scan.units, scan.details[:2]) != (entry.units, entry.details):
            raise index.stale(f"the index of {address} contradicts the description beside it")


def _is_in_doubt(entry: Entry) -> bool:
    """Whether a file was taken for only tokens, and has a name that a description may go with."""
    is_raw = entry.details[1:] == [0] and not entry.companion
    return is_raw and entry.units > 0 and may_be_described(entry.name)


def _llmc(start: bytes, size: int) -> Scan:
    magic, version, tokens = LLMC_HEADER.unpack_from(start.ljust(LLMC_HEADER.size, b"\0"))
    known, dtype = LLMC_TYPES[magic]
    if version != known:
        raise ValueError(f"it is a file of llm.c of version {version}, and only {known} is known")
    if tokens < 0 or size != LLMC_HEADER_BYTES + tokens * int(dtype[2:]):
        raise ValueError(
            f"its header of llm.c counts {tokens} tokens of {dtype}, but it has {size} bytes. "
            "Upload it again"
        )
    return Scan(tokens, [dtype, LLMC_HEADER_BYTES])


def _npy(start: bytes, size: int) -> Scan:
    from numpy.lib import format

    file = io.BytesIO(start)
    is_first = format.read_magic(file) == (1, 0)
    read_header = format.read_array_header_1_0 if is_first else format.read_array_header_2_0
    shape, is_fortran, dtype = read_header(file)
    if is_fortran and sum(side > 1 for side in shape) > 1:
        raise ValueError("its array is in Fortran order. Save numpy.ascontiguousarray(tokens)")
    details, tokens = [token_type(dtype), file.tell()], math.prod(shape)
    if size != file.tell() + tokens * dtype.itemsize:
        raise ValueError(f"its {size} bytes are not an array of shape {shape}. Upload it again")
    return Scan(tokens, details)


def _megatron(folder: Folder, shard: Listed, index: Listed, with_documents: bool) -> Scan:
    import numpy

    def numbers(offset: int, dtype: str, count: int) -> Any:
        length = count * int(dtype[2:])
        return numpy.frombuffer(folder.piece(index, offset, length), dtype).astype("i8")

    size = MEGATRON_HEADER.size
    header = folder.piece(index, 0, size).ljust(size, b"\0")
    magic, version, code, sequences, documents = MEGATRON_HEADER.unpack(header)
    if (magic, version) != (MEGATRON_MAGIC, 1) or code not in MEGATRON_TYPES:
        raise ValueError(f"{index.name} is no index of Megatron for whole numbers")
    pointers_at, documents_at = size + 4 * sequences, size + 12 * sequences
    if index.size < documents_at + 8 * documents:
        raise ValueError(f"{index.name} is cut short. Upload it again")
    dtype = MEGATRON_TYPES[code]
    width = int(dtype[1:])
    # Only the header has a fixed byte order. The arrays have that of the machine that wrote them.
    for order in "<>":
        end = 0
        if sequences:
            end = int(numbers(documents_at - 8, order + "i8", 1)[0])
            end += int(numbers(pointers_at - 4, order + "i4", 1)[0]) * width
        if end == shard.size:
            break
    else:
        raise ValueError(f"{index.name} describes another file, or this one is cut short")
    scan = Scan(shard.size // width, [token_type(order + dtype), 0])
    if not with_documents or not scan.units:
        return scan
    pointers = numbers(pointers_at, order + "i8", sequences)
    first_sequences = numbers(documents_at, order + "i8", documents)
    is_within = (first_sequences >= 0) & (first_sequences <= sequences)
    if not is_within.all() or pointers[0] or (numpy.diff(pointers) < 0).any():
        raise ValueError(f"{index.name} is damaged. Upload it again")
    starts = pointers[first_sequences[first_sequences < sequences]] // width
    return _with_starts(scan, starts)


def _with_starts(scan: Scan, starts: Any) -> Scan:
    import numpy

    starts = numpy.unique(starts[starts < scan.units])
    data = (starts % BLOCK_TOKENS).astype(">u2").tobytes()
    borders = numpy.arange(0, scan.units + BLOCK_TOKENS, BLOCK_TOKENS)
    offsets = (2 * numpy.searchsorted(starts, borders)).tolist()
    rows = bytearray()
    for begin, end in zip(offsets, offsets[1:], strict=False):
        rows += SPAN.pack(begin, end - begin, crc32(data[begin:end]))
    return scan._replace(rows=bytes(rows), data=data)
