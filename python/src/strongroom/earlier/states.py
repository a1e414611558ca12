"""Finds the files of a run that an earlier release has begun."""

from collections.abc import Callable, Iterator
from typing import Any

from strongroom.errors import ChangedDataError
from strongroom.mixture import Mixture
from strongroom.source import Samples, Source


def earlier_forms(samples: Samples[Any]) -> Iterator[Samples[Any]]:
    """What release 0.3 may have made of the program's sources. It could overlook the files that a
    stored index lacks, and `Objects` read every key with its prefix.
    """

    def changed(it: Samples[Any], change: Callable[[Source[Any]], Any]) -> Samples[Any]:
        if isinstance(it, Mixture):
            return it.with_sources([changed(source, change) for source in it.sources])
        return (change(it) or it) if isinstance(it, Source) else it

    yield samples
    yield changed(samples, lambda it: it.as_indexed())
    yield (earlier := changed(samples, lambda it: it._as_earlier()))
    yield changed(earlier, lambda it: it.as_indexed())


def with_files(source: Source[Any], pin: Any) -> Source[Any]:
    def has_files(it: Source[Any] | None) -> bool:
        # A pin ends with options such as the length of windows, which this source need not share.
        return bool(it and (it.pin() == pin or (pin[1] and it.pin()[:2] == pin[:2])))

    if has_files(source):
        return source
    found = source.pinned(pin)
    if found is None and not has_files(found := source._as_earlier()):
        raise ChangedDataError(f"{source.address}: a file of the run was changed or removed")
    assert found is not None
    return found
