"""What outlives a data set version or a fork: kept objects, shares, and copies at other sites."""

import json
from collections.abc import Iterator

from ..judge import BucketReader
from ..life import Life
from ..model import Bucket, Name
from . import datasets, destruction, media, objects
from .access import relabel
from .removals import check_nothing_is_kept
from .table import each, step

# More than the sweep clears with one look.
MANY = range(11, 21)
# In seconds. The last one is what the manual suggests for backups.
RECLAIM_DELAYS = (2, 15, 172800)


@step("objects", 0, lambda life: each(life.working(), RECLAIM_DELAYS))
def set_reclaim_delay(life: Life, name: str, seconds: int) -> None:
    """Each seed begins with one."""
    answer = life.sites[name].both(f"settings set reclaim_after_seconds {seconds}")
    life.must(name, answer, "another reclaim delay")
    life.halls[name].reclaims = seconds < max(RECLAIM_DELAYS)
    life.halls[name].reclaim_delay = seconds


def without_many(life: Life) -> Iterator[tuple[Bucket, str]]:
    for bucket in life.writable():
        if bucket.datasets.keys().isdisjoint(MANY):
            yield from each([bucket], bucket.view())


@step("histories", 4, without_many)
def keep_in_many_versions(life: Life, bucket: Bucket, key: str) -> None:
    """Afterwards only data set versions have the object."""
    for number in MANY:
        datasets.tag(life, bucket, number)
    objects.delete(life, bucket, key)


def with_many(life: Life) -> Iterator[tuple[Bucket, str]]:
    for bucket in destruction.idle(life):
        if not bucket.is_mirror and MANY[-1] in bucket.datasets:
            yield from each([bucket], ("removed", "destroyed"))


@step("histories", 10, with_many)
def give_up_versions(life: Life, bucket: Bucket, last: str) -> None:
    """The last of the many goes last. It keeps their objects."""
    for number in sorted(bucket.datasets.keys() - {MANY[-1]}):
        datasets.remove_version(life, bucket, number)
    if last == "destroyed":
        destruction.destroy(life, bucket, f"v{MANY[-1]}")
    else:
        datasets.remove_version(life, bucket, MANY[-1])
        check_nothing_is_kept(life, bucket)


def unshared(life: Life) -> Iterator[tuple[Bucket, int, str]]:
    for bucket, number in datasets.versions(life):
        if not (bucket.is_shared or bucket.is_mirror or bucket.level):
            both = bucket.view().items() & bucket.view(number).items()
            yield from ((bucket, number, key) for key, entry in both if not entry.key)


@step("histories", 3, unshared)
def reuse_shared_name(life: Life, bucket: Bucket, number: int, key: str) -> None:
    """The share of a version opens no other one, even after the policy was edited."""
    hall, reader, name = life.hall(bucket), BucketReader(life, bucket), Name(key, number)
    share = {
        "Effect": "Allow",
        "Principal": {"AWS": "arn:aws:iam:::user/reader"},
        "Action": "s3:GetObject",
        "Resource": f"arn:aws:s3:::{bucket.s3_name(number)}/*",
    }
    other = share | {"Resource": f"arn:aws:s3:::{bucket.name}/public/*"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [share, other]})
    objects.clear(life.s3(bucket, "put_bucket_policy", Policy=policy))
    try:
        if hall.reader_key_works and not hall.is_denied:
            life.must(bucket.site, reader.get(name, who="reader"), "reading a shared version")
        datasets.remove_version(life, bucket, number)
        datasets.tag(life, bucket, number)
        reader.refuses(name, "reader")
        read = life.must(bucket.site, life.s3(bucket, "get_bucket_policy"), "reading a policy")
        edited = json.loads(read.fields["Policy"]) | {"Id": "edited"}
        objects.clear(life.s3(bucket, "put_bucket_policy", Policy=json.dumps(edited)))
        reader.refuses(name, "reader")
    finally:
        life.s3(bucket, "delete_bucket_policy")


def forks_elsewhere(life: Life) -> Iterator[tuple[Bucket, int, Bucket]]:
    for source, number, target in datasets.forks(life):
        if source is not target and not target.level and source.view(number):
            yield source, number, target


@step("histories", 3, forks_elsewhere)
def fork_and_raise(life: Life, source: Bucket, number: int, target: Bucket) -> None:
    datasets.fork(life, source, number, target)
    relabel(life, source, ("owner", "operators")[number % 2])


def releases(life: Life) -> Iterator[tuple[Bucket, int, Bucket]]:
    for source, number, target in forks_elsewhere(life):
        is_open = len(list(life.working())) == len(life.halls)
        if is_open and datasets.next_number(target) and not life.hall(source).destruction:
            yield source, number, target


@step("histories", 5, releases)
def erase_after_release(life: Life, source: Bucket, number: int, target: Bucket) -> None:
    """A fork is exported and cleared away. Then one of its records is erased at the source."""
    (release,) = datasets.next_number(target)
    key = min(source.view(number))
    datasets.fork(life, source, number, target)
    datasets.tag(life, target, release)
    media.export(life, target, release, "whole")
    media.import_medium(life, f"medium-{target.site}-{target.name}-{release}", "confirmed")
    datasets.remove_version(life, target, release)
    objects.delete(life, target, key)
    destruction.erase(life, source, key)
