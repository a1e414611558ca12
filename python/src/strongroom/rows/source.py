"""`Rows`: its settings, its orders, and what it warns of."""

from __future__ import annotations

import copy
import math
import statistics
import sys
from collections.abc import Callable, Sequence
from typing import Any

from strongroom.call import erased_error
from strongroom.client import Client
from strongroom.errors import ErasedError
from strongroom.index.opening import open_index
from strongroom.index.source import IndexedSource
from strongroom.part import Part
from strongroom.reads import Reads
from strongroom.rows import order as orders
from strongroom.rows.files import Files
from strongroom.rows.kind import RowKind
from strongroom.rows.memory import Limits
from strongroom.source import Order, Ordering, Undecodable

FIRST_LIMITS = Limits(320 << 20, 256, sys.maxsize)
"""Of the memory for version 1."""
SPARE = 12
"""Room for the dictionaries of Arrow files beside row groups that exceed the budget."""
GOOD_PLACES = 60
"""An order warns if it reads at fewer places at once."""


class Rows(IndexedSource[dict[str, Any]]):
    """Each row is a sample: a dictionary of its `columns`, as pyarrow's `to_pylist` returns it.

    `prefix` is a folder, or one file. A folder such as `lang=de/` is a column if `columns` names
    it, or with `partitions`. The shuffled order takes `run` rows from each of `streams` in turn.
    With `run` as the batch size and `streams` as ranks times workers, each row group is read by one
    process only.

    Files end in .parquet, .parq, .pq, .arrow, .arrows, .feather or .ipc. Unlike in pyarrow, folders
    in the prefix are partitions too, and a column in the file overrides a partition of that name.

    Without an index, an Arrow stream costs up to one request for each record batch at the start. In
    order 1, a process caches 320 MiB, or the row groups of its last 256 rows if these are larger.
    """

    _loses_rows = True

    def __init__(
        self,
        bucket: str,
        prefix: str | Sequence[str] = "",
        *,
        columns: Sequence[str] | None = None,
        partitions: bool = False,
        streams: int = 4,
        run: int = 1,
        client: Client | None = None,
        index: bool = True,
    ) -> None:
        if streams < 1 or run < 1:
            raise ValueError(f"streams={streams}, run={run}: both are at least 1")
        if isinstance(columns, str) or (columns is not None and not columns):
            raise ValueError(f"columns={columns!r}: it is a list with at least one name")
        self.columns = None if columns is None else list(columns)
        self.partitions, self.streams, self.run = partitions, streams, run
        self._version = 1
        self._index = open_index(RowKind(), bucket, prefix, client, use_stored=index)
        self._prepare()
        self._files.check_earlier_index()

    def _prepare(self) -> None:
        self._groups = int(self._index.head.facts["groups"])
        self._group_rows = -(-len(self) // self._groups)
        self._files = Files(self._index, self.columns, self.partitions)
        self._erased: set[str] = set()
        """The keys of files that are known to be erased. Their cached rows are not used."""

    @property
    def fingerprint(self) -> str:
        return f"{self._index.head.fingerprint}/{self._group_rows}/{self.streams}/{self.run}"

    def in_order(self, ordering: Ordering) -> Rows:
        other = copy.copy(self)
        other._version = ordering.version
        return other

    def order(self, seed: int | None, epoch: int) -> Order:
        if seed is None:
            return super().order(seed, epoch)
        return self._shuffled(len(self), self._usual_rows(), seed, epoch)

    def order_of_part(self, part: Part, seed: int | None, epoch: int) -> Callable[[int], int]:
        if seed is None or not len(part):
            return super().order_of_part(part, seed, epoch)
        group = self._usual_rows()
        if len(part) < len(self):
            # A part may be thin everywhere, or dense in a few files.
            rows = [part[(2 * each + 1) * len(part) // 18] for each in range(9)]
            group = statistics.median_low(self._rows_near(part, row, group) for row in rows)
        return self._shuffled(len(part), group, seed, epoch)

    def poor_order(self, ordering: Ordering) -> str | None:
        if ordering.version == 1:
            # Only runs of earlier releases have this order, and they cannot change it.
            return None
        address, shape = self._index.folder.address(""), self._files.shape()
        places = shape.places(self.streams, self.run)
        streams = self._streams_of_reader(ordering)
        needed = min(streams * places, self._groups) * shape.group_bytes
        if streams > orders.sharing_streams(self.streams, self.run) and needed > orders.OPEN_BYTES:
            return (
                f"each worker reads {streams} streams of {address}, and has no room for their row "
                "groups, so it reads them again and again. When you begin a new run, pass "
                f"streams={ordering.readers}, run={ordering.batch_size} to Rows"
            )
        if (mixed := places * self.streams) < min(GOOD_PLACES, self._groups):
            return (
                f"the row groups of {address} take {shape.group_bytes / 2**20:.1f} MiB each and "
                f"its footers {shape.layout_bytes / 2**20:.1f} MiB, so only {mixed} "
                "row groups are mixed at a time. If the rows are sorted, write them again: "
                "shuffled, or in row groups of 2 MiB and files of 200 row groups"
            )
        return None

    def name_of(self, index: Any) -> str:
        return self._index.name_of(index, "row")

    def reads(self, indices: Sequence[int]) -> Reads[list[Any]]:
        places = yield from self._index.locate(indices)
        origin = self._index.folder.origin
        keys = [self._index.key(file) for file, _ in places]
        while True:
            kept = [at for at, key in enumerate(keys) if key not in self._erased]
            try:
                rows = yield from self._files.rows([places[at] for at in kept], self._limits())
                break
            except ErasedError as error:
                self._erased.add(error.key)
        found = dict(zip(kept, rows, strict=True))
        return [
            found[at] if at in found else Undecodable(erased_error(origin.bucket, origin.item(key)))
            for at, key in enumerate(keys)
        ]

    def _limits(self) -> Limits:
        if self._version == 1:
            return FIRST_LIMITS
        # However large row groups are, each stream needs a layout and up to three of them.
        most = 4 * orders.sharing_streams(self.streams, self.run) + SPARE
        return Limits(2 * orders.OPEN_BYTES, max(self._group_rows, FIRST_LIMITS.kept_rows), most)

    def _usual_rows(self) -> int:
        return self._group_rows if self._version == 1 else self._files.shape().group_rows

    def _shuffled(self, rows: int, group: int, seed: int, epoch: int) -> Callable[[int], int]:
        if self._version == 1:
            return orders.BlockOrder(rows, group, self.streams, self.run, seed, epoch).row
        places = self._files.shape().places(self.streams, self.run)
        return orders.LaneOrder(rows, group, places, self.streams, self.run, seed, epoch).row

    def _rows_near(self, part: Part, row: int, group: int) -> int:
        """The rows of the part in a row group that begins or ends with this one of them."""
        after = part.before(min(row + group, len(self))) - part.before(row)
        return max(after, part.before(row + 1) - part.before(max(row + 1 - group, 0)))

    def _streams_of_reader(self, ordering: Ordering) -> int:
        period = math.gcd(self.streams * self.run, ordering.readers * ordering.batch_size)
        runs = -(-ordering.batch_size // self.run)
        return min(self.streams, runs * self.streams * self.run // period)
