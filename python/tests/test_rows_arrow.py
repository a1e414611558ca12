# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Rows of Arrow files, against pyarrow."""

import io
import random
from contextlib import suppress

import pyarrow as pa
import pytest
from indexing import index, shuffled
from row_files import Counting, everything, to_parquet

from strongroom import Rows, StaleIndexError
from strongroom.rows import arrow


def to_arrow(batches, new=pa.ipc.new_stream, **options):
    file = io.BytesIO()
    with new(file, batches[0].schema, options=pa.ipc.IpcWriteOptions(**options)) as writer:
        for batch in batches:
            writer.write_batch(batch)
    return file.getvalue()


def random_batches(dice, may_replace):
    words, batches = ["a"], []
    for size in [3, *dice.choices([0, 1, 7, 40], k=8)]:
        change = dice.choice(["none", "delta", "replacement" if may_replace else "none"])
        words = [] if change == "replacement" else words
        words = words + [str(dice.random())] * (change != "none")
        codes = pa.array([dice.randrange(len(words)) for _ in range(size)], pa.int8())
        columns = {
            "id": pa.array([dice.getrandbits(60) for _ in range(size)], pa.int64()),
            "word": pa.DictionaryArray.from_arrays(codes, words),
            "view": pa.array(["ä" * dice.randrange(20) for _ in codes], pa.string_view()),
            "fixed": pa.DictionaryArray.from_arrays(codes, list(range(20))),
            "ids": pa.array([dice.choice([None, [1, 2]]) for _ in codes], pa.list_(pa.uint16())),
        }
        batches.append(pa.record_batch(columns))
    return batches


@pytest.mark.parametrize("seed", range(12))
def test_rows_are_those_of_pyarrow(store, s3, monkeypatch, seed):
    dice = random.Random(seed)
    monkeypatch.setattr(arrow, "GROUP_BYTES", dice.choice([1, 2000, 1 << 16]))
    columns = dice.choice([None, ["word"], ["ids", "id"]])
    wanted = []
    for number, new in enumerate([pa.ipc.new_stream, pa.ipc.new_file]):
        batches = random_batches(dice, may_replace=not number)
        body = to_arrow(
            batches,
            new,
            compression=[None, "lz4", "zstd"][seed % 3],
            emit_dictionary_deltas=True,
            use_legacy_format=seed % 4 == 3,
        )
        store.put("corpus", f"{number}.arrow", body)
        store.put("corpus", f"{number}-empty.arrow", to_arrow([batches[0][:0]], new))
        table = (pa.ipc.open_file if number else pa.ipc.open_stream)(body).read_all()
        wanted += table.select(columns or table.column_names).to_pylist()
    if seed % 2:
        index("s3://corpus", "rows")
    samples = Rows("corpus", columns=columns, client=s3)
    numbers = shuffled(wanted, dice)
    assert len(samples) == len(wanted)
    found = samples.read(numbers[:5]) + samples.read(numbers[5:])
    assert found == [wanted[each] for each in numbers]


@pytest.mark.parametrize("new", [pa.ipc.new_stream, pa.ipc.new_file])
def test_indexing_and_an_epoch_read_each_byte_about_once(store, new):
    words = pa.array([random.Random(each).randbytes(1000) for each in range(100)])
    word = pa.DictionaryArray.from_arrays(list(range(100)), words)
    body = to_arrow([pa.record_batch({"own": words, "word": word})] * 10, new)
    store.put("corpus", "0.arrow", body)
    client = Counting()
    samples = Rows("corpus", client=client)
    assert client.read_bytes < 0.02 * len(body)
    for at in range(0, len(samples), 50):
        samples.read(range(at, at + 50))
    assert client.read_bytes < 1.02 * len(body)


def test_the_size_of_compressed_batches_is_their_decoded_size(store, s3):
    batch = pa.record_batch({"text": ["a" * 1000] * 1000})
    store.put("corpus", "0.arrow", to_arrow([batch] * 3, compression="zstd"))
    assert 0.9 < Rows("corpus", client=s3)._files.shape().group_bytes / (3 * batch.nbytes) < 1.2


def test_arrow_files_beside_parquet_files_are_named_and_not_read(store, s3, caplog):
    store.put("corpus", "0.parquet", to_parquet({"n": [1]}))
    store.put("corpus", "0.arrow", to_arrow([pa.record_batch({"n": [1]})]))
    assert everything(Rows("corpus", client=s3)) == [{"n": 1}]
    assert "0.arrow" in caplog.text
    assert everything(Rows("corpus", "0.arrow", client=s3)) == [{"n": 1}]
    store.put("corpus", "1.arrow", to_arrow([pa.record_batch({"n": [2]})]))
    with pytest.raises(ValueError, match="1.arrow may have samples"):
        everything(Rows("corpus", client=s3))


def test_faults_name_the_file(store, s3, monkeypatch):
    batch = pa.record_batch({"text": ["one", "two"]})
    stream, file = to_arrow([batch]), to_arrow([batch], pa.ipc.new_file)
    for body in b"", b"FEA1" * 9, stream[:-12], stream[:20], file[:-1], stream + stream:
        store.put("corpus", "0.arrow", body)
        with pytest.raises(ValueError, match="s3://corpus/0.arrow: .* of Arrow"):
            Rows("corpus", client=s3)
    store.put("corpus", "0.arrow", stream.replace(b"\3\0\0\0\6\0\0\0", b"\3\0\0\x70\6\0\0\0"))
    with pytest.raises(ValueError, match="s3://corpus/0.arrow: row group 0 cannot be read"):
        Rows("corpus", client=s3).read([0])
    store.put("corpus", "0.arrow", stream[:-8])
    index("s3://corpus", "rows")
    assert everything(Rows("corpus", client=s3)) == batch.to_pylist()
    table = store.objects["corpus/_0.arrow.srindex"]
    store.put("corpus", "_0.arrow.srindex", table.replace(b"[true,[0", b"[true,[8"))
    with pytest.raises(StaleIndexError, match="the index of s3://corpus/0.arrow"):
        Rows("corpus", client=s3).read([0])
    monkeypatch.setattr(arrow, "MOST_MESSAGE_BYTES", 100)
    store.put("corpus", "1.arrow", stream)
    with pytest.raises(ValueError, match="Write it with smaller batches"):
        Rows("corpus", "1.arrow", client=s3)


@pytest.mark.parametrize("new", [pa.ipc.new_stream, pa.ipc.new_file])
def test_a_damaged_byte_gives_rows_or_an_error_that_names_the_file(store, s3, new):
    dice = random.Random(0)
    whole = to_arrow([pa.record_batch({"w": pa.array(["a", "b"]).dictionary_encode()})], new)
    refused = 0
    for _ in range(25):
        body = bytearray(whole)
        body[dice.randrange(len(body))] ^= 0xFF
        store.put("corpus", "0.arrow", bytes(body))
        with suppress(FileNotFoundError):
            try:
                everything(Rows("corpus", client=s3))
            except ValueError as error:
                refused += 1
                assert "s3://corpus/0.arrow" in str(error)
    assert refused
