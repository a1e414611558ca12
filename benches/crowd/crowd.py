"""Many clients at the same moment, as the ranks of a job: `crowd.py KIND CLIENTS`.

    slow      each uploads 8 MiB at 0.25 MB/s
    best      16 upload at full speed, as many objects as `mixed`
    mixed     each uploads 5 MiB at one of four speeds; the last tenth are boto3, the CRT and
              the package's writer, at their defaults
    readers   each reads such an object, at the same speeds
    batches   each reads 50 objects of 100 KB in one request, at the same speeds
    small     each uploads 100 KB

The plain clients never repeat a request. It prints the seconds, the bytes and all failures as JSON.
"""

from __future__ import annotations

import asyncio
import json
import os
import resource
import socket
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle
from typing import Any
from urllib.parse import urlsplit

import boto3
from awscrt.auth import AwsCredentialsProvider
from awscrt.http import HttpHeaders, HttpRequest
from awscrt.s3 import S3Client, S3RequestTlsMode, S3RequestType, create_default_s3_signing_config
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config

from strongroom import Client
from strongroom.upload import Upload

BUCKET = "bench"
ENDPOINT = urlsplit(os.environ["AWS_ENDPOINT_URL"])
SPEEDS = (0.25e6, 1e6, 4e6, 0)
"""Bytes a second. 0: no limit."""
PIECE = 128 << 10
PART, SMALL, BATCH = 5 << 20, 100_000, 50
BYTES = os.urandom(8 << 20)
SO_MAX_PACING_RATE = 47
SIGNER = S3SigV4Auth(boto3.Session().get_credentials(), "s3", "us-east-1")


def head_of(method: str, target: str, length: int) -> bytes:
    request = AWSRequest(method, f"{ENDPOINT.geturl()}/{BUCKET}{target}")
    request.context["client_config"] = Config(s3={"payload_signing_enabled": False})
    SIGNER.add_auth(request)
    fields = {"Host": ENDPOINT.netloc, "Content-Length": length, **request.headers}
    lines = [f"{method} /{BUCKET}{target} HTTP/1.1", *(f"{k}: {v}" for k, v in fields.items())]
    return "\r\n".join([*lines, "Connection: close", "", ""]).encode()


async def ask(method: str, target: str, body: bytes, speed: float, wanted: int = 0) -> str:
    """One request, whose answer has at least `wanted` bytes. Returns the failure, if any."""
    pause = PIECE / speed if speed else 0
    try:
        # Small buffers keep the kernel from taking a slow client's bytes ahead of time.
        connection = socket.socket()
        for option in (socket.SO_SNDBUF, socket.SO_RCVBUF):
            connection.setsockopt(socket.SOL_SOCKET, option, PIECE)
        connection.setblocking(False)
        await asyncio.get_running_loop().sock_connect(
            connection, (ENDPOINT.hostname, ENDPOINT.port)
        )
        reader, writer = await asyncio.open_connection(sock=connection, limit=PIECE)
        writer.write(head_of(method, target, len(body)))
        for at in range(0, len(body), PIECE):
            writer.write(memoryview(body)[at : at + PIECE])
            await writer.drain()
            await asyncio.sleep(0 if wanted else pause)
        status, got = (await reader.readuntil(b"\r\n\r\n"))[9:12].decode(), 0
        while piece := await reader.read(PIECE):
            got += len(piece)
            await asyncio.sleep(pause * len(piece) / PIECE)
        writer.close()
    except (OSError, asyncio.IncompleteReadError):
        return "cut"
    return status if status != "200" else "short" if got < wanted else ""


def real_clients(count: int, file: str) -> list[Callable[[], Any]]:
    """The kernel slows the connections of Python's clients. The CRT sends at full speed."""
    connect, speeds = socket.socket.connect, cycle(SPEEDS)

    def paced(connection: socket.socket, address: Any) -> None:
        if connection.gettimeout() != 0 and (speed := next(speeds)):
            connection.setsockopt(socket.SOL_SOCKET, SO_MAX_PACING_RATE, int(speed))
        connect(connection, address)

    socket.socket.connect = paced  # type: ignore[method-assign, assignment]
    s3, ours, body = boto3.client("s3"), Client(), BYTES[:PART]
    keys = AwsCredentialsProvider.new_static(
        SIGNER.credentials.access_key, SIGNER.credentials.secret_key
    )
    signing = create_default_s3_signing_config(region="us-east-1", credential_provider=keys)
    crt = S3Client(region="us-east-1", tls_mode=S3RequestTlsMode.DISABLED, signing_config=signing)

    def with_boto3(key: str) -> None:
        s3.put_object(Bucket=BUCKET, Key=key, Body=body)

    def with_crt(key: str) -> None:
        headers = HttpHeaders([("host", ENDPOINT.netloc), ("content-length", str(PART))])
        request = HttpRequest("PUT", f"/{BUCKET}/{key}", headers)
        made = crt.make_request(type=S3RequestType.PUT_OBJECT, request=request, send_filepath=file)
        made.finished_future.result()

    def with_writer(key: str) -> None:
        upload = Upload(ours, BUCKET, key)
        upload.write(body)
        upload.finish()

    def named(upload: Callable[[str], None], number: int) -> Callable[[], str]:
        def run() -> str:
            try:
                upload(f"real/{number}")
            except Exception as error:
                return f"{upload.__name__}: {type(error).__name__}"
            return ""

        return run

    return list(map(named, cycle([with_boto3, with_crt, with_writer]), range(count)))


async def sixteen_at_a_time(count: int, prefix: str, body: bytes) -> list[str]:
    numbers = iter(range(count))

    async def one() -> list[str]:
        return [await ask("PUT", f"/{prefix}/{number}", body, 0) for number in numbers]

    return [ended for own in await asyncio.gather(*(one() for _ in range(16))) for ended in own]


async def crowd(kind: str, clients: int, file: str) -> tuple[float, int, list[str]]:
    """When it began, the bytes of a client, and how each has ended."""
    speeds, part, small = list(zip(range(clients), cycle(SPEEDS))), BYTES[:PART], BYTES[:SMALL]
    length, real = PART, clients // 10
    requests: list[Awaitable[str]]
    if kind == "best":
        return time.monotonic(), PART, await sixteen_at_a_time(clients, "best", part)
    if kind == "slow":
        length, requests = (
            len(BYTES),
            [ask("PUT", f"/slow/{n}", BYTES, SPEEDS[0]) for n, _ in speeds],
        )
    elif kind == "small":
        length, requests = SMALL, [ask("PUT", f"/small/{n}", small, speed) for n, speed in speeds]
    elif kind == "readers":
        assert not any(await sixteen_at_a_time(200, "read", part))
        requests = [ask("GET", f"/read/{n % 200}", b"", speed, PART) for n, speed in speeds]
    elif kind == "batches":
        assert not any(await sixteen_at_a_time(100 * BATCH, "item", small))
        lines = [json.dumps({"key": f"item/{n}"}) for n in range(100 * BATCH)]
        lists = ["\n".join(lines[at::100]).encode() for at in range(100)]
        length = BATCH * SMALL
        requests = [ask("POST", "?batch=", lists[n % 100], speed, length) for n, speed in speeds]
    else:
        threads, loop = ThreadPoolExecutor(real), asyncio.get_running_loop()

        async def later(upload: Callable[[], str]) -> str:
            await asyncio.sleep(3)
            return await loop.run_in_executor(threads, upload)

        requests = [ask("PUT", f"/mixed/{n}", part, speed) for n, speed in speeds[real:]]
        requests += map(later, real_clients(real, file))
    return time.monotonic(), length, await asyncio.gather(*requests)


def main() -> None:
    kind, clients = sys.argv[1], int(sys.argv[2])
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with tempfile.NamedTemporaryFile() as file:
        file.write(BYTES[:PART])
        file.flush()
        began, length, ended = asyncio.run(crowd(kind, clients, file.name))
    seconds, failures = time.monotonic() - began, Counter(filter(None, ended))
    print(json.dumps({"seconds": seconds, "bytes": length * ended.count(""), "failures": failures}))


if __name__ == "__main__":
    main()
