"""Reads an index where samples need it: the path to a shard, and a row of its table.

A rank among a thousand needs a thousandth of the rows, so rows are read one by one. A process that
comes back to the same part of a table reads that part whole, and keeps it.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from typing import Any

from strongroom.batch import Missing
from strongroom.call import ERASED
from strongroom.errors import StaleIndexError
from strongroom.guard import Guard
from strongroom.index import table
from strongroom.index.build import catalog_name, kept_name, of_entries
from strongroom.index.cache import Cache
from strongroom.index.catalog import LEAF_ENTRIES, Node, Pointer, decode_head, decode_node
from strongroom.index.kind import Entry, Folder, Kind, table_name
from strongroom.reads import Reads, run

CACHE_BYTES = 64 << 20
CHILD_BYTES = 400
"""About what an entry or a pointer takes in memory."""
PART_ROWS = 256
WHOLE_PART_FROM = 4
"""The use of a part of a table from which it is read whole."""
USES_BYTES = 200
HEAD_BYTES = 16 << 10


class Index:
    """The index of one data set. Threads and forked processes may share it."""

    named: Sequence[str] = ()
    """The keys and patterns that chose its shards, unless it has a whole folder."""
    extends: Index | None = None
    """The stored index of its folder, if that lacks some of its shards."""
    use_stored = True
    """Whether the program allows a stored catalog."""
    guard: Guard | None = None
    """If a new run must not read these files, or not without comparing them with the folder."""

    def __init__(
        self,
        kind: Kind,
        folder: Folder,
        start: bytes,
        tables: dict[str, bytes] | None = None,
        name: str | None = None,
    ) -> None:
        """`start` is the beginning of a stored catalog. With `tables`, it is a whole one."""
        self.kind, self.folder, self.is_stored = kind, folder, tables is None
        self._options, self._name = kind.options(), name or catalog_name(kind)
        self._start, self._tables = start, tables or {}
        self._nodes: Cache[Node] = Cache(CACHE_BYTES)
        self._parts: Cache[bytes] = Cache(CACHE_BYTES)
        self._uses: Cache[int] = Cache(CACHE_BYTES // 8)
        decoded = decode_head(start)
        if decoded is None or decoded[0].kind != kind.name:
            raise self._damaged()
        self.head, self._nodes_at = decoded

    def __len__(self) -> int:
        return self.head.root.units

    @property
    def word(self) -> str:
        """A digest of the ETags of its shards."""
        return self.head.contents[:16]

    def entries(self) -> Iterator[Entry]:
        """All of them, in bounded memory."""

        def below(pointers: list[Pointer]) -> Iterator[Entry]:
            nodes = run(self._read_nodes(pointers))
            for _, children, is_leaf in map(nodes.__getitem__, pointers):
                yield from children if is_leaf else below(children)

        return below([self.head.root])

    def table_in_memory(self, entry: Entry) -> bytes:
        """Empty if the table is stored, or if the shard has none."""
        return self._tables.get(entry.name, b"")

    def with_entries(self, entries: list[Entry]) -> Index:
        """An index in memory of some of its shards."""
        start = of_entries(self.kind, self.folder, entries)
        other = Index(self.kind, self.folder, start, self._tables)
        other.named, other.use_stored = self.named, self.use_stored
        return other

    def key(self, entry: Entry) -> str:
        return self.folder.prefix + entry.name

    def locate(self, units: Sequence[int]) -> Reads[list[tuple[Entry, int]]]:
        """The shard of each unit, and the number of the unit in it."""
        all_units = range(len(self))
        numbers = [all_units[unit] for unit in units]
        places: list[Pointer] = [self.head.root] * len(numbers)
        while places:
            nodes = yield from self._read_nodes(places)
            children = []
            for at, pointer in enumerate(places):
                starts, node_children, is_leaf = nodes[pointer]
                child = bisect_right(starts, numbers[at]) - 1
                numbers[at] -= starts[child]
                children.append(node_children[child])
            if is_leaf:
                return list(zip(children, numbers, strict=True))
            places = children
        return []

    def name_of(self, unit: int, what: str) -> str:
        """For people, such as `row 7 of s3://corpus/0.parquet`."""
        [(entry, number)] = run(self.locate([unit]))
        return f"{what} {number} of {self.folder.address(entry.name)}"

    def first_entries(self, count: int) -> Reads[list[Entry]]:
        """At least so many entries from the first one on, or all of them."""
        pointers = [self.head.root]
        while True:
            children = []
            nodes = yield from self._read_nodes(pointers)
            for pointer in pointers:
                children += nodes[pointer].children
            if nodes[pointers[0]].is_leaf:
                return children
            pointers = children[: count // LEAF_ENTRIES + 1]

    def entries_around(self, first: int, last: int) -> Reads[list[Entry]]:
        """At least those from the entry with one unit to the entry with another."""
        level: list[tuple[int, Any]] = [(0, self.head.root)]
        while True:
            nodes = yield from self._read_nodes([pointer for _, pointer in level])
            is_leaf = nodes[level[0][1]].is_leaf
            level = [
                (base + start, child)
                for base, pointer in level
                for start, child in zip(*nodes[pointer][:2], strict=False)
                if base + start <= last and base + start + child.units >= first
            ]
            if is_leaf:
                return [entry for _, entry in level]

    def rows(self, places: Sequence[tuple[Entry, int]]) -> Reads[list[bytes]]:
        """Rows of tables, each by its shard and its number."""
        stored, wanted = [], []
        for at, (entry, number) in enumerate(places):
            part, within = divmod(number, PART_ROWS)
            key = entry.name, part
            if (known := self._tables.get(entry.name)) is not None:
                stored.append((known, table.row_offset(number)))
            elif (known := self._parts.get(key)) is not None:
                stored.append((known, within * table.STORED_ROW_BYTES))
            else:
                uses = (self._uses.get(key) or 0) + 1
                self._uses.put(key, uses, USES_BYTES)
                first, count = number, 1
                if uses >= WHOLE_PART_FROM:
                    first, count = number - within, min(PART_ROWS, entry.rows - number + within)
                span = entry, table.row_offset(first), count * table.STORED_ROW_BYTES
                wanted.append((at, key if uses >= WHOLE_PART_FROM else None, span))
                stored.append((b"", (number - first) * table.STORED_ROW_BYTES))
        bodies = yield from self.spans([span for _, _, span in wanted])
        for (at, whole, _), body in zip(wanted, bodies, strict=True):
            stored[at] = body, stored[at][1]
            if whole:
                self._parts.put(whole, body, len(body) + USES_BYTES)
        rows = []
        for (entry, number), (body, at) in zip(places, stored, strict=True):
            piece = body[at : at + table.STORED_ROW_BYTES]
            if (row := table.checked_row(piece, table.row_seed(entry), number)) is None:
                raise self.wrong_table(entry)
            rows.append(row)
        return rows

    def spans(self, spans: Sequence[tuple[Entry, int, int]]) -> Reads[list[bytes]]:
        """Bytes of tables, each by shard, offset and length."""
        origin = self.folder.origin
        items = [
            origin.item(table_name(self.key(entry)), (offset, length))
            for entry, offset, length in spans
            if length and entry.name not in self._tables
        ]
        found = iter((yield from origin.find(items)))
        bodies = []
        for entry, offset, length in spans:
            known = self._tables.get(entry.name) if length else b""
            body = next(found) if known is None else known[offset : offset + length]
            if isinstance(body, Missing) and body.code == ERASED:
                raise self.wrong_table(entry, "was erased")
            if isinstance(body, Missing) and body.code != "InvalidRange":
                raise self.wrong_table(entry, "is missing, or this access key may not read it")
            if isinstance(body, Missing) or len(body) != length:
                raise self.wrong_table(entry, "is cut short, or of another shard")
            bodies.append(body)
        return bodies

    def wrong_table(
        self, entry: Entry, fault: str = "is stale, damaged or of another shard"
    ) -> StaleIndexError:
        return self.stale(f"the index of {self.folder.address(entry.name)} {fault}")

    def stale(self, what: str) -> StaleIndexError:
        command = f"python -m strongroom index {self.folder.address('')} {self._options}"
        return StaleIndexError(
            f"{what}. Write the index again: {command}. Where you cannot write, pass index=False"
        )

    def _read_nodes(self, pointers: Sequence[Pointer]) -> Reads[dict[Pointer, Node]]:
        nodes, wanted = {}, []
        for pointer in dict.fromkeys(pointers):
            begin = self._nodes_at + pointer.offset
            if (node := self._nodes.get(pointer)) is None:
                node = self._keep(pointer, self._start[begin : begin + pointer.length])
            if node is None:
                wanted.append(pointer)
            else:
                nodes[pointer] = node
        if wanted:
            first = self._name
            wanted = yield from self._fetch_nodes(first, wanted, nodes)
            # The folder may have been indexed again.
            if wanted and first != (kept := kept_name(self.kind, self.word)):
                wanted = yield from self._fetch_nodes(kept, wanted, nodes)
                self._name = first if wanted else kept
        if wanted:
            raise self._damaged()
        return nodes

    def _fetch_nodes(
        self, name: str, pointers: list[Pointer], nodes: dict[Pointer, Node]
    ) -> Reads[list[Pointer]]:
        """Adds to `nodes`, and returns the pointers whose nodes this catalog lacks."""
        origin, key = self.folder.origin, self.folder.prefix + name
        items = [origin.item(key, (self._nodes_at + it.offset, it.length)) for it in pointers]
        for pointer, body in zip(pointers, (yield from origin.find(items)), strict=True):
            if (node := self._keep(pointer, body)) is not None:
                nodes[pointer] = node
        return [pointer for pointer in pointers if pointer not in nodes]

    def _keep(self, pointer: Pointer, stored: bytes | Missing) -> Node | None:
        node = None if isinstance(stored, Missing) else decode_node(stored, pointer)
        if node is not None:
            self._nodes.put(pointer, node, len(node.children) * CHILD_BYTES)
        return node

    def _damaged(self) -> StaleIndexError:
        return self.stale(
            f"{self.folder.address(self._name)} is cut short, damaged or of a later release, or "
            "has changed since this data set was made"
        )


def read_catalog(kind: Kind, folder: Folder, name: str) -> Index | None:
    """The stored catalog with this name, if there is one."""
    [start] = run(folder.origin.find([folder.origin.item(folder.prefix + name, (0, HEAD_BYTES))]))
    if isinstance(start, Missing) and start.code != "InvalidRange":
        return None
    index = Index(kind, folder, b"" if isinstance(start, Missing) else start, name=name)
    # The root lies at the end, so this notices a catalog that is cut short.
    run(index.first_entries(1))
    return index
