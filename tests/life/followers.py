"""Which buckets follow a raise of a label, because they have copies."""

from collections.abc import Hashable
from typing import TYPE_CHECKING

from .model import Bucket, Entry, Hall
from .site import PATIENCE

if TYPE_CHECKING:
    from .life import Life


def writes(bucket: Bucket) -> set[Hashable]:
    return {entry.write for past in bucket.past.values() for entry in past}


def is_copy(entry: Entry, source: Bucket) -> bool:
    return not entry.originals.isdisjoint(writes(source))


def must_follow(bucket: Bucket, source: Bucket) -> bool:
    """What a transfer has brought is no recorded copy."""
    made_here = (it for it in bucket.names.values() if isinstance(it.write, int))
    return not bucket.lowered_at and any(is_copy(it, source) for it in made_here)


def may_follow(hall: Hall, bucket: Bucket) -> bool:
    """Names that the model lacks may keep a copy. Those from before a lowering do not count."""
    past = (it for entries in bucket.past.values() for it in entries)
    later = [it for it in past if not isinstance(it.write, int) or it.write > bucket.lowered_at]
    sources = (it for it in hall.all_buckets.values() if it.level and it.made != bucket.made)
    return any(is_copy(entry, source) for source in sources for entry in later)


def is_hidden(life: "Life", bucket: Bucket) -> bool:
    client = life.sites[bucket.site].s3("steward0")
    return client.call("head_bucket", PATIENCE, Bucket=bucket.name).status == 404


def note_followers(life: "Life", hall: Hall) -> None:
    """If any other bucket rises, the judge misses it."""
    for bucket in hall.buckets.values():
        if not bucket.level and may_follow(hall, bucket) and is_hidden(life, bucket):
            bucket.level = 1
