"""Other racks and more machines, and the rest that every layout has to come to."""

import time
from collections.abc import Iterator

from ..findings import Promise
from ..life import Life
from ..site import MACHINES, VOLUME_MIB, mount, until
from .faults import deploy, mend_all
from .table import each, step

# A letter for the rack of each machine.
LAYOUTS = ("aaa", "aab", "abb", "abc", "aabb", "aabc", "aabbc")
# The leader waits for a calm minute, and looks every 20 seconds.
QUIET_SECONDS = 90


def layouts(life: Life) -> Iterator[tuple[str, str]]:
    return each([it for it in life.working() if not life.sites[it].racks], LAYOUTS)


@step("racks", 20, layouts)
def lay_out(life: Life, name: str, racks: str) -> None:
    site = life.sites[name]
    mend_all(life, name)
    site.racks, site.machines = racks, tuple(f"node{n + 1}" for n in range(len(racks)))
    for disk in site.disks:
        if not disk.startswith(MACHINES):
            mount(site.folder / disk, VOLUME_MIB)
    site.describe()
    deploy(life, name)


@step("racks", 0, lambda life: [it for it in life.working() if life.sites[it].racks])
def come_to_rest(life: Life, name: str) -> None:
    """An idle site stops moving slots, adding groups and recoding."""
    site, last, since = life.sites[name], "", time.monotonic()

    def is_quiet() -> bool:
        nonlocal last, since
        disks = site.ask("rebalance status --json").json()["disks"]
        left = site.ask("recode status --json").json()["summary"]["progress"]["left"]
        now = f"slots {[it['slots'] for it in disks]}, {left} blobs to recode"
        if left or now != last:
            last, since = now, time.monotonic()
        return time.monotonic() - since > QUIET_SECONDS

    mend_all(life, name)
    if not until(is_quiet, 5 * QUIET_SECONDS, pause=3):
        life.end(Promise.ENDS, "an idle site comes to rest", last, name)
