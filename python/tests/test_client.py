"""The client against a store that has the batch call, and against one that has not."""

from __future__ import annotations

import os
import pickle
import socket
import time
from datetime import datetime, timezone

import pytest
from botocore.exceptions import ClientError
from fake import Handler, Store

from strongroom import (
    Client,
    Item,
    Missing,
    MissingItemError,
    StaleIndexError,
    UnavailableError,
    client,
)

REFUSALS = [
    (400, "InvalidRequest"),
    (403, "AccessDenied"),
    (404, "NoSuchKey"),
    (405, "MethodNotAllowed"),
    (411, "MissingContentLength"),
    (412, "PreconditionFailed"),
    (501, "NotImplemented"),
]


@pytest.fixture(params=["batches", "single"])
def either(request: pytest.FixtureRequest, store: Store) -> Store:
    """Whether the store knows the batch call must not matter."""
    if request.param == "single":
        store.no_batches = (405, "MethodNotAllowed")
    return store


def fill(store: Store, number: int) -> tuple[list[str], list[bytes]]:
    keys = [f"train/{each:03}" for each in range(number)]
    bodies = [key.encode() * 100 for key in keys]
    for key, body in zip(keys, bodies, strict=True):
        store.put("corpus", key, body)
    return keys, bodies


def test_items_come_in_their_order(either: Store) -> None:
    keys, bodies = fill(either, 100)
    either.put("other", "ä b", b"another")
    found = Client().get(
        "corpus",
        [*reversed(keys), keys[3], Item(keys[1], (6, 5)), Item("ä b", bucket="other")],
    )
    assert found == [*reversed(bodies), bodies[3], bodies[1][6:11], b"another"]
    assert Client().get("corpus", []) == []


@pytest.mark.parametrize("address", [None, ""])
def test_nothing_goes_to_aws_by_default(
    store: Store, monkeypatch: pytest.MonkeyPatch, address: str | None
) -> None:
    monkeypatch.delenv("AWS_ENDPOINT_URL")
    if address is not None:
        monkeypatch.setenv("AWS_ENDPOINT_URL", address)
    with pytest.raises(ValueError, match="AWS_ENDPOINT_URL"):
        _ = Client(region_name="eu-central-1").s3
    assert Client(endpoint_url=store.url).s3.meta.endpoint_url == store.url


def test_a_batch_is_one_request(store: Store, s3: Client) -> None:
    keys, _ = fill(store, 100)
    s3.get("corpus", keys)
    s3.get("corpus", keys)
    assert store.items == [100, 100]
    assert not store.requests["GET"]


def test_long_lists_are_several_requests(
    store: Store, s3: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "MOST_ITEMS", 40)
    keys, bodies = fill(store, 100)
    assert list(s3.stream("corpus", iter(keys))) == bodies
    assert store.items == [40, 40, 20]


def test_a_missing_item_is_named(either: Store) -> None:
    keys, bodies = fill(either, 3)
    s3 = Client()
    found = s3.stream("corpus", [keys[0], "lost", keys[1]])
    assert next(found) == bodies[0]
    with pytest.raises(
        MissingItemError, match="s3://corpus/lost cannot be read: NoSuchKey"
    ) as error:
        next(found)
    assert (error.value.bucket, error.value.key) == ("corpus", "lost")
    with pytest.raises(MissingItemError, match="s3://other/key"):
        s3.get("corpus", [Item("key", bucket="other")])
    with pytest.raises(MissingItemError, match="s3://nowhere/key"):
        s3.get("nowhere", ["key"])


def test_missing_items_can_be_marked(either: Store) -> None:
    keys, bodies = fill(either, 2)
    asked: list[str | Item] = [keys[0], "lost", Item(keys[1], (10**6, 1)), keys[1]]
    assert Client().get("corpus", asked, missing="mark") == [
        bodies[0],
        Missing(404, "NoSuchKey"),
        Missing(416, "InvalidRange"),
        bodies[1],
    ]


def test_a_broken_answer_is_resumed(store: Store, s3: Client) -> None:
    """Only what has not arrived is asked for again."""
    keys, bodies = fill(store, 1000)
    # Inside a header, inside a body, and in the first item.
    store.breaks = [600_100, 550_700, 700]
    assert s3.get("corpus", keys) == bodies
    first, second, third, *rest = store.items
    assert first == 1000 > second > third == sum(rest)
    assert rest[:3] == [1, 8, 64]


def test_an_outage_is_waited_for(either: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    keys, bodies = fill(either, 40)
    s3 = Client(patience=30)
    found = s3.stream("corpus", keys)
    assert next(found) == bodies[0]
    either.away_until = time.monotonic() + 1
    assert [*found, *s3.get("corpus", keys)] == [*bodies[1:], *bodies]
    either.away_until = time.monotonic() + 1
    assert len(list(s3.keys("corpus"))) == 40


def test_a_wrong_address_is_an_error_at_once(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    """Method: a port of ours that nobody serves."""
    monkeypatch.setattr(client, "_reached", set())
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    with socket.create_server(("127.0.0.1", 0)) as ours:
        url = f"http://127.0.0.1:{ours.getsockname()[1]}"
    begin = time.monotonic()
    with pytest.raises(UnavailableError, match=f"s3://corpus/a: .* endpoint URL: .{url}"):
        Client(endpoint_url=url).get("corpus", ["a"])
    assert time.monotonic() - begin < 10


def test_an_item_that_breaks_every_answer_is_named(
    either: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    keys, bodies = fill(either, 10)
    either.damaged.add(f"corpus/{keys[4]}")
    s3 = Client(patience=0.1)
    found = s3.stream("corpus", keys)
    assert [next(found) for _ in range(4)] == bodies[:4]
    with pytest.raises(UnavailableError, match=f"s3://corpus/{keys[4]}: .*InternalError"):
        next(found)


def test_an_answer_that_always_breaks_is_an_error(store: Store) -> None:
    keys, _ = fill(store, 10)
    s3 = Client(patience=0.1)
    s3.get("corpus", keys)
    store.breaks = [100] * 100
    with pytest.raises(UnavailableError, match=f"s3://corpus/{keys[0]}: "):
        s3.get("corpus", keys)
    assert store.items[-1] == 1


@pytest.mark.parametrize(("status", "code"), REFUSALS)
def test_other_stores_are_found_out_once(store: Store, s3: Client, status: int, code: str) -> None:
    store.no_batches = (status, code)
    keys, bodies = fill(store, 5)
    for _ in range(3):
        assert s3.get("corpus", keys) == bodies
    assert Client().get("corpus", keys) == bodies
    assert store.requests == {"batch": 2, "GET": 20}


def test_an_upgraded_store_is_noticed(
    store: Store, s3: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "ASKED_AGAIN", 0)
    keys, bodies = fill(store, 5)
    store.no_batches = (405, "MethodNotAllowed")
    assert s3.get("corpus", keys) == bodies
    store.no_batches = None
    assert s3.get("corpus", keys) == bodies
    assert store.items == [5]


def test_a_refusal_does_not_hide_the_batch_call(store: Store, s3: Client) -> None:
    """A wrong item, for example, must not make a client slow for the rest of its life."""
    keys, bodies = fill(store, 5)
    with pytest.raises(ClientError, match="InvalidRequest"):
        s3.get("corpus", [keys[0], ""])
    assert s3.get("nowhere", keys[:1], missing="mark") == [Missing(404, "NoSuchBucket")]
    assert s3.get("corpus", keys) == bodies
    assert not store.requests["GET"]


def test_wrong_credentials_are_an_error(store: Store, s3: Client) -> None:
    fill(store, 1)
    s3.get("corpus", ["train/000"])
    store.no_batches = (403, "InvalidAccessKeyId")
    with pytest.raises(ClientError, match="InvalidAccessKeyId"):
        s3.get("corpus", ["train/000"])


def test_forked_and_pickled_clients_open_their_own_connections(store: Store, s3: Client) -> None:
    keys, bodies = fill(store, 50)
    assert s3.get("corpus", keys) == bodies
    assert pickle.loads(pickle.dumps(s3)).get("corpus", keys) == bodies
    child = os.fork()
    if not child:
        os._exit(s3.get("corpus", keys) != bodies)
    assert s3.get("corpus", keys) == bodies
    assert os.waitpid(child, 0)[1] == 0


def test_a_single_string_is_no_list(s3: Client) -> None:
    with pytest.raises(TypeError):
        s3.get("corpus", "train/1.jpg")


def test_listings_have_all_pages(store: Store, s3: Client) -> None:
    keys, bodies = fill(store, 10)
    store.put("corpus", "other", b"")
    assert list(s3.keys("corpus", "train/")) == keys
    assert [found["Size"] for found in s3.listing("corpus", "train/")] == list(map(len, bodies))
    times = {found["LastModified"] for found in s3.listing("corpus")}
    assert times == {datetime(2026, 1, 2, 3, 4, 5, 678_000, timezone.utc)}
    read = s3.call("get_object", Bucket="corpus", Key=keys[0])
    assert read["LastModified"] == datetime(2026, 1, 2, 3, 4, 5, tzinfo=timezone.utc)


@pytest.mark.parametrize(
    ("job", "own_id", "expected"),
    [(None, "", "app/tune-7b"), (None, "own", "app/own"), ("given", "own", "app/given")],
)
def test_requests_name_their_job(
    store: Store, monkeypatch: pytest.MonkeyPatch, job: str | None, own_id: str, expected: str
) -> None:
    monkeypatch.setenv("SLURM_JOB_NAME", "tune 7b")
    monkeypatch.setenv("AWS_SDK_UA_APP_ID", own_id)
    store.put("corpus", "a", b"1")
    reader, agents = Client(job=job), []
    reader.s3.meta.events.register(
        "before-send", lambda request, **_: agents.append(request.headers["User-Agent"].decode())
    )
    assert reader.get("corpus", ["a"]) == [b"1"]
    assert expected in agents[0].split()


def test_an_item_with_another_etag_is_missing(either: Store) -> None:
    [key], [body] = fill(either, 1)
    items = [Item(key, etag=either.tag(f"corpus/{key}")), Item(key, etag="0")]
    found = Client().get("corpus", items, missing="mark")
    assert found == [body, Missing(412, "PreconditionFailed")]


def test_a_stale_index_is_no_missing_item(
    store: Store, s3: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Handler, "_find", lambda *_: (409, "StaleIndex"))
    items = [Item("0007.tar", member="42.jpg")]
    with pytest.raises(StaleIndexError, match="s3://corpus/0007.tar, member 42.jpg.*Write it"):
        s3.get("corpus", items)
    with pytest.raises(StaleIndexError, match="s3://corpus/0007.tar"):
        s3.get("corpus", items, missing="mark")


def test_the_default_client_is_shared_until_the_environment_changes(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    keys, bodies = fill(store, 3)
    shared = client.default_client()
    assert shared.get("corpus", keys) == bodies
    assert client.default_client() is shared is pickle.loads(pickle.dumps(shared))
    child = os.fork()
    if not child:
        os._exit(client.default_client().get("corpus", keys) != bodies)
    assert os.waitpid(child, 0)[1] == 0
    for name in ("AWS_SECRET_ACCESS_KEY", "AWS_CA_BUNDLE", "SLURM_JOB_NAME", "no_proxy"):
        with monkeypatch.context() as changed:
            changed.setenv(name, "other")
            assert client.default_client() is not shared
    assert client.default_client() is shared


def test_a_default_client_that_opened_another_store_is_not_handed_out(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "of-this-test")
    early = client.default_client()
    with monkeypatch.context() as changed:
        changed.setenv("AWS_ENDPOINT_URL", f"{store.url}/other")
        _ = early.s3
    assert client.default_client().s3.meta.endpoint_url == store.url
