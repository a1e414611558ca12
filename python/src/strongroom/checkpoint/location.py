"""Addresses of checkpoints, and the names of their files."""

from __future__ import annotations

import os
import re
from typing import NamedTuple

METADATA = ".metadata"
MODEL_MANIFEST = ".strongroom/manifest.json"
"""Of a folder that `strongroom.huggingface` has saved."""
ATTEMPT = re.compile(r"[0-9a-f-]{36}")
DATA = re.compile(rf"{ATTEMPT.pattern}/__\d+_\d+\.distcp")
"""A file that `Writer` makes, relative to its checkpoint."""


class Location(NamedTuple):
    """`s3://BUCKET/KEY`"""

    bucket: str
    key: str

    def __str__(self) -> str:
        return f"s3://{self.bucket}/{self.key}"

    def __truediv__(self, name: str) -> Location:
        """As in a file system, `../` leads to the folder above."""
        folder = self
        while name.startswith("../"):
            folder, name = folder.parent, name[3:]
        return Location(self.bucket, folder.prefix + name)

    @property
    def prefix(self) -> str:
        """How the keys in this folder begin."""
        return f"{self.key}/" if self.key else ""

    @property
    def parent(self) -> Location:
        return Location(self.bucket, self.key.rpartition("/")[0])

    @property
    def name(self) -> str:
        return self.key.rpartition("/")[2]

    @property
    def request(self) -> dict[str, str]:
        """The parameters that name this object in a call of botocore."""
        return {"Bucket": self.bucket, "Key": self.key}


def locate(path: str | os.PathLike[str] | Location) -> Location:
    if isinstance(path, Location):
        return path
    scheme, _, rest = str(path).partition("://")
    bucket, _, key = rest.partition("/")
    if scheme not in ("s3", "strongroom") or not bucket:
        raise ValueError(f"{path}: a checkpoint has an address such as s3://BUCKET/RUN/step-100")
    return Location(bucket, key.strip("/"))
