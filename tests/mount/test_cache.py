"""The cache serves later epochs, holds nothing readable, and never fails a read."""

import os
import random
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
