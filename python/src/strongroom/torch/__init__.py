"""Data sets for PyTorch that read a whole batch in one request.

MapDataset          for an ordinary `DataLoader`, whose sampler chooses the samples
StreamingDataset    shuffles, divides the samples among ranks, and resumes at the exact sample
DataLoader          PyTorch's for a StreamingDataset; knows where the run is

What decides is outside this package and needs no PyTorch: `order`, `share`, `ranks` and `cursor`.
The modules `with_*` fit the loader to Lightning, Accelerate and Hugging Face's Trainer.
"""

from strongroom.torch.loader import DataLoader
from strongroom.torch.map_dataset import MapDataset
from strongroom.torch.reading import READ_AHEAD
from strongroom.torch.streaming import StreamingDataset

__all__ = ["READ_AHEAD", "DataLoader", "MapDataset", "StreamingDataset"]
