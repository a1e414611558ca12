"""What suppliers deliver: bags, lists of other programs, wrong files, and hostile names."""

import hashlib
import json
import os
import pathlib
import resource
import subprocess
from typing import Any

import pytest
from steward import dataset, run_import, sha256, write

PAYLOAD = {"data/a": b"first", "data/sub/b": b"second"}
Files = dict[str, bytes]


@pytest.fixture
def scheme() -> str:
    return "http"


def listing(algorithm: str, files: Files, end: str = "") -> bytes:
    sums = {name: hashlib.new(algorithm, body).hexdigest() for name, body in files.items()}
    return "".join(f"{it}  {name}{end}\n" for name, it in sums.items()).encode()


def bag(version: str = "1.0") -> Files:
    return PAYLOAD | {
        "bagit.txt": f"BagIt-Version: {version}\n".encode(),
        "bag-info.txt": "Source: Müller\r\nPayload-Oxum: 11.2\r\n".encode("latin-1"),
        "manifest-md5.txt": listing("md5", PAYLOAD, " "),
        "manifest-sha256.txt": listing("sha256", PAYLOAD),
    }


def source_of(bucket: str) -> str:
    return json.loads(dataset("show", bucket, "v1", "--json"))["source"]


HALF = listing("sha256", {"data/a": b"first"})
DAMAGES = {
    "none": ({}, {}),
    "other bytes": ({"data/a": b"fIrst"}, {"data/a": "different"}),
    "empty manifest": ({"manifest-sha256.txt": b""}, {"manifest-sha256.txt": "unproven"}),
    "empty tag manifest": ({"tagmanifest-md5.txt": b"\n"}, {"tagmanifest-md5.txt": "unproven"}),
    "short manifest": ({"manifest-sha256.txt": HALF}, {"data/sub/b": "extra"}),
    "lost files": ({"bag-info.txt": b"Payload-Oxum: 900.70"}, {"bag-info.txt": "different"}),
}


@pytest.mark.parametrize("place", ["folder", "bucket"])
@pytest.mark.parametrize("damage", DAMAGES)
def test_only_a_whole_bag_gets_a_version(
    s3: Any, bucket: str, tmp_path: pathlib.Path, place: str, damage: str
) -> None:
    changed, expected = DAMAGES[damage]
    files, target = bag() | changed, f"{bucket}-to"
    source = write(tmp_path, files) if place == "folder" else f"s3://{bucket}/in"
    if place == "bucket":
        for name, body in (files | {"a-note": b"", "data/sub/": b""}).items():
            s3.put_object(Bucket=bucket, Key=f"in/{name}", Body=body)
    summary, findings = run_import(
        source, target, "--tag", "v1", "--create", code=int(bool(expected))
    )
    assert (findings, summary["named"] is None) == (expected, bool(expected))
    if not expected:
        manifest = f"manifest-sha256.txt (SHA-256 {sha256(files['manifest-sha256.txt'])})"
        assert source_of(target).endswith(f"verified against {manifest}")


def test_an_older_bag_may_spread_its_files(bucket: str, tmp_path: pathlib.Path) -> None:
    write(tmp_path, bag("0.97") | {"manifest-sha256.txt": HALF})
    run_import(tmp_path, bucket, "--tag", "v1")
    assert ") and manifest-md5.txt (SHA-256" in source_of(bucket)


def test_a_payload_is_checked_against_its_bag(bucket: str, tmp_path: pathlib.Path) -> None:
    words = [write(tmp_path, bag()) / "data", bucket, "--checksums", tmp_path]
    assert run_import(*words)[0]["sent_files"] == 2
    write(tmp_path, {"data/more": b""})
    assert run_import(*words, code=1)[1] == {"more": "extra", "bag-info.txt": "different"}


def test_lists_of_other_programs_find_a_wrong_file(bucket: str, tmp_path: pathlib.Path) -> None:
    files = {"a, b": b"1", "d/ä": b"2"}
    hashdeep = "%%%% HASHDEEP-1.0\n%%%% size,sha256,filename\n## \n"
    certutil = ""
    for name, body in files.items():
        hashdeep += f"1,{sha256(body)},/home/ada/set/{name}\n"
        path = "D:\\set\\" + name.replace("/", "\\")
        certutil += f"SHA384 hash of {path}:\r\n{hashlib.sha384(body).hexdigest()}\r\n"
        certutil += "CertUtil: -hashfile command completed successfully.\r\n"
    folder = tmp_path / "in"
    for saved in (hashdeep.encode(), certutil.encode("utf-16"), listing("sha224", files, " \t")):
        words = [folder, bucket, "--checksums", write(tmp_path, {"list": saved}) / "list"]
        write(folder, files)
        assert run_import(*words)[1] == {}
        write(folder, {"d/ä": b"3"})
        assert run_import(*words, code=1)[1] == {"d/ä": "different"}


def test_a_wrong_file_is_refused_unread(bucket: str, tmp_path: pathlib.Path) -> None:
    """Method: a file of a terabyte, for commands that may take a gigabyte."""
    huge, ca = tmp_path / "image", os.environ["AWS_CA_BUNDLE"]
    with huge.open("wb") as file:
        file.truncate(1 << 40)

    def limit() -> None:
        resource.setrlimit(resource.RLIMIT_DATA, (1 << 30, 1 << 30))

    assert "longer than 4 MiB" in dataset("confirm", bucket, huge, code=1, preexec_fn=limit)
    for words in (
        ["dataset", "verify", huge, "--ca", ca],
        ["dataset", "verify", ca, "--ca", huge],
        ["destroy", "verify", huge, "--ca", ca],
        ["site", "add", "hall-b", huge, "--label", "0=0"],
    ):
        command = [os.environ["STRONGROOM_BIN"], *words]
        done = subprocess.run(command, capture_output=True, text=True, preexec_fn=limit)
        # The receipt of a takedown list has each of its records.
        mib = 128 if words[0] == "destroy" else 4
        assert done.returncode == 1 and f"longer than {mib} MiB" in done.stderr, done


def test_names_cannot_steer_a_terminal(s3: Any, bucket: str, tmp_path: pathlib.Path) -> None:
    prefix, shown = "a\x1b[2J\u202e\x9b/", r"a\u{1b}[2J\u{202e}\u{9b}/"
    s3.put_object(Bucket=bucket, Key=f"{prefix}b", Body=b"")
    dataset("tag", f"s3://{bucket}/{prefix}", "v1")
    assert shown in dataset("ls", bucket)
    assert shown in dataset("import", f"{tmp_path}/{prefix}", bucket, code=1)
    assert json.loads(dataset("ls", bucket, "--json"))[0]["prefix"] == prefix
    manifest = write(tmp_path, {"manifest": dataset("manifest", bucket, "v1").encode()})
    dataset("verify", manifest / "manifest", "--ca", os.environ["AWS_CA_BUNDLE"])
