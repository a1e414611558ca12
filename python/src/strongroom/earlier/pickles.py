"""A pickle names a class or function by its module of that time. These have moved since."""

import sys

from strongroom import shard_index
from strongroom.earlier import patterns, shard_listing, split_files
from strongroom.index import patterns as index_patterns

sys.modules["strongroom.shard_listing"] = shard_listing
sys.modules["strongroom.split_files"] = split_files
vars(shard_index)["ShardIndex"] = shard_listing.ShardIndex
vars(index_patterns)["EarlierNames"] = patterns.EarlierNames
