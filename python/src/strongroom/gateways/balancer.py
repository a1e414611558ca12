"""Chooses a gateway for each request, and watches the gateways that requests wait for.

A timeout cannot tell a hung gateway from a busy one: an upload may wait in line for ten minutes.
A probe on a new connection can, because a gateway answers it without disks, metadata or a line.

    a request hears nothing for QUIET --> probe --> any response: the request goes on waiting
                                            `-----> silence: the gateway is left. Once another one
                                                    answers a probe, requests that stand still fail

So no request is given up unless it has a better place to go. Probes also bring a gateway back.
Clients with the same endpoints share one balancer in a process. Its threads end when it is idle.
"""

from __future__ import annotations

import math
import os
import threading
import time
from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from itertools import count
from weakref import WeakSet

from strongroom.gateways.endpoints import Target
from strongroom.gateways.gateway import Gateway, Health, chance
from strongroom.gateways.lease import Lease

QUIET = 1.5
"""Seconds. With the timeout of a probe and a few ticks, a hung gateway is left within 4 s."""
TICK = 0.1
RESOLVED = 30.0
"""Names are resolved again after at most so many seconds."""
RESOLVED_IN_OUTAGE = 2.0
"""The same while all gateways are down."""
MET_WITHIN = 0.5
"""Seconds for which the first near read waits for the ids of the gateways."""
MET_AGAIN = 30.0
"""Seconds after which a gateway without an id is probed again, if another one has an id."""


class Balancer:
    _is_watching: bool

    def __init__(
        self,
        origins: Sequence[str],
        resolve: Callable[[str], list[Target]],
        probe: Callable[[Target], tuple[Health, str | None]],
    ) -> None:
        self._origins = origins
        self._resolve = resolve
        self._probe = probe
        self._gateways: list[Gateway] = []
        self._has_choice = False
        """Until there have been two gateways, requests take botocore's own way."""
        self._start_afresh()
        self._resolve_names()

    def __len__(self) -> int:
        return len(self._gateways)

    @property
    def has_living(self) -> bool:
        return not all(gateway.is_down for gateway in self._gateways)

    @property
    def has_heard(self) -> bool:
        return any(gateway.nearness.heard > -math.inf for gateway in self._gateways)

    def lease(self, near: str | None = None) -> Lease | None:
        """A place at the gateway with this id, or else at the best one with the fewest open
        requests, if there is a choice.
        """
        now = time.monotonic()
        if not self._has_choice and now < self._resolve_at:
            return None
        with self._lock:
            self._resolve_if_due(now)
            if not self._has_choice:
                return None
            load = Counter(lease.gateway for lease in self._open_leases())
            named = [each for each in self._gateways if near and each.near_id(now) == near]
            best = min(
                named or self._gateways, key=lambda each: (each.rank(now), load[each], each.turn)
            )
            best.turn = next(self._turns)
            lease = Lease(best)
            self._leases.add(lease)
            self._used_at = now
            self._is_watching = self._is_watching or _start(self._watch)
        return lease

    def near_ids(self) -> list[str]:
        """Of the gateways that near reads may ask now, in order. Until a response has had an id,
        no gateway is probed for this.
        """
        gateways = self._gateways
        if any(each.nearness.has_id for each in gateways):
            self._meet([each for each in gateways if not each.nearness.has_id])
        now = time.monotonic()
        return sorted({found for each in gateways if (found := each.near_id(now))})

    def note_pace(self, near: str | None, size: int, seconds: float) -> None:
        """A near response of the gateway with this id has ended. None stands for any gateway."""
        now, gateways = time.monotonic(), self._gateways
        if near is None:
            for each in gateways:
                each.nearness.note_detour(now, size, seconds)
            return
        for own in (each for each in gateways if each.near_id(now) == near):
            paces = (each.nearness.pace(now) for each in gateways if each is not own)
            own.nearness.note_response(now, size, seconds, [pace for pace in paces if pace])

    def _meet(self, gateways: list[Gateway]) -> None:
        """Probes those that were not heard lately. Waits only for the first probe of each."""
        now = time.monotonic()
        due = [each for each in gateways if now > max(each.nearness.heard, each.probed) + MET_AGAIN]
        if not due:
            return
        new = [each for each in due if max(each.nearness.heard, each.probed) == -math.inf]
        with self._lock:
            for gateway in due:
                self._start_probe(gateway, is_in_doubt=False)
        while any(each.is_being_probed for each in new) and time.monotonic() < now + MET_WITHIN:
            time.sleep(0.001)

    def _start_afresh(self) -> None:
        """A forked process keeps what is known about the gateways. It has none of the threads, and
        must not touch the sockets of its parent.
        """
        self._lock = threading.Lock()
        self._gateways = [
            Gateway(each.target, each.health, each.nearness) for each in self._gateways
        ]
        self._leases: WeakSet[Lease] = WeakSet()
        """Weak, because a caller may drop a response without closing it."""
        self._turns = count(1)
        self._used_at = 0.0
        self._is_watching = self._is_resolving = False

    def _open_leases(self) -> list[Lease]:
        leases = []
        for lease in list(self._leases):
            if lease.is_open:
                leases.append(lease)
            else:
                self._leases.discard(lease)
        return leases

    def _resolve_if_due(self, now: float) -> None:
        is_urgent = now >= self._resolved_at + RESOLVED_IN_OUTAGE and not self.has_living
        if not self._is_resolving and (now >= self._resolve_at or is_urgent):
            self._is_resolving = _start(self._resolve_names)

    def _resolve_names(self) -> None:
        """A name that cannot be resolved keeps the addresses that it had."""
        known = {gateway.target: gateway for gateway in self._gateways}
        targets: list[Target] = []
        for origin in self._origins:
            earlier = [target for target in known if target.origin == origin]
            targets += self._resolve(origin) or earlier or [Target(origin)]
        with self._lock:
            self._gateways = [known.get(target) or Gateway(target) for target in targets]
            self._has_choice |= len(targets) > 1
            self._resolved_at = time.monotonic()
            self._resolve_at = self._resolved_at + RESOLVED * chance.uniform(0.5, 1)
            self._is_resolving = False

    def _watch(self) -> None:
        while True:
            time.sleep(TICK)
            with self._lock:
                now, leases = time.monotonic(), self._open_leases()
                if not leases and now > self._used_at + QUIET:
                    self._is_watching = False
                    return
                self._resolve_if_due(now)
                self._look_after(leases, now)
                del leases

    def _look_after(self, leases: list[Lease], now: float) -> None:
        stuck = []
        for lease in leases:
            gateway = lease.gateway
            unanswered, still = lease.observe(now)
            if min(unanswered, now - gateway.heard, now - gateway.probed) >= QUIET:
                self._start_probe(gateway)
            if gateway.health is Health.SILENT and still >= QUIET:
                stuck.append(lease)
        for gateway in self._gateways:
            if gateway.health is not Health.READY and now >= gateway.retry_at:
                self._start_probe(gateway)
        if stuck and self._has_better_place(now):
            for lease in stuck:
                lease.cut()

    def _has_better_place(self, now: float) -> bool:
        """Silence may also be the fault of this machine or its link. So another gateway has to
        answer the same probe. Starts such a probe if none has been answered just now.
        """
        others = [gateway for gateway in self._gateways if not gateway.is_down]
        if any(now - gateway.confirmed < QUIET for gateway in others):
            return True
        others = [gateway for gateway in others if now - gateway.probed >= QUIET]
        if others:
            self._start_probe(min(others, key=lambda each: (each.rank(now), each.turn)))
        return False

    def _start_probe(self, gateway: Gateway, *, is_in_doubt: bool = True) -> None:
        def probe() -> None:
            began = time.monotonic()
            health, told = self._probe(gateway.target)
            with self._lock:
                if health is Health.READY:
                    gateway.nearness.note_id(time.monotonic(), told)
                gateway.note_probe(began, time.monotonic(), health)

        gateway.is_being_probed = gateway.is_being_probed or _start(probe)
        gateway.is_in_doubt |= is_in_doubt and gateway.is_being_probed


_balancers: dict[Hashable, Balancer] = {}


def shared(key: Hashable, make: Callable[[], Balancer]) -> Balancer:
    """The balancer of this process for these endpoints and settings."""
    found = _balancers.get(key)
    return _balancers.setdefault(key, make()) if found is None else found


def _start(task: Callable[[], None]) -> bool:
    """A process that exits or is at its limit starts no thread. Its requests are still sent."""
    try:
        threading.Thread(target=task, name="strongroom-gateways", daemon=True).start()
    except RuntimeError:
        return False
    return True


def _after_fork() -> None:
    for balancer in _balancers.values():
        balancer._start_afresh()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
