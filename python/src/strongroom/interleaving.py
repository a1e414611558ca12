"""Merges two sequences at random, each with its exact share. This module does no I/O.

The positions are cut into one stretch for each element of the rarer sequence, which lies at a
random place in it. So any position is computed alone, and each sequence is always less than two
elements away from its share. A fixed pattern would do as much, but ranks take turns with a fixed
period, too: one of them could get all of the rarer sequence.

The result is part of the interface: saved states and splits depend on it.
"""

from __future__ import annotations

import hashlib

MASK = (1 << 64) - 1


class Interleaving:
    """Of each `total` positions, `first` belong to the first sequence."""

    def __init__(self, first: int, total: int, seed: object) -> None:
        self._rare, self._total = min(first, total - first), total
        self._is_first_rare = self._rare == first
        self._key = self.key_of(seed)

    @staticmethod
    def key_of(seed: object) -> int:
        text = f"strongroom interleaving 1 {seed}".encode(errors="surrogatepass")
        return int.from_bytes(hashlib.blake2b(text, digest_size=8).digest(), "big")

    def with_key(self, key: int) -> Interleaving:
        """The same shares for another seed. This is quicker than a copy."""
        other = object.__new__(Interleaving)
        other._rare, other._total, other._key = self._rare, self._total, key
        other._is_first_rare = self._is_first_rare
        return other

    def place(self, position: int) -> tuple[bool, int]:
        """Whether a position belongs to the first sequence, and its number in its own sequence."""
        before, is_rare = self._rare_at(position)
        return is_rare == self._is_first_rare, before if is_rare else position - before

    def before(self, position: int) -> int:
        """How many earlier positions belong to the first sequence."""
        before, _ = self._rare_at(position)
        return before if self._is_first_rare else position - before

    def position(self, is_first: bool, number: int) -> int:
        """The inverse of `place`."""
        if is_first == self._is_first_rare:
            return self._position_of_rare(number)
        position = max(number - 2, 0) * self._total // (self._total - self._rare)
        while self.place(position) != (is_first, number):
            position += 1
        return position

    def _rare_at(self, position: int) -> tuple[int, bool]:
        if not self._rare:
            return 0, False
        number = position * self._rare // self._total
        if (own := self._position_of_rare(number)) >= position:
            return number, own == position
        number += 1
        is_shared = number * self._total // self._rare == position
        return number, is_shared and self._position_of_rare(number) == position

    def _position_of_rare(self, number: int) -> int:
        """Two stretches may share a position. If both draw it, the later one takes the next."""
        drawn = self._drawn(number)
        is_at_border = number > 0 and drawn == number * self._total // self._rare
        return drawn + (is_at_border and self._drawn(number - 1) == drawn)

    def _drawn(self, number: int) -> int:
        # SplitMix64.
        bits = (self._key + number * 0x9E3779B97F4A7C15) & MASK
        bits = ((bits ^ bits >> 30) * 0xBF58476D1CE4E5B9) & MASK
        bits = ((bits ^ bits >> 27) * 0x94D049BB133111EB) & MASK
        return ((number << 64 | bits ^ bits >> 31) * self._total // self._rare) >> 64
