"""Keeps what libraries write below `output_dir` away from local disks and from other stores.

Given an address, TensorBoard and pyarrow would send logs and completions to the store of their own
settings. So they get a folder in memory, and the package's client uploads its files.
"""

from __future__ import annotations

import re
import time
import weakref
from contextlib import ExitStack
from pathlib import Path

from strongroom.checkpoint.location import Location
from strongroom.client import Client
from strongroom.huggingface.scratch import scratch_folder
from strongroom.upload import upload_file

SHORTEST_PAUSE = 30
"""Seconds between two uploads while a run trains."""
PAUSE_PER_UPLOAD = 100
"""A log grows, and is uploaded whole. Longer pauses keep that at 1 % of the run's time."""


class Logs:
    """The folder lasts as long as this object, because libraries keep its path."""

    def __init__(self, client: Client, place: Location) -> None:
        self._client, self._place = client, place
        stack = ExitStack()
        self.local = stack.enter_context(scratch_folder())
        weakref.finalize(self, stack.close)
        self._uploaded: dict[Path, tuple[int, int]] = {}
        self._due = 0.0

    def local_for(self, path: str) -> str:
        """The folder that stands for an address below `output_dir`. Other paths stay."""
        inside = re.sub("^strongroom:", "s3:", path) + "/"
        top = str(self._place / "")
        return str(self.local / inside[len(top) :]) if inside.startswith(top) else path

    def upload_if_due(self) -> None:
        if time.monotonic() >= self._due:
            self.upload()

    def upload(self) -> None:
        began = time.monotonic()
        for path in filter(Path.is_file, list(self.local.rglob("*"))):
            name, status = str(path.relative_to(self.local)), path.stat()
            if self._uploaded.get(path) == (version := (status.st_size, status.st_mtime_ns)):
                continue
            upload_file(self._client, path, *self._place / name)
            # TRL writes each table of completions once, and they would fill the memory.
            if name.startswith("completions/"):
                path.unlink()
            else:
                self._uploaded[path] = version
        now = time.monotonic()
        self._due = now + max(SHORTEST_PAUSE, PAUSE_PER_UPLOAD * (now - began))
