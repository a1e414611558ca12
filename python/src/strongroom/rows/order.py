"""The shuffled orders of rows. This module does no I/O.

A row cannot be read without its row group, so both orders keep neighbours together. They know only
the usual size of a row group, not where each one begins.

The orders and their constants are part of the interface: a state that was saved by one release is
resumed by later ones.
"""

from __future__ import annotations

import hashlib
from typing import NamedTuple

from strongroom.order import Permutation

BLOCK_GROUPS = 8
OPEN_BYTES = 256 << 20
"""For the decoded row groups at the places of a process."""
MOST_PLACES = 256
SHARED_STREAMS = 4
"""The places of so many streams fit into one process."""
STRIPE_GROUPS = 8
LANE_BLOCK_GROUPS = 16
GROUP_WINDOWS = 4


class BlockOrder:
    """Version 1.

    1. The rows are rotated by a random number, and cut into blocks of eight mean row groups.
    2. The blocks are shuffled. Within a block, the rows of each eighth are shuffled.
    3. This sequence is cut into streams, which take turns with a run of rows each.
    """

    def __init__(self, rows: int, group: int, streams: int, run: int, seed: int, epoch: int):
        self._rows, self._group, self._streams, self._run = rows, group, streams, run
        digest = hashlib.blake2b(f"strongroom rows 1 {seed} {epoch}".encode(), digest_size=8)
        self._rotation = int.from_bytes(digest.digest(), "big")
        self._stream_rows = rows // (streams * run) * run
        self._blocks = Permutation(rows // (group * BLOCK_GROUPS), seed, epoch)
        self._within = Permutation(group, seed, epoch)
        self._last = Permutation(rows % group, seed, epoch)

    def row(self, position: int) -> int:
        if position < self._stream_rows * self._streams:
            turn, within = divmod(position, self._run)
            runs, stream = divmod(turn, self._streams)
            position = stream * self._stream_rows + runs * self._run + within
        part, within = divmod(position, self._group)
        if part == self._rows // self._group:
            within = self._last[within]
        else:
            within = self._within[(within + part) % self._group]
        block, eighth = divmod(part, BLOCK_GROUPS)
        if block < len(self._blocks):
            part = self._blocks[block] * BLOCK_GROUPS + eighth
        return (part * self._group + within + self._rotation) % self._rows


class Shape(NamedTuple):
    """What version 2 knows of the files."""

    group_rows: int
    group_bytes: int
    layout_bytes: int
    """Of one file, in memory."""
    files: int

    def places(self, streams: int, run: int) -> int:
        """How many places of one stream fit into memory.

        A process has room for two row groups at each place, but needs only one layout there.
        """
        layout = self.layout_bytes // 2
        fitting = max(
            OPEN_BYTES // (self.group_bytes + layout),
            (OPEN_BYTES - self.files * layout) // self.group_bytes,
        )
        most = MOST_PLACES // min(streams, SHARED_STREAMS)
        return max(min(fitting // sharing_streams(streams, run), most), 1)


def sharing_streams(streams: int, run: int) -> int:
    """The streams that share `OPEN_BYTES`. With runs of one row, a batch comes from all of them."""
    return streams if run == 1 else min(streams, SHARED_STREAMS)


class LaneOrder:
    """Version 2.

    1. The rows are rotated by a random number, and cut into stripes of at least eight row groups.
       The streams own the stripes in turn. So each stream spans all rows, and shares few groups.
    2. Each stripe is cut into lanes, until a stream has up to `places` of them.
    3. A stream takes one row from each of its lanes, again and again, in a changing order.
    4. The streams take turns with a run of rows each. The rows that fill no turn come last.

    All lanes advance alike, but every second one is mirrored. So two neighbours reach their border
    at the same time, and the row group on it is decoded once.
    """

    def __init__(
        self, rows: int, group: int, places: int, streams: int, run: int, seed: int, epoch: int
    ) -> None:
        self._rows, self._streams, self._run = rows, streams, run
        digest = hashlib.blake2b(f"strongroom rows 2 {seed} {epoch}".encode(), digest_size=8)
        self._salt = int.from_bytes(digest.digest(), "big")
        stream_rows = rows // (streams * run) * run
        self._in_streams = stream_rows * streams
        places = max(min(places, stream_rows), 1)
        stripes = max(min(stream_rows // (STRIPE_GROUPS * group), places), 1)
        # Fewer stripes with more lanes each leave fewer places unused.
        self._stripe_lanes = -(-places // stripes)
        self.places = places // self._stripe_lanes * self._stripe_lanes
        self._turn = list(Permutation(self.places, seed, epoch))
        self._lane_rows, self._longer_lanes = divmod(stream_rows, self.places)
        # A short window seldom needs two row groups, and lanes open new ones at different times.
        window = group if places == 1 else -(-group // GROUP_WINDOWS)
        self._lane = _Lane(self._lane_rows, group, window, seed, epoch)
        self._rest = _Lane(rows - self._in_streams, group, window, seed, epoch)

    def row(self, position: int) -> int:
        if position < self._in_streams:
            turn, within = divmod(position, self._run)
            runs, stream = divmod(turn, self._streams)
            row = self._row_of_stream(stream, runs * self._run + within)
        else:
            row = self._in_streams + self._rest.row(position - self._in_streams, 0)
        return (row + self._salt) % self._rows

    def _row_of_stream(self, stream: int, position: int) -> int:
        step, place = divmod(position, self.places)
        if step < self._lane_rows:
            # Without the shift, a rank would get the same places in every step.
            place = self._turn[(place + _scrambled(self._salt + step)) % self.places]
            step = self._lane.row(step, place * self._streams + stream)
        stripe, lane = divmod(place, self._stripe_lanes)
        first = self._before(place - lane)
        stripe_rows = self._before(place - lane + self._stripe_lanes) - first
        shift = first * (self._streams - 1) + stream * stripe_rows
        if ((stripe * self._streams + stream) * self._stripe_lanes + lane) % 2:
            return shift + self._before(place + 1) - 1 - step
        return shift + self._before(place) + step

    def _before(self, place: int) -> int:
        """The rows of one stream in its lanes before this one."""
        return place * self._lane_rows + min(place, self._longer_lanes)


class _Lane:
    """Shuffles blocks of at least sixteen row groups, and the rows of each window in a block.

    The last block stays last, because some lanes have one more row after it.
    """

    def __init__(self, rows: int, group: int, window: int, seed: int, epoch: int) -> None:
        self._window, self._windows = window, rows // window
        blocks = max(rows // (LANE_BLOCK_GROUPS * group), 1)
        self._block_windows = max(self._windows // blocks, 1)
        self._shuffled_blocks = blocks - 1
        self._blocks = Permutation(blocks - 1, seed, epoch)
        self._within = Permutation(window, seed, epoch)
        self._last = Permutation(rows % window, seed, epoch)

    def row(self, step: int, lane: int) -> int:
        window, within = divmod(step, self._window)
        rows = self._within if window < self._windows else self._last
        within = rows[(within + _scrambled((lane << 32) + window)) % len(rows)]
        block, number = divmod(window, self._block_windows)
        if block < self._shuffled_blocks:
            window = self._blocks[block] * self._block_windows + number
        return window * self._window + within


def _scrambled(number: int) -> int:
    number = number * 0x9E3779B97F4A7C15 % 2**64
    return (number ^ number >> 32) * 0x9E3779B97F4A7C15 % 2**64 >> 32
