# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Folders as people leave them: which files count, and what is said about the others."""

import gzip

import pytest
from indexing import index
from test_samples import shard

from strongroom import Lines, Mixture, Shards, StaleIndexError


def test_hidden_folders_are_no_data(store, s3, caplog):
    for folder in ["", ".ipynb_checkpoints/", "_temporary/0/"]:
        store.put("corpus", f"lines/{folder}0.jsonl", b"1")
        store.put("corpus", f"tars/{folder}0.tar", shard({"a.txt": b"1"}))
    assert len(Lines("corpus", "lines/", client=s3)) == 1
    assert not caplog.text
    with pytest.raises(ValueError, match="checkpoints/0.tar is hidden"):
        Shards("corpus", "tars/", client=s3).read([1])
    with pytest.raises(ValueError, match="_temporary/0/0.tar is hidden"):
        Shards("corpus", "tars/**", client=s3).read([0])
    for pattern in ("tars/*.tar", "tars/_temp*/**"):
        assert len(Shards("corpus", pattern, client=s3)[:]) == 1


@pytest.mark.parametrize("is_indexed", [False, True])
def test_files_that_would_be_left_out_are_refused(store, s3, caplog, is_indexed):
    store.put("corpus", "0.jsonl", b"1\n" * 100)
    store.put("corpus", "README", b"Numbers")
    if is_indexed:
        index("s3://corpus", "lines")
    assert len(Lines("corpus", client=s3)) == 100
    assert not caplog.text
    store.put("corpus", "1.json.gz", bytes(50))
    for wanted in ("", "*"):
        with pytest.raises(ValueError, match="s3://corpus/1.json.gz may have samples"):
            Lines("corpus", wanted, client=s3).read([0])
    assert len(Lines("corpus", "*.jsonl", client=s3)[:]) == 100
    store.put("corpus", "2.jsonl.xz", bytes(50))
    with pytest.raises(ValueError, match="2.jsonl.xz is compressed"):
        Lines("corpus", client=s3)


@pytest.mark.parametrize(
    ("read", "left_out"),
    [
        ("part-0-c000.json part-1-c000.json", "_SUCCESS _committed.json run.json"),
        ("a.json b.json", "dataset_info.json state.json x/manifest.json a.meta.json a_stats.json"),
        ("c4-train.0.json.gz", "dataset_infos.json metadata.json.gz settings.json"),
        ("a.jsonl manifest.jsonl", "meta.json b.json a.json.gz a.jsonl.gz"),
        ("a.json", "a.json.gz"),
        ("a.jsonl b.jsonl.gz c.ndjson.GZ", "b.jsonl.gzip"),
    ],
)
def test_the_files_that_have_lines(store, s3, read, left_out):
    for name in f"{read} {left_out}".split():
        line = f'"{name}"\n'.encode()
        store.put("corpus", name, gzip.compress(line) if ".gz" in name.lower() else line)
    samples = Lines("corpus", client=s3)
    assert samples.read(range(len(samples))) == read.split()


def test_readers_of_whole_folders_skip_the_index(store):
    store.put("corpus", "a/b/0.jsonl", b"1")
    index("s3://corpus/a", "lines")
    added = set(store.objects) - {"corpus/a/b/0.jsonl"}
    assert added == {"corpus/a/_lines.srindex", "corpus/a/b/_0.jsonl.srindex"}


def test_a_stale_index_can_be_ignored(store, s3):
    store.put("corpus", "0.jsonl", b"1")
    index("s3://corpus", "lines")
    store.put("corpus", "0.jsonl", b"2\n3")
    with pytest.raises(StaleIndexError, match="index=False"):
        Lines("corpus", client=s3)
    assert Lines("corpus", client=s3, index=False).read([0, 1]) == [2, 3]


def test_a_sample_is_named_by_its_file(store, s3):
    store.put("corpus", "0.jsonl", b"1\n2")
    store.put("corpus", "1.jsonl", b"3\n4")
    mixture = Mixture([(Lines("corpus", client=s3), 1)])
    assert mixture.name_of(3) == "record 1 of s3://corpus/1.jsonl, in source 0"


def test_mistakes_are_explained(store, s3):
    store.put("corpus", "0.jsonl", gzip.compress(b"1"))
    with pytest.raises(ValueError, match="compressed with gzip"):
        Lines("corpus", client=s3)
    with pytest.raises(ValueError, match="a bucket and one prefix"):
        Lines("s3://corpus/", client=s3)
    with pytest.raises(TypeError, match="takes pairs"):
        Mixture([range(3), range(4)])
