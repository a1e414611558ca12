"""Destruction and erasure. Added cluster time stands for the waiting times."""

import contextlib
import shlex
import shutil
import time
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any

from .. import contents, lineage
from ..findings import Promise
from ..life import Life
from ..model import KEYS, Bucket, Destruction
from ..site import PATIENCE, until
from . import previews
from .access import ending_sessions
from .mirrors import other, requests
from .receipts import check_receipt, note_what_is_left, verified_receipt
from .table import Refused, accepted, each, step

BEGIN = "destroy begin --reason order --after 1h"


def idle(life: Life) -> Iterator[Bucket]:
    return (bucket for bucket in life.buckets() if not life.hall(bucket).destruction)


def records(life: Life) -> Iterator[tuple[Bucket, str]]:
    return ((it, key) for it in idle(life) for key in sorted({name.key for name in it.names}))


@step("erasure", 5, lambda life: [it for it in records(life) if not it[0].is_mirror])
def erase(life: Life, bucket: Bucket, key: str) -> None:
    erasure = Destruction("erase", key=key)
    begin(life, bucket, erasure, f"--erase {bucket.name}/{key}")
    previews.compare_with_steward(life, bucket, erasure)


@step("erasure", 1, lambda life: [it for it in records(life) if it[0].is_mirror])
def erase_at_mirror(life: Life, bucket: Bucket, key: str) -> None:
    erase(life, bucket, key)


def members(life: Life) -> Iterator[tuple[Bucket, str, str]]:
    """One of the names is a slip."""
    for bucket, key in records(life):
        entries = [entry for name, entry in bucket.names.items() if name.key == key]
        if all(b"<<member" in entry.body for entry in entries):
            yield from each([bucket], [key], (*contents.MEMBERS, "2.jpeg"))


@step("erasure", 16, members)
def erase_member(life: Life, bucket: Bucket, key: str, member: str) -> None:
    destruction = Destruction("erase-member", key=key, member=member)
    begin(life, bucket, destruction, f"--erase-member {bucket.name}/{key} {member}")


def targets(life: Life) -> Iterator[tuple[Bucket, str]]:
    for bucket in idle(life):
        if bucket.names:
            yield from each(
                [bucket], ("bucket", *bucket.view(), *(f"v{it}" for it in bucket.datasets))
            )


@step("destruction", 4, targets)
def destroy(life: Life, bucket: Bucket, target: str) -> None:
    if target == "bucket":
        begin(life, bucket, Destruction("bucket"), f"--bucket {bucket.name}")
    elif target in KEYS:
        begin(life, bucket, Destruction("object", key=target), f"--object {bucket.name}/{target}")
    else:
        destruction = Destruction("dataset", dataset=bucket.datasets[int(target[1:])])
        begin(life, bucket, destruction, f"--dataset {bucket.name}--{target}")


def begin(life: Life, bucket: Bucket, destruction: Destruction, options: str) -> None:
    site = life.sites[bucket.site]
    destruction.bucket, destruction.made = bucket.name, bucket.made
    named = [
        (name, entry) for name, entry in bucket.names.items() if destruction.names(bucket, name)
    ]
    destruction.last_write = next(life.writes)
    if destruction.requested is not None:
        named = [(name, entry) for name, entry in named if entry.number in destruction.requested]
        # A request is for one content, and another one's may still be on its way.
        named = named if len({entry.number for _, entry in named}) == 1 else []
    elif destruction.is_erasure:
        # These buckets may have earlier contents under names that the model lacks.
        has_more = bucket.versioning or bucket.offered or bucket.is_mirror
        past = bucket.past.get(destruction.key, ()) if has_more else ()
        destruction.contents = {it.number for it in (*past, *(entry for _, entry in named))}
    destruction.named = {entry.write: entry.number for _, entry in named}

    rehearsed = site.run(f"{BEGIN} {options} --dry-run --json")
    answer = site.run(f"{BEGIN} {options} --json")
    if answer.ok:
        # The second operator approves the request, or in every other step asks for the same.
        request = answer.json().get("request") if life.moment % 2 else None
        second = f"destroy approve {request}" if request else f"{BEGIN} {options}"
        answer = site.run(f"{second} --json", operator=2)
    if answer.ok and answer.json()["waiting"]:
        # A version that no name showed any more has gone between the two operators.
        answer = site.run(f"{BEGIN} {options} --json")
    if rehearsed.ok != answer.ok:
        detail = f"the dry run says {rehearsed.text}, and the real run {answer.text}"
        life.report(Promise.TRUE, "a dry run tells what happens", detail)
    destruction.number = accepted(answer).json()["number"]
    life.hall(bucket).destruction = destruction
    if destruction.is_erasure:
        previews.note_preview(life, bucket, destruction, rehearsed.json())
    if destruction.kind in ("object", "bucket") and not bucket.has_unknown_versions:
        counted = [
            it
            for it, _ in named
            if not it.dataset and bool(it.version_id) == bool(bucket.versioning)
        ]
        if not bucket.is_mirror and rehearsed.json()[0]["versions"] < len(counted):
            detail = f"{len(counted)} versions are deleted, and the dry run says {rehearsed.text}"
            life.report(Promise.TRUE, "a dry run tells what happens", detail)


def asked(life: Life) -> Iterator[Bucket]:
    """Buckets whose counterpart has erased something."""
    for bucket in idle(life):
        if any(not it.is_answered for it in erasures_for(life, bucket)):
            yield bucket


def erasures_for(life: Life, bucket: Bucket) -> list[Destruction]:
    hall = life.halls.get(other(bucket.site))
    begun = [it for it in (*hall.erasures, hall.destruction) if it] if hall else []
    return [
        it for it in begun if it.is_erasure and it.stage == "deleted" and it.bucket == bucket.name
    ]


@step("erasure", 8, asked)
def follow_request(life: Life, bucket: Bucket) -> None:
    """The operators run the command that `site ls` prints."""
    commands = {tuple(shlex.split(it)): number for it, number in requests(life, bucket).items()}
    if not commands:
        raise Refused
    # Each ends with the option, the record, and the object versions.
    first = next(iter(commands))
    at = first.index("--after") + 2
    option, record, *member = named = first[at:-2]
    followed = {it[-1]: number for it, number in commands.items() if it[at:-2] == named}
    versions = ",".join(followed)
    key, name = record.split("/")[1], "".join(member)
    destruction = Destruction(option[2:], key=key, member=name)
    # The record may be a copy of what the other site's operators have named.
    far = life.halls[other(bucket.site)]
    erasures = [it for it in (*far.erasures, far.destruction) if it and it.member == name]
    destruction.contents = {number for it in erasures for number in it.contents}
    asking = (it for it in erasures if it.number in followed.values())
    destruction.requested = {number for it in asking for number in it.contents}
    begin(life, bucket, destruction, shlex.join([*named, "--object-version", versions]))
    for erasure in erasures_for(life, bucket):
        erasure.is_answered |= (erasure.key, erasure.member) == (key, name)


@step("erasure", 1, asked)
def decline_requests(life: Life, bucket: Bucket) -> None:
    accepted(life.run(bucket, f"site decline {bucket.name}"))
    for erasure in erasures_for(life, bucket):
        erasure.is_answered = True


def destroying(life: Life, *stages: str) -> list[str]:
    halls = ((name, life.halls[name]) for name in life.working())
    return [name for name, it in halls if it.destruction and it.destruction.stage in stages]


@step("objects", 1, lambda life: destroying(life, "waiting"))
def cancel_destruction(life: Life, name: str) -> None:
    hall = life.halls[name]
    answer = life.sites[name].run(f"destroy cancel {hall.destruction.number}")
    life.must(name, answer, "`destroy cancel`")
    hall.destruction = None


@step("objects", 3, lambda life: destroying(life, "waiting"))
def end_waiting_time(life: Life, name: str, meanwhile: Callable[[], None] = lambda: None) -> None:
    """Goes on until what was named is deleted. An obstacle is reported, and ends the order."""
    hall, site = life.halls[name], life.sites[name]
    destruction, failures = hall.destruction, Counter[str]()
    destruction.stage = "deleting"
    for backup in hall.backups.values():
        backup.state = "doubtful" if backup.state == "restorable" else backup.state
    previews.note_what_is_there(life, name, destruction)
    add_time(life, name, 61)
    meanwhile()

    def has_ended() -> str | None:
        stage, fields = stage_of(life, name)
        if stage not in ("Waiting", "Deleting"):
            return "deleted"
        obstacle = fields.get("obstacle", "")
        if "dataset redact" not in obstacle:
            return obstacle or None
        for shard in (it["Record"] for it in fields["waiting"][:1]):
            path, level = f"{shard['name']}/{shard['key']}", hall.buckets[shard["name"]].level
            failures[path] += not site.run(f"dataset redact s3://{path}", level=level).ok
        # One failure says little: it may be about one version of the shard.
        return obstacle if max(failures.values(), default=0) > 2 else None

    outcome = until(has_ended)
    if not outcome:
        life.end(Promise.ENDS, "a destruction ends", site.ask("destroy status").text, name)
    if outcome != "deleted":
        life.must(name, site.run(f"destroy cancel {destruction.number}"), "`destroy cancel`")
    life.judge()
    destruction.stage = "deleted"
    if destruction.is_erasure and outcome == "deleted":
        previews.check_what_went(life, name, destruction)
    note_what_is_left(life, name, destruction)
    for bucket in hall.buckets.values():
        bucket.has_unknown_versions = True
    if outcome != "deleted":
        destruction.is_answered, hall.destruction = True, None
        if destruction.is_erasure:
            hall.erasures.append(destruction)
        raise Refused


def untroubled(life: Life) -> list[str]:
    """Every metadata server has to erase its key."""
    return [name for name in destroying(life, "deleted") if not life.halls[name].troubles]


@step("objects", 8, untroubled)
def finish_destruction(life: Life, name: str) -> None:
    hall, site = life.halls[name], life.sites[name]
    destruction, next_addition = hall.destruction, 0.0
    hall.folder_copies.clear()
    if not hall.reclaims:
        life.must(name, site.both("settings set reclaim_after_seconds 2"), "a shorter delay")
        hall.reclaims, hall.reclaim_delay = True, 2

    def is_done() -> bool:
        nonlocal next_addition
        stage, _ = stage_of(life, name)
        # An old key lasts six hours from its replacement, whose time the status does not show.
        if stage == "Replacing" and time.monotonic() > next_addition:
            add_time(life, name, 7 * 60)
            # Each addition lets the reclaim delay begin again.
            next_addition = time.monotonic() + 4 + 2 * hall.reclaim_delay
        if stage == "WaitingForRecoveryKey":
            replace_recovery_key(life, name)
        return stage == "Done"

    if not until(is_done, 2 * PATIENCE, pause=1.5):
        life.end(Promise.ENDS, "a destruction ends", site.ask("destroy status").text, name)
    hall.destruction, destruction.ended = None, life.moment
    if destruction.is_erasure:
        hall.erasures.append(destruction)
    for backup in hall.backups.values():
        backup.state = "void" if backup.state == "doubtful" else backup.state
    receipt = verified_receipt(life, name, destruction.number)
    check_receipt(life, name, destruction, receipt)
    previews.check_names_in_receipt(life, destruction, receipt)
    if destruction.is_erasure:
        lineage.check_receipt(life, name, destruction, receipt)


def stage_of(life: Life, name: str) -> tuple[str, dict[str, Any]]:
    answer = life.sites[name].ask("destroy status --json")
    if not answer.ok:
        return "Waiting", {}
    number = life.halls[name].destruction.number
    stage = next(it["stage"] for it in answer.json() if it["number"] == number)
    return (stage, {}) if isinstance(stage, str) else next(iter(stage.items()))


def add_time(life: Life, name: str, minutes: int) -> None:
    site, span = life.sites[name], f"{minutes}m"
    for session in life.halls[name].people.sessions:
        session.added_hours += minutes / 60
    proposal = site.run(f"metadata time add {span} --reason wait --json")
    number = life.must(name, proposal, "adding time").json()["number"]
    answer = site.run(f"metadata time approve {number} {span}", operator=2)
    life.must(name, answer, "adding time")
    life.halls[name].time_added_at = time.monotonic()


@step("backups", 1, lambda life: life.working())
def replace_recovery_key(life: Life, name: str) -> None:
    hall, site = life.halls[name], life.sites[name]
    file = f"{name}/recovery-{hall.recovery_keys}.key"
    # Sessions outlive the new keys of a destruction.
    is_destroying = hall.destruction and hall.destruction.stage != "waiting"
    with contextlib.nullcontext() if is_destroying else ending_sessions(life, name):
        made = life.must(name, site.run("recovery new-key --json"), "a new recovery key")
    shutil.copy(made.json()["file"], file)
    life.must(name, site.run(f"recovery confirm --recovery-key {file}"), "a copy of the new key")
    hall.recovery_keys += 1
