"""Training data and checkpoints from Strongroom, and more slowly from other S3 stores.

strongroom.Client       reads many objects in one request
strongroom.Objects      samples that are objects
strongroom.Shards       samples that are members of tar shards
strongroom.torch        data sets for PyTorch
strongroom.checkpoint   checkpoints of torch.distributed.checkpoint
strongroom.filesystem   strongroom:// for fsspec
"""

from strongroom.batch import Item, Missing
from strongroom.client import Client, models
from strongroom.errors import (
    ChangedDataError,
    DamagedCheckpointError,
    MissingItemError,
    StaleIndexError,
    UnavailableError,
)
from strongroom.samples import Object, Objects, Samples, Shards

__all__ = [
    "ChangedDataError",
    "Client",
    "DamagedCheckpointError",
    "Item",
    "Missing",
    "MissingItemError",
    "Object",
    "Objects",
    "Samples",
    "Shards",
    "StaleIndexError",
    "UnavailableError",
    "models",
]
