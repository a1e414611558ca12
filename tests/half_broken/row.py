"""One row of the table in namespaces of its own: `python -m half_broken.row JOB`, with JSON."""

import concurrent.futures
import contextlib
import itertools
import json
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .faults import FAULTS, Fault
from .hall import GATEWAYS, ROLES, VOTERS, Hall, until
from .job import BUCKET, Job, client

NAMED_WITHIN = 30
# A disk that nobody reaches is absent after 15 s.
LASTS = 22
# Whom each role loses when one of its links is cut.
PEERS = {"leader": "follower", "follower": "gateway"}


@dataclass
class Break:
    """A fault at a machine, written as ROLE:FAULT or ROLE:FAULT:PEER."""

    fault: Fault
    machine: str
    peer: str
    is_volume: bool

    @classmethod
    def parse(cls, text: str, machines: dict[str, str]) -> "Break":
        role, fault, *peer = text.split(":")
        other = machines[peer[0] if peer else PEERS.get(role, "leader")]
        return cls(FAULTS[fault], machines[role], other, fault.startswith("volume"))

    @property
    def is_harmless(self) -> bool:
        """No request needs a gateway's volume."""
        return self.is_volume and ROLES[self.machine] == "gateway"

    def is_named(self, status: dict[str, Any]) -> bool:
        if self.is_harmless:
            return True
        if status.get("verdict", {}).get("level", "good") == "good":
            return False
        names = {it["node"]: it["name"] for it in status["server_names"]}
        for it in status.get("checkup", {}).get("troubles", ()):
            ends = [it["server"], *it["peers"]] if len(it["peers"]) == 1 else [it["server"]]
            if it["symptom"] in self.fault.symptoms and self.machine in map(names.get, ends):
                return True
        return False


def cross(hall: Hall, row: str, machines: dict[str, str]) -> dict[str, Any]:
    breaks = [Break.parse(it, machines) for it in row.split("+")]
    job = Job(hall)
    until(lambda: len(job.requests) > 60, 60, "the job works")
    began, named = time.monotonic(), None
    with contextlib.ExitStack() as stack:
        for it in breaks:
            stack.enter_context(it.fault.begin(hall, it.machine, it.peer))
        while time.monotonic() - began < (max(LASTS, named + 3) if named else NAMED_WITHIN):
            time.sleep(1)
            status = hall.status()
            if all(it.is_named(status) for it in breaks):
                named = named or time.monotonic() - began
        ended, shown = time.monotonic(), hall.ask("status").stdout
        events, unready = hall.ask("events").stdout, [it for it in GATEWAYS if not job.ready[it]]
        job.ends.set()
    job.stop()
    Path("status.txt").write_text(shown + events)
    lines = (
        f"{it.began - began:.1f} {it.seconds:.2f} {it.gateway} {it.what}" for it in job.requests
    )
    Path("requests.txt").write_text("\n".join(lines))
    requests = job.through_ready()
    failures = [it.failure for it in requests if it.failure]
    assert not failures, f"{len(failures)} requests have failed: {failures[0]}"
    assert any(began + 10 < it.began + it.seconds < ended - 1 for it in requests), "none is served"
    assert named, f"status does not name the culprit:\n{shown}"
    assert set(unready) <= {it.machine for it in breaks}, f"{unready} are not ready"
    if not any(it.is_harmless for it in breaks):
        advice = [line for line in events.splitlines() if "; check " in line]
        assert all(it.machine in " ".join(advice) for it in breaks), f"no event:\n{events[-1000:]}"
    if not any(it.is_volume for it in breaks):
        assert status["health"], f"the state of the data is not known:\n{shown}"
        away = (status["health"].get("healing") or {}).get("away")
        assert not away, f"healing waits for a disk that is reached:\n{shown}"
    until(lambda: not hall.status().get("checkup", {"troubles": 1}).get("troubles"), 60, "an end")
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(job.read, itertools.repeat("g2"), job.acknowledged))
    return {"usual": job.usual_after(began, ended), "named": named, "unready": unready}


def overload(hall: Hall, minutes: float) -> dict[str, Any]:
    """Small writes load the leader most. Large ones load the processors and the drive."""
    clients = [client(hall, it) for it in GATEWAYS for _ in range(4)]
    clients[0].create_bucket(Bucket=BUCKET)
    elections, end = hall.run("events").count(" leads "), time.monotonic() + 60 * minutes

    def write(worker: int) -> int:
        body, written = bytes(4_000_000 if worker % 16 == 0 else 3000), 0
        while time.monotonic() < end:
            key = f"{worker}/{written % 100}"
            clients[worker % len(clients)].put_object(Bucket=BUCKET, Key=key, Body=body)
            written += 1
        return written

    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        written = sum(pool.map(write, range(64)))
    events = hall.run("events")
    assert events.count(" leads ") == elections, f"there was an election:\n{events}"
    return {"written": written}


def main() -> None:
    job = json.loads(sys.argv[1])
    with contextlib.closing(Hall(Path(job["earlier"] or job["program"]))) as hall:
        until(lambda: hall.status().get("whole"), 120, "the cluster is whole")
        leader = hall.leader()
        follower, third = (it for it in VOTERS if it != leader)
        if job["earlier"]:
            hall.upgrade(["g1", "s1", "s2", "reader", follower, leader], Path(job["program"]))
            if hall.leader() == third:
                hall.run("metadata", "transfer", leader)
            leader = hall.leader()
            follower = next(it for it in VOTERS if it not in (leader, third))
        machines = {"leader": leader, "follower": follower, "reader": "reader"}
        machines |= {"storage": "s1", "gateway": "g1"}
        if job["overload"]:
            until(lambda: " leads " in hall.run("events"), 60, "the first leader is recorded")
            result = overload(hall, job["overload"])
        else:
            result = cross(hall, job["row"], machines)
    Path("result.json").write_text(json.dumps(result))


if __name__ == "__main__":
    main()
