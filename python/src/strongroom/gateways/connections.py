"""Connections of urllib3 to the address of a lease.

Only the socket goes to that address. The URL keeps the name, for `Host`, the signature and TLS.
"""

from __future__ import annotations

import copy
import errno
import socket
import weakref
from typing import Any, NamedTuple

from botocore.awsrequest import (
    AWSHTTPConnection,
    AWSHTTPConnectionPool,
    AWSHTTPSConnection,
    AWSHTTPSConnectionPool,
    AWSRequest,
)
from botocore.exceptions import BotoCoreError, ConnectTimeoutError, ReadTimeoutError
from botocore.httpsession import URLLib3Session
from urllib3 import PoolManager, exceptions

from strongroom.gateways.endpoints import Target
from strongroom.gateways.gateway import Gateway, Health
from strongroom.gateways.lease import Lease, current, health_of
from strongroom.gateways.nearness import HEADER

PROBE_TIMEOUT = 2.0
"""Seconds for each step of a probe. TCP repeats a lost first packet after one second."""
NO_ROUTE = (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EHOSTDOWN)


class GatewaySession:
    """Stands for botocore's `http_session`, and has a pool of connections for each gateway."""

    def __init__(self, plain: Any) -> None:
        self._plain = plain
        self._pools: weakref.WeakKeyDictionary[Gateway, Any] = weakref.WeakKeyDictionary()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._plain, name)

    def send(self, request: Any) -> Any:
        lease = current.get()
        if lease is None:
            return self._plain.send(request)
        pool = self._pools.get(lease.gateway)
        if pool is None:
            pool = self._pools.setdefault(lease.gateway, _with_own_pool(self._plain))
        lease.begin()
        try:
            response = pool.send(request)
            if lease.was_cut:
                # botocore takes the end of the connection for the end of a head or a document.
                response.raw.close()
                raise lease.hung_error()
        except BaseException as error:
            lease.note_error(error)
            raise
        finally:
            current.set(None)
        body = weakref.ref(response.raw)
        lease.note_response(response, lambda: getattr(body(), "closed", True))
        response.raw.strongroom_lease = lease
        return response

    def close(self) -> None:
        for session in (self._plain, *self._pools.values()):
            session.close()


class Prober(NamedTuple):
    """Probes with a client's own settings, so a gateway with a wrong certificate stays out."""

    verify: bool | str
    certificate: tuple[str | None, str | None]
    proxy: str | None
    proxy_settings: tuple[tuple[str, Any], ...]

    @classmethod
    def like(cls, session: Any, url: str) -> Prober:
        """`session` is an `http_session` of botocore or aiobotocore."""
        proxies = session._proxy_config
        certificate = session._cert_file, session._key_file
        settings = tuple(proxies.settings.items())
        return cls(session._verify, certificate, proxies.proxy_url_for(url), settings)

    def probe(self, target: Target) -> tuple[Health, str | None]:
        """Sends an unsigned `OPTIONS /` on a new connection. A gateway answers it from memory, and
        the audit does not record it. The status does not matter. Also returns its id in hints.
        """
        request = AWSRequest("OPTIONS", f"{target.origin}/", stream_output=True).prepare()
        plain = URLLib3Session(
            verify=self.verify,
            proxies={"http": self.proxy, "https": self.proxy},
            timeout=PROBE_TIMEOUT,
            client_cert=self.certificate,
            proxies_config=dict(self.proxy_settings),
        )
        session = _with_own_pool(plain)
        token = current.set(Lease(Gateway(target)))
        try:
            response = session.send(request)
            response.raw.close()
        except BotoCoreError as error:
            return Health.SILENT if _is_silence(error) else Health.CLOSED, None
        finally:
            current.reset(token)
            session.close()
        return health_of(response), response.headers.get(HEADER)


def _is_silence(error: BaseException | None) -> bool:
    """botocore and urllib3 wrap the error of the socket, in a way that depends on the step."""
    while error is not None:
        if isinstance(error, TimeoutError | ConnectTimeoutError | ReadTimeoutError):
            return True
        if isinstance(error, OSError) and error.errno in NO_ROUTE:
            return True
        error = error.__cause__ or error.__context__
    return False


def _with_own_pool(plain: Any) -> Any:
    session = copy.copy(plain)
    session._proxy_managers = {}
    session._pool_classes_by_scheme = {"http": _HTTPPool, "https": _HTTPSPool}
    manager: Any = PoolManager(**session._get_pool_manager_kwargs())
    manager.pool_classes_by_scheme = session._pool_classes_by_scheme
    session._manager = manager
    return session


class _Leased:
    """Gives the current lease the socket of a connection, in each phase."""

    def connect(self: Any) -> None:
        lease = _lease()
        lease.socket = None
        try:
            super().connect()  # type: ignore[misc]
        finally:
            duplicate, lease.socket = lease.socket, None
            if duplicate:
                duplicate.close()
        self._attach()

    def putrequest(self: Any, *arguments: Any, **options: Any) -> None:
        if self.sock:
            self._attach()
        super().putrequest(*arguments, **options)  # type: ignore[misc]

    def _attach(self: Any) -> None:
        lease = _lease()
        # TLS inside the TLS of a proxy is no socket itself.
        lease.socket = getattr(self.sock, "socket", self.sock)
        lease.has_connected = True

    def _new_conn(self: Any) -> socket.socket:
        """The lease gets a duplicate, because a handshake of TLS takes the socket away."""
        lease = _lease()
        address = lease.gateway.target.address
        if address is None:
            opened: socket.socket = super()._new_conn()  # type: ignore[misc]
            lease.socket = opened.dup()
            return opened
        try:
            family, kind, _, _, place = socket.getaddrinfo(
                address, self.port, 0, socket.SOCK_STREAM, 0, socket.AI_NUMERICHOST
            )[0]
            with socket.socket(family, kind) as original:
                for option in self.socket_options or ():
                    original.setsockopt(*option)
                original.settimeout(self.timeout)
                lease.socket = original.dup()
                original.connect(place)
                return original.dup()
        except TimeoutError as error:
            raise exceptions.ConnectTimeoutError(self, f"{address}: {error}") from error
        except OSError as error:
            raise exceptions.NewConnectionError(self, f"{address}: {error}") from error


def _lease() -> Lease:
    lease = current.get()
    assert lease, "these connections are used only with a lease"
    return lease


class _HTTPConnection(_Leased, AWSHTTPConnection):
    pass


class _HTTPSConnection(_Leased, AWSHTTPSConnection):
    pass


class _HTTPPool(AWSHTTPConnectionPool):
    ConnectionCls = _HTTPConnection


class _HTTPSPool(AWSHTTPSConnectionPool):
    ConnectionCls = _HTTPSConnection
