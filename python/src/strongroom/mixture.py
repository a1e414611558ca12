"""Several data sets as one, each with a fixed share of the samples.

The draws of a run are numbered through all epochs. Which source a draw belongs to, and how many
draws that source has had before, is computed from the number alone. So a mixture has no state.

The sources are the leaves of a Huffman tree of their weights. Of its first n draws, a fork gives
its left branch the exact share, rounded. Each fork adds at most half a sample of error, and passes
on only a branch's share of the error above it. Weights grow towards the root at least like the
Fibonacci numbers, so a source is always less than two samples away from its share.

The order is part of the interface: a state that was saved by one release is resumed by later ones.
"""

from __future__ import annotations

import hashlib
import heapq
import math
from collections.abc import Iterable, Sequence
from fractions import Fraction
from functools import cached_property, lru_cache
from typing import Any, NamedTuple

from strongroom.reads import Reads, together
from strongroom.source import (
    Order,
    Samples,
    Source,
    Undecodable,
    contents_of,
    name_of,
    order_of,
    reads_of,
    versions_of,
)


class Draw(NamedTuple):
    source: int
    sample: Any
    """What the source takes to read it."""


class _Fork(NamedTuple):
    left_weight: int
    weight: int
    left: _Fork | int
    right: _Fork | int


class Mixture(Source[Any]):
    """`Mixture([(web, 3), (code, 1)])` has three samples of `web` for each one of `code`.

    An epoch has `length` samples: by default, as many as the sources together. A source repeats
    no sample before it has given all others, and goes on in the next epoch where it stopped.
    With `numbered`, a sample is a pair: the number of its source, and the source's sample.
    """

    def __init__(
        self,
        sources: Iterable[tuple[Samples[Any], float | Fraction]],
        *,
        length: int | None = None,
        numbered: bool = False,
    ) -> None:
        pairs = list(sources)
        if not all(isinstance(pair, tuple | list) and len(pair) == 2 for pair in pairs):
            raise TypeError("a mixture takes pairs, such as Mixture([(web, 3), (code, 1)])")
        self.sources = [source for source, _ in pairs]
        self.weights = _whole_numbers([weight for _, weight in pairs])
        self.numbered = numbered
        self._lengths = [len(source) for source in self.sources]
        used = [number for number, weight in enumerate(self.weights) if weight]
        for number in used:
            if not self._lengths[number]:
                raise ValueError(f"source {number} of the mixture has a weight, but no samples")
        self._length = sum(self._lengths[each] for each in used) if length is None else length
        if not isinstance(self._length, int) or self._length < 1:
            raise ValueError(f"length={length!r}: it is a whole number of samples, at least 1")
        self._tree = _tree(self.weights)

    def __len__(self) -> int:
        return self._length

    @cached_property
    def fingerprint(self) -> str:
        sources = [str(source.fingerprint) for source in self.sources]
        return _digest(["mixture 1", self._length, self.weights, self._lengths, sources])

    @cached_property
    def contents(self) -> str:
        words = list(filter(None, map(contents_of, self.sources)))
        return " ".join(_digest([each[at] for each in words]) for at in (0, -1) if words)

    def versions(self) -> dict[str, str]:
        return {name: it for source in self.sources for name, it in versions_of(source).items()}

    def order(self, seed: int | None, epoch: int) -> Order:
        @lru_cache(2 * len(self.sources))
        def order_of_pass(source: int, number: int) -> Order:
            # With one seed, sources of the same length would have the same order.
            own_seed = None if seed is None else int(_digest([seed, source]), 16)
            return order_of(self.sources[source], own_seed, number)

        def draw(position: int) -> Draw:
            source, before = _place(self._tree, first + position)
            number, position = divmod(before, self._lengths[source])
            return Draw(source, order_of_pass(source, number)(position))

        first = epoch * self._length
        return draw

    def name_of(self, index: int | Draw) -> str:
        source, sample = index if isinstance(index, Draw) else self.order(None, 0)(index)
        return f"{name_of(self.sources[source], sample)}, in source {source}"

    def reads(self, indices: Sequence[int | Draw]) -> Reads[list[Any]]:
        """A number stands for that position of the first epoch, without shuffling."""
        plain, positions = self.order(None, 0), range(self._length)
        draws = [each if isinstance(each, Draw) else plain(positions[each]) for each in indices]
        wanted: dict[int, list[Any]] = {}
        for source, sample in draws:
            wanted.setdefault(source, []).append(sample)
        found = yield from together([reads_of(self.sources[each], wanted[each]) for each in wanted])
        rest = dict(zip(wanted, map(iter, found), strict=True))
        samples = [next(rest[source]) for source, _ in draws]
        if not self.numbered:
            return samples
        return [
            sample if isinstance(sample, Undecodable) else (draw.source, sample)
            for draw, sample in zip(draws, samples, strict=True)
        ]


def _whole_numbers(weights: list[float | Fraction]) -> list[int]:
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


def _tree(weights: list[int]) -> _Fork | int:
    # The second number breaks ties, so that branches are never compared.
    heap: list[tuple[int, int, _Fork | int]]
    heap = sorted((weight, source, source) for source, weight in enumerate(weights) if weight)
    while len(heap) > 1:
        (light, first, left), (heavy, _, right) = heapq.heappop(heap), heapq.heappop(heap)
        heapq.heappush(heap, (light + heavy, first, _Fork(light, light + heavy, left, right)))
    return heap[0][2]


def _place(node: _Fork | int, draw: int) -> tuple[int, int]:
    """The source of a draw, and the number of draws that it has had before."""
    while not isinstance(node, int):
        left_weight, weight, left, right = node
        before, rest = divmod(draw * left_weight + weight // 2, weight)
        node, draw = (left, before) if rest + left_weight >= weight else (right, draw - before)
    return node, draw


def _digest(values: list[Any]) -> str:
    return hashlib.blake2b(ascii(values).encode(), digest_size=16).hexdigest()
