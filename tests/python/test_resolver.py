"""A takedown shows the same names to its steward, to both operators, and in its receipt."""

import contextlib
import hashlib
import io
import json
import random
import unicodedata
from types import SimpleNamespace

import pytest
import urllib3
from boto3.s3.transfer import TransferConfig
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from halls import Hall, end_waiting_time
from test_erasure import finish, put, receipt

BEGIN = "strongroom destroy begin --reason 'order 7' --in corpus --erase-list"
SECOND = {"operator": "profile-2.toml"}
GOES = {"listed", "in_folder", "has_sum", "added", "copy"}
ONE, TWO = (unicodedata.normalize(form, "café") for form in ("NFC", "NFD"))
PLACEHOLDERS = [f"placeholder/{number}" for number in range(7)]
SUM, EMPTY = (hashlib.md5(body).hexdigest() for body in (b"placeholder", b""))
KEYS = ["O'Brien", ONE, "author-7/", "new", "held", "empty", "./near", "dir\\far", "absent"]
KEYS += ["was", "bare/", "bare/", "bare/deep/"]
EXPECTED = {
    **dict.fromkeys(("O'Brien", ONE, TWO, "new", "empty"), "listed"),
    **{f"author-7/{it}": "in_folder" for it in ("", "a", "deep/b", "only-in-v1")},
    **dict.fromkeys(PLACEHOLDERS, "has_sum"),
    "bare/deep/a": "in_folder",
    "Bare/b": "similar",
    "inner-copy": "copy",
    "is-now": "copy",
    "was-twin": "equal",
    "held": "locked",
    "old": "source",
    "twin": "equal",
    **dict.fromkeys(("near", "dir/far"), "similar"),
    **dict.fromkeys(("./near", "dir\\far", "absent"), "not_found"),
}


def step(hall, body):
    request = AWSRequest("POST", f"{hall.s3.meta.endpoint_url}/corpus?takedown=", {}, body)
    S3SigV4Auth(hall.s3._request_signer._credentials, "s3", "us-east-1").add_auth(request)
    return urllib3.request("POST", request.url, body=body, headers=dict(request.headers))


def preview(hall, keys, sums=(), with_related=False):
    """All that the gateway tells a steward."""

    def ask(kind, fields):
        answer = step(hall, json.dumps({kind: fields}).encode())
        assert answer.status == 200, answer.data
        return answer.json()

    bucket = {"name": "corpus"}
    names = [{"Key": {"bucket": bucket, "key": it, "versions": []}} for it in keys]
    names += [{"Sums": {"bucket": bucket, "sums": [it]}} for it in sums]
    search = ask("Begin", {"Select": {"after_ms": 0, "with_related": with_related}})["search"]
    lines = [{"number": number, "names": it} for number, it in enumerate(names, 1)]
    ask("Add", {"search": search, "first": 0, "lines": lines})
    while not (page := ask("Read", {"search": search, "first": 0}))["outcome"]:
        pass
    names = [it["Name"] for it in page["items"] if "Name" in it]
    return SimpleNamespace(names=names, told=(page["items"], page["outcome"]), **page["outcome"])


def fates(names, bucket="corpus"):
    own = (it for it in names if it["bucket"] == bucket and it["key"])
    return {it["key"]: it["fate"] for it in own if it["fate"] not in ("deleted", "other_content")}


def keys(hall, bucket):
    return {it["Key"] for it in hall.s3.list_objects_v2(Bucket=bucket).get("Contents", ())}


def remove(hall, bucket, key):
    for it in hall.s3.list_object_versions(Bucket=bucket, Prefix=key)["Versions"]:
        if it["Key"] == key:
            hall.s3.delete_object(Bucket=bucket, Key=key, VersionId=it["VersionId"])


def prepare(a):
    a.s3.create_bucket(Bucket="corpus", ObjectLockEnabledForBucket=True)
    files = ["O'Brien", ONE, TWO, "old", "near", "dir/far", "author-70/c", "unrelated", "gone"]
    files += [f"author-7/{it}" for it in ("a", "deep/b", "only-in-v1", "only-in-fork")]
    files += ["bare/deep/a", "Bare/b", "was"]
    contents = {it: it.encode() for it in files} | dict.fromkeys(PLACEHOLDERS, b"placeholder")
    contents |= {"twin": b"O'Brien", "author-7/": b"", "empty": b"", "also-empty": b""}
    contents["was-twin"] = b"was"
    put(a, "corpus/near", b"its first content")
    for key, body in contents.items():
        put(a, f"corpus/{key}", body)
    a.s3.put_object(Bucket="corpus", Key="held", Body=b"h", ObjectLockLegalHoldStatus="ON")
    a.s3.create_bucket(Bucket="work")
    for key in ("author-7/only-in-fork", "author-7/a"):
        a.s3.copy_object(Bucket="work", Key=key, CopySource=f"corpus/{key}")
    remove(a, "corpus", "author-7/only-in-fork")
    a.s3.copy_object(Bucket="corpus", Key="is-now", CopySource="corpus/was")
    remove(a, "corpus", "was")
    a.run("strongroom dataset tag s3://corpus v1")
    a.s3.copy_object(Bucket="corpus", Key="inner-copy", CopySource="corpus/O'Brien")
    a.s3.copy_object(Bucket="corpus", Key="new", CopySource="corpus/old")
    for key in ("old", "author-7/only-in-v1"):
        remove(a, "corpus", key)


@pytest.fixture(scope="module")
def taken(tmp_path_factory):
    desk = tmp_path_factory.mktemp("desk")
    with contextlib.closing(Hall("hall-a", desk, "SECRET", False)) as a:
        prepare(a)
        put(a, "corpus/fleeting", b"fleeting")
        a.use("secret")
        a.s3.create_bucket(Bucket="high")
        a.s3.copy_object(Bucket="high", Key="hidden-too", CopySource="corpus/fleeting")
        a.use("open")
        remove(a, "corpus", "fleeting")
        before = preview(a, [*KEYS, "fleeting"], (SUM, EMPTY))
        a.use("secret")
        a.s3.copy_object(Bucket="high", Key="hidden-copy", CopySource="corpus/O'Brien")
        put(a, "high/hidden-twin", b"O'Brien")
        a.use("open")
        seen = preview(a, [*KEYS, "fleeting"], (SUM, EMPTY))
        widened = preview(a, KEYS, (SUM,), with_related=True)

        (desk / "order.txt").write_text("\n".join([*KEYS, SUM, EMPTY]))
        rehearsed = a.json(f"{BEGIN} order.txt --dry-run")
        text = a.run(f"{BEGIN} order.txt --dry-run")
        added = a.json(f"{BEGIN} order.txt --dry-run --with-related")
        asked = a.json(f"{BEGIN} order.txt --after 1h")
        status = a.run("strongroom destroy status", **SECOND)
        own = a.json(asked["command"])
        reviewed = json.loads(a.run(f"{asked['command']} --dry-run --json", errors=False, **SECOND))
        approved = a.run(asked["command"], **SECOND)
        had = keys(a, "corpus")
        end_waiting_time(a)
        finish(a)
        verified, findings = receipt(a)
        yield SimpleNamespace(**locals())


def test_every_name_is_shown_with_what_becomes_of_it(taken):
    for names in (taken.seen.names, taken.rehearsed["names"], taken.asked["names"]):
        found = fates(names)
        found.pop("fleeting", None)
        assert found == EXPECTED
        assert fates(names, "work") == {"author-7/a": "copy", "author-7/only-in-fork": "copy"}
        assert [it["sum"] for it in names if "sum" in it] == [EMPTY]
    assert fates(taken.rehearsed["names"], "high") == {
        "hidden-copy": "copy",
        "hidden-twin": "equal",
    }
    assert all(f"corpus/{key}" in taken.text for key in EXPECTED)
    assert "In all, 22 names are erased for good, and 8 stay." in taken.text


def test_a_steward_learns_nothing_of_a_higher_label(taken):
    assert taken.seen.told == taken.before.told
    assert fates(taken.seen.names)["fleeting"] == "not_found"
    assert not any("id" in it for it in taken.seen.names)


def test_what_was_shown_is_what_went(taken):
    a, going = taken.a, {key for key, fate in EXPECTED.items() if fate in GOES}
    assert taken.had - keys(a, "corpus") == going - {"author-7/only-in-v1"}
    assert keys(a, "work") == set()
    assert a.s3.get_object(Bucket="corpus--v1", Key="old")["Body"].read() == b"old"
    with pytest.raises(a.s3.exceptions.ClientError, match="ObjectErased"):
        a.s3.get_object(Bucket="corpus--v1", Key="author-7/only-in-v1")


def test_the_receipt_has_the_same_names(taken):
    def others(names):
        kinds = {"copy", "locked", "source", "equal", "similar"}
        return {(it["bucket"], it["key"], it["fate"]) for it in names if it["fate"] in kinds}

    named = [name for it in taken.findings.values() for name in it.get("names", ())]
    assert others(named) == others(taken.rehearsed["names"])
    assert "record corpus/O'Brien" in taken.verified and "copy corpus/inner-copy" in taken.verified
    rows = [" ".join(it.split()) for it in taken.verified.splitlines()]
    assert f"erased sum {SUM} among the objects of corpus" in rows
    assert f"NOT FOUND sum {EMPTY} among the objects of corpus" in rows
    assert any(it.startswith("folder record corpus/bare/;") for it in rows)


def test_one_step_adds_the_related_names(taken):
    added = {"old", "twin", "was-twin", "near", "dir/far", "Bare/b"}
    for names in (taken.widened.names, taken.added["names"]):
        assert {key for key, fate in fates(names).items() if fate == "added"} == added
        assert [it["fate"] for it in names if it["key"] == "near"] == ["added"] * 2
    saved = [it["Line"]["names"] for it in taken.widened.told[0] if "Line" in it]
    assert {it["Key"]["key"] for it in saved if it.get("Key", {}).get("versions")} == added


def test_the_second_operator_approves_the_request_that_waits(taken):
    assert "order 7" in taken.status and taken.asked["list"]["digest"][:32] in taken.status
    assert taken.own["waiting"]
    versions = [
        {(it["fate"] in GOES, *it.get("versions", ())) for it in answer["names"]}
        for answer in (taken.rehearsed, taken.reviewed)
    ]
    assert versions[0] == versions[1]
    assert "begins in 1h" in taken.approved and "order 7" in taken.verified


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (b"unrelated\n/", "line 2: it names the root"),
        (b"s3://corpus/", "names the root"),
        (b"unrelated\ncaf\xe9", "line 2: the file is not in UTF-8; save it as CSV UTF-8"),
        (b"s3://nowhere/unrelated", "line 1: there is no bucket nowhere"),
        (b"corpus/unrelated", "no key of the list is found"),
        (b"key,md5\nunrelated," + SUM.encode(), "another or no known sum"),
    ],
)
def test_the_dry_run_refuses_what_the_approval_does(taken, content, cause):
    (taken.desk / "bad.csv").write_bytes(content)
    for more in ("--dry-run", ""):
        assert cause in taken.a.run(f"{BEGIN} bad.csv {more}", code=1)


def test_a_steward_is_told_what_operators_would_refuse(taken):
    assert "names the root" in preview(taken.a, ["unrelated", "./"]).refusal
    assert preview(taken.a, ["unrelated"]).refusal is None


def test_a_steward_sees_no_key_of_a_bucket_that_is_not_theirs_to_list(taken):
    a = taken.a
    a.s3.create_bucket(Bucket="shut")
    for key in ("unrelated", "secret-name"):
        a.s3.copy_object(Bucket="shut", Key=key, CopySource="corpus/unrelated")
    put(a, "shut/guessed", b"unrelated")
    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:ListBucket"}
    policy = {"Version": "2012-10-17", "Statement": [denial | {"Resource": "arn:aws:s3:::shut"}]}
    a.s3.put_bucket_policy(Bucket="shut", Policy=json.dumps(policy))
    told = [(it["fate"], it["key"]) for it in preview(a, ["unrelated"]).names[1:]]
    assert told == [("copy", None), ("copy", "unrelated")]


def test_the_reason_is_the_first_operators(taken):
    a, erase = taken.a, "strongroom destroy begin --erase corpus/author-70/"
    assert "goes: in the folder" in a.run(f"{erase} --reason first")
    assert "Other requests wait" in a.run(f"{erase} --reason other --after 2d", **SECOND)
    assert "first operator's reason: first" in a.run(f"{erase} --reason other", **SECOND)


def test_uploads_in_other_parts_are_named_and_not_added(tmp_path):
    record, other = (random.Random(seed).randbytes(11 << 20) for seed in (1, 2))
    uploads = {
        "record": (record, 8, "CRC32"),
        "in-one-part": (record, 16, "CRC32"),
        "in-smaller-parts": (record, 5, "CRC32"),
        "no-crc": (record, 6, "SHA1"),
        "other": (other, 5, "CRC32"),
    }
    with contextlib.closing(Hall("hall-a", tmp_path, "SECRET", False)) as a:
        a.s3.create_bucket(Bucket="corpus")
        for key, (body, part, algorithm) in uploads.items():
            config = TransferConfig(multipart_threshold=part << 20, multipart_chunksize=part << 20)
            extra = {"ChecksumAlgorithm": algorithm}
            a.s3.upload_fileobj(io.BytesIO(body), "corpus", key, extra, Config=config)
        at = {"Bucket": "corpus", "Key": "by-reference"}
        at["UploadId"] = a.s3.create_multipart_upload(**at)["UploadId"]
        parts = []
        for number, span in enumerate((f"0-{(8 << 20) - 1}", f"{8 << 20}-{len(record) - 1}"), 1):
            source = {"CopySource": "corpus/no-crc", "CopySourceRange": f"bytes={span}"}
            part = a.s3.upload_part_copy(**at, **source, PartNumber=number)["CopyPartResult"]
            parts.append({"PartNumber": number, "ETag": part["ETag"]})
        a.s3.complete_multipart_upload(**at, MultipartUpload={"Parts": parts})
        twins = ("in-one-part", "in-smaller-parts", "no-crc", "by-reference")

        (tmp_path / "order.txt").write_text("record")
        asked = a.json(f"{BEGIN} order.txt --with-related --after 1h")
        assert fates(asked["names"]) == {"record": "listed"} | dict.fromkeys(twins, "same_length")
        a.run(asked["command"], **SECOND)
        end_waiting_time(a)
        finish(a)
        verified, findings = receipt(a)
        assert keys(a, "corpus") == {*twins, "other"}
        assert {it["outcome"] for it in findings.values()} == {"not_checked"}
        assert all(f"STAYS: may have the same bytes: corpus/{it}," in verified for it in twins)
