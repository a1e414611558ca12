"""The examples of docs/training/python.md and README.md run as they are printed."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from strongroom import Client

PACKAGE = Path(__file__).parents[2]
INDEX = "python -m strongroom index s3://corpus/shards/"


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
    pages = ("python.md", "shards.md", "checkpoints.md")
    manual = "".join((PACKAGE.parent / "docs" / "training" / page).read_text() for page in pages)
    text = manual + (PACKAGE / "README.md").read_text()
    script = tmp_path / "manual.py"
    script.write_text("".join(re.findall(r"```python\n(.*?)```", text, re.DOTALL)))
    subprocess.run([sys.executable, script], check=True, cwd=tmp_path)
    assert INDEX in manual
    subprocess.run([sys.executable, *INDEX.split()[1:]], check=True)
