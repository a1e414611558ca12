# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Removing rows: which cells match, what a cleaned file keeps, and the sides of a split."""

import codecs
import gzip
import io
import json
import random
from datetime import datetime

import pyarrow
import pyarrow.parquet
import pytest

from strongroom import Lines
from strongroom.index.kind import Folder, Listed
from strongroom.lines import compression
from strongroom.reads import Origin
from strongroom.removal import files, json_lines
from strongroom.removal.values import Values


class Kept(io.BytesIO):
    def close(self):
        pass


def searched(store, name, body, *values, column="id", leave=()):
    store.put("corpus", name, body)
    file = Listed(name, store.tag(f"corpus/{name}"), len(body))
    folder = Folder(Origin("corpus", None), "")
    return (
        folder,
        file,
        files.search(folder, file, Values(column, "\n".join(values).encode()), leave),
    )


def cleaned(store, name, body, *values, column="id"):
    folder, file, found = searched(store, name, body, *values, column=column)
    files.format_of(name).rewrite(folder, file, found, sink := Kept())
    return sink.getvalue()


def parquet(table, **options):
    pyarrow.parquet.write_table(table, file := io.BytesIO(), **options)
    return file.getvalue()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_values_are_read_as_people_save_them(encoding):
    values = Values("id", 'ä\r\n\r\n \r\n"a,""b"""\r\n 7 \rä\n""\n'.encode(encoding))
    assert len(values.all) == 3
    assert all(map(values.matched_by, ["ä", 'a,"b"', "7", 7]))


@pytest.mark.parametrize("file", [b"\n\n", "ä".encode("latin-1"), "a".encode("utf-16-le")])
def test_unreadable_values_are_refused(file):
    with pytest.raises(ValueError, match="no values|Save it as UTF-8"):
        Values("id", file)


@pytest.mark.parametrize(
    ("value", "matches"),
    [
        ("9007199254740993", [1]),
        ("7", [2, 3, 4]),
        ("7.0", [2, 3]),
        ("007", [5]),
        ("0.1", [6]),
        ("1", []),
    ],
)
def test_numbers_are_never_rounded(store, value, matches):
    cells = '9007199254740992 9007199254740993 7 7.0 "7" "007" 0.1 0.10000000000000001 true null'
    body = "".join(f'{{"id": {cell}}}\n' for cell in cells.split()).encode()
    assert searched(store, "0.jsonl", body, value)[2].matches == matches


def test_parquet_cells_match_as_they_print(store):
    columns = {
        "big": [2**53, 2**53 + 1],
        "double": [2.0**53, float("nan")],
        "single": pyarrow.array([0.5, 0.1], "float32"),
        "meta": [None, {"url": "u"}],
    }
    body = parquet(pyarrow.table(columns))
    for column, matches in {"big": [1], "double": [], "single": [1], "meta.url": [1]}.items():
        found = searched(store, "0.parquet", body, str(2**53 + 1), "0.1", "u", column=column)[2]
        assert found.matches == matches, column


def test_lines_that_stay_keep_their_bytes(store, monkeypatch):
    lines = [codecs.BOM_UTF8 + b'{ "id":1 }\r\n', b"\r\n", b' {"id":2}\r\n', b'{"x":1e3}\r']
    lines += [b'{"id":2}\n', b'{"id":"\\u00e4"}']
    for size in range(1, 16):
        monkeypatch.setattr(json_lines, "PIECE_BYTES", size)
        kept = b"".join(lines[at] for at in (0, 1, 3, 5))
        assert cleaned(store, "0.jsonl", b"".join(lines), "2") == kept


@pytest.mark.parametrize("library", ["gzip", "backports.zstd", "zstandard", "pyarrow"])
def test_a_file_keeps_its_compression(store, monkeypatch, library):
    plain = b'{"id":1}\n{"id":2}'
    body = gzip.compress(plain)
    if library != "gzip":
        pytest.importorskip(library)
        monkeypatch.setattr(json_lines, "zstd_library", lambda: pytest.importorskip(library))
        body = pyarrow.compress(plain, "zstd", asbytes=True)
    new = cleaned(store, "a.json.gz", body, "1")
    assert compression.compression_of(new) == compression.compression_of(body)
    store.put("corpus", "a.json.gz", new)
    assert list(Lines("corpus")) == [{"id": 2}]
    assert cleaned(store, "a.json.gz", body, "1") == new


def test_parquet_keeps_its_form_and_no_trace_of_a_row(store):
    names = ["a", "zz-secret", "b", "c", "zz-secret", "zz-secret", "d"]
    category = pyarrow.array(names).dictionary_encode()
    nested = pyarrow.StructArray.from_arrays([category], ["name"])
    columns = {"id": names, "kind": category, "meta": nested, "tokens": [[1]] * 7}
    table = pyarrow.table(columns, metadata={"made": "here"})
    codecs_of = {"id": "NONE", "kind": "NONE", "meta.name": "NONE", "tokens.list.element": "ZSTD"}
    body = parquet(table, row_group_size=2, compression=codecs_of)
    new = cleaned(store, "0.parquet", body, "zz-secret")
    assert b"secret" in body and b"secret" not in new
    old, file = (pyarrow.parquet.ParquetFile(io.BytesIO(it)) for it in (body, new))
    assert file.schema_arrow.equals(old.schema_arrow, check_metadata=True)
    rows = [row for at in range(3) for row in file.read_row_group(at).to_pylist()]
    assert rows == table.take([0, 2, 3, 6]).to_pylist()
    groups = [file.metadata.row_group(at) for at in range(file.num_row_groups)]
    assert [group.num_rows for group in groups] == [1, 2, 1]
    assert groups[0].column(3).compression == "ZSTD"


def test_an_unused_category_is_removed(store):
    body = parquet(pyarrow.table({"id": pyarrow.array(["a", "secret"]).dictionary_encode()[:1]}))
    assert searched(store, "0.parquet", body, "secret")[2].counts == {"secret": 0}
    assert b"secret" not in cleaned(store, "0.parquet", body, "secret")


@pytest.mark.parametrize(("unit", "time"), [("us", datetime(9999, 12, 31)), ("ns", 1001)])
def test_times_of_spark_stay_exact(store, unit, time):
    table = pyarrow.table({"id": [1, 2], "at": pyarrow.array([time] * 2, pyarrow.timestamp(unit))})
    body = parquet(table, use_deprecated_int96_timestamps=True, store_schema=False)
    new = io.BytesIO(cleaned(store, "0.parquet", body, "1"))
    assert pyarrow.parquet.read_table(new, coerce_int96_timestamp_unit=unit).equals(table[1:])


@pytest.mark.parametrize(
    ("name", "body", "why"),
    [
        ("0.csv", b"id\n1", "neither JSON lines nor Parquet"),
        ("0.jsonl", b'{"id":2}\n{"id', "line at byte 9"),
        (".old/0.jsonl", b'{"ID":1}', "no row has the column"),
        ("0.jsonl", b'{"id":[1]}', "has a list"),
        ("0.jsonl.gz", gzip.compress(b'{"id":2}')[:-3], "cut short"),
        ("0.parquet", b"PAR1", "cannot read"),
        ("0.parquet", parquet(pyarrow.table({"ID": [1]})), "no column"),
        ("_metadata", b"PAR1", "statistics"),
        (f"_delta_log/{0:020}.json", b"{}", "Delta Lake"),
    ],
    ids=range(9),
)
def test_no_file_is_passed_over_silently(store, name, body, why):
    found = searched(store, name, body, "1")[2]
    assert isinstance(found, files.Unsearched) and why in found
    assert isinstance(searched(store, name, body, "1", leave=["*"])[2], files.Left)


@pytest.mark.parametrize("seed", range(12))
def test_remaining_rows_keep_their_sides(store, seed):
    dice, record, gone = random.Random(seed), {}, set()
    for file in range(4):
        rows = [100 * file + at for at in range(dice.choice([2, 30, 60]) if file else 40)]
        removed = sorted(dice.sample(range(len(rows)), dice.choice([0, 1, 2, len(rows) // 3])))
        gone.update(rows[at] for at in removed)
        record[f"{file}.jsonl"] = {len(rows) - len(removed): removed}
        for bucket, kept in (("c--v1", rows), ("c--v2", [it for it in rows if it not in gone])):
            store.put(bucket, f"a/{file}.jsonl", "\n".join(map(str, kept)).encode())
    store.put("c--v2", "a/.srremoved", json.dumps(record).encode())

    def parts(bucket):
        lines = Lines(bucket, "a/")
        halves = lines.split(0.3, seed)
        return [list(it) for it in (*halves, *halves[0].split(0.2), *lines.split(9))]

    assert parts("c--v2") == [[it for it in part if it not in gone] for part in parts("c--v1")]


def test_a_split_that_cannot_keep_its_sides_is_refused(store):
    store.put("corpus", "0.jsonl", b"1\n2\n3\n4")
    store.put("corpus", ".srremoved", b'{"0.jsonl": {"4": [1]}}')
    with pytest.raises(ValueError, match="rows were removed"):
        Lines("corpus").split(0.5, by_file=False)[1].read([0])
    store.put("corpus", ".srremoved", b'{"0.jsonl": {"4": [5]}}')
    with pytest.raises(ValueError, match="srremoved is damaged"):
        Lines("corpus").split(0.5)
