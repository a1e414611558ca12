"""Searches and rewrites a Parquet file, one row group at a time.

Each row group is encoded anew, so no statistic and no dictionary keeps a value of a removed row.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from decimal import Decimal
from importlib import import_module
from typing import Any

from strongroom.index.kind import Folder, Listed
from strongroom.removal.values import Findings, Values
from strongroom.rows.layout import arrow_library

CODECS = {"UNCOMPRESSED": "NONE", "LZ4_RAW": "LZ4", "UNKNOWN": "LZ4"}
"""From the names in a footer to those of the writer. pyarrow has no name for Hadoop's LZ4."""


def search(folder: Folder, file: Listed, values: Values) -> Findings:
    pyarrow, found = arrow_library(), Findings()
    try:
        reader = _open(folder, file)
        is_plain = values.column in reader.schema_arrow.names
        top, *inner = [values.column] if is_plain else values.column.split(".")
        for table in _groups(reader, [top]):
            column = table.column(top)
            for name in inner:
                column = import_module("pyarrow.compute").struct_field(column, name)
            for chunk in column.chunks:
                for cell in _cells(chunk):
                    found.add(values.matched_by(cell))
                # pandas writes all categories into each file, also those without a row in it.
                for cell in _cells(chunk.dictionary) if hasattr(chunk, "dictionary") else ():
                    found.counts.update(dict.fromkeys(values.matched_by(cell), 0))
    except KeyError:
        raise ValueError(f"it has no column {values.column!r}") from None
    except (pyarrow.ArrowException, OSError) as error:
        # Errors of the store have classes of their own.
        if isinstance(error, OSError) and type(error) is not OSError:
            raise
        raise ValueError(f"pyarrow cannot read its column {values.column!r}: {error}") from None
    return found


def rewrite(folder: Folder, file: Listed, found: Findings, sink: Any) -> None:
    pyarrow, reader, start = arrow_library(), _open(folder, file), 0
    options = _options(reader.metadata)
    if options["use_deprecated_int96_timestamps"]:
        reader = _with_exact_times(folder, file)
    with pyarrow.parquet.ParquetWriter(sink, reader.schema_arrow, **options) as writer:
        for table in _groups(reader):
            first, end = (bisect_left(found.matches, start + at) for at in (0, len(table)))
            gone = [-1, *(at - start for at in found.matches[first:end]), len(table)]
            start += len(table)
            kept = [table[one + 1 : other] for one, other in zip(gone, gone[1:], strict=False)]
            if len(table := pyarrow.concat_tables(kept)):
                columns = [_without_unused(column) for column in table.columns]
                writer.write_table(pyarrow.table(columns, schema=table.schema), len(table))


def _open(folder: Folder, file: Listed, **options: Any) -> Any:
    """Without a buffer, so that a search asks for the bytes of one column only."""
    raw = folder.open(file).detach()
    return arrow_library().parquet.ParquetFile(raw, pre_buffer=False, **options)


def _groups(reader: Any, columns: list[str] | None = None) -> Iterator[Any]:
    for group in range(reader.num_row_groups):
        if reader.metadata.row_group(group).num_rows:
            yield reader.read_row_group(group, columns, use_threads=False)


def _cells(array: Any) -> list[Any]:
    """A float counts as the shortest number that reads as this float, which is how it prints."""
    if not arrow_library().types.is_floating(array.type):
        return list(array.to_pylist())
    return [text and Decimal(text) for text in array.cast("string").to_pylist()]


def _options(metadata: Any) -> dict[str, Any]:
    group = metadata.row_group(0)
    columns = {it.path_in_schema: it for it in map(group.column, range(group.num_columns))}
    codecs = {path: CODECS.get(it.compression, it.compression) for path, it in columns.items()}
    encoded = [path for path, it in columns.items() if it.has_dictionary_page]
    described = [path for path, it in columns.items() if it.is_stats_set]
    # Other writers give other paths to lists and maps, so what all columns share names no path.
    return {
        "version": "1.0" if metadata.format_version == "1.0" else "2.6",
        "compression": codecs if len(set(codecs.values())) > 1 else min(codecs.values()),
        "use_dictionary": len(encoded) == len(columns) or encoded,
        "write_statistics": len(described) == len(columns) or described,
        "use_compliant_nested_type": not any(".list.item" in path for path in columns),
        "use_deprecated_int96_timestamps": any(
            it.physical_type == "INT96" for it in columns.values()
        ),
    }


def _with_exact_times(folder: Folder, file: Listed) -> Any:
    """Spark's INT96 overflows in nanoseconds after the year 2262, and microseconds may round it."""
    fine, coarse = (_open(folder, file, coerce_int96_timestamp_unit=it) for it in ("ns", "us"))
    times = [it.name for it in fine.schema_arrow if it != coarse.schema_arrow.field(it.name)]
    for one, other in zip(_groups(fine, times), _groups(coarse, times), strict=True):
        # This cast overflows in the same way.
        if not one.equals(other.cast(one.schema, safe=False)):
            return fine
    return coarse


def _without_unused(column: Any) -> Any:
    """pyarrow writes all entries of a dictionary, also those that no row uses."""
    pyarrow = arrow_library()
    if not pyarrow.types.is_dictionary(column.type):
        is_inside = "dictionary<" in str(column.type)
        return pyarrow.array(column.to_pylist(), column.type) if is_inside else column
    compute, whole = import_module("pyarrow.compute"), column.combine_chunks()
    used = whole.indices.unique().drop_null().sort()
    indices = compute.index_in(whole.indices, used).cast(column.type.index_type)
    entries = whole.dictionary.take(used)
    return pyarrow.DictionaryArray.from_arrays(indices, entries, ordered=column.type.ordered)
