"""Transforms the samples of a batch, and applies the policy for those that fail.

No policy moves a sample to another position. A substitute depends on the position of the failed
sample only, so every number of ranks and workers finds the same one.
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import Any, Generic, Literal, TypeVar

from strongroom.blame import is_fault_of_sample
from strongroom.errors import ErasedError
from strongroom.reads import run
from strongroom.source import Samples, Undecodable, name_of, reads_of

T = TypeVar("T")
OnError = Literal["raise", "skip", "replace"]
MOST_SUBSTITUTES = 16
"""If so many random samples fail in a row, the fault is not in the samples."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Decoder(Generic[T]):
    transform: Callable[[Any], T]
    on_error: OnError = "raise"
    on_erased: OnError = "raise"
    count_erased: Callable[[], None] | None = None

    def batch(
        self,
        positions: range,
        samples: list[Any],
        index_at: Callable[[int, int | None], Any],
        source: Samples[Any],
    ) -> list[T]:
        """`index_at` gives the index at a position, or that of its substitute in an attempt."""
        if self.on_error == self.on_erased == "raise":
            return transformed(
                samples, self.transform, source, lambda at: index_at(positions[at], None)
            )
        found = []
        for position, sample in zip(positions, samples, strict=True):
            decoded = self._tolerated(position, sample, source, partial(index_at, position, None))
            if self.count_erased and _is_erased(sample):
                self.count_erased()
            if not decoded and self._policy(sample) == "replace":
                decoded = self._replaced(position, index_at, source)
            found += decoded
        # The other ranks wait for this one, so it needs a batch.
        return found or self._replaced(positions[0], index_at, source)

    def _policy(self, sample: Any) -> OnError:
        return self.on_erased if _is_erased(sample) else self.on_error

    def _replaced(
        self, position: int, index_at: Callable[[int, int | None], Any], source: Samples[Any]
    ) -> list[T]:
        for attempt in range(MOST_SUBSTITUTES - 1):
            index = partial(index_at, position, attempt)
            [sample] = run(reads_of(source, [index()]))
            if decoded := self._tolerated(position, sample, source, index):
                return decoded
        last = [index_at(position, MOST_SUBSTITUTES - 1)]
        return transformed(run(reads_of(source, last)), self.transform, source, last.__getitem__)

    def _tolerated(
        self, position: int, sample: Any, source: Samples[Any], index: Callable[[], Any]
    ) -> list[T]:
        if self._policy(sample) == "raise":
            return transformed([sample], self.transform, source, lambda _: index())
        if _is_erased(sample):
            text = "on_erased=%r: the sample at position %d is erased, in s3://%s/%s"
            _log.warning(text, self.on_erased, position, sample.error.bucket, sample.error.key)
            return []
        try:
            return transformed([sample], self.transform, source, lambda _: index())
        except Exception as error:
            if not is_fault_of_sample(error):
                raise
            text = "on_error=%r: the sample %s at position %d fails: %r"
            _log.warning(text, self.on_error, _name(sample, source, index()), position, error)
            return []


def transformed(
    samples: Iterable[Any],
    transform: Callable[[Any], T],
    source: Samples[Any],
    index_of: Callable[[int], Any],
) -> list[T]:
    """`index_of` gives the index in `source` of the n-th sample. Only a failure needs it."""
    found = []
    for at, sample in enumerate(samples):
        if isinstance(sample, Undecodable):
            raise sample.error
        try:
            found.append(transform(sample))
        except StopIteration as error:
            # A loader would take it for the end of the epoch.
            name = _name(sample, source, index_of(at))
            raise RuntimeError(
                f"the transform raised StopIteration with the sample {name}"
            ) from error
        except Exception as error:
            if sys.version_info >= (3, 11):
                name = _name(sample, source, index_of(at))
                error.add_note(f"The transform failed with the sample {name}")
            raise
    return found


def _is_erased(sample: Any) -> bool:
    return isinstance(sample, Undecodable) and isinstance(sample.error, ErasedError)


def _name(sample: Any, source: Samples[Any], index: Any) -> Any:
    own = sample.get("__key__") if isinstance(sample, dict) else getattr(sample, "key", None)
    return own or name_of(source, index)
