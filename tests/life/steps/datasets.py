"""Data set versions, forks, and imports of folders and buckets."""

import hashlib
import json
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from ..findings import Promise
from ..ground import PROBES
from ..judge import BucketReader
from ..life import Life
from ..lineage import note_copy, note_inputs
from ..model import DATASETS, KEYS, Bucket, Dataset, Entry, Name
from ..site import PATIENCE, Answer
from .marks import check_absent, check_left_out, without_erased
from .table import Refused, accepted, each, step


def next_number(bucket: Bucket) -> list[int]:
    return [number for number in DATASETS if number not in bucket.datasets][:1]


def versions(life: Life) -> Iterator[tuple[Bucket, int]]:
    return ((bucket, number) for bucket in life.buckets() for number in bucket.datasets)


def taggable(life: Life) -> Iterator[tuple[Bucket, int]]:
    """Only a bucket that has changed since its last version."""
    for bucket in life.writable():
        if bucket.view() and all(bucket.view() != bucket.view(it) for it in bucket.datasets):
            yield from each([bucket], next_number(bucket))


@step("datasets", 8, taggable)
def tag(life: Life, bucket: Bucket, number: int) -> None:
    accepted(life.run(bucket, f"dataset tag {bucket.url} v{number}"))
    note_version(life, bucket, number)


@step("datasets", 1, versions)
def tag_again(life: Life, bucket: Bucket, number: int) -> None:
    """A slip. The judge sees it if the version changes."""
    accepted(life.run(bucket, f"dataset tag {bucket.url} v{number}"))


def note_version(life: Life, bucket: Bucket, number: int, *stated: str) -> None:
    identity = note_inputs(life, bucket, number, set(stated))
    bucket.datasets[number] = Dataset(identity, life.moment)
    for key, entry in bucket.view().items():
        bucket.show(Name(key, number), entry)


@step("datasets", 1, versions)
def remove_version(life: Life, bucket: Bucket, number: int) -> None:
    accepted(life.run(bucket, f"dataset rm {bucket.url} v{number}"))
    bucket.remove_dataset(number)


def forks(life: Life) -> Iterator[tuple[Bucket, int, Bucket]]:
    for (source, number), target in each(versions(life), life.writable()):
        if source.site == target.site and source.level <= target.level:
            yield source, number, target


@step("datasets", 2, forks)
def fork(life: Life, source: Bucket, number: int, target: Bucket) -> None:
    answer = life.run(target, f"dataset fork {source.url} v{number} {target.url}")
    note_copy(life, source, number, target, answer.ok)
    copies = {
        key: entry.copy(life.new_write(), "named" if entry.key == "named" else "")
        for key, entry in source.view(number).items()
        # Without the client's key there is no copy, and the command says so.
        if answer.ok or entry.key != "client"
    }
    store(target, without_erased(life, target, copies, is_own=source is target), answer)


def store(bucket: Bucket, entries: dict[str, Entry | None], answer: Answer) -> None:
    """A command that has failed may have stored some of the objects."""
    for key, entry in entries.items():
        null = Name(key, version_id="null")
        if bucket.versioning == "Suspended":
            bucket.allow(null, bucket.names.get(null))
        if not answer.ok:
            bucket.allow(Name(key), bucket.names.get(Name(key)))
        bucket.write(key, entry, None)
    bucket.has_unknown_versions = True
    accepted(answer)


def pairs(life: Life) -> Iterator[tuple[Bucket, int, int]]:
    for bucket, one in versions(life):
        yield from ((bucket, one, other) for other in bucket.datasets if other != one)


@step("datasets", 1, pairs)
def diff(life: Life, bucket: Bucket, one: int, other: int) -> None:
    answer = life.must(
        bucket.site, life.run(bucket, f"dataset diff {bucket.url} v{one} v{other}"), "a diff"
    )
    erased = {name.key for name in bucket.notes}
    if unlisted := differing(bucket.numbers(one), bucket.numbers(other)) - erased - listed(answer):
        life.report(Promise.TRUE, "a diff lists what differs", f"it lacks {sorted(unlisted)}")


def differing(one: dict[str, int], other: dict[str, int]) -> set[str]:
    return {key for key in KEYS if one.get(key) != other.get(key)}


def listed(answer: Answer) -> set[str]:
    return set(answer.out.split()) & set(KEYS)


@step("datasets", 2, versions)
def verify(life: Life, bucket: Bucket, number: int) -> None:
    """A version equals its own manifest."""
    manifest = life.run(bucket, f"dataset manifest {bucket.url} v{number}")
    Path("manifest.jsonl").write_text(life.must(bucket.site, manifest, "a manifest").out)
    against = f"--ca {life.sites[bucket.site].ca} --against s3://{bucket.s3_name(number)}"
    answer = life.run(bucket, f"dataset verify manifest.jsonl {against}")
    entries = bucket.view(number).values()
    if not answer.ok and any(entry.key for entry in entries):
        raise Refused
    if not answer.ok and "unproven" not in answer.text:
        detail = f"{bucket} v{number}: {answer.text[-300:]}"
        life.report(Promise.TRUE, "a version equals its manifest", detail)


def deliveries(life: Life) -> Iterator[tuple[str, Bucket, str]]:
    return each(("january", "march"), life.writable(), ("plain", "tag", "delete", "damaged"))


@step("import", 6, deliveries)
def import_folder(life: Life, delivery: str, bucket: Bucket, how: str) -> None:
    """The supplier's list names all files. "damaged": the first file has changed on its way."""
    keys = KEYS if delivery == "january" else KEYS[:2]
    if delivery not in life.deliveries:
        forms = ("small", "large", "shard" if "shards" in life.kinds else "small")
        life.deliveries[delivery] = dict(zip(keys, map(life.new_entry, forms), strict=False))
    files = life.deliveries[delivery]
    Path(delivery, "empty").mkdir(parents=True, exist_ok=True)
    for key, entry in files.items():
        Path(delivery, key).write_bytes(entry.body)
    if how == "damaged":
        Path(delivery, keys[0]).write_bytes(files[keys[0]].body + b"!")
    sums = (f"{hashlib.sha256(entry.body).hexdigest()}  {key}\n" for key, entry in files.items())
    Path(f"{delivery}.sums").write_text("".join(sums))
    number = next_number(bucket) if how in ("tag", "damaged") else []
    line = f"dataset import {delivery} {bucket.url} --checksums {delivery}.sums --json"
    line += "".join(f" --tag v{it}" for it in number)
    line += " --delete" if how == "delete" else ""

    rehearsed = life.run(bucket, f"{line} --dry-run")
    life.judge()
    answer = life.run(bucket, line)
    if how == "damaged" and answer.ok:
        life.report(Promise.TRUE, "an import checks its list", f"{delivery} passes: {answer.text}")
    if answer.ok and sent(rehearsed) != sent(answer):
        detail = f"the import announced {rehearsed.text}, and did {answer.text}"
        life.report(Promise.TRUE, "a dry run tells what happens", detail)
    surplus = dict.fromkeys(set(bucket.view()) - set(keys) if how == "delete" else ())
    upload(life, bucket, files | surplus, answer)
    # An erased record may have been left out.
    life.judge()
    for it in number:
        note_version(life, bucket, it)


@step("import", 1, Life.working)
def import_empty_folder(life: Life, name: str) -> None:
    """Its marker is there until it has a file. The model has no such keys."""
    site, folder = life.sites[name], f"folders{life.moment}"
    Path(folder, "valid").mkdir(parents=True)
    line = f"dataset import {folder} s3://{PROBES}/{folder}/ --keep-empty-folders --delete"
    for expected in ("valid/", "valid/sample"):
        accepted(site.run(line))
        at = {"Bucket": PROBES, "Prefix": f"{folder}/"}
        page = life.must(
            name, site.s3("steward0").call("list_objects_v2", PATIENCE, **at), "a list"
        )
        keys = [it["Key"] for it in page.fields.get("Contents", ())]
        if keys != [f"{folder}/{expected}"]:
            life.report(Promise.TRUE, "an import equals its folder", f"{folder} has {keys}")
        Path(folder, "valid/sample").write_text(folder)


def documents(answer: Answer) -> list[dict[str, Any]]:
    return [json.loads(line) for line in answer.out.splitlines() if line.startswith("{")]


def sent(answer: Answer) -> dict[str, int]:
    totals = json.loads(answer.out.splitlines()[-1]) if answer.out else {}
    return {name: count for name, count in totals.items() if name.startswith("sent")}


def imports(life: Life) -> Iterator[tuple[Bucket, Bucket]]:
    for source, target in each(life.buckets(), life.writable()):
        if source is not target and source.site == target.site and source.level <= target.level:
            yield source, target


@step("import", 2, imports)
def import_bucket(life: Life, source: Bucket, target: Bucket) -> None:
    # The model would not know the ids of the locked copies.
    unlocked = life.sites[target.site].option("dataset import", "--leave-behind locks")
    answer = life.run(target, f"dataset import {source.url} {target.url}{unlocked}")
    upload(life, target, source.view(), answer)


def upload(
    life: Life,
    bucket: Bucket,
    files: dict[str, Entry | None],
    answer: Answer,
    brings_back: bool = False,
) -> None:
    """The cluster cannot know that these are copies. An equal object may be left alone."""
    before, noted = bucket.view(), {(name.key, number) for name, number in bucket.notes.items()}
    entries = {}
    # Versions that the cluster has named have notes, too, and so has a rewritten shard.
    left_out = re.findall(r"erased +(\w):", answer.out) or [
        it["name"] for it in documents(answer) if it.get("finding") == "erased"
    ]
    for key, entry in files.items():
        equal = before[key] if entry and key in before and before[key].body == entry.body else None
        kept = kept_key(life, bucket, key, entry, answer)
        entries[key] = entry and replace(
            entry, write=life.new_write(), originals=frozenset(), key=kept, perhaps=equal
        )
        if equal:
            bucket.allow(Name(key), before[key])
        elif entry and (key, entry.number) in noted and not brings_back:
            check_return(life, bucket, key, entry, answer)
            bucket.allow(Name(key), before.get(key))
        if entry and key in left_out:
            check_left_out(life, bucket, key, entry)
            bucket.allow(Name(key), before.get(key))
        if entry and (key, entry.body) in bucket.marks and not (equal or brings_back):
            check_absent(life, bucket, key, entry)
            del entries[key]
    store(bucket, entries, answer)


def kept_key(life: Life, bucket: Bucket, key: str, entry: Entry | None, answer: Answer) -> str:
    """An imported object has the further key of the one that it replaces, or of its source."""
    if (before := bucket.view().get(key)) and before.key:
        return before.key
    if not entry or entry.key != "named":
        return ""
    head = BucketReader(life, bucket).call("head_object", Key=key)
    return "named" if answer.ok or "SSEKMSKeyId" in head.fields else ""


def check_return(life: Life, bucket: Bucket, key: str, entry: Entry, answer: Answer) -> None:
    """For an object of which the bucket has a note of erasure."""
    is_back = BucketReader(life, bucket).get(Name(key)).fields.get("Body") == entry.body
    if is_back and "eras" not in answer.text:
        detail = f"{bucket}/{key} shows the erased content {entry.number} again"
        life.report(Promise.TRUE, "an erased record does not return in silence", detail)
