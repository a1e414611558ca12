"""Gives large uploads the time to wait in a gateway's line.

A gateway with a crowd of uploads takes no bytes of a new one for up to 10 minutes, and then answers
`SlowDown`. botocore gives up after 60 s, and its next attempt starts at the end of the line. Its
timeouts belong to a pool of connections, so uploads get their own pool, and reads stay quick to
notice a dead gateway.
"""

from __future__ import annotations

import time
from typing import Any

from botocore.config import Config
from botocore.exceptions import BotoCoreError

UPLOAD_TIMEOUT = 660.0
"""Seconds. Longer than the wait in the line."""
LARGE_BODY = 256 << 10
"""Smaller bodies skip the line: with their parity, they need less than 1 MiB."""


def upload_config() -> Any:
    """While it sends a body, urllib3 applies the timeout for connecting."""
    return Config(connect_timeout=UPLOAD_TIMEOUT, read_timeout=UPLOAD_TIMEOUT)


def send_uploads_through(s3: Any, uploads: Any) -> None:
    """`s3` still makes, signs and repeats all requests. `uploads` only lends its connections."""
    s3._endpoint.http_session = _Pools(s3._endpoint.http_session, uploads._endpoint.http_session)


class _Pools:
    def __init__(self, usual: Any, uploads: Any) -> None:
        self._usual = usual
        self._uploads = uploads

    def __getattr__(self, name: str) -> Any:
        return getattr(self._usual, name)

    def send(self, request: Any) -> Any:
        headers = request.headers
        length = headers.get("X-Amz-Decoded-Content-Length") or headers.get("Content-Length")
        if request.method != "PUT" or int(length or 0) < LARGE_BODY:
            return self._usual.send(request)
        begin = time.monotonic()
        try:
            return self._uploads.send(request)
        except BotoCoreError as error:
            if time.monotonic() - begin < UPLOAD_TIMEOUT:
                raise
            # botocore would repeat its own error four times, for most of an hour.
            raise TimeoutError(f"no response within {UPLOAD_TIMEOUT:.0f} s: {error}") from error

    def close(self) -> None:
        self._usual.close()
        self._uploads.close()
