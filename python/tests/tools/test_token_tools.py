# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Token files that LitData and datatrove write, against their own readers."""

import numpy as np
import pytest
import torch
from datatrove.pipeline.tokens.tokenizer import TokenizedFile
from datatrove.utils.dataset import DatatroveFileDataset
from litdata import StreamingDataset, TokensLoader
from litdata.streaming import Cache

from strongroom import Client, Tokens

LENGTH = 8


def upload(store, out):
    for path in out.iterdir():
        store.put("corpus", f"web/{path.name}", path.read_bytes())


def write_litdata(out, items, **options):
    cache = Cache(str(out), chunk_size=10 * LENGTH, **options)
    for number, item in enumerate(items):
        cache[number] = item
    cache.done()
    cache.merge()


@pytest.mark.parametrize(
    ("dtype", "convert"),
    [(each, np.asarray) for each in ("i1", "i2", "i4", "i8", "u1", "u2", "u4", "u8")]
    + [(each, torch.from_numpy) for each in ("u1", "i1", "i2", "i4", "i8", "u2")],
)
def test_windows_equal_those_of_litdata(store, tmp_path, caplog, dtype, convert):
    """Chunks have whole windows here, because LitData leaves out the rest of each."""
    documents = [np.arange(first, first + 2 * LENGTH).astype(dtype) for first in range(0, 240, 20)]
    write_litdata(tmp_path, map(convert, documents), item_loader=TokensLoader())
    upload(store, tmp_path)
    assert sum(name.endswith(".bin") for name in store.objects) > 1
    own = StreamingDataset(str(tmp_path), item_loader=TokensLoader(LENGTH))
    samples = Tokens("corpus", "web/", length=LENGTH, client=Client())
    windows = samples.read(range(len(samples)))
    assert windows[0].dtype == dtype and "s3://corpus" not in caplog.text
    wanted = [own[number].tolist() for number in range(len(own))]
    assert sorted(each.tolist() for each in windows) == sorted(wanted)
    packed = Tokens("corpus", "web/", length=3 * LENGTH, documents=True, client=Client())
    assert packed.read([0])[0]["positions"].tolist() == [*range(2 * LENGTH), *range(LENGTH)]


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({}, "PyTreeLoader"),
        (
            {"item_loader": TokensLoader(), "compression": "zstd", "compression_level": "chunk"},
            "without compression",
        ),
    ],
)
def test_other_chunks_of_litdata_are_refused(store, tmp_path, options, reason):
    write_litdata(tmp_path, [np.arange(16, dtype="i4")] * 4, **options)
    upload(store, tmp_path)
    with pytest.raises(ValueError, match=reason):
        Tokens("corpus", "web/", length=LENGTH, dtype="uint8", client=Client())


@pytest.mark.parametrize("width", [2, 4])
@pytest.mark.parametrize("tokenizer", ["some/tokenizer", None, False])
def test_windows_equal_those_of_datatrove(store, tmp_path, caplog, width, tokenizer):
    """`tokenizer` is `False` for a file without `.metadata`."""
    file = TokenizedFile(
        str(tmp_path),
        "0.ds",
        save_loss_metadata=True,
        tokenizer_name_or_path=tokenizer,
        save_final_metadata=tokenizer is not False,
        token_size=width,
    )
    for length in (3, 20, 1, 8, 5, 11):
        file.write([256**width - 1 - each for each in range(length)], np.ones(length, bool))
    file.close()
    upload(store, tmp_path)
    path = str(tmp_path / "0.ds")
    own = DatatroveFileDataset(path, LENGTH - 1, token_size=width, return_positions=True)
    samples = Tokens("corpus", "web/", length=LENGTH, documents=True, client=Client())
    assert len(samples) == len(own) and "s3://corpus" not in caplog.text
    for number, sample in enumerate(samples.read(range(len(own)))):
        wanted = own[number]
        assert sample["tokens"].tolist() == wanted["input_ids"].tolist()
        assert sample["positions"].tolist() == wanted["positions"].tolist()
