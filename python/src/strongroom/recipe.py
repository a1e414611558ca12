"""Which member of a mixture a draw belongs to. This module does no I/O.

The draws of a run are numbered through all epochs. The member of a draw, and how many draws that
member has had before, are computed from the number alone.

The members are the leaves of a Huffman tree of their weights. Of its first n draws, a fork gives
its left branch the exact share, rounded. Each fork adds at most half a sample of error, and passes
on only a branch's share of the error above it. Weights grow towards the root at least like the
Fibonacci numbers, so a member is always less than two samples away from its share. In order 2, each
fork interleaves at random, which makes that error at most three times as large.

New weights begin a new tree, and each member goes on with the count that it has reached.

The order is part of the interface: a state that was saved by one release is resumed by later ones.
"""

from __future__ import annotations

import heapq
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from typing import NamedTuple

from strongroom.cursor import Place
from strongroom.interleaving import Interleaving


class Stage(NamedTuple):
    first: int
    """The number of its first draw."""
    weights: list[int]


class Recipe(NamedTuple):
    length: int
    """Of an epoch."""
    stages: list[Stage]
    drawn: list[int]
    """By each member, before `since`."""
    since: Place = Place(0, 0)
    """Where the run was when it got this recipe."""
    first: int = 0
    """The number of the draw there."""

    def number(self, epoch: int, position: int) -> int:
        since = self.since
        return self.first + (epoch - since.epoch) * self.length + position - since.position

    def reached(self, place: Place) -> int:
        """The number of the draw with which another recipe would begin there."""
        return max(self.number(*place), self.first)

    def draws(self, seed: int | None) -> Callable[[int], tuple[int, int]]:
        """From the number of a draw to its member, and that member's earlier draws.

        `seed` is that of order 2. Draws before `first` are those of a run that has had no other
        recipe. Only substitutes and loops that go back ask for them.
        """
        stages = self._remaining()
        firsts = [stage.first for stage in stages]
        trees = cache(lambda at: Tree(stages[at].weights, _seed(seed, firsts[at])))
        counts = cache(lambda at: self.counts(seed, firsts[at]))
        earlier = cache(lambda: Recipe(self.length, self.stages, [0] * len(self.drawn)).draws(seed))

        def draw(number: int) -> tuple[int, int]:
            if number < self.first:
                return earlier()(abs(number))
            at = bisect_right(firsts, number) - 1
            member, before = trees(at).place(number - firsts[at])
            return member, counts(at)[member] + before

        return draw

    def counts(self, seed: int | None, number: int) -> list[int]:
        """The draws of each member before the draw with this number."""
        counts, stages = list(self.drawn), self._remaining()
        for stage, end in zip(stages, [*(it.first for it in stages[1:]), number], strict=True):
            if (draws := min(end, number) - stage.first) > 0:
                for member, count in Tree(stage.weights, _seed(seed, stage.first)).counts(draws):
                    counts[member] += count
        return counts

    def _remaining(self) -> list[Stage]:
        at = bisect_right([stage.first for stage in self.stages], self.first) - 1
        return [Stage(self.first, self.stages[at].weights), *self.stages[at + 1 :]]


class _Rounding(NamedTuple):
    """As an `Interleaving`, with a fixed pattern."""

    first: int
    total: int

    def place(self, position: int) -> tuple[bool, int]:
        before, rest = divmod(position * self.first + self.total // 2, self.total)
        return (True, before) if rest + self.first >= self.total else (False, position - before)

    def before(self, position: int) -> int:
        return (position * self.first + self.total // 2) // self.total


class _Fork(NamedTuple):
    turns: _Rounding | Interleaving
    left: _Fork | int
    right: _Fork | int


class Tree:
    """Divides draws by weights: at random with a seed, else by a fixed pattern."""

    def __init__(self, weights: Sequence[int], seed: str | None) -> None:
        # The second number breaks ties, so that branches are never compared.
        heap: list[tuple[int, int, _Fork | int]]
        heap = sorted((weight, member, member) for member, weight in enumerate(weights) if weight)
        while len(heap) > 1:
            (light, first, left), (heavy, _, right) = heapq.heappop(heap), heapq.heappop(heap)
            turns: _Rounding | Interleaving = _Rounding(light, light + heavy)
            if seed is not None:
                turns = Interleaving(light, light + heavy, f"{seed} {len(heap)}")
            heapq.heappush(heap, (light + heavy, first, _Fork(turns, left, right)))
        self._root = heap[0][2]

    def place(self, draw: int) -> tuple[int, int]:
        """The member of a draw, and the number of draws that it has had before."""
        node = self._root
        while not isinstance(node, int):
            is_left, draw = node.turns.place(draw)
            node = node.left if is_left else node.right
        return node, draw

    def counts(self, draws: int) -> Iterator[tuple[int, int]]:
        """Each member with its number of the first draws."""
        rest = [(self._root, draws)]
        while rest:
            node, draws = rest.pop()
            if isinstance(node, int):
                yield node, draws
            else:
                left = node.turns.before(draws)
                rest += [(node.left, left), (node.right, draws - left)]


def _seed(seed: int | None, first: int) -> str | None:
    return None if seed is None else f"{seed} {first}"
