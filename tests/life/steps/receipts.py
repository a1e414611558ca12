"""Holds the receipt of a destruction against what the site's names yield."""

import re
from collections.abc import Iterator

from .. import contents
from ..findings import Promise, circumstances
from ..judge import BucketReader
from ..life import Life
from ..model import Destruction

RULE = "destroyed means unreadable"


def check_receipt(life: Life, site: str, destruction: Destruction, receipt: str) -> None:
    """No name yields what was destroyed, but for the copies that the receipt lists."""
    listed = re.search(r"copies in buckets? (.*)", receipt)
    survivors = re.findall(r"([\w-]+)#\d+", listed[1]) if listed else []
    member = destruction.member
    for place, body in remains(life, site, destruction, survivors):
        is_there = not member or contents.member_mark(contents.number_in(body), member) in body
        if is_there:
            life.lost |= set(destruction.named.values())
        if member and member not in contents.MEMBERS:
            return life.report(Promise.TRUE, RULE, f"no shard in {place} has the member {member}")
        if is_there:
            forms = {
                "a hard link": contents.is_linked(body),
                "joined tars": contents.is_joined(body),
            }
            detail = f"--{destruction.kind}: {place} is readable{circumstances(forms)}"
            return life.report(Promise.TRUE, RULE, detail)


def note_what_is_left(life: Life, site: str, destruction: Destruction) -> None:
    """A receipt describes the moment of the deletion, and not what is copied or received later."""
    hall = life.halls[site]
    destruction.left = hall.writes()
    for bucket in hall.buckets.values():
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
        again = {it.number for it in bucket.view().values() if it.write not in destruction.named}
        destroyed = set(destruction.named.values()) - again
        for name, body in BucketReader(life, bucket).other_names():
            is_named = destruction.names(bucket, name) and (bucket.made, name) in destruction.left
            if is_named and contents.number_in(body) in destroyed:
                yield bucket.describe(name), body
