"""`strongroom dataset import`, and what a version says about itself."""

import hashlib
import io
import json
import os
import random
import subprocess
import tarfile
import time
import unicodedata

import pytest
from conftest import make_client
from steward import MIB, call, contents, dataset, run_import, sha256, start, write

SMALL = {
    f"train/{number:03}.bin": random.Random(number).randbytes(number * 30) for number in range(230)
}
ODD = {
    name: name.encode() * 20 for name in ("ä ö+%41?#.txt", "a\\b", "line\nbreak", " lead", "<&>")
}
LARGE = random.Random(1).randbytes(33 * MIB)


@pytest.fixture
def scheme():
    return "http"


def versions(bucket):
    return [it["name"] for it in json.loads(dataset("ls", bucket, "--json"))]


def manifest(bucket, version, folder):
    path = folder / f"{version}.jsonl"
    path.write_text(dataset("manifest", bucket, version))
    return path, [json.loads(line) for line in path.read_text().splitlines()]


def verify(path, *words, **options):
    return dataset("verify", path, "--ca", os.environ["AWS_CA_BUNDLE"], *words, **options)


def test_a_delivery_becomes_a_proven_version(s3, bucket, tmp_path):
    files = SMALL | ODD | {"large": LARGE, "middle": LARGE[:MIB], "ä ö+%41?#.large": LARGE[:MIB]}
    folder, bucket = write(tmp_path / "in", files), f"{bucket}-new"
    subprocess.run("find . -type f -exec sha256sum {} + > SUMS", shell=True, cwd=folder, check=True)
    files["SUMS"] = (folder / "SUMS").read_bytes()
    (tmp_path / "card.md").write_text("# Corpus\r\nLicence: CC0\r\n", encoding="utf-16")
    words = [folder, f"s3://{bucket}", "--checksums", folder / "SUMS", "--tag", "v1"]
    words += ["--card", tmp_path / "card.md", "--create"]

    summary, _ = run_import(*words, "--dry-run")
    assert summary["sent_bytes"] == sum(map(len, files.values()))
    assert bucket not in [it["Name"] for it in s3.list_buckets()["Buckets"]]

    summary, findings = run_import(*words, scheme="https")
    assert (summary["sent_files"], summary["named"], findings) == (len(files), f"{bucket}--v1", {})
    assert contents(s3, f"{bucket}--v1") == files
    path, lines = manifest(bucket, "v1", tmp_path)
    listed = {line["key"]: line for line in lines if "key" in line}
    assert {key: it["sha256"] for key, it in listed.items()} == {
        key: sha256(it) for key, it in files.items()
    }
    assert [key for key, it in listed.items() if it["sha256_by"] != "cluster"] == ["large"]
    signed = json.loads(verify(path, "--json"))
    assert (signed["identity"], signed["card"]) == (summary["identity"], "# Corpus\nLicence: CC0\n")
    assert sha256(files["SUMS"]) in signed["source"]
    assert "is equal to the manifest" in verify(path, "--against", folder)
    assert "is equal to the manifest" in verify(path, "--against", f"s3://{bucket}")
    assert "was named before" in dataset("import", *words)

    write(folder, {"large": LARGE[:-1] + b"x", "new": b""})
    (folder / "middle").unlink()
    said = verify(path, "--against", folder, code=1)
    assert all(
        line in said
        for line in ("different       large", "missing         middle", "extra           new")
    )
    assert "differs from the source" in dataset("import", *words, code=1)


def test_every_problem_is_named_and_no_version_is_made(s3, bucket, tmp_path):
    files = {"good": b"1", "wrong": b"2", "wrong-large": LARGE, "extra": b"3"}
    folder = write(tmp_path / "in", files)
    (folder / "link").symlink_to("good")
    os.mkfifo(folder / "pipe")
    write(folder, {os.fsdecode(b"caf\xe9"): b"", "/".join(["d" * 250] * 5): b""})
    listed = {"good": b"1", "wrong": b"", "wrong-large": b"", "missing": b""}
    sums = tmp_path / "MD5SUMS"
    sums.write_text(
        "".join(f"{hashlib.md5(it).hexdigest()} *{name}\n" for name, it in listed.items())
    )
    s3.put_object(Bucket=bucket, Key="stray", Body=b"")
    _, findings = run_import(folder, bucket, "--checksums", sums, "--tag", "v1", "--delete", code=1)
    assert findings == {
        "wrong": "different",
        "wrong-large": "different",
        "extra": "extra",
        "missing": "missing",
        "link": "link",
        "pipe": "special",
        "caf\ufffd": "invalid_name",
        "/".join(["d" * 250] * 5): "invalid_name",
        "stray": "only_in_bucket",
    }
    assert versions(bucket) == []
    assert contents(s3, bucket) == {"good": b"1", "stray": b""}
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)


def test_a_second_run_sends_only_differences(s3, bucket, tmp_path):
    folder, target = write(tmp_path / "in", SMALL), f"s3://{bucket}/set"
    s3.put_object(Bucket=bucket, Key="setting", Body=b"beside the prefix")
    first, _ = run_import(folder, target, "--tag", "v1")
    changed = folder / "train/100.bin"
    before = changed.stat()
    write(folder, {"train/100.bin": bytes(3000), "new": b"new"})
    os.utime(changed, ns=(before.st_atime_ns, before.st_mtime_ns))
    (folder / "train/007.bin").unlink()
    summary, findings = run_import(folder, target, "--tag", "v2", code=1)
    assert (summary["sent_bytes"], findings) == (3003, {"train/007.bin": "only_in_bucket"})
    assert summary["replaced_files"] == 1
    summary, findings = run_import(folder, target, "--tag", "v2", "--delete")
    assert (summary["sent_files"], findings) == (0, {"train/007.bin": "deleted"})
    assert dataset("diff", bucket, "v1", "v2").split() == (
        ["added", "set/new", "removed", "set/train/007.bin", "changed", "set/train/100.bin"]
    )
    shown = json.loads(dataset("show", bucket, "v2", "--json"))
    assert shown["parent"] == {"name": f"{bucket}--v1", "identity": first["identity"]}

    (tmp_path / "unmounted").mkdir()
    run_import(tmp_path / "unmounted", target, "--delete", code=1)
    assert len(contents(s3, bucket)) == len(SMALL) + 1


def test_an_import_says_what_even_shards_would_save(s3, bucket, tmp_path):
    folder = write(tmp_path, {str(number): bytes(65_536) for number in range(128)})
    said = dataset("import", folder, bucket)
    assert "take 25.5 MiB on disks. With even shards they would take 15.0 MiB" in said


def test_empty_folders_are_named_or_kept(s3, bucket, tmp_path):
    folder = write(tmp_path / "in", {"train/a": b"1", "valid/.DS_Store": b"2"})
    (folder / "index/deep").mkdir(parents=True)
    sums, hidden = tmp_path / "sums", "--exclude=.DS_Store"
    sums.write_text(f"{sha256(b'1')}  train/a\n")
    words = [folder, bucket, hidden, "--checksums", sums]
    assert "empty folders: 2, such as index/deep/" in dataset("import", *words, "--tag", "v1")
    summary, _ = run_import(*words, "--tag", "v2", "--keep-empty-folders")
    assert (summary["files"], summary["left_behind"]) == (3, [])
    assert run_import(*words, "--tag", "v3", "--delete")[0]["unchanged_files"] == 3
    for version, folders in (("v1", []), ("v2", ["index/deep/", "valid/"])):
        assert set(contents(s3, f"{bucket}--{version}")) == {"train/a", *folders}
        said = verify(manifest(bucket, version, tmp_path)[0], "--against", folder, hidden)
        assert ("valid/: it is an empty folder" in said) == (not folders)

    sums.write_text(f"{sha256(b'1')}  train/a\n{sha256(b'')}  valid\n")
    assert run_import(*words, code=1)[1]["valid"] == "missing"
    (tmp_path / "unmounted/disk").mkdir(parents=True)
    run_import(tmp_path / "unmounted", bucket, "--delete", "--keep-empty-folders", code=1)
    assert "train/a" in contents(s3, bucket)


def test_objects_below_an_empty_folder_are_not_deleted(s3, bucket, tmp_path):
    """The folder may be a mount point whose disk is not mounted."""
    kept = ["disk/a", "disk/deep/b", "disk/z", "set/disk/c"]
    gone = ["disk.txt", "disk2/a", "set/old"]
    for key in kept + gone:
        s3.put_object(Bucket=bucket, Key=key, Body=b"1")
    folder = write(tmp_path / "in", {"set/new": b"2"})
    (folder / "disk/deep").mkdir(parents=True)
    (folder / "set/disk").mkdir()
    (folder / "unused").mkdir()
    _, findings = run_import(folder, bucket, "--delete", code=1)
    assert findings == dict.fromkeys(kept, "only_in_bucket") | dict.fromkeys(gone, "deleted")
    assert set(contents(s3, bucket)) == {*kept, "set/new"}
    assert "remove the folder" in dataset("import", folder, bucket, "--delete", code=1)

    for empty in ("disk/deep", "disk", "set/disk"):
        (folder / empty).rmdir()
    _, findings = run_import(folder, bucket, "--delete")
    assert findings == dict.fromkeys(kept, "deleted")


def test_objects_at_or_below_what_is_skipped_are_not_deleted(s3, bucket, tmp_path):
    kept, gone = ["link", "link/a", "pipe"], ["link.txt", "links/a"]
    for key in kept + gone:
        s3.put_object(Bucket=bucket, Key=key, Body=b"1")
    folder = write(tmp_path / "in", {"file": b"2"})
    (folder / "link").symlink_to(write(tmp_path / "elsewhere", {"a": b"1"}))
    os.mkfifo(folder / "pipe")
    said = dataset("import", folder, bucket, "--skip-special", "--delete", code=1)
    assert "link/a: link was skipped" in said
    assert set(contents(s3, bucket)) == {*kept, "file"}


def test_what_is_excluded_is_named_and_neither_sent_nor_deleted(s3, bucket, tmp_path):
    left_out = ["a/.DS_Store", "System Volume Information/x", "a/listed.tmp"]
    kept = ["a/file", "b/a/other.tmp"]
    folder = write(tmp_path / "in", dict.fromkeys(left_out + kept, b"1"))
    sums = tmp_path / "sums"
    digest = hashlib.sha256(b"1").hexdigest()
    sums.write_text("".join(f"{digest}  {name}\n" for name in [*kept, "a/listed.tmp"]))
    options = [f"--exclude={it}" for it in (".DS_Store", "System Volume Information/", "a/*.tmp")]
    _, findings = run_import(folder, bucket, "--checksums", sums, "--tag", "v1", *options)
    assert findings == dict.fromkeys(left_out, "skipped")
    dataset("import", folder, bucket, "--delete", "--exclude=b", *options, code=1)
    assert set(contents(s3, bucket)) == set(contents(s3, f"{bucket}--v1")) == set(kept)


def test_an_import_goes_on_after_kill(s3, bucket, tmp_path):
    folder = write(tmp_path, {"large": LARGE, "small": b"1", "smaller": b""})
    foreign = s3.create_multipart_upload(Bucket=bucket, Key="large")["UploadId"]

    def arrived():
        uploads = s3.list_multipart_uploads(Bucket=bucket)["Uploads"]
        listings = [
            s3.list_parts(Bucket=bucket, Key="large", UploadId=it["UploadId"]) for it in uploads
        ]
        return sum(part["Size"] for listing in listings for part in listing.get("Parts", ()))

    # The first part is sent after four seconds, and the second one after eight.
    process, deadline = (
        start("import", folder, bucket, "--bandwidth", "4MiB"),
        time.monotonic() + 120,
    )
    while not arrived():
        assert process.poll() is None and time.monotonic() < deadline
        time.sleep(0.05)
    process.kill()
    process.communicate()
    before = arrived()
    summary, _ = run_import(folder, bucket, "--tag", "v1")
    assert summary["sent_bytes"] <= len(LARGE) - before + 1
    assert contents(s3, f"{bucket}--v1")["large"] == LARGE
    assert [it["UploadId"] for it in s3.list_multipart_uploads(Bucket=bucket)["Uploads"]] == [
        foreign
    ]


def test_a_list_from_powershell(s3, bucket, tmp_path):
    files = {unicodedata.normalize("NFD", "Äpfel/grün, süß.txt"): b"1", "b.txt": b"2"}
    rows = ["#TYPE Microsoft.Powershell.Utility.FileHash", '"Algorithm";"Hash";"Path"']
    for name, content in files.items():
        path = "D:\\Lieferung\\" + unicodedata.normalize("NFC", name).replace("/", "\\")
        rows.append(f'"SHA256";"{sha256(content).upper()}";"{path}"')
    (tmp_path / "sums.csv").write_text("\r\n".join(rows), encoding="utf-16")
    run_import(
        write(tmp_path / "in", files), bucket, "--checksums", tmp_path / "sums.csv", "--tag", "1"
    )
    assert contents(s3, f"{bucket}--v1") == files


def test_a_bag_brings_its_own_list(bucket, tmp_path):
    def line(content, name):
        return f"{hashlib.sha512(content).hexdigest()}  {name}\n".encode()

    files = {"bagit.txt": b"BagIt-Version: 1.0\n", "bag-info.txt": b"a", "data/100%": b"1"}
    files["manifest-sha512.txt"] = line(b"1", "data/100%25")
    files["tagmanifest-sha512.txt"] = line(b"a", "bag-info.txt")
    assert run_import(write(tmp_path, files), bucket, "--tag", "v1")[1] == {}
    write(tmp_path, {"manifest-md5.txt": b"0" * 32 + b"  data/100%25"})
    assert run_import(tmp_path, bucket, code=1)[1] == {"data/100%": "different"}
    (tmp_path / "manifest-md5.txt").unlink()
    write(tmp_path, {"bag-info.txt": b"b", "data/more": b""})
    findings = run_import(tmp_path, bucket, code=1)[1]
    assert findings == {"bag-info.txt": "different", "data/more": "extra"}


def test_a_bucket_comes_with_metadata_and_tags(s3, bucket):
    source, described = (
        f"{bucket}-source",
        {"ContentType": "text/x-a", "Metadata": {"from": "here"}},
    )
    s3.create_bucket(Bucket=source)
    for key, body in (("p/a +ä", b"1"), ("p/empty", b""), ("p/large", LARGE), ("q", b"")):
        s3.put_object(Bucket=source, Key=key, Body=body, Tagging="a%20b=c%2Bd", **described)
    secret = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": bytes(32)}
    secure = make_client("https")
    secure.put_bucket_encryption(
        Bucket=source,
        ServerSideEncryptionConfiguration={
            "Rules": [{"BlockedEncryptionTypes": {"EncryptionType": ["NONE"]}}]
        },
    )
    secure.put_object(Bucket=source, Key="p/own-key", Body=b"1", **secret)
    words = (f"s3://{source}/p", bucket, "--tag")
    assert run_import(*words, "v1", code=1)[1] == {"own-key": "unreadable"}
    s3.delete_object(Bucket=source, Key="p/own-key")
    assert run_import(*words, "v1")[0]["unchanged_files"] == 3
    for key in ("a +ä", "empty", "large"):
        head = s3.head_object(Bucket=bucket, Key=key)
        assert {name: head[name] for name in described} == described
        assert s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"] == [
            {"Key": "a b", "Value": "c+d"}
        ]

    s3.delete_object_tagging(Bucket=source, Key="p/large")
    s3.put_object(Bucket=source, Key="p/a +ä", Body=b"1", Tagging="a%20b=c%2Bd")
    summary, _ = run_import(*words, "v2", "--delete")
    assert (summary["sent_bytes"], summary["retagged_files"]) == (1, 1)
    changes = json.loads(dataset("diff", bucket, "v1", "v2", "--json"))
    assert {it["key"]: it["what"] for it in changes} == {"a +ä": ["metadata"], "large": ["tags"]}


def test_a_fork_keeps_card_and_checksums_and_names_its_source(bucket, tmp_path):
    (tmp_path / "card.json").write_text('{"@context": "https://schema.org/"}')
    folder = write(tmp_path / "in", {"large": LARGE})
    summary, _ = run_import(folder, bucket, "--tag", "v1", "--card", tmp_path / "card.json")
    dataset("fork", bucket, "v1", f"{bucket}-fork", "--tag", "v1", "--create")
    start, listed, *_ = manifest(f"{bucket}-fork", "v1", tmp_path)[1]
    assert summary["identity"] in start["description"]["source"]
    assert "@context" in start["description"]["card"]
    assert listed["sha256"] == sha256(LARGE)
    run_import(write(tmp_path / "more", {"more": b""}), f"{bucket}-fork")
    assert "was not named" in dataset("fork", bucket, "v1", f"{bucket}-fork", "--tag", "v2", code=1)
    assert "overlaps" in dataset("import", f"s3://{bucket}", f"s3://{bucket}/sub", code=1)


def test_a_name_that_is_used_again_has_another_identity(s3, bucket, tmp_path):
    identities = set()
    for _ in range(2):
        identity = run_import(write(tmp_path, {"a": b""}), bucket, "--tag", "v1")[0]["identity"]
        headers = s3.head_object(Bucket=f"{bucket}--v1", Key="a")["ResponseMetadata"]["HTTPHeaders"]
        assert headers["x-strongroom-dataset-identity"] == identity
        assert identity in dataset("ls", bucket)
        identities.add(identity)
        dataset("rm", bucket, "v1")
    assert len(identities) == 2


def tar_of(*entries):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for name, content, headers in entries:
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            entry.pax_headers = {
                f"STRONGROOM.header.{key}": value for key, value in headers.items()
            }
            tar.addfile(entry, io.BytesIO(content))
    return archive.getvalue()


def test_an_entry_of_a_batch_is_a_put(s3, bucket, tmp_path):
    write(tmp_path, {"d/a": b"1", "n" * 200: b"2"})
    tar = subprocess.run(["tar", "-C", tmp_path, "-c", "."], capture_output=True, check=True).stdout
    assert len(call("PUT", f"{bucket}?batch=", tar).json()["stored"]) == 2
    stored = {"d/a": b"1", "n" * 200: b"2"}
    for key, content in stored.items():
        etag = s3.head_object(Bucket=bucket, Key=key)["ETag"]
        assert etag == f'"{hashlib.md5(content).hexdigest()}"'
    for path in (f"{bucket}/pre/?batch=", f"{bucket}?batch=&prefix=pre"):
        assert call("PUT", path, tar).status == 400
    for headers, status, code in (
        ({"x-amz-unknown": "1"}, 501, "NotImplemented"),
        ({"x-amz-meta-a": "a" * 3000}, 400, "MetadataTooLarge"),
        ({"x-amz-object-lock-legal-hold": "ON"}, 400, "InvalidRequest"),
    ):
        answer = call("PUT", f"{bucket}?batch=", tar_of(("first", b"", {}), ("d/a", b"3", headers)))
        assert (answer.status, answer.headers["x-strongroom-entry"]) == (status, "2")
        assert code in answer.data.decode()
    for headers, status in (
        ({"if-none-match": "*"}, 412),
        ({"x-amz-checksum-crc32": "AAAAAA=="}, 400),
        ({"content-md5": "AAAAAAAAAAAAAAAAAAAAAA=="}, 400),
    ):
        assert call("PUT", f"{bucket}?batch=", tar_of(("d/a", b"3", headers))).status == status
    assert contents(s3, bucket) == stored
