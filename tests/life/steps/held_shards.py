"""What the disks keep for the newest scheduled backup."""

from typing import Any

from ..findings import Promise
from ..life import Life
from ..site import PATIENCE, until
from .backups import NEEDS_ATTENTION, keys_and, named_objects, with_folder
from .destruction import replace_recovery_key
from .faults import mend_all
from .table import Refused, step


def holding_backup(life: Life, name: str) -> dict[str, Any] | None:
    answer = life.sites[name].run("recovery status --json")
    status = answer.json() if answer.out.startswith("{") else life.must(name, answer, "a status")
    return (status.get("backup_hold") or {}).get("backup")


@step("holds", 6, lambda life: [it for it in with_folder(life) if any(life.halls[it].entries())])
def await_scheduled_backup(life: Life, name: str) -> None:
    """A new recovery key makes a backup due, so a life need not wait for a day."""
    mend_all(life, name)
    earlier = (holding_backup(life, name) or {}).get("name")
    replace_recovery_key(life, name)

    def is_written() -> bool:
        return (holding_backup(life, name) or {}).get("name") not in (None, earlier)

    if not until(is_written, 2 * PATIENCE, pause=5):
        detail = life.sites[name].ask("recovery status").text
        life.end(Promise.ENDS, "a backup that is due is written", detail, name)


@step("holds", 4, with_folder)
def rehearse_held(life: Life, name: str) -> None:
    """The disks have all that the newest scheduled backup names, whatever was deleted since."""
    site, hall = life.sites[name], life.halls[name]
    # After a restore, a backup may name objects that were lost before it.
    if hall.troubles or "restored" in hall.past:
        raise Refused
    backup = holding_backup(life, name)
    if not backup or backup["released_early"]:
        raise Refused
    answer = site.run(f"metadata rehearse {keys_and(life, name, backup['name'])}")
    # The newest recovery key opens only the backups that were written for it.
    if answer.code not in (0, NEEDS_ATTENTION):
        raise Refused
    if (lost := named_objects(answer)) and holding_backup(life, name) == backup:
        life.report(Promise.KEPT, "the newest scheduled backup keeps what is deleted", str(lost))
