"""An upload sends lent bytes without a copy, and a response is read from TLS without a detour."""

from __future__ import annotations

import io
import random
import socket
import ssl
import threading
import zlib
from typing import Any

import pytest
from botocore.exceptions import ClientError, EndpointConnectionError

from strongroom import Client, upload
from strongroom.crc import combine
from strongroom.memory_file import MemoryFile, RequestBody

MIB = 1 << 20


@pytest.fixture(autouse=True)
def small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(upload, "PART_BYTES", 5 * MIB)


@pytest.mark.parametrize("length", [0, 1, 3, 4, 5, 1000, 65_537, MIB])
def test_combined_sums_are_the_sum_of_the_whole(length: int) -> None:
    dice = random.Random(length)
    for first in (b"", dice.randbytes(77)):
        second = dice.randbytes(length)
        assert combine(zlib.crc32(first), zlib.crc32(second), length) == zlib.crc32(first + second)


@pytest.mark.parametrize("kind", [MemoryFile, RequestBody])
def test_a_file_of_pieces_reads_from_any_position(kind: type[MemoryFile]) -> None:
    file = kind(*(memoryview(each) for each in (b"", b"abc", b"", b"", b"d", b"efgh", b"")))
    for at in range(10):
        assert file.seek(at - 8, io.SEEK_END) == at
        assert b"".join(iter(lambda: file.read(2), b"")) == b"abcdefgh"[at:]
        file.seek(at)
        assert file.read() == b"abcdefgh"[at:]
    with pytest.raises(OSError, match="before the start"):
        file.seek(-9, io.SEEK_END)


@pytest.mark.parametrize(
    "sizes",
    [(0, 0), (3, 9, 2), (0, 10 * MIB), (11 * MIB, 7, 1, 6 * MIB, 0, 2 * MIB, 7 * MIB)],
    ids=["nothing", "one request", "whole parts", "reused buffers"],
)
def test_written_and_lent_bytes_arrive_in_order(
    bucket: str, sizes: tuple[int, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Method: every second piece is lent. The cluster checks the sum of each part."""
    monkeypatch.setattr(upload, "IN_FLIGHT", 1)
    s3, dice = Client(), random.Random(0)
    file, pieces = upload.Upload(s3, bucket, "mixed"), list(map(dice.randbytes, sizes))
    for number, piece in enumerate(pieces):
        if number % 2:
            assert file.lend(memoryview(piece)) == zlib.crc32(piece)
        else:
            file.write(piece)
    assert file.tell() == sum(sizes)
    file.finish()
    assert s3.get(bucket, ["mixed"]) == [b"".join(pieces)]


@pytest.mark.parametrize("bucket", ["https"], indirect=True)
@pytest.mark.parametrize("size", [100, 5 * MIB + 100])
def test_lent_bytes_that_change_are_not_stored(bucket: str, size: int) -> None:
    s3, memory = Client(), bytearray(size)
    file = upload.Upload(s3, bucket, "changed")
    file.lend(memoryview(memory))
    memory[-1] = 1
    with pytest.raises((RuntimeError, ClientError), match="changed during|BadDigest"):
        file.finish()
    file.abort()
    assert not list(s3.keys(bucket))


@pytest.mark.parametrize("bucket", ["https"], indirect=True)
def test_a_part_is_sent_from_its_start_after_an_outage(
    bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    s3, content = Client(), random.Random(0).randbytes(5 * MIB)
    send = s3.s3.upload_part

    def break_once(**parameters: Any) -> None:
        parameters["Body"].read(1000)
        raise EndpointConnectionError(endpoint_url="the cluster")

    attempts = iter([break_once, send])
    monkeypatch.setattr(s3.s3, "upload_part", lambda **given: next(attempts)(**given))
    file = upload.Upload(s3, bucket, "again")
    file.lend(memoryview(content))
    file.finish()
    assert s3.get(bucket, ["again"]) == [content]


@pytest.mark.parametrize(("method", "most"), [("write", 8), ("lend", 16)])
def test_parts_in_flight_are_bounded(
    s3: Client, monkeypatch: pytest.MonkeyPatch, method: str, most: int
) -> None:
    """Method: no part is answered. The writer takes one part more than the bound, and waits."""
    monkeypatch.setattr(upload, "PART_BYTES", 10)
    monkeypatch.setattr(s3, "call", lambda *_, **__: {"UploadId": "1"})
    answered, taken = threading.Event(), threading.Semaphore(0)
    monkeypatch.setattr(upload.Upload, "_send_part", lambda *_: answered.wait(300))
    file = upload.Upload(s3, "bucket", "key")

    def fill() -> None:
        for _ in range(40):
            getattr(file, method)(memoryview(bytes(10)))
            taken.release()

    writer = threading.Thread(target=fill)
    writer.start()
    try:
        assert all(taken.acquire(timeout=60) for _ in range(most))
        assert not taken.acquire(timeout=0.2)
    finally:
        answered.set()
        writer.join()


@pytest.mark.parametrize("bucket", ["https"], indirect=True)
def test_a_response_whose_tls_breaks_is_resumed(
    bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Method: the socket is shut down below TLS when the first item has arrived."""
    s3, content, sockets = Client(), random.Random(0).randbytes(MIB), []
    s3.s3.put_object(Bucket=bucket, Key="large", Body=content)
    receive = ssl.SSLSocket.recv_into

    def noted(tls: ssl.SSLSocket, *arguments: Any) -> int:
        sockets.append(tls)
        return receive(tls, *arguments)

    monkeypatch.setattr(ssl.SSLSocket, "recv_into", noted)
    bodies = s3.stream(bucket, ["large"] * 64)
    assert next(bodies) == content
    socket.socket.shutdown(sockets[0], socket.SHUT_RDWR)
    assert [body == content for body in bodies] == [True] * 63
    assert sockets[-1] is not sockets[0]


@pytest.mark.parametrize("bucket", ["https"], indirect=True)
def test_records_of_tls_are_read_without_functions_in_python(
    bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    s3, content, calls = Client(), random.Random(0).randbytes(4 * MIB), []
    s3.s3.put_object(Bucket=bucket, Key="large", Body=content)
    receive = ssl.SSLSocket.recv_into

    def counted(*arguments: Any) -> int:
        calls.append(arguments)
        return receive(*arguments)

    monkeypatch.setattr(ssl.SSLSocket, "recv_into", counted)
    assert s3.get(bucket, ["large", "large"]) == [content, content]
    # Only the head of the response, of 512 records.
    assert 0 < len(calls) < 10
