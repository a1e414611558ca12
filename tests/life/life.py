"""One life of two sites: takes steps, has each judged, and keeps the transcript."""

import itertools
import time
from collections.abc import Hashable, Iterator
from pathlib import Path
from typing import Any, NoReturn

from . import contents, ground
from .findings import Ended, Finding, Promise, expected_failures
from .judge import judge
from .model import Bucket, Entry, Hall, Origin
from .mounts import MountedVersion, judge_mount
from .s3 import Response
from .sessions import judge_sessions
from .site import PATIENCE, Answer, Site, until


class Life:
    """The model, and the sites that it describes. Site `b` starts when a step first needs it."""

    def __init__(self, program: Path, template: Path, kinds: frozenset[str]):
        self.template, self.kinds = template, kinds
        self.sites = {name: Site(name, program, self.record) for name in "ab"}
        self.halls: dict[str, Hall] = {}
        self.third: Site | None = None
        self.moment = 0
        self.last_command: tuple[int, Bucket, str] | None = None
        self.transcript: list[str] = []
        # Each finding, with the name of the expected failure that explains it.
        self.findings: list[tuple[Finding, str | None]] = []
        self.expected = expected_failures()
        self.numbers, self.writes = itertools.count(1), itertools.count(1)
        # The forms that each shard has had, once a member was erased.
        self.rewrites: dict[int, set[bytes]] = {}
        # Contents that an expected failure has taken or changed. Later claims leave them out.
        self.lost: set[int] = set()
        # What lies on the stewards' desk, by name: deliveries and media.
        self.deliveries: dict[str, dict[str, Entry]] = {}
        self.media: dict[str, Any] = {}
        # The contents that were uploaded in parts with SHA-256, which is no digest of all bytes.
        self.without_digest: set[int] = set()
        # Of each version that a step has named, by identity.
        self.origins: dict[str, Origin] = {}
        # False before the upgrade, and for a release without lineage.
        self.keeps_lineage = False
        # By site.
        self.mounts: dict[str, MountedVersion] = {}

    def record(self, text: str) -> None:
        self.transcript += [f"    # {line}" for line in text.splitlines()]

    def report(self, promise: Promise, rule: str, detail: str) -> None:
        """Notes a finding. The life goes on only if the finding is expected."""
        finding = Finding(promise.value, rule, detail)
        known = next((it.name for it in self.expected if it.explains(finding)), None)
        self.findings.append((finding, known))
        self.record(f"{f'EXPECTED FAILURE {known}' if known else 'FAILURE'}: {finding}")
        if not known:
            raise Ended

    def end(self, promise: Promise, rule: str, detail: str, site: str) -> NoReturn:
        """Notes a finding from which the site does not recover."""
        hall = self.halls[site]
        history = "".join(f"; {it}" for it in (*hall.troubles, *sorted(hall.past)))
        self.report(promise, rule, detail + history)
        raise Ended

    def must(self, site: str, outcome: Answer | Response, what: str) -> Any:
        """For what the manual promises to work, with the troubles that the site has."""
        if not outcome.ok:
            said = outcome.text[-600:] if isinstance(outcome, Answer) else outcome
            self.end(Promise.ENDS, "what is allowed works", f"{what} fails: {said}", site)
        return outcome

    def judge(self) -> None:
        for site in self.halls:
            judge(self, site)
            judge_sessions(self, site)
            judge_mount(self, site)

    def open(self, name: str) -> Hall:
        if name not in self.halls:
            ground.start(self.sites[name], self.template)
            self.halls[name] = Hall()
            self.await_good(name)
        return self.halls[name]

    def await_good(self, name: str) -> None:
        """Waits as an operator does before the next intervention."""
        site, began, seen = self.sites[name], time.monotonic(), []

        def is_good() -> bool:
            status = site.status()
            verdict = status.get("verdict", {})
            seen.append((f"{verdict.get('title')}: {verdict.get('text')}", time.monotonic()))
            # The warning about groups that have yet to spread leads an operator there.
            asks = "rebalance status" in verdict.get("text", "")
            if asks and "stopped until" in site.ask("rebalance status").text:
                site.run("rebalance start")
            disks = status.get("disks", ())
            is_final = not any(disk.get("uncompared") for disk in disks)
            return is_final and verdict.get("level") == "good"

        if not until(is_good, 2 * PATIENCE):
            # What is asked now may be good already.
            said = ""
            for verdict, answers in itertools.groupby(seen, lambda it: it[0]):
                times = [at - began for _, at in answers]
                said += (
                    f"{len(times)} times from {times[0]:.0f} s to {times[-1]:.0f} s: {verdict}\n"
                )
            said += f"{site.ask('status').text} {site.ask('repair status').text}"
            self.end(Promise.ENDS, "a mended site becomes good", said, name)
        self.halls[name].is_recovering = False

    def probe(self, name: str, patience: float) -> Response:
        """Writes an object that the model does not have."""
        body = bytes(contents.SIZES["large"])
        client, key = self.sites[name].s3("steward0"), str(time.monotonic_ns())
        return client.call("put_object", patience, Bucket=ground.PROBES, Key=key, Body=body)

    def settle_access(self, name: str, seconds: float) -> None:
        self.halls[name].access_settles = time.monotonic() + seconds

    def new_entry(self, form: str, key: str = "") -> Entry:
        number = next(self.numbers)
        return Entry(number, contents.make(number, form), self.new_write(), key=key)

    def new_write(self) -> Hashable:
        return next(self.writes)

    def working(self) -> Iterator[str]:
        """The sites that should serve and store."""
        return (name for name, hall in self.halls.items() if hall.is_working)

    def buckets(self) -> Iterator[Bucket]:
        for name in self.working():
            yield from self.halls[name].buckets.values()

    def writable(self) -> Iterator[Bucket]:
        return (bucket for bucket in self.buckets() if not bucket.is_mirror)

    def hall(self, bucket: Bucket) -> Hall:
        return self.halls[bucket.site]

    def add_bucket(self, site: str, name: str, **fields: Any) -> Bucket:
        bucket, hall = Bucket(site, name, self.moment, **fields), self.halls[site]
        hall.buckets[name] = hall.all_buckets[self.moment] = bucket
        return bucket

    def s3(self, bucket: Bucket, operation: str, **parameters: Any) -> Response:
        """A request of the bucket's owner."""
        client = self.sites[bucket.site].s3(f"steward{bucket.level}")
        response = client.call(operation, PATIENCE, Bucket=bucket.name, **parameters)
        shown = {name: it for name, it in parameters.items() if name != "Body"}
        content = contents.number_in(parameters.get("Body", b""))
        body = f" content {content}" if content else ""
        self.record(f"{bucket.site}: S3 {operation} {bucket.name} {shown}{body}: {response}")
        return response

    def run(self, bucket: Bucket, line: str) -> Answer:
        """A command at the bucket's site, with its owner's key."""
        self.last_command = (self.moment, bucket, line)
        return self.sites[bucket.site].run(line, level=bucket.level)
