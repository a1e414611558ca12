"""The state of a `StreamingDataset` as a dictionary."""

from __future__ import annotations

import json
from typing import Any, NamedTuple

from strongroom import course
from strongroom.cursor import Place
from strongroom.earlier.states import earlier_forms
from strongroom.errors import ChangedDataError
from strongroom.mixture import Mixture
from strongroom.saved_identity import describe, has_samples, replaced_version
from strongroom.source import Ordering, Samples

ORDER, RUN = "\norder ", "\nrun "


class RunOrder(NamedTuple):
    """All that decides the order of a run, beside its samples."""

    seed: int
    shuffle: bool
    version: int = 1
    batch_size: int = 1
    readers: int = 0
    """0: no loop has needed this number."""
    samples: str = ""
    """Their name in `RunSamples`."""

    @property
    def ordering(self) -> Ordering:
        return Ordering(self.version, self.batch_size, self.readers or 1)

    @property
    def shuffling_seed(self) -> int | None:
        return self.seed if self.shuffle else None


def encode(
    place: Place,
    order: RunOrder,
    samples: Samples[Any],
    versions: dict[str, str],
    record: tuple[str, bool],
) -> dict[str, Any]:
    text, is_plain = record
    run = f"{ORDER}{order.version} {order.batch_size} {order.readers}{RUN}{text}"
    # `torch.distributed.checkpoint` refuses a checkpoint that lacks one of these keys. So a new
    # key would make all earlier checkpoints unreadable.
    return {
        "version": 1 if order.version == 1 and is_plain else 2,
        "epoch": place.epoch,
        "position": place.position,
        "seed": order.seed,
        "shuffle": order.shuffle,
        "samples": len(samples),
        "fingerprint": describe(samples, versions) + run,
    }


class SavedRun:
    def __init__(self, state: dict[str, Any]) -> None:
        if "version" not in state:
            raise ValueError(f"this is no state of a StreamingDataset: its keys are {list(state)}")
        if state["version"] not in (1, 2):
            raise ValueError("the state was saved by a later release of strongroom")
        self.place = Place(state["epoch"], state["position"])
        self.order = RunOrder(state["seed"], state["shuffle"])
        self._length, self._identity = state["samples"], state["fingerprint"]
        self._record: course.Record | None = None
        if isinstance(self._identity, str) and RUN in self._identity:
            self._identity, _, run = self._identity.rpartition(ORDER)
            ordering, _, text = run.partition(RUN)
            version, batch_size, readers = map(int, ordering.split())
            self.order = self.order._replace(
                version=version, batch_size=batch_size, readers=readers
            )
            self._record = json.loads(text)

    def samples(
        self, given: Samples[Any], versions: dict[str, str], *, knows_place: bool = True
    ) -> tuple[Samples[Any], Place]:
        """What the run goes on with, and where. `given` has the order of the state."""
        if replaced := replaced_version(self._identity, versions):
            raise ChangedDataError(f"the version was removed and named again: {replaced}")
        found: tuple[Samples[Any] | None, Place] | None
        if self._record is None:
            ways = earlier_forms(given)
            found = next((it for it in ways if has_samples(self._identity, it)), None), self.place
            for guard in () if found[0] is None else course.guards_of(given):
                guard.resume(compares=False)
        elif knows_place:
            found = course.resumed(given, self._record, self.order.shuffling_seed, self.place)
        else:
            found = course.restored(given, self._record), self.place
        if found is None or found[0] is None:
            raise ChangedDataError(
                f"the data set has changed: the state was saved with {self._length} samples, "
                f"now there are {len(given)}, or others. Names, bytes and ETags of files "
                "count, and options that decide the order: weights, length, streams or a split"
                + self._advice(given, knows_place)
            )
        return found[0], found[1]

    def _advice(self, given: Samples[Any], knows_place: bool) -> str:
        if not isinstance(given, Mixture):
            return ""
        if not given.allow_changes:
            return ". To go on with other weights or sources, pass allow_changes=True to Mixture"
        if self._record is None:
            return (
                ". An earlier release has saved this state: load it into a data set with the "
                "earlier mixture, and pass on the state_dict() of that"
            )
        if not knows_place:
            return (
                ". Workers of StatefulDataLoader cannot change a mixture: train with "
                "strongroom.torch.DataLoader, or give the weights a schedule from the start"
            )
        return ""
