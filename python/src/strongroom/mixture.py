"""Several data sets as one, each with its share of the samples.

`recipe` says which member a draw belongs to. A member is a source; in order 2, a source that is
named several times is one member. `course` carries the members' progress across changes.
"""

from __future__ import annotations

import copy
import hashlib
import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fractions import Fraction
from functools import cache, cached_property, lru_cache
from typing import Any, NoReturn, TypeAlias

from strongroom.reads import Reads
from strongroom.recipe import Recipe, Stage, Tree
from strongroom.source import (
    Draw,
    Order,
    Ordering,
    Samples,
    Source,
    Undecodable,
    address_of,
    changed_splits,
    contents_of,
    in_order,
    name_of,
    order_of,
    poor_order_of,
    reads_of_draws,
    sample_bytes_of,
    splits_of,
    versions_of,
)

Weight: TypeAlias = float | Fraction


class Mixture(Source[Any]):
    """`Mixture([(web, 3), (code, 1)])` has three samples of `web` for each one of `code`.

    A weight may be a schedule: `{0: 3, 1_000_000: 1}` is 3 at first, and 1 once the run has drawn a
    million samples. With `allow_changes`, a run may resume with other weights and sources.
    With `allow_repeats`, too, a source may join that has the files of one that has left.

    An epoch has `length` samples: by default, as many as the sources together. A source repeats
    no sample before it has given all others, and goes on in the next epoch where it stopped.
    So a reader of only one epoch, such as an index, is refused unless that epoch has every sample.
    With `numbered`, a sample is a pair: the number of its source, and the source's sample.

    Changes apply from the loaded position on. If the epoch is now shorter than that, the next epoch
    begins. A source that has moved and also has new files is recognised only if its folder has the
    same name.
    """

    _changed_splits = 0
    _may_be_indexed = False

    def __init__(
        self,
        sources: Iterable[tuple[Samples[Any], Weight | Mapping[int, Weight]]],
        *,
        length: int | None = None,
        numbered: bool = False,
        allow_changes: bool = False,
        allow_repeats: bool = False,
    ) -> None:
        pairs = list(sources)
        if not all(isinstance(pair, tuple | list) and len(pair) == 2 for pair in pairs):
            raise TypeError("a mixture takes pairs, such as Mixture([(web, 3), (code, 1)])")
        self._stages = _stages([weight for _, weight in pairs])
        self.weights = self._stages[0].weights
        self.numbered, self.allow_changes = numbered, allow_changes
        if allow_repeats and not allow_changes:
            raise ValueError("allow_repeats needs allow_changes=True")
        self.allow_repeats, self._given_length = allow_repeats, length
        self._arrange([source for source, _ in pairs], version=1)

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        if "recipe" not in state:
            # An earlier release has pickled it.
            self._stages, self._given_length = [Stage(0, self.weights)], state["_length"]
            self.allow_changes = self.allow_repeats = False
            self._arrange(self.sources, version=1)

    def __len__(self) -> int:
        return self._current().recipe.length

    @property
    def address(self) -> str:
        return "a mixture"

    @property
    def fingerprint(self) -> str:
        return self._current()._fingerprint

    @cached_property
    def _fingerprint(self) -> str:
        sources = [str(source.fingerprint) for source in self.sources]
        later = [list(stage) for stage in self._stages[1:]]
        return _digest(["mixture 1", len(self), self.weights, self._lengths, sources, *later])

    @property
    def sample_bytes(self) -> int | None:
        return sample_bytes_of(self.sources)

    @property
    def contents(self) -> str:
        return self._current()._contents

    @cached_property
    def _contents(self) -> str:
        words = list(filter(None, map(contents_of, self.sources)))
        return " ".join(_digest([each[at] for each in words]) for at in (0, -1) if words)

    def versions(self) -> dict[str, str]:
        return {name: it for source in self.sources for name, it in versions_of(source).items()}

    def split(self, validation: float | int, seed: int = 0, *, by_file: bool = True) -> NoReturn:
        raise TypeError("a mixture repeats samples: split each source, and mix the parts")

    def in_order(self, ordering: Ordering) -> Mixture:
        if ordering.version == self._version:
            return self
        # A process gets no fixed share of a source, so the readers mean nothing to it.
        sources = [in_order(source, Ordering(ordering.version)) for source in self.sources]
        other = copy.copy(self)
        other._arrange(
            sources, ordering.version, None if ordering.version == 1 else _members(self.sources)
        )
        return other

    def with_sources(self, sources: list[Samples[Any]]) -> Mixture:
        """The same members with other files, at the beginning of a run."""
        other = copy.copy(self)
        other._arrange(sources, self._version, self.members)
        return other

    def check_sources(self) -> None:
        """Refuses files that two members would read, each without regard to the other."""
        seen: set[object] = set()
        for source in self._leaves():
            # The same files may have two addresses, such as a folder and a pattern.
            files = next(iter(contents_of(source)), "") or address_of(source)
            if (same := (files, source.fingerprint) if files else id(source)) in seen:
                raise ValueError(
                    f"{address_of(source) or 'a source'} is named twice in the mixture, and would "
                    "repeat samples early: name it once, with the sum of its shares"
                )
            seen.add(same)

    def check_one_epoch(self, seed: int | None, cause: str, remedy: str) -> None:
        """Refuses a reader that never gets to a later epoch, if it would miss samples."""
        # A run that has resumed with the split of an earlier release keeps its evaluation, too.
        if not changed_splits(self) and (missed := self._missed(seed, len(self))):
            raise ValueError(
                f"{cause}, and an epoch of this mixture has only {missed}. {remedy}. For every "
                "sample exactly once, as in an evaluation, give each source its len() as its "
                "weight, and no length=. To keep the weights, pass a length= that reaches all"
            )

    def check_indexing(self) -> None:
        if not self._current()._may_be_indexed:
            cause = "a MapDataset or an index reaches only the first epoch"
            self.check_one_epoch(None, cause, "Train with a StreamingDataset")
            self._may_be_indexed = True

    def check_dropping(self, step: int) -> None:
        """Refuses `drop_last` if short epochs would lose samples again and again in one pass."""
        if len(self) % step and len(self) < self._natural_length():
            raise ValueError(
                f"drop_last would skip {len(self) % step} of every {len(self)} samples of the "
                f"mixture: make its length= a multiple of {step}, which a step takes, or remove "
                "drop_last"
            )

    def poor_order(self, ordering: Ordering) -> str | None:
        if ordering.readers > 1 and any(
            isinstance(source, Source) and source.follows_readers for source in self.sources
        ):
            return (
                "in a mixture, each process reads all of a compressed source. "
                "Store it decompressed to read each byte once"
            )
        alone = Ordering(ordering.version, ordering.batch_size)
        return next(filter(None, (poor_order_of(source, alone) for source in self.sources)), None)

    def order(self, seed: int | None, epoch: int) -> Order:
        @lru_cache(2 * len(self.members))
        def order_of_pass(member: int, number: int) -> Order:
            source = self.sources[self.members[member][0]]
            return order_of(source, self._seed_of(member, seed), number)

        @cache
        def turns(member: int, stage: int) -> Tree:
            weights = [self._stages[stage].weights[each] for each in self.members[member]]
            return Tree(weights, None)

        def draw(position: int) -> Draw:
            member, before = draws(first + position)
            source, *others = self.members[member]
            number, within = divmod(before, self._lengths[source])
            if others:
                stage = sum(each.first <= abs(first + position) for each in self._stages) - 1
                source = self.members[member][turns(member, stage).place(before)[0]]
            return Draw(source, order_of_pass(member, number)(within))

        first = self._current().recipe.number(epoch, 0)
        draws = self.recipe.draws(self.seed_of_turns(seed))
        return draw

    def seed_of_turns(self, seed: int | None) -> int | None:
        """For the recipe."""
        return None if self._version == 1 else seed

    def name_of(self, index: int | Draw) -> str:
        source, sample = index if isinstance(index, Draw) else self.order(None, 0)(index)
        return f"{name_of(self.sources[source], sample)}, in source {source}"

    def reads(self, indices: Sequence[int | Draw]) -> Reads[list[Any]]:
        """A number stands for that position of the first epoch, without shuffling."""
        if not all(isinstance(each, Draw) for each in indices):
            self.check_indexing()
        plain, positions = cache(lambda: self.order(None, 0)), range(len(self))
        draws = [each if isinstance(each, Draw) else plain()(positions[each]) for each in indices]
        samples = yield from reads_of_draws(self.sources, draws)
        if not self.numbered:
            return samples
        return [
            sample if isinstance(sample, Undecodable) else (draw.source, sample)
            for draw, sample in zip(draws, samples, strict=True)
        ]

    def _seed_of(self, member: int, seed: int | None) -> int | None:
        """With one seed, sources of the same length would have the same order."""
        return None if seed is None else int(_digest([seed, self.slots[member]]), 16)

    def _missed(self, seed: int | None, draws: int) -> str | None:
        """Names a source that the first draws of a run do not exhaust."""
        recipe = Recipe(len(self), self.recipe.stages, [0] * len(self.members))
        for member, count in enumerate(recipe.counts(self.seed_of_turns(seed), draws)):
            number = self.members[member][0]
            source = self.sources[number]
            if not self._has_weight(self.members[member]):
                continue
            if isinstance(source, Mixture):
                if missed := source._missed(self._seed_of(member, seed), count):
                    return f"{missed} in source {number}"
            elif count < len(source):
                return f"{count} of the {len(source)} samples of source {number}"
        return None

    def _has_weight(self, member: list[int]) -> bool:
        return any(stage.weights[each] for stage in self._stages for each in member)

    def _natural_length(self) -> int:
        return sum(self._lengths[member[0]] for member in self.members if self._has_weight(member))

    def _leaves(self) -> Iterator[Samples[Any]]:
        """The sources that count their samples separately, also those of nested mixtures."""
        for member in _members(self.sources):
            if self._has_weight(member):
                source = self.sources[member[0]]
                yield from source._leaves() if isinstance(source, Mixture) else [source]

    def _current(self) -> Mixture:
        if self._changed_splits != changed_splits(self):
            self._arrange(self.sources, self._version, self.members)
        return self

    def _arrange(
        self, sources: list[Samples[Any]], version: int, members: list[list[int]] | None = None
    ) -> None:
        for cached in ("_fingerprint", "_contents"):
            vars(self).pop(cached, None)
        self.sources, self._version, self._may_be_indexed = sources, version, False
        self._splits = [files for source in sources for files in splits_of(source)]
        self._changed_splits = changed_splits(self)
        self._lengths = [len(source) for source in sources]
        apart = [[number] for number in range(len(sources))]
        self.members = members or apart
        """The numbers of each member's sources."""
        self.slots = [member[0] for member in self.members]
        """For each member, a number that decides its order. It keeps it through all changes."""
        self.former: list[dict[str, Any]] = []
        """What `course` has noted about the members that have left."""
        for number, samples in enumerate(self._lengths):
            if not samples and self._has_weight([number]):
                raise ValueError(f"source {number} of the mixture has a weight, but no samples")
        length = self._natural_length() if self._given_length is None else self._given_length
        if not isinstance(length, int) or length < 1:
            raise ValueError(f"length={length!r}: it is a whole number of samples, at least 1")
        stages = [
            Stage(first, [sum(weights[each] for each in member) for member in self.members])
            for first, weights in self._stages
        ]
        self.recipe = Recipe(length, stages, [0] * len(self.members))


def _members(sources: list[Samples[Any]]) -> list[list[int]]:
    same: dict[object, list[int]] = {}
    for number, source in enumerate(sources):
        is_named = (address := address_of(source)) and not isinstance(source, Mixture)
        same.setdefault((address, source.fingerprint) if is_named else id(source), []).append(
            number
        )
    return list(same.values())


def _stages(given: list[Weight | Mapping[int, Weight]]) -> list[Stage]:
    """A source has the weight 0 until its schedule begins."""
    schedules = [each if isinstance(each, Mapping) else {0: each} for each in given]
    firsts = {0}.union(*schedules)
    for first in firsts:
        if not isinstance(first, int) or first < 0:
            raise ValueError(f"a schedule has {first!r}: its keys are whole numbers of samples")
    weights: list[Weight] = [0] * len(given)
    stages = []
    for first in sorted(firsts):
        weights = [each.get(first, old) for each, old in zip(schedules, weights, strict=True)]
        stages.append(Stage(first, _whole_numbers(weights)))
    return stages


def _whole_numbers(weights: list[Weight]) -> list[int]:
    """The smallest whole numbers with these ratios. 0.1 counts as a tenth, as it is written."""
    for weight in weights:
        if not 0 <= weight < math.inf:
            raise ValueError(f"the weight {weight} is negative or not finite")
    if not any(weights):
        raise ValueError("a mixture needs a source with a weight above 0")
    exact = [Fraction(str(weight)) for weight in weights]
    scale = math.lcm(*(each.denominator for each in exact))
    whole = [int(each * scale) for each in exact]
    divisor = math.gcd(*whole)
    return [each // divisor for each in whole]


def _digest(values: list[Any]) -> str:
    return hashlib.blake2b(ascii(values).encode(), digest_size=16).hexdigest()
