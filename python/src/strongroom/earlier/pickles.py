"""A pickle names a class or function by its module of that time. These have moved since.

It also has the attributes of that time. Those of release 0.2 are converted.
"""

import sys
from typing import Any

from strongroom import shard_index
from strongroom.earlier import patterns, shard_listing, split_files
from strongroom.index import patterns as index_patterns
from strongroom.reads import Origin
from strongroom.samples import Objects
from strongroom.shards import Shards


def _set_objects(objects: Objects, state: dict[str, Any]) -> None:
    vars(objects).update(state)
    if "_origin" not in state:
        objects._origin, objects._index = Origin(objects.bucket, objects.client), None


def _set_shards(shards: Shards, state: dict[str, Any]) -> None:
    vars(shards).update(state)
    if "_shards" not in state:
        # `Shards` then had the attributes of `ListedShards`.
        listed = object.__new__(shard_listing.ListedShards)
        vars(listed).update(state, _origin=Origin(shards.bucket, shards.client))
        shards._shards, shards._identity = listed, listed.index.identity()


sys.modules["strongroom.shard_listing"] = shard_listing
sys.modules["strongroom.split_files"] = split_files
vars(shard_index)["ShardIndex"] = shard_listing.ShardIndex
vars(index_patterns)["EarlierNames"] = patterns.EarlierNames
Objects.__setstate__ = _set_objects  # type: ignore[attr-defined]
Shards.__setstate__ = _set_shards  # type: ignore[attr-defined]
