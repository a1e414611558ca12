"""The two parts of a source that is split for training and validation.

Each file is split by itself. Up to release 0.5, the source was split as a whole, and the state of
such a run changes both parts back to that (`earlier.split_files`).
"""

from __future__ import annotations

import copy
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple, TypeVar

from strongroom.earlier.split_files import SplitFiles
from strongroom.earlier.states import with_files
from strongroom.errors import ChangedDataError
from strongroom.guard import Guard
from strongroom.part import Part, Ranges, whole
from strongroom.reads import Reads
from strongroom.sides import (
    Remaining,
    Within,
    _Side,  # noqa: F401 - in pickles
    digest_of,
    even_sides,
    sides_by_file,
)
from strongroom.source import (
    Order,
    Ordering,
    Source,
    Undecodable,
    changed_splits,
    reads_of,
    sample_bytes_of,
)

S = TypeVar("S")

BY_FILE = "by file"
"""With the digest of the files' names, it ends the fingerprint and the pin."""


class Rule(NamedTuple):
    validation: float | int
    seed: int
    by_file: bool

    @property
    def is_count(self) -> bool:
        return isinstance(self.validation, int)

    def parts(self, given: Source[S]) -> tuple[Subset[S], Subset[S]]:
        source = given.within_files() if self.by_file else given
        removed = source.removed() if self.by_file else {}

        def files() -> Iterator[tuple[str, int]]:
            """With the rows that were removed, so that the others keep their sides."""
            for file, (name, count) in enumerate(source.files()):
                yield name, count + len(removed.get(file, ()))

        if self.by_file and not self.is_count:
            training, held = sides_by_file(files(), self.validation, self.seed)
        else:
            length = len(source) + sum(map(len, removed.values()))
            training, held = even_sides(length, self.validation, self.seed)
        way = BY_FILE + digest_of(held)
        if removed:
            training, held = (Remaining(side, files(), removed) for side in (training, held))
        parts = (
            Subset(given, source, self, training, False),
            Subset(given, source, self, held, True),
        )
        for part in parts:
            part._way = way
        return parts


def split(source: Source[S], rule: Rule) -> tuple[Subset[S], Subset[S]]:
    parts, refusal = _filled_parts(source, rule), _refusal(source, rule)
    if parts is None:
        too_few = (
            f"validation={rule.validation!r} of {len(source)} samples: it is a share below 1, or a "
            "number of samples, and each part needs at least one"
        )
        # An earlier release may have found samples for both. Only its state lets them be read.
        parts, refusal = _filled_parts(source, rule._replace(by_file=False)), refusal or too_few
        parts = parts or _parts_for_a_state(source, rule)
        if parts is None:
            raise ValueError(too_few)
    for part in parts:
        part._by_file, part._is_settled, part._refusal = rule.by_file, False, refusal
    return parts


def _filled_parts(source: Source[S], rule: Rule) -> tuple[Subset[S], Subset[S]] | None:
    limit = len(source.within_files() if rule.by_file else source) if rule.is_count else 1
    return parts if 0 < rule.validation < limit and all(parts := rule.parts(source)) else None


def _parts_for_a_state(source: Source[S], rule: Rule) -> tuple[Subset[S], Subset[S]] | None:
    """Placeholders, if the source had enough samples by the patterns of release 0.4."""
    earlier, rule = source._as_earlier(), rule._replace(by_file=False)
    if earlier is None or _filled_parts(earlier, rule) is None:
        return None
    part = whole(len(source))
    return Subset(source, source, rule, part, False), Subset(source, source, rule, part, True)


def _refusal(source: Source[Any], rule: Rule) -> str | None:
    """It waits for the first read, since the state of an earlier release may still come."""
    if not rule.by_file and source.removed():
        return (
            f"rows were removed from {source.address}, so by_file=False would give validation "
            "samples of training. Evaluate the run on the data set version that it has read"
        )
    if not rule.by_file:
        return None
    if rule.is_count and not (re.match(r"s3://[^/]+--v\d+/", source.address) or source.versions()):
        return (
            f"{source.address or 'the source'} is split by a number of samples, so a further file "
            "would give validation samples of training. Split it by a share, such as 0.01, or read "
            "a data set version"
        )
    if 2 * len(source.within_files()) < len(source):
        return (
            f"the files of {source.address} are so short that a split would leave out most tokens: "
            "its windows stay within a file. Join the files, or name other files for validation"
        )
    return None


class Subset(Source[S]):
    # These also stand for what the pickles of earlier releases lack.
    _given: Source[S] | None = None
    """The source as it was split."""
    _by_file = False
    _way = BY_FILE
    _is_settled = True
    """No state of another part changes it any more."""
    _refusal: str | None = None

    def __init__(self, given: Source[S], source: Source[S], rule: Rule, part: Part, is_held: bool):
        self._given, self._source, self._part, self._is_held = given, source, part, is_held
        self._validation, self._seed, self._by_file = rule
        self.follows_readers = source.follows_readers
        name = f"{type(given).__name__} {given.address or given.fingerprint}"
        self._splits = given._splits or [SplitFiles(f"{name} {rule.validation} {rule.seed}")]

    def __len__(self) -> int:
        return len(self._side)

    @property
    def address(self) -> str:
        return f"{self._whole.address} ({'validation' if self._is_held else 'training'})"

    @property
    def fingerprint(self) -> str:
        rule = f"{self._validation}/{self._seed}/{self._is_held:d}"
        return f"{self._whole.fingerprint}/split/{rule}" + f"/{self._way}" * self._rule.by_file

    @property
    def sample_bytes(self) -> int | None:
        return sample_bytes_of([self._whole])

    @property
    def contents(self) -> str:
        return self._whole.contents

    def versions(self) -> dict[str, str]:
        return self._whole.versions()

    @property
    def _guard(self) -> Guard | None:
        """With its own samples, each part compares all of the folder with the index."""
        return self._whole._guard

    def reads(self, indices: Sequence[int]) -> Reads[list[S | Undecodable]]:
        if refusal := self._current()._refusal:
            raise ValueError(refusal)
        for files in self._splits:
            files.note_read(self._is_held)
        side = self._side
        return reads_of(self._whole, [side[each] for each in indices])

    def name_of(self, index: Any) -> str:
        return self._whole.name_of(self._side[index])

    def files(self) -> Iterator[tuple[str, int]]:
        """With other names, or a second split would draw the same turns as the first."""
        side, end, before = self._side, 0, 0
        for name, count in self._whole.files():
            end += count
            earlier, before = before, side.before(end)
            yield f"{name} part", before - earlier

    def removed(self) -> dict[int, list[int]]:
        side = self._side
        return side.removed if isinstance(side, Remaining) else {}

    def order(self, seed: int | None, epoch: int) -> Order:
        return self._whole.order_of_part(self._side, seed, epoch)

    def order_of_part(self, part: Part, seed: int | None, epoch: int) -> Order:
        return self._whole.order_of_part(Within(self._side, part), seed, epoch)

    def in_order(self, ordering: Ordering) -> Subset[S]:
        other = copy.copy(self._current())
        other._source = self._whole.in_order(ordering)
        other._given = self._unsplit.in_order(ordering)
        return other

    def poor_order(self, ordering: Ordering) -> str | None:
        return self._whole.poor_order(ordering)

    def pin(self) -> Any:
        pin, rule = self._unsplit.pin(), self._rule
        return pin and [pin, rule.validation, rule.seed, self._is_held, *[self._way] * rule.by_file]

    def pinned(self, pin: Any) -> Subset[S] | None:
        by_file = len(pin) > 4
        is_same = tuple(pin[1:4]) == (self._validation, self._seed, self._is_held)
        if not is_same or (by_file and not self._rule.by_file):
            return None
        run = self._unsplit.pinned(pin[0])
        if run is not None and not by_file:
            self._split_as_a_whole(run)
        found = self._of(run, by_file=by_file)
        if found is not None and by_file and found._way != pin[4]:
            raise ChangedDataError(
                f"{self._unsplit.address or 'the list of keys'} has the files of the run, but "
                "validation would get samples of training: a split depends on their keys below "
                "the folder that is named. Name the same folder or list as the run did"
            )
        return found

    def unpinned(self, is_recorded: Callable[[Source[S]], bool]) -> Subset[S] | None:
        given = self._unsplit
        run = (given.unpinned(lambda _: True) if isinstance(given, Subset) else None) or given
        found = self._rule._replace(by_file=False).parts(run)[self._is_held]
        if not is_recorded(found):
            return None
        if not isinstance(given, Subset):
            self._split_as_a_whole(run)
        return found

    def file_marks(self, count: int | None) -> Iterable[str]:
        """Validation shares the files with training, but no samples."""
        return () if self._is_held else self._whole.file_marks(count)

    def reopened(self) -> Subset[S] | None:
        more = self._of(self._unsplit.reopened(), by_file=self._rule.by_file)
        is_alone = self._whole._is_earlier and not all(it.are_earlier for it in self._splits)
        if is_alone and more and len(more) != len(self):
            raise ChangedDataError(
                f"{self.address} has the files of release 0.4, and its other part does not, so it "
                "takes no further files. Load the state before you read from the split"
            )
        return more

    def added_since(self, earlier: Source[S]) -> Ranges:
        assert isinstance(earlier, Subset)
        added = self._whole.added_since(earlier._whole)
        assert isinstance(added, Ranges)
        side = self._side
        return Ranges(range(side.before(it.start), side.before(it.stop)) for it in added.ranges)

    def _of(self, source: Source[S] | None, *, by_file: bool) -> Subset[S] | None:
        """The same part of more or fewer files. The other part may still have the present ones."""
        if source is None:
            return None
        rule, now = self._rule._replace(by_file=by_file), self._unsplit
        is_even = rule.is_count or not by_file
        if is_even and len(source) != len(now) and not self._has_same_sides(source, now):
            raise ChangedDataError(
                f"files were added to {source.address}, and validation would get samples of "
                "training, because the run has split it as a whole. Name only the run's files, by "
                "their data set version, a pattern or a list"
            )
        part = rule.parts(source)[self._is_held]
        part._refusal = self._refusal if by_file else None
        return part

    def _split_as_a_whole(self, run: Source[S]) -> None:
        """Changes all parts of this split over, for the state of an earlier release."""
        given, rule = self._unsplit, self._rule
        # The pickles of earlier releases may share nothing. They are split as a whole already.
        if isinstance(given, Subset) or not self._splits:
            return
        [files] = self._splits
        if files.may_change(self._is_held):
            now = run.reopened() if run._is_earlier else given
            files.change((now if now and self._has_same_sides(run, now) else run).pin())
            return
        is_even = not rule.by_file or (rule.is_count and self._whole is given)
        if not (is_even and self._has_same_sides(run, given)):
            raise ChangedDataError(
                f"an earlier release has split {run.address} in another way when this run began, "
                "and the program has already read from the split, so validation may have samples "
                "of training. Load the state first, or pass by_file=False to split(), and name the "
                "run's files by a list of keys"
            )

    def _has_same_sides(self, one: Source[S], other: Source[S]) -> bool:
        """If they are split as a whole."""
        fewer, more = sorted((one, other), key=len)
        if len(fewer) == len(more):
            return bool(fewer.fingerprint == more.fingerprint)
        try:
            return not self._rule.is_count and more.added_since(fewer)[0] >= len(fewer)
        except ChangedDataError:
            return False

    @property
    def _rule(self) -> Rule:
        return Rule(self._validation, self._seed, self._current()._by_file)

    @property
    def _unsplit(self) -> Source[S]:
        return self._current()._given or self._source

    @property
    def _whole(self) -> Source[S]:
        return self._current()._source

    @property
    def _side(self) -> Part:
        return self._current()._part

    def _current(self) -> Subset[S]:
        """Follows the part that has loaded the state of an earlier release."""
        if not self._is_settled and changed_splits(self):
            source = self._given or self._source
            if (pin := self._splits[0].pin()) and not isinstance(source, Subset):
                source = with_files(source, pin)
            self._given = self._source = source
            self._part = even_sides(len(source), self._validation, self._seed)[self._is_held]
            self.follows_readers = source.follows_readers
            self._by_file, self._refusal, self._is_settled = False, None, True
        return self
