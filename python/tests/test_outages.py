"""Who waits for a store that is away or crowded."""

from __future__ import annotations

import threading
from typing import Any

import pytest
from checkpoints import RUN, save
from fake import Store
from urllib3.connectionpool import HTTPConnectionPool

from strongroom import Client, UnavailableError, client, transport
from strongroom.checkpoint import latest
from strongroom.upload import Upload

LINE = 600
"""Seconds that an upload may wait at a gateway."""


@pytest.fixture(autouse=True)
def new_process(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "_reached", set())


def refuse(store: Store, requests: int) -> None:
    refusals = [(503, "SlowDown")] * requests
    store.intercept = lambda *_: refusals.pop() if refusals else None


def upload(s3: Client) -> None:
    file = Upload(s3, "corpus", "large")
    file.write(bytes(transport.LARGE_BODY))
    file.finish()


def test_a_new_client_waits_for_a_store_that_another_has_reached(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    store.put("corpus", "a", b"1")
    refuse(store, 1)
    with pytest.raises(UnavailableError):
        Client().get("corpus", ["a"])
    Client().get("corpus", ["a"])
    refuse(store, 3)
    assert Client().get("corpus", ["a"]) == [b"1"]


def test_latest_waits_for_a_store_that_has_never_answered(
    store: Store, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    save(store, Client(), "step-1")
    client._reached.clear()
    refuse(store, 3)
    assert latest(RUN) == f"{RUN}/step-1"
    assert caplog.text.count("Is its address right?") == 1


def test_only_large_uploads_outwait_the_line(
    store: Store, s3: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    outwaits, urlopen = [], HTTPConnectionPool.urlopen

    def note(pool: Any, *arguments: Any, **options: Any) -> Any:
        outwaits.append((pool.timeout.connect_timeout > LINE, pool.timeout.read_timeout > LINE))
        return urlopen(pool, *arguments, **options)

    monkeypatch.setattr(HTTPConnectionPool, "urlopen", note)
    upload(s3)
    s3.s3.put_object(Bucket="corpus", Key="small", Body=b"1")
    s3.get("corpus", ["large"])
    assert outwaits == [(True, True), (False, False), (False, False)]


def test_an_upload_that_is_sent_away_comes_again(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    refuse(store, 3)
    upload(Client())
    assert store.objects["corpus/large"] == bytes(transport.LARGE_BODY)


def test_botocore_does_not_repeat_an_upload_that_timed_out(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(transport, "UPLOAD_TIMEOUT", 0.05)
    ended = threading.Event()

    def hang(*_: str) -> None:
        ended.wait()

    store.intercept = hang
    try:
        with pytest.raises(UnavailableError, match="s3://corpus/large: no response within"):
            upload(Client(patience=0))
    finally:
        ended.set()
