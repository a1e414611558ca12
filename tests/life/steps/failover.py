"""Promotion, and the way back."""

import re
import time
from collections.abc import Iterator

from ..findings import Promise
from ..life import Life
from ..model import KEYS, Bucket, Name, State
from .datasets import differing, listed
from .mirrors import (
    counterpart,
    erased_contents,
)
from .table import accepted, step


@step("failover", 3, lambda life: [it for it in life.buckets() if it.is_mirror])
def promote(life: Life, bucket: Bucket) -> None:
    accepted(life.run(bucket, f"dataset promote {bucket.url}"))
    bucket.is_mirror, bucket.has_unknown_versions, bucket.kept = False, True, set()
    bucket.has_role_since = life.moment


@step("failover", 1, lambda life: [()])
def wait(life: Life) -> None:
    """The leaders look for work every ten seconds."""
    time.sleep(11)


def demotable(life: Life) -> Iterator[Bucket]:
    return (it for it in life.writable() if (far := counterpart(life, it)) and not far.is_mirror)


@step("failover", 5, demotable)
def demote(life: Life, bucket: Bucket) -> None:
    answer = accepted(life.run(bucket, f"dataset demote {bucket.url}"))
    bucket.is_mirror, bucket.shows_moment, bucket.upload = True, 0, None
    bucket.kept, bucket.has_role_since = set(bucket.numbers().items()), life.moment
    kept_as = re.search(r"kept as \S+--v(\d+)", answer.out)
    bucket.demoted_as = int(kept_as[1]) if kept_as else 0
    bucket.demoted |= {Name(key, bucket.demoted_as): it for key, it in bucket.view().items()}
    # If the bucket becomes the sender again, the versions that it has now may travel.
    bucket.offered.append(State(life.moment, bucket.view()))
    for key in KEYS:
        # A transfer replaces this version.
        bucket.show(Name(key, version_id="null"), None)
        bucket.history[key] = [it for it in bucket.history.get(key, []) if it != "null"]
    sent, bucket.last_confirmed = bucket.last_confirmed, None
    if sent and (command := re.search(r"strongroom (dataset diff.*)", answer.out)):
        numbers = {key: entry.number for key, entry in sent.objects.items()}
        erased = {key for key, number in numbers.items() if number in erased_contents(life)}
        written = differing(numbers, bucket.numbers()) - erased
        diff = life.run(bucket, command[1])
        if "deletions may be missing" in diff.text:
            written &= set(bucket.numbers())
        if unlisted := written - listed(diff):
            detail = f"the diff lacks {sorted(unlisted)}"
            life.report(Promise.TRUE, "demote lists what was not sent", detail)
