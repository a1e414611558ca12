"""What was erased does not come back. One destruction at each site serves all tests."""

import random
import re
import unicodedata
from collections.abc import Iterator
from typing import Any

import pytest
import urllib3
from botocore.exceptions import ClientError
from halls import Hall, end_waiting_time, two_halls
from steward import MIB
from test_erasure import BEGIN, RECORD, SAMPLES, finish, put, read, receipt
from test_transfer import bodies, export, fill, refusal, replicate

LARGE = random.Random(3).randbytes(11 * MIB)
NAME = "Müller.txt"
# Each key has LARGE: the checksum and the length in MiB of the parts with which it was uploaded.
# An upload that chooses no checksum gets a CRC64NVME.
UPLOADS = {"crc32": ("CRC32", 8), "crc64": ("", 5), "sha": ("SHA256", 8)}
Halls = tuple[Hall, Hall]


def in_parts(hall: Hall, key: str, body: bytes, checksum: str, mib: int) -> None:
    at: dict[str, Any] = {"Bucket": "large", "Key": key}
    chosen = {"ChecksumAlgorithm": checksum} if checksum else {}
    named = ["ETag", f"Checksum{checksum}"] if checksum else ["ETag"]
    at["UploadId"] = hall.s3.create_multipart_upload(**at, **chosen)["UploadId"]
    parts = []
    for number, first in enumerate(range(0, len(body), mib * MIB), 1):
        piece = body[first : first + mib * MIB]
        part = hall.s3.upload_part(**at, PartNumber=number, Body=piece, **chosen)
        parts += [{"PartNumber": number} | {it: part[it] for it in named}]
    hall.s3.complete_multipart_upload(**at, MultipartUpload={"Parts": parts})


def deliver(hall: Hall, bucket: str, files: dict[str, bytes], options: str = "") -> str:
    folder = hall.desk / f"delivery{len(list(hall.desk.iterdir()))}"
    folder.mkdir()
    for name, body in files.items():
        (folder / name).write_bytes(body)
    return hall.run(f"strongroom dataset import {folder} s3://{bucket} {options}")


def keys(hall: Hall, bucket: str) -> set[str]:
    return {it["Key"] for it in hall.s3.list_objects_v2(Bucket=bucket).get("Contents", ())}


@pytest.fixture(scope="module")
def halls(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Halls]:
    with two_halls(tmp_path_factory.mktemp("halls")) as (a, b):
        a.run("strongroom settings set audit true")
        own = {"record": RECORD, "deleted": RECORD[1:], NAME: RECORD[2:], "empty": b""}
        fill(a, "plain", own | {"0.tar": SAMPLES, "1.tar": SAMPLES + bytes(512), "early": b"early"})
        fill(a, "team", {})
        a.s3.copy_object(Bucket="team", Key="copy", CopySource="plain/record")
        a.s3.copy_object(Bucket="team", Key="early", CopySource="plain/early")
        a.s3.delete_object(Bucket="plain", Key="early")
        fill(a, "large", {})
        for key, (checksum, mib) in UPLOADS.items():
            in_parts(a, key, LARGE, checksum, mib)
        for bucket in ("origin", "moved"):
            a.s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
            put(a, f"{bucket}/record", RECORD[3:])
        words = ["--erase moved/record --erase plain/early --erase-member plain/1.tar 2.jpg"]
        words += [f"--erase plain/{it}" for it in own] + [f"--erase large/{it}" for it in UPLOADS]
        a.both(f"{BEGIN} --after 1h {' '.join(words)} --erase-member plain/0.tar 2.jpg")
        for key in ("deleted", "1.tar"):
            a.s3.delete_object(Bucket="plain", Key=key)
        end_waiting_time(a)

        for bucket in ("gone", "thinned", "live"):
            fill(a, bucket, {"record": bucket.encode()})
            if bucket != "live":
                a.run(f"strongroom dataset tag s3://{bucket} v1")
                put(a, f"{bucket}/after", b"the mirror shows a later state")
            a.both(f"strongroom site approve hall-b {bucket} --replicate")
            replicate(a, b, bucket)
        b.both(f"{BEGIN} --after 0m --bucket gone --dataset thinned--v1 --erase live/record")
        finish(a)
        finish(b)
        yield a, b


def test_the_receipt_declares_a_mark_for_each_object_with_bytes(halls: Halls) -> None:
    assert re.search(r"(?m)^marks +12 keyed marks", receipt(halls[0])[0])


def test_every_kind_of_write_is_refused_also_after_a_restart(halls: Halls) -> None:
    """The destruction has replaced the bucket's key and the master key."""
    a, _ = halls
    a.kill()
    a.start()
    fill(a, "source", {"record": RECORD, "other": b"stays"})
    at = {"Bucket": "plain", "Key": "record"}
    client_key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    for more in ({}, {"ChecksumAlgorithm": "SHA1"}, client_key):
        assert refusal(a.s3.put_object, **at, Body=RECORD, **more) == "RecordErased"
    assert refusal(a.s3.copy_object, **at, CopySource="source/record") == "RecordErased"
    # boto3 would sign a form with Signature Version 2.
    a.s3.meta.events.register_first("choose-signer.s3.PutObject", lambda **_: "s3v4-presign-post")
    form = a.s3.generate_presigned_post(**at)
    a.use("open")
    posted = urllib3.request("POST", form["url"], fields=form["fields"] | {"file": ("a", RECORD)})
    assert (posted.status, b"destruction" in posted.data) == (409, False)
    a.run("strongroom dataset tag s3://source v1")
    assert "without erased records: 1" in a.run("strongroom dataset fork s3://source v1 s3://plain")
    assert {"record", "other"} & keys(a, "plain") == {"other"}


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("team/copy", RECORD),
        ("plain/deleted", RECORD[1:]),
        (f"plain/{unicodedata.normalize('NFD', NAME)}", RECORD[2:]),
        ("plain/0.tar", SAMPLES),
    ],
    ids=["a copy", "deleted by its owner", "the other form of its name", "a shard"],
)
def test_a_record_is_refused_and_a_corrected_file_is_not(
    halls: Halls, path: str, body: bytes
) -> None:
    a, _ = halls
    assert refusal(put, hall=a, path=path, body=body) == "RecordErased"
    put(a, path, b"!" + body[1:])


def test_what_its_owner_has_deleted_first_is_refused_too(halls: Halls) -> None:
    for key, body in (("early", b"early"), ("1.tar", SAMPLES + bytes(512))):
        assert refusal(put, hall=halls[0], path=f"plain/{key}", body=body) == "RecordErased"


def test_an_empty_object_has_no_mark(halls: Halls) -> None:
    put(halls[0], "plain/empty", b"")


@pytest.mark.parametrize("key", UPLOADS)
def test_the_same_bytes_are_refused_in_any_parts(halls: Halls, key: str) -> None:
    a, _ = halls
    for checksum, mib in (*UPLOADS.values(), ("SHA1", 6)):
        with pytest.raises(ClientError, match="RecordErased"):
            in_parts(a, key, LARGE, checksum, mib)
    assert refusal(put, hall=a, path=f"large/{key}", body=LARGE) == "RecordErased"
    assert "left out" in deliver(a, "large", {key: LARGE})
    assert key not in keys(a, "large")
    corrected = b"!" + LARGE[1:]
    in_parts(a, key, corrected, *UPLOADS[key])
    if key == "sha":
        with pytest.raises(ClientError, match="cannot tell the two apart"):
            in_parts(a, key, corrected, "CRC32", 5)
    else:
        in_parts(a, key, corrected, "SHA256", 6)
        assert "erased" not in deliver(a, "large", {key: b"?" + LARGE[1:]})


def test_an_import_goes_on_and_brings_a_record_back_only_on_the_record(halls: Halls) -> None:
    a, _ = halls
    files = {"record": RECORD, "new": b"new"}
    assert "left out" in deliver(a, "plain", files, "--tag v1 --delete")
    assert keys(a, "plain--v1") == {"new"}
    assert "brought back" in deliver(a, "plain", files | {"more": b"more"}, "--bring-back-erased")
    assert read(a, "plain/record") == RECORD
    # It can be changed like any object, and its next return is asked for again.
    at = {"Bucket": "plain", "Key": "record"}
    a.s3.copy_object(**at, CopySource=at, MetadataDirective="REPLACE", Metadata={"a": "b"})
    assert refusal(a.s3.put_object, **at, Body=RECORD) == "RecordErased"
    report = a.run("strongroom audit report --dataset plain").splitlines()
    (asked,) = (it for it in report if "asks to bring back an erased record" in it)
    assert "steward" in asked
    assert any("PutObject" in it and "RecordErased" in it for it in report)


def test_an_import_that_has_left_a_record_out_can_be_repeated(halls: Halls) -> None:
    for _ in range(2):
        assert "left out" in deliver(halls[0], "large", {"crc32": LARGE}, "--tag v1 --delete")


def test_a_version_says_what_it_has_in_place_of_an_erased_file(halls: Halls) -> None:
    a, _ = halls
    put(a, "plain/deleted", b"?" + RECORD[2:])
    claim = "without erased records: 2, with unverified objects in their place: 1"
    files = {"deleted": RECORD[1:], "early": b"early", "new": b"new"}
    told = deliver(a, "plain", files, "--tag v9 --delete")
    assert told.count("has an unverified object") == 1
    assert claim in a.run("strongroom dataset show s3://plain v9")
    assert f"equal to the source, {claim}" in deliver(a, "plain", files, "--tag v9")
    assert read(a, "plain--v9/deleted") == b"?" + RECORD[2:]


def test_a_record_that_is_left_out_does_not_lock_its_correction(halls: Halls) -> None:
    a, _ = halls
    a.s3.put_object_legal_hold(Bucket="origin", Key="record", LegalHold={"Status": "ON"})
    put(a, "moved/record", b"corrected")
    assert "left out" in a.run("strongroom dataset import s3://origin s3://moved")
    assert "ObjectLockLegalHoldStatus" not in a.s3.head_object(Bucket="moved", Key="record")


def test_a_deleted_bucket_takes_its_marks_along(halls: Halls) -> None:
    a, _ = halls
    a.s3.delete_object(Bucket="team", Key="copy")
    a.s3.delete_bucket(Bucket="team")
    fill(a, "team", {"copy": RECORD})


def test_a_transfer_skips_a_record_that_is_uploaded_again_at_the_sender(halls: Halls) -> None:
    """With a client's checksum and an ETag that the mirror has never seen."""
    a, b = halls
    at: dict[str, Any] = {"Bucket": "live", "Key": "record"}
    kind = {"ChecksumAlgorithm": "CRC32", "ChecksumType": "FULL_OBJECT"}
    at["UploadId"] = a.s3.create_multipart_upload(**at, **kind)["UploadId"]
    part = a.s3.upload_part(**at, PartNumber=1, Body=b"live")
    a.s3.complete_multipart_upload(
        **at, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    )
    put(a, "live/other", b"arrives")
    assert "left out" in replicate(a, b, "live")
    assert refusal(read, hall=b, path="live/record") == "ObjectErased"
    assert read(b, "live/other") == b"arrives"
    at["UploadId"] = a.s3.create_multipart_upload(
        Bucket="live", Key="record", ChecksumAlgorithm="SHA1"
    )["UploadId"]
    part = a.s3.upload_part(**at, PartNumber=1, Body=b"live", ChecksumAlgorithm="SHA1")
    named = {it: part[it] for it in ("ETag", "ChecksumSHA1")} | {"PartNumber": 1}
    a.s3.complete_multipart_upload(**at, MultipartUpload={"Parts": [named]})
    assert "is left out" in replicate(a, b, "live")
    put(a, "live/record", b"LIVE")
    assert "erased a record" not in replicate(a, b, "live")
    assert read(b, "live/record") == b"LIVE"


def test_a_destroyed_mirror_is_refused_until_two_operators_admit_it(halls: Halls) -> None:
    a, b = halls
    line = f"strongroom dataset replicate s3://gone --to hall-b {b.target()} --once"
    (admit,) = set(re.findall(r"`(strongroom site admit \d+)`", a.run(line, code=1)))
    assert admit in a.run(f"{line} --target s3://elsewhere", code=1)
    assert "nothing is changed yet" in b.run(admit)
    assert admit in b.run("strongroom key rule")
    a.run(line, code=1)
    assert not keys(b, "gone")
    b.run(admit, operator="profile-2.toml")
    a.run(line)
    assert bodies(b, "gone--v1") == {"record": b"gone"}


def test_a_destroyed_version_is_refused_and_the_rest_arrives(halls: Halls) -> None:
    a, b = halls
    export(a, "thinned", "v1", "stick")
    assert "site admit" in b.run("strongroom dataset import /media/stick s3://thinned", code=1)
    # Without a version in common, the sender begins with its oldest.
    for version in a.json("strongroom dataset ls s3://thinned"):
        if not version["name"].endswith("--v1"):
            a.run(f"strongroom dataset rm s3://thinned v{version['name'].rsplit('--v')[-1]}")
    put(a, "thinned/later", b"later")
    line = f"strongroom dataset replicate s3://thinned --to hall-b {b.target()} --once"
    assert "v1 is not sent" in a.run(line, code=1)
    assert read(b, "thinned/later") == b"later"
    assert refusal(keys, hall=b, bucket="thinned--v1") == "NoSuchBucket"
