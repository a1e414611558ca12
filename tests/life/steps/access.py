"""Who may read: policies, labels, access keys and named keys. And the audit of who did."""

import contextlib
import json
from collections.abc import Iterator
from pathlib import Path

from ..findings import Promise
from ..followers import is_hidden, must_follow
from ..life import Life
from ..model import Bucket
from ..site import NAMED_KEY, until
from .objects import clear
from .table import accepted, each, step

# The manual gives a gateway a second for an access key, and some for a named key.
KEY_SECONDS = 3


@step("access", 4, lambda life: life.buckets())
def toggle_sharing(life: Life, bucket: Bucket) -> None:
    share(life, bucket, not bucket.is_shared)


def share(life: Life, bucket: Bucket, is_shared: bool) -> None:
    statement = {
        "Effect": "Allow",
        "Principal": {"AWS": "arn:aws:iam:::user/reader"},
        "Action": ["s3:GetObject", "s3:ListBucket"],
        "Resource": [f"arn:aws:s3:::{bucket.name}{below}" for below in ("", "/*")],
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": statement})
    # The condition of a colleague who has read another policy.
    stale = life.s3(bucket, "put_policy_if", Policy=policy, If={"If-Match": '"0"'})
    if stale.ok:
        life.report(Promise.TRUE, "a condition protects a policy", f"{bucket.name}: {stale}")
    if is_shared:
        clear(life.s3(bucket, "put_bucket_policy", Policy=policy))
    else:
        clear(life.s3(bucket, "delete_bucket_policy"))
    bucket.is_shared = is_shared


@step("access", 1, lambda life: life.working())
def toggle_denial(life: Life, name: str) -> None:
    """A policy of the reader overrides every grant."""
    hall = life.halls[name]
    statement = {"Effect": "Deny", "Action": "s3:*", "Resource": "*"}
    Path("deny.json").write_text(json.dumps({"Version": "2012-10-17", "Statement": statement}))
    line = "user policy rm reader no" if hall.is_denied else "user policy set reader no deny.json"
    life.must(name, life.sites[name].run(line), "a user's policy")
    hall.is_denied ^= True
    life.settle_access(name, KEY_SECONDS)


@step("labels", 2, lambda life: each(life.buckets(), ("operators", "owner")))
def relabel(life: Life, bucket: Bucket, by: str) -> None:
    """The owner can only raise the label, and lowering it takes two operators."""
    level, site = 1 - bucket.level, life.sites[bucket.site]
    if by == "owner":
        accepted(life.run(bucket, f"dataset label {bucket.url} 'level {level}'"))
    elif level:
        accepted(site.run(f"bucket relabel {bucket.name} 'level 1'"))
    else:
        line = f"bucket relabel {bucket.name} 'level 0' --reason order"
        accepted(site.run(line))
        life.judge()
        accepted(site.run(line, operator=2))
        bucket.lowered_at = next(life.writes)
    bucket.level = level
    for other in life.hall(bucket).buckets.values():
        if other.level < level and must_follow(other, bucket):
            if not until(lambda other=other: is_hidden(life, other), 40):
                detail = f"{other} has copies of {bucket}, and stays at level 0"
                life.report(Promise.CLOSED, "copies follow a raise", detail)
            other.level = level


@step("access", 1, lambda life: life.working())
def toggle_reader_key(life: Life, name: str) -> None:
    hall, site = life.halls[name], life.sites[name]
    command = "key disable" if hall.reader_key_works else "key enable"
    life.must(name, site.run(f"{command} {site.s3('reader').key_id}"), command)
    hall.reader_key_works ^= True
    life.settle_access(name, KEY_SECONDS)


@step("keys", 2, lambda life: life.working())
def toggle_named_key(life: Life, name: str) -> None:
    hall = life.halls[name]
    command = "kms-key disable" if hall.named_key_works else "kms-key enable"
    life.must(name, life.sites[name].run(f"{command} {NAMED_KEY}"), command)
    hall.named_key_works ^= True
    life.settle_access(name, KEY_SECONDS)


@step("keys", 1, lambda life: life.buckets())
def rotate_bucket_key(life: Life, bucket: Bucket) -> None:
    accepted(life.run(bucket, f"bucket rotate-key {bucket.name}"))


@contextlib.contextmanager
def ending_sessions(life: Life, name: str) -> Iterator[None]:
    """Around a command that shuts somebody out who has the ring key."""
    people, exposed = life.halls[name].people, life.sites[name].ring_key()
    yield
    people.end_sessions()
    people.exposed_ring_key = exposed
    if people.sessions:
        life.settle_access(name, KEY_SECONDS)


def audited(life: Life) -> list[str]:
    """A report needs every metadata server."""
    return [it for it in life.working() if life.halls[it].readings and not life.halls[it].troubles]


def must_name_readers(life: Life, name: str) -> None:
    """After a loss of metadata servers, the trails on the disks are intact and have each reader."""
    if not life.halls[name].has_cut_trail:
        life.must(name, life.sites[name].run("audit verify"), "`audit verify`")
        read_audit(life, name)


@step("access", 1, audited)
def read_audit(life: Life, name: str) -> None:
    site, hall = life.sites[name], life.halls[name]
    named = set()
    for who in sorted({who for who, _, _ in hall.readings}):
        rows = accepted(site.run(f"audit report --user {who} --reads --json")).json()
        done = (row for row in rows if row["result"] == "done")
        named |= {(row.get("via") or row["user"], row["bucket"], row["object"]) for row in done}
    if unnamed := hall.readings - named:
        detail = f"the report at {name} lacks {sorted(unnamed)}"
        life.end(Promise.CLOSED, "the audit names each reader", detail, name)
