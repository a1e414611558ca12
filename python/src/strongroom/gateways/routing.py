"""Gives each attempt of a client's requests a gateway, before botocore signs it.

The client itself knows only the first endpoint, so presigned URLs name that one.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any
from urllib.parse import urlsplit

from strongroom.gateways.balancer import Balancer, shared
from strongroom.gateways.connections import GatewaySession, Prober
from strongroom.gateways.endpoints import is_amazon, is_ip_address, resolve
from strongroom.gateways.lease import CONNECTION_ERRORS, current

LEASE = "strongroom_lease"
"""In the context of a request: the balancer and the lease of its latest attempt."""

_near: ContextVar[str | None] = ContextVar("strongroom_near", default=None)


@contextmanager
def asking(near: str | None) -> Iterator[None]:
    """Requests of this thread go to the gateway with this id, unless it was left."""
    token = _near.set(near)
    try:
        yield
    finally:
        _near.reset(token)


def balancer_of(client: Any) -> Balancer | None:
    """None unless the client has several gateways."""
    router: Router | None = vars(client._endpoint).get("strongroom_router")
    balancer = router and router.balancer(urlsplit(client.meta.endpoint_url).netloc)
    return balancer if isinstance(balancer, Balancer) and len(balancer) > 1 else None


def may_have_several(endpoints: list[str]) -> bool:
    """Amazon balances by itself, and its names have other addresses every few seconds."""
    return len(endpoints) > 1 or not (is_ip_address(endpoints[0]) or is_amazon(endpoints[0]))


def spread(client: Any, endpoints: list[str]) -> Any:
    """Makes a client of botocore use all gateways, and returns it."""
    if may_have_several(endpoints):
        router, endpoint = Router(client, endpoints), client._endpoint
        endpoint.http_session = GatewaySession(endpoint.http_session)
        endpoint.strongroom_router = router
        # Not the event `needs-retry`: at its limit, the mode `legacy` raises past other handlers.
        usual = endpoint._needs_retry
        endpoint._needs_retry = lambda *attempt: router.moves(*attempt) or usual(*attempt)
    return client


class Router:
    """Registers itself with a client of botocore or aiobotocore."""

    def __init__(self, client: Any, endpoints: list[str]) -> None:
        self._scheme = urlsplit(endpoints[0]).scheme
        self._hosts = tuple(urlsplit(url).netloc for url in endpoints)
        self._prober = Prober.like(client._endpoint.http_session, endpoints[0])
        self._balancers: dict[str, Balancer] = {}
        self._most_attempts = (client.meta.config.retries or {}).get("total_max_attempts")
        self._service = client.meta.service_model.service_name
        events = client.meta.events
        events.register_first(f"request-created.{self._service}", self._choose)
        # Signing lies between the two, and may send a request to STS.
        events.register_last(f"request-created.{self._service}", self._hand_over)

    def balancer(self, host: str) -> Balancer | None:
        """`host` is the first endpoint's, with a bucket before it in the virtual-hosted style."""
        found = self._balancers.get(host)
        if found is None and f".{host}".endswith(f".{self._hosts[0]}"):
            bucket = host.removesuffix(self._hosts[0])
            origins = tuple(f"{self._scheme}://{bucket}{each}" for each in self._hosts)
            # Behind a proxy, only the proxy knows what a name means.
            find = (lambda _: []) if self._prober.proxy else resolve
            found = self._balancers[host] = shared(
                (origins, self._prober), lambda: Balancer(origins, find, self._prober.probe)
            )
        return found

    def moves(
        self, attempts: int, operation: Any, request_dict: Any, _response: Any, error: Any
    ) -> bool:
        """Whether a request goes to another gateway at once. If not, botocore decides."""
        balancer, lease = request_dict["context"].get(LEASE, (None, None))
        if not (lease and isinstance(error, CONNECTION_ERRORS)):
            return False
        if not balancer.has_living or attempts > len(balancer):
            return False
        changes_nothing = (
            not lease.has_connected
            or self._service == "sts"
            or request_dict["method"] in ("GET", "HEAD")
            or operation.name in ("BatchGetObjects", "GetNearGateways")
        )
        # The gateway may have made the change. Whoever limits the attempts may want no second one.
        is_allowed = self._most_attempts is None or attempts < self._most_attempts
        return changes_nothing or is_allowed

    def _choose(self, request: Any, **_: Any) -> None:
        host = request.url.split("/", 3)[2]
        balancer = self.balancer(host)
        lease = None if balancer is None else balancer.lease(_near.get())
        request.context[LEASE] = balancer, lease
        if lease:
            rest = request.url[len(f"{self._scheme}://{host}") :]
            request.url = lease.gateway.target.origin + rest

    def _hand_over(self, request: Any, **_: Any) -> None:
        current.set(request.context[LEASE][1])
