"""Holds the receipt of a destruction against what the site's names yield."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .. import contents
from ..findings import Promise
from ..judge import BucketReader
from ..life import Life
from ..model import Destruction
from .removals import check_exported_copies, check_nothing_is_kept

RULE = "destroyed means unreadable"
# The obstacles that a life can cause.
OBSTACLES = {"linked", "locked", "client_key", "no_tar", "not_approved"}


def verified_receipt(life: Life, name: str, number: int) -> Any:
    site = life.sites[name]
    receipt = life.must(name, site.run(f"destroy receipt {number}"), "a receipt")
    Path("receipt.txt").write_text(receipt.out)
    verified = site.run(f"destroy verify receipt.txt --ca {site.ca} --json")
    return life.must(name, verified, "`destroy verify`").json()


def finding_of(destruction: Destruction, receipt: dict[str, Any]) -> Any:
    (finding,) = (
        it
        for it in receipt["findings"]
        if "list" not in receipt or it["target"]["Record"]["key"] == destruction.key
    )
    return finding


def check_receipt(life: Life, site: str, destruction: Destruction, receipt: dict[str, Any]) -> None:
    """No name yields what was destroyed. Only an erasure takes the copies, too."""
    member, finding = destruction.member, finding_of(destruction, receipt)
    obstacles = {it["obstacle"] for it in finding.get("remaining", ())}
    check_exported_copies(life, site, destruction, finding, receipt)
    # Equal objects excuse nothing that was approved.
    if finding["outcome"] == "outstanding" and obstacles != {"not_approved"}:
        life.lost |= destruction.contents
        if not obstacles <= OBSTACLES:
            life.report(Promise.ENDS, "an erasure takes what it can", str(finding))
        return
    # Nobody has read an equal shard that was not approved, so it may have any member.
    expected = "outstanding" if obstacles else "not_found"
    if member and member not in contents.MEMBERS and finding["outcome"] != expected:
        life.report(Promise.TRUE, RULE, f"no shard has the member {member}: {finding}")
    survivors = [it["name"] for it in receipt.get("copies", ()) if not destruction.is_erasure]
    for place, body in remains(life, site, destruction, survivors):
        if not member or contents.member_mark(contents.number_in(body), member) in body:
            life.report(Promise.TRUE, RULE, f"--{destruction.kind}: {place} is readable: {finding}")
    if destruction.kind == "erase" and finding["outcome"] == "erased":
        for bucket, name, entry in life.halls[site].entries():
            is_equal = entry.body and entry.number in destruction.named.values()
            if is_equal and entry.write in destruction.left and not bucket.is_mirror:
                life.report(Promise.TRUE, RULE, f"{bucket.describe(name)} is equal, and not named")


def note_what_is_left(life: Life, site: str, destruction: Destruction) -> None:
    """A receipt describes the moment of the deletion, and not what is copied or received later."""
    hall = life.halls[site]
    destruction.left, destruction.deleted_at = hall.writes(), life.moment
    for bucket in hall.buckets.values():
        check_nothing_is_kept(life, bucket)
        names = BucketReader(life, bucket).other_names()
        destruction.left |= {(bucket.made, name) for name, _ in names}


def remains(
    life: Life, site: str, destruction: Destruction, survivors: list[str]
) -> Iterator[tuple[str, bytes]]:
    """What the operators have named, and its copies. The judge has just read the model's names."""
    hall = life.halls[site]
    for bucket, name, entry in hall.entries():
        # A data set version shares its objects with its bucket, so their copies are not its own.
        is_copy = not entry.originals.isdisjoint(destruction.named) and not destruction.dataset
        if destruction.names(bucket, name) and entry.write in destruction.named:
            yield bucket.describe(name), entry.body
        elif is_copy and entry.write in destruction.left and bucket.name not in survivors:
            yield f"the copy {bucket.describe(name)}", entry.body
    for bucket in hall.buckets.values():
        # The cluster cannot know what was uploaded again in the waiting time.
        later = (it for it in bucket.view().values() if it.write not in destruction.named)
        # An erasure recognises what a transfer brings again.
        again = {it.number for it in later if not (destruction.is_erasure and bucket.is_mirror)}
        destroyed = set(destruction.named.values()) - again
        for name, body in BucketReader(life, bucket).other_names():
            # `demote` may have kept what was written in the waiting time.
            kept = bucket.demoted.get(name)
            if kept and isinstance(kept.write, int) and kept.write > destruction.last_write:
                continue
            is_named = destruction.names(bucket, name) and (bucket.made, name) in destruction.left
            if is_named and contents.number_in(body) in destroyed:
                yield bucket.describe(name), body
