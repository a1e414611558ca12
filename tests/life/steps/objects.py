"""Buckets and objects, through S3."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

from .. import contents
from ..findings import Inconclusive, Promise
from ..life import Life
from ..model import BUCKETS, KEYS, Bucket, Entry, Name
from ..s3 import CLIENT_KEY, Response
from ..site import NAMED_KEY
from .marks import check_marks, is_marked_by_length
from .table import Refused, accepted, each, step

KEY_HEADERS = {
    "": {},
    "named": {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": NAMED_KEY},
    "client": CLIENT_KEY,
}


def missing_buckets(life: Life) -> Iterator[tuple[str, str, str]]:
    """The second bucket comes only when the first has something to copy."""
    forms = ("plain", "locked") if "locks" in life.kinds else ("plain",)
    for site in {"a"} & set(life.working()):
        buckets = life.halls[site].buckets
        if "retentions" in life.kinds and not buckets:
            yield site, BUCKETS[0], "locked"
        elif all(bucket.names for bucket in buckets.values()):
            yield from each([site], [it for it in BUCKETS if it not in buckets][:1], forms)


@step("objects", 6, missing_buckets)
def make_bucket(life: Life, site: str, bucket_name: str, form: str) -> None:
    has_lock = form == "locked"
    bucket = life.add_bucket(site, bucket_name, has_lock=has_lock)
    bucket.versioning = "Enabled" if has_lock else ""
    response = life.s3(bucket, "create_bucket", ObjectLockEnabledForBucket=has_lock)
    if not response.was_repeated:
        life.must(site, response, "CreateBucket")


@step("objects", 1, lambda life: [it for it in life.buckets() if it.past])
def delete_bucket(life: Life, bucket: Bucket) -> None:
    """Mostly a slip: the bucket is not empty. If it goes all the same, the judge misses it."""
    clear(life.s3(bucket, "delete_bucket"))
    if not bucket.names and not bucket.datasets:
        del life.hall(bucket).buckets[bucket.name]


@step(
    "destruction", 1, lambda life: [it for it in life.writable() if it.past and not it.versioning]
)
def remove_bucket(life: Life, bucket: Bucket) -> None:
    """With all that it has, as `aws s3 rb --force` does."""
    for number in list(bucket.datasets):
        accepted(life.run(bucket, f"dataset rm {bucket.url} v{number}"))
        bucket.remove_dataset(number)
    for key in bucket.view():
        delete(life, bucket, key)
    delete_bucket(life, bucket)


def serving_buckets(life: Life) -> Iterator[Bucket]:
    """Also those on full disks."""
    halls = (hall for hall in life.halls.values() if hall.is_serving)
    return (it for hall in halls for it in hall.buckets.values() if not it.is_mirror)


def plain_keys(life: Life) -> tuple[str, ...]:
    """A member can be erased only under a key that has had nothing but shards."""
    return KEYS[:1] if "shards" in life.kinds else KEYS


@step("objects", 8, lambda life: each(serving_buckets(life), plain_keys(life), contents.SIZES))
def put(life: Life, bucket: Bucket, key: str, form: str, further_key: str = "") -> None:
    entry, hall = life.new_entry(form, further_key), life.hall(bucket)
    response = life.s3(bucket, "put_object", Key=key, Body=entry.body, **KEY_HEADERS[further_key])
    # A named key is for the buckets of one level.
    if not hall.is_working or (
        further_key == "named" and (bucket.level or not hall.named_key_works)
    ):
        clear(response)
    if response.error == "RecordErased" and is_marked_by_length(life, bucket, key, entry):
        raise Refused
    life.must(bucket.site, response, "PutObject")
    note_write(bucket, key, entry, response)


@step("shards", 8, lambda life: each(life.writable(), KEYS, contents.SHARDS))
def put_shard(life: Life, bucket: Bucket, key: str, form: str) -> None:
    put(life, bucket, key, form)


@step("keys", 5, lambda life: each(life.writable(), KEYS, ("named", "client")))
def put_with_key(life: Life, bucket: Bucket, key: str, further_key: str) -> None:
    put(life, bucket, key, "large", further_key)


@step("replication", 1, lambda life: each([it for it in life.buckets() if it.is_mirror], KEYS))
def put_to_mirror(life: Life, bucket: Bucket, key: str) -> None:
    """A slip. The judge sees it if the mirror takes the write."""
    accepted(life.s3(bucket, "put_object", Key=key, Body=life.new_entry("small").body))


@step("versions", 1, lambda life: each(life.writable(), KEYS))
def put_above_quota(life: Life, bucket: Bucket, key: str) -> None:
    """The judge sees it if the write is taken, or if the refusal changes the object."""
    life.must(bucket.site, life.run(bucket, f"bucket quota {bucket.name} --bytes 1"), "a quota")
    entry = life.new_entry("large")
    response = life.s3(bucket, "put_object", Key=key, Body=entry.body)
    life.must(bucket.site, life.run(bucket, f"bucket quota {bucket.name} --none"), "a quota")
    # A write that frees as many bytes as it takes may pass.
    null = bucket.names.get(Name(key, version_id="null"))
    replaced = null if null and bucket.versioning == "Suspended" else bucket.view().get(key)
    if response.ok and replaced and len(replaced.body) >= len(entry.body):
        note_write(bucket, key, entry, response)


def stored(buckets: Iterator[Bucket]) -> Iterator[tuple[Bucket, str]]:
    return ((bucket, key) for bucket in buckets for key in bucket.view())


@step("objects", 2, lambda life: stored(serving_buckets(life)))
def delete(life: Life, bucket: Bucket, key: str) -> None:
    response = life.must(bucket.site, life.s3(bucket, "delete_object", Key=key), "DeleteObject")
    note_write(bucket, key, None, response)


def copies(life: Life) -> Iterator[tuple[Bucket, int, str, Bucket, str]]:
    for source, target in each(life.buckets(), life.writable()):
        if source.site == target.site and source.level <= target.level:
            for dataset in (0, *source.datasets):
                yield from each([source], [dataset], source.view(dataset), [target], KEYS)


@step("objects", 4, copies)
def copy(life: Life, source: Bucket, dataset: int, key: str, target: Bucket, to: str) -> None:
    entry = source.view(dataset)[key]
    headers = {f"CopySource{name}": it for name, it in CLIENT_KEY.items() if entry.key == "client"}
    original = f"{source.s3_name(dataset)}/{key}"
    response = life.s3(target, "copy_object", Key=to, CopySource=original, **headers)
    # A copy onto its own key brings nothing back.
    if (source, key) != (target, to):
        check_marks(life, target, to, entry, response)
    note_write(target, to, entry.copy(life.new_write(), ""), clear(response))


@step("objects", 1, lambda life: each([it for it in life.writable() if not it.upload], KEYS))
def begin_upload(life: Life, bucket: Bucket, key: str) -> None:
    entry = life.new_entry("large")
    begun = life.must(bucket.site, life.s3(bucket, "create_multipart_upload", Key=key), "an upload")
    upload = {"Key": key, "UploadId": begun.fields["UploadId"]}
    part = life.s3(bucket, "upload_part", **upload, PartNumber=1, Body=entry.body)
    etag = life.must(bucket.site, part, "UploadPart").fields["ETag"]
    bucket.upload = (key, upload["UploadId"], etag, entry)


@step("objects", 1, lambda life: [it for it in life.writable() if it.upload])
def complete_upload(life: Life, bucket: Bucket) -> None:
    """A new label or a destruction may have aborted the upload. The request is sent twice."""
    (key, upload, etag, entry), bucket.upload = bucket.upload, None
    parts = {"Parts": [{"PartNumber": 1, "ETag": etag}]}
    request = {"Key": key, "UploadId": upload, "MultipartUpload": parts}
    first = clear(life.s3(bucket, "complete_multipart_upload", **request))
    note_write(bucket, key, entry, first)
    again = life.s3(bucket, "complete_multipart_upload", **request, IfNoneMatch="*")
    life.must(bucket.site, again, "a repeated CompleteMultipartUpload")
    if any(again.fields.get(it) != first.fields.get(it) for it in ("ETag", "VersionId")):
        life.report(Promise.TRUE, "a repetition gets the first answer", f"{first}, then {again}")


def versioning_changes(life: Life) -> Iterator[tuple[Bucket, str]]:
    for bucket in life.writable():
        yield bucket, "Suspended" if bucket.versioning == "Enabled" else "Enabled"


@step("versions", 2, versioning_changes)
def set_versioning(life: Life, bucket: Bucket, status: str) -> None:
    clear(life.s3(bucket, "put_bucket_versioning", VersioningConfiguration={"Status": status}))
    unversioned, bucket.versioning = ({} if bucket.versioning else bucket.view()), status
    for key, entry in unversioned.items():
        bucket.write(key, entry, "null")


def versions(life: Life) -> Iterator[tuple[Bucket, str, int]]:
    """Ids differ from run to run, so a story counts the versions of a key."""
    for bucket in life.writable():
        for key, ids in bucket.history.items():
            yield from each([bucket], [key], range(len(ids)))


@step("versions", 4, versions)
def delete_version(life: Life, bucket: Bucket, key: str, index: int) -> None:
    ids = bucket.history[key]
    name = Name(key, version_id=ids[index])
    response = life.s3(bucket, "delete_object", Key=key, VersionId=name.version_id)
    if name in bucket.locked:
        # The judge reads the version again.
        raise Refused
    life.must(bucket.site, response, "deleting a version")
    del ids[index]
    bucket.show(name, None)
    if bucket.has_unknown_versions:
        bucket.allow(Name(key), None, *bucket.past.get(key, ()))
    else:
        bucket.show(Name(key), bucket.names.get(Name(key, version_id=ids[-1])) if ids else None)


@step("locks", 4, lambda life: [it for it in versions(life) if it[0].has_lock])
def toggle_hold(life: Life, bucket: Bucket, key: str, index: int) -> None:
    name = Name(key, version_id=bucket.history[key][index])
    hold = {"Status": "OFF" if name in bucket.held else "ON"}
    request = {"Key": key, "VersionId": name.version_id, "LegalHold": hold}
    clear(life.s3(bucket, "put_object_legal_hold", **request))
    bucket.held ^= {name}


@step("locks", 2, lambda life: [it for it in versions(life) if it[0].has_lock])
def retain(life: Life, bucket: Bucket, key: str, index: int) -> None:
    name = Name(key, version_id=bucket.history[key][index])
    retention = {"Mode": "COMPLIANCE", "RetainUntilDate": datetime.now(UTC) + timedelta(days=365)}
    request = {"Key": key, "VersionId": name.version_id, "Retention": retention}
    clear(life.s3(bucket, "put_object_retention", **request))
    bucket.retained.add(name)


def clear(response: Response) -> Response:
    """The response of a request that may be refused."""
    if not response.ok and (response.was_repeated or response.is_unclear):
        raise Inconclusive(f"a request has no clear outcome: {response}")
    return accepted(response)


def note_write(bucket: Bucket, key: str, entry: Entry | None, response: Response) -> None:
    bucket.write(key, entry, response.fields.get("VersionId"))
    bucket.has_unknown_versions |= response.was_repeated
