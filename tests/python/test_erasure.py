"""Erasure at two sites. A destruction takes half a minute, so one serves many tests."""

import hashlib
import io
import json
import pathlib
import subprocess
import sys
import tarfile
from types import SimpleNamespace

import pytest
from boto3.s3.transfer import TransferConfig
from halls import end_waiting_time, two_halls, wait_until
from steward import MIB
from test_transfer import bodies, carry, export, fill, medium, refusal, replicate

ROOT = pathlib.Path(__file__).parents[2]
RECORD = b"what a person has asked to erase"
JANUARY = bytes(5 * MIB)
BEGIN = "strongroom destroy begin --reason request"
# Opens the shards, waits for a line, and reads. `saved` is the identity in a loader's state.
LOADER = """
import json, sys
from strongroom import ErasedError, Shards
from strongroom.saved_identity import describe, has_samples
shards = Shards("indexed--v1")
print(json.dumps(describe(shards, {})), flush=True)
saved, found = json.loads(input()), []
for index in range(len(shards)):
    try:
        found.append(shards.read([index])[0]["jpg"].decode())
    except ErasedError:
        found.append(None)
print(json.dumps([has_samples(saved, shards), found]))
"""
BATCH = """
from strongroom import Client, Item
Client().get("shards", [Item("large.tar", range=(4096, 4096), version="null")])
"""


def shard(members):
    """A text in place of bytes is the target of a hard link."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for name, content in members.items():
            member = tarfile.TarInfo(name)
            if isinstance(content, str):
                member.type, member.linkname = tarfile.LNKTYPE, content
                archive.addfile(member)
            else:
                member.size = len(content)
                archive.addfile(member, io.BytesIO(content))
    return out.getvalue()


SAMPLES = shard({"1.jpg": b"first", "2.jpg": RECORD, "3.jpg": b"third"})
SHARDS = {
    "large.tar": shard({"1.jpg": b"first", "2.jpg": RECORD.ljust(MIB), "3.jpg": b"third"}),
    "mistyped.tar": shard({"train/2.jpg": RECORD}),
    "linked.tar": shard({"1.jpg": RECORD, "2.jpg": "1.jpg"}),
    "joined.tar": shard({"1.jpg": b"first"}) + shard({"2.jpg": RECORD}),
}


def read(hall, path, **more):
    bucket, key = path.split("/", 1)
    return hall.s3.get_object(Bucket=bucket, Key=key, **more)["Body"].read()


def put(hall, path, body):
    bucket, key = path.split("/", 1)
    return hall.s3.put_object(Bucket=bucket, Key=key, Body=body)


def python(source):
    return f"env PYTHONPATH={source} PYTHONDONTWRITEBYTECODE=1 {sys.executable}"


def loader(hall, source):
    (hall.desk / "loader.py").write_text(LOADER)
    return hall.begin(f"{python(source)} loader.py", stdin=subprocess.PIPE)


def released_package(desk):
    """The sources of the package at 0.3.0."""
    archive = subprocess.run(
        ["git", "archive", "f8b42e9d", "python/src"], cwd=ROOT, capture_output=True, check=False
    )
    if archive.returncode:
        return None
    subprocess.run(["tar", "x"], input=archive.stdout, cwd=desk, check=True)
    return desk / "python/src"


def finish(hall):
    """Rewrites the shards that the destruction names. Returns what `redact` has said of each."""
    said = {}

    def is_done():
        stage = hall.json("strongroom destroy status")[-1]["stage"]
        for it in stage.get("Deleting", {}).get("waiting", ()) if stage != str(stage) else ():
            path = "{name}/{key}".format(**it["Record"])
            said[path] = "".join(hall.begin(f"strongroom dataset redact s3://{path}").communicate())
        return stage == "Done"

    wait_until(is_done)
    return said


def receipt(hall):
    """The text of the last receipt, and its findings by bucket and key."""
    number = hall.json("strongroom destroy status")[-1]["number"]
    hall.run(f"strongroom destroy receipt {number} > receipt")
    verify = f"strongroom destroy verify receipt --ca {hall.data}/ca.pem"
    findings = hall.json(verify)["findings"]
    return hall.run(verify), {
        "{name}/{key}".format(**it["target"]["Record"]): it for it in findings
    }


def prepare_objects(a, b):
    (a.desk / "delivery").mkdir()
    for name, body in {"record": RECORD, "other": b"stays"}.items():
        (a.desk / "delivery" / name).write_bytes(body)
    a.run("strongroom dataset import delivery s3://people --tag v1 --create")
    a.both("strongroom site approve hall-b people --replicate")
    replicate(a, b, "people")
    fill(a, "team", {"input.csv": b"january"})
    a.s3.put_bucket_versioning(Bucket="team", VersioningConfiguration={"Status": "Enabled"})
    a.s3.copy_object(Bucket="team", Key="input.csv", CopySource="people/record")
    put(a, "team/input.csv", b"march")

    fill(a, "twice", {"key": b"unrelated"})
    a.run("strongroom dataset tag s3://twice v1")
    put(a, "twice/key", RECORD)
    a.run("strongroom dataset tag s3://twice v2")
    export(a, "twice", "v2", "stick")
    a.s3.create_bucket(Bucket="vault", ObjectLockEnabledForBucket=True)
    held = {"ObjectLockLegalHoldStatus": "ON"}
    a.s3.copy_object(Bucket="vault", Key="held", CopySource="twice/key", **held)

    fill(a, "brief", {"key": RECORD})
    a.both("strongroom site approve hall-b brief --replicate")
    replicate(a, b, "brief")

    fill(a, "logs", {"log": JANUARY})
    a.s3.copy_object(Bucket="logs", Key="january", CopySource="logs/log")
    upload = {"Bucket": "logs", "Key": "log"}
    upload["UploadId"] = a.s3.create_multipart_upload(**upload)["UploadId"]
    first = a.s3.upload_part_copy(**upload, PartNumber=1, CopySource="logs/log")["CopyPartResult"]
    second = a.s3.upload_part(**upload, PartNumber=2, Body=RECORD)
    parts = [{"PartNumber": n, "ETag": it["ETag"]} for n, it in enumerate((first, second), 1)]
    a.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def while_it_waits(a, b):
    a.s3.delete_object(Bucket="brief", Key="key")
    replicate(a, b, "brief")
    wait_until(lambda: len(a.json("strongroom dataset ls s3://brief")) == 1)
    put(a, "people/record", b"corrected")
    a.run("strongroom dataset fork s3://people v1 s3://fork --create")
    a.s3.copy_object(Bucket="team", Key="of-the-fork", CopySource="fork/record")
    upload = {"Bucket": "team", "Key": "parts"}
    upload["UploadId"] = a.s3.create_multipart_upload(**upload)["UploadId"]
    a.s3.upload_part_copy(**upload, PartNumber=1, CopySource="fork/record")
    a.s3.copy_object(Bucket="team", Key="copied.tar", CopySource="shards/large.tar")


@pytest.fixture(scope="module")
def erased(tmp_path_factory):
    with two_halls(tmp_path_factory.mktemp("halls")) as (a, b):
        prepare_objects(a, b)
        fill(a, "shards", SHARDS)
        a.run("strongroom dataset tag s3://shards v1")
        carry(a, b, "shards", "v1")
        before = a.s3.head_object(Bucket="shards", Key="large.tar")
        fill(a, "indexed", {"0.tar": SAMPLES})
        released = released_package(a.desk)
        a.run(f"{python(released or ROOT / 'python/src')} -m strongroom index s3://indexed/")
        a.run("strongroom dataset tag s3://indexed v1")
        running = loader(a, released or ROOT / "python/src")
        state = running.stdout.readline()

        # This installs a key that the bucket never uses.
        a.use("secret")
        a.s3.create_bucket(Bucket="high")
        a.use("open")
        a.run("strongroom bucket relabel high OPEN --reason alone")

        words = "--erase people/record --erase twice/key --erase-member indexed/0.tar 2.jpg"
        words += " --erase brief/key --erase logs/log"
        words += "".join(f" --erase-member shards/{key} 2.jpg" for key in SHARDS)
        plans = a.json(f"{BEGIN} {words} --dry-run")
        places = a.json("strongroom dataset where twice/key")["places"]
        (other,) = (
            it["place"] for it in places if it["kind"] == "content" and "--v1" in it["note"]
        )
        versions = {version for it in plans for version in it["target"]["Record"]["versions"]}
        copies = {
            it["target"]["Record"]["versions"][0]
            for it in plans
            if it["target"]["Record"]["name"] in ("team", "vault")
        }
        words += f" --object-version {','.join(versions - copies - {other})}"
        a.both(f"{BEGIN} --after 1h {words}")
        while_it_waits(a, b)
        end_waiting_time(a)
        said = finish(a)
        text, findings = receipt(a)
        yield SimpleNamespace(**locals())


def test_an_erasure_takes_its_versions_with_all_copies_and_nothing_else(erased):
    a = erased.a
    assert bodies(a, "people") == {"other": b"stays", "record": b"corrected"}
    assert bodies(a, "fork") == {"other": b"stays"}
    for path in ("people--v1/record", "twice--v2/key"):
        assert refusal(read, hall=a, path=path) == "ObjectErased"
    assert read(a, "twice--v1/key") == b"unrelated"
    assert bodies(a, "logs") == {"january": JANUARY}
    versions = a.s3.list_object_versions(Bucket="team")["Versions"]
    left = {read(a, f"team/{it['Key']}", VersionId=it["VersionId"]) for it in versions}
    assert left == {b"january", b"march", read(a, "shards/large.tar")}
    assert "Uploads" not in a.s3.list_multipart_uploads(Bucket="team")


def test_the_receipt_says_what_was_found_afterwards(erased):
    outcomes = {path: it["outcome"] for path, it in erased.findings.items()}
    assert outcomes == {
        # The locked copy of twice/key has their bytes, too.
        "people/record": "outstanding",
        "brief/key": "outstanding",
        "logs/log": "erased",
        "twice/key": "outstanding",
        "indexed/0.tar": "erased",
        "shards/large.tar": "erased",
        "shards/joined.tar": "erased",
        "shards/mistyped.tar": "not_found",
        "shards/linked.tar": "outstanding",
    }
    assert [it["obstacle"] for it in erased.findings["twice/key"]["remaining"]] == ["locked"]
    assert 'The other name is "1.jpg"' in erased.said["shards/linked.tar"]
    destroyed = next(it for it in erased.text.splitlines() if it.startswith("destroyed"))
    for key, body in bodies(erased.a, "shards").items():
        is_erased = outcomes[f"shards/{key}"] == "erased"
        assert is_erased == (RECORD not in body) == (key in destroyed) == (body != SHARDS[key])


def test_a_site_is_asked_for_what_was_deleted_while_the_erasure_waited(erased):
    assert erased.findings["brief/key"]["sites"] == [{"site": "hall-b", "answer": None}]


def test_a_row_is_refused_before_approval(erased):
    said = erased.a.run(f"{BEGIN} --erase-member logs/part.JSONL.gz 7", code=1)
    assert "upload the corrected file" in said


def test_both_operators_approve_the_same_object_versions(erased):
    a = erased.a
    fill(a, "moving", {"key": RECORD})
    asked = a.json(f"{BEGIN} --erase moving/key")
    put(a, "moving/key", b"corrected")
    second = {"operator": "profile-2.toml"}
    assert "nothing is destroyed yet" in a.run(f"{BEGIN} --erase moving/key", **second)
    assert "none of the named object versions" in a.run(asked["command"], code=1, **second)


def test_a_rewritten_shard_is_an_ordinary_object_except_under_its_former_etag(erased):
    a, name, former = erased.a, {"Bucket": "shards", "Key": "large.tar"}, erased.before["ETag"]
    pieces = TransferConfig(multipart_threshold=MIB // 4, multipart_chunksize=MIB // 4)
    a.s3.download_fileobj(*name.values(), whole := io.BytesIO(), Config=pieces)
    with tarfile.open(fileobj=io.BytesIO(whole.getvalue())) as archive:
        assert archive.getnames() == ["1.jpg", "__erased__", "3.jpg"]
    fresh = a.s3.get_object(**name, IfNoneMatch=former, ChecksumMode="ENABLED")
    assert fresh["ETag"] == f'"{hashlib.md5(fresh["Body"].read()).hexdigest()}"'
    assert "ChecksumSHA256" in fresh and fresh["LastModified"] > erased.before["LastModified"]
    assert read(a, "shards/large.tar", IfMatch=former, Range="bytes=512-516") == b"first"
    inside = {"IfMatch": former, "Range": "bytes=4096-8191"}
    assert refusal(a.s3.get_object, **name, **inside) == "ObjectErased"
    (a.desk / "batch.py").write_text(BATCH)
    assert "ErasedError" in a.run(f"{python(ROOT / 'python/src')} batch.py", code=1)


def test_versions_with_erasures_equal_their_manifests(erased):
    a = erased.a
    for bucket in ("people", "shards"):
        a.run(f"strongroom dataset manifest s3://{bucket} v1 > {bucket}.jsonl")
    verify = f"strongroom dataset verify --ca {a.data}/ca.pem"
    assert "is equal" in a.run(f"{verify} shards.jsonl --against s3://shards--v1")
    assert "is equal" in a.run(f"{verify} people.jsonl --against s3://people--v1")
    assert "was erased" in a.run(f"{verify} people.jsonl --against delivery", code=1)
    places = a.json("strongroom dataset where people/record")["places"]
    assert [it["note"] for it in places if it["place"] == "people--v1"] == [
        "erased: it has only a note"
    ]


def test_no_loader_gets_zeros_and_earlier_indexes_and_states_stay_valid(erased):
    expected = [True, ["first", None, "third"]]
    assert json.loads(erased.running.communicate(erased.state)[0]) == expected
    out, _ = loader(erased.a, ROOT / "python/src").communicate(erased.state)
    assert json.loads(out.splitlines()[-1]) == expected
    if not erased.released:
        pytest.skip("this checkout lacks the commit of 0.3.0")
    # It compares its index with the listing, and cannot be told from any other client.
    assert "StaleIndexError" in loader(erased.a, erased.released).communicate(erased.state)[1]


def test_an_import_leaves_an_erased_record_out_unless_it_is_told(erased):
    a, importing = erased.a, "strongroom dataset import delivery s3://people"
    assert "left out" in a.run(f"{importing} --tag v2")
    assert read(a, "people--v2/record") == b"corrected"
    for folder, key, body in (("again", "large.tar", SHARDS["large.tar"]), ("forks", "key", b"x")):
        (a.desk / folder).mkdir()
        (a.desk / folder / key).write_bytes(body)
    told = a.run("strongroom dataset import again s3://shards")
    assert "left out" in told
    assert "unverified" not in told
    assert RECORD not in read(a, "shards/large.tar")
    (a.desk / "forks/key").write_bytes(RECORD.upper())
    assert "erased" not in a.run("strongroom dataset import forks s3://twice")
    (a.desk / "forks/key").write_bytes(RECORD)
    assert "brought back" in a.run("strongroom dataset import forks s3://twice --bring-back-erased")
    assert read(a, "twice/key") == RECORD


def test_an_export_that_is_repeated_replaces_the_one_with_the_record(erased):
    a, b = erased.a, erased.b
    (old,) = medium(a, "stick").iterdir()
    assert f"removed media/stick/{old.name}" in a.run(
        "strongroom dataset export s3://twice v2 /media/stick --to hall-b"
    )
    b.run("strongroom dataset import /media/stick s3://twice --create --receipt receipt.json")
    assert refusal(read, hall=b, path="twice--v2/key") == "ObjectErased"
    a.run("strongroom dataset confirm s3://twice receipt.json")
    assert receipt(a)[1]["twice/key"]["sites"] == [{"site": "hall-b", "answer": "not_held"}]


def test_a_request_names_the_object_and_stays_outstanding_until_it_is_answered(erased):
    a, b = erased.a, erased.b

    def outstanding():
        return {it["erased_here"] for it in a.json("strongroom site ls")["outstanding"]}

    assert "record people/record" in outstanding()
    assert "OUTSTANDING at the site hall-b: it has not answered" in erased.text
    replicate(a, b, "people")
    a.run("strongroom dataset tag s3://shards v2")
    carry(a, b, "shards", "v2", "--since v1")
    checking = f"strongroom dataset failover-check s3://people {b.target()}"
    assert "neither followed nor declined: 1" in a.run(checking, code=1)
    assert "neither followed nor" in b.run("strongroom dataset promote s3://people --dry-run")
    commands = [it["to_follow"] for it in b.json("strongroom site ls")["erasures"]]
    assert len(commands) == 4
    b.run("strongroom site decline shards")
    (following,) = (it for it in commands if "/record" in it)
    b.both(following.replace("--after 1d", "--after 0m"))
    replicate(a, b, "people")
    assert "record people/record" in outstanding()
    finish(b)
    assert refusal(read, hall=b, path="people--v1/record") == "ObjectErased"
    assert read(b, "people/record") == b"corrected"

    # The answers come back with a round that has nothing to send, and with a new receipt.
    replicate(a, b, "people")
    b.run("strongroom dataset import /media/shards-v2 s3://shards --receipt receipt.json", code=1)
    a.run("strongroom dataset confirm s3://shards receipt.json")
    assert not {it for it in outstanding() if "people" in it or "shards" in it}
    text, findings = receipt(a)
    assert "the site hall-b has followed" in text
    assert findings["shards/large.tar"]["sites"] == [{"site": "hall-b", "answer": "declined"}]
    assert b.json("strongroom site ls")["erasures"] == []

    # The record is stored at the sender again, and does not get back into the mirror.
    a.run("strongroom dataset import delivery s3://people --bring-back-erased")
    assert "record: destruction" in replicate(a, b, "people")
    assert refusal(read, hall=b, path="people/record") == "ObjectErased"
