"""Reads rows from the files of one index."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain
from typing import Any, NamedTuple

from strongroom.errors import ErasedError
from strongroom.index.kind import Entry
from strongroom.index.lookup import Index
from strongroom.reads import Reads, run, together
from strongroom.rows import arrow, described, partitions
from strongroom.rows.kind import is_arrow
from strongroom.rows.layout import Details, Layout, Span, arrow_library
from strongroom.rows.memory import Limits, Memory
from strongroom.rows.order import Shape
from strongroom.rows.parquet import Footer

MEASURED_ROWS = 16
"""The files of so many rows decide the `Shape`, and with it the order of version 2."""
CHECKED_ROWS = 256
CHECKED_FILES = 2000
Group = tuple[str, int]
"""The name of a file, and the number of a row group in it."""


class _File(NamedTuple):
    entry: Entry
    layout: Layout
    columns: list[str] | None
    """The wanted columns that the file has."""
    partition: dict[str, Any]
    """The values of the other wanted columns."""


class Files:
    """Threads and forked processes may share it."""

    def __init__(self, index: Index, columns: list[str] | None, has_partitions: bool) -> None:
        self._index, self._columns, self._has_partitions = index, columns, has_partitions
        self._memory = Memory()
        self._shape: Shape | None = None
        self._types: partitions.Types | None = None

    def rows(self, places: list[tuple[Entry, int]], limits: Limits) -> Reads[list[dict[str, Any]]]:
        files = yield from self._open({entry.name: entry for entry, _ in places}, limits)
        wanted: dict[Group, list[tuple[int, int]]] = {}
        rows: list[dict[str, Any]] = []
        for at, (entry, row) in enumerate(places):
            file = files[entry.name]
            rows.append(dict(file.partition))
            if file.columns != []:
                group = bisect_right(file.layout.starts, row) - 1
                wanted.setdefault((entry.name, group), []).append(
                    (at, row - file.layout.starts[group])
                )
        tables = self._memory.get(wanted)
        spans = {
            (name, group): files[name].layout.spans(group, files[name].columns)
            for name, group in wanted
            if (name, group) not in tables
        }
        sizes = {key: sum(length for _, length in each) for key, each in spans.items()}
        loaded = self._memory.load(sizes, partial(self._load, files, spans, limits))
        for key, table in chain(tables.items(), loaded):
            # `take` would join the chunks of each column first, and does not know every type.
            for at, row in wanted[key]:
                rows[at] = table.slice(row, 1).to_pylist()[0] | rows[at]
        self._memory.count_rows(len(rows))
        return rows

    def shape(self) -> Shape:
        """It is the same with any index of these files, and for any columns."""
        if self._shape is None:
            entries = self._spread(MEASURED_ROWS)
            details = run(together([self._details(entry) for entry in entries]))
            self._shape = Shape(
                max(sum(each.group_rows for each in details) // len(details), 1),
                max(sum(each.group_bytes for each in details) // len(details), 1),
                sum(each.parsed_bytes for each in details) // len(details),
                self._index.head.shards,
            )
        return self._shape

    def check_earlier_index(self) -> None:
        """Earlier releases indexed tables like plain folders, and trusted a footer's 0 rows.

        A process cannot look at millions of entries. It looks at the first ones, and at a sample.
        """
        index = self._index
        if "partitions" not in index.head.facts:
            names = {index.head.last, *(entry.name for entry in self._spread(CHECKED_ROWS))}
            described.refuse_tables(index.folder, names, (), names)
        elif index.is_stored:
            return
        # An index in memory may have taken entries from a stored one.
        first = run(index.first_entries(CHECKED_FILES if index.is_stored else index.head.shards))
        unsure = (entry for entry in first if not Details(*entry.details).parsed_bytes)
        empty = [entry for entry in unsure if not entry.units and Details(*entry.details).groups]
        with suppress(ErasedError):
            run(together([self._layout(entry) for entry in empty]))

    def _spread(self, count: int) -> list[Entry]:
        rows = [(2 * each + 1) * len(self._index) // (2 * count) for each in range(count)]
        return [entry for entry, _ in run(self._index.locate(rows))]

    def _details(self, entry: Entry) -> Reads[Details]:
        details = Details(*entry.details)
        return details if details.group_rows else (yield from self._footer(entry)).details()

    def _open(self, entries: dict[str, Entry], limits: Limits) -> Reads[dict[str, _File]]:
        files: dict[str, _File] = self._memory.get(entries)
        wanted = [entry for name, entry in entries.items() if name not in files]
        layouts = yield from together([self._layout(entry) for entry in wanted])
        for entry, layout in zip(wanted, layouts, strict=True):
            files[entry.name] = yield from self._file(entry, layout)
            self._memory.put(entry.name, files[entry.name], layout.size, limits)
        return files

    def _layout(self, entry: Entry) -> Reads[Layout]:
        if is_arrow(entry.name):
            return (yield from arrow.read_batches(self._index, entry))
        footer = yield from self._footer(entry)
        if footer.starts[-1] != entry.units:
            address = self._index.folder.address(entry.name)
            raise self._index.stale(
                f"{address} has {footer.starts[-1]} rows, but the index counts {entry.units}"
            )
        return footer

    def _footer(self, entry: Entry) -> Reads[Footer]:
        length = Details(*entry.details).layout_bytes
        [body] = yield from self._read([(entry, (entry.size - length, length))])
        return Footer(body, entry.size)

    def _file(self, entry: Entry, layout: Layout) -> Reads[_File]:
        absent = [name for name in self._columns or () if name not in layout.names]
        if not absent and not self._has_partitions:
            return _File(entry, layout, self._columns, {})
        values = partitions.values((yield from self._partition_types()), self._index.key(entry))
        values = {name: value for name, value in values.items() if name not in layout.names}
        if unknown := [name for name in absent if name not in values]:
            address, names = self._index.folder.address(entry.name), [*layout.names, *values]
            raise ValueError(f"{address} has no column {unknown[0]!r}, only {names}")
        columns = self._columns and [name for name in self._columns if name not in absent]
        partition = values if self._has_partitions else {name: values[name] for name in absent}
        return _File(entry, layout, columns, partition)

    def _partition_types(self) -> Reads[partitions.Types]:
        if self._types is None:
            head = self._index.head
            types = dict(head.facts.get("partitions") or {})
            if head.facts.get("partitions") is None:
                for entry in (yield from self._index.first_entries(head.shards)):
                    partitions.add_types(types, entry.name if entry.units else "")
            partitions.add_types(types, self._index.folder.prefix)
            self._types = types
        return self._types

    def _load(
        self,
        files: dict[str, _File],
        spans: dict[Group, list[Span]],
        limits: Limits,
        groups: Sequence[Group],
    ) -> dict[Group, Any]:
        """It makes its own request: other threads wait, and a shared round may be a while off."""
        shared = {key: files[key[0]].layout.shared_spans(key[1]) for key in groups}
        reused = {(name, span) for (name, _), each in shared.items() for span in each}
        bodies = self._memory.get(reused)
        own = [(name, span) for name, group in groups for span in spans[name, group]]
        wanted = [*reused.difference(bodies), *own]
        found = run(self._read((files[name].entry, span) for name, span in wanted))
        bodies.update(zip(wanted, found, strict=True))
        for each in reused:
            self._memory.put(each, bodies[each], len(bodies[each]), limits)
        tables = {}
        for key in groups:
            needed = {span: bodies[key[0], span] for span in shared[key] + spans[key]}
            tables[key], size = self._decode(files[key[0]], key[1], needed)
            self._memory.put(key, tables[key], size, limits)
        return tables

    def _decode(self, file: _File, group: int, bodies: dict[Span, bytes]) -> tuple[Any, int]:
        pyarrow, starts = arrow_library(), file.layout.starts
        try:
            table, size = file.layout.decode(group, file.columns, bodies)
            if len(table) != starts[group + 1] - starts[group]:
                raise OSError(f"it has {len(table)} rows, not {starts[group + 1] - starts[group]}")
        except (pyarrow.ArrowException, OSError) as error:
            address = self._index.folder.address(file.entry.name)
            raise ValueError(f"{address}: row group {group} cannot be read: {error}") from error
        return table, size

    def _read(self, spans: Iterable[tuple[Entry, Span]]) -> Reads[list[bytes]]:
        origin, key = self._index.folder.origin, self._index.key
        return origin.read([origin.item(key(entry), span, entry.etag) for entry, span in spans])
