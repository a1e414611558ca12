"""Full volumes besides the data disks and the log, which `faults.fill` has."""

import contextlib
import shutil
from collections.abc import Iterator
from pathlib import Path

from ..findings import Promise
from ..life import Life
from ..site import PATIENCE, VOLUME_MIB, Site, leave_free, mount, shell, until
from .faults import empty, mend_all, must_tolerate
from .table import each, step

FOLDERS = ("node1/metadata/audit", "backups", "node1/gateway", "node2/storage")


@step("space", 3, lambda life: each(life.working(), FOLDERS))
def fill_own_volume(life: Life, name: str, folder: str) -> None:
    """The status says so, and operators can still act. Only the last audit trail stops S3."""
    site = life.sites[name]
    mend_all(life, name)

    def is_named() -> bool:
        return any("full" in it["title"] for it in site.status().get("warnings", ()))

    with almost_full(site, site.folder / folder):
        if not until(is_named, PATIENCE, pause=2):
            life.end(Promise.TRUE, "a full volume is named", site.ask("status").text, name)
        life.must(name, site.run("repair resume"), "a command of an operator")
        if "audit" not in folder or len(site.metadata) > 1:
            must_tolerate(life, name)
        elif not life.probe(name, 0).ok and not site.status().get("refused"):
            life.end(Promise.TRUE, "refused uploads are named", site.ask("status").text, name)
    life.halls[name].is_recovering = True
    must_tolerate(life, name)


@contextlib.contextmanager
def almost_full(site: Site, folder: Path) -> Iterator[None]:
    """Meanwhile the folder is a volume of its own."""
    folder.mkdir(exist_ok=True)
    with contents_aside(site, folder):
        mount(folder, VOLUME_MIB)
    leave_free(folder, 900 << 10)
    site.service("start", *site.servers)
    yield
    with contents_aside(site, folder):
        shell("umount", folder)
    site.service("start", *site.servers)


@contextlib.contextmanager
def contents_aside(site: Site, folder: Path) -> Iterator[None]:
    site.service("stop", *site.servers)
    shell("cp", "-a", folder, "aside")
    empty(folder)
    yield
    shell("cp", "-a", "aside/.", folder)
    shutil.rmtree("aside")
