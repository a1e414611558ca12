"""Holds what a takedown has shown against what then went."""

import json
from collections.abc import Iterator
from typing import Any

from .. import lineage
from ..findings import Promise
from ..life import Life
from ..model import Bucket, Destruction, Name
from ..site import PATIENCE

RULE = "what was shown is what is erased"
GOES = {"listed", "in_folder", "has_sum", "added", "copy"}
# A lock may end before its version's turn.
MAY_GO = {*GOES, "locked"}


def names_in(rehearsed: Any) -> list[dict[str, Any]]:
    """The names of a dry run. Release 0.5.0 has only its records."""
    plans = rehearsed if isinstance(rehearsed, list) else [rehearsed]
    if any("names" in it for it in plans):
        return [name for it in plans for name in it.get("names", ())]
    listed = [entry.get("Record", {}) for it in plans for entry in it.get("entries", ())]
    entries = listed or [it["target"] for it in plans]
    records = [it["Record"] for it in entries if "Record" in it]
    return [{"fate": "listed", "bucket": it["name"], "key": it["key"]} for it in records]


def note_preview(life: Life, bucket: Bucket, erasure: Destruction, rehearsed: Any) -> None:
    erasure.shown = names_in(rehearsed)
    entries = life.hall(bucket).entries()
    erasure.stored = {(it.made, name): entry.write for it, name, entry in entries}
    holders = lineage.holders(life.hall(bucket), bucket, erasure.key, set(erasure.named))
    roots = {identity for _, identity in holders}
    lineage.check_derived(life, bucket, erasure.key, roots, lineage.derived_in(erasure.shown))


def compare_with_steward(life: Life, bucket: Bucket, erasure: Destruction) -> None:
    """For a key alone: its steward is shown what the operators were, up to the steward's label."""

    def ask(kind: str, fields: Any) -> Any:
        client, step = life.sites[bucket.site].s3(f"steward{bucket.level}"), {kind: fields}
        return client.call("preview", PATIENCE, Bucket=bucket.name, Step=json.dumps(step))

    def going(names: list[dict[str, Any]]) -> set[str]:
        own = (it for it in names if it["bucket"] == bucket.name and it["fate"] in GOES)
        return {it["key"] for it in own if it["key"]}

    hall = life.hall(bucket)
    begun = ask("Begin", {"Select": {"after_ms": 3_600_000, "with_related": False}})
    # Release 0.5.0 lacks the request, a policy may deny it, and an election ends a search.
    if not begun.ok or "search" not in begun.fields:
        return
    at = {"search": begun.fields["search"], "first": 0}
    key = {"bucket": {"name": bucket.name}, "key": erasure.key, "versions": []}
    page = ask("Add", at | {"lines": [{"number": 1, "names": {"Key": key}}]})
    while page.ok and not page.fields["outcome"]:
        page = ask("Read", at)
    if not page.ok:
        return
    names = [it["Name"] for it in page.fields["items"] if "Name" in it]
    hidden = {it.name for it in hall.buckets.values() if it.level > bucket.level}
    if leaked := {it["bucket"] for it in names} & hidden:
        life.report(Promise.TRUE, RULE, f"the preview names {leaked}, above its label")
    if going(names) != going(erasure.shown):
        life.report(Promise.TRUE, RULE, f"the steward sees {names}, operators {erasure.shown}")
    # The way to a copy may lead through a bucket above the label.
    holders = lineage.holders(hall, bucket, erasure.key, set(erasure.named))
    roots = {identity for made, identity in holders if made == bucket.made}
    lineage.check_derived(life, bucket, erasure.key, roots, lineage.derived_in(names), bucket.level)


def gone(life: Life, site: str, erasure: Destruction) -> Iterator[tuple[Bucket, Name]]:
    """What the erasure has just taken, of the names that were there at its preview."""
    for bucket in life.halls[site].buckets.values():
        for name, write in erasure.before.get(bucket.made, {}).items():
            now = bucket.names.get(name)
            if erasure.stored.get((bucket.made, name)) == write and (not now or now.write != write):
                yield bucket, name


def note_what_is_there(life: Life, site: str, erasure: Destruction) -> None:
    """Just before its waiting time ends."""
    hall = life.halls[site]
    for bucket in hall.buckets.values():
        erasure.before[bucket.made] = {name: it.write for name, it in bucket.names.items()}
        if bucket.made == erasure.made:
            erasure.holders = lineage.holders(hall, bucket, erasure.key, set(erasure.named))


def check_what_went(life: Life, site: str, erasure: Destruction) -> None:
    shown = {(it["bucket"], it["key"]) for it in erasure.shown if it["fate"] in MAY_GO}
    for bucket, name in gone(life, site, erasure):
        erasure.went.add((bucket.name, name.key))
        if (bucket.name, name.key) not in shown:
            life.report(Promise.TRUE, RULE, f"{bucket.describe(name)} is erased, and was not shown")
    for it in erasure.shown:
        bucket = life.halls[site].buckets.get(it["bucket"])
        if not bucket or it["fate"] not in GOES or erasure.member:
            continue
        for first, last in it.get("stored", {}).get("datasets", ()):
            for name, entry in bucket.names.items():
                is_shown = name.key == it["key"] and first <= name.dataset <= last
                is_same = erasure.stored.get((bucket.made, name)) == entry.write
                is_locked = any(it.key == name.key for it in bucket.locked)
                if is_shown and is_same and not is_locked:
                    life.report(Promise.TRUE, RULE, f"{bucket.describe(name)} was to go, and stays")


def check_names_in_receipt(life: Life, erasure: Destruction, receipt: dict[str, Any]) -> None:
    records = [it["target"].get("Record") for it in receipt["findings"]]
    named = {(it["name"], it["key"]) for it in records if it}
    others = (name for it in receipt["findings"] for name in it.get("names", ()))
    named |= {(it["bucket"], it["key"]) for it in others if it["fate"] == "copy"}
    if unnamed := erasure.went - named:
        life.report(Promise.TRUE, RULE, f"the receipt does not name {sorted(unnamed)}")
