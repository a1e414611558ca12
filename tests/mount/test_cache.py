"""The cache serves later epochs, holds nothing readable, and never fails a read."""

import ctypes
import os
import random
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import IS_REAL_ROOT, drop_pages
from life.site import mount as mount_volume
from life.site import until

MARK = b"<<plaintext>>"
BODIES = {
    f"patient-{number:03}": (MARK + random.Random(number).randbytes(87)) * 1000
    for number in range(80)
}
TOTAL = sum(map(len, BODIES.values()))
# More than the blocks that may wait for the disk.
LARGE = bytes(range(251)) * 300_000
PIDFD_GETFD = 438

pytestmark = pytest.mark.skipif(
    not IS_REAL_ROOT,
    reason="only the real root can open the cache's file",
)


@pytest.fixture(scope="module")
def corpus(hall):
    return hall.version(BODIES)


class Job:
    def __init__(self, hall, mount, corpus, size, folder="cache"):
        self.hall, self.reader, self.fetched = hall, hall.reader_of(corpus), 0
        options = ["--cache", folder, "--cache-size", size]
        self.mount = mount(f"s3://{corpus}--v1", *options, profile=self.reader)
        files = Path(f"/proc/{self.mount.process.pid}/fd").iterdir()
        (self.file,) = (it for it in files if f"/{folder}/" in os.readlink(it))

    def epoch(self):
        """Returns the bytes that have come from the cluster, as the audit has them."""
        # No walk, whose read-ahead would count too.
        for name in ([*BODIES] * 31)[::31]:
            assert (self.mount.folder / name).read_bytes() == BODIES[name]
        drop_pages(*(self.mount.folder / name for name in BODIES))
        before, rows = self.fetched, self.hall.reads(self.reader)
        self.fetched = sum(row["bytes"] for row in rows)
        return self.fetched - before

    def drop_pages_of_cache(self):
        """For a file system that cannot open a file without a name again."""
        process = os.pidfd_open(self.mount.process.pid)
        file = ctypes.CDLL(None).syscall(PIDFD_GETFD, process, int(self.file.name), 0)
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(file)

    def await_size(self, size):
        assert until(lambda: self.file.stat().st_size >= size, pause=0.05)


def test_a_second_epoch_needs_no_bytes_and_the_disk_shows_none(hall, mount, corpus):
    job = Job(hall, mount, corpus, "1GB")
    assert job.epoch() == TOTAL
    job.await_size(TOTAL)
    assert job.epoch() == 0
    stored = job.file.read_bytes()
    assert not [it for it in (MARK, b"patient", corpus.encode()) if it in stored]
    assert os.listdir("cache") == []


def test_a_small_cache_stays_small_and_keeps_its_share(hall, mount, corpus):
    job = Job(hall, mount, corpus, str(TOTAL // 4))
    job.epoch()
    job.await_size(TOTAL // 5)
    assert all(0.75 <= job.epoch() / TOTAL < 0.77 for _ in range(3))
    assert job.file.stat().st_size <= TOTAL // 4


def test_a_damaged_cache_heals(hall, mount, corpus):
    job = Job(hall, mount, corpus, "1GB")
    job.epoch()
    job.await_size(TOTAL)
    with job.file.open("r+b") as file:
        file.write(bytes(TOTAL // 4))
        file.truncate(TOTAL * 3 // 4)
    assert 0.5 <= job.epoch() / TOTAL < 0.55
    job.await_size(TOTAL * 3 // 2)
    assert job.epoch() == 0


def test_a_full_disk_only_costs_speed(hall, mount, corpus):
    mount_volume(Path("small"), 2)
    job = Job(hall, mount, corpus, "1GB", "small")
    job.epoch()
    assert until(lambda: "No space left" in job.mount.log.read_text())
    assert 0.7 < job.epoch() / TOTAL < 0.8


def test_a_disk_that_hangs_only_costs_speed(hall, mount, corpus):
    """Method: the disk is a folder that rclone serves, and rclone is frozen."""
    for folder in ("behind", "hanging"):
        Path(folder).mkdir()
    command = [Path(sys.executable).with_name("rclone"), "mount", "behind", "hanging"]
    command += ["--config=/dev/null", "--vfs-cache-mode=writes", "--cache-dir=kept"]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as disk:
        try:
            assert until(lambda: os.path.ismount("hanging"), pause=0.05)
            job = Job(hall, mount, corpus, "1GB", "hanging")
            job.epoch()
            assert job.epoch() < TOTAL / 10
            options = ["--cache", "hanging", "--cache-size", "1GB"]
            writing = mount(f"s3://{hall.version({'large': LARGE})}--v1", *options)
            job.drop_pages_of_cache()
            disk.send_signal(signal.SIGSTOP)
            # The first one finds blocks in memory.
            assert job.epoch() + job.epoch() >= TOTAL
            is_equal = (writing.folder / "large").read_bytes() == LARGE
            assert is_equal
            assert all("disk is too slow" in it.log.read_text() for it in (job.mount, writing))
        finally:
            disk.kill()
