"""What has become of a run's samples: which files it has, and how far each member of a mixture is.

A program makes its sources anew at each start, from what their folders have by then. A state has a
record of the samples that the run was reading. From both, this module makes those samples again,
or carries the run over to what the program now wants.

    source      {"id": words, "at": address, "in": folder, "samples": number, "pin": its files,
                 "joined": [epoch, position, source], for `guard`: "compares" and "refused"}
    mixture     {"members": [source with "slot" and "marks", …], "former": […], "recipe": …}

A record is JSON, and has no names: only digests.
"""

from __future__ import annotations

import logging
import math
import re
from collections import defaultdict
from itertools import product
from typing import Any

from strongroom.cursor import Place
from strongroom.errors import ChangedDataError
from strongroom.grown import Grown, grown, latest
from strongroom.guard import Guard
from strongroom.mixture import Mixture
from strongroom.recipe import Recipe, Stage
from strongroom.samples import Objects
from strongroom.source import Samples, Source, address_of, contents_of, short_digest, splits_of

Record = dict[str, Any]
MARKED_FILES = 8
"""Of each member. They tell if a source that joins has much of one that has left."""

_log = logging.getLogger(__name__)


def record_of(samples: Samples[Any]) -> Record:
    address = address_of(samples)
    record: Record = {"at": address and short_digest(address)}
    if isinstance(samples, Mixture):
        members = zip(
            (samples.sources[it[0]] for it in samples.members), samples.slots, strict=True
        )
        own = [
            record_of(source) | {"slot": slot, "marks": sorted(_marks(source, MARKED_FILES))}
            for source, slot in members
        ]
        return record | {"members": own, "former": samples.former, "recipe": samples.recipe}
    record |= {"id": _words(samples), "in": _folder(address), "samples": len(samples)}
    if isinstance(samples, Source) and (pin := latest(samples).pin()):
        record["pin"] = pin
    if any(guard.compares for guard in guards_of(samples)):
        record["compares"] = True
    if any(guard.refuses for guard in guards_of(samples)):
        record["refused"] = True
    if isinstance(samples, Grown):
        record["joined"] = [*samples.joined, record_of(samples.earlier)]
    return record


def restored(given: Samples[Any], record: Record) -> Samples[Any] | None:
    """The samples of a record, if the program's have them, perhaps beside further files."""
    found = _restored(given, record)
    if found is not None and "recipe" not in record:
        for guard in guards_of(given):
            if "refused" in record:
                # The run had not yet read from this source.
                guard.check()
            guard.resume(compares="compares" in record)
    return found


def _restored(given: Samples[Any], record: Record) -> Samples[Any] | None:
    if isinstance(given, Mixture) or "recipe" in record:
        if not (isinstance(given, Mixture) and "recipe" in record):
            return None
        mixture, matches = _matched(given, record)
        return _as_recorded(mixture, matches, record)
    found = given if _is_same(given, record) else None
    if found is None and isinstance(given, Source):
        pin = record.get("pin")
        found = given.pinned(pin) if pin else given.unpinned(lambda it: _is_same(it, record))
    if not isinstance(found, Source) or "joined" not in record:
        return found
    epoch, position, of_earlier = record["joined"]
    earlier = restored(found, of_earlier)
    return Grown(earlier, found, Place(epoch, position)) if isinstance(earlier, Source) else None


def resumed(
    given: Samples[Any], record: Record, seed: int | None, place: Place
) -> tuple[Samples[Any], Place] | None:
    """The same, or a mixture that has changed as it may. A shorter epoch can be over at once."""
    if not (isinstance(given, Mixture) and given.allow_changes and "recipe" in record):
        found = restored(given, record)
    else:
        mixture, matches = _matched(given, record)
        found = _as_recorded(mixture, matches, record)
        if found is None:
            found = _changed(mixture, matches, record, seed, place)
            place = found.recipe.since
    if found is None:
        return None
    _name_new_files(given, found)
    return found, place


def with_new_files(samples: Samples[Any], seed: int | None, place: Place) -> Samples[Any]:
    """With the files that were added to the sources' folders, from a place on."""
    if not isinstance(samples, Mixture):
        whole = _reopened(samples)
        return grown(samples, whole, place) if whole and isinstance(samples, Source) else samples
    recipe, sources = samples.recipe, list(samples.sources)
    number = recipe.reached(place)
    drawn = recipe.counts(samples.seed_of_turns(seed), number)
    for at, member in enumerate(samples.members):
        passes, position = divmod(drawn[at], len(sources[member[0]]) or 1)
        whole = _reopened(sources[member[0]])
        for each in member:
            if whole and isinstance(source := sources[each], Source):
                # Sources of one member may differ in options such as their columns.
                own = whole if each == member[0] else latest(source).pinned(whole.pin())
                sources[each] = grown(source, own or whole, Place(passes, position))
                drawn[at] = passes * len(whole) + position
    if all(new is old for new, old in zip(sources, samples.sources, strict=True)):
        return samples
    mixture = samples.with_sources(sources)
    mixture.slots, mixture.former = samples.slots, samples.former
    mixture.recipe = mixture.recipe._replace(drawn=drawn, since=place, first=number)
    return mixture


def guards_of(samples: Samples[Any]) -> list[Guard]:
    if isinstance(samples, Mixture):
        return [guard for source in samples.sources for guard in guards_of(source)]
    guard = latest(samples)._guard if isinstance(samples, Source) else None
    return [guard] if guard else []


def identity(record: Record) -> Any:
    """The same for all ranks, in whichever way each has found the files."""
    if "recipe" in record:
        return [record["recipe"], *map(identity, record["members"])]
    return record.get("pin") or record["id"][0], record.get("joined", [])[:2]


def is_plain(record: Record) -> bool:
    """Whether the run has the order of samples that nothing has happened to."""
    if "recipe" in record:
        return not _recipe(record).first and all(map(is_plain, record["members"]))
    return "joined" not in record


def _reopened(samples: Samples[Any]) -> Source[Any] | None:
    if not isinstance(samples, Source):
        return None
    old = latest(samples)
    new = old.reopened()
    if new is None or new.pin() == old.pin() or not (added := new.added_since(old)):
        return None
    _log.warning("%s: %d samples of new files join", new.address, len(added))
    return new


def _matched(given: Mixture, record: Record) -> tuple[Mixture, list[int | None]]:
    """The mixture with the files of the record. For each member, its number among those of the
    record, which the former ones follow.
    """
    saved = record["members"] + record["former"]
    found_by: dict[Any, list[int]] = defaultdict(list)
    for number, each in enumerate(saved):
        for name in ("at", "in"):
            found_by[name, each.get(name)].append(number)
        found_by["id", each.get("id", [None])[0]].append(number)

    def candidates(way: str, source: Samples[Any]) -> list[int]:
        address = address_of(source)
        if way == "at":
            return found_by[way, address and short_digest(address)]
        if way == "id":
            return found_by[way, _words(source)[0]]
        # In an earlier release, a split and `Objects` may have had more samples of the same files.
        most = math.inf if splits_of(source) or isinstance(source, Objects) else len(source)
        # At the top of a bucket, a record has the bucket's name in place of a folder.
        is_at_top = _start(address).count("/") == 3
        numbers = range(len(saved)) if is_at_top else found_by[way, _folder(address)]
        return [it for it in numbers if saved[it].get("samples", math.inf) < most]

    sources, taken = list(given.sources), set()
    matches: list[int | None] = [None] * len(given.members)
    # A source is where it was, or has moved, or has further files under another name.
    for way, (at, member) in product(("at", "id", "in"), enumerate(given.members)):
        for number in candidates(way, sources[member[0]]) if matches[at] is None else ():
            if number in taken:
                continue
            found = {it: restored(sources[it], saved[number]) for it in member}
            if all(each is not None for each in found.values()):
                matches[at] = number
                taken.add(number)
                for each, source in found.items():
                    sources[each] = sources[each] if source is None else source
                break
    return given.with_sources(sources), matches


def _as_recorded(mixture: Mixture, matches: list[int | None], record: Record) -> Mixture | None:
    recipe = _recipe(record)
    is_same = (recipe.length, recipe.stages) == (mixture.recipe.length, mixture.recipe.stages)
    if not is_same or matches != list(range(len(record["members"]))):
        return None
    mixture.slots = [each["slot"] for each in record["members"]]
    mixture.recipe, mixture.former = recipe, record["former"]
    return mixture


def _changed(
    mixture: Mixture, matches: list[int | None], record: Record, seed: int | None, place: Place
) -> Mixture:
    recipe = _recipe(record)
    number = recipe.reached(place)
    counts = recipe.counts(mixture.seed_of_turns(seed), number)
    saved = [each | {"drawn": n} for each, n in zip(record["members"], counts, strict=True)]
    saved += record["former"]
    taken = set(matches)
    former = [each for at, each in enumerate(saved) if at not in taken]
    places = {each["at"] for each in former if each["at"] and each["drawn"]}
    marks = {mark for each in former if each["drawn"] for mark in each["marks"]}
    slot = max(each["slot"] for each in saved)
    mixture.slots, drawn = [], []
    for (first, *_), match in zip(mixture.members, matches, strict=True):
        source = mixture.sources[first]
        if match is None and not mixture.allow_repeats:
            is_in_place = short_digest(address_of(source)) in places
            if is_in_place or (marks and not marks.isdisjoint(_marks(source, None))):
                raise ChangedDataError(
                    f"source {first} of the mixture, {address_of(source)}, would begin again and "
                    "repeat samples: the run has read it with other files or options. If that is "
                    "meant, pass allow_repeats=True to Mixture"
                )
        slot += match is None
        mixture.slots.append(slot if match is None else saved[match]["slot"])
        drawn.append(0 if match is None else saved[match]["drawn"])
    if None in matches and not mixture.allow_repeats:
        mixture.check_sources()
    if place.position >= len(mixture):
        place = Place(place.epoch + 1, 0)
    mixture.former = former
    mixture.recipe = mixture.recipe._replace(drawn=drawn, since=place, first=number)
    left = sum(at not in taken for at in range(len(record["members"])))
    text = "the mixture has changed after %d samples: %d sources go on, %d join and %d leave"
    _log.warning(text, number, len(matches) - matches.count(None), matches.count(None), left)
    return mixture


def _name_new_files(given: Samples[Any], found: Samples[Any]) -> None:
    if isinstance(given, Mixture) and isinstance(found, Mixture):
        for pair in zip(given.sources, found.sources, strict=True):
            _name_new_files(*pair)
    elif len(given) > len(found):
        text = "%s has %d more samples than the run. They join when it calls take_new_files()"
        _log.warning(text, address_of(given), len(given) - len(found))


def _marks(samples: Samples[Any], count: int | None) -> set[str]:
    marks = latest(samples).file_marks(count) if isinstance(samples, Source) else ()
    return {short_digest(mark)[:10] for mark in marks}


def _folder(address: str) -> str:
    """Of the first file or pattern, without the bucket."""
    return short_digest(_start(address).rpartition("/")[0].split("/", 3)[-1])[:8]


def _start(address: str) -> str:
    return re.split(r"[ *?[{]", address)[0]


def _recipe(record: Record) -> Recipe:
    length, stages, drawn, since, first = record["recipe"]
    return Recipe(length, [Stage(*each) for each in stages], drawn, Place(*since), first)


def _words(samples: Samples[Any]) -> list[str]:
    return [
        short_digest(f"{samples.fingerprint} {len(samples)}"),
        *map(short_digest, contents_of(samples)),
    ]


def _is_same(samples: Samples[Any], record: Record) -> bool:
    (own, *own_contents), (saved, *contents) = _words(samples), record["id"]
    return own == saved and (not contents or not set(contents).isdisjoint(own_contents))
