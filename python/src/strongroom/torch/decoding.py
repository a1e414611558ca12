"""Transforms the samples of a batch, and applies the policy for those that fail.

No policy moves a sample to another position. A substitute depends on the position of the failed
sample only, so every number of ranks and workers finds the same one.
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, Generic, Literal, TypeVar

from strongroom.source import Undecodable

T = TypeVar("T")
OnError = Literal["raise", "skip", "replace"]
MOST_SUBSTITUTES = 16
"""If so many random samples fail in a row, the fault is not in the samples."""
PASSING = (MemoryError, ConnectionError, TimeoutError)
"""Errors that say nothing about the sample. Another run would not have them."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Decoder(Generic[T]):
    transform: Callable[[Any], T]
    on_error: OnError = "raise"

    def batch(
        self, positions: range, samples: list[Any], substitute: Callable[[int, int], Any]
    ) -> list[T]:
        """`substitute` reads the sample for a position and the number of an attempt."""
        if self.on_error == "raise":
            return transformed(samples, self.transform)
        found = []
        for position, sample in zip(positions, samples, strict=True):
            decoded = self._tolerated(position, sample)
            if not decoded and self.on_error == "replace":
                decoded = self._replaced(position, substitute)
            found += decoded
        # The other ranks wait for this one, so it needs a batch.
        return found or self._replaced(positions[0], substitute)

    def _replaced(self, position: int, substitute: Callable[[int, int], Any]) -> list[T]:
        for attempt in range(MOST_SUBSTITUTES - 1):
            if decoded := self._tolerated(position, substitute(position, attempt)):
                return decoded
        return transformed([substitute(position, MOST_SUBSTITUTES - 1)], self.transform)

    def _tolerated(self, position: int, sample: Any) -> list[T]:
        try:
            return transformed([sample], self.transform)
        except PASSING:
            raise
        except Exception as error:
            text = "on_error=%r: the sample %s at position %d fails: %r"
            _log.warning(text, self.on_error, _name(sample), position, error)
            return []


def transformed(samples: Iterable[Any], transform: Callable[[Any], T]) -> list[T]:
    found = []
    for sample in samples:
        if isinstance(sample, Undecodable):
            raise sample.error
        try:
            found.append(transform(sample))
        except StopIteration as error:
            # A loader would take it for the end of the epoch.
            raise RuntimeError(
                f"the transform raised StopIteration with the sample {_name(sample)}"
            ) from error
        except Exception as error:
            if sys.version_info >= (3, 11):
                error.add_note(f"The transform failed with the sample {_name(sample)}")
            raise
    return found


def _name(sample: Any) -> Any:
    return sample.get("__key__", "") if isinstance(sample, dict) else getattr(sample, "key", "")
