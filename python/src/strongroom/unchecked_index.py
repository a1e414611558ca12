"""Lines of an index that have no checksums, as earlier releases wrote them.

Those releases passed over links, sparse files of GNU tar and whatever followed the end of a tar.
They took other sparse files for samples of their own, and made several samples of one whose
members lay apart. To find that out beforehand, each process would have to read all shards. So a
line is used if its numbers look right, and each sample is read with its surroundings, which show
what was passed over.
"""

from __future__ import annotations

import io

from strongroom.shard_index import Shard, split_name
from strongroom.tar import BLOCK, Kind, members
from strongroom.tar_tree import plain_name

MOST_BETWEEN = 1 << 20
"""Bytes between two samples that are read with both."""
HEADER_BYTES = 4 * BLOCK
"""Of a neighbour: enough for the pax header of a sparse file."""


def is_usable(shard: Shard) -> bool:
    """Whether a line shows no sign of a fault. Otherwise its shard is read again."""
    if not shard.key or len(set(shard.key)) < len(shard.key):
        return False
    end = 0
    for begin, blocks in zip(shard.begin, shard.blocks, strict=True):
        if begin * BLOCK - end > MOST_BETWEEN:
            return False
        end = (begin + blocks) * BLOCK
    return BLOCK <= shard.size - end <= MOST_BETWEEN


def ranges(shard: Shard, sample: int) -> list[tuple[int, int]]:
    """Offset and length of the sample with all that lies between it and its neighbours, and then
    of the first headers of each neighbour.
    """
    begin = (shard.begin[sample - 1] + shard.blocks[sample - 1]) * BLOCK if sample else 0
    end = shard.size if _is_last(shard, sample) else shard.begin[sample + 1] * BLOCK
    neighbours = (each for each in (sample - 1, sample + 1) if 0 <= each < len(shard.key))
    return [(begin, end - begin)] + [
        (shard.begin[each] * BLOCK, min(HEADER_BYTES, shard.blocks[each] * BLOCK))
        for each in neighbours
    ]


def is_whole(shard: Shard, sample: int, bodies: list[bytes]) -> bool:
    """Whether the bytes of these `ranges` have ordinary files of one sample, and no others."""
    body, *neighbours = bodies
    try:
        found = list(members(io.BytesIO(body), len(body), has_end=_is_last(shard, sample)))
    except ValueError:
        return False
    keys = set()
    for member in found:
        key, extension = split_name(member.name)
        if extension and member.kind is not Kind.FOLDER:
            if member.kind is not Kind.FILE or member.sparse:
                return False
            keys.add(plain_name(key))
    return len(keys) == 1 and not any(b" GNU.sparse." in headers for headers in neighbours)


def _is_last(shard: Shard, sample: int) -> bool:
    return sample == len(shard.key) - 1
