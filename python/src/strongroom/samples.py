"""Samples that are whole objects."""

from __future__ import annotations

import copy
import hashlib
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import islice
from typing import Any, NamedTuple

from strongroom.client import Client
from strongroom.errors import ErasedError
from strongroom.index import opening
from strongroom.index.kind import SUFFIX, Entry, Folder, Identity, Kind, Listed
from strongroom.index.lookup import Index
from strongroom.index.opening import as_folder, stored_index
from strongroom.index.other_files import check_objects, is_data
from strongroom.index.patterns import WILDCARD, matching, start_of
from strongroom.index.pins import changed_file, earlier_files, earlier_index, spread
from strongroom.index.selection import is_pattern
from strongroom.names import Names
from strongroom.part import Part, Ranges
from strongroom.reads import Origin, Reads, run
from strongroom.shards import Shards
from strongroom.source import Samples, Source, Undecodable, short_digest

__all__ = ["Object", "ObjectKind", "Objects", "Samples", "Shards"]


class Object(NamedTuple):
    """An object as a sample."""

    key: str
    body: bytes


class Objects(Source[Object]):
    """Every object below a prefix is a sample, in the order of the keys.

    Without an index, the bucket is listed once, here. `keys` names the objects instead, if you know
    them already. `into` gives the memory for each body, as for `Client.get`.

    With `data_only`, the prefix is a folder, and files such as `.DS_Store` and `_SUCCESS` are left
    out, as by all other sources.
    """

    _listed: tuple[str, bool] | None = None
    """Prefix or pattern, and whether an index may be used, unless the keys were named."""
    _data_only = False

    def __init__(
        self,
        bucket: str,
        prefix: str | Sequence[str] = "",
        *,
        keys: Iterable[str] | None = None,
        client: Client | None = None,
        into: Any = None,
        index: bool = True,
        data_only: bool = False,
    ) -> None:
        self._data_only = data_only
        self._origin = Origin(bucket, client, into)
        self.bucket, self.client = bucket, self._origin.client
        self._index: Index | None = None
        if keys is None and isinstance(prefix, str):
            self._listed = prefix, index
            self._list(prefix, index)
        else:
            self.keys = Names(prefix if keys is None else keys)
        if self._index is None and not self.keys:
            raise FileNotFoundError(f"s3://{bucket}/{prefix} has no objects")

    def _list(self, prefix: str, use_stored: bool) -> None:
        origin = self._origin.plain()
        is_prefix = not is_pattern(origin, prefix)
        start = prefix if is_prefix else start_of(prefix, is_earlier=self._is_earlier)
        if is_prefix and self._data_only:
            start = as_folder(start)
        kind, folder = ObjectKind(start, data_only=self._data_only), Folder(origin, start)
        self._index, listing = stored_index(kind, folder, use_stored=use_stored and is_prefix)
        if self._index is not None:
            listing = iter([*islice(listing, opening.PAGE), Listed(self._index.head.last, "", 1)])
        keys: Iterable[str] = (start + each.name for each in listing if kind.is_shard(each))
        if not is_prefix:
            found = matching(prefix, keys, origin.address(prefix), is_earlier=self._is_earlier)
            keys = (key for key, _ in found)
        if self._index is None:
            keys = self.keys = Names(keys)
        if not self._data_only:
            check_objects(folder, keys, is_prefix=is_prefix)

    @property
    def address(self) -> str:
        return self._origin.address(self._listed[0]) if self._listed else ""

    def pin(self) -> Any:
        word = "" if self._index is None else self._index.word
        return [len(self), word, short_digest(self.fingerprint)]

    def pinned(self, pin: Any) -> Objects | None:
        count, word, identity = pin if len(pin) == 3 else (0, "", "")
        found = self._among(self.reopened() if count > len(self) else self, count, word, identity)
        return found or self._among(self._as_earlier(), count, word, identity)

    def _as_earlier(self) -> Objects | None:
        if not (self._listed and WILDCARD.search(self._listed[0])):
            return None
        earlier = copy.copy(self)
        earlier._is_earlier = True
        return earlier.reopened()

    @staticmethod
    def _among(now: Objects | None, count: int, word: str, identity: str) -> Objects | None:
        if now is None or not 0 < count <= len(now):
            return None
        if now._index is not None and word:
            index = earlier_index(now._index, count, word)
            found: Iterable[Objects] = () if index is None else [now._with(index, ())]
        else:
            all_keys = earlier_files(Folder(now._origin, ""), list(now.keys), count, str)
            found = (now._with(None, keys) for keys in all_keys)
        return next((each for each in found if short_digest(each.fingerprint) == identity), None)

    def reopened(self) -> Objects | None:
        if self._listed is None:
            return None
        other = self._with(None, ())
        del other.keys
        other._list(*self._listed)
        return other

    def files(self) -> Iterator[tuple[str, int]]:
        """The keys of a list count in full: their last parts may all be the same."""
        index, named = self._index, self._listed[0] if self._listed else ""
        folder, start = as_folder(named), start_of(named)
        start = start[: start.rfind("/") + 1]
        for key in self.keys if index is None else map(index.key, index.entries()):
            yield key.removeprefix(folder if key.startswith(folder) else start), 1

    def file_marks(self, count: int | None) -> Iterable[str]:
        """Addresses, because small objects of different data sets may have the same bytes."""
        index = self._index
        if index is None:
            numbers = range(len(self)) if count is None else spread(len(self), count)
            return map(self._origin.address, map(self.keys.__getitem__, numbers))
        places = [] if count is None else run(index.locate(spread(len(self), count)))
        entries = index.entries() if count is None else (entry for entry, _ in places)
        return map(self._origin.address, map(index.key, entries))

    def as_indexed(self) -> Objects:
        stored = None if self._index is None else self._index.extends
        return self if stored is None else self._with(stored, ())

    def added_since(self, earlier: Source[Object]) -> Part:
        assert isinstance(earlier, Objects)
        keys, added = iter(earlier.keys), []
        awaited = next(keys, None)
        for at, key in enumerate(self.keys):
            if key == awaited:
                awaited = next(keys, None)
            else:
                added.append(range(at, at + 1))
        if awaited is not None:
            raise changed_file(self._origin.address(awaited))
        return Ranges(added)

    def _with(self, index: Index | None, keys: Iterable[str]) -> Objects:
        other = copy.copy(self)
        for cached in ("keys", "fingerprint"):
            vars(other).pop(cached, None)
        other._index = index
        if index is None:
            other.keys = Names(keys)
        return other

    @cached_property
    def keys(self) -> Names:
        """All keys. With an index, this reads all of it."""
        assert self._index is not None
        return Names(map(self._index.key, run(self._index.first_entries(len(self)))))

    def __len__(self) -> int:
        return len(self.keys if self._index is None else self._index)

    def versions(self) -> dict[str, str]:
        return self._origin.version()

    def reads(self, indices: Sequence[int]) -> Reads[list[Any]]:
        origin, index = self._origin, self._index
        if index is None:
            items = [origin.item(self.keys[each]) for each in indices]
        else:
            places = yield from index.locate(indices)
            items = [origin.item(index.key(entry), None, entry.etag) for entry, _ in places]
        bodies = yield from origin.read_unless_erased(items)
        return [
            Undecodable(body) if isinstance(body, ErasedError) else Object(item.key, body)
            for item, body in zip(items, bodies, strict=True)
        ]

    @cached_property
    def fingerprint(self) -> str:
        if self._index is not None:
            return self._index.head.fingerprint
        digest = hashlib.blake2b(self.keys.text, digest_size=16)
        digest.update(self.keys.ends)
        return digest.hexdigest()


class ObjectKind(Kind):
    name = "objects"
    description = "objects"
    suffixes = ()
    _data_only = False

    def __init__(self, prefix: str, *, data_only: bool = False) -> None:
        self._prefix, self._data_only = prefix, data_only
        if data_only:
            self.name = "data-objects"
        self._end = 0

    @cached_property
    def _ends(self) -> tempfile.SpooledTemporaryFile[bytes]:
        return tempfile.SpooledTemporaryFile(64 << 20)

    def is_shard(self, listed: Listed) -> bool:
        if self._data_only and not is_data(self._prefix.rpartition("/")[2] + listed.name):
            return False
        # Some programs make empty objects that stand for folders.
        is_folder = not listed.size and (self._prefix + listed.name).endswith("/")
        return not is_folder and not listed.name.endswith(SUFFIX)

    def identify(self, identity: Identity, entry: Entry, summary: bytes) -> None:
        """The same fingerprint as without an index: of all keys, and then of where they end."""
        key = (self._prefix + entry.name).encode()
        identity.samples.update(key)
        self._end += len(key)
        self._ends.write(self._end.to_bytes(8, "little"))

    def fingerprint(self, identity: Identity) -> str:
        with self._ends as ends:
            ends.seek(0)
            while piece := ends.read(1 << 20):
                identity.samples.update(piece)
        return identity.samples.hexdigest()
