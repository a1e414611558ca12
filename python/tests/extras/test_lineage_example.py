"""`examples/lineage/`, as its README runs it. It needs the program in `STRONGROOM_BIN`."""

from __future__ import annotations

import os
import re
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from strongroom import Client, Lines

EXAMPLE = Path(__file__).parents[3] / "examples" / "lineage"
CA = ["--ca", "strongroom-data/ca.pem"]


def test_a_takedown_names_the_model_whose_ancestors_still_verify(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Method: the receipt and the manifests are verified after the cluster has stopped."""
    programs = [Path(it).absolute().parent for it in (os.environ["STRONGROOM_BIN"], sys.executable)]
    monkeypatch.setenv("PATH", os.pathsep.join([*map(str, programs), os.environ["PATH"]]))
    monkeypatch.setenv("HF_HUB_OFFLINE", "1")
    monkeypatch.chdir(tmp_path)
    with trial(monkeypatch):
        subprocess.run([EXAMPLE / "run.sh"], check=True, timeout=900)
        left = {row["id"] for row in Lines("raw--v2", "", client=Client())[:]}
        assert left == set(range(1, 41)) - {3, 14, 15}
        assert len(Lines("clean--v1", "train/", client=Client())) == 30
        versions = strongroom("dataset", "ls", "s3://raw")
        assert set(re.findall(r"\bv\d+\b", versions)) == {"v2"}

    receipt = strongroom("destroy", "verify", "receipt.json", *CA)
    assert re.search(r"^erased +record raw/1\.jsonl", receipt, re.MULTILINE), receipt
    assert "1 erased, 0 NOT FOUND, 0 OUTSTANDING" in receipt
    assert set(re.findall(r"derived, not erased +(\S+),", receipt)) == {"clean--v1", "models--v1"}
    manifests = [f"{bucket}--v1.jsonl" for bucket in ("models", "clean", "base", "raw")]
    chain = strongroom("dataset", "verify", *manifests, *CA)
    assert set(re.findall(r"^(\S+) +(\S+) +verified$", chain, re.MULTILINE)) == {
        ("clean--v1", "models--v1"),
        ("base--v1", "models--v1"),
        ("raw--v1", "clean--v1"),
    }


def strongroom(*arguments: str) -> str:
    return subprocess.check_output(["strongroom", *arguments], text=True)


@contextmanager
def trial(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """A new cluster in the current folder, in place of the one that other tests share."""
    for name in list(os.environ):
        if name.startswith(("AWS_", "STRONGROOM_")):
            monkeypatch.delenv(name)
    with ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
        s3, tls, admin = (f"127.0.0.1:{it.getsockname()[1]}" for it in listeners)
    monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://{s3}")
    monkeypatch.setenv("AWS_DEFAULT_REGION", "us-east-1")
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", f"{Path.cwd()}/strongroom-data/credentials")
    monkeypatch.setenv("AWS_CONFIG_FILE", os.devnull)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    command = ["strongroom", "dev", "--trial", "--s3", s3, "--s3-tls", tls, "--admin", admin]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as cluster:
        try:
            assert any("ready" in line for line in cluster.stdout or ())
            yield
        finally:
            cluster.terminate()
            cluster.communicate()
