"""Saves and loads whatever has `save_pretrained` and `from_pretrained`."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

from strongroom.checkpoint.location import locate
from strongroom.client import default_client
from strongroom.huggingface.folder import Alone, StoredFolder, save
from strongroom.huggingface.scratch import scratch_folder


def save_pretrained(model: Any, address: str, **options: Any) -> None:
    """`model.save_pretrained(address, **options)`, for an address such as `s3://BUCKET/FOLDER`.

    As in Transformers, only rank 0 of a process group saves, and no other rank waits for it.
    """
    place, ranks = locate(address), sys.modules.get("torch.distributed")
    with scratch_folder() as local:
        model.save_pretrained(str(local), **options)
        if not (ranks and ranks.is_available() and ranks.is_initialized() and ranks.get_rank()):
            save(default_client(), local, place, Alone())


def from_pretrained(model_class: Any, address: str, **options: Any) -> Any:
    """`model_class.from_pretrained(address, **options)`, for such an address."""
    with scratch_folder() as local:
        download_model(address, local)
        model = model_class.from_pretrained(str(local), **options)
    # Adapters and model cards record where their model is from.
    for part in (model, getattr(model, "config", None)):
        if part is not None and getattr(part, "name_or_path", None) == str(local):
            part.name_or_path = address
    return model


def download_model(address: str, local: Path) -> None:
    folder = StoredFolder(default_client(), locate(address))
    if not folder.files:
        raise FileNotFoundError(f"{folder.place} has no complete model")
    folder.download(local, folder.files.keys() - {"optimizer.pt"})
