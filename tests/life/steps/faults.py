"""What breaks, and its repair. A site has at most one fault of each sort, which it must tolerate.

Before a further fault, the operators wait until `status` says "good". So whatever fails afterwards
also refutes that claim.
"""

import functools
import os
import random
import re
import shutil
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from ..findings import Promise
from ..life import Life
from ..model import Trouble
from ..site import COPIED_SECONDS, PATIENCE, Answer, leave_free, mount, restore_size, shell, until
from .access import ending_sessions
from .table import each, step

# `status` notices a silent server after 20 seconds.
STATUS_SECONDS = 35


def may_break(life: Life, sort: str) -> Iterator[str]:
    for name, hall in life.halls.items():
        sorts = {trouble.sort for trouble in hall.troubles.values()}
        if not sorts or (sort not in sorts and not hall.is_recovering and hall.is_working):
            yield name


def servers(life: Life, role: str) -> Iterator[tuple[str, str]]:
    for name in may_break(life, role):
        yield from each([name], [it for it in life.sites[name].servers if it.endswith(role)])


def all_servers(life: Life) -> Iterator[tuple[str, str]]:
    return (it for role in ("metadata", "storage", "gateway") for it in servers(life, role))


def disks(life: Life) -> Iterator[tuple[str, str]]:
    for name in may_break(life, "storage"):
        yield from each(
            [name], [it for it in life.sites[name].disks if it != life.halls[name].drained]
        )


def break_(life: Life, name: str, what: str, sort: str, mend: Callable, effect: str = "") -> None:
    """Announces a fault. `effect`: see `Trouble`."""
    hall = life.halls[name]
    if not hall.troubles:
        life.await_good(name)
    life.record(f"{name}: {what}")
    hall.troubles[what] = Trouble(sort, mend, effect)


def must_tolerate(life: Life, name: str) -> None:
    if life.halls[name].is_working:
        life.must(name, life.probe(name, PATIENCE / 2), "a write")


def mendable(life: Life) -> Iterator[tuple[str, ...]]:
    """An outage is mended first, since the other repairs take commands."""
    for name, hall in life.halls.items():
        for what, trouble in hall.troubles.items():
            if trouble.effect or hall.is_working:
                yield name, *what.split()


@step("objects", 3, mendable)
def mend(life: Life, name: str, *words: str) -> None:
    hall = life.halls[name]
    hall.troubles.pop(" ".join(words)).mend()
    hall.is_recovering = True
    must_tolerate(life, name)


def mend_all(life: Life, name: str) -> None:
    """For steps that need a good site. If they waited for one, most lives would never take them."""
    while trouble := next(mendable(life), None):
        mend(life, *trouble)
    life.await_good(name)


@step("servers", 5, all_servers)
def kill(life: Life, name: str, server: str) -> None:
    site, role = life.sites[name], server.split("/")[1]
    is_only = sum(it.endswith(role) for it in site.servers) == 1
    start = functools.partial(site.service, "start", server)
    break_(life, name, f"{server} is down", role, start, "outage" if is_only else "")
    site.service("kill", server)
    must_tolerate(life, name)


@step("servers", 1, lambda life: [it for it in life.working() if not life.halls[it].troubles])
def kill_all(life: Life, name: str) -> None:
    site = life.sites[name]
    site.service("kill", *site.servers)
    site.service("start", *site.servers)
    life.halls[name].is_recovering = True
    must_tolerate(life, name)


def steady(life: Life) -> Iterator[tuple[str, str]]:
    return (it for it in servers(life, "storage") if not life.halls[it[0]].troubles)


@step("servers", 1, steady)
def flap(life: Life, name: str, server: str) -> None:
    """The server is away most of the time, and never for long enough to be healed."""
    site = life.sites[name]
    life.await_good(name)

    def is_flagged() -> bool:
        return bool(site.status().get("checkup", {}).get("flapping"))

    for _ in range(8):
        site.service("kill", server)
        time.sleep(8)
        site.service("start", server)
        if until(is_flagged, 4):
            break
    else:
        life.report(Promise.TRUE, "a server that flaps is flagged", site.ask("status").text)
    status = site.status()
    has_slots = any(it["remedy"] != "healed" for it in status["checkup"]["flapping"])
    if has_slots and status["verdict"]["level"] == "good":
        life.report(Promise.TRUE, "good means that nothing flaps", site.ask("status").text)
    life.halls[name].is_recovering = True
    must_tolerate(life, name)


def replaceable(life: Life) -> Iterator[tuple[str, str]]:
    """The first machine makes the operators' certificates."""
    return (it for it in servers(life, "metadata") if it[1] != "node1/metadata")


@step("replicas", 1, replaceable)
def lose_metadata_server(life: Life, name: str, server: str) -> None:
    site, hall = life.sites[name], life.halls[name]

    def replace() -> None:
        with ending_sessions(life, name):
            life.must(name, site.run(f"server revoke {server}"), "revoking a lost server")
        deploy(life, name)

    if hall.troubles:
        # The disks may lack its last records.
        hall.readings.clear()
    break_(life, name, f"{server} is lost", "metadata", replace)
    time.sleep(COPIED_SECONDS if hall.readings else 0)
    site.service("kill", server)
    empty(site.folder / server)
    hall.folder_copies.discard(server)
    must_tolerate(life, name)


def reinstallable(life: Life) -> Iterator[tuple[str, str]]:
    halls = life.halls
    return (
        it
        for it in servers(life, "storage")
        if not halls[it[0]].troubles and not halls[it[0]].drained
    )


@step("servers", 1, reinstallable)
def lose_storage_server(life: Life, name: str, server: str) -> None:
    """Its machine loses the system disk. A new server there adopts the data disks."""
    site, hall, machine = life.sites[name], life.halls[name], server.split("/")[0]
    address, folders = site.address(machine), [it for it in site.disks if it.startswith(machine)]

    def run(line: str) -> Answer:
        return life.must(name, site.run(line), f"`{line}`")

    def replace() -> None:
        if (site.folder / server).exists():
            # `deploy apply` has taken the machine back, while it mended another server.
            return deploy(life, name)
        run(f"server revoke {server}")
        run(f"token create --role storage --out token-{life.moment}")
        places = f"--listen {address}:9100 --admin {address}:9101 --health {address}:9102"
        places += f" --disks {','.join(str(site.folder / it) for it in folders)}"
        joined = run(f"join --token @token-{life.moment} --data {site.folder / server} {places}")
        number = re.search(r"joined +storage\D*(\w+)", joined.out)[1]
        run(f"server name {number} {machine}")
        site.service("start", server)
        for disk in numbers:
            until(lambda disk=disk: site.ask(f"disk adopt {disk} {number}").ok, 30)
            life.record(f"{name}: strongroom disk adopt {disk} {number}")

    def mend_it() -> None:
        replace()
        # The model does not follow disks back to a server that is gone.
        for backup in hall.backups.values():
            backup.state = "unknown" if backup.state == "restorable" else backup.state

    break_(life, name, f"{server} is lost", "storage", mend_it)
    numbers = [site.disk_id(it) for it in folders]
    site.service("kill", server)
    shutil.rmtree(site.folder / server)
    hall.folder_copies -= set(folders)
    must_tolerate(life, name)


def deploy(life: Life, name: str) -> None:
    site, hall = life.sites[name], life.halls[name]
    line = f"deploy apply {name}/cluster.toml"
    # With troubles, it joins the servers, and would then wait in vain for a whole cluster.
    line += " --minutes 0" if hall.troubles else ""
    answer = site.run(line)
    # It refuses servers that look lost, and then a drain that the file does not name.
    ways_out = [r"server revoke \w+"] if hall.troubles else []
    ways_out += [r"disk drain \w+ --cancel"] if hall.is_draining else []
    for way_out in ways_out:
        commands = re.findall(rf"^  strongroom ({way_out})$", answer.text, re.MULTILINE)
        for command in commands:
            life.must(name, site.run(command), "the command that a refusal names")
            if command.endswith("--cancel"):
                hall.drained, hall.is_draining = "", False
        if commands:
            answer = site.run(line)
    if not hall.troubles:
        life.must(name, answer, "`deploy apply`")


@step("disks", 2, disks)
def lose_disk(life: Life, name: str, disk: str) -> None:
    site = life.sites[name]

    def is_replaced() -> bool:
        # Until it notices the loss, the server may begin a volume in the emptied folder.
        if site.disk_id(disk) in (number, None) and not (site.folder / disk / "stamp").exists():
            empty(site.folder / disk)
        return site.ask(f"disk replace {number}").ok

    def replace() -> None:
        if not until(is_replaced, 20) and site.disk_id(disk) in (number, None):
            life.must(name, site.run(f"disk replace {number}"), "`disk replace`")

    break_(life, name, f"{disk} is lost", "storage", replace)
    number = site.disk_id(disk)
    life.halls[name].folder_copies.discard(disk)
    empty(site.folder / disk)


@step("disks", 2, disks)
def damage_disk(life: Life, name: str, disk: str) -> None:
    """Changes a byte here and there in its volumes. A scrub finds that."""
    site = life.sites[name]

    def scrub() -> None:
        # It exits with 1 if it finds damage.
        number = site.disk_id(disk)
        found = site.run(f"scrub start {number} --wait")
        site.run("check --deep --repair")
        told = f"scrub of {number} .*" + ("are intact" if found.ok else "were damaged")
        if "ROUND" in found.out and not until(lambda: re.search(told, site.ask("events").out), 20):
            life.report(Promise.TRUE, "the end of a scrub is an event", site.ask("events").text)

    break_(life, name, f"{disk} is damaged", "storage", scrub)
    dice = random.Random(life.moment)
    for volume in (it for it in (site.folder / disk).rglob("*") if it.stat().st_size > 50_000):
        with volume.open("r+b") as file:
            for _ in range(4):
                file.seek(dice.randrange(min(volume.stat().st_size, 1_000_000)))
                file.write(b"\xa5")


@step("folders", 2, disks)
def unmount_disk(life: Life, name: str, disk: str) -> None:
    hide(life, name, disk, "storage")


@step(
    "folders", 4, lambda life: [it for it in may_break(life, "backups") if life.halls[it].backups]
)
def unmount_backups(life: Life, name: str) -> None:
    hide(life, name, "backups", "backups")
    life.halls[name].past.add("the folder of backups was away")
    # Long enough for the leader to look at it.
    time.sleep(15)


def hide(life: Life, name: str, folder: str, sort: str) -> None:
    """Leaves an empty mount point."""
    path = life.sites[name].folder / folder
    break_(life, name, f"{folder} is away", sort, lambda: shell("umount", "--lazy", path))
    mount(path, 16)


def copyable(life: Life) -> Iterator[tuple[str, str]]:
    """A folder is copied or put back while its server is stopped."""
    for name, folder in (*disks(life), *replaceable(life)):
        if not life.halls[name].troubles:
            yield name, folder


@step(
    "folders", 3, lambda life: [it for it in copyable(life) if not life.halls[it[0]].folder_copies]
)
def copy_folder(life: Life, name: str, folder: str) -> None:
    def copy(path: Path) -> None:
        shutil.rmtree(f"{path}.older", ignore_errors=True)
        shell("cp", "-a", path, f"{path}.older")

    while_stopped(life, name, folder, copy)
    life.halls[name].folder_copies.add(folder)


@step(
    "folders",
    3,
    lambda life: [it for it in copyable(life) if it[1] in life.halls[it[0]].folder_copies],
)
def revert_folder(life: Life, name: str, folder: str) -> None:
    """As when a virtual machine is reset to a snapshot."""

    def revert(path: Path) -> None:
        empty(path)
        shell("cp", "-a", f"{path}.older/.", path)

    while_stopped(life, name, folder, revert)
    hall = life.halls[name]
    hall.folder_copies.clear()
    if "metadata" in folder:
        hall.readings.clear()
        hall.has_cut_trail = True
        hall.past.add("a metadata server was started from an older folder")


def while_stopped(life: Life, name: str, folder: str, change: Callable[[Path], None]) -> None:
    site = life.sites[name]
    server = folder if "metadata" in folder else f"{folder.split('/')[0]}/storage"
    life.await_good(name)
    site.service("stop", server)
    life.record(f"{name}: {change.__name__} {folder}")
    change(site.folder / folder)
    site.service("start", server)
    life.halls[name].is_recovering = True


def volumes(life: Life) -> Iterator[tuple[str, str]]:
    yield from disks(life)
    yield from servers(life, "metadata")
    calm = [name for name, hall in life.halls.items() if not hall.troubles]
    yield from each(calm, ("all-disks", "all-metadata"))


@step("volumes", 4, volumes)
def fill(life: Life, name: str, volume: str) -> None:
    """Something else takes all free space."""
    site = life.sites[name]
    metadata = [it for it in site.servers if "metadata" in it]
    folders = {"all-disks": site.disks, "all-metadata": metadata}.get(volume, [volume])
    sort = "metadata" if "metadata" in volume else "storage"
    effect = "outage" if folders == metadata else "full" if folders == site.disks else ""

    def free() -> None:
        for folder in folders:
            restore_size(site.folder / folder)
        # A server that could not write may have ended, and systemd starts it again.
        site.service("start", *(it for it in folders if it in site.servers))
        if effect == "full":
            until(lambda: life.probe(name, 0).ok)

    break_(life, name, f"{volume} is full", sort, free, effect)
    for folder in folders:
        leave_free(site.folder / folder, 3 << 20 if sort == "metadata" else 1 << 16)
    must_tolerate(life, name)


def troubled(life: Life) -> list[str]:
    return [name for name, it in life.halls.items() if set(it.troubles) - it.asked_about]


@step("objects", 3, troubled)
def ask_status(life: Life, name: str) -> None:
    """While `status` says "good", a write works, and no server is down."""
    site, hall = life.sites[name], life.halls[name]
    hall.asked_about |= set(hall.troubles)

    def is_good() -> bool:
        return site.status().get("verdict", {}).get("level") == "good"

    def is_true() -> bool:
        return not is_good() or life.probe(name, 0).ok

    answer = site.ask("status")
    if answer.ok and "WARNING" in answer.out:
        life.report(Promise.TRUE, "a warning shows in the exit code", answer.text)
    # A storage server may be down and healed.
    down = [it for it in hall.troubles if re.search("(metadata|gateway) is (down|lost)", it)]
    if down and is_good():
        life.report(Promise.TRUE, "good means that no server is down", ", ".join(down))
    if not hall.is_working:
        # A full volume is noticed a little later.
        until(lambda: not life.probe(name, 0).ok, 15)
    if not until(is_true, STATUS_SECONDS, pause=2):
        causes = [what for what, it in hall.troubles.items() if it.effect]
        troubles = ", ".join(causes or hall.troubles)
        detail = f"{name} is good, and a write answers {life.probe(name, 0)}; {troubles}"
        life.report(Promise.TRUE, "good means that a write works", detail)


def empty(folder: Path) -> None:
    for path in folder.iterdir():
        shutil.rmtree(path) if path.is_dir() else os.unlink(path)
