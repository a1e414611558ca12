"""Slips that must change nothing. The judge sees it if they do."""

import re
from collections.abc import Iterator

from ..findings import Promise
from ..life import Life
from ..model import Bucket
from .table import each, step

# These do their work again each time, or go on where a failed one has stopped.
REPEATABLE = ("dataset fork", "dataset import", "dataset replicate", "dataset export")
WRONG_NAMES = {
    "version": "dataset rm {bucket.url} v9",
    "bucket": "dataset tag {bucket.url}s v1",
    "object": "destroy begin --reason slip --object {bucket.name}/nothing",
    "record": "destroy begin --reason slip --erase {bucket.name}/nothing",
    "site": "site withdraw nowhere {bucket.name}",
}


def commanded(life: Life) -> Iterator[Bucket]:
    moment, bucket, line = life.last_command or (None, None, "")
    if moment == life.moment and not line.startswith(REPEATABLE) and bucket in life.buckets():
        yield bucket


@step("objects", 2, commanded)
def give_command_twice(life: Life, bucket: Bucket) -> None:
    life.run(bucket, life.last_command[2])
    life.last_command = None


@step("objects", 1, lambda life: each([it for it in life.buckets() if it.names], WRONG_NAMES))
def give_wrong_name(life: Life, bucket: Bucket, what: str) -> None:
    answer = life.sites[bucket.site].run(
        WRONG_NAMES[what].format(bucket=bucket), level=bucket.level
    )
    # Another site may have a key of which this one knows nothing any more.
    is_elsewhere = len(life.sites) > 1 and re.search("other sites (only|are asked)", answer.text)
    if answer.ok and not is_elsewhere:
        life.report(Promise.TRUE, "a wrong name is refused", answer.text)
