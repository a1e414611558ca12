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
from inputs import forget_inputs
from relays import NAME, Relay, relays_to

from strongroom import Client, client, outage, shared_memory
from strongroom.checkpoint import lineage
from strongroom.gateways import balancer, connections, gateway

# `datasets` would report every use to the servers of Hugging Face.
os.environ["HF_UPDATE_DOWNLOAD_COUNTS"] = "0"
os.environ["HF_HUB_DISABLE_TELEMETRY"] = "1"
# It would overrule the address of each test's store.
os.environ.pop("STRONGROOM_ENDPOINTS", None)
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
    monkeypatch.setattr(shared_memory, "_by_name", {})
    monkeypatch.setattr(lineage, "_process", lineage.Process())
    forget_inputs()
    monkeypatch.setattr(outage, "LONGEST_PAUSE", 0.01)
    monkeypatch.setattr(outage, "FIRST_PAUSE", 0.01)
    with serve() as store:
        monkeypatch.setenv("AWS_ENDPOINT_URL", store.url)
        yield store


@pytest.fixture
def s3(store: Store) -> Client:
    return Client()


@pytest.fixture
def quick_probes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(balancer, "TICK", 0.01)
    monkeypatch.setattr(balancer, "QUIET", 0.1)
    monkeypatch.setattr(connections, "PROBE_TIMEOUT", 0.4)
    monkeypatch.setattr(gateway, "FIRST_PAUSE", 0.05)
    monkeypatch.setattr(gateway, "LONGEST_PAUSE", 0.05)


@pytest.fixture
def gateways(store: Store, monkeypatch: pytest.MonkeyPatch) -> Iterator[list[Relay]]:
    """Three addresses of the store's name. The store has the object `corpus/a`."""
    store.put("corpus", "a", b"1")
    with relays_to(store.url, monkeypatch) as relays:
        monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://{NAME}:{relays[0].port}")
        yield relays


@pytest.fixture(params=["http", "https"])
def bucket(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """A new bucket of the cluster, which serves S3 in both ways."""
    variable = {"http": "STRONGROOM_S3", "https": "STRONGROOM_S3_TLS"}[request.param]
    monkeypatch.setenv("AWS_ENDPOINT_URL", os.environ[variable])
    name = f"package-{os.getpid()}-{next(_numbers)}"
    Client().s3.create_bucket(Bucket=name)
    return name
