# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""`remove-rows` against Strongroom itself."""

import csv
import gzip
import json
import sys
import time
from pathlib import Path
from unittest.mock import patch

import pyarrow
import pytest
from botocore.exceptions import ClientError
from indexing import index
from test_removal import parquet

from strongroom import Client, Lines, Rows, upload
from strongroom.__main__ import main
from strongroom.removal import replacement, steps
from strongroom.removal.versions import Version

pytestmark = pytest.mark.parametrize("bucket", ["http"], indirect=True)


@pytest.fixture(autouse=True)
def in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def put(bucket, key, body, **settings):
    return Client().call("put_object", Bucket=bucket, Key=key, Body=body, **settings)


def lines(numbers, text=""):
    return "".join(json.dumps({"id": it, "text": text}) + "\n" for it in numbers).encode()


def tag(bucket, number=1, **parameters):
    """A new cluster counts its buckets before it makes versions of them."""
    deadline = time.monotonic() + 60
    while True:
        try:
            return Client().s3.put_dataset_version(
                Bucket=bucket, Version=f"v{number}", **parameters
            )
        except ClientError:
            assert time.monotonic() < deadline
            time.sleep(0.5)


def remove(version, *values, options=()):
    Path("ids.txt").write_text("\n".join(map(str, values)))
    files = ["--values", "ids.txt", "--erase-list", "old.csv"]
    with patch.object(
        sys, "argv", ["", "remove-rows", version, "--column", "id", *files, *options]
    ):
        main()
    return list(csv.reader(Path("old.csv").read_text().splitlines()))[1:]


def etags(bucket):
    return {each["Key"]: each["ETag"] for each in Client().listing(bucket)}


def ids(source):
    return [row["id"] for row in source]


def corpus(bucket):
    put(bucket, "d/l/0.jsonl", lines(range(40)))
    put(bucket, "d/l/1.jsonl.gz", gzip.compress(lines(range(40, 80))))
    put(bucket, "d/l/2.jsonl", lines([80]))
    put(bucket, "d/l/3.jsonl", lines(range(81, 100)))
    put(bucket, "d/r/0.parquet", parquet(pyarrow.table({"id": range(100, 140)}), row_group_size=9))
    put(bucket, "d/r/1.parquet", parquet(pyarrow.table({"id": [140]})))
    put(bucket, "d/README.md", b"notes")
    index(f"s3://{bucket}/d/l/", "lines")
    index(f"s3://{bucket}/d/r/", "rows")
    tag(bucket, Prefix="d/", Document=b'{"card": "# Ours"}')


def test_the_next_versions_lack_the_rows_and_keep_their_sides(bucket, capsys):
    corpus(bucket)
    put(bucket, "outside.csv", b"id\n3")
    listed = remove(f"s3://{bucket}--v1", 3, 45, 80, 101, 140, 999)
    said = capsys.readouterr().out
    assert "found in 1 row: 45\n" in said and "NOT FOUND: 999\n" in said
    assert "d/README.md" in said and "will lose those files whole" in said
    assert len(listed) == 5
    assert etags(f"{bucket}--v2")["d/l/3.jsonl"] == etags(f"{bucket}--v1")["d/l/3.jsonl"]
    remove(f"{bucket}--v2", 2, 7, 120)
    assert "d/l/0.jsonl, object version " + listed[0][2] in capsys.readouterr().out

    gone = {3, 45, 80, 101, 140, 2, 7, 120}
    for kind, folder in ((Lines, "d/l/"), (Rows, "d/r/")):
        old, new = (kind(f"{bucket}--v{number}", folder) for number in (1, 3))
        assert new._index.extends is None, "the stored index has all files"
        for before, after in zip((old, *old.split(0.3)), (new, *new.split(0.3)), strict=True):
            assert ids(after) == [it for it in ids(before) if it not in gone]
            assert after.fingerprint != before.fingerprint and not after.pinned(before.pin())
    description = Client().s3.get_dataset_description(Bucket=bucket, Version="v3")
    assert json.load(description["Body"])["card"] == "# Ours"
    assert "outside.csv" not in etags(f"{bucket}--v3")


@pytest.mark.parametrize("text", ["", "x" * (1 << 20)], ids=["whole", "in parts"])
def test_a_cleaned_file_keeps_its_settings_and_is_not_listed(bucket, monkeypatch, text):
    monkeypatch.setattr(upload, "PART_BYTES", 5 << 20)
    s3, file = Client().s3, {"Bucket": bucket, "Key": "=0.jsonl"}
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    settings = {
        "Metadata": {"by": "us"},
        "ContentType": "a/b",
        "CacheControl": "no-store",
    }
    old = put(bucket, "=0.jsonl", lines(range(8), text), Tagging="a%20b=c%2Bd", **settings)
    tag(bucket)
    assert remove(f"{bucket}--v1", 3) == [[f"s3://{bucket}/=0.jsonl", "", old["VersionId"]]]
    new = s3.get_object(**file)
    assert new["Body"].read() == lines([0, 1, 2, 4, 5, 6, 7], text)
    assert {name: new[name] for name in settings} == settings
    assert ("-" in new["ETag"]) == bool(text)
    assert s3.get_object_tagging(**file)["TagSet"] == [{"Key": "a b", "Value": "c+d"}]


def test_it_continues_after_each_write(bucket, capsys):
    """Method: each run is interrupted after one more write than the run before."""
    corpus(bucket)
    call, left = Client.call, 0

    def interrupted(self, operation, **parameters):
        nonlocal left
        answer = call(self, operation, **parameters)
        if operation.startswith(("put_", "delete_")) and (left := left - 1) <= 0:
            raise KeyboardInterrupt
        return answer

    with patch.object(Client, "call", interrupted), patch.object(steps, "FILES_AT_ONCE", 1):
        for writes in range(1, 30):
            left = writes
            capsys.readouterr()
            try:
                listed = remove(f"{bucket}--v1", 3, 45, 101)
                break
            except SystemExit as error:
                assert "Interrupted" in str(error) and not Path("old.csv").exists()
    said = capsys.readouterr().out
    assert writes > 3 and f"{bucket}--v2 is {bucket}--v1 without 3 rows" in said
    assert (remove(f"{bucket}--v1", 3, 45, 101), capsys.readouterr().out) == (listed, said)
    assert ids(Lines(f"{bucket}--v2", "d/l/")) == [it for it in range(100) if it not in (3, 45)]
    with pytest.raises(SystemExit, match="Name the newest version"):
        remove(f"{bucket}--v1", 3, 45, 101, 90)


@pytest.mark.parametrize("key", ["0.jsonl", "1.jsonl", "new.jsonl", "tags", "deleted"])
def test_a_changed_bucket_is_refused_before_any_write(bucket, key):
    put(bucket, "0.jsonl", lines([1, 2]))
    put(bucket, "1.jsonl", lines([3]))
    tag(bucket)
    if key == "tags":
        put(bucket, key := "1.jsonl", lines([3]), Tagging="a=b")
    elif key == "deleted":
        Client().s3.delete_object(Bucket=bucket, Key=(key := "1.jsonl"))
    else:
        put(bucket, key, lines([4]))
    before = etags(bucket)
    with pytest.raises(SystemExit, match=f"has changed since(?s:.*){key}"):
        remove(f"{bucket}--v1", 1)
    assert etags(bucket) == before


@pytest.mark.parametrize(
    ("owner", "step", "refusal"),
    [(replacement, "replace", "PreconditionFailed"), (Version, "name_next", "during the command")],
)
def test_a_write_of_another_program_is_noticed(bucket, owner, step, refusal):
    put(bucket, "0.jsonl", lines([1, 2]))
    tag(bucket)
    original = getattr(owner, step)

    def raced(*arguments):
        put(bucket, "0.jsonl", lines([1, 5]))
        original(*arguments)

    with patch.object(owner, step, raced), pytest.raises(SystemExit, match=refusal):
        remove(f"{bucket}--v1", 1)
    assert ids(Lines(bucket)) == [1, 5] and not Path("old.csv").exists()


def test_nothing_is_written_without_a_whole_search_and_a_match(bucket):
    put(bucket, "0.jsonl", lines([1]))
    put(bucket, "0.csv", b"id\n1")
    index(f"s3://{bucket}", "lines")
    tag(bucket)
    with pytest.raises(SystemExit, match="0.csv: it is neither"):
        remove(f"{bucket}--v1", 1)
    with pytest.raises(SystemExit, match="^1$"):
        remove(f"{bucket}--v1", 2, options=["--leave", "*.csv"])
    assert etags(bucket) == etags(f"{bucket}--v1")
    remove(f"{bucket}--v1", 1, options=["--leave", "*.csv"])
    assert list(etags(f"{bucket}--v2")) == [".srremoved", "0.csv", "0.jsonl"]


def test_a_grant_to_another_user_is_not_dropped(bucket):
    put(bucket, "0.jsonl", lines([1, 2]))
    tag(bucket)
    call = Client.call

    def with_a_grant(self, operation, **parameters):
        answer = call(self, operation, **parameters)
        if operation == "get_object_acl":
            answer["Grants"].append({"Grantee": {"ID": "other"}, "Permission": "READ"})
        return answer

    with (
        patch.object(Client, "call", with_a_grant),
        pytest.raises(SystemExit, match="control list"),
    ):
        remove(f"{bucket}--v1", 1)
    assert etags(bucket) == etags(f"{bucket}--v1")
