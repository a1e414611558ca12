"""Imports that must not drop a label, a key, a lock or a check. And names in other spellings.

Most of these steps use buckets outside the model, so they check their own results.
"""

import hashlib
import unicodedata
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from ..findings import Promise
from ..ground import PROBES
from ..life import Life
from ..model import Bucket
from ..people import DIRECTORY
from ..site import PATIENCE
from .access import audited
from .objects import KEY_HEADERS, clear
from .table import accepted, each, step

LOCK_FIELDS = ("ObjectLockMode", "ObjectLockRetainUntilDate", "ObjectLockLegalHoldStatus")


def ask(life: Life, name: str, operation: str, **parameters: Any) -> dict[str, Any]:
    return clear(life.sites[name].s3("steward0").call(operation, PATIENCE, **parameters)).fields


def deliver(life: Life, files: dict[str, bytes]) -> str:
    """A new folder with these files."""
    folder = Path(f"delivery{life.moment}")
    folder.mkdir()
    for name, body in files.items():
        (folder / name).write_bytes(body)
    return folder.name


@step("protection", 6, lambda life: [it for it in life.buckets() if it.level])
def import_with_earlier_key(life: Life, bucket: Bucket) -> None:
    """The key does not see the bucket, and learns no more than of a missing one."""
    site, folder = life.sites[bucket.site], deliver(life, {"x": b"classified"})
    for command in (f"dataset import {folder}", f"dataset fork s3://{PROBES} v1"):
        hidden, missing = (site.run(f"{command} s3://{it}") for it in (bucket.name, "missing"))
        listed = ask(life, bucket.site, "list_buckets")["Buckets"]
        if made := {bucket.name, "missing"} & {it["Name"] for it in listed}:
            detail = f"`{command}` with a key of level 0 has made {sorted(made)}"
            life.report(Promise.CLOSED, "a bucket is made only when that is asked for", detail)
        if hidden.ok or hidden.text.replace(bucket.name, "missing") != missing.text:
            detail = f"{hidden.text}; and of a missing one: {missing.text}"
            life.report(Promise.CLOSED, "a hidden bucket looks like a missing one", detail)


@step("protection", 1, Life.working)
def list_buckets_in_pages(life: Life, name: str) -> None:
    paged: list[str] = []
    token: dict[str, str] = {}
    while True:
        page = ask(life, name, "list_buckets", MaxBuckets=1, **token)
        paged += [it["Name"] for it in page["Buckets"]]
        if "ContinuationToken" not in page:
            break
        token = {"ContinuationToken": page["ContinuationToken"]}
    whole = [it["Name"] for it in ask(life, name, "list_buckets")["Buckets"]]
    if paged != whole:
        life.report(Promise.TRUE, "pages have each bucket once", f"{paged}, but all are {whole}")


def with_named_key(life: Life) -> list[str]:
    return [name for name in life.working() if life.halls[name].named_key_works]


@step("protection", 3, lambda life: each(with_named_key(life), ("equal", "corrected")))
def import_over_protected(life: Life, name: str, content: str) -> None:
    def protection() -> list[Any]:
        head, tags = (ask(life, name, it, **at) for it in ("head_object", "get_object_tagging"))
        return [head.get("SSEKMSKeyId"), head["Metadata"], tags["TagSet"]]

    folder = deliver(life, {"pay": content.encode()})
    at = {"Bucket": PROBES, "Key": f"{folder}/pay"}
    described = {"Tagging": "restricted=yes", "Metadata": {"licence": "internal"}}
    ask(life, name, "put_object", **at, Body=b"equal", **described, **KEY_HEADERS["named"])
    before = protection()
    answer = life.sites[name].run(f"dataset import {folder} s3://{PROBES}/{folder}/")
    life.must(name, answer, "an import")
    if (after := protection()) != before:
        detail = f"the object had {before}, and has {after}"
        life.report(Promise.CLOSED, "a replaced object keeps its protection", detail)
    ask(life, name, "delete_object", **at)


@step("protection", 2, lambda life: each(life.working(), ("plain", "new")))
def migrate_locked(life: Life, name: str, into: str) -> None:
    """Into a bucket without object lock, or into a new one."""
    site, old = life.sites[name], f"records{life.moment}"
    ask(life, name, "create_bucket", Bucket=old, ObjectLockEnabledForBucket=True)
    until = datetime.now(UTC).replace(microsecond=0) + timedelta(days=365)
    lock = dict(zip(LOCK_FIELDS, ("COMPLIANCE", until, "ON"), strict=True))
    ask(life, name, "put_object", Bucket=old, Key=old, Body=b"record", **lock)
    target = PROBES if into == "plain" else f"{old}-new"
    line = f"dataset import s3://{old} s3://{target}"
    answer = site.run(line + site.option("dataset import", "--create"))
    if into == "new":
        life.must(name, answer, "a migration")
    head = ask(life, name, "head_object", Bucket=target, Key=old) if answer.ok else lock
    if (kept := {it: head.get(it) for it in LOCK_FIELDS}) != lock:
        life.report(Promise.KEPT, "a migration keeps locks or fails", f"the copy has {kept}")


def own_lists(life: Life) -> Iterator[tuple[str, str, str]]:
    return each(life.working(), ("intact", "damaged"), ("SHA256SUMS", "x.sha256"))


@step("protection", 2, own_lists)
def import_with_own_list(life: Life, name: str, content: str, file: str) -> None:
    """The command does not name the list."""
    sums = f"{hashlib.sha256(b'intact').hexdigest()}  x\n"
    folder = deliver(life, {"x": content.encode(), file: sums.encode()})
    answer = life.sites[name].run(f"dataset import {folder} s3://{PROBES}/{folder}/")
    if content == "intact":
        life.must(name, answer, "an import")
    elif answer.ok:
        life.report(Promise.TRUE, "an import checks its list", f"{folder} passes: {answer.text}")


def people_who_read(life: Life) -> Iterator[tuple[str, str]]:
    for name in audited(life):
        readers = {who for who, _, _ in life.halls[name].readings}
        yield from each([name], sorted(it for it in readers if it.startswith(f"{DIRECTORY}:")))


@step("protection", 3, people_who_read)
def report_on_person_in_capitals(life: Life, name: str, person: str) -> None:
    def requests(spelling: str) -> set[str]:
        report = accepted(life.sites[name].run(f"audit report --user {spelling} --reads --json"))
        return {row["request"] for row in report.json()}

    typed = f"{DIRECTORY}:{person.split(':')[1].upper()}"
    if lacking := requests(person) - requests(typed):
        detail = f"the report on {typed} lacks {len(lacking)} requests of {person}"
        life.report(Promise.TRUE, "a person is found in each spelling", detail)


def untroubled(life: Life) -> list[str]:
    """A report needs every metadata server."""
    return [name for name in life.working() if not life.halls[name].troubles]


@step("protection", 2, lambda life: each(untroubled(life), ("NFC", "NFD")))
def ask_for_key_in_other_form(life: Life, name: str, form: str) -> None:
    other = "NFD" if form == "NFC" else "NFC"
    key, typed = (unicodedata.normalize(it, f"märz{life.moment}") for it in (form, other))
    ask(life, name, "put_object", Bucket=PROBES, Key=key, Body=key.encode())
    ask(life, name, "get_object", Bucket=PROBES, Key=key)
    site = life.sites[name]
    rows = accepted(site.run(f"audit report --object {PROBES}/{typed} --reads --json")).json()
    places = accepted(site.run(f"dataset where {PROBES}/{typed} --json")).json()["places"]
    found = [key in [it["object"] for it in rows], key in [it["key"] for it in places]]
    if not all(found):
        detail = f"a key in {form}, asked for in {other}; the audit and `where` find it: {found}"
        life.report(Promise.TRUE, "a key is found in each Unicode form", detail)
