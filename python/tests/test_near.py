"""Each byte is read from its near gateway, and no hint changes what is read.

Method: three fake gateways of one store. Gateway N is near every third piece of each object.
"""

from __future__ import annotations

import hashlib
import json
import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from http.server import ThreadingHTTPServer
from typing import Any

import pytest
from fake import Handler, Store, to_tar

from strongroom import Buffers, Client, Item, Missing
from strongroom.gateways import balancer, nearness
from strongroom.near import hints, plan, reads

PIECE = 100_000
WINDOW = 10 * PIECE
IDS = ["a1", "b2", "c3"]
SIZES = {"large": 25 * PIECE + 7, "other": 11 * PIECE, "small": 999}


class Hall:
    def __init__(self, store: Store) -> None:
        self.store = store
        self.ids: list[Callable[[], str | None]] = [(lambda it=it: it) for it in IDS]  # type: ignore[misc]
        self.sent: Counter[str] = Counter()
        """Bytes, by "near" and "far"."""
        self.requests: Counter[tuple[int, str]] = Counter()
        self.lines = 0
        self.change_hint: Callable[[dict[str, Any]], object] = lambda hint: None
        self.before_batch: Callable[[int], object] = lambda gateway: None

    def pin(self, path: str) -> str:
        return hashlib.md5(self.store.objects[path]).hexdigest()

    def count(self, call: str) -> int:
        return sum(count for (_, name), count in self.requests.items() if name == call)


class Gateway(Handler):
    hall: Hall
    number: int

    def end_headers(self) -> None:
        if told := self.hall.ids[self.number]():
            self.send_header(nearness.HEADER, told)
        super().end_headers()

    def do_POST(self) -> None:
        bucket, query = self._request()
        items = [json.loads(line) for line in self.body.decode().splitlines()]
        call = "near" if "near" in query else "batch"
        self.hall.requests[self.number, call] += 1
        if call == "near":
            self._answer(200, json.dumps([self._hint(bucket, item) for item in items]).encode())
        elif self.hall.before_batch(self.number) == "refuse":
            self._refuse(400, "InvalidRequest")
        else:
            self.hall.lines += len(items)
            self._stream(to_tar([("item", self._read(bucket, item)) for item in items]), None)

    def _hint(self, bucket: str, item: dict[str, Any]) -> dict[str, Any]:
        path = f"{bucket}/{item['key']}"
        if path not in self.store.objects:
            return {"seconds": 20, "size": 0, "pin": "", "spans": [], "gateways": []}
        size, begins = len(self.store.objects[path]), item["range"][0] // WINDOW * WINDOW
        starts = range(begins, min(begins + WINDOW, size), PIECE)
        spans = [[min(PIECE, size - at), at // PIECE % 3] for at in starts]
        hint = {"seconds": 300, "size": size, "pin": self.hall.pin(path), "spans": spans}
        hint["gateways"] = [[each] for each in IDS]
        self.hall.change_hint(hint)
        return hint

    def _read(self, bucket: str, item: dict[str, Any]) -> bytes | tuple[int, str]:
        path = f"{bucket}/{item['key']}"
        if path not in self.store.objects:
            return 404, "NoSuchKey"
        if item.get("pin", self.hall.pin(path)) != self.hall.pin(path):
            return 412, "PreconditionFailed"
        pieces = []
        for first, length in item.get("ranges") or [item.get("range", (0, 1 << 40))]:
            found = self._find(path, f"bytes={first}-{first + length - 1}", item.get("etag"))
            if isinstance(found, tuple):
                return found
            pieces.append(found)
            end = first + len(found)
            for at in range(first // PIECE * PIECE, end, PIECE):
                way = "near" if at // PIECE % 3 == self.number else "far"
                self.hall.sent[way] += min(at + PIECE, end) - max(at, first)
        return b"".join(pieces)


@pytest.fixture
def hall(store: Store, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hall]:
    for module in (hints, plan, reads):
        monkeypatch.setattr(module, "WINDOW", WINDOW)
    monkeypatch.setattr(balancer, "_balancers", {})
    monkeypatch.setattr(balancer, "MET_WITHIN", 10)
    # The machine's load must make no gateway slow.
    monkeypatch.setattr(nearness, "SLACK", 60)
    for key, size in SIZES.items():
        store.put("corpus", key, random.Random(size).randbytes(size))
    hall, urls = Hall(store), []
    with ExitStack() as stack:
        for number in range(3):
            bound = type("Bound", (Gateway,), {"store": store, "hall": hall, "number": number})
            server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), bound))
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
            stack.callback(server.shutdown)
            urls.append(f"http://127.0.0.1:{server.server_address[1]}")
        monkeypatch.setenv("STRONGROOM_ENDPOINTS", ",".join(urls))
        yield hall


def client_that_has_listed() -> Client:
    client = Client()
    next(client.keys("corpus"))
    return client


def expected(hall: Hall, item: Item) -> bytes | Missing:
    body = hall.store.objects.get(f"corpus/{item.key}")
    first, length = item.range or (0, 1 << 40)
    if body is None:
        return Missing(404, "NoSuchKey")
    return body[first : first + length] if first < len(body) else Missing(416, "InvalidRange")


def some_items(chance: random.Random) -> list[Item]:
    def item() -> Item:
        span = (chance.randrange(26 * PIECE), chance.choice([9, 5000, PIECE, 15 * PIECE, 1 << 50]))
        return Item(chance.choice([*SIZES, "large", "none"]), chance.choice([None, span, span]))

    return [Item("large"), *(item() for _ in range(12))]


@pytest.mark.parametrize("into", [None, Buffers()])
def test_every_byte_comes_from_its_gateway(hall: Hall, into: Buffers | None) -> None:
    client = client_that_has_listed()
    items = [Item("large"), Item("other"), Item("large", (12 * PIECE + 5, 9 * PIECE))]
    for _ in range(2):
        assert client.get("corpus", items, into=into) == [expected(hall, it) for it in items]
    assert hall.sent["far"] == 0
    assert (hall.count("near"), hall.count("batch")) == (2, 6)
    # A line for each gateway that has bytes of an item in a window.
    assert hall.lines == 2 * (9 + 4 + 5)


def test_shuffled_members_share_their_hints(hall: Hall) -> None:
    client, chance = client_that_has_listed(), random.Random(1)
    for _ in range(5):
        items = [
            Item("large", (chance.randrange(11 * PIECE, 24 * PIECE), 30_000)) for _ in range(60)
        ]
        assert client.get("corpus", items) == [expected(hall, it) for it in items]
    assert (hall.sent["far"], hall.count("near"), hall.count("batch")) == (0, 1, 15)
    client.get("corpus", ["large"])
    client.get("corpus", [*items, *(Item("large", (at * PIECE, 30_000)) for at in range(3))])
    assert hall.sent["far"] == 0


WRONG: dict[str, Callable[[dict[str, Any]], object]] = {
    "other gateways": lambda hint: hint["gateways"].reverse(),
    "unknown gateways": lambda hint: hint.update(gateways=[["ff"], [], ["a1", "ee"]]),
    "other lengths": lambda hint: hint.update(spans=[[70_001, 0], [0, 1], [123_457, 2]] * 9),
    "no such list": lambda hint: hint.update(spans=[[PIECE, 7]]),
    "a smaller size": lambda hint: hint.update(size=hint["size"] - PIECE // 2),
    "a larger size": lambda hint: hint.update(size=hint["size"] + PIECE // 2),
    "another pin": lambda hint: hint.update(pin="0"),
    "garbage": lambda hint: hint.update(spans="x"),
}


@pytest.mark.parametrize("wrong", WRONG)
def test_a_wrong_hint_changes_no_byte(hall: Hall, wrong: str) -> None:
    hall.change_hint = WRONG[wrong]
    client, chance = client_that_has_listed(), random.Random(2)
    for into in (None, Buffers(), None):
        items = [Item("large"), Item("other"), *some_items(chance)]
        found = client.get("corpus", items, missing="mark", into=into)
        assert found == [expected(hall, it) for it in items]
    assert hall.count("near")


def test_all_pieces_are_of_one_version(hall: Hall) -> None:
    client, old = client_that_has_listed(), hall.store.objects["corpus/large"]

    def replace_before_the_second(gateway: int) -> None:
        if gateway == 1:
            while not hall.sent["near"]:
                time.sleep(0.001)
            hall.store.put("corpus", "large", old[::-1])

    hall.before_batch = replace_before_the_second
    assert client.get("corpus", ["large"]) == [old[::-1]]
    hall.sent["far"] = 0
    assert (client.get("corpus", ["large"]), hall.sent["far"]) == ([old[::-1]], 0)


def test_a_gateway_that_fails_costs_only_speed(hall: Hall) -> None:
    client, items = client_that_has_listed(), some_items(random.Random(3))
    wanted = [expected(hall, it) for it in items]
    hall.store.breaks = [PIECE, 3 * PIECE, 10, PIECE]
    assert client.get("corpus", items, missing="mark") == wanted
    refusals = iter(["refuse"])
    hall.before_batch = lambda gateway: next(refusals, None)
    assert client.get("corpus", items, missing="mark") == wanted
    assert not hall.store.breaks


def test_items_of_unknown_size_do_not_pile_up(hall: Hall, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reads, "ROUND_BYTES", 2 * SIZES["other"])
    hall.change_hint = lambda hint: hint["size"] == SIZES["other"] and hint.update(size=0, spans=[])
    client = client_that_has_listed()
    admitted: list[None] = []
    client.get("corpus", ["large"])
    await_room = reads._Round._await_room
    monkeypatch.setattr(reads._Round, "_await_room", lambda *it: admitted.append(await_room(*it)))
    bodies = client.stream("corpus", ["large", *["other"] * 20])
    next(bodies)
    time.sleep(0.5)
    assert len(admitted) <= 2
    assert list(bodies) == [hall.store.objects["corpus/other"]] * 20
    assert len(admitted) == 20


def test_a_slow_gateway_is_left(hall: Hall) -> None:
    client = client_that_has_listed()
    client.get("corpus", ["large"])
    [own] = balancer._balancers.values()
    own.note_pace("b2", 1 << 20, 1000)
    hall.requests.clear()
    assert client.get("corpus", ["large"]) == [hall.store.objects["corpus/large"]]
    assert (hall.requests[1, "batch"], hall.count("batch")) == (0, 3)


def test_a_gateway_is_endured_if_others_are_no_faster_with_its_bytes(hall: Hall) -> None:
    client = client_that_has_listed()
    client.get("corpus", ["large"])
    [own] = balancer._balancers.values()
    own.note_pace("b2", 1 << 20, 1000)
    for seconds, expected in [(400, ["a1", "c3"]), (600, IDS)]:
        own.note_pace(None, 1 << 20, seconds)
        own.note_pace("b2", 1 << 20, 1000)
        assert sorted(own.near_ids()) == expected


def test_a_gateway_that_is_only_being_met_is_not_avoided(
    hall: Hall, monkeypatch: pytest.MonkeyPatch
) -> None:
    client, answered = client_that_has_listed(), threading.Event()
    [own] = balancer._balancers.values()
    probe = own._probe
    monkeypatch.setattr(own, "_probe", lambda target: answered.wait() and probe(target))
    monkeypatch.setattr(balancer, "MET_WITHIN", 0)
    hall.change_hint = lambda hint: hint.update(spans=[])
    for _ in range(6):
        client.get("corpus", ["other"])
    answered.set()
    assert all(hall.requests[gateway, "batch"] for gateway in range(3))


def test_small_objects_ask_for_hints_once(hall: Hall) -> None:
    client = client_that_has_listed()
    for _ in range(4):
        client.get("corpus", ["small"] * 30)
    assert (hall.count("near"), hall.count("batch")) == (1, 4)


@pytest.mark.parametrize("kind", ["without disks", "load balancers"])
def test_other_endpoints_get_no_questions(hall: Hall, kind: str) -> None:
    turns = iter(range(10**6))
    hall.ids = [lambda: None if kind == "without disks" else str(next(turns))] * 3
    client = Client()
    for _ in range(6):
        next(client.keys("corpus"))
    assert client.get("corpus", ["large"]) == [hall.store.objects["corpus/large"]]
    assert (hall.count("near"), hall.count("batch")) == (0, 1)


def test_a_long_first_call_finds_its_near_gateways(hall: Hall) -> None:
    assert set(Client().stream("corpus", ["other"] * 60)) == {hall.store.objects["corpus/other"]}
    assert 0 < hall.sent["far"] < SIZES["other"]
