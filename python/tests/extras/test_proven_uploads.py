"""What the package uploads can be compared with the manifest of a version. Method: on a cluster."""

from __future__ import annotations

import json
import os
import random
import subprocess
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from strongroom import Client, upload
from strongroom.huggingface import save_pretrained

PART = 5 << 20
CONTENT = random.Random(0).randbytes(2 * PART + 1)


@pytest.fixture(autouse=True)
def small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(upload, "PART_BYTES", PART)


def dataset(*arguments: Any) -> str:
    command = [os.environ["STRONGROOM_BIN"], "dataset", *arguments]
    return subprocess.check_output(command, text=True)


def files_without_sha256(bucket: str, folder: Path) -> int:
    """Fails unless all files are equal to the manifest."""
    dataset("tag", f"s3://{bucket}", "v1")
    (folder / "manifest").write_text(dataset("manifest", f"s3://{bucket}", "v1"))
    options = ["--ca", os.environ["AWS_CA_BUNDLE"], "--against", f"s3://{bucket}--v1", "--json"]
    report = dataset("verify", folder / "manifest", *options)
    return int(json.loads(report[report.rindex("{") :])["weak_checksums"])


def test_saved_weights_of_any_size_have_their_sha256(bucket: str, tmp_path: Path) -> None:
    class Model:
        def save_pretrained(self, folder: str) -> None:
            for size in (0, 1, PART, 2 * PART + 1):
                Path(folder, f"{size}.safetensors").write_bytes(CONTENT[:size])

    save_pretrained(Model(), f"s3://{bucket}/tuned")
    assert files_without_sha256(bucket, tmp_path) == 0


def test_a_stream_in_parts_has_a_checksum_of_all_bytes(bucket: str, tmp_path: Path) -> None:
    file = upload.Upload(Client(), bucket, "checkpoint")
    file.write(CONTENT[:100])
    file.lend(memoryview(CONTENT)[100:])
    file.finish()
    assert files_without_sha256(bucket, tmp_path) == 1


@pytest.mark.parametrize("bucket", ["https"], indirect=True)
@pytest.mark.parametrize("size", [1, PART + 1])
def test_a_store_without_these_checksums_gets_the_file(
    bucket: str, tmp_path: Path, size: int
) -> None:
    client, code = Client(), "NotImplemented"

    def refuse(params: dict[str, Any], **_: Any) -> None:
        if params.keys() & {"ChecksumType", "ChecksumSHA256", "DeclaredSHA256"}:
            answer = {"Error": {"Code": code}, "ResponseMetadata": {"HTTPStatusCode": 501}}
            raise ClientError(answer, "Upload")

    client.s3.meta.events.register("before-parameter-build.s3", refuse)
    (tmp_path / "a").write_bytes(CONTENT[:size])
    upload.upload_file(client, tmp_path / "a", bucket, "a")
    assert client.get(bucket, ["a"]) == [CONTENT[:size]]
    code = "BadDigest"
    with pytest.raises(ClientError, match=code):
        upload.upload_file(client, tmp_path / "a", bucket, "b")
