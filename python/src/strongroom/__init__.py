"""Training data and checkpoints from Strongroom, and more slowly from other S3 stores.

strongroom.Client       reads many objects in one request
strongroom.Objects      samples that are objects
strongroom.Shards       samples that are members of tar shards
strongroom.Tokens       samples that are windows of token files
strongroom.Lines        samples that are lines of JSON
strongroom.Rows         samples that are rows of Parquet or Arrow
strongroom.MDS          samples of MosaicML's shards
strongroom.Mixture      samples of several data sets, by weight
strongroom.note_input   adds a version to the inputs that checkpoints and models name
strongroom.torch        data sets for PyTorch
strongroom.checkpoint   checkpoints of torch.distributed.checkpoint
strongroom.huggingface  Hugging Face's Trainer and models, saved to the store
strongroom.filesystem   strongroom:// for fsspec

From its import on, the process refuses to make a local folder whose name is an address.
"""

from strongroom import local_folders as _local_folders
from strongroom.batch import Item, Missing
from strongroom.buffers import Buffers
from strongroom.client import Client, models
from strongroom.earlier import pickles as _pickles  # noqa: F401 - lets earlier pickles load
from strongroom.errors import (
    ChangedDataError,
    DamagedCheckpointError,
    ErasedError,
    MissingItemError,
    StaleIndexError,
    UnavailableError,
)
from strongroom.inputs import mounts as _mounts
from strongroom.inputs.told import note_input
from strongroom.lines import Lines
from strongroom.mds import MDS
from strongroom.mixture import Mixture
from strongroom.rows import Rows
from strongroom.samples import Object, Objects
from strongroom.shards import Shards
from strongroom.source import Samples
from strongroom.tokens import Tokens

__all__ = [
    "Buffers",
    "ChangedDataError",
    "Client",
    "DamagedCheckpointError",
    "ErasedError",
    "Item",
    "Lines",
    "MDS",
    "Missing",
    "MissingItemError",
    "Mixture",
    "Object",
    "Objects",
    "Rows",
    "Samples",
    "Shards",
    "StaleIndexError",
    "Tokens",
    "UnavailableError",
    "models",
    "note_input",
]

_local_folders.refuse_addresses()
_mounts.watch()
