"""Stores for tests, each with the settings that clients need: a fake one, and the cluster of `cargo
xtask`.
"""

from __future__ import annotations

import itertools
import os
from collections.abc import Iterator
from weakref import WeakValueDictionary

import pytest
from fake import Store, serve

from strongroom import Client, client, outage

# `datasets` would report every use to the servers of Hugging Face.
os.environ["HF_UPDATE_DOWNLOAD_COUNTS"] = "0"
os.environ["HF_HUB_DISABLE_TELEMETRY"] = "1"
_numbers = itertools.count()


@pytest.fixture
def store(monkeypatch: pytest.MonkeyPatch) -> Iterator[Store]:
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "test")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "test")
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_CONFIG_FILE", os.devnull)
    monkeypatch.delenv("AWS_PROFILE", raising=False)
    # Another store may have had the same port.
    monkeypatch.setattr(client, "_without_batches", {})
    monkeypatch.setattr(client, "_reached", set())
    monkeypatch.setattr(client, "_defaults", WeakValueDictionary())
    monkeypatch.setattr(outage, "LONGEST_PAUSE", 0.01)
    monkeypatch.setattr(outage, "FIRST_PAUSE", 0.01)
    with serve() as store:
        monkeypatch.setenv("AWS_ENDPOINT_URL", store.url)
        yield store


@pytest.fixture
def s3(store: Store) -> Client:
    return Client()


@pytest.fixture(params=["http", "https"])
def bucket(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """A new bucket of the cluster, which serves S3 in both ways."""
    variable = {"http": "STRONGROOM_S3", "https": "STRONGROOM_S3_TLS"}[request.param]
    monkeypatch.setenv("AWS_ENDPOINT_URL", os.environ[variable])
    name = f"package-{os.getpid()}-{next(_numbers)}"
    Client().s3.create_bucket(Bucket=name)
    return name
