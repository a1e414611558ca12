"""Checkpoints of `torch.distributed.checkpoint` in an S3 store.

    s3://BUCKET/RUN/step-100/.metadata                 makes the checkpoint visible; written last
    s3://BUCKET/RUN/step-100/ATTEMPT/__RANK_N.distcp   its data
    s3://BUCKET/RUN/step-100/.srinputs                 the versions that the run has read

`ATTEMPT` is a random name that each rank draws for each save. So a save that fails or is repeated
never touches the data of a checkpoint that is already there.

    location        addresses, and the names of a checkpoint's files
    metadata_file   the bytes of `.metadata`
    retention       decides on the order of checkpoints, and on what may be deleted
    lineage         decides which checkpoints belong to the run that saves
    catalog         finds checkpoints in the store, and checks that they are whole
    commit          begins and publishes a save
    cleanup         deletes after a save
    ranges          reads and verifies stored ranges
    rank_values     stores and loads the small values that each rank has for itself
    copies          finds values that differ between ranks, of which PyTorch saves only one
    tensors         loads a large tensor with one copy
    archives        saves a large tensor without a copy
    streams, writer, reader   the interfaces of PyTorch

Only `rank_values` and the modules below it in this list import PyTorch.
"""

from __future__ import annotations

import importlib
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from strongroom.checkpoint.catalog import latest
from strongroom.checkpoint.location import DATA, METADATA, Location, locate
from strongroom.checkpoint.retention import Checkpoint
from strongroom.errors import DamagedCheckpointError

if TYPE_CHECKING:
    from strongroom.checkpoint.reader import Reader
    from strongroom.checkpoint.writer import Writer

__all__ = [
    "ABANDONED",
    "DATA",
    "METADATA",
    "REQUESTS",
    "REQUEST_BYTES",
    "REQUEST_ITEMS",
    "Checkpoint",
    "DamagedCheckpointError",
    "Location",
    "Reader",
    "Writer",
    "latest",
    "locate",
]

ABANDONED = timedelta(days=1)
"""Nobody is still saving data that is so much older than a complete checkpoint."""
REQUEST_BYTES = 32 << 20
"""A request for tensors ends at this size; larger tensors are read in several."""
REQUEST_ITEMS = 1000
REQUESTS = 4
"""That run at the same time. So many answers are in memory."""


def __getattr__(name: str) -> Any:
    """Imports PyTorch only for the classes that need it."""
    if name in ("Reader", "Writer"):
        return getattr(importlib.import_module(f"{__name__}.{name.lower()}"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
