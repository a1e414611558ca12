# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""MDS that MosaicML Streaming writes, against its own reader."""

import json
import random
import subprocess
import sys
from decimal import Decimal

import numpy as np
import pytest
from PIL import Image
from streaming import MDSWriter
from streaming.base.format import reader_from_json
from streaming.base.util import merge_index

from strongroom import Client
from strongroom.lines import compression
from strongroom.mds import MDS

NUMBERS = [f"{family}{bits}" for family in ("int", "uint") for bits in (8, 16, 32, 64)]
NUMBERS += ["float16", "float32", "float64"]
FIXED = {
    "int": lambda number: -number << 40,
    "ndarray:uint16:2,3": lambda number: np.arange(number, number + 6, dtype="u2").reshape(2, 3),
} | {name: lambda number: number for name in NUMBERS}
SIMPLE = FIXED | {
    "bytes": lambda number: bytes(range(number)),
    "str": lambda number: "ü" * number,
    "json": lambda number: {"a": [number, None]},
    "str_int": lambda number: 10**number,
    "str_float": lambda number: number / 7,
    "str_decimal": lambda number: Decimal(number) / 7,
    "ndarray": lambda number: np.arange(number * 9 + 1).astype(NUMBERS[number % len(NUMBERS)]),
    "ndarray:float32": lambda number: np.full((2, number + 1, 1), number, "f4"),
    "pkl": lambda number: {number},
}


def image(number):
    return Image.new("RGB", (number + 1, 2), (number, 0, 9))


IMAGES = {"pil": image, "png": image, "jpeg": image, "list[png]": lambda number: [image(number)]}


def write(out, makers, numbers, compression=None):
    columns = {encoding: encoding for encoding in makers}
    with MDSWriter(out=str(out), columns=columns, compression=compression, size_limit=2500) as file:
        for number in numbers:
            file.write({encoding: make(number) for encoding, make in makers.items()})


def own_samples(out):
    shards = json.loads((out / "index.json").read_text())["shards"]
    assert len(shards) > 1
    shards.sort(key=lambda shard: shard["raw_data"]["basename"])
    readers = [reader_from_json(str(out), None, shard) for shard in shards]
    return [reader[number] for reader in readers for number in range(len(reader))]


def upload(store, out):
    for path in out.rglob("*.*"):
        store.put("corpus", f"web/{path.relative_to(out)}", path.read_bytes())


def comparable(value):
    if isinstance(value, dict):
        return [(name, comparable(each)) for name, each in value.items()]
    if isinstance(value, list):
        return list(map(comparable, value))
    if isinstance(value, np.ndarray):
        return value.dtype, value.shape, value.tobytes()
    return type(value), (value.size, value.tobytes()) if isinstance(value, Image.Image) else value


@pytest.mark.parametrize(
    ("makers", "compression"),
    [(FIXED, None), (SIMPLE | IMAGES, None)]
    + [(SIMPLE, each) for each in ("zstd", "zstd:7", "gz", "bz2", "br:1", "snappy")],
)
def test_samples_equal_those_of_mosaic(store, tmp_path, caplog, makers, compression):
    write(tmp_path / "plain", makers, range(40))
    write(tmp_path / "out", makers, range(40), compression)
    upload(store, tmp_path / "out")
    samples = MDS("corpus", "web/", allow_unsafe_types=True, client=Client())
    wanted, numbers = own_samples(tmp_path / "plain"), random.Random(0).sample(range(40), 40)
    assert len(samples) == len(wanted)
    assert comparable(samples.read(numbers)) == comparable([wanted[each] for each in numbers])
    assert "s3://corpus" not in caplog.text


def test_zstd_is_read_with_the_library_of_mosaic(store, tmp_path, monkeypatch):
    monkeypatch.setattr(compression, "ZSTD_LIBRARIES", ())
    monkeypatch.setattr(compression, "_zstd_library", compression._zstd_library.__wrapped__)
    write(tmp_path / "out", FIXED, range(3), "zstd")
    upload(store, tmp_path / "out")
    assert MDS("corpus", "web/", columns=["int8"], client=Client()).read([2]) == [{"int8": 2}]
    monkeypatch.setitem(sys.modules, "zstd", None)
    with pytest.raises(ImportError, match="pip install zstd"):
        MDS("corpus", "web/", client=Client())


def test_a_merged_index_decides(store, tmp_path, caplog):
    out = tmp_path / "out"
    for part in range(3):
        write(out / str(part), FIXED, range(30 * part, 30 * part + 30))
    merge_index(str(out), keep_local=True)
    write(out / "later", FIXED, range(5))
    upload(store, out)
    samples = MDS("corpus", "web/", client=Client())
    assert len(samples) == 90 and "later/shard.00000.mds" in caplog.text
    assert comparable(samples.read(range(90))) == comparable(own_samples(out))
    assert len(MDS("corpus", "web/1/", client=Client())) == 30


def test_simple_columns_need_no_import_of_mosaic(store, tmp_path):
    write(tmp_path / "out", SIMPLE, range(3), "zstd")
    upload(store, tmp_path / "out")
    program = (
        "import sys; from strongroom.mds import MDS; "
        "MDS('corpus', 'web/', allow_unsafe_types=True).read([1]); "
        "assert not {'streaming', 'torch'} & sys.modules.keys()"
    )
    subprocess.run([sys.executable, "-c", program], check=True)
