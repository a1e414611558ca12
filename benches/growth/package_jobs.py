"""The calls of the Python package."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable
from typing import Any
from unittest import mock

from cluster import Cluster
from stock import DAILY

import strongroom
from strongroom import MDS, Lines, Mixture, Objects, Rows, Shards, Tokens

VERSION = "corpus--v45"


def package(c: Cluster, turn: int) -> None:
    with mock.patch.dict(os.environ, c.environment, clear=True):
        client = strongroom.Client()
        calls: dict[str, Callable[[], object]] = {
            "get": lambda: client.get(VERSION, DAILY),
            "stream": lambda: list(client.stream(VERSION, DAILY)),
            "keys": lambda: list(client.keys(VERSION, "daily/")),
            "listing": lambda: list(client.listing(VERSION, "daily/")),
            "call": lambda: client.call("head_object", Bucket=VERSION, Key=DAILY[0]),
        }
        for name, call in calls.items():
            with c.job(f"strongroom.Client.{name}"):
                call()
        with c.job("strongroom.note_input"):
            strongroom.note_input(VERSION, client=client)
        sources: dict[str, Callable[[], Any]] = {
            "Objects": lambda: Objects(VERSION, "daily/", client=client),
            "Shards": lambda: Shards(VERSION, "shards/", client=client),
            "Tokens": lambda: Tokens(VERSION, "tokens/", length=8, dtype="uint16", client=client),
            "Lines": lambda: Lines(VERSION, "lines/", client=client),
            "Rows": lambda: Rows(VERSION, "rows/", client=client),
            "MDS": lambda: MDS(VERSION, "mds/", client=client),
            "Mixture": lambda: Mixture(
                (it, len(it)) for it in (sources["Objects"](), sources["Lines"]())
            ),
        }
        for name, source in sources.items():
            # As a training run begins: it records the versions, and reads a batch.
            with c.job(f"strongroom.{name}"):
                samples = source()
                assert samples.versions
                samples.read(range(10))
    environment = {**c.environment, "PYTHONPATH": os.environ["PYTHONPATH"]}
    index = [sys.executable, "-Bm", "strongroom", "index", "s3://corpus/shards/"]
    with c.job("python -m strongroom index"):
        subprocess.run(index, env=environment, check=True, capture_output=True)


STORIES = [package]
