# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Writes and reads files of rows for tests."""

import io

import pyarrow as pa
import pyarrow.parquet as pq
from indexing import index

from strongroom import Client
from strongroom.index.kind import Scan
from strongroom.rows import RowKind


class Counting(Client):
    """Counts the bytes that it reads in batches."""

    read_bytes = 0

    def get(self, *arguments, **options):
        bodies = super().get(*arguments, **options)
        self.read_bytes += sum(len(each) for each in bodies if isinstance(each, bytes))
        return bodies


def to_parquet(columns, group_rows=None):
    file = io.BytesIO()
    pq.write_table(pa.table(columns), file, row_group_size=group_rows)
    return file.getvalue()


def everything(samples):
    return samples.read(range(len(samples)))


def upload(store, folder, prefix):
    for path in folder.rglob("*"):
        if path.is_file():
            store.put("corpus", prefix + path.relative_to(folder).as_posix(), path.read_bytes())


def index_as_before(address, monkeypatch):
    """As release 0.3 did: no checks, the footer's own count, and fewer details and facts."""

    def scan(self, folder, shard, companion, is_kept):
        metadata = pq.read_metadata(io.BytesIO(folder.piece(shard, 0, shard.size)))
        return Scan(metadata.num_rows, [metadata.serialized_size + 8, metadata.num_row_groups])

    with monkeypatch.context() as patch:
        patch.setattr(RowKind, "scan", scan)
        patch.setattr(RowKind, "check_folder", lambda *_: None)
        patch.setattr(RowKind, "facts", lambda self: {"groups": self._groups})
        index(address, "rows")
