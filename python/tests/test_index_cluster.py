# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""The stored index against Strongroom itself: in its gateway, under a policy, in a version."""

import json
import os
import time

import botocore.session
import pytest
from archives import GNU_TAR, archives, check_members, seeded
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.httpsession import URLLib3Session
from hypothesis import given
from indexing import index
from test_samples import shard

from strongroom import Client, Item, Lines, Missing, MissingItemError, Shards, StaleIndexError

pytestmark = pytest.mark.parametrize("bucket", ["http"], indirect=True)
MEMBER = Item("0.tar", member="a.txt")


def put(bucket, key, body):
    Client().call("put_object", Bucket=bucket, Key=key, Body=body)


def deny(bucket, action, resource):
    statement = {"Effect": "Deny", "Principal": "*", "Action": action}
    statement["Resource"] = f"arn:aws:s3:::{bucket}{resource}"
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    Client().s3.put_bucket_policy(Bucket=bucket, Policy=policy)


def make_version(bucket):
    """A new cluster counts its buckets before it makes versions of them."""
    deadline = time.monotonic() + 60
    while True:
        request = AWSRequest("PUT", f"{os.environ['AWS_ENDPOINT_URL']}/{bucket}?dataset=v1")
        S3SigV4Auth(botocore.session.Session().get_credentials(), "s3", "us-east-1").add_auth(
            request
        )
        response = URLLib3Session().send(request.prepare())
        if response.status_code == 200:
            return f"{bucket}--v1"
        assert time.monotonic() < deadline, response.text
        time.sleep(0.5)


def test_the_gateway_reads_indexed_members_as_tarfile_does(bucket):
    client, indexed = Client(), []

    @seeded(40)
    @given(archives(GNU_TAR))
    def check(archive):
        client.s3.put_object(Bucket=bucket, Key="0.tar", Body=archive.body)
        try:
            index(f"s3://{bucket}", "shards")
        except SystemExit:
            return
        indexed.append(archive)
        check_members(archive, client, bucket)

    check()
    assert len(indexed) >= 10


def test_the_gateway_finds_members_in_every_page(bucket):
    members = {f"{number}.txt": b"%d" % number for number in range(1000)}
    put(bucket, "0.tar", shard(members))
    index(f"s3://{bucket}", "shards")
    items = [Item("0.tar", member=name) for name in members]
    assert Client().get(bucket, items) == list(members.values())


def test_a_version_keeps_its_index_when_the_bucket_changes(bucket):
    put(bucket, "0.tar", shard({"a.txt": b"old"}))
    put(bucket, "0.jsonl", b"1")
    index(f"s3://{bucket}", "shards")
    index(f"s3://{bucket}", "lines")
    version, lines, client = make_version(bucket), Lines(bucket), Client()
    put(bucket, "0.tar", shard({"a.txt": b"new"}))
    put(bucket, "0.jsonl", b"1\n2")
    with pytest.raises(StaleIndexError, match=f"s3://{bucket}/0.jsonl has changed"):
        lines.read([0])
    with pytest.raises(StaleIndexError, match=f"s3://{bucket}/0.tar, member a.txt.*StaleIndex"):
        client.get(bucket, [MEMBER])
    assert client.get(version, [MEMBER]) == [b"old"]
    assert Shards(version).read([0]) == [{"__key__": "a", "txt": b"old"}]
    index(f"s3://{bucket}", "shards")
    assert client.get(bucket, [MEMBER]) == [b"new"]


def test_policies_apply_to_shard_and_index_apart(bucket):
    put(bucket, "0.tar", shard({"a.txt": b"text"}))
    index(f"s3://{bucket}", "shards")
    client = Client()
    assert client.get(bucket, [MEMBER]) == [b"text"]

    deny(bucket, "s3:GetObject", "/0.tar")
    found = client.get(bucket, [MEMBER, Item("0.tar", member="absent")], missing="mark")
    assert found == 2 * [Missing(404, "NoSuchKey")], "the known table tells no name"
    with pytest.raises(MissingItemError, match="0.tar"):
        Shards(bucket).read([0])

    deny(bucket, "s3:ListBucket", "")
    assert Shards(bucket).read([0]) == [{"__key__": "a", "txt": b"text"}]

    deny(bucket, "s3:GetObject", "/_0.tar.srindex")
    with pytest.raises(StaleIndexError, match="0.tar is missing, or this access key may not"):
        Shards(bucket).read([0])
    put(bucket, "0.tar", shard({"a.txt": b"other"}))
    assert client.get(bucket, [MEMBER]) == [b"other"], "the stale table is not read"


def test_one_file_needs_no_right_to_list(bucket):
    put(bucket, "a/0.jsonl", b"1\n2")
    listed = Lines(bucket, "a/0.jsonl")
    deny(bucket, "s3:ListBucket", "")
    lines = Lines(bucket, "a/0.jsonl")
    assert lines.read([0, 1]) == [1, 2]
    assert (lines.fingerprint, lines.contents) == (listed.fingerprint, listed.contents)
