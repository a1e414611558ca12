"""What a kind of samples tells the index."""

from __future__ import annotations

import hashlib
import io
from collections.abc import Sequence
from typing import Any, NamedTuple

from strongroom.call import ERASED
from strongroom.errors import ErasedError
from strongroom.reads import Origin, run

SUFFIX = ".srindex"
PIECE_BYTES = 8 << 20


def table_name(shard: str) -> str:
    """Readers of whole folders, such as pyarrow, skip names that begin with `_`."""
    folder, slash, name = shard.rpartition("/")
    return f"{folder}{slash}_{name}{SUFFIX}"


def is_hidden(name: str) -> bool:
    """Programs keep files of their own there, such as `.ipynb_checkpoints/` and `_temporary/`."""
    *folders, file = name.split("/")
    return file.startswith(".") or any(each.startswith((".", "_")) for each in folders)


class Listed(NamedTuple):
    """An object in a listing."""

    name: str
    """Its key without the prefix."""
    etag: str
    """Without quotes."""
    size: int


class Entry(NamedTuple):
    """A shard in a catalog."""

    name: str
    etag: str
    size: int
    units: int
    """Its samples, or its tokens."""
    rows: int = 0
    """Of its table."""
    companion: str = ""
    """The ETag of a second object that describes the shard."""
    details: Any = None
    """Whatever else its kind needs to read it."""


class Scan(NamedTuple):
    """What a kind has found in a shard."""

    units: int
    details: Any = None
    rows: bytes = b""
    """Each has `table.ROW_BYTES`."""
    data: bytes = b""
    """What rows point to."""
    summary: bytes = b""
    """For `Kind.identify`."""
    members: Sequence[tuple[bytes, int, int]] | None = None
    """Of a tar, for gateways: see `table.member_pages`."""


class Folder(NamedTuple):
    """Where shards lie."""

    origin: Origin
    prefix: str

    def address(self, name: str) -> str:
        return self.origin.address(self.prefix + name)

    def piece(self, listed: Listed, offset: int, length: int, *, is_bound: bool = True) -> bytes:
        """A range of an object as it was listed. It is shorter at the end of the object."""
        if (length := min(length, listed.size - offset)) <= 0:
            return b""
        etag = listed.etag if is_bound else None
        begin, end = offset, offset + length
        while True:
            item = self.origin.item(self.prefix + listed.name, (begin, end - begin), etag)
            try:
                return run(self.origin.read([item]))[0][offset - begin : offset - begin + length]
            except ErasedError:
                if end - begin == listed.size:
                    raise ErasedError(
                        f"{self.address(listed.name)} cannot be indexed: two operators have erased "
                        "it. Use an index that was written before, or a fork of the data set "
                        "version, which leaves erased objects out",
                        self.origin.bucket,
                        item.key,
                        ERASED,
                    ) from None
            # A gateway refuses a range inside an erased member, but not one that reaches beyond it.
            begin, end = max(2 * begin - end, 0), min(2 * end - begin, listed.size)

    def open(self, listed: Listed, *, is_bound: bool = True) -> io.BufferedReader:
        return io.BufferedReader(_File(self, listed, is_bound), PIECE_BYTES)


class Identity:
    """Tells data sets apart. Saved states have these words, so they must stay as they are."""

    def __init__(self) -> None:
        self.samples, self.etags, self.bytes = (hashlib.blake2b(digest_size=16) for _ in range(3))


class Kind:
    """A kind of samples, with the settings that its index depends on."""

    name: str
    """For the catalog's key, and for `--kind`."""
    description: str
    suffixes: tuple[str, ...]
    has_tables = False
    has_checksums = False
    """Whether `identify` adds to `Identity.bytes`."""
    needs_listing = False
    """Whether only a listing of the whole folder tells which files are shards."""

    def has_suffix(self, name: str) -> bool:
        """Nothing else is asked of the name of a file that a program has named."""
        return name.lower().endswith(self.suffixes)

    def is_shard(self, listed: Listed) -> bool:
        return self.has_suffix(listed.name) and not is_hidden(listed.name)

    def shards(self, found: dict[str, Listed]) -> dict[str, Listed]:
        """The files that are read, of a folder that is named as a whole.

        Of a large folder with a stored index, `found` is only the first page of the listing.
        """
        return {name: each for name, each in found.items() if self.is_shard(each)}

    def check_folder(self, folder: Folder, found: dict[str, Listed]) -> None:
        """Raises a `ValueError` if the folder's description says that its shards would be misread.

        It is called with or without a stored index, and for a pattern, but not for named files.
        `found` is as for `shards`.
        """

    def passed_over(self, found: dict[str, Listed]) -> str:
        """A file that `shards` leaves out on a guess, although it may have further samples."""
        return ""

    def earlier(self) -> Kind | None:
        """A kind of earlier releases whose catalog has all shards of this one, among others."""
        return None

    def is_known(self, name: str) -> bool:
        """Whether a file belongs to this kind's folders and has no samples. No warning names it."""
        return False

    def options(self) -> str:
        """For `python -m strongroom index`."""
        return f"--kind {self.name}"

    def companion(self, name: str) -> str | None:
        """The name of an object that describes this shard, if such an object exists."""
        return None

    def scan(self, folder: Folder, shard: Listed, companion: Listed | None, is_kept: bool) -> Scan:
        """Reads what is needed of a shard. `is_kept`: the result will be stored.

        A `ValueError` says why the shard is refused.
        """
        raise NotImplementedError

    def identify(self, identity: Identity, entry: Entry, summary: bytes) -> None:
        """Adds the next shard that has samples."""
        identity.samples.update(f"{entry.name} {entry.units} ".encode())
        identity.bytes.update(summary)

    def fingerprint(self, identity: Identity) -> str:
        """After the last shard."""
        return identity.samples.hexdigest()

    def facts(self) -> dict[str, Any]:
        """After the last shard: what a reader must know of all shards before it has read any."""
        return {}


class _File(io.RawIOBase):
    """An object as a file. Only the pieces that are read are asked for."""

    def __init__(self, folder: Folder, listed: Listed, is_bound: bool) -> None:
        self._folder, self._listed, self._is_bound = folder, listed, is_bound
        self._at = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        base = {io.SEEK_SET: 0, io.SEEK_CUR: self._at, io.SEEK_END: self._listed.size}[whence]
        self._at = base + offset
        return self._at

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        piece = self._folder.piece(self._listed, self._at, len(buffer), is_bound=self._is_bound)
        buffer[: len(piece)] = piece
        self._at += len(piece)
        return len(piece)
