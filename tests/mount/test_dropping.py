"""Pages are dropped in an outage, while new reads keep locking some of them."""

import contextlib
import ctypes
import mmap
import os
import random
import signal
import threading
import time
from pathlib import Path

import pytest
from conftest import IS_REAL_ROOT, is_mounted
from life.mounts import CLOSE_WITHIN
from life.site import shell, until

SIZE = 64 << 20
# More than the kernel lets wait.
HOLES = range(0, SIZE, 2 * mmap.PAGESIZE)
CONNECTIONS = "/sys/fs/fuse/connections"


@pytest.fixture(scope="module")
def corpus(hall):
    return hall.version({"large": bytes(SIZE)})


def read_in_an_outage(hall, gateways, path):
    """Reads a file, drops every other page, kills all gateways, and asks for those pages."""
    file = os.open(path, os.O_RDONLY)

    def ask():
        for hole in random.Random(1).sample(HOLES, len(HOLES)):
            os.posix_fadvise(file, hole, 1, os.POSIX_FADV_WILLNEED)

    path.read_bytes()
    for hole in HOLES:
        os.posix_fadvise(file, hole, mmap.PAGESIZE, os.POSIX_FADV_DONTNEED)
    assert readable_pages(file) > 0
    hall.service("kill", *gateways)
    threading.Thread(target=ask, daemon=True).start()
    return file


def readable_pages(file):
    mapped = ctypes.c_char.from_buffer(mmap.mmap(file, SIZE, access=mmap.ACCESS_COPY))
    present = ctypes.create_string_buffer(SIZE // mmap.PAGESIZE)
    assert ctypes.CDLL(None).mincore(ctypes.byref(mapped), SIZE, present) == 0
    return sum(it & 1 for it in present.raw)


def waits_for_a_page(process):
    for thread in Path(f"/proc/{process.pid}/task").iterdir():
        with contextlib.suppress(OSError):
            if (thread / "wchan").read_text().startswith("folio_wait"):
                return True
    return False


def freeze_while_stuck(process):
    if not waits_for_a_page(process):
        return False
    process.send_signal(signal.SIGSTOP)
    time.sleep(0.1)
    if not (is_stuck := waits_for_a_page(process)):
        process.send_signal(signal.SIGCONT)
    return is_stuck


@pytest.fixture(params=["host", "container"])
def connections(request):
    """A host has the list of FUSE's connections, and a container may not."""
    if not IS_REAL_ROOT:
        pytest.skip("only the real root can mount the list")
    kinds = ["ramfs", "fusectl"] if request.param == "host" else ["ramfs"]
    for kind in kinds:
        shell("mount", "-t", kind, "none", CONNECTIONS)
    yield
    shell("umount", *[CONNECTIONS] * len(kinds))


def test_new_reads_do_not_keep_pages_readable(hall, mount, corpus, gateways):
    path = mount(f"s3://{corpus}--v1").folder / "large"
    file = read_in_an_outage(hall, gateways, path)
    # The reads would wait for two minutes.
    assert until(lambda: readable_pages(file) == 0, 3 * CLOSE_WITHIN)


def test_a_mount_that_is_killed_meanwhile_ends(hall, mount, corpus, gateways, connections):
    mounted = mount(f"s3://{corpus}--v1")
    read_in_an_outage(hall, gateways, mounted.folder / "large")
    assert until(lambda: freeze_while_stuck(mounted.process), pause=0.01)
    mounted.process.kill()
    mounted.process.wait(30)
    assert until(lambda: not is_mounted(mounted.folder), pause=0.05)
