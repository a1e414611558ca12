"""mc, MinIO's client, which administrators use with any S3."""

import json
import os
import time

import pytest
import urllib3
from conftest import Failed


@pytest.fixture
def mc(program, place):
    """mc with the cluster as `room`."""
    program("alias", "set", "room", place.endpoint, place.access_key, place.secret_key)
    return program


def status(place, bucket, key):
    """What somebody without credentials gets."""
    with urllib3.PoolManager(ca_certs=place.authority, retries=False) as pool:
        return pool.request("GET", f"{place.endpoint}/{bucket}/{key}").status


def test_files(mc, reference, name, tmp_path):
    """mb, cp, ls, cat, stat, tag, share, mirror, diff, find, mv, rm, rb"""
    up = tmp_path / "up"
    (up / "deep").mkdir(parents=True)
    (up / "a b.txt").write_text("small")
    (up / "deep/large").write_bytes(bytes(range(256)) * (80 << 10))
    # `diff` reports a file that is newer than its object, whose date is rounded down to seconds.
    earlier = time.time() - 60
    for file in up.rglob("*"):
        os.utime(file, (earlier, earlier))
    room = f"room/{name}"
    mc("mb", room)
    mc("cp", up / "a b.txt", f"{room}/one")
    assert mc("cat", f"{room}/one") == "small"
    assert json.loads(mc("stat", "--json", f"{room}/one"))["size"] == 5
    mc("tag", "set", f"{room}/one", "kind=note")
    tags = reference.get_object_tagging(Bucket=name, Key="one")["TagSet"]
    assert tags == [{"Key": "kind", "Value": "note"}]
    assert "X-Amz-Signature" in mc("share", "download", f"{room}/one")
    mc("mirror", up, f"{room}/set")
    assert mc("diff", up, f"{room}/set") == ""
    body = reference.get_object(Bucket=name, Key="set/deep/large")["Body"].read()
    assert body == (up / "deep/large").read_bytes()
    assert "set/a b.txt" in mc("find", room, "--name", "*.txt")
    mc("mv", f"{room}/one", f"{room}/two")
    mc("mirror", f"{room}/set", tmp_path / "down")
    assert (tmp_path / "down/deep/large").read_bytes() == body
    assert mc("ls", f"{room}/").split()[-3:] != []
    mc("rm", "--recursive", "--force", room)
    mc("rb", room)
    assert name not in [bucket["Name"] for bucket in reference.list_buckets()["Buckets"]]


def test_versions(mc, reference, bucket, tmp_path):
    """version enable, ls --versions, cp --version-id, undo, rm --versions"""
    room = f"room/{bucket}"
    mc("version", "enable", room)
    assert reference.get_bucket_versioning(Bucket=bucket)["Status"] == "Enabled"
    for text in ("old", "new"):
        (tmp_path / "file").write_text(text)
        mc("cp", tmp_path / "file", f"{room}/key")
    listed = mc("ls", "--versions", "--json", f"{room}/key").splitlines()
    versions = [json.loads(line)["versionId"] for line in listed]
    assert len(versions) == 2
    mc("cp", "--version-id", versions[1], f"{room}/key", tmp_path / "got")
    assert (tmp_path / "got").read_text() == "old"
    mc("undo", f"{room}/key", "--last", "1", "--force")
    assert mc("cat", f"{room}/key") == "old"
    mc("rm", "--versions", "--force", f"{room}/key")
    assert "Versions" not in reference.list_object_versions(Bucket=bucket)


def test_anonymous(mc, public_place, name, tmp_path):
    """anonymous set download, then none"""
    (tmp_path / "file").write_text("shared")
    mc.environment["SSL_CERT_FILE"] = public_place.authority
    keys = public_place.access_key, public_place.secret_key
    mc("alias", "set", "public", public_place.endpoint, *keys)
    bucket = f"public/{name}"
    mc("mb", bucket)
    mc("cp", tmp_path / "file", f"{bucket}/key")
    assert status(public_place, name, "key") == 403
    mc("anonymous", "set", "download", bucket)
    assert status(public_place, name, "key") == 200
    assert "download" in mc("anonymous", "get", bucket)
    mc("anonymous", "set", "none", bucket)
    assert status(public_place, name, "key") == 403


def test_retention(mc, reference, name, tmp_path):
    """mb --with-lock, retention set and info, legalhold set and clear"""
    room = f"room/{name}"
    (tmp_path / "file").write_text("kept")
    mc("mb", "--with-lock", room)
    mc("retention", "set", "--default", "governance", "1d", room)
    mc("cp", tmp_path / "file", f"{room}/key")
    kept = reference.get_object_retention(Bucket=name, Key="key")["Retention"]
    assert kept["Mode"] == "GOVERNANCE"
    assert "GOVERNANCE" in mc("retention", "info", f"{room}/key")
    with pytest.raises(Failed):
        mc("rm", "--versions", "--force", f"{room}/key")
    mc("legalhold", "set", f"{room}/key")
    hold = reference.get_object_legal_hold(Bucket=name, Key="key")["LegalHold"]
    assert hold == {"Status": "ON"}
    mc("legalhold", "clear", f"{room}/key")
    assert len(reference.list_object_versions(Bucket=name)["Versions"]) == 1


def test_lifecycle(mc, reference, bucket):
    """ilm rule add, ls and rm"""
    room = f"room/{bucket}"
    mc("ilm", "rule", "add", "--prefix", "logs/", "--expire-days", "30", room)
    rule = reference.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"][0]
    assert rule["Expiration"] == {"Days": 30}
    assert rule["ID"] in mc("ilm", "rule", "ls", room)
    mc("ilm", "rule", "rm", "--id", rule["ID"], room)
    with pytest.raises(reference.exceptions.ClientError, match="NoSuchLifecycle"):
        reference.get_bucket_lifecycle_configuration(Bucket=bucket)
