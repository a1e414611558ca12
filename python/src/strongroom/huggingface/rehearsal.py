"""Tries what a save needs before a run has trained anything that it could lose."""

from __future__ import annotations

import logging
import shutil
from collections.abc import Callable, Iterable
from typing import Any

import torch
from botocore.exceptions import ClientError

from strongroom.checkpoint.location import Location
from strongroom.client import Client
from strongroom.huggingface import adapters
from strongroom.huggingface.folder import OWN, StoredFolder, check_base, save
from strongroom.huggingface.ranks import Ranks
from strongroom.huggingface.scratch import no_room, scratch_folder

FOLDER = f"{OWN}rehearsal"

_log = logging.getLogger(__name__)


def try_store(client: Client, run: Location, ranks: Ranks, *, writes: bool) -> None:
    """Saves a small file from each rank that `writes`, and removes the files again."""
    place = run / FOLDER

    def remove() -> None:
        try:
            StoredFolder(client, place).remove()
        except ClientError as error:
            _log.warning("this run cannot delete its old checkpoints: %s", error)

    with scratch_folder() as local:
        if writes:
            (local / f"rank-{ranks.rank}").write_text("rehearsal\n")
        save(client, local, place, ranks)
    ranks.first(remove)


def check_adapter(client: Client, run: Location, model: Any) -> None:
    """The run's folder must accept the final model. Each checkpoint has a folder of its own."""
    if base := adapters.base_to_save(model):
        check_base(StoredFolder(client, run), base)


def try_memory(save_model: Callable[[str], None] | None, further_bytes: int) -> None:
    """Writes the model to memory, and checks that so many bytes fit beside it."""
    with scratch_folder() as local:
        if save_model:
            save_model(str(local))
        if shutil.disk_usage(local).free < further_bytes:
            written = sum(it.stat().st_size for it in local.rglob("*"))
            size = (written + further_bytes) / 2**20
            raise no_room(local.parent, f"has no room for a save of {size:.0f} MiB")


def trained_bytes(parameters: Iterable[Any]) -> int:
    """Of this rank's shards. Every save has at least those."""
    trained = (it for it in parameters if it.requires_grad)
    return sum(getattr(it, "_local_tensor", it).nbytes for it in trained)


def optimizer_bytes(optimizer: Any) -> int:
    """An optimizer has no state before its first step. Only Adam's size is known in advance."""
    optimizer = getattr(optimizer, "optimizer", optimizer)
    if not isinstance(optimizer, (torch.optim.Adam, torch.optim.AdamW)):
        return 0
    return 2 * sum(trained_bytes(group["params"]) for group in optimizer.param_groups)
