"""Reads the indexes, loader states and pickles of earlier releases. Nothing here writes them."""

INDEX = "shards.jsonl"
