"""Temporary folders in memory, which only their user can read. There is no fallback to a disk."""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

PREFIX = "strongroom-scratch-"
MOUNTS = Path("/proc/self/mounts")
JANITOR = 'trap "" HUP INT TERM; read line; rm -rf "$0"'
"""Removes a folder when its process has died, which ends the input."""


@contextmanager
def scratch_folder() -> Iterator[Path]:
    memory = _memory()
    # A scheduler may have killed the janitor together with its job.
    for abandoned in memory.glob(PREFIX + "*"):
        with suppress(OSError), _locked(abandoned):
            shutil.rmtree(abandoned)
    new = Path(tempfile.mkdtemp(dir=memory))
    with _locked(new), ExitStack() as stack:
        folder = new.rename(memory / (PREFIX + new.name))
        command = ["sh", "-c", JANITOR, str(folder)]
        janitor = subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True)
        stack.enter_context(janitor)
        stack.callback(janitor.kill)
        stack.callback(shutil.rmtree, folder, ignore_errors=True)
        try:
            yield folder
        except Exception as error:
            # Each library reports a full file system in its own words, or in none.
            if shutil.disk_usage(memory).free < 1 << 20 or "No space left" in str(error):
                text = f"{memory} is full. Enlarge it, or set TMPDIR to a larger tmpfs"
                raise OSError(text) from error
            raise


def _memory() -> Path:
    lines = MOUNTS.read_text().splitlines() if MOUNTS.exists() else []
    types = {Path(fields[1]): fields[2] for fields in map(str.split, lines)}
    found = []
    for name in ("/dev/shm", tempfile.gettempdir()):
        path = Path(name).resolve()
        kind = next((types[it] for it in (path, *path.parents) if it in types), None)
        if kind == "tmpfs" and os.access(path, os.W_OK):
            found.append(path)
    if not found:
        raise OSError("weights would reach a local disk: neither /dev/shm nor TMPDIR is a tmpfs")
    return max(found, key=lambda path: shutil.disk_usage(path).free)


@contextmanager
def _locked(folder: Path) -> Iterator[None]:
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(descriptor)
