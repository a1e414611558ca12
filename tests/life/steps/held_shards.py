"""What the disks keep for the newest scheduled backup."""

from typing import Any

from ..findings import Promise
from ..life import Life
from .backups import keys_and, named_objects, with_folder
from .table import step


@step("backups", 0, with_folder)
def rehearse_held(life: Life, name: str) -> None:
    """The disks have all that the newest scheduled backup names, whatever was deleted since."""
    site, hall = life.sites[name], life.halls[name]

    def held_for() -> dict[str, Any] | None:
        status = life.must(name, site.run("recovery status --json"), "`recovery status`").json()
        return (status.get("backup_hold") or {}).get("backup")

    # After a restore, a backup may name objects that were lost before it.
    if hall.troubles or hall.drained or "restored" in hall.past:
        return
    backup = held_for()
    if not backup or backup["released_early"]:
        return
    lost = named_objects(site.run(f"metadata rehearse {keys_and(life, name, backup['name'])}"))
    if lost and held_for() == backup:
        life.report(Promise.KEPT, "the newest scheduled backup keeps what is deleted", str(lost))
