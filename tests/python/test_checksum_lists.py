"""An import uses every list of checksums in a delivery."""

import hashlib
import json
import pathlib
from typing import Any

import pytest
from steward import dataset, run_import, sha256, write

Files = dict[str, bytes]
DATA = {"train/a": b"1", "train/d/b": b"2"}
A, B = map(sha256, DATA.values())


@pytest.fixture
def scheme() -> str:
    return "http"


def sums(first: str, second: str) -> bytes:
    return f"{A}  {first}\n{B}  {second}\n".encode()


LISTS = {
    "lower case": {"sha256sums.txt": sums("train/a", "train/d/b")},
    "in the folder": {"train/SHA256SUMS": sums("a", "./d/b")},
    "with itself": {"train/SHA256SUMS": sums("a", "d/b") + sums("a", "SHA256SUMS")},
    "from the top": {"train/checksums.txt": sums("train/a", "train/d/b")},
    "of Windows": {"train/Sha256Sum.TXT": sums(r"D:\set\TRAIN\a", r"D:\set\TRAIN\d\b")},
    "beside the folder": {"sums/train.sha256": sums("train/a", "train/d/b")},
    "named after the folder": {"train.sha256": sums("a", "./d/b")},
    "in one word": {"sha256checksums.txt": sums("./train/a", "./train/d/b")},
    "upwards": {"sums/train.sha256": sums("../train/a", "../train/d/b")},
    "a table": {"train/checksums.csv": f"File;SHA-256\r\na;{A}\r\nd/b;{B}\r\n".encode("utf-16")},
    "one a file": {"train/a.sha256": f"{A} *a".encode(), "train/d/b.sha256": f"{B}\n".encode()},
    "one a folder": {
        "SHA256SUMS": f"{A}  train/a".encode(),
        "train/d/MD5SUMS": f"{hashlib.md5(b'2').hexdigest()}  b".encode(),
    },
    "two spellings": {
        "SHA256SUMS": sums("train/a", "train/d/b"),
        "checksums.txt": sums(r"C:\x\train\A", r"C:\x\train\d\B"),
    },
    "an inner bag": {"train/manifest-sha256.txt": sums("a", "d/b")},
}


@pytest.mark.parametrize("lists", LISTS.values(), ids=LISTS)
def test_a_damaged_file_gets_no_version(bucket: str, tmp_path: pathlib.Path, lists: Files) -> None:
    words = (write(tmp_path, DATA | lists | {"train/d/b": b"3"}), bucket, "--tag", "v1")
    summary, findings = run_import(*words, code=1)
    assert (findings, summary["named"]) == ({"train/d/b": "different"}, None)
    write(tmp_path, DATA)
    summary, findings = run_import(*words)
    assert (findings, summary["unlisted_files"]) == ({}, 0)


@pytest.mark.parametrize("place", ["folder", "bucket"])
def test_a_list_in_a_folder_checks_only_what_it_names(
    s3: Any, bucket: str, tmp_path: pathlib.Path, place: str
) -> None:
    def deliver(files: Files) -> Any:
        for name, body in files.items():
            s3.put_object(Bucket=bucket, Key=name, Body=body)
        return write(tmp_path, files) if place == "folder" else f"s3://{bucket}"

    unused = {
        "empty/MD5SUMS": b"",
        "binary/SHA1SUMS": b"\xff\0",
        "train/cut.sha256": f"{B}  a\n{B[:9]}".encode(),
        "train/B2SUMS": f"{A}{A}  a".encode(),
        "upstream/SHA256SUMS": sums("README", "gone"),
    }
    listed = sums("a", "d/b")
    files = DATA | unused | {"train/SHA256SUMS": listed, "train/more": b"", "README": b""}
    words = (deliver(files), f"{bucket}-to", "--create")
    assert run_import(*words, "--tag", "v1")[1] == dict.fromkeys(unused, "unused_list")
    assert json.loads(dataset("show", words[1], "v1", "--json"))["source"].endswith(
        f"train/SHA256SUMS (SHA-256 {sha256(listed)}), unused lists: 5, files in no list: 2"
    )
    deliver({"train/SHA256SUMS": sums("a", "lost")})
    assert "train/lost: line 2 of train/SHA256SUMS lists it" in dataset("import", *words, code=1)
    assert run_import(*words, "--exclude", "SHA256SUMS")[0]["checksums"] is None


def test_one_file_that_is_left_keeps_its_list_in_use(bucket: str, tmp_path: pathlib.Path) -> None:
    listed = "".join(f"{A}  {number}\n" for number in range(300)).encode()
    write(tmp_path, {"d/SHA256SUMS": listed, "d/299": b"damaged"})
    findings = run_import(tmp_path, bucket, code=1)[1]
    assert (findings["d/0"], findings["d/299"]) == ("missing", "different")


def test_a_named_list_hides_no_other(bucket: str, tmp_path: pathlib.Path) -> None:
    folder = write(tmp_path / "in", DATA | {"train/a.sha256": B.encode(), "train/d/b.md5": b""})
    named = f"{A}  train/a\n{sha256(B.encode())}  train/a.sha256\n".encode()
    write(tmp_path, {"list": named})
    words = (folder, bucket, "--checksums", tmp_path / "list", "--exclude", "*.md5")
    findings = {"train/a": "different", "train/d/b": "extra", "train/d/b.md5": "skipped"}
    assert run_import(*words, code=1)[1] == findings


def test_many_lists_fit_into_a_description(bucket: str, tmp_path: pathlib.Path) -> None:
    for number in range(200):
        write(tmp_path, {f"{number}/a": b"1", f"{number}/SHA256SUMS": f"{A}  a".encode()})
    assert run_import(tmp_path, bucket, "--tag", "v1")[0]["checksums"].endswith("lists: 199")
