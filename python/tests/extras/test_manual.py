"""The examples of docs/training/python.md and README.md run as they are printed."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from strongroom import Client

PACKAGE = Path(__file__).parents[2]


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
    names: tuple[str, ...] = (
        "python",
        "batch",
        "shards",
        "tokens",
        "tables",
        "rows",
        "files",
    )
    names += ("mixtures", "changes", "checkpoints")
    pages = (f"{name}.md" for name in names)
    manual = "".join((PACKAGE.parent / "docs" / "training" / page).read_text() for page in pages)
    text = manual + (PACKAGE / "README.md").read_text()
    script = tmp_path / "manual.py"
    script.write_text("".join(re.findall(r"```python\n(.*?)```", text, re.DOTALL)))
    subprocess.run([sys.executable, script], check=True, cwd=tmp_path)
    page = (PACKAGE.parent / "docs" / "training" / "index.md").read_text()
    commands = re.findall(r"^python (-m strongroom index .*)", page, re.MULTILINE)
    assert commands
    for command in commands:
        subprocess.run([sys.executable, *command.split()], check=True)
