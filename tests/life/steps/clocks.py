"""What a site has to outlive: months without power, wrong clocks, and a changed address."""

import contextlib
import re
import struct
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

from ..findings import Promise
from ..life import Life
from ..model import Bucket, Name
from ..site import Site, shell
from .backups import NEEDS_ATTENTION, must_back_up, recovery_key
from .faults import deploy, mend_all, must_tolerate
from .objects import clear, versions
from .table import each, step

SHIM = Path(__file__).parents[2] / "src/clock.c"


@step("certificates", 4, Life.working)
def start_months_ahead(life: Life, name: str) -> None:
    """All certificates have expired. Once the clocks are right again, all are from the future."""
    site = life.sites[name]
    mend_all(life, name)
    with clocks_ahead(site, 120, site.servers):
        deploy(life, name)
    deploy(life, name)
    life.halls[name].is_recovering = True
    must_tolerate(life, name)


def retainable(life: Life) -> Iterator[tuple[Bucket, str, int]]:
    return (it for it in versions(life) if it[0].has_lock)


@step("retentions", 6, retainable)
def retain_under_wrong_clocks(life: Life, bucket: Bucket, key: str, index: int) -> None:
    """The metadata servers believe that the date has passed. The judge reads the version again."""
    site, name = life.sites[bucket.site], Name(key, version_id=bucket.history[key][index])
    retention = {"Mode": "COMPLIANCE", "RetainUntilDate": datetime.now(UTC) + timedelta(days=30)}
    version = {"Key": key, "VersionId": name.version_id}
    mend_all(life, bucket.site)
    with clocks_ahead(site, 31, [it for it in site.servers if "metadata" in it]):
        must_tolerate(life, bucket.site)
        response = life.s3(bucket, "put_object_retention", Retention=retention, **version)
    must_tolerate(life, bucket.site)
    clear(response)
    bucket.retained.add(name)
    # The right date reaches the rows with the next tick.
    time.sleep(3)
    life.s3(bucket, "delete_object", **version)


@step("dates", 4, Life.working)
def back_up_under_wrong_clocks(life: Life, name: str) -> None:
    """A backup with a future date is not taken for newer than the next backup."""
    site, earlier, later = life.sites[name], f"ahead{life.moment}", f"step{life.moment}"
    mend_all(life, name)
    with clocks_ahead(site, 20, [it for it in site.servers if "metadata" in it]):
        must_back_up(life, name, earlier)
    # The schedule writes backups, too. All that exist now lack the next write.
    outdated = [it.name for it in (site.folder / "backups").iterdir()]
    must_tolerate(life, name)
    must_back_up(life, name, later)
    rehearse = f"metadata rehearse {recovery_key(life, name)} --backup {name}/backups"
    answer = site.run(rehearse)
    # A future date from before a restore may also be of a history that the restore did not know.
    proposed = re.search(r"/backups/(\S+) was written after more restores: name one", answer.text)
    if proposed and any(it.startswith("restored") for it in life.halls[name].past):
        answer = site.run(f"{rehearse}/{proposed[1]}")
    if answer.code != NEEDS_ATTENTION:
        life.must(name, answer, "a rehearsal")
    if re.search(r"/backups/(\S+), written", answer.out)[1] in outdated:
        life.report(Promise.KEPT, "a restore takes the newest backup", answer.out)


def movable(life: Life) -> Iterator[tuple[str, str]]:
    """A mount keeps the address of its gateway."""
    for name in life.working():
        yield from each([name], ["node3"] if name in life.mounts else ["node1", "node3", "all"])


@step("addresses", 4, movable)
def change_address(life: Life, name: str, which: str) -> None:
    """Machines come up in another subnet, where their servers cannot listen yet."""
    site = life.sites[name]
    mend_all(life, name)
    moved = site.machines if which == "all" else (which,)
    site.service("kill", *(it for it in site.servers if it.startswith(moved)))
    site.subnets.update(moved)
    site.describe()
    deploy(life, name)
    site.copy_profile()
    life.await_good(name)
    must_tolerate(life, name)


@contextlib.contextmanager
def clocks_ahead(site: Site, days: int, servers: list[str]) -> Iterator[None]:
    """Restarts the servers before and after. Commands have their clock; S3 clients do not."""
    library, file = Path("clock.so").absolute(), Path("clock").absolute()
    if not library.exists():
        shell("cc", "-shared", "-fPIC", SHIM, "-o", library)
    file.write_bytes(struct.pack("qq", days * 86400, 1000))
    site.service("kill", *servers)
    site.record(f"{site.name}: clocks are {days} days ahead")
    site.clock = {"LD_PRELOAD": str(library), "STRONGROOM_TEST_CLOCK": str(file)}
    site.service("start", *servers)
    yield
    site.service("kill", *servers)
    site.record(f"{site.name}: clocks are right")
    site.clock = {}
    site.service("start", *servers)
