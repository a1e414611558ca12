# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Rows of Parquet, against pyarrow."""

import io
import random

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from indexing import index, shuffled

from strongroom import Rows, StaleIndexError
from strongroom.rows import _Order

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


def test_an_epoch_has_each_row_once():
    dice = random.Random(0)
    for seed in range(300):
        rows = dice.randrange(1, 500)
        shape = dice.randint(1, min(rows, 20)), dice.randint(1, 9), dice.randint(1, 9)
        assert sorted(map(_Order(rows, *shape, seed, 0).row, range(rows))) == list(range(rows))


def test_the_order_stays_as_it_is():
    assert list(map(_Order(1000, 10, 2, 2, 1, 0).row, range(8))) == [
        281,
        275,
        741,
        735,
        280,
        273,
        740,
        733,
    ]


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
