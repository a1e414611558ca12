"""Temporary folders in memory, which only their user can read. There is no fallback to a disk.

Each process that uses a folder holds a shared lock on it. Only the holder of the exclusive lock
removes a folder: the last process that leaves, its janitor, or whoever next makes a folder.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import shutil
import stat
import subprocess
import tempfile
import uuid
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from pathlib import Path

PREFIX = "strongroom-scratch-"
MOUNTS = Path("/proc/self/mounts")
JANITOR = (
    'trap "" HUP INT TERM; read line; flock -u "$1"; '
    'flock -n "$1" && [ "$0" -ef "/proc/self/fd/$1" ] && rm -rf "$0"'
)
"""Does as `_leave` when its process has died, which ends the input."""


def scratch_folder() -> AbstractContextManager[Path]:
    """An empty folder for this process."""
    return _folder(uuid.uuid4().hex)


@contextmanager
def shared_folder(identity: str, fill: Callable[[Path], None]) -> Iterator[Path]:
    """One folder for the user's processes that ask for the same `identity` at the same time.

    The first process fills it, and the next one if that fails. No process waits for one that has
    yet to ask.
    """
    name = hashlib.sha256(f"{os.getuid()} {identity}".encode()).hexdigest()[:32]
    with _folder(name) as folder:
        # Transformers names the module of a model's own code after its folder.
        files, unfinished = folder / f"model_{name}", folder / "unfinished"
        with (folder / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            try:
                if not files.exists():
                    unfinished.mkdir(exist_ok=True)
                    fill(unfinished)
                    unfinished.rename(files)
            finally:
                # A process that was forked meanwhile has the file open too.
                fcntl.flock(lock, fcntl.LOCK_UN)
        yield files


def no_room(memory: Path, fault: str) -> OSError:
    return OSError(f"{memory} {fault}. Enlarge it, or set TMPDIR to a larger tmpfs")


@contextmanager
def _folder(name: str) -> Iterator[Path]:
    memory = _memory(PREFIX + name)
    # A scheduler may have killed the janitor together with its job.
    for abandoned in memory.glob(PREFIX + "*"):
        with suppress(OSError):
            _leave(abandoned, _open(abandoned))
    folder, descriptor = _enter(memory / (PREFIX + name))
    process = os.getpid()
    with ExitStack() as janitors:
        try:
            command = ["sh", "-c", JANITOR, str(folder), str(descriptor)]
            janitor = subprocess.Popen(
                command, stdin=subprocess.PIPE, pass_fds=[descriptor], start_new_session=True
            )
            janitors.enter_context(janitor)
            janitors.callback(janitor.kill)
            yield folder
        except Exception as error:
            # Each library reports a full file system in its own words, or in none.
            if shutil.disk_usage(memory).free < 1 << 20 or "No space left" in str(error):
                raise no_room(memory, "is full") from error
            raise
        finally:
            # A forked process has its parent's lock.
            if os.getpid() == process:
                _leave(folder, descriptor)


def _memory(name: str) -> Path:
    """The tmpfs that has a folder of this name, or else the most room."""
    lines = MOUNTS.read_text().splitlines() if MOUNTS.exists() else []
    types = {Path(fields[1]): fields[2] for fields in map(str.split, lines)}
    found = []
    for place in ("/dev/shm", tempfile.gettempdir()):
        path = Path(place).resolve()
        kind = next((types[it] for it in (path, *path.parents) if it in types), None)
        if kind == "tmpfs" and os.access(path, os.W_OK):
            found.append(path)
    if not found:
        raise OSError("weights would reach a local disk: neither /dev/shm nor TMPDIR is a tmpfs")
    return max(found, key=lambda path: ((path / name).exists(), shutil.disk_usage(path).free))


def _enter(folder: Path) -> tuple[Path, int]:
    """Makes or joins the folder, and locks it. Until then, another process may remove it."""
    while True:
        with suppress(FileExistsError):
            folder.mkdir(mode=0o700)
        with suppress(FileNotFoundError), ExitStack() as failure:
            if _is_private(folder.lstat()):
                descriptor = _open(folder)
                failure.callback(os.close, descriptor)
                fcntl.flock(descriptor, fcntl.LOCK_SH)
                if _is_private(os.fstat(descriptor)) and _is_at(folder, descriptor):
                    failure.pop_all()
                    return folder, descriptor
            else:
                # Another user has taken the name, and would choose the files.
                folder = folder.with_name(PREFIX + uuid.uuid4().hex)


def _leave(folder: Path, descriptor: int) -> None:
    """Closes the descriptor, and removes the folder if nobody else uses it."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_UN)
        with suppress(BlockingIOError, FileNotFoundError):
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if _is_at(folder, descriptor):
                shutil.rmtree(folder, ignore_errors=True)
            # The janitor has the same descriptor.
            fcntl.flock(descriptor, fcntl.LOCK_UN)
    finally:
        os.close(descriptor)


def _open(folder: Path) -> int:
    return os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)


def _is_at(folder: Path, descriptor: int) -> bool:
    return os.path.samestat(folder.lstat(), os.fstat(descriptor))


def _is_private(status: os.stat_result) -> bool:
    is_own = status.st_uid == os.geteuid() and not status.st_mode & 0o077
    return stat.S_ISDIR(status.st_mode) and is_own
