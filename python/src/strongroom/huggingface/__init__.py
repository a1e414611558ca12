"""Hugging Face's models and checkpoints in an S3 store, in their own layout.

Hugging Face reads and writes only local folders. So each save and load passes through a folder in
memory.

    scratch      folders in memory
    ranks        the processes that save or load together
    folder       a stored folder that changes as a whole or not at all
    selection    the files that a class needs
    adapters     PEFT adapters whose base model is in the store
    replacement  the stored files that a save outdates
    paths        keeps a download while a loaded object may read it
    pretrained   saves and loads one model
    preemption   lets a rank and its workers survive SIGTERM
    logs         what libraries write below `output_dir`
    run_folder   the checkpoints of a run
    rehearsal    tries a save before the first step
    overrides    passes calls on to classes with other signatures
    with_trl     our data sets and stored models in TRL's trainers
    trainer      `Trainer` with its checkpoints in the store

Importing this package imports neither Transformers nor PEFT.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, Any

from strongroom.huggingface.pretrained import from_pretrained, save_pretrained

if TYPE_CHECKING:
    from strongroom.huggingface.trainer import Trainer

__all__ = ["Trainer", "from_pretrained", "save_pretrained"]


def __getattr__(name: str) -> Any:
    if name == "Trainer":
        return importlib.import_module(f"{__name__}.trainer").Trainer
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
