"""Mounts of data set versions. A site has at most one that outlasts the following steps."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from ..findings import Promise
from ..life import Life
from ..model import Bucket
from ..mounts import CLOSE_WITHIN, Mount, MountedVersion
from ..site import PATIENCE, until
from .backups import is_at_rest
from .datasets import versions
from .table import Refused, step

# It maps its files, and reads them once its input ends. A failure is SIGBUS, so it runs apart.
JOB = """
import mmap, sys
files = [open(path, "rb") for path in sys.argv[1:]]
maps = [mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) for file in files]
print(flush=True)
sys.stdin.read()
for mapped, file in zip(maps, files):
    sys.stdout.buffer.write(mapped[:] + file.read())
"""


def mountable(life: Life) -> Iterator[tuple[Bucket, int, str]]:
    for bucket, number in versions(life):
        if bucket.site not in life.mounts:
            yield bucket, number, "owner"
            if bucket.is_shared:
                yield bucket, number, "reader"


@step("mounts", 30, mountable)
def mount(life: Life, bucket: Bucket, number: int, who: str) -> None:
    life.mounts[bucket.site] = start_mount(life, bucket, number, who, wait=1)


def start_mount(life: Life, bucket: Bucket, number: int, who: str, wait: int) -> MountedVersion:
    site, name = life.sites[bucket.site], bucket.s3_name(number)
    person = f"steward{bucket.level}" if who == "owner" else who
    line = f"mount s3://{name} --close-within {CLOSE_WITHIN} --wait {wait}"
    line += " --cache cache --cache-size 1MiB"
    life.record(f"{site.name}, {person}: strongroom {line}")
    environment = site.environment() | {"AWS_PROFILE": f"{site.name}-{person}"}
    process = Mount([str(site.program), *line.split()], Path(f"mounts/{life.moment}"), environment)
    if not process.ok:
        if (
            site.s3(person).call("list_objects_v2", 0, Bucket=name).ok
            and not life.hall(bucket).troubles
        ):
            life.report(Promise.ENDS, "what can be listed can be mounted", process.log.read_text())
        raise Refused
    bodies = {key: entry.body for key, entry in bucket.view(number).items()}
    identity = bucket.datasets[number].identity
    if not life.hall(bucket).troubles and not life.hall(bucket).destruction:
        erased = {it.key for it in bucket.notes if it.dataset == number}
        if (listed := set(os.listdir(process.folder))) - erased != set(bodies):
            life.report(Promise.KEPT, "a mount lists its version", f"{name} shows {listed}")
    return MountedVersion(process, site, person, name, identity, bodies)


@step("mounts", 5, lambda life: [it for it in versions(life) if is_at_rest(life, it[0].site)])
def preempt_job(life: Life, bucket: Bucket, number: int) -> None:
    """A job's own mount gets SIGTERM. It serves open and mapped files, and ends when they close."""
    mounted = start_mount(life, bucket, number, "owner", wait=PATIENCE)
    process, keys = mounted.mount.process, [it for it in mounted.bodies if mounted.is_granted(it)]
    command = [sys.executable, "-c", JOB, *(mounted.mount.folder / it for it in keys)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as job:
        job.stdout.readline()
        process.terminate()
        # By then an idle mount has ended, and this one has to renew its permissions.
        time.sleep(CLOSE_WITHIN + 1)
        read = job.communicate()[0]
    if read != b"".join(2 * mounted.bodies[it] for it in keys):
        detail = f"{mounted}: the job exits with {job.returncode}: {mounted.mount.log.read_text()}"
        life.report(Promise.KEPT, "open files outlast SIGTERM", detail)
    if not until(lambda: process.poll() is not None, PATIENCE / 4):
        life.report(Promise.ENDS, "a mount ends once its files are closed", str(mounted))
    end_mount(life, mounted)
    if not keys:
        raise Refused


@step("mounts", 1, lambda life: list(life.mounts))
def unmount(life: Life, name: str) -> None:
    end_mount(life, life.mounts.pop(name))


def end_mount(life: Life, mounted: MountedVersion) -> None:
    if (code := mounted.end()) or mounted.mount.folder.exists():
        detail = f"{mounted} exits with {code}: {mounted.mount.log.read_text()[-400:]}"
        life.report(Promise.ENDS, "a mount ends cleanly", detail)
