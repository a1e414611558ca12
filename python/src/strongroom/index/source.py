"""What the sources that have one index share."""

from __future__ import annotations

import copy
from collections.abc import Iterable, Iterator
from typing import Any, TypeVar

from strongroom.guard import Guard, after_reopening, has_refusal
from strongroom.index.lookup import Index
from strongroom.index.opening import (
    index_by_earlier_rules,
    refusal_by_names,
    reopen_index,
    survey_of,
)
from strongroom.index.patterns import start_of
from strongroom.index.pins import added_units, earlier_index, marks_of
from strongroom.index.removed import Removed
from strongroom.part import Part, Ranges
from strongroom.source import Source, short_digest

S = TypeVar("S")


class IndexedSource(Source[S]):
    """By default, each unit of the index is a sample, and no setting changes their order."""

    _index: Index
    _loses_rows = False
    """Whether `remove-rows` rewrites its files."""

    def _prepare(self) -> None:
        """Sets all that follows from `_index`, such as caches. A copy may get another index."""

    def __len__(self) -> int:
        return len(self._index)

    @property
    def _guard(self) -> Guard | None:
        return self._index.guard

    def versions(self) -> dict[str, str]:
        return self._index.folder.origin.version()

    @property
    def fingerprint(self) -> str:
        return self._index.head.fingerprint

    @property
    def contents(self) -> str:
        return self._index.head.contents

    @property
    def address(self) -> str:
        named = self._index.named
        return self._index.folder.origin.address(" ".join(named) or self._index.folder.prefix)

    def pin(self) -> Any:
        return [self._index.head.shards, self._index.word, short_digest(self._order_identity())]

    def pinned(self, pin: Any) -> IndexedSource[S] | None:
        if len(pin) != 3:
            return None
        # Another process may have seen more files.
        index = reopen_index(self._index) if pin[0] > self._index.head.shards else self._index
        found = self._among(index, *pin)
        if found is None and (earlier := self._as_earlier()):
            return earlier._among(earlier._index, *pin)
        return found

    def _among(self, index: Index, shards: int, word: str, order: str) -> IndexedSource[S] | None:
        if (found := earlier_index(index, shards, word)) is None:
            return None
        source = self._with_index(found)
        source._was_refused |= has_refusal(index.guard)
        if found is not self._index:
            found.guard = None
        return source if source and short_digest(source._order_identity()) == order else None

    def _as_earlier(self) -> IndexedSource[S] | None:
        if (index := index_by_earlier_rules(self._index)) is None:
            return None
        index.guard = None
        earlier = self._with_index(index)
        earlier._is_earlier = True
        return earlier

    def reopened(self) -> IndexedSource[S] | None:
        old, new = self._index, reopen_index(self._index)
        had_reason = self._is_earlier or bool(survey_of(old).refusal(old.folder))
        if self._was_refused and not had_reason:
            # The reason may be in the pattern or beside the files, but not in the added files.
            had_reason = bool(refusal_by_names(old)) or not refusal_by_names(new)
        new.guard = after_reopening(old.guard, new.guard, had_reason=had_reason)
        source = self._with_index(new)
        source._was_refused |= has_refusal(old.guard)
        return source

    def files(self) -> Iterator[tuple[str, int]]:
        """In a list, each key or pattern names a folder of its own, so that no other one counts."""
        index = self._index
        starts = (start_of(it.removeprefix(index.folder.origin.address(""))) for it in index.named)
        folders = {start[: start.rfind("/") + 1] for start in starts} or {index.folder.prefix}
        for entry in index.entries():
            key = index.key(entry)
            end = key.rfind("/") + 1
            while end > len(index.folder.prefix) and key[:end] not in folders:
                end = key.rfind("/", 0, end - 1) + 1
            yield key[end:], self._samples_in(entry.units)

    def removed(self) -> dict[int, list[int]]:
        if not self._loses_rows:
            return {}
        index = self._index
        removed = Removed(index.folder.origin, map(index.key, index.entries()))
        entries = index.entries() if removed.records else ()
        found = (removed.positions(index.key(entry), entry.units) for entry in entries)
        return {file: positions for file, positions in enumerate(found) if positions}

    def file_marks(self, count: int | None) -> Iterable[str]:
        return marks_of(self._index, count)

    def as_indexed(self) -> IndexedSource[S]:
        stored = self._index.extends
        return self if stored is None else self._with_index(stored)

    def added_since(self, earlier: Source[S]) -> Part:
        assert isinstance(earlier, IndexedSource)
        # A sample of several units may lie across the borders of the added files. Counting as if
        # they all followed the earlier ones gives exactly as many samples as were added.
        ranges, units, end = [], len(self._index), len(self)
        for added in reversed(added_units(self._index, earlier._index)):
            count = self._samples_in(units) - self._samples_in(units - len(added))
            units -= len(added)
            end = min(
                end,
                max(self._samples_in(added.stop), self._samples_in(units) - len(earlier) + count),
            )
            ranges.append(range(end - count, end))
            end -= count
        return Ranges(reversed(ranges))

    def _samples_in(self, units: int) -> int:
        """How many samples so many units make."""
        return units

    def _order_identity(self) -> str:
        """What decides the order beside the ETags of the files. Entries alone must give it."""
        return self.fingerprint

    def _with_index(self, index: Index) -> IndexedSource[S]:
        other = copy.copy(self)
        other._index = index
        other._prepare()
        return other
