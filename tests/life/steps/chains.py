"""Where else a record goes: to another name, and from a mirror to a third site.

That site only receives, so the model lacks it. The judge searches it for bytes.
"""

import contextlib
import hashlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .. import contents, ground
from ..findings import Promise
from ..life import Life
from ..model import KEYS, Bucket, Destruction
from ..site import PATIENCE, Site, until
from . import destruction, objects, replication
from .faults import mend_all, must_tolerate
from .mirrors import counterpart, other
from .receipts import finding_of, verified_receipt
from .table import Refused, accepted, each, step

# Erasing this many records takes some seconds.
LONG_LIST = 150


def renamings(life: Life) -> Iterator[tuple[Bucket, str, str]]:
    for bucket in life.writable():
        yield from (it for it in each([bucket], bucket.view(), KEYS) if it[1] != it[2])


@step("chains", 5, renamings)
def rename(life: Life, bucket: Bucket, key: str, to: str) -> None:
    objects.copy(life, bucket, 0, key, bucket, to)
    objects.delete(life, bucket, key)


def own_records(life: Life) -> Iterator[tuple[Bucket, str]]:
    return (it for it in destruction.records(life) if not it[0].is_mirror)


@step("chains", 5, own_records)
def erase_listed(life: Life, bucket: Bucket, key: str) -> None:
    """The list has the key, one of its sums, and a key that never was."""
    body = next(it.body for name, it in sorted(bucket.names.items()) if name.key == key)
    Path("order.txt").write_text(f"{key}\n{hashlib.md5(body).hexdigest()}\nnever\n")
    options = f"--erase-list order.txt --in {bucket.name}"
    destruction.begin(life, bucket, Destruction("erase", key=key), options)


@step("takedowns", 12, own_records)
def kill_leader_during_list(life: Life, bucket: Bucket, key: str) -> None:
    """Objects outside the model make the list long. One of them is not listed, and stays."""
    name, site, prefix = bucket.site, life.sites[bucket.site], f"list{life.moment}/"
    kept, *listed = (f"{prefix}{n}" for n in range(LONG_LIST + 1))
    erasure, left_at_kill = Destruction("erase", key=key), set[str]()

    def request(operation: str, **parameters: Any) -> Any:
        response = site.s3("steward0").call(operation, PATIENCE, Bucket=ground.PROBES, **parameters)
        return life.must(name, response, operation).fields

    def left() -> set[str]:
        return {it["Key"] for it in request("list_objects_v2", Prefix=prefix).get("Contents", ())}

    def kill_leader() -> None:
        until(lambda: not left().issuperset(listed), pause=0.05)
        leader = site.leader()
        left_at_kill.update(left() - {kept})
        site.service("kill", leader)
        life.record(f"{len(left_at_kill)} of {LONG_LIST} records were left")
        if len(site.metadata) > 1:
            must_tolerate(life, name)
        site.service("start", leader)

    mend_all(life, name)
    for it in (kept, *listed):
        request("put_object", Key=it, Body=it.encode())
    lines = [f"{bucket.name}/{key}", *(f"{ground.PROBES}/{it}" for it in listed)]
    Path("order.txt").write_text("\n".join(lines))
    destruction.begin(life, bucket, erasure, "--erase-list order.txt")
    life.halls[name].is_recovering = True
    destruction.end_waiting_time(life, name, kill_leader)
    destruction.finish_destruction(life, name)
    findings = verified_receipt(life, name, erasure.number)["findings"]
    erased = {it["target"]["Record"]["key"] for it in findings if it["outcome"] == "erased"}
    if wrong := (left() ^ {kept}) | ((erased - {key}) ^ set(listed)):
        life.report(Promise.TRUE, "a list erases exactly its records", str(sorted(wrong)[:9]))
    if not left_at_kill:
        # The kill came too late, so the step does not count as taken.
        raise Refused


def third_site(life: Life) -> Site:
    if not life.third:
        life.third = Site("c", life.sites["a"].program, life.record)
        ground.set_up([life.third])
    return life.third


@step("chains", 12, lambda life: [it for it in life.buckets() if it.is_mirror and not it.level])
def pass_on(life: Life, mirror: Bucket) -> None:
    site, third = life.sites[mirror.site], third_site(life)
    accepted(third.both(ground.introduction(site.name)))
    accepted(site.both(ground.introduction(third.name)))
    accepted(site.both(f"site approve c {mirror.name} --replicate"))
    target = f"--target-endpoint {third.url} --target-profile c-steward0 --target-ca {third.ca}"
    line = f"dataset replicate {mirror.url} --to c --target s3://{passed_as(mirror)} --once"
    accepted(site.run(f"{line} {target}"))


def passed_as(mirror: Bucket) -> str:
    return f"{mirror.name}-{mirror.site}{mirror.made}"


def unsettled(life: Life) -> Iterator[tuple[Bucket, str]]:
    is_calm = not any(it.troubles or it.destruction for it in life.halls.values())
    for bucket in replication.senders(life) if is_calm and "chains" in life.kinds else ():
        if (mirror := counterpart(life, bucket)) and mirror.is_mirror and ended(life, bucket):
            yield from each([bucket], ("waits", "declines"))


def ended(life: Life, bucket: Bucket) -> list[Destruction]:
    return [it for it in life.hall(bucket).erasures if it.ended and it.made == bucket.made]


@step("chains", 8, unsettled)
def settle_requests(life: Life, bucket: Bucket, third: str) -> None:
    """The mirror follows one request, and all letters are carried."""
    mirror = counterpart(life, bucket)
    assert mirror
    replication.replicate(life, bucket)
    life.judge()
    with contextlib.suppress(Refused):
        destruction.follow_request(life, mirror)
        destruction.end_waiting_time(life, mirror.site)
        destruction.finish_destruction(life, mirror.site)
    if life.third and not mirror.level:
        pass_on(life, mirror)
        if third == "declines":
            life.third.run(f"site decline {passed_as(mirror)}")
            pass_on(life, mirror)
    replication.replicate(life, bucket)
    life.judge()
    if not any("restored" in it.past for it in life.halls.values()):
        for erasure in ended(life, bucket):
            check_answers(life, bucket, mirror, erasure)


def check_answers(life: Life, bucket: Bucket, mirror: Bucket, erasure: Destruction) -> None:
    """If a receipt says that the other sites do not have the record, no name there yields it."""
    finding = finding_of(erasure, verified_receipt(life, bucket.site, erasure.number))
    answers = [it["answer"] for it in finding.get("sites", ())]
    is_erased = finding["outcome"] in ("erased", "not_checked")
    if not is_erased or not answers or None in answers or "declined" in answers:
        return
    # Another write of the same content may have been sent since.
    again = {it.number for it in bucket.past[erasure.key] if it.write not in erasure.named}
    gone = set(erasure.named.values()) - again - life.lost
    for place, body in (*received(life, bucket, erasure), *passed_on(life, mirror, erasure.key)):
        number, member = contents.number_in(body), erasure.member
        if number in gone and (not member or contents.member_mark(number, member) in body):
            life.report(Promise.TRUE, "an answer covers all sites", f"{answers}: {place} has it")


def received(life: Life, bucket: Bucket, erasure: Destruction) -> Iterator[tuple[str, bytes]]:
    writes = {("received", erasure.key, write) for write in erasure.named}
    for holder, name, entry in life.halls[other(bucket.site)].entries():
        if writes & {entry.write, *entry.originals}:
            yield holder.describe(name), entry.body


def passed_on(life: Life, mirror: Bucket, key: str) -> Iterator[tuple[str, bytes]]:
    if life.third:
        client, name = life.third.s3("steward0"), passed_as(mirror)
        versions = client.call("list_dataset_versions", PATIENCE, Bucket=name).fields
        for bucket in (name, *(it["name"] for it in versions.get("versions", ()))):
            found = client.call("get_object", PATIENCE, Bucket=bucket, Key=key)
            yield f"c/{bucket}/{key}", found.fields.get("Body", b"")
