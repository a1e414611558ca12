"""A client uses every gateway, and leaves one that hangs or drains. Method: `relays`."""

from __future__ import annotations

import os
import random
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError, ReadTimeoutError, SSLError
from fake import Handler, Store
from recorded import WEB, configure
from relays import NAME, Relay, relays_to, shares, until, within

from strongroom import Client, upload
from strongroom.gateways import balancer, connections
from strongroom.gateways.endpoints import Target
from strongroom.gateways.gateway import Health

quick = pytest.mark.usefixtures("quick_probes")
LONG = 10
"""Far more seconds than quick probes need, and far fewer than botocore's timeouts."""


def reader(client: Client) -> Callable[[], None]:
    def read() -> None:
        assert client.get("corpus", ["a"]) == [b"1"]

    return read


def test_requests_go_to_all_addresses_of_a_name(gateways: list[Relay]) -> None:
    assert shares(gateways, reader(Client()), 30) == [10, 10, 10]
    assert {host for each in gateways for host in each.requests} == {f"{NAME}:{gateways[0].port}"}
    assert not any(each.probes for each in gateways)


@pytest.mark.parametrize("way", ["list", "commas", "variable"])
def test_requests_go_to_all_endpoints(
    bucket: str, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    """The cluster checks that each request is signed for its own host."""
    with relays_to(os.environ["STRONGROOM_S3"], monkeypatch) as relays:
        hosts = [f"{each.address}:{each.port}" for each in relays]
        urls = [f"http://{host}" for host in hosts]
        monkeypatch.setenv("STRONGROOM_ENDPOINTS", ",".join(urls if way == "variable" else []))
        s3 = Client(endpoint_url={"list": urls, "commas": ", ".join(urls)}.get(way)).s3
        shares(relays, partial(s3.head_bucket, Bucket=bucket))
        assert [each.requests for each in relays] == [[host] * 2 for host in hosts]


def test_a_real_gateway_answers_a_probe_as_ready(bucket: str) -> None:
    prober = connections.Prober(os.environ["AWS_CA_BUNDLE"], (None, None), None, ())
    assert prober.probe(Target(os.environ["AWS_ENDPOINT_URL"])) == (Health.READY, None)


def test_a_bucket_in_the_host_is_spread(
    gateways: list[Relay], store: Store, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (tmp_path / "config").write_text("[default]\ns3 =\n  addressing_style = virtual\n")
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    # The fake store reads only the path.
    head = partial(Client().s3.head_object, Bucket="other", Key="corpus/a")
    assert shares(gateways, head) == [2, 2, 2]
    assert gateways[1].requests[0] == f"other.{NAME}:{gateways[0].port}"


def test_an_open_response_counts_as_load(gateways: list[Relay]) -> None:
    client = Client()
    body = client.s3.get_object(Bucket="corpus", Key="a")["Body"]
    others = [0 if each.requests else 3 for each in gateways]
    assert shares(gateways, reader(client)) == others
    body.close()
    assert shares(gateways, reader(client)) == [2, 2, 2]


def test_a_hung_gateway_is_left_within_five_seconds(gateways: list[Relay]) -> None:
    """The one test with the real times."""
    read = reader(Client())
    shares(gateways, read)
    gateways[0].hang()
    with within(5):
        assert shares(gateways, read, 12)[0] == 1


@quick
def test_a_gateway_comes_back_without_costing_a_request(
    gateways: list[Relay], monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    hung, read = gateways[0], reader(Client(patience=0))
    hung.hang()
    with within(LONG):
        until(lambda: shares(gateways, read) and hung.probes >= 3)
    assert len(hung.requests) == 1
    assert caplog.text.count(f"at {hung.address} does not answer") == 1
    hung.wake()
    until(lambda: shares(gateways, read)[0])


@quick
def test_a_response_that_hangs_is_resumed(gateways: list[Relay], store: Store) -> None:
    bodies = {str(number): random.randbytes(100_000) for number in range(10)}
    for key, body in bodies.items():
        store.put("corpus", key, body)
    gateways[0].hangs_after = 500_000
    client = Client()
    with within(LONG):
        for _ in gateways:
            assert client.get("corpus", bodies) == list(bodies.values())
    assert gateways[0].is_hung
    assert min(store.items) < len(bodies)


@quick
def test_an_upload_in_parts_leaves_a_hung_gateway(
    bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Over https, the certificate is that of the name, and of none of its addresses."""
    monkeypatch.setattr(upload, "PART_BYTES", 5 << 20)
    store, content = os.environ["AWS_ENDPOINT_URL"], random.randbytes(16 << 20)
    with relays_to(store, monkeypatch, "localhost") as relays, within(3 * LONG):
        client = Client(endpoint_url=f"{store.partition(':')[0]}://localhost:{relays[0].port}")
        relays[0].hangs_after = 1 << 20
        while not relays[0].is_hung:
            file = upload.Upload(client, bucket, "large")
            file.write(content)
            file.finish()
        assert client.get(bucket, ["large"]) == [content]


@quick
def test_tls_verifies_the_name_and_leaves_a_hung_handshake(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    store = os.environ["STRONGROOM_S3_TLS"]
    with relays_to(store, monkeypatch, "localhost") as relays, within(LONG):
        relays[0].hang()
        shares(relays, Client(endpoint_url=f"https://localhost:{relays[0].port}").s3.list_buckets)
    with relays_to(store, monkeypatch) as relays, pytest.raises(SSLError, match=NAME):
        Client(endpoint_url=f"https://{NAME}:{relays[0].port}").s3.list_buckets()


@quick
@pytest.mark.parametrize("attempts", [1, 2])
def test_a_write_is_repeated_only_within_the_limit_of_attempts(
    gateways: list[Relay], monkeypatch: pytest.MonkeyPatch, attempts: int
) -> None:
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", str(attempts))
    gateways[0].hang()
    s3, errors = Client().s3, []
    while not gateways[0].requests:
        try:
            s3.delete_object(Bucket="corpus", Key="b")
        except ReadTimeoutError as error:
            errors.append(str(error))
    assert len(errors) == 2 - attempts
    assert all(f"at {gateways[0].address} does not answer" in error for error in errors)


@quick
@pytest.mark.parametrize("listens", [True, False])
def test_a_slow_gateway_keeps_its_request(
    gateways: list[Relay], store: Store, listens: bool
) -> None:
    """A gateway at the end of its drain refuses connections, and still finishes requests."""
    go = threading.Event()

    def delay(method: str, _: str) -> None:
        go.wait(LONG if method == "POST" else 0)

    store.intercept = delay
    with ThreadPoolExecutor() as threads:
        reading = threads.submit(reader(Client()))
        until(lambda: any(each.probes for each in gateways))
        [slow] = [each for each in gateways if each.requests]
        if not listens:
            slow.stop_listening()
        threading.Timer(2 * (balancer.QUIET + connections.PROBE_TIMEOUT), go.set).start()
        reading.result()
    assert sum(len(each.requests) for each in gateways) == 1


@quick
def test_a_request_stays_while_no_gateway_answers(gateways: list[Relay]) -> None:
    for each in gateways:
        each.hang()
    with ThreadPoolExecutor() as threads:
        reading = threads.submit(reader(Client()))
        until(lambda: all(each.probes >= 3 for each in gateways))
        assert sum(len(each.requests) for each in gateways) == 1
        next(each for each in gateways if not each.requests).wake()
        reading.result(LONG)


@quick
def test_a_draining_gateway_is_left_and_comes_back(gateways: list[Relay]) -> None:
    draining, read = gateways[0], reader(Client())
    draining.is_draining = True
    until(lambda: shares(gateways, read) and draining.probes >= 3)
    assert len(draining.requests) == 1
    draining.is_draining = False
    until(lambda: shares(gateways, read)[0])


@pytest.mark.parametrize("mode", ["legacy", "standard"])
def test_a_stopped_gateway_fails_no_write(
    gateways: list[Relay], monkeypatch: pytest.MonkeyPatch, mode: str
) -> None:
    monkeypatch.setenv("AWS_RETRY_MODE", mode)
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    gateways[0].stop_listening()
    write = partial(Client().s3.put_object, Bucket="corpus", Key="b", Body=b"2")
    assert shares(gateways, write) == [0, 3, 3]


def test_a_gateway_that_fails_is_avoided(
    gateways: list[Relay], store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    refusals = [(500, "InternalError")]
    store.intercept = lambda *_: refusals.pop() if refusals else None
    client = Client()
    with pytest.raises(ClientError):
        client.s3.head_object(Bucket="corpus", Key="a")
    others = [0 if each.requests else 3 for each in gateways]
    assert shares(gateways, reader(client)) == others


def test_a_name_is_resolved_again(gateways: list[Relay], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(balancer, "RESOLVED", 0.02)
    read = reader(Client())

    def resolve_to(*listed: bool) -> None:
        for relay, is_listed in zip(gateways, listed, strict=True):
            relay.is_listed = is_listed

    for listed, expected in [
        ((True, False, False), [6, 0, 0]),
        ((True, True, True), [2, 2, 2]),
        ((False, True, True), [0, 3, 3]),
    ]:
        resolve_to(*listed)
        until(lambda: shares(gateways, read) == expected)  # noqa: B023
    resolve_to(False, False, False)
    assert shares(gateways, read, 60) == [0, 30, 30]


@quick
def test_sts_leaves_a_hung_gateway(
    gateways: list[Relay], store: Store, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    configure(monkeypatch, tmp_path, WEB | {"AWS_ENDPOINT_URL": os.environ["AWS_ENDPOINT_URL"]})
    refusal = b"<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>"
    monkeypatch.setattr(Handler, "_refuse", lambda handler, *_: handler._answer(403, refusal))
    store.intercept = lambda *_: (403, "")
    gateways[0].hang()
    read = reader(Client())
    with within(LONG):
        while not gateways[0].requests:
            with pytest.raises(ClientError, match="AssumeRoleWithWebIdentity"):
                read()


def forked(task: Callable[[], Any]) -> None:
    if (child := os.fork()) == 0:
        try:
            task()
            os._exit(0)
        finally:
            os._exit(1)
    assert os.waitpid(child, 0)[1] == 0


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_workers_with_one_seed_begin_at_different_gateways(gateways: list[Relay]) -> None:
    client = Client()
    reader(client)()
    first = partial(client.s3.head_object, Bucket="corpus", Key="a")

    def work() -> None:
        random.seed(0)
        first()

    firsts = [0, 0, 0]
    while not all(firsts):
        assert sum(firsts) < 60
        firsts[shares(gateways, lambda: forked(work), 1).index(1)] += 1


@quick
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_worker_watches_by_itself_and_inherits_what_is_known(
    gateways: list[Relay],
) -> None:
    read = reader(Client())
    read()
    gateways[0].hang()
    with within(LONG):
        assert shares(gateways, lambda: forked(lambda: shares(gateways, read)), 1)[0] == 1
        assert shares(gateways, read)[0] == 1
        assert shares(gateways, lambda: forked(lambda: shares(gateways, read)), 1)[0] == 0
