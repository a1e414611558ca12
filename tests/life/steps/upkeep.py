"""The operator's work: recoding, drains, healing, maintenance and restarts."""

import itertools
import time
from collections.abc import Iterator

from ..findings import Promise
from ..life import Life
from ..model import Bucket, Trouble
from ..site import MACHINES, PATIENCE, Answer, until
from .faults import break_, deploy, may_break, must_tolerate
from .table import Refused, accepted, each, step

# A gateway's session ends unless it is renewed within this time.
SESSION_SECONDS = 60


def calm(life: Life) -> list[str]:
    """Sites without a fault, or with a dead disk that holds nothing any more."""
    halls = ((name, life.halls[name]) for name in life.working())
    return [name for name, it in halls if all(t.sort == "healed" for t in it.troubles.values())]


@step(
    "recoding",
    4,
    lambda life: each(
        [it for it in life.buckets() if it.names], ("2+1", "1+1", "4+2", "even", "segments")
    ),
)
def recode(life: Life, bucket: Bucket, goal: str) -> None:
    option = "--profile" if "+" in goal else "--cut"
    accepted(life.run(bucket, f"recode start {bucket.name} {option} {goal}"))
    life.hall(bucket).is_recoding = True
    life.hall(bucket).past.add("objects were recoded")


@step("recoding", 1, lambda life: [it for it in life.buckets() if life.hall(it).is_recoding])
def stop_recoding(life: Life, bucket: Bucket) -> None:
    accepted(life.run(bucket, f"recode stop {bucket.name}"))


@step("recoding", 3, lambda life: [it for it in calm(life) if life.halls[it].is_recoding])
def await_recoding(life: Life, name: str) -> None:
    site = life.sites[name]

    def has_ended() -> bool:
        status = site.ask("recode status")
        return status.ok and (" running " not in status.out or "wait" in status.out)

    if not until(has_ended, 2 * PATIENCE, pause=1):
        life.end(Promise.ENDS, "a recoding ends", site.ask("recode status").text, name)
    life.halls[name].is_recoding = False


def drainable(life: Life) -> Iterator[tuple[str, str]]:
    for name in calm(life):
        if not life.halls[name].drained:
            yield from each([name], life.sites[name].disks)


@step("drains", 3, drainable)
def drain(life: Life, name: str, disk: str) -> None:
    site, hall = life.sites[name], life.halls[name]
    accepted(site.run(f"disk drain {site.disk_id(disk)}"))
    hall.drained, hall.is_draining = disk, True
    hall.folder_copies.discard(disk)


def draining(life: Life) -> list[str]:
    return [name for name in calm(life) if life.halls[name].is_draining]


@step("drains", 1, draining)
def cancel_drain(life: Life, name: str) -> None:
    site, hall = life.sites[name], life.halls[name]
    accepted(site.run(f"disk drain {site.disk_id(hall.drained)} --cancel"))
    hall.drained, hall.is_draining = "", False


@step("drains", 2, draining)
def finish_drain(life: Life, name: str) -> None:
    site, hall = life.sites[name], life.halls[name]
    line = f"disk remove {site.disk_id(hall.drained)}"
    if not until(lambda: site.ask(line).ok, 2 * PATIENCE, pause=2):
        status = site.run("rebalance status").text
        if "wait" in status:
            raise Refused
        life.end(Promise.ENDS, "a drain ends", f"{site.run(line).text} {status}", name)
    life.record(f"{name}: strongroom {line}")
    hall.is_draining, site.removed = False, hall.drained
    site.describe()


@step("drains", 1, lambda life: each(life.working(), ("rebalance start", "rebalance stop")))
def rebalance(life: Life, name: str, command: str) -> None:
    accepted(life.sites[name].run(command))


def healing(life: Life) -> Iterator[tuple[str, str]]:
    for name in life.working():
        troubles = life.halls[name].troubles
        lost = [it for it in life.sites[name].disks if f"{it} is lost" in troubles]
        if len(troubles) == 1 and all(it.sort == "storage" for it in troubles.values()):
            yield from each([name], lost)


@step("disks", 5, healing)
def await_healing(life: Life, name: str, disk: str) -> None:
    """The other disks rebuild a lost one, or the status says why they do not."""
    site, hall = life.sites[name], life.halls[name]
    number = site.disk_id(disk)

    def is_not_needed() -> bool:
        disks = site.listed_disks()
        is_absent = any(it["disk_text"] == number and it["state_text"] == "absent" for it in disks)
        return is_absent and site.status().get("verdict", {}).get("level") == "good"

    def outcome() -> str:
        status = site.ask("repair status").out
        # A new disk may be lost before it has got anything.
        if "nothing is moved" in status and is_not_needed():
            return "empty"
        return next((it for it in (": rebuilt on", "waits") if it in status), "")

    if not (ended := until(outcome, 2 * PATIENCE, pause=1)):
        life.end(Promise.ENDS, "healing ends", site.ask("repair status").text, name)
    site.run("repair status")
    if ended in ("waits", "empty"):
        raise Refused
    lost = hall.troubles.pop(f"{disk} is lost")
    hall.troubles[f"{disk} is healed"] = Trouble("healed", lost.mend)
    hall.is_recovering = True


@step("drains", 1, lambda life: set(may_break(life, "pause")) & set(life.working()))
def pause_repair(life: Life, name: str) -> None:
    site = life.sites[name]
    break_(
        life,
        name,
        "repair is paused",
        "pause",
        lambda: life.must(name, site.run("repair resume"), "resuming"),
    )
    life.must(name, site.run("repair pause"), "`repair pause`")


@step(
    "disks",
    1,
    lambda life: each(set(may_break(life, "maintenance")) & set(life.working()), MACHINES),
)
def begin_maintenance(life: Life, name: str, machine: str) -> None:
    site, server = life.sites[name], f"--server {machine}/storage"
    break_(
        life,
        name,
        "a maintenance runs",
        "maintenance",
        lambda: site.run(f"maintenance end {server}"),
    )
    # It is refused if another storage server is away.
    site.run(f"maintenance start {server} --for 2h")


def only_in_maintenance(life: Life) -> list[str]:
    return [it for it in life.working() if list(life.halls[it].troubles) == ["a maintenance runs"]]


@step("disks", 3, only_in_maintenance)
def overreach_maintenance(life: Life, name: str) -> None:
    """Two of three storage servers leave no group for uploads."""
    site = life.sites[name]
    life.await_good(name)
    listed = site.ask("maintenance ls").out
    others = [f"--server {it}/storage" for it in MACHINES if it not in listed]
    answers = [site.run(f"maintenance start {it} --for 2h") for it in others]
    for server in others:
        site.run(f"maintenance end {server}")
    if all(it.ok for it in answers):
        life.report(Promise.TRUE, "a maintenance leaves enough servers", f"{listed} {others}")


def stoppable(life: Life) -> Iterator[tuple[str, str]]:
    for name in life.working():
        servers = life.sites[name].servers
        if not life.halls[name].troubles:
            yield from each([name], [*servers, *map("+".join, itertools.combinations(servers, 2))])


@step("restarts", 3, stoppable)
def stop_if_allowed(life: Life, name: str, servers: str) -> None:
    """After a yes of `server may-stop`, everything can be read and written without the servers."""
    site, stopped = life.sites[name], servers.split("+")
    life.await_good(name)
    accepted(site.run(f"server may-stop {' '.join(stopped)}"))
    site.service("kill", *stopped)
    must_tolerate(life, name)
    life.judge()
    site.service("start", *stopped)
    life.halls[name].is_recovering = True


def replicated(life: Life, is_replicated: bool) -> list[str]:
    return [name for name in calm(life) if (len(life.sites[name].metadata) > 1) == is_replicated]


@step("replicas", 20, lambda life: {"a"} & set(replicated(life, False)))
def add_metadata_servers(life: Life, name: str) -> None:
    site = life.sites[name]
    life.await_good(name)
    site.metadata = MACHINES
    site.describe()
    deploy(life, name)


@step("replicas", 1, lambda life: each(replicated(life, True), MACHINES))
def hand_over(life: Life, name: str, machine: str) -> None:
    accepted(life.sites[name].run(f"metadata transfer {machine}/metadata"))


@step("restarts", 2, calm)
def restart_in_turn(life: Life, name: str) -> None:
    life.await_good(name)
    answer = life.sites[name].run(f"upgrade {name}/cluster.toml --minutes {PATIENCE // 60}")
    if not answer.ok:
        troubles = "".join(f"; {it}" for it in (*life.halls[name].troubles, *life.halls[name].past))
        life.report(Promise.ENDS, "a good site can be upgraded", answer.text[-400:] + troubles)
        raise Refused
    must_tolerate(life, name)


@step("disks", 1, calm)
def check(life: Life, name: str) -> None:
    """A good site lacks no shard."""
    life.await_good(name)
    site = life.sites[name]

    def is_clean() -> bool:
        collect_orphans(life, name, at_once=True)
        return site.ask("check --deep").ok

    if not life.halls[name].troubles and not until(is_clean, pause=3):
        life.end(
            Promise.TRUE, "good means that no shard is missing", site.run("check --deep").text, name
        )
    life.must(name, site.run("metadata audit"), "`metadata audit`")
    check_jobs(life, name)


def collect_orphans(life: Life, name: str, at_once: bool = False) -> None:
    """Added time ends a gateway's lease. What it writes until it notices is never committed.

    Each disk would remove these orphans within an hour. Once every gateway has noticed and the
    disks are clean, added time excuses no further orphan.
    """
    hall, site = life.halls[name], life.sites[name]
    if hall.time_added_at is None or hall.troubles:
        return
    is_noticed = time.monotonic() > hall.time_added_at + SESSION_SECONDS
    if not is_noticed and not at_once:
        return
    if has_only_orphans(answer := site.ask("check --json")):
        site.run("check --repair")
        answer = site.ask("check --json")
    if answer.ok and is_noticed:
        life.record(f"{name}: no orphan of the added time is left")
        hall.time_added_at = None


def has_only_orphans(check: Answer) -> bool:
    if check.ok or not check.out:
        return False
    disks = check.json()["outcome"]["disks"]
    kinds = ("away", "missing", "repairing", "extra", "stray", "corrupt")
    return {kind for disk in disks for kind in kinds if disk.get(kind)} == {"extra"}


def check_jobs(life: Life, name: str) -> None:
    """At a site without a fault, every server's jobs are known, and none of them fails."""
    site, failed = life.sites[name], ("retrying", "failing")

    def are_fine() -> bool:
        answer = site.ask("jobs --json")
        if not answer.ok:
            return False
        lists = [server["jobs"] for server in answer.json()]
        return all(jobs and all(job["state"] not in failed for job in jobs) for jobs in lists)

    def awaits_backup() -> bool:
        jobs = (job for server in site.ask("jobs --json").json() for job in server["jobs"] or ())
        return {job["name"] for job in jobs if job["state"] in failed} == {"backups"}

    if life.halls[name].troubles or until(are_fine, pause=2):
        return
    # A scheduled backup that has failed is tried again after ten minutes.
    if not (awaits_backup() and until(are_fine, 600, pause=5)):
        life.end(Promise.ENDS, "no job fails at a mended site", site.run("jobs").text, name)


@step("drains", 1, lambda life: each(calm(life), ("whole", "killed")))
def bench(life: Life, name: str, end: str) -> None:
    """It leaves no bucket, also if it is killed. The judge shows that nothing else changes."""
    site, line = life.sites[name], "bench --only s3,disks --seconds 1 --streams 2 --size 32MiB"
    if end == "whole":
        site.run(line)
    else:
        life.record(f"{name}: strongroom {line}, killed after its first uploads")
        with site.begin(line) as process:
            next((it for it in process.stderr or () if it.startswith("S3 2")), None)
            process.kill()

    def is_clean() -> bool:
        left = site.ask("bench clean")
        return left.ok and "strongroom-bench-" not in left.text

    if not until(is_clean, 2 * PATIENCE, pause=1):
        life.report(Promise.ENDS, "a measurement removes its bucket", site.ask("bench clean").text)
