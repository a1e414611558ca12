"""Samples that are whole objects."""

from __future__ import annotations

import copy
import hashlib
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from os.path import commonprefix
from typing import Any, NamedTuple

from strongroom.client import Client
from strongroom.earlier.patterns import RULES_OF_0_4, RULES_OF_0_5
from strongroom.errors import ErasedError
from strongroom.guard import Guard, after_reopening, has_refusal
from strongroom.index import opening
from strongroom.index.build import of_entries
from strongroom.index.kind import SUFFIX, Entry, Folder, Identity, Kind, Listed
from strongroom.index.lookup import Index
from strongroom.index.opening import as_folder, guard_of, stored_index, survey_of
from strongroom.index.other_files import is_data
from strongroom.index.patterns import WILDCARD, Rules, start_of
from strongroom.index.pins import changed_file, earlier_files, earlier_index, spread
from strongroom.index.selection import is_pattern
from strongroom.index.survey import Survey, names_held_out
from strongroom.inputs.record import is_record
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
    """Every file of a folder is a sample, in the order of the keys. Files such as `.DS_Store` and
    `_SUCCESS` are left out, as by all other sources.

    Without an index, the folder is listed once, here. `keys` names the objects instead, if you know
    them already. `into` gives the memory for each body, as for `Client.get`.

    `data_only=False` reads every key that begins with the prefix, as releases up to 0.5 did. A
    loaded state of such a run does that by itself.
    """

    _listed: tuple[str, bool] | None = None
    """Prefix or pattern, and whether an index may be used, unless the keys were named."""
    _data_only = False
    _has_shell_patterns = False
    """With `_is_earlier`: the run has begun with release 0.5."""
    _guard: Guard | None = None

    def __init__(
        self,
        bucket: str,
        prefix: str | Sequence[str] = "",
        *,
        keys: Iterable[str] | None = None,
        client: Client | None = None,
        into: Any = None,
        index: bool = True,
        data_only: bool = True,
    ) -> None:
        self._data_only = data_only
        self._origin = Origin(bucket, client, into)
        self.bucket, self.client = bucket, self._origin.client
        self._index: Index | None = None
        if keys is None and isinstance(prefix, str):
            self._listed = prefix, index
            self._list(prefix, index, Rules())
            if not len(self):
                self._list_for_a_state(prefix, index)
        else:
            self.keys = Names(prefix if keys is None else keys)
        if self._index is None and not self.keys:
            raise FileNotFoundError(f"s3://{bucket}/{prefix} has no objects")

    def _list(self, prefix: str, use_stored: bool, rules: Rules) -> None:
        origin = self._origin.plain()
        is_prefix = not is_pattern(origin, prefix)
        start = prefix if is_prefix else rules.start_of(prefix)
        if is_prefix and self._data_only:
            start = as_folder(start)
        kind, folder = ObjectKind(start, data_only=self._data_only), Folder(origin, start)
        stored = stored_index(kind, folder, use_stored=use_stored and is_prefix)
        parent = Folder(origin, start[: start.rfind("/") + 1])
        refusals: list[str] = []
        if stored.index is None:
            keys = (start + each.name for each in stored.listing if kind.is_shard(each))
            if not is_prefix:
                found = rules.matching(prefix, keys, origin.address(prefix), refusals)
                keys = (key for key, _ in found)
            survey = Survey(kind)
            self._index, self.keys = None, Names(_surveyed(keys, survey, parent))
        else:
            self._index = _without_others(kind, stored.index)
            survey = survey_of(self._index)
        is_named = not is_prefix and names_held_out(prefix[len(parent.prefix) :])
        allows_splits = is_named or not self._data_only
        refusal = stored.stale or survey.refusal(parent, allows_splits=allows_splits)
        self._guard = guard_of(kind, folder, refusal or "".join(refusals[:1]), stored.comparison)

    def _list_for_a_state(self, prefix: str, use_stored: bool) -> None:
        """It names no data, but a run of an earlier release may have read keys by it."""
        self._data_only = False
        del self.keys
        self._list(prefix, use_stored, RULES_OF_0_5)
        origin = self._origin
        if self._index is None and self.keys[:1] == [prefix] and not prefix.endswith("/"):
            self._data_only, self.keys, self._guard = True, Names([prefix]), None
        elif len(self):
            advice = "Name a folder with data, a pattern such as 'train*', or a list of keys"
            refusal = f"{origin.address(prefix)} names no folder or pattern with data. {advice}"
            self._guard = guard_of(ObjectKind(prefix), Folder(origin, prefix), refusal)

    @property
    def address(self) -> str:
        return self._origin.address(self._listed[0]) if self._listed else ""

    def pin(self) -> Any:
        word = "" if self._index is None else self._index.word
        return [len(self), word, short_digest(self.fingerprint)]

    def pinned(self, pin: Any) -> Objects | None:
        count, word, identity = pin if len(pin) == 3 else (0, "", "")
        found = self._among(
            self._listed_again() if count > len(self) else self, count, word, identity
        )
        found = found or self._among(self._with_every_key(), count, word, identity)
        if not found and self._listed and WILDCARD.search(self._listed[0]):
            return self._among(self._as_earlier(), count, word, identity)
        return found

    def _as_earlier(self) -> Objects | None:
        return self._with_every_key(has_shell_patterns=False)

    def _with_every_key(self, *, has_shell_patterns: bool = True) -> Objects | None:
        """As release 0.5 has selected them, or with the patterns of 0.4."""
        earlier = copy.copy(self)
        earlier._is_earlier, earlier._has_shell_patterns = True, has_shell_patterns
        earlier._data_only = False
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
        is_checked = self._guard is not None and self._guard.compares
        if self._data_only and self._index and not (self._index.kind.earlier() or is_checked):
            # A state has chosen a catalog with every key.
            return self._with_every_key()
        other = self._listed_again()
        if other is not None and self._is_earlier:
            other._guard = None
        elif other is not None:
            had_reason = has_refusal(other._guard) and (
                self._has_both_splits() or (self._was_refused and not other._has_both_splits())
            )
            other._guard = after_reopening(self._guard, other._guard, had_reason=had_reason)
        return other

    def _listed_again(self) -> Objects | None:
        if self._listed is None:
            return None
        other = self._with(None, ())
        del other.keys
        rules = Rules() if self._data_only else RULES_OF_0_5
        if self._is_earlier and not self._has_shell_patterns:
            rules = RULES_OF_0_4
        other._list(*self._listed, rules)
        # A prefix that is no folder may be the key of a file.
        return other if len(other) else None

    def _has_both_splits(self) -> bool:
        if self._index is not None:
            return bool(survey_of(self._index).telling_names)
        skipped = commonprefix([self.keys[0], self.keys[-1]]).rfind("/") + 1
        return bool(Survey(ObjectKind(""), (key[skipped:] for key in self.keys)).telling_names)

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
        other._index, other._guard = index, None
        other._was_refused |= has_refusal(self._guard)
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
            if self._data_only and self._guard and self._guard.compares:
                _check_data(index, (entry for entry, _ in places))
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


def _surveyed(keys: Iterable[str], survey: Survey, folder: Folder) -> Iterator[str]:
    for key in keys:
        survey.add(key[len(folder.prefix) :])
        yield key


def _without_others(kind: Kind, index: Index) -> Index:
    """A catalog of earlier releases has every object. A large one is checked while it is read."""
    if index.kind.name == kind.name or index.head.shards > opening.MOST_COMPARED:
        return index
    entries = (entry for entry in index.entries() if is_data(entry.name))
    return Index(kind, index.folder, of_entries(kind, index.folder, entries), {})


def _check_data(index: Index, entries: Iterable[Entry]) -> None:
    for entry in entries if index.kind.earlier() is None else ():
        if not is_data(entry.name):
            raise index.stale(f"{index.folder.address(entry.name)} is in the index, and is no data")


class ObjectKind(Kind):
    name = "objects"
    description = "objects"
    suffixes = ()
    _data_only = False

    def __init__(self, prefix: str, *, data_only: bool = True) -> None:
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
        is_own = listed.name.endswith(SUFFIX) or is_record(self._prefix + listed.name)
        return not (is_folder or is_own)

    def earlier(self) -> Kind | None:
        return ObjectKind(self._prefix, data_only=False) if self._data_only else None

    def options(self) -> str:
        return "--kind objects"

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
