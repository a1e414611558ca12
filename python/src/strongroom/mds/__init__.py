"""Samples in MDS, the format of MosaicML Streaming.

    shard       samples n ‖ n + 1 offsets ‖ settings as JSON ‖ samples
    sample      the length of each column without a fixed one ‖ the values
    index.json  for each shard: its files, samples, columns and compression

Numbers are little-endian uint32. A compressed shard is all of that, compressed as one piece.
"""

from strongroom.mds.kind import MdsKind
from strongroom.mds.source import MDS

__all__ = ["MDS", "MdsKind"]
