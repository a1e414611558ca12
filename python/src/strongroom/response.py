"""The body of a response, read from the socket straight into the caller's memory.

botocore and urllib3 send the request, so TLS, proxies, timeouts and the pool of connections are
theirs. But their `readinto` reads into new `bytes` and copies them. This module reads from the
response of `http.client` below them, which removes the chunked coding without a copy.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable
from functools import partial
from http.client import HTTPException, HTTPResponse
from typing import Any, TypeVar

from strongroom.errors import BrokenAnswerError

T = TypeVar("T")
MOST_TLS_BYTES = 1 << 30
"""A read also ends with its buffer."""


class Response:
    """Takes over a `StreamingBody` of botocore that nobody has read from."""

    def __init__(self, body: Any) -> None:
        self._pooled = body._raw_stream
        below = getattr(self._pooled, "_fp", None)
        # Libraries that record or mock requests put other files there.
        self._file = below if isinstance(below, HTTPResponse) else self._pooled
        self._read1: Callable[[int], bytes] = getattr(self._file, "read1", self._file.read)
        self._has_ended = False
        if isinstance(below, HTTPResponse):
            _shorten_tls_reads(below)

    def read1(self, most: int, /) -> bytes:
        """Waits for no more bytes than there are. So the first items come sooner, and those that
        have arrived are not lost if the connection breaks.
        """
        piece = _received(self._read1, most)
        self._has_ended = not piece
        return piece

    def readinto(self, target: memoryview, /) -> int:
        count: int = _received(self._file.readinto, target)
        return count

    def close(self) -> None:
        """The connection is used again only if the response was read to its end."""
        if self._has_ended and self._file is not self._pooled:
            self._pooled.release_conn()
        self._pooled.close()


def _shorten_tls_reads(response: HTTPResponse) -> None:
    """TLS delivers 16 KiB a read, and `socket` and `ssl` run six functions in Python for each. This
    lets the buffered file of one response call the C function below them.
    """
    raw: Any = getattr(response.fp, "raw", None)
    socket = getattr(raw, "_sock", None)
    tls = getattr(socket, "_sslobj", None) if type(socket) is ssl.SSLSocket else None
    # Those functions take a broken connection for the end of a body that has no length.
    if tls is not None and (response.chunked or response.length is not None):
        raw.readinto = partial(tls.read, MOST_TLS_BYTES)


def _received(read: Callable[[Any], T], argument: object) -> T:
    try:
        return read(argument)
    except (HTTPException, OSError) as error:
        raise BrokenAnswerError(f"the connection broke: {error!r}") from error
