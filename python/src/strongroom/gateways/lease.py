"""One attempt of a request at one gateway, from the choice to the end of the response.

Another thread looks at the socket of a lease, and asks the kernel what has moved. So reads and
writes do no bookkeeping.
"""

from __future__ import annotations

import socket
import struct
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

from botocore.exceptions import ConnectionClosedError, ReadTimeoutError
from botocore.exceptions import ConnectionError as NoConnectionError
from urllib3.util import wait_for_read

from strongroom.gateways.gateway import Gateway, Health
from strongroom.gateways.nearness import HEADER

CONNECTION_ERRORS = (NoConnectionError, ConnectionClosedError, ReadTimeoutError)
COUNTERS = struct.Struct("120xQQ")
"""`tcpi_bytes_acked` and `tcpi_bytes_received` in Linux's `tcp_info`."""
RESET_ON_CLOSE = struct.pack("ii", 1, 0)


class HungGatewayError(ReadTimeoutError):
    fmt = "the gateway {gateway} does not answer"


class Lease:
    def __init__(self, gateway: Gateway) -> None:
        self.gateway = gateway
        self.socket: Any = None
        self.cancel: Callable[[], object] | None = None
        """Ends a wait that has no socket yet."""
        self.has_connected = False
        """Until then, the gateway has nothing of the request."""
        self.was_cut = False
        self._has_begun = False
        self._has_ended = False
        self._is_read: Callable[[], bool] | None = None
        self._counters = (0, 0)
        self._sent_at = self._received_at = 0.0

    @property
    def is_open(self) -> bool:
        return not (self._has_ended or self._is_read is not None and self._is_read())

    def begin(self) -> None:
        self._sent_at = self._received_at = time.monotonic()
        self._has_begun = True

    def note_response(self, response: Any, is_read: Callable[[], bool]) -> None:
        """The head of a response has arrived. `is_read` tells when its body has ended."""
        self._is_read = is_read
        is_error = response.status_code >= 500 and response.status_code != 501
        self.gateway.note_response(time.monotonic(), health_of(response), is_error=is_error)
        self.gateway.nearness.note_id(time.monotonic(), response.headers.get(HEADER))

    def note_error(self, error: BaseException) -> None:
        """Ends the lease. If it was cut, raises that cause in place of the broken connection."""
        self._has_ended = True
        if self.was_cut and isinstance(error, Exception):
            raise self.hung_error() from None
        if isinstance(error, CONNECTION_ERRORS):
            self.gateway.note_failure()

    def hung_error(self) -> Exception:
        error: Exception = HungGatewayError(gateway=self.gateway.target)
        return error

    def observe(self, now: float) -> tuple[float, float]:
        """For how many seconds nothing has arrived, and for how many nothing has moved at all."""
        if not self._has_begun:
            return 0, 0
        watched, (sent, received) = self.socket, self._counters
        # The request's own thread may close the socket at any time.
        with suppress(OSError, ValueError, struct.error):
            if watched and self._is_read and wait_for_read(watched, 0):
                # The caller has paused, and does not wait for the gateway.
                self._received_at = now
            if watched and sys.platform == "linux":
                info = watched.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, COUNTERS.size)
                self._counters = COUNTERS.unpack(info)
        if self._counters[0] != sent:
            self._sent_at = now
        if self._counters[1] != received:
            self._received_at = now
        return now - self._received_at, now - max(self._received_at, self._sent_at)

    def cut(self) -> None:
        """Makes the request fail, whether it connects, writes or reads."""
        self.was_cut = True
        watched, cancel = self.socket, self.cancel
        if cancel:
            cancel()
        if watched:
            with suppress(OSError):
                # A gateway that wakes up should not get the rest of a request that has moved on.
                watched.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET_ON_CLOSE)
                if isinstance(watched, socket.socket):
                    # The method of `SSLSocket` would turn TLS off under the request's thread.
                    socket.socket.shutdown(watched, socket.SHUT_RDWR)
                else:
                    watched.shutdown(socket.SHUT_RDWR)


current: ContextVar[Lease | None] = ContextVar("strongroom_lease", default=None)
"""The lease of the request that this thread or task sends."""


def health_of(response: Any) -> Health:
    closes = response.headers.get("connection", "").lower() == "close"
    return Health.DRAINING if closes else Health.READY
