"""An import puts nothing below its label, drops no protection, and uses the supplier's list."""

import datetime
import json
import os
import pathlib
import pty
import subprocess
from typing import Any

import pytest
from botocore.exceptions import ClientError
from conftest import make_client
from halls import wait_until
from steward import MIB, contents, dataset, run_import, sha256, start, write

KEY_ID, RESTRICTED = "SSEKMSKeyId", {"restricted": "yes"}


@pytest.fixture
def scheme() -> str:
    return "http"


def operator(*words: str) -> str:
    profile = pathlib.Path(os.environ["AWS_CA_BUNDLE"]).with_name("profile.toml")
    command = [os.environ["STRONGROOM_BIN"], *words, "--cluster", str(profile)]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


@pytest.fixture
def named_key(bucket: str) -> dict[str, str]:
    operator("kms-key", "add", bucket)
    return {"ServerSideEncryption": "aws:kms", KEY_ID: bucket}


def tags(s3: Any, bucket: str, key: str) -> dict[str, str]:
    found = s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]
    return {it["Key"]: it["Value"] for it in found}


def names(s3: Any) -> list[str]:
    return [it["Name"] for it in s3.list_buckets()["Buckets"]]


def test_a_hidden_bucket_is_refused_as_a_missing_one(
    s3: Any, bucket: str, tmp_path: pathlib.Path
) -> None:
    folder, hidden, absent = write(tmp_path, {"a": b"1"}), f"{bucket}-h", f"{bucket}-a"
    run_import(folder, bucket, "--tag", "v1")
    s3.create_bucket(Bucket=hidden)
    operator("key", "add", "root", "--label", "level 3")
    operator("bucket", "relabel", hidden, "level 3")
    for words in (["import", folder], ["import", "--dry-run", folder], ["fork", bucket, "v1"]):
        one, other = (dataset(*words, it, code=1).replace(it, "") for it in (hidden, absent))
        assert one == other and "add --create" in one and "your key: level 0" in one
    assert not {hidden, absent} & set(names(s3))
    dataset("fork", bucket, "v1", absent, "--create")
    assert contents(s3, absent) == {"a": b"1"}


@pytest.mark.parametrize(("typed", "is_made"), [(b"\n", False), (b"\x04", False), (b"y\n", True)])
def test_a_terminal_is_asked_and_told_the_label(
    s3: Any, bucket: str, tmp_path: pathlib.Path, typed: bytes, is_made: bool
) -> None:
    keyboard, terminal = pty.openpty()
    words = ("import", write(tmp_path, {"a": b"1"}), f"{bucket}-new")
    process, shown = start(*words, stdin=terminal, stderr=terminal), b""
    os.close(terminal)
    while b"[y/N]" not in shown:
        shown += os.read(keyboard, 1000)
    os.write(keyboard, typed)
    process.communicate(timeout=300)
    os.close(keyboard)
    assert b"your key: level 0?" in shown
    assert (process.returncode == 0, f"{bucket}-new" in names(s3)) == (is_made, is_made)


@pytest.mark.parametrize("place", ["folder", "bucket"])
def test_a_replaced_object_passes_on_its_protection(
    s3: Any, bucket: str, named_key: dict[str, str], tmp_path: pathlib.Path, place: str
) -> None:
    files = {"same": b"1", "changed": b"2", "large": bytes(17 * MIB)}
    described = {"Metadata": {"licence": "internal"}, "CacheControl": "no-store"}
    for key in files:
        own = {"Tagging": "restricted=yes", "ContentEncoding": "gzip", **described, **named_key}
        s3.put_object(Bucket=bucket, Key=key, Body=b"1", **own)
    source: Any = write(tmp_path, files)
    if place == "bucket":
        run_import(source, source := f"s3://{bucket}-source", "--create")
    for changed in (3, 0):
        assert run_import(source, bucket)[0]["sent_files"] == changed
        for key in files:
            head = s3.head_object(Bucket=bucket, Key=key)
            assert {name: head[name] for name in described} == described
            assert head[KEY_ID].endswith(named_key[KEY_ID]) and "ContentEncoding" not in head
            assert tags(s3, bucket, key) == RESTRICTED
    assert contents(s3, bucket) == files


def test_an_object_whose_key_cannot_be_used_stays(
    bucket: str, named_key: dict[str, str], tmp_path: pathlib.Path
) -> None:
    s3, blocked = make_client("https"), {"BlockedEncryptionTypes": {"EncryptionType": ["NONE"]}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [blocked]})
    own = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": bytes(32)}
    for key, headers in (("client", own), ("named", named_key), ("large", named_key)):
        s3.put_object(Bucket=bucket, Key=key, Body=b"old", **headers)
    operator("kms-key", "disable", bucket)

    def is_disabled() -> bool:
        try:
            s3.put_object(Bucket=bucket, Key="named", Body=b"old", **named_key)
        except ClientError as error:
            return error.response["Error"]["Code"] == "KMS.DisabledException"
        return False

    wait_until(is_disabled)
    files = {"client": b"1", "named": b"2", "large": bytes(17 * MIB), "plain": b"3"}
    _, findings = run_import(write(tmp_path, files), bucket, code=1)
    assert findings == dict.fromkeys(("client", "named", "large"), "refused")
    listed = s3.list_objects_v2(Bucket=bucket)["Contents"]
    assert {it["Key"]: it["Size"] for it in listed} == dict.fromkeys(findings, 3) | {"plain": 1}


def test_a_copy_in_the_cluster_keeps_its_named_key(
    s3: Any, bucket: str, named_key: dict[str, str]
) -> None:
    s3.put_object(Bucket=bucket, Key="a", Body=b"1", **named_key)
    run_import(f"s3://{bucket}", f"{bucket}-copy", "--create")
    assert s3.head_object(Bucket=f"{bucket}-copy", Key="a")[KEY_ID].endswith(bucket)


def test_only_delete_takes_a_tag_away(s3: Any, bucket: str) -> None:
    def tag(name: str, **values: str) -> None:
        tag_set = [{"Key": key, "Value": value} for key, value in values.items()]
        s3.put_object_tagging(Bucket=name, Key="a", Tagging={"TagSet": tag_set})

    words = (f"s3://{bucket}", copy := f"{bucket}-copy")
    s3.put_object(Bucket=bucket, Key="a", Body=b"1")
    run_import(*words, "--create")
    tag(copy, restricted="yes")
    tag(bucket, year="2030")
    assert "keep a tag which their source lacks: 1" in dataset("import", *words)
    assert tags(s3, copy, "a") == RESTRICTED | {"year": "2030"}
    tag(bucket, restricted="no")
    assert run_import(*words, code=1)[1] == {"a": "different"}
    assert run_import(*words, "--delete")[1] == {"a": "retagged"}
    assert tags(s3, copy, "a") == {"restricted": "no"}


def test_a_migration_keeps_locks_or_fails(s3: Any, bucket: str) -> None:
    def locks(name: str) -> dict[str, list[Any]]:
        fields = ("ObjectLockMode", "ObjectLockRetainUntilDate", "ObjectLockLegalHoldStatus")
        heads = {key: s3.head_object(Bucket=name, Key=key) for key in contents(s3, name)}
        return {key: [head.get(it) for it in fields] for key, head in heads.items()}

    old, new = f"{bucket}-old", f"{bucket}-new"
    s3.create_bucket(Bucket=old, ObjectLockEnabledForBucket=True)
    until = datetime.datetime.now(datetime.UTC).replace(microsecond=0) + datetime.timedelta(days=1)
    retained = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": until}
    for key, lock in (("r", retained), ("h", {"ObjectLockLegalHoldStatus": "ON"}), ("free", {})):
        s3.put_object(Bucket=old, Key=f"in/{key}", Body=b"1", **lock)
    for more in (["--dry-run"], ["--tag", "v1"]):
        summary, findings = run_import(f"s3://{old}/in", bucket, *more, code=1)
        assert (findings, summary["named"]) == ({"r": "refused", "h": "refused"}, None)
    run_import(f"s3://{old}/in", bucket, "--leave-behind", "locks", "--tag", "v1")

    run_import(f"s3://{old}", new, "--create")
    assert locks(new) == locks(old)
    for status, more in (("ON", []), ("OFF", ["--delete"])):
        s3.put_object_legal_hold(Bucket=old, Key="in/free", LegalHold={"Status": status})
        before = locks(new)
        assert run_import(f"s3://{old}", new)[0]["sent_files"] == 0
        assert (locks(new) == before) == bool(more)
        run_import(f"s3://{old}", new, *more)
        assert locks(new) == locks(old)


@pytest.mark.parametrize("place", ["folder", "bucket"])
def test_a_list_at_the_top_is_used(
    s3: Any, bucket: str, tmp_path: pathlib.Path, place: str
) -> None:
    def deliver(files: dict[str, bytes]) -> Any:
        for name, body in files.items():
            s3.put_object(Bucket=bucket, Key=f"in/{name}", Body=body)
        return write(tmp_path, files) if place == "folder" else f"s3://{bucket}/in"

    sums = f"{sha256(b'1')}  ./0\n{sha256(b'2')}  ./d/b\n".encode()
    source = deliver({"0": b"1", "d/b": b"damaged", "SHA256SUMS": sums, "SHA256SUMS.asc": b"s"})
    words = (source, f"{bucket}-to", "--create")
    summary, findings = run_import(*words, "--tag", "v1", code=1)
    assert (findings, summary["named"]) == ({"d/b": "different"}, None)
    assert run_import(*words, "--exclude", "SHA256SUMS", "--dry-run")[0]["checksums"] is None
    deliver({"d/b": b"2"})
    assert run_import(*words, "--tag", "v1")[0]["files"] == 4
    shown = json.loads(dataset("show", f"{bucket}-to", "v1", "--json"))
    assert shown["source"].endswith(f"verified against SHA256SUMS (SHA-256 {sha256(sums)})")
    deliver({"more": b""})
    assert run_import(*words, code=1)[1] == {"more": "extra"}
    deliver({"MD5SUMS": b"no list"})
    assert "reading MD5SUMS" in dataset("import", *words, code=1)
