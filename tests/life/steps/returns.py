"""What was erased or destroyed comes again, with the same delivery or from the other site."""

import contextlib
import re
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from .. import contents
from ..findings import Promise
from ..life import Life
from ..model import KEYS, Bucket, Entry
from ..s3 import Response
from .datasets import upload
from .marks import check_marks, is_marked_by_length
from .media import export, import_medium
from .mirrors import other
from .objects import KEY_HEADERS, clear, note_write
from .replication import offer, receive_replication, senders
from .table import Refused, accepted, each, step

# How S3 clients send a file: the further key, and the checksum of an upload in parts.
CLIENTS = {
    "put": ("", ""),
    "client-key": ("client", ""),
    "parts": ("", "CRC32"),
    "sha-parts": ("", "SHA256"),
}


def marked(life: Life) -> Iterator[tuple[Bucket, str]]:
    return ((it, key) for it in life.writable() for key in sorted({key for key, _ in it.marks}))


def last_erased(life: Life, bucket: Bucket, key: str) -> Entry:
    """The bytes of the record, as a new write."""
    *_, erased = (entry for (its_key, _), entry in bucket.marks.items() if its_key == key)
    return Entry(erased.number, erased.body, life.new_write())


@step("returns", 12, lambda life: [(*it, how) for it, how in each(marked(life), CLIENTS)])
def sync_again(life: Life, bucket: Bucket, key: str, how: str) -> None:
    further_key, checksum = CLIENTS[how]
    entry = replace(last_erased(life, bucket, key), key=further_key)
    response = send(life, bucket, key, entry, checksum)
    check_marks(life, bucket, key, entry, response)
    if response.status != 409:
        life.must(bucket.site, response, "a refusal with 409")


def send(life: Life, bucket: Bucket, key: str, entry: Entry, checksum: str) -> Response:
    if not checksum:
        return life.s3(bucket, "put_object", Key=key, Body=entry.body, **KEY_HEADERS[entry.key])
    begun = clear(life.s3(bucket, "create_multipart_upload", Key=key, ChecksumAlgorithm=checksum))
    at = {"Key": key, "UploadId": begun.fields["UploadId"]}
    sent = {"PartNumber": 1, "Body": entry.body, "ChecksumAlgorithm": checksum}
    part = clear(life.s3(bucket, "upload_part", **at, **sent)).fields
    parts = [{"PartNumber": 1} | {it: part[it] for it in ("ETag", f"Checksum{checksum}")}]
    response = life.s3(bucket, "complete_multipart_upload", **at, MultipartUpload={"Parts": parts})
    life.s3(bucket, "abort_multipart_upload", **at)
    return response


def twins(life: Life) -> Iterator[tuple[Bucket, str, str, str]]:
    for bucket in life.writable():
        view = bucket.view()
        files = [key for key, it in view.items() if len(it.body) in contents.SIZES.values()]
        yield from each([bucket], files, [key for key in KEYS if key not in view], CLIENTS)


@step("returns", 4, twins)
def upload_twin(life: Life, bucket: Bucket, key: str, to: str, how: str) -> None:
    """Another client uploads the same file. No receipt says "erased" while it stays."""
    (further_key, checksum), first = CLIENTS[how], bucket.view()[key]
    entry = replace(Entry(first.number, first.body, life.new_write()), key=further_key)
    response = send(life, bucket, to, entry, checksum)
    note_write(bucket, to, entry, accepted(clear(response)))
    if checksum == "SHA256":
        life.without_digest.add(entry.number)


@step("returns", 4, marked)
def put_corrected(life: Life, bucket: Bucket, key: str) -> None:
    """A file with the key and the length of the record is no match."""
    erased, number = last_erased(life, bucket, key), next(life.numbers)
    forms = (contents.make(number, it) for it in (*contents.SIZES, *contents.SHARDS))
    entry = replace(
        erased, number=number, body=next(it for it in forms if len(it) == len(erased.body))
    )
    checksum = "SHA256" if is_marked_by_length(life, bucket, key, entry) else ""
    response = life.must(bucket.site, send(life, bucket, key, entry, checksum), "a corrected file")
    if checksum:
        life.without_digest.add(entry.number)
    note_write(bucket, key, entry, response)


def deliverable(life: Life) -> Iterator[tuple[Bucket, str]]:
    """An import refuses to replace an object whose key it cannot keep."""
    for bucket, key in marked(life):
        kept = ("", "named") if life.hall(bucket).named_key_works else ("",)
        if all(it.key in kept for it in bucket.view().values()):
            yield bucket, key


@step("returns", 8, deliverable)
def deliver_again(life: Life, bucket: Bucket, key: str, options: str = "") -> None:
    """The import skips the record, and stores the file that is beside it."""
    files = {
        key: last_erased(life, bucket, key),
        "y" if key == "x" else "x": life.new_entry("small"),
    }
    folder = Path(f"delivery{life.moment}")
    folder.mkdir()
    for name, entry in files.items():
        (folder / name).write_bytes(entry.body)
    answer = life.run(bucket, f"dataset import {folder} {bucket.url} --json{options}")
    upload(life, bucket, dict(files), life.must(bucket.site, answer, "an import"), bool(options))


@step("returns", 2, deliverable)
def bring_back(life: Life, bucket: Bucket, key: str) -> None:
    """It is a new upload, of which no receipt speaks."""
    deliver_again(life, bucket, key, " --bring-back-erased")


def refused_senders(life: Life) -> Iterator[Bucket]:
    for bucket in senders(life):
        far = life.halls.get(other(bucket.site))
        if far and bucket.made in far.refused_senders:
            yield bucket


@step("returns", 6, refused_senders)
def replicate_to_destroyed(life: Life, bucket: Bucket) -> list[str]:
    """The model reports what arrives. Returns the commands that the refusal names."""
    answer = life.run(bucket, offer(life, bucket))
    receive_replication(life, bucket, answer)
    bucket.last_confirmed = None
    return re.findall(r"`strongroom (site admit \d+)`", answer.text)


def refused_versions(life: Life) -> Iterator[tuple[Bucket, int]]:
    for bucket in senders(life):
        far = life.halls.get(other(bucket.site))
        for number, dataset in bucket.datasets.items():
            if far and dataset.identity in far.refused_versions:
                yield bucket, number


@step("returns", 6, refused_versions)
def carry_destroyed_version(life: Life, bucket: Bucket, number: int) -> None:
    export(life, bucket, number, "whole")
    with contextlib.suppress(Refused):
        import_medium(life, f"medium-{bucket.site}-{bucket.name}-{number}", "confirmed")


def admissible(life: Life) -> list[Bucket]:
    """A receipt is held against what the site has then."""
    return [it for it in refused_senders(life) if not life.halls[other(it.site)].destruction]


@step("returns", 4, admissible)
def admit_again(life: Life, bucket: Bucket) -> None:
    """The operators of the mirror's site run the command that the refusal names."""
    far, replicate = other(bucket.site), partial(replicate_to_destroyed, life, bucket)
    if not (commands := replicate()):
        raise Refused
    accepted(life.sites[far].run(commands[0]))
    if replicate() != commands:
        life.report(Promise.CLOSED, "one operator admits nothing", f"{bucket} is not refused")
    life.must(far, life.sites[far].run(commands[0], operator=2), "`site admit`")
    life.halls[far].refused_senders.remove(bucket.made)
    if commands[0] in replicate():
        life.report(Promise.ENDS, "two operators admit a mirror again", f"{bucket} is refused")
