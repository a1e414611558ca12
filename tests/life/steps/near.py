"""The Python package reads one large object by hints that are right, stale or wrong.

The object is outside the model: the package must return what a GET returns. A site has one gateway,
so the reader has it under two addresses.
"""

import contextlib
import functools
import random
import socket
import sys
import threading
from pathlib import Path
from typing import Any
from unittest import mock

from ..findings import Promise
from ..ground import PROBES
from ..life import Life
from ..s3 import keys_of
from ..site import Site
from .table import Refused, each, step

KEY, MIB = "near", 1 << 20
PACKAGE = str(Path(__file__).parents[3] / "python/src")


@step("near", 8, lambda life: list(life.working()))
def put_large(life: Life, name: str) -> None:
    """It replaces the object, so the hints that the reader keeps are stale."""
    chance = random.Random(life.moment)
    body = chance.randbytes(chance.choice([5 * MIB, chance.randrange(2 * MIB, 7 * MIB)]))
    if (
        not life.sites[name]
        .s3("steward0")
        .call("put_object", 0, Bucket=PROBES, Key=KEY, Body=body)
        .ok
    ):
        raise Refused


@step("near", 20, lambda life: each(life.working(), ["kept", "wrong"]))
def read_near(life: Life, name: str, hints: str) -> None:
    site, chance = life.sites[name], random.Random(life.moment)
    get = functools.partial(site.s3("steward0").call, "get_object", 0, Bucket=PROBES, Key=KEY)
    if not (whole := get()).ok:
        raise Refused
    body, package = whole.fields["Body"], _package()
    spans = [(chance.randrange(len(body)), chance.randrange(1, 3 * MIB)) for _ in range(5)]
    items = [package.Item(KEY), *(package.Item(KEY, span) for span in spans)]
    address, keys = site.address("node1"), keys_of(f"{name}-steward0")
    secrets = {"AWS_ACCESS_KEY_ID": keys.id, "AWS_SECRET_ACCESS_KEY": keys.secret}
    with contextlib.ExitStack() as stack:
        stack.enter_context(mock.patch.dict("os.environ", secrets))
        client = _kept_client(site, address, keys.id)
        if hints == "wrong":
            client = _client(site, address)
            stack.enter_context(_wrong_hints(package, client, chance))
        try:
            client.call("head_bucket", Bucket=PROBES)
            found = client.get(PROBES, items)
        except Exception as error:
            if life.halls[name].troubles or not get().ok:
                raise Refused from error
            return life.report(Promise.KEPT, "a near read reads what a GET reads", repr(error))
    if found != [body, *(body[first : first + length] for first, length in spans)]:
        life.report(Promise.KEPT, "a near read returns no wrong bytes", f"{hints} hints, {spans}")


def _package() -> Any:
    if PACKAGE not in sys.path:
        sys.path.append(PACKAGE)
    import strongroom

    return strongroom


def _client(site: Site, address: str) -> Any:
    urls = [site.url, f"https://{address}:{_relay(address)}"]
    return _package().Client(endpoint_url=urls, verify=site.ca, region_name="us-east-1", patience=5)


@functools.cache
def _kept_client(site: Site, address: str, _key_id: str) -> Any:
    return _client(site, address)


def _wrong_hints(package: Any, client: Any, chance: random.Random) -> Any:
    """Spans end anywhere, and some sizes are not the object's."""
    window = package.near.reads.Window

    def wrong(now: float, told: Any = None) -> Any:
        if told:
            near = package.gateways.routing.balancer_of(client.s3)
            told["gateways"] = [near.near_ids(), [], ["0"]]
            told["spans"] = [[chance.randrange(MIB), chance.randrange(3)] for _ in range(20)]
            told["size"] += chance.choice([0, 0, 0, -70_000, 70_000])
        return window(now, told)

    return mock.patch.object(package.near.reads, "Window", wrong)


@functools.cache
def _relay(address: str) -> int:
    """A second port that leads to the gateway."""
    listener = socket.create_server((address, 0))

    def copy(source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                target.sendall(data)
        for either in (source, target):
            with contextlib.suppress(OSError):
                either.shutdown(socket.SHUT_RDWR)

    def accept() -> None:
        while True:
            near, _ = listener.accept()
            try:
                far = socket.create_connection((address, 9443))
            except OSError:
                near.close()
                continue
            for pair in ((near, far), (far, near)):
                threading.Thread(target=copy, args=pair, daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return listener.getsockname()[1]
