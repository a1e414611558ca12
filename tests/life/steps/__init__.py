"""What users do, and what happens to them. Each file has the steps of one subject."""

import contextlib
from typing import NamedTuple

from ..life import Life
from . import (  # noqa: F401 - importing a file declares its steps
    access,
    backups,
    chains,
    clocks,
    datasets,
    departures,
    destruction,
    directories,
    disasters,
    failover,
    faults,
    folders,
    half_broken,
    held_shards,
    histories,
    layouts,
    lineage,
    media,
    mirrors,
    mounting,
    near,
    objects,
    protection,
    replication,
    returns,
    slips,
    upkeep,
    volumes,
)
from .table import STEPS, Refused

__all__ = ["ENDING", "KINDS", "STEPS", "Refused", "last_step"]


class Kind(NamedTuple):
    # How often it is turned on, relative to the others.
    weight: int
    # The kinds that come with it.
    needs: tuple[str, ...] = ()
    # Seeds that are multiples of this turn it on. A weight would change what every seed draws.
    every: int = 0
    # Successive multiples turn on one of these kinds each, and then all. A life ends at its first
    # finding, so a step that is always offered would hide what the others find.
    parts: tuple[str, ...] = ()

    def parts_of(self, seed: int) -> tuple[str, ...]:
        turns = [self.parts, *((it,) for it in self.parts)]
        return turns[seed // self.every % len(turns)]


# What a seed can turn on. The steps of "objects" are always offered.
KINDS = {
    "versions": Kind(2),
    "locks": Kind(1, ("versions",)),
    "shards": Kind(3),
    "keys": Kind(2),
    "access": Kind(1),
    "labels": Kind(1, ("access",)),
    "datasets": Kind(3),
    "import": Kind(2),
    "replication": Kind(3, ("transfers",)),
    "media": Kind(3, ("transfers", "datasets")),
    "failover": Kind(3, ("transfers", "replication")),
    "erasure": Kind(6),
    "destruction": Kind(2),
    "backups": Kind(2),
    "undo": Kind(2, ("backups",)),
    "servers": Kind(2),
    "replicas": Kind(2, ("servers",)),
    "restarts": Kind(2),
    "disks": Kind(2),
    "folders": Kind(2),
    "volumes": Kind(1),
    "recoding": Kind(2),
    "drains": Kind(1),
    "directories": Kind(0, ("access", "labels", "backups"), every=7),
    "chains": Kind(0, ("transfers", "replication", "datasets", "erasure"), every=11),
    "returns": Kind(
        0, ("erasure", "import", "destruction", "transfers", "replication", "datasets"), every=15
    ),
    "mounts": Kind(0, ("datasets", "access", "labels", "shards", "erasure"), every=12),
    "clocks": Kind(
        0,
        ("locks", "versions", "backups", "servers"),
        every=13,
        parts=("certificates", "retentions", "dates", "addresses"),
    ),
    "histories": Kind(
        0, ("datasets", "access", "labels", "transfers", "media", "erasure", "destruction"), every=5
    ),
    "layouts": Kind(0, ("servers", "restarts"), every=17, parts=("racks", "space")),
    "protection": Kind(0, ("access", "labels", "keys", "import", "directories"), every=14),
    "takedowns": Kind(0, ("erasure", "replicas", "servers"), every=23),
    "near": Kind(0, ("servers", "restarts", "disks", "drains", "recoding"), every=29),
    "lineage": Kind(0, ("datasets", "labels", "erasure", "transfers", "media"), every=19),
    "departures": Kind(0, ("replicas", "servers", "access", "destruction", "backups"), every=16),
    "holds": Kind(0, ("backups", "drains", "recoding", "disks", "destruction"), every=21),
}
# These are taken at the end of a life, in this order, for as long as one can be.
ENDING = (
    faults.mend,
    destruction.end_waiting_time,
    destruction.finish_destruction,
    chains.settle_requests,
    upkeep.await_recoding,
    upkeep.finish_drain,
    mounting.unmount,
    layouts.come_to_rest,
)


def last_step(life: Life) -> None:
    """Once all work has ended, the sites are good and have kept their records."""
    for name, hall in life.halls.items():
        upkeep.check(life, name)
        with contextlib.suppress(Refused):
            held_shards.rehearse_held(life, name)
        if any(it.inputs for it in life.origins.values()):
            lineage.show_lineage(life, name)
        if hall.readings:
            # A report is refused if a part of a trail was cut off, or lost with too many disks.
            with contextlib.suppress(Refused):
                access.read_audit(life, name)
        for bucket in hall.buckets.values():
            if bucket.is_mirror:
                mirrors.check_kept(life, bucket)
