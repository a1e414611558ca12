"""The metadata's copy on the disks: losses that it makes up for, and disks too full for it."""

import re
import shutil
import time
from collections.abc import Iterator

from ..contents import SIZES
from ..findings import Promise
from ..ground import PROBES
from ..life import Life
from ..site import COPIED_SECONDS, MACHINES, PATIENCE, Site, leave_free, restore_size, shell, until
from .access import must_name_readers
from .backups import is_at_rest, keys_and, must_restore, recovery_key, rehearse, reopen, restorable
from .directories import check_listing, listed_rules
from .faults import empty
from .table import Refused, each, step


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
    site = life.sites[name]
    await_current_copy(life, name)
    line = f"deploy restore {name}/cluster.toml --minutes 2"
    time.sleep(COPIED_SECONDS)
    life.must(name, site.run(f"{line} --dry-run"), "a rehearsal while the cluster serves")
    if lost == "two-metadata-servers":
        line += f" --backup {name}/node3/metadata"
        site.service("kill", *(it for it in site.servers if "metadata" in it))
        for machine in MACHINES[:2]:
            empty(site.folder / machine / "metadata")
    else:
        lose_system_disks(site, lost)
    dry_run = life.must(name, site.run(f"{line} --dry-run"), "the dry run of a restore")
    answer = site.run(line)
    if not answer.ok or "every object has enough" not in dry_run.out or "lost  " in answer.out:
        detail = f"{dry_run.out[-300:]} {answer.text[-500:]}"
        life.end(Promise.KEPT, "a restore loses nothing that was acknowledged", detail, name)
    go_on(life, name)
    for disk in re.findall(r"^missing  (disk\w+)", answer.out, re.MULTILINE):
        life.await_good(name)
        remove = f"disk remove {disk}"
        if not until(lambda remove=remove: site.ask(remove).ok):
            life.must(name, site.run(remove), "the removal of a healed disk")


def mistakes(life: Life) -> Iterator[tuple[str, str]]:
    return ((name, it) for name, it in restorable(life) if not life.halls[name].destruction)


@step("backups", 1, mistakes)
def undo_wrong_restore(life: Life, name: str, backup: str) -> None:
    """A backup is restored by mistake. Until the release, the disks still have the newest state."""
    site = life.sites[name]
    await_current_copy(life, name)
    time.sleep(COPIED_SECONDS)
    rehearse(life, name, backup)
    line = f"deploy restore {name}/cluster.toml --minutes 2"
    site.service("kill", *(it for it in site.servers if "metadata" in it))
    must_restore(life, name, f"{line} {keys_and(life, name, backup)}")
    until(lambda: has_current_copy(site))
    site.service("kill", *(it for it in site.servers if "metadata" in it))
    line += f" {recovery_key(life, name)}"
    choices = re.findall(r"--incarnation \d+", site.run(f"{line} --dry-run").text)
    if len(choices) < 2:
        life.end(Promise.TRUE, "a restore takes no older state in silence", backup, name)
    answer = life.must(name, site.run(f"{line} {choices[1]}"), "a restore of the earlier copy")
    if "OPEN TO ITS OWNER ALONE" in answer.out:
        life.report(Promise.KEPT, "the newest state comes back as it was", answer.out[-500:])
    people = life.halls[name].people
    if people.rules and people.rules != life.halls[name].backups[backup].rules:
        # The wrong restore has removed the directory, and storage servers may have noted that.
        people.restore(listed_rules(life, name))
    go_on(life, name)


def reclaiming(life: Life) -> Iterator[str]:
    return (it for it in life.working() if is_at_rest(life, it) and life.halls[it].reclaims)


@step("volumes", 1, reclaiming)
def delete_while_full(life: Life, name: str) -> None:
    """No disk has room for the metadata's copy. A deleted object leaves the disks all the same."""
    site = life.sites[name]
    await_current_copy(life, name)
    client, at = site.s3("steward0"), {"Bucket": PROBES, "Key": "deleted"}
    if not client.call("put_object", PATIENCE, Body=bytes(SIZES["large"]), **at).ok:
        raise Refused

    def dead_blobs() -> int | None:
        return (site.status().get("health") or {}).get("waiting")

    for disk in site.disks:
        leave_free(site.folder / disk, 4096)
    client.call("delete_object", PATIENCE, **at)
    until(dead_blobs, 10)
    if not until(lambda: dead_blobs() == 0):
        life.report(Promise.ENDS, "a full site can delete", site.ask("status").text)
    for disk in site.disks:
        restore_size(site.folder / disk)
    until(lambda: life.probe(name, 0).ok)
    life.halls[name].is_recovering = True


def await_current_copy(life: Life, name: str) -> None:
    site = life.sites[name]
    life.await_good(name)
    if not until(lambda: has_current_copy(site)):
        said = site.ask("recovery status").text
        life.end(Promise.ENDS, "the copy on the disks becomes current", said, name)


def go_on(life: Life, name: str) -> None:
    """The site has everything but what each restore removes."""
    hall = life.halls[name]
    for bucket in hall.buckets.values():
        bucket.approved_at_level, bucket.last_confirmed = None, None
    hall.folder_copies.clear()
    hall.past.add("restored from the disks")
    hall.is_recovering = True
    hall.people.restore(hall.people.rules)
    # Before the judge reads again.
    must_name_readers(life, name)
    check_listing(life, name)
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
