"""Samples that are rows of Parquet and Arrow files.

    source      `Rows`: from numbers of rows to dictionaries
    files       reads the row groups of an index
    kind        which files are read, and what the index has of each
    described   folders whose own description says that their files must not simply be read
    layout      what both formats tell about a file; `parquet` and `arrow` implement it
    partitions  columns from the names of folders
    order       the shuffled orders
    memory      the decoded row groups of a process

A row group is what is decoded at once. In Arrow, it is a record batch, or several small ones.
"""

from strongroom.rows.kind import RowKind
from strongroom.rows.source import Rows

__all__ = ["RowKind", "Rows"]
