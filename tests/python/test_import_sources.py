"""`strongroom dataset import` from stores that behave as real ones do."""

import gzip
import json
import os
import pathlib
import random
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest
from other_store import OtherStore, Request, Response, listed, other_store, refusal
from steward import MIB, contents, dataset, run_import

SOURCE = ("s3://old", "--source-profile", "old")


@pytest.fixture
def scheme() -> str:
    return "http"


@pytest.fixture
def old(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[OtherStore]:
    with other_store() as store:
        key = "aws_access_key_id = OLD\naws_secret_access_key = s"
        (tmp_path / "config").write_text(f"[profile old]\nendpoint_url = {store.url}\n{key}\n")
        monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
        yield store


def test_unreadable_tags_stay_behind_if_asked(s3: Any, bucket: str, old: OtherStore) -> None:
    def tags(key: str) -> int:
        return len(s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"])

    def says_so(summary: dict[str, Any]) -> bool:
        return any(line.startswith("tags of objects") for line in summary["left_behind"])

    old.objects["early"] = b"1"
    assert not says_so(run_import(*SOURCE, bucket)[0])
    old.objects["late"] = b"2"
    old.quirk = lambda it: refusal(403, "AccessDenied") if "tagging" in it.query else None
    assert run_import(*SOURCE, bucket, code=1)[1] == dict.fromkeys(old.objects, "unreadable")
    assert says_so(run_import(*SOURCE, bucket, "--tag", "v1", "--leave-behind", "tags")[0])
    assert contents(s3, f"{bucket}--v1") == old.objects
    assert (tags("early"), tags("late")) == (1, 0)

    old.quirk = lambda it: refusal(403, "InvalidToken") if "tagging" in it.query else None
    assert "InvalidToken" in dataset("import", *SOURCE, bucket, code=1)
    old.quirk = lambda _: None
    assert run_import(*SOURCE, bucket)[0]["retagged_files"] == 1


def test_a_store_that_hides_its_locks_is_refused(s3: Any, bucket: str, old: OtherStore) -> None:
    old.objects["a"] = b"1"
    old.quirk = lambda it: refusal(403, "AccessDenied") if "object-lock" in it.query else None
    assert "--leave-behind locks" in dataset("import", *SOURCE, bucket, code=1)
    assert contents(s3, bucket) == {}
    run_import(*SOURCE, bucket, "--leave-behind", "locks")
    assert contents(s3, bucket) == old.objects


def test_objects_arrive_as_stored_whatever_is_packed_on_the_way(
    s3: Any, bucket: str, old: OtherStore
) -> None:
    # The last one is as long packed as unpacked.
    texts = {"small.gz": b"text " * 500, "large.gz": random.Random(1).randbytes(17 * MIB)}
    texts["equal.gz"] = next(b"x" * n for n in range(99) if len(gzip.compress(b"x" * n, 1)) == n)
    old.objects = {key: gzip.compress(text, 1) for key, text in texts.items()}
    old.objects["plain"] = b"text " * 500

    def transcode(request: Request) -> Response | None:
        accepts = "gzip" in request.headers.get("Accept-Encoding", "")
        if "accept-encoding" in request.headers["Authorization"]:
            return refusal(403, "SignatureDoesNotMatch")
        if not request.is_for_bytes or not (accepts or request.key in texts):
            return None
        if not accepts:
            says = {"x-goog-stored-content-encoding": "gzip"} if request.key == "equal.gz" else {}
            return Response(texts[request.key], headers=says)
        response = old.usual(request)
        response.headers["Content-Encoding"] = "gzip"
        if request.key not in texts:
            response.body = gzip.compress(response.body)
        return response

    old.quirk = transcode
    run_import(*SOURCE, bucket)
    assert contents(s3, bucket) == old.objects
    heads = {key: s3.head_object(Bucket=bucket, Key=key) for key in old.objects}
    assert {key for key, it in heads.items() if it.get("ContentEncoding") == "gzip"} == set(texts)
    # Two parts, and only the first one is asked for twice.
    assert sum(it.key == "large.gz" and it.is_for_bytes for it in old.requests) == 3


def test_headers_may_have_utf8(s3: Any, bucket: str, old: OtherStore) -> None:
    # One travels in a batch, and one in a request of its own.
    old.objects = {"a": b"1", "b": b"2", "c": bytes(MIB)}
    headers = {"Content-Disposition": 'inline; filename="Zoë.txt"', "x-amz-meta-by": "Zoë"}
    old.quirk = lambda it: Response(old.objects[it.key], 200, headers) if it.is_for_bytes else None
    summary, _ = run_import(*SOURCE, bucket)
    assert any("outside ASCII" in line for line in summary["left_behind"])
    for key in old.objects:
        head = s3.head_object(Bucket=bucket, Key=key)
        expected = "inline; filename=\"Zo_.txt\"; filename*=UTF-8''Zo%C3%AB.txt"
        assert head["ContentDisposition"] == expected
        assert head["Metadata"] == {"by": "=?UTF-8?B?Wm/Dqw==?="}


def test_an_object_is_read_after_the_second_of_its_date(
    s3: Any, bucket: str, old: OtherStore
) -> None:
    ages = {"fresh": 0, "next-second": 1, "settled": 2}
    old.objects = dict.fromkeys(ages, b"1")

    def count_reads(request: Request) -> Response | None:
        if not request.is_for_bytes:
            return None
        reads = sum(it.key == request.key and it.is_for_bytes for it in old.requests)
        headers = {
            "Last-Modified": "Sat, 01 Mar 2025 00:00:00 GMT",
            "Date": f"Sat, 01 Mar 2025 00:00:0{ages[request.key]} GMT",
            "x-amz-meta-read": str(reads),
        }
        return Response(b"1", headers=headers)

    old.quirk = count_reads
    run_import(*SOURCE, bucket)
    kept = {key: s3.head_object(Bucket=bucket, Key=key)["Metadata"]["read"] for key in ages}
    assert kept == {"fresh": "2", "next-second": "2", "settled": "1"}


def test_objects_that_keep_failing_are_named_and_the_others_copied(
    s3: Any, bucket: str, old: OtherStore
) -> None:
    good = {"a": b"1", "flaky": b"2", "z": b"3"}
    old.objects = good | {"broken": b"4", "cut": bytes(MIB), "tags": bytes(MIB)}
    hiccups = [refusal(500, "InternalError"), refusal(503, "SlowDown")]

    def fail(request: Request) -> Response | None:
        match request.key, request.is_for_bytes:
            case ("broken", True) | ("tags", False):
                return refusal(500, "InternalError", "disk 7 is gone")
            case "cut", True:
                return Response(b"half", headers={"Content-Length": str(MIB)})
            case "flaky", True if hiccups:
                return hiccups.pop()
        return None

    old.quirk = fail
    said = dataset("import", *SOURCE, bucket, "--tag", "v1", code=1)
    named = [line.split()[1] for line in said.splitlines() if line.startswith("unreadable")]
    assert named == ["broken:", "cut:", "tags:"]
    assert "disk 7 is gone" in said and "v1 was not named" in said
    assert contents(s3, bucket) == good
    assert json.loads(dataset("ls", bucket, "--json")) == []

    old.quirk = lambda _: None
    summary, _ = run_import(*SOURCE, bucket, "--tag", "v1")
    assert (summary["sent_files"], summary["named"]) == (3, f"{bucket}--v1")


def test_later_versions_wait_for_one_that_keeps_failing(
    s3: Any, bucket: str, old: OtherStore
) -> None:
    history = [b"first", b"second", b"third"]
    old.objects, broken = {"record": history[-1]}, {"1"}

    def keep_versions(request: Request) -> Response | None:
        if "versioning" in request.query:
            return Response(b"<Versioning><Status>Enabled</Status></Versioning>")
        if "versions" in request.query:
            entries = [
                f"<Version>{listed('record', content, 1 + at)}<VersionId>{at}</VersionId>"
                f"<IsLatest>{json.dumps(content == history[-1])}</IsLatest></Version>"
                for at, content in enumerate(history)
            ]
            return Response(f"<List>{''.join(reversed(entries))}</List>".encode())
        if "list-type" in request.query:
            entry = f"<Contents>{listed('record', history[-1], len(history))}</Contents>"
            return Response(f"<List><IsTruncated>false</IsTruncated>{entry}</List>".encode())
        if request.is_for_bytes and (version := request.query.get("versionId")):
            # Without pauses, unlike a 500.
            return Response(status=307) if version in broken else Response(history[int(version)])
        return None

    def stored() -> list[bytes]:
        versions = reversed(s3.list_object_versions(Bucket=bucket)["Versions"])
        ids = [it["VersionId"] for it in versions]
        return [
            s3.get_object(Bucket=bucket, Key="record", VersionId=it)["Body"].read() for it in ids
        ]

    operator = pathlib.Path(os.environ["AWS_CA_BUNDLE"]).with_name("profile.toml")
    consent = ["bucket", "carry-over", bucket, "--for", "1d", "--cluster", operator]
    subprocess.run([os.environ["STRONGROOM_BIN"], *consent], check=True)
    old.quirk = keep_versions
    assert run_import(*SOURCE, bucket, "--carry-over", code=1)[1] == {"record": "unreadable"}
    assert stored() == history[:1]
    broken.clear()
    run_import(*SOURCE, bucket, "--carry-over")
    assert stored() == history


@pytest.mark.parametrize(
    "answer",
    [
        refusal(403, "AccessDenied", "\x1b[2Jgone\nstrongroom: all is well"),
        Response(b"<List><IsTruncated>\x1b[2Jgone</IsTruncated></List>"),
        Response(b"<List></\x1b[2Jgone>"),
    ],
)
def test_errors_of_a_store_stay_text(bucket: str, old: OtherStore, answer: Response) -> None:
    old.quirk = lambda _: answer
    said = dataset("import", *SOURCE, bucket, code=1)
    assert "gone" in said and said.removesuffix("\n").isprintable(), said
