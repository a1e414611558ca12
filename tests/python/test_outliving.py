"""What outlives a data set version, a fork or a label: kept objects, copies, and shares."""

import contextlib
import json

import boto3
import pytest
from botocore.exceptions import ClientError
from halls import Hall, two_halls, wait_until
from test_erasure import BEGIN, finish, receipt
from test_transfer import fill


@pytest.fixture(scope="module")
def halls(tmp_path_factory):
    with two_halls(tmp_path_factory.mktemp("desk")) as both:
        yield both


@pytest.fixture
def a(halls):
    halls[0].use("open")
    return halls[0]


def new_user(hall: Hall, name: str):
    hall.run(f"strongroom user add {name}")
    key = hall.json(f"strongroom key add {name}")
    keys = {"aws_access_key_id": key["id"], "aws_secret_access_key": key["secret"]}
    s3 = boto3.client("s3", "us-east-1", endpoint_url=f"http://{hall.addresses['--s3']}", **keys)
    wait_until(lambda: succeeds(s3.list_buckets))
    return s3


def succeeds(call, **parameters) -> bool:
    with contextlib.suppress(ClientError):
        call(**parameters)
        return True
    return False


def reads(s3, bucket: str) -> bool:
    return succeeds(s3.get_object, Bucket=bucket, Key="record")


def share(hall: Hall, bucket: str, user: str, *names: str) -> None:
    statement = {
        "Effect": "Allow",
        "Principal": {"AWS": f"arn:aws:iam:::user/{user}"},
        "Action": "s3:GetObject",
        "Resource": [f"arn:aws:s3:::{name}/*" for name in names],
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": statement})
    hall.s3.put_bucket_policy(Bucket=bucket, Policy=policy)


def copy(s3, source: str, to: str) -> None:
    s3.create_bucket(Bucket=to)
    s3.copy_object(Bucket=to, Key="record", CopySource=f"{source}/record")


def test_a_share_ends_with_its_version(a):
    reader = new_user(a, "reader")
    fill(a, "shared", {"record": b"1"})
    with pytest.raises(ClientError, match="no such version"):
        share(a, "shared", "reader", "shared--v1")
    for version in ("v1", "v2"):
        a.run(f"strongroom dataset tag s3://shared {version}")
    share(a, "shared", "reader", "shared--v1", "shared--v2")
    assert reads(reader, "shared--v1")

    a.run("strongroom dataset rm s3://shared v1")
    a.run("strongroom dataset tag s3://shared v1")
    assert (reads(reader, "shared--v1"), reads(reader, "shared--v2")) == (False, True)
    policy = a.s3.get_bucket_policy(Bucket="shared")["Policy"]
    a.s3.put_bucket_policy(Bucket="shared", Policy=policy)
    assert (reads(reader, "shared--v1"), reads(reader, "shared--v2")) == (False, True)
    a.run("strongroom dataset rm s3://shared v2")
    with pytest.raises(ClientError, match="NoSuchBucketPolicy"):
        a.s3.get_bucket_policy(Bucket="shared")

    share(a, "shared", "reader", "shared--v1")
    assert reads(reader, "shared--v1")
    share(a, "shared", "reader", "shared--v*")
    a.run("strongroom dataset tag s3://shared v3")
    assert reads(reader, "shared--v3")


def test_copies_follow_a_raise_and_those_of_others_take_an_operator(a):
    neighbour = new_user(a, "neighbour")
    fill(a, "plans", {"record": b"1"})
    share(a, "plans", "neighbour", "plans")
    copy(neighbour, "plans", "theirs")
    for source, to in (("plans", "branch"), ("branch", "between"), ("between", "twig")):
        copy(a.s3, source, to)
    a.s3.delete_object(Bucket="between", Key="record")
    a.s3.put_object(Bucket="between", Key="own", Body=b"2")

    said = a.run("strongroom dataset label s3://plans SECRET")
    wait_until(lambda: not reads(a.s3, "branch") and not reads(a.s3, "twig"), 30)
    assert "theirs" not in said
    assert succeeds(a.s3.get_object, Bucket="between", Key="own")

    def calls_an_operator() -> bool:
        return "below its raised label" in a.begin("strongroom status").communicate()[0]

    wait_until(calls_an_operator, 60)
    assert reads(neighbour, "theirs")
    a.run("strongroom bucket relabel plans SECRET")
    wait_until(lambda: not reads(neighbour, "theirs") and not calls_an_operator(), 60)
    a.use("secret")
    assert reads(a.s3, "twig")


def test_what_two_operators_have_lowered_stays_open(a):
    a.use("secret")
    fill(a, "report", {"record": b"1"})
    for source, to in (("report", "released"), ("released", "early")):
        copy(a.s3, source, to)
    a.both("strongroom bucket relabel released OPEN --reason order")
    a.use("open")
    copy(a.s3, "released", "late")

    a.run("strongroom bucket relabel report 'level 4'")
    a.use("secret")
    wait_until(lambda: not reads(a.s3, "early"), 30)
    a.use("open")
    assert reads(a.s3, "released")
    assert reads(a.s3, "late")


def test_a_site_is_asked_for_a_fork_that_was_cleared_away(halls, a):
    b = halls[1]

    def send(version: str) -> None:
        (a.desk / version).mkdir()
        a.run(f"strongroom dataset tag s3://release {version}")
        a.run(f"strongroom dataset export s3://release {version} {version} --to hall-b")
        b.run(f"strongroom dataset import {version} s3://release --receipt got.json")
        a.run("strongroom dataset confirm s3://release got.json")

    keys = ("kept", "deleted", "renamed")
    fill(a, "corpus", {key: key.encode() for key in keys})
    a.s3.create_bucket(Bucket="release")
    b.s3.create_bucket(Bucket="release")
    names = dict(zip(keys, ("kept", "deleted", "other"), strict=True))
    for key, name in names.items():
        a.s3.copy_object(Bucket="release", Key=name, CopySource=f"corpus/{key}")
    send("v1")
    a.run("strongroom dataset rm s3://release v1")
    for name in names.values():
        a.s3.delete_object(Bucket="release", Key=name)
    a.s3.delete_object(Bucket="corpus", Key="deleted")
    # This destruction outlasts the reclaim delay, after which records of copies are forgotten.
    a.both(f"{BEGIN} --after 0m")
    finish(a)

    assert "hall-b" in a.run("strongroom dataset where corpus/kept")
    a.both(f"{BEGIN} --after 0m {' '.join(f'--erase corpus/{key}' for key in keys)}")
    finish(a)
    text, findings = receipt(a)
    assert "OUTSTANDING at the site hall-b and on its media" in text
    for key in keys:
        assert findings[f"corpus/{key}"]["sites"] == [{"site": "hall-b", "answer": None}]
    send("v2")
    asked = [it["to_follow"] for it in b.json("strongroom site ls")["erasures"]]
    assert {key for key in keys if f"/{key}" in "".join(asked)} == {"kept", "deleted"}


def test_a_site_stays_outstanding_for_a_fork_whose_bucket_is_deleted(a):
    fill(a, "origin", {"record": b"sent"})
    copy(a.s3, "origin", "deleted")
    (a.desk / "medium").mkdir()
    a.run("strongroom dataset tag s3://deleted v1")
    a.run("strongroom dataset export s3://deleted v1 medium --to hall-b")
    a.run("strongroom dataset rm s3://deleted v1")
    a.s3.delete_object(Bucket="deleted", Key="record")
    a.s3.delete_bucket(Bucket="deleted")
    assert "hall-b" in a.run("strongroom dataset where origin/record")
    a.both(f"{BEGIN} --after 0m --erase origin/record")
    finish(a)
    assert receipt(a)[1]["origin/record"]["sites"] == [{"site": "hall-b", "answer": None}]


def test_removed_versions_free_their_quota_under_a_long_reclaim_delay(tmp_path):
    with contextlib.closing(Hall("hall", tmp_path, "SECRET", is_isolated=False)) as hall:
        hall.run("strongroom settings set reclaim_after_seconds 172800")
        fill(hall, "many", {"record": b"1"})
        versions = [f"v{number}" for number in range(1, 21)]
        for version in versions:
            hall.run(f"strongroom dataset tag s3://many {version}")
        hall.s3.delete_object(Bucket="many", Key="record")

        def keeps() -> bool:
            return "kept_versions" in hall.run("strongroom bucket stat many --json")

        assert keeps()
        for version in versions:
            hall.run(f"strongroom dataset rm s3://many {version}")
        wait_until(lambda: not keeps(), 30)
