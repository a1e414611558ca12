"""Applies TRL's own preparation to each sample when it is read.

TRL takes only the data sets of `datasets`. So it gets a stand-in, which records the functions that
TRL maps over it. They become the transform of a copy of the data set. No sample changes its
position, so a run resumes as any other run does.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, NamedTuple

import datasets
import dill
from trl.data_utils import is_conversational

from strongroom.reads import run
from strongroom.source import reads_of
from strongroom.torch import MapDataset, StreamingDataset
from strongroom.torch.decoding import Decoder
from strongroom.torch.reading import kept_random_numbers

DECIDING = {"prompt", "completion", "messages", "input_ids", "labels"}
DECIDING |= {"completion_mask", "assistant_masks"}
"""TRL chooses its steps and its loss by whether the first sample has these columns."""


class StandIn(datasets.IterableDataset):
    """It has only the first sample, as the steps so far leave it."""

    def __init__(self, dataset: Any, first: dict[str, Any], preparation: _Preparation) -> None:
        self._dataset, self._first, self._preparation = dataset, first, preparation

    @classmethod
    def of(cls, dataset: Any) -> Any:
        """Other data sets stay as they are."""
        if not isinstance(dataset, (StreamingDataset, MapDataset)):
            return dataset
        transform = dataset.transform
        # A program may pass `trainer.eval_dataset` to `evaluate`.
        if isinstance(transform, _Preparation):
            transform = transform.transform
        first = _first_sample(dataset, transform)
        return cls(dataset, first, _Preparation(transform, _format_of(first)))

    @staticmethod
    def original(dataset: Any) -> Any:
        return dataset._dataset if isinstance(dataset, StandIn) else dataset

    def dataset_with_steps(self) -> Any:
        prepared = copy.copy(self._dataset)
        prepared.transform = self._preparation
        return prepared

    @property
    def column_names(self) -> list[str]:
        return list(self._first)

    def map(
        self, function: Any, fn_kwargs: Any = None, remove_columns: Any = None, **options: Any
    ) -> StandIn:
        if unknown := [name for name, value in options.items() if value]:
            raise ValueError(f"this release of TRL maps with {unknown[0]}, which is not supported")
        removed = [remove_columns] if isinstance(remove_columns, str) else remove_columns or []
        step = _Step(partial(function, **fn_kwargs or {}), removed)
        preparation = replace(self._preparation, steps=(*self._preparation.steps, step))
        return StandIn(self._dataset, step(self._first), preparation)

    def filter(self, *_: Any, **__: Any) -> StandIn:
        """TRL drops the samples whose prompt fills `max_length`. They have no gradient, so they
        keep their place here, and every rank has a batch in every step.
        """
        return self

    def __iter__(self) -> Iterator[dict[str, Any]]:
        yield copy.deepcopy(self._first)

    def __len__(self) -> int:
        return len(self._dataset.samples)

    def __repr__(self) -> str:
        return repr(self._dataset)


class _Step(NamedTuple):
    """As `datasets` maps a function."""

    function: Callable[[dict[str, Any]], dict[str, Any]]
    removed: list[str]

    def __call__(self, sample: dict[str, Any]) -> dict[str, Any]:
        given = dict(sample)
        changes = self.function(given)
        return {name: it for name, it in given.items() if name not in self.removed} | {
            name: it for name, it in changes.items() if name not in self.removed
        }


@dataclass(frozen=True)
class _Preparation:
    transform: Callable[[Any], Any]
    format: str
    steps: tuple[_Step, ...] = ()

    def __call__(self, stored: Any) -> dict[str, Any]:
        sample = _as_dict(self.transform(stored))
        if (own := _format_of(sample)) != self.format:
            raise ValueError(
                f"TRL needs samples of one format, but this one is {own}, and the first one is "
                f"{self.format}. Convert them in the data set's transform"
            )
        for step in self.steps:
            sample = step(sample)
        return sample

    def __reduce__(self) -> Any:
        """For spawned workers. TRL's functions are local, which `pickle` refuses."""
        return _restored, (self.transform, self.format, dill.dumps(self.steps))


def _restored(transform: Any, format: str, steps: bytes) -> _Preparation:
    return _Preparation(transform, format, dill.loads(steps))


def _first_sample(dataset: Any, transform: Any) -> dict[str, Any]:
    """The same on all ranks. If the data set tolerates a failure, a later sample stands for it."""
    samples = dataset.samples
    policies = (getattr(dataset, name, "raise") for name in ("on_error", "on_erased"))
    with kept_random_numbers():
        [first] = Decoder(transform, *policies).batch(  # type: ignore[arg-type]
            range(1),
            run(reads_of(samples, [0])),
            lambda _, attempt: 0 if attempt is None else len(samples) // (attempt + 2),
            samples,
        )
    return _as_dict(first)


def _as_dict(sample: Any) -> dict[str, Any]:
    if not isinstance(sample, Mapping):
        raise TypeError(
            f"TRL needs samples such as {{'text': ...}}, not a {type(sample).__name__}. Return a "
            "dict from the data set's transform"
        )
    return dict(sample)


def _format_of(sample: dict[str, Any]) -> str:
    kind = "a conversation" if is_conversational(sample) else "plain"
    return f"{kind} with {sorted(DECIDING & sample.keys())}"
