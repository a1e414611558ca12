"""The order of checkpoints, and what may be deleted. This module does no I/O.

A save draws a sequence number that is higher than all in its folder. So it is newer than every save
that had returned when it began, whatever their names and dates are. Saves that overlap can draw the
same number; then their names decide. A save that may not have read all numbers draws at least the
time in nanoseconds.

Names that differ only in their numbers have the same pattern. `lineage` divides a pattern into
series, and says which checkpoints belong to the run that saves.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from datetime import datetime
from typing import NamedTuple

from strongroom.checkpoint.location import DATA, METADATA, Location
from strongroom.checkpoint.metadata_file import Files, Head

_NUMBER = re.compile(r"([0-9]+)")


class Stored(NamedTuple):
    """An object, as a listing shows it."""

    size: int
    uploaded: datetime
    tag: str


class Checkpoint(NamedTuple):
    """A folder with a `.metadata`. Its data may be missing."""

    place: Location
    head: Head | None
    """Nothing if it has no sequence."""
    stored: Stored | None = None
    """Its `.metadata`, if it has no head."""


def pattern(place: Location) -> tuple[str, ...]:
    """The name without its numbers."""
    return tuple(_NUMBER.split(place.name)[::2])


def same_pattern(one: Location, other: Location) -> bool:
    return one.parent == other.parent and pattern(one) == pattern(other)


def ordered(checkpoints: Collection[Checkpoint]) -> list[Checkpoint]:
    """Newest first. Checkpoints without a sequence are older than all others.

    Among those, the numbers in the names order a pattern, because a copy has new dates. Only the
    dates can order different patterns.
    """
    uploads: dict[tuple[str, ...], float] = {}
    for each in checkpoints:
        if each.stored:
            of = pattern(each.place)
            uploads[of] = max(uploads.get(of, 0), each.stored.uploaded.timestamp())

    def age(each: Checkpoint) -> tuple[int, float, tuple[str, ...], list[int], str]:
        of = pattern(each.place)
        when = (each.head.sequence, 0.0) if each.head else (0, uploads[of])
        return *when, of, _numbers(each.place), each.place.name

    return sorted(checkpoints, key=age, reverse=True)


def rival(newest: Checkpoint, older: Iterable[Checkpoint]) -> Checkpoint | None:
    """A checkpoint without a sequence whose name or date suggests that it is the newer one."""
    for each in older:
        if each.stored and same_pattern(each.place, newest.place):
            later = newest.stored and each.stored.uploaded > newest.stored.uploaded
            if later or _numbers(each.place) > _numbers(newest.place):
                return each
    return None


def expired(
    checkpoints: Collection[Checkpoint],
    saved: Checkpoint,
    keep: int,
    is_whole: Callable[[Checkpoint], bool],
) -> list[Checkpoint]:
    """What `keep` deletes once `saved` is whole, oldest first. Only whole checkpoints count."""
    found = []
    kept, before_saved = 0, False
    for each in ordered(checkpoints):
        if not same_pattern(each.place, saved.place):
            continue
        if kept < keep:
            kept += is_whole(each)
        # Without a sequence, nothing shows that a checkpoint with a higher number is older.
        elif before_saved and (each.head or _numbers(each.place) < _numbers(saved.place)):
            found.append(each)
        before_saved |= each == saved
    return found[::-1]


def lacking(place: Location, files: Files, size: Callable[[Location], int | None]) -> str | None:
    """Why a checkpoint is not whole, if it is not."""
    for name, needed in files.items():
        found = size(place / name)
        if found is None:
            return f"{place / name} is missing"
        if found < needed:
            return f"{place / name} has {found} of {needed} bytes"
    return None


def made_by_writer(files: Files) -> bool:
    return all(map(DATA.fullmatch, files))


def attempt(file: Location) -> Location:
    """The folder with the files that a rank wrote in one save."""
    return file.parent


def data_files(
    places: Collection[Location], objects: Mapping[Location, Stored]
) -> dict[Location, Stored]:
    """Those objects that a `Writer` made in one of the places. Nothing else is ever deleted."""
    return {
        file: stored
        for file, stored in objects.items()
        # A checkpoint of another writer may have a name that looks like that of an attempt.
        if is_data_file(places, file) and attempt(file) / METADATA not in objects
    }


def is_data_file(places: Collection[Location], file: Location) -> bool:
    folder = attempt(file)
    return folder.parent in places and bool(DATA.fullmatch(f"{folder.name}/{file.name}"))


def _numbers(place: Location) -> list[int]:
    """`step-9` comes before `step-10`."""
    return [int(number) for number in _NUMBER.findall(place.name)]
