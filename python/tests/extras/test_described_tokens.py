# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Token files with a header or a description. `tools/` compares with their own readers."""

import json
from unittest.mock import patch

import numpy as np
import pytest
from indexing import index
from test_tokens import IDX, npy

from strongroom import StaleIndexError, Tokens, token_files
from strongroom.index import opening

TOKENS = np.arange(70000, 70016, dtype="<i4")
HASH = "1880e59ae53240a6c99e2e3f147ab535"


def llmc(tokens, magic=20240520, version=1):
    """As `write_datafile` in llm.c's dev/data/data_common.py describes it."""
    return np.array([magic, version, len(tokens)] + [0] * 253, "<i4").tobytes() + tokens.tobytes()


def litdata(count=1, **config):
    chunk = np.array([2, 16, 28, 80], "<u4").tobytes() + TOKENS.tobytes()
    files = {f"chunk-0-{number}.bin": chunk for number in range(count)}
    chunks = [{"chunk_bytes": 80, "chunk_size": 2, "dim": 16, "filename": name} for name in files]
    config = {"data_format": ["no_header_tensor:16"], "item_loader": "TokensLoader"} | config
    return files | {"index.json": json.dumps({"chunks": chunks, "config": config}).encode()}


def datatrove(metadata=b"some/tokenizer|4\n16\n16 T", ends=(3, 16), name="0.ds"):
    notes = {f"{name}.metadata": metadata, f"{name}.index": np.array(ends, "<u8").tobytes()}
    return {name: TOKENS.tobytes()} | {name: body for name, body in notes.items() if body}


def put(store, files, folder="web/"):
    for name, body in files.items():
        store.put("corpus", folder + name, body)


def index_as_the_last_release(dtype):
    """It knew no descriptions and no cache of Megatron, and had three facts."""
    facts = token_files.TokenKind.facts

    def three_facts(kind):
        return {name: fact for name, fact in facts(kind).items() if name != "in_doubt"}

    with (
        patch.object(token_files, "datatrove_layout", return_value=None),
        patch.object(token_files.LitData, "layout", return_value=None),
        patch.object(token_files, "MEGATRON_CACHE", **{"search.return_value": None}),
        patch.object(token_files.TokenKind, "facts", three_facts),
    ):
        index("s3://corpus/web/", "tokens", "--dtype", dtype)


@pytest.mark.parametrize("is_stored", [False, True])
@pytest.mark.parametrize(
    ("files", "name", "has_documents"),
    [
        (litdata(), "chunk-0-0.bin", True),
        (datatrove(), "0.ds", True),
        (datatrove(metadata=b""), "0.ds", True),
        (datatrove(metadata=b"some/tokenizer\n16\n16 T", ends=()), "0.ds", False),
        ({"0.bin": llmc(TOKENS, 20240801, 7), "meta.pkl": bytes(999)}, "0.bin", False),
    ],
)
def test_the_description_decides(store, s3, caplog, files, name, has_documents, is_stored):
    put(store, files)
    if is_stored:
        index("s3://corpus/web/", "tokens")
    for prefix in ("web/", f"web/{name}"):
        windows = Tokens("corpus", prefix, length=4, client=s3).read(range(4))
        assert np.concatenate(windows).tolist() == TOKENS.tolist()
        with pytest.raises(ValueError, match="has tokens of .*4, .* and not of <u2"):
            Tokens("corpus", prefix, length=4, dtype="uint16", client=s3)
        if has_documents:
            [sample] = Tokens("corpus", prefix, length=6, documents=True, client=s3).read([0])
            assert sample["positions"].tolist() == [0, 1, 2, 0, 1, 2]
    assert not caplog.records


def test_shards_of_llmc_for_gpt2(store, s3):
    put(store, {f"{at}.bin": llmc(np.arange(at, at + 3, dtype="<u2")) for at in (0, 3)})
    [window] = Tokens("corpus", "web/", length=6, client=s3).read([0])
    assert window.dtype == "uint16" and window.tolist() == list(range(6))


def without(files, name):
    return {each: body for each, body in files.items() if each != name}


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        (without(litdata(), "index.json"), "Upload its index.json"),
        ({"renamed.bin": litdata()["chunk-0-0.bin"]}, "Upload its index.json"),
        (without(litdata(2), "chunk-0-1.bin"), "chunk-0-1.bin, which does not exist"),
        (litdata(2) | litdata(), "chunk-0-1.bin: .* does not list it"),
        (litdata() | {"other.bin": bytes(8)}, "other.bin: .* does not list it"),
        (litdata() | {"chunk-0-0.bin": litdata()["chunk-0-0.bin"][:-4]}, "cut short"),
        (litdata() | {"index.json": b"{"}, "index.json is no JSON"),
        (litdata(compression="zstd"), "without compression"),
        (litdata(item_loader="PyTreeLoader"), "for PyTreeLoader"),
        (litdata(data_format=["no_header_tensor:1"]), "Only whole numbers"),
        (litdata(data_format=["no_header_numpy:1"]), "describes another file"),
        (datatrove(metadata=b"t|2\n16\n"), "0.ds.metadata describes another file"),
        (datatrove(ends=(3, 9)), "0.ds.index describes another file"),
        (datatrove(metadata=b"", ends=(3, 9)), "0.ds.index describes another file"),
        ({"0.bin": llmc(TOKENS)}, "counts 16 tokens of <u2"),
        ({"0.bin": llmc(TOKENS, 20240801, 8)}, "of version 8"),
    ],
)
def test_what_contradicts_its_description_is_refused(store, s3, files, reason):
    put(store, files)
    with pytest.raises(ValueError, match=reason):
        Tokens("corpus", "web/", length=2, dtype="int32", documents=True, client=s3)


def test_a_name_alone_describes_nothing(store, s3):
    put(store, dict.fromkeys(["0.ds", "chunk-0-0.bin"], TOKENS.tobytes()) | {"index.json": b"[]"})
    index("s3://corpus/web/", "tokens", "--dtype", "int32")
    assert Tokens("corpus", "web/", length=32, client=s3).read([0])[0].tolist() == [*TOKENS] * 2


@pytest.mark.parametrize("prefix", ["web/", "web/text"])
def test_the_cache_of_megatron_is_no_data(store, s3, caplog, prefix):
    arrays = ["document_index", "sample_index", "shuffle_index"]
    names = [f"text/cache/GPTDataset_indices/{HASH}-GPTDataset-train-{each}.npy" for each in arrays]
    names += [f"text/cache/GPTDataset_indices/{HASH}-GPTDataset-train-description.txt"]
    names += [f"index-cache/{HASH}{end}" for end in ("_doc_idx.npy", "_index.npy", ".dsc")]
    names += ["text_train_indexmap_100ns_2048sl_1234s_shuffle_idx.npy"]
    put(store, {"text.bin": bytes(6), "text.idx": IDX} | dict.fromkeys(names, npy(TOKENS)))
    assert len(Tokens("corpus", prefix, length=1, documents=True, client=s3)) == 3
    assert not caplog.records


@pytest.mark.parametrize("is_large", [False, True])
@pytest.mark.parametrize(
    ("files", "dtype"),
    [(litdata(3), "int32"), (datatrove(), "uint16")],
)
def test_a_wrong_index_of_the_last_release_is_refused(
    store, s3, monkeypatch, files, dtype, is_large
):
    if is_large:
        monkeypatch.setattr(opening, "PAGE", 5)
        monkeypatch.setattr(token_files, "CHECKED_ENTRIES", 1)
    put(store, {f"{number:02}.bin": bytes(4) for number in range(40)}, "web/a/")
    put(store, files, "web/z/")
    index_as_the_last_release(dtype)
    with pytest.raises(StaleIndexError, match="web/z/.* contradicts .* Write the index again"):
        Tokens("corpus", "web/", length=4, dtype=dtype, client=s3)
    with pytest.raises(StaleIndexError, match="contradicts"):
        Tokens("corpus", "web/**/*", length=4, dtype=dtype, client=s3)


@pytest.mark.parametrize("dtype", ["int32", "uint32"])
def test_a_right_index_of_the_last_release_has_the_same_samples(store, s3, caplog, dtype):
    def identity(**options):
        samples = Tokens("corpus", "web/", length=4, dtype=dtype, client=s3, **options)
        assert samples.read([1])[0].tolist() == TOKENS[4:8].tolist()
        return samples.fingerprint, samples.contents

    put(store, datatrove())
    index_as_the_last_release(dtype)
    earlier = identity()
    assert identity(index=False) == earlier
    index("s3://corpus/web/", "tokens", "--dtype", dtype)
    assert identity() == earlier and not caplog.records
