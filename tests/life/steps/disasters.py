"""Losses of the metadata servers, after which the data disks or a survivor bring all back."""

import shutil
import time
from collections.abc import Iterator

from ..findings import Promise
from ..life import Life
from ..site import MACHINES, Site, shell, until
from .backups import is_at_rest, recovery_key, reopen
from .faults import empty
from .table import each, step

# The copy on the disks has everything that is this old.
COPIED_SECONDS = 10


def disasters(life: Life) -> Iterator[tuple[str, str]]:
    for name in life.working():
        hall = life.halls[name]
        if is_at_rest(life, name) and any(hall.entries()):
            yield from each([name], ["system-disks"])
            if not hall.drained:
                yield from each([name], ["system-disks-and-order", "system-disks-and-a-disk"])
            if len(life.sites[name].metadata) > 1:
                yield name, "two-metadata-servers"


@step("backups", 2, disasters)
def recover_from_losing(life: Life, name: str, lost: str) -> None:
    """One command brings back everything that was acknowledged."""
    site, hall = life.sites[name], life.halls[name]
    life.await_good(name)
    if not until(lambda: has_current_copy(site)):
        said = site.ask("recovery status").text
        life.end(Promise.ENDS, "the copy on the disks becomes current", said, name)
    line = f"deploy restore {name}/cluster.toml {recovery_key(life, name)} --minutes 2"
    if lost == "two-metadata-servers":
        line += f" --backup {name}/node3/metadata"
        site.service("kill", *(it for it in site.servers if "metadata" in it))
        for machine in MACHINES[:2]:
            empty(site.folder / machine / "metadata")
    else:
        time.sleep(COPIED_SECONDS)
        lose_system_disks(site, lost)
    dry_run = life.must(name, site.run(f"{line} --dry-run"), "the dry run of a restore")
    answer = site.run(line)
    if not answer.ok or "every object has enough" not in dry_run.out or "lost  " in answer.out:
        detail = f"{dry_run.out[-300:]} {answer.text[-500:]}"
        life.end(Promise.KEPT, "a restore loses nothing that was acknowledged", detail, name)
    for bucket in hall.buckets.values():
        bucket.approved_at_level, bucket.last_confirmed = None, None
    hall.readings.clear()
    hall.folder_copies.clear()
    hall.past.add("restored from the disks")
    hall.is_recovering = True
    life.judge()
    reopen(life, name)


def has_current_copy(site: Site) -> bool:
    answer = site.ask("recovery status --json")
    status = answer.json() if answer.ok else {}
    shown = status.get("disk_copy")
    copy = shown["on"] if isinstance(shown, dict) else {}
    has_key = copy.get("recovery_key") == status.get("keys", {}).get("recovery_key")
    return has_key and copy.get("complete_at") is not None and copy["behind_ms"] < 5000


def lose_system_disks(site: Site, lost: str) -> None:
    site.service("kill", *site.servers)
    for server in site.servers:
        folder = site.folder / server
        empty(folder) if "metadata" in server else shutil.rmtree(folder)
    one, other, spare = (site.folder / it for it in ("node1/disk1", "node2/disk2", "spare"))
    if lost.endswith("order"):
        spare.mkdir(exist_ok=True)
        for source, target in ((one, spare), (other, one), (spare, other)):
            shell("mount", "--move", source, target)
    elif lost.endswith("a-disk"):
        empty(other)
