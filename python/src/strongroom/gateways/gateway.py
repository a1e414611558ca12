"""What a process knows about one gateway. Times are those of `time.monotonic`. No I/O."""

from __future__ import annotations

import logging
import math
import random
from enum import Enum

from strongroom.gateways.endpoints import Target
from strongroom.gateways.nearness import Nearness

FIRST_PAUSE = 1.0
LONGEST_PAUSE = 10.0
"""Seconds between the probes of a gateway that was left."""
AVOIDED = 5.0
"""Seconds for which others are preferred to a gateway that has answered with an error of its own.
A gateway that fails quickly has the fewest open requests, and would otherwise get the most."""

chance = random.SystemRandom()
"""All ranks of a job give the module `random` the same seed, and rely on its sequence."""


class Health(Enum):
    READY = "is in use again"
    DRAINING = "is draining"
    """It answers, and closes each connection after its response."""
    CLOSED = "takes no connections"
    """It may still finish the requests that it has."""
    SILENT = "does not answer"
    """A probe has timed out, or found no route."""


class Gateway:
    def __init__(
        self, target: Target, health: Health = Health.READY, nearness: Nearness | None = None
    ) -> None:
        self.target = target
        self.health = health
        self.nearness = nearness or Nearness()
        self.turn = chance.random()
        """Of equal gateways, the one with the lowest turn is next. Each process has its own order,
        so the ranks of a job do not all begin at one gateway."""
        self.is_being_probed = False
        self.is_in_doubt = False
        """Its probe is not only for its id. Otherwise forked workers would all avoid it, and meet
        at the gateway that their parent knows."""
        self.heard = -math.inf
        """The last response, to a request or a probe."""
        self.probed = -math.inf
        """The end of the last probe."""
        self.confirmed = -math.inf
        """The last response to a probe."""
        self.retry_at = -math.inf
        """The next probe, unless it is ready."""
        self._pause = FIRST_PAUSE
        self._avoided_until = -math.inf

    @property
    def is_down(self) -> bool:
        return self.health in (Health.CLOSED, Health.SILENT)

    def rank(self, now: float) -> tuple[bool, ...]:
        """Requests go to the gateways of the lowest rank, even if all are down."""
        if self.is_down:
            return (True,)
        is_doubted = self.is_in_doubt or now < self._avoided_until or self.nearness.is_slow(now)
        return False, self.target.is_spare, self.health is Health.DRAINING, is_doubted

    def near_id(self, now: float) -> str | None:
        """None while near reads should not ask it."""
        is_usable = self.health is Health.READY and now >= self._avoided_until
        return self.nearness.id(now) if is_usable and not self.target.is_spare else None

    def note_response(self, now: float, health: Health, *, is_error: bool) -> None:
        """A response also closes its connection after some refusals. The probe that follows tells
        that from a drain.
        """
        self.heard = now
        if is_error:
            self._avoided_until = now + AVOIDED
        self._change(health)

    def note_failure(self) -> None:
        """A connection has failed. A probe follows, because the gateway may be well."""
        if not self.is_down:
            self._change(Health.CLOSED)

    def note_probe(self, began: float, now: float, health: Health) -> None:
        self.is_being_probed, self.is_in_doubt, self.probed = False, False, now
        if health in (Health.READY, Health.DRAINING):
            self.heard = self.confirmed = now
        elif self.heard > began:
            # It serves the connections that it has, and has no room for another.
            health = self.health
        self._change(health)
        if health is not Health.READY:
            self.retry_at = now + self._pause * chance.uniform(0.5, 1)
            self._pause = min(2 * self._pause, LONGEST_PAUSE)

    def _change(self, health: Health) -> None:
        if health is self.health:
            return
        self.health = health
        if health is Health.READY:
            self._pause, self.retry_at = FIRST_PAUSE, -math.inf
        level = logging.WARNING if health is Health.SILENT else logging.INFO
        logging.getLogger("strongroom").log(level, "the gateway %s %s", self.target, health.value)
