"""Which checkpoints belong to the run that saves. This module does no I/O.

A program has no object for its run: it makes a `Writer` for each save, and `async_save` may save in
another process. So the process only has a name and remembers its loads. All else is stored, and a
save reads it from the folder. A checkpoint is the run's own if all three hold:

- This process has saved it, or has loaded it or a descendant of it from the same folder.
- It is in the same series: the names differ only in the step and in later numbers. `lr-1-step-9`
  and `lr-2-step-9` are two runs, even if one process saves both, or one is a fork of the other.
- It is in the same line. A save continues the line of the last save or of a load since then, but
  only with a higher step. Otherwise the run has begun again, and so does a new line.

Every doubt keeps a checkpoint.
"""

from __future__ import annotations

import itertools
import os
import re
import uuid
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from strongroom.checkpoint import retention
from strongroom.checkpoint.location import Location
from strongroom.checkpoint.metadata_file import Origin, Stamp, digest
from strongroom.checkpoint.retention import Checkpoint

_COUNTER = re.compile(r"(?:(?P<carries>epoch)|step|iter|iteration)[-_=. ]?(?=[0-9])", re.IGNORECASE)
_EPOCH = re.compile(r"epoch[-_=. ]?[0-9]", re.IGNORECASE)
_DATE = re.compile(r"(?<![0-9])20[0-9]{2}([-_]?)[01][0-9]\1[0-3][0-9]")
_MODEL_AND_STEP = re.compile(r"[a-z]+[0-9]+[-_][0-9]+", re.IGNORECASE)
"""As in `resnet50-100`."""
_NUMBER = re.compile(r"[0-9]+(\.[0-9]+)?")
_WORD = re.compile(r"[^\W\d_]+")
_SEPARATOR = re.compile(r"[_= ]")


class Load(NamedTuple):
    number: int
    place: Location
    line: str
    ancestors: Mapping[str, int]
    """They include the loaded checkpoint."""


class Process:
    """What a process knows of its runs. A `Writer` takes it along to another process."""

    def __init__(self) -> None:
        self.name = uuid.uuid4().hex
        self.loads: dict[Location, Load] = {}

    def loaded(self, place: Location, origin: Origin) -> None:
        self.loads[place] = Load(next(_load_numbers), place, origin.stamp.line, origin.ancestors)


class Progress(NamedTuple):
    """How far a run has come, as the name of a checkpoint says."""

    run: str
    """The name before the step."""
    step: tuple[int, ...]
    """Empty if the name has none."""
    is_clear: bool = True
    """Otherwise another number may be the step."""


def this_process() -> Process:
    return _process


def progress(place: Location) -> Progress:
    """The step follows a word that says so. Otherwise it is a date, or the only whole number."""
    name = place.name
    if counters := list(_COUNTER.finditer(name)):
        # Of `warmup-step-5-step-100`, the first number is a setting.
        steps = [each for each in counters if not each["carries"]]
        counter = counters[0] if counters[0]["carries"] else steps[-1]
        begin, carries = counter.end(), bool(counter["carries"])
    elif date := _DATE.search(name):
        begin, carries = date.start(), True
    elif whole := [each for each in _NUMBER.finditer(name) if not each[1]]:
        # The size in `llama-8b` is no step.
        plain = [each for each in whole if not name[each.end() :][:1].isalpha()] or whole[-1:]
        if len(plain) > 1 and not _MODEL_AND_STEP.fullmatch(name):
            # Of `model-100-fold-1` and `run-1-save-100`, either may be the step.
            return Progress(name, (int(plain[-1][0]),), is_clear=False)
        begin, carries = plain[-1].start(), False
    else:
        return Progress("", ())
    numbers = tuple(map(int, re.findall("[0-9]+", name[begin:])))
    return Progress(name[:begin], numbers if carries else numbers[:1])


def is_ahead(one: Location, other: Location) -> bool:
    """Whether the first name has the higher step. A name without a step is behind none."""
    if all(_EPOCH.search(each.name) for each in (one, other)):
        return progress(one).step > progress(other).step
    return () < _plain_step(other) < _plain_step(one)


def _plain_step(place: Location) -> tuple[int, ...]:
    """Of `epoch-2-step-300`, only the second number can be compared with `best-100`."""
    steps = [each for each in _COUNTER.finditer(place.name) if not each["carries"]]
    return progress(Location("", place.name[steps[-1].start() :]) if steps else place).step


def same_series(one: Location, other: Location) -> bool:
    return retention.same_pattern(one, other) and progress(one).run == progress(other).run


def series_name(place: Location) -> str:
    """The name without the step and later numbers: `lr-1-step` for `lr-1-step-300`, `epoch-step`
    for `epoch=1-step=100`. If the step is not clear, no number is part of it.
    """
    run, _, is_clear = progress(place)
    before = run if is_clear else ""
    return normalized("-".join([normalized(before), *_WORD.findall(place.name[len(before) :])]))


def normalized(series: str) -> str:
    """A program may write `lr=1_step=` for the series `lr-1-step`."""
    return _SEPARATOR.sub("-", series).strip("-.")


def origin(process: Process, place: Location, stamps: Mapping[Checkpoint, Stamp]) -> Origin:
    """Of a new save. `stamps` are those of the checkpoints of the same series."""
    loads = [each for each in process.loads.copy().values() if each.place.parent == place.parent]
    newest_first = retention.ordered(stamps)
    last = next((each for each in newest_first if stamps[each].process == process.name), None)

    def parents() -> Iterator[tuple[Location, str]]:
        if last:
            yield last.place, stamps[last].line
        for load in loads:
            if last and load.number <= stamps[last].loads:
                continue
            if same_series(load.place, place):
                yield load.place, load.line
                continue
            # A run that resumes from `best` also continues its series `step-N`.
            for each in newest_first:
                if _is_ancestor(each, stamps[each], load.ancestors):
                    yield each.place, stamps[each].line
                    break

    earlier = [(progress(at).step, line) for at, line in parents() if _precedes(at, place)]
    if earlier:
        _, line = max(earlier, key=lambda each: each[0])
    else:
        # Not random, so that saves which overlap begin the same line.
        line = digest(repr((process.name, last and last.head)).encode())
    stamp = Stamp(process.name, max((each.number for each in loads), default=0), line)
    return Origin(stamp, _merged(*(each.ancestors for each in loads)))


def is_own(saved: Location, of_saved: Origin, other: Checkpoint, stamp: Stamp) -> bool:
    if stamp.line != of_saved.stamp.line or not same_series(other.place, saved):
        return False
    return stamp.process == of_saved.stamp.process or _is_ancestor(other, stamp, of_saved.ancestors)


def _is_ancestor(checkpoint: Checkpoint, stamp: Stamp, ancestors: Mapping[str, int]) -> bool:
    return (checkpoint.head.sequence if checkpoint.head else 0) <= ancestors.get(stamp.process, -1)


def _precedes(parent: Location, place: Location) -> bool:
    step = progress(place).step
    return parent == place or not step or progress(parent).step < step


def _merged(*ancestries: Mapping[str, int]) -> dict[str, int]:
    merged: dict[str, int] = {}
    for ancestors in ancestries:
        for process, sequence in ancestors.items():
            merged[process] = max(merged.get(process, 0), sequence)
    return merged


def _begin_process() -> None:
    global _process
    _process = Process()


_process = Process()
_load_numbers = itertools.count(1)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_begin_process)
