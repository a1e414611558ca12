# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Rows of Parquet, against pyarrow."""

import io
import pickle
import random

import pyarrow as pa
import pyarrow.dataset
import pyarrow.parquet as pq
import pytest
from indexing import index, shuffled
from row_files import everything, index_as_before, to_parquet, upload

from strongroom import Rows, StaleIndexError
from strongroom.rows.parquet import Footer

SCHEMA = pa.schema(
    {
        "id": pa.int64(),
        "text": pa.string(),
        "text.length": pa.int32(),
        "ids": pa.list_(pa.uint16()),
        "meta": pa.struct({"a": pa.float64(), "b": pa.binary()}),
    }
)


def parquet(groups, dice):
    file = io.BytesIO()
    options = {
        "compression": dice.choice(["none", "snappy", "zstd"]),
        "use_dictionary": dice.random() < 0.5,
        "data_page_version": dice.choice(["1.0", "2.0"]),
        "write_page_index": dice.random() < 0.5,
        "data_page_size": 64,
    }
    with pq.ParquetWriter(file, SCHEMA, **options) as writer:
        for size in groups:
            rows = [
                {
                    "id": dice.getrandbits(60),
                    "text": dice.choice([None, "", "ä" * dice.randrange(30)]),
                    "text.length": each,
                    "ids": [each] * dice.randrange(4),
                    "meta": dice.choice([None, {"a": dice.random(), "b": dice.randbytes(5)}]),
                }
                for each in range(size)
            ]
            writer.write_table(pa.Table.from_pylist(rows, SCHEMA))
    return file.getvalue()


@pytest.mark.parametrize("seed", range(12))
def test_rows_are_those_of_pyarrow(store, s3, seed):
    dice = random.Random(seed)
    columns = dice.choice([None, ["text"], ["meta", "id"], ["text.length", "ids"]])
    wanted = []
    for number, groups in enumerate([[1, *dice.choices([0, 1, 7, 90], k=5)], [], [0], [33]]):
        body = parquet(groups, dice)
        store.put("corpus", f"{number}.parquet", body)
        wanted += pq.read_table(io.BytesIO(body), columns=columns).to_pylist()
    store.put("corpus", "_delta_log/0.checkpoint.parquet", body)
    if seed % 2:
        index("s3://corpus", "rows")
    samples = Rows("corpus", columns=columns, client=s3)
    numbers = shuffled(wanted, dice)
    assert len(samples) == len(wanted)
    found = samples.read(numbers[:5]) + samples.read(numbers[5:])
    assert found == [wanted[each] for each in numbers]


def test_faults_name_the_file(store, s3):
    body = parquet([5], random.Random(0))
    store.put("corpus", "0.parquet", body)
    with pytest.raises(ValueError, match="s3://corpus/0.parquet has no column 'txt'"):
        Rows("corpus", columns=["txt"], client=s3).read([0])
    samples = Rows("corpus", client=s3)
    store.put("corpus", "0.parquet", body[:-1])
    with pytest.raises(StaleIndexError, match="s3://corpus/0.parquet has changed"):
        samples.read([0])
    with pytest.raises(ValueError, match="s3://corpus/0.parquet: it has no footer"):
        Rows("corpus", client=s3)


def without_its_count(body):
    """In Thrift, `num_rows` is a field of type i64 (0x16), before the list of two row groups."""
    assert body.count(b"\x16\x0c\x19\x2c") == 1
    return body.replace(b"\x16\x0c\x19\x2c", b"\x16\x00\x19\x2c")


def test_a_footer_that_counts_no_rows_is_read_by_its_row_groups(store, s3, monkeypatch):
    body = without_its_count(to_parquet({"n": range(6)}, 4))
    assert pq.read_metadata(io.BytesIO(body)).num_rows == 0
    store.put("corpus", "0.parquet", body)
    store.put("corpus", "1.parquet", to_parquet({"n": [6]}))
    assert everything(Rows("corpus", client=s3)) == [{"n": each} for each in range(7)]
    index_as_before("s3://corpus", monkeypatch)
    for prefix in "", "*.parquet":
        with pytest.raises(StaleIndexError, match="0.parquet has 6 rows, but the index counts 0"):
            Rows("corpus", prefix, client=s3)


PARTITIONS = [
    ["lang=de/year=2026", "lang=a%2Fb+c%zz%C3%A4/year=-007", "lang=/year=0xFFFFFFFF"],
    ["n%20m=1", "n%20m=__HIVE_DEFAULT_PARTITION__", "plain/k=a=b", "plain"],
    ["a=1/b=1/c=1/a=2", "a=2147483647/b=2147483648/c=+1"],
]


@pytest.mark.parametrize("folders", PARTITIONS)
@pytest.mark.parametrize("stored", ["no", "now", "before"])
def test_partition_columns_are_those_of_pyarrow(store, s3, tmp_path, monkeypatch, folders, stored):
    for number, folder in enumerate(folders):
        (tmp_path / folder).mkdir(parents=True, exist_ok=True)
        (tmp_path / folder / "x=0.parquet").write_bytes(to_parquet({"n": [number, -1]}))
    upload(store, tmp_path, "t/")
    if stored == "now":
        index("s3://corpus/t/", "rows")
    elif stored == "before":
        index_as_before("s3://corpus/t/", monkeypatch)
    table = pyarrow.dataset.dataset(tmp_path, partitioning="hive").to_table()
    assert everything(Rows("corpus", "t/", partitions=True, client=s3)) == table.to_pylist()
    assert everything(Rows("corpus", "t/", client=s3)) == table.select(["n"]).to_pylist()
    for columns in table.column_names[1:], table.column_names[1::-1]:
        found = everything(Rows("corpus", "t/", columns=columns, client=s3))
        assert found == table.select(columns).to_pylist()


def test_a_partition_above_the_prefix_counts_but_not_against_a_column_of_the_file(store, s3):
    store.put("corpus", "year=1/lang=de/0.parquet", to_parquet({"lang": ["DE"]}))
    samples = Rows("corpus", "year=1/", partitions=True, client=s3)
    assert everything(samples) == [{"lang": "DE", "year": 1}]


def test_repeated_texts_are_kept_once():
    body = to_parquet({"text": ["a" * 10_000, None] * 500})
    footer = Footer(body[-8 - int.from_bytes(body[-8:-4], "little") :], len(body))
    chunks = {(at, length): body[at : at + length] for at, length in footer.spans(0, None)}
    table, size = footer.decode(0, None, chunks)
    assert table.slice(998).to_pylist() == [{"text": "a" * 10_000}, {"text": None}]
    assert size < 2 * footer.details().group_bytes < 100_000


def test_a_copy_in_another_process_reads_the_same(store, s3):
    store.put("corpus", "0.parquet", to_parquet({"n": range(6)}, 4))
    samples = Rows("corpus", client=s3)
    wanted = everything(samples)
    assert everything(pickle.loads(pickle.dumps(samples))) == wanted
