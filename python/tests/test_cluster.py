"""The package against Strongroom itself."""

from __future__ import annotations

import gzip
import random
import tarfile
from pathlib import Path

import pytest
from archives import GNU_TAR, Archive, archives, check_members, seeded
from botocore.exceptions import ClientError
from hypothesis import given

from strongroom import Client, Item, Missing, MissingItemError, Objects


def test_batches_have_the_bytes_of_single_objects(bucket: str) -> None:
    s3, choose = Client(), random.Random(1)
    bodies = {f"train/{each}-ä": choose.randbytes(each * 997) for each in range(100)}
    list(
        s3.threads.map(
            lambda key: s3.s3.put_object(Bucket=bucket, Key=key, Body=bodies[key]), bodies
        )
    )
    samples = Objects(bucket, "train/", client=s3)
    order = choose.sample(range(100), 100)
    found = samples.read(order)
    assert [each.key for each in found] == [sorted(bodies)[index] for index in order]
    assert all(each.body == bodies[each.key] for each in found)
    key = "train/50-ä"
    assert s3.get(bucket, ["lost", Item(key, (7, 1000)), "lost"], missing="mark") == [
        Missing(404, "NoSuchKey"),
        bodies[key][7:1007],
        Missing(404, "NoSuchKey"),
    ]


def test_a_member_of_a_shard_is_read(bucket: str, tmp_path: Path) -> None:
    (tmp_path / "7.txt").write_text("seven")
    with tarfile.open(tmp_path / "0.tar", "w") as shard:
        shard.add(tmp_path / "7.txt", "7.txt")
    s3 = Client()
    s3.call("put_object", Bucket=bucket, Key="0.tar", Body=(tmp_path / "0.tar").read_bytes())
    items = [Item("0.tar", member="7.txt"), Item("0.tar", member="8.txt")]
    found = s3.get(bucket, items, missing="mark")
    assert found == [b"seven", Missing(404, "NoSuchMember")]


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
def test_the_gateway_reads_members_of_gnu_tar_as_tarfile_does(bucket: str) -> None:
    client = Client()

    @seeded(60)
    @given(archives(GNU_TAR))
    def check(archive: Archive) -> None:
        check_members(archive, client, bucket)

    check()


def test_a_member_of_a_compressed_shard_is_refused_by_name(bucket: str) -> None:
    s3 = Client()
    s3.call("put_object", Bucket=bucket, Key="0.tgz", Body=gzip.compress(bytes(1024)))
    with pytest.raises(
        MissingItemError, match="0.tgz, member 7.txt .*UnreadableMember.*compressed"
    ):
        s3.get(bucket, [Item("0.tgz", member="7.txt")])


def test_an_error_names_the_bucket(bucket: str) -> None:
    with pytest.raises(ClientError, match=f"s3://{bucket}-2/train/: .*NoSuchBucket"):
        Objects(f"{bucket}-2", "train/")
