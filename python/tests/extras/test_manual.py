"""The examples of the manual run as they are printed, and leave nothing on a local disk."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest
import test_mds
from local_disk import confined, files_with

from strongroom import Client

PACKAGE = Path(__file__).parents[2]
MANUAL = PACKAGE.parent / "docs"
PAGES: tuple[str, ...] = ("python", "batch", "shards", "tokens", "tables", "rows", "files")
PAGES += ("mixtures", "changes", "checkpoints")
OTHER_PAGES = ("mds", "frameworks", "README", "huggingface")
"""`test_frameworks.py` and `test_finetune.py` check the programs of the last three."""


@pytest.mark.parametrize("bucket", ["https"], indirect=True)
def test_the_examples_of_the_manual_run(tmp_path: Path, bucket: str) -> None:
    """Method: all blocks of Python become one script. `test_models.py` covers boto3 and awscli, and
    `test_frameworks.py` the programs of docs/training/frameworks.md.
    """
    s3 = Client().s3
    if "corpus" in {found["Name"] for found in s3.list_buckets()["Buckets"]}:
        for key in Client().keys("corpus"):
            s3.delete_object(Bucket="corpus", Key=key)
        s3.delete_bucket(Bucket="corpus")
    disk = tmp_path / "disk"
    disk.mkdir()

    def run(*arguments: str | Path) -> None:
        subprocess.run([sys.executable, *arguments], check=True, cwd=disk, env=confined(disk))
        assert not files_with(disk)

    def run_blocks(text: str) -> None:
        script = tmp_path / "manual.py"
        script.write_text("".join(re.findall(r"```python\n(.*?)```", text, re.DOTALL)))
        run(script)

    run_blocks("".join(map(page, PAGES)) + (PACKAGE / "README.md").read_text())
    commands = re.findall(r"^python (-m strongroom index .*)", page("index"), re.MULTILINE)
    assert commands
    for command in commands:
        run(*command.split())
    for name, content in test_mds.folder([3]).items():  # type: ignore[no-untyped-call]
        s3.put_object(Bucket="corpus", Key=f"c4/train/{name}", Body=content)
    run_blocks(page("mds") + "```python\nassert samples.read([0])\n```")


def test_every_page_with_python_is_run() -> None:
    found = {file for file in MANUAL.rglob("*.md") if "```python" in file.read_text()}
    assert found == {MANUAL / "training" / f"{name}.md" for name in (*PAGES, *OTHER_PAGES)}


def page(name: str) -> str:
    return (MANUAL / "training" / f"{name}.md").read_text()
