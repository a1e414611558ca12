"""The checkpoints in a `Trainer`'s `output_dir`: which one to resume from, and which to delete.

No complete checkpoint is ahead of the run, so the newest one has the highest step. A run deletes
and replaces only its *line*: the checkpoints that it has saved or resumed from, their ancestors,
and the remains of unfinished saves that it has found at its start. Each checkpoint records the
line. Only rank 0 uses the store here. This module needs no PyTorch.
"""

from __future__ import annotations

import logging
from pathlib import Path
from typing import Any

from botocore.exceptions import ClientError

from strongroom.checkpoint.location import Location, locate
from strongroom.client import Client
from strongroom.errors import DamagedCheckpointError
from strongroom.huggingface.folder import CHECKPOINT, StoredFolder

STATE = "trainer_state.json"

_log = logging.getLogger(__name__)


class RunFolder:
    def __init__(self, client: Client, place: Location) -> None:
        self._client, self.place = client, place
        self._line: set[int] = set()
        self._unfinished: set[int] = set()
        """Those of the line that another run may still be saving."""
        self._newest = 0
        self._damaged: dict[int, str] = {}
        """The checkpoints beyond the newest complete one, each with its fault."""
        self._rejected: set[str] = set()
        """The identities of checkpoints that look complete, but whose download has shown damage."""

    def checkpoint(self, step: int) -> Location:
        return self.place / f"checkpoint-{step}"

    def find_newest(self) -> int:
        """The step of the newest complete checkpoint, or 0. A run calls this first."""
        self._newest = 0
        for step in sorted(self._steps(), reverse=True):
            folder = StoredFolder(self._client, self.checkpoint(step))
            if self._is_rejected(folder):
                continue
            if is_complete(folder):
                self._newest = step
                break
            if STATE in folder.files or (folder.files and not folder.has_manifest):
                self._skip(step, f"{folder.place} lacks {[*folder.lacking, STATE][0]}")
            elif folder.has_manifest and folder.files.keys() <= set(folder.lacking):
                self._line.add(step)
                self._unfinished.add(step)
        return self._newest

    def reject(self, step: int, fault: str) -> None:
        """The checkpoint counts as incomplete until it is saved again."""
        folder = StoredFolder(self._client, self.checkpoint(step))
        self._rejected.add(folder.identity(folder.files))
        self._skip(step, fault)

    def begin(self, start: str | None, step: int, record: dict[str, Any]) -> None:
        """The run begins at `step`, from the checkpoint `start`, which has this `record`."""
        if self._newest > step:
            raise FileExistsError(
                f"{self.checkpoint(self._newest)} is ahead of this run, and the next resume would "
                "take it. Pass resume_from_checkpoint=True, or use another output_dir"
            )
        is_inside = start and "://" in start and locate(start).parent == self.place
        if is_inside or record.get("run") == str(self.place):
            earlier = {it for it in self._steps() if it <= step}
            # Release 0.5 recorded no line.
            self._line |= earlier.intersection(record.get("line", earlier))
        elif (last := max(self._damaged, default=0)) > step:
            raise DamagedCheckpointError(
                f"{self._damaged[last]}, and the run would go back to step {step}. Restore the "
                "file, delete that checkpoint, or use another output_dir"
            )

    def claim(self, step: int) -> dict[str, Any]:
        """Adds a checkpoint to the line before it is saved. Returns its record."""
        place = self.checkpoint(step)
        self._line -= {it for it in self._unfinished if self._is_complete(it)}
        self._unfinished = {it for it in self._unfinished & self._line if it > step}
        if step not in self._line and self._is_complete(step):
            raise FileExistsError(
                f"{place} belongs to another run. Give each run an output_dir of its own"
            )
        self._line.add(step)
        return {"run": str(self.place), "line": sorted(self._line)}

    def rotate(self, saved: int, best: str | None, limit: int) -> None:
        """As in `Trainer`, the newest and the best checkpoint stay, and count against the limit."""
        kept = {saved, *(it for it in self._line if str(self.checkpoint(it)) == best)}
        try:
            for step in sorted((it for it in self._line - kept if it < saved), reverse=True):
                folder = StoredFolder(self._client, self.checkpoint(step))
                if is_complete(folder) and len(kept) < limit:
                    kept.add(step)
                    continue
                if folder.has_manifest or STATE in folder.files:
                    folder.remove()
                self._line.remove(step)
        except ClientError as error:
            _log.warning("old checkpoints stay until a later save: %s", error)

    def find_best(self, recorded: str, start: str, record: dict[str, Any]) -> str:
        """The run may have been copied, or may have begun with another run's checkpoint."""
        is_of_another_run = "run" in record and not recorded.startswith(f"{record['run']}/")
        if "://" in start and not is_of_another_run:
            beside = locate(start).parent / Path(recorded).name
            if is_complete(StoredFolder(self._client, beside)):
                return str(beside)
        return recorded

    def _skip(self, step: int, fault: str) -> None:
        if self._damaged.get(step) != fault:
            _log.warning("a checkpoint is skipped: %s", fault)
        self._damaged[step] = fault

    def _is_complete(self, step: int) -> bool:
        folder = StoredFolder(self._client, self.checkpoint(step))
        return is_complete(folder) and not self._is_rejected(folder)

    def _is_rejected(self, folder: StoredFolder) -> bool:
        return folder.identity(folder.files) in self._rejected

    def _steps(self) -> set[int]:
        self._client.expect_store()
        prefix = self.place.prefix
        keys = self._client.keys(self.place.bucket, prefix + "checkpoint-")
        return {int(found[1]) for key in keys if (found := CHECKPOINT.match(key, len(prefix)))}


def is_complete(folder: StoredFolder) -> bool:
    return STATE in folder.files and not folder.lacking
