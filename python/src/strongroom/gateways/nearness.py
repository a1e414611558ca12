"""What a gateway calls itself in hints, and whether it is much slower than the others. No I/O."""

from __future__ import annotations

import math
from statistics import median_high

HEADER = "x-strongroom-gateway"
"""In each response of a gateway that is near some disk."""
BALANCED_FOR = 300.0
"""Seconds for which an address that has answered with two ids is taken for a load balancer."""
MIN_TIMED_BYTES = 256 << 10
"""A shorter response shows the latency, and not the throughput."""
PACE_KEPT = 30.0
SLOW_FACTOR, SLACK = 4, 0.25
"""A gateway is left if a response takes so many times as long as at the others, and the slack."""
LEFT_FACTOR, LEFT_FOR = 8, (5.0, 60.0)
"""It is left for so many times that long, within the bounds. Each new try may cost as much."""
ENDURED_FOR = 60.0
"""Seconds for which a gateway is not left again if others were not twice as fast with its bytes.

In a saturated hall, the host with the most data has the longest queue, whoever is asked.
"""


class Nearness:
    def __init__(self) -> None:
        self.heard = -math.inf
        """When it has last told its id, or that it has none."""
        self._id: str | None = None
        self._balanced_until = self._slow_until = self._endured_until = self._paced = -math.inf
        self._pace = self._slow_pace = 0.0

    @property
    def has_id(self) -> bool:
        return self._id is not None

    def id(self, now: float) -> str | None:
        """None while no hint should lead to it."""
        return self._id if now >= max(self._balanced_until, self._slow_until) else None

    def is_slow(self, now: float) -> bool:
        return now < self._slow_until

    def pace(self, now: float) -> float | None:
        """Seconds for a byte of its last near response."""
        return self._pace if now < self._paced + PACE_KEPT else None

    def note_id(self, now: float, told: str | None) -> None:
        if self._id and told and told != self._id:
            self._balanced_until = now + BALANCED_FOR
        self._id, self.heard = told, now

    def note_response(self, now: float, size: int, seconds: float, others: list[float]) -> None:
        """A near response has ended. `others` are the paces of the other gateways."""
        if size >= MIN_TIMED_BYTES:
            self._pace, self._paced = seconds / size, now
        usual = median_high(others or [math.inf]) * max(size, MIN_TIMED_BYTES)
        if seconds > SLACK + SLOW_FACTOR * usual and now >= self._endured_until:
            self._slow_pace = seconds / max(size, MIN_TIMED_BYTES)
            self._slow_until = now + min(max(LEFT_FACTOR * seconds, LEFT_FOR[0]), LEFT_FOR[1])

    def note_detour(self, now: float, size: int, seconds: float) -> None:
        """A response has ended whose bytes had no near gateway to ask."""
        if self.is_slow(now) and 2 * seconds > self._slow_pace * max(size, MIN_TIMED_BYTES):
            self._slow_until, self._endured_until = now, now + ENDURED_FOR
