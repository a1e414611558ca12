"""Mounts of data set versions. A site has at most one, which outlasts the following steps."""

import os
from collections.abc import Iterator
from pathlib import Path

from ..findings import Promise
from ..life import Life
from ..model import Bucket
from ..mounts import CLOSE_WITHIN, Mount, MountedVersion
from .datasets import versions
from .table import Refused, step


def mountable(life: Life) -> Iterator[tuple[Bucket, int, str]]:
    for bucket, number in versions(life):
        if bucket.site not in life.mounts:
            yield bucket, number, "owner"
            if bucket.is_shared:
                yield bucket, number, "reader"


@step("mounts", 30, mountable)
def mount(life: Life, bucket: Bucket, number: int, who: str) -> None:
    site, name = life.sites[bucket.site], bucket.s3_name(number)
    person = f"steward{bucket.level}" if who == "owner" else who
    line = f"mount s3://{name} --close-within {CLOSE_WITHIN} --wait 1"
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
    life.mounts[site.name] = MountedVersion(process, site, person, name, identity, bodies)
    if not life.hall(bucket).troubles and not life.hall(bucket).destruction:
        erased = {it.key for it in bucket.notes if it.dataset == number}
        if (listed := set(os.listdir(process.folder))) - erased != set(bodies):
            life.report(Promise.KEPT, "a mount lists its version", f"{name} shows {listed}")


@step("mounts", 1, lambda life: list(life.mounts))
def unmount(life: Life, name: str) -> None:
    mounted = life.mounts.pop(name)
    if (code := mounted.end()) or mounted.mount.folder.exists():
        detail = f"{mounted} exits with {code}: {mounted.mount.log.read_text()[-400:]}"
        life.report(Promise.ENDS, "a mount ends cleanly", detail)
