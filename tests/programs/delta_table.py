"""The life of a Delta table, for Python with deltalake: `delta_table.py s3://BUCKET/PREFIX`."""

import os
import sys

import pyarrow as pa
from deltalake import DeltaTable, write_deltalake

ROWS = 100_000
# Two writers at once need conditional uploads. The rest comes from the usual AWS variables.
OPTIONS = {"aws_conditional_put": "etag", "aws_allow_http": "true"}


def ids(numbers):
    return pa.table({"id": pa.array(numbers, pa.int64())})


def read(version=None):
    table = DeltaTable(sys.argv[1], version=version, storage_options=OPTIONS)
    return sorted(table.to_pyarrow_table()["id"].to_pylist())


def main():
    assert "AWS_ENDPOINT_URL" in os.environ
    write_deltalake(sys.argv[1], ids(range(ROWS)), storage_options=OPTIONS)
    write_deltalake(sys.argv[1], ids([ROWS]), mode="append", storage_options=OPTIONS)
    table = DeltaTable(sys.argv[1], storage_options=OPTIONS)
    table.delete(f"id < {ROWS}")
    assert read() == [ROWS]
    assert read(version=1) == list(range(ROWS + 1))
    table.optimize.compact()
    table.vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False)
    assert read() == [ROWS]


main()
# A thread of pyarrow may still hold a file of deltalake, and aborts the process if Python shuts
# down meanwhile. That happens on a local folder too (delta-io/delta-rs#2184).
os._exit(0)
