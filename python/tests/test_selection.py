# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Sources of patterns and of lists of files."""

import json

import pytest
from indexing import index
from test_samples import shard

from strongroom import Lines, Objects, Shards

FILES = ["data/old/train-0", "data/test-0", "data/train-08", "data/train-09", "data/train-10"]


@pytest.fixture(params=["plain", "indexed"])
def files(request, store):
    for name in FILES:
        store.put("corpus", f"{name}.jsonl", json.dumps(name).encode())
    if request.param == "indexed":
        index("s3://corpus/data/", "lines")


@pytest.mark.parametrize(
    ("wanted", "numbers"),
    [
        ("data/train-*.jsonl", [2, 3, 4]),
        ("data/train-*", [2, 3, 4]),
        ("**/train-0*", [0, 2, 3]),
        ("data/t???-0.jsonl", [1]),
        ("data/train-[!0]*", [4]),
        ("data/train-{09..10}.jsonl", [3, 4]),
        ("data/{test,old/train}-0.jsonl", [0, 1]),
        (["data/train-10.jsonl", "s3://corpus/data/old/train-0.jsonl", "data/*-10.*"], [0, 4]),
    ],
)
def test_only_the_named_files_are_read(files, caplog, wanted, numbers):
    caplog.clear()
    assert Lines("corpus", wanted)[:] == [FILES[each] for each in numbers]
    assert ("is read together with" in caplog.text) == (numbers == [0, 1])


def test_a_folder_with_several_splits_warns(files, caplog):
    assert len(Lines("corpus", "data/")) == 5
    assert "s3://corpus/data/test-0.jsonl is read together with" in caplog.text


@pytest.mark.parametrize(
    ("wanted", "message"),
    [
        ("data/val-*", "data/val-. matches no lines"),
        (["data/train-08.jsonl", "data/train-07.jsonl"], "train-07.jsonl is named, and is no file"),
        (["data/notes.txt"], "notes.txt is named, but only lines"),
        ([], "is empty"),
        ("data/[z-a]*", "is no pattern"),
    ],
)
def test_a_name_without_a_file_is_an_error(files, store, wanted, message):
    store.put("corpus", "data/notes.txt", b"1")
    with pytest.raises((FileNotFoundError, ValueError), match=message):
        Lines("corpus", wanted)


def test_a_folder_with_brackets_is_no_pattern(store):
    store.put("corpus", "web[1]/0.jsonl", b"1")
    store.put("corpus", "web1/0.jsonl", b"2")
    assert Lines("corpus", "web[1]/")[:] == Lines("corpus", ["web[1]/0.jsonl"])[:] == [1]


def test_shards_and_objects_take_patterns(store):
    for name in ("a", "b"):
        store.put("corpus", f"{name}.tar", shard({f"{name}.txt": b""}))
    assert [each["__key__"] for each in Shards("corpus", "b*.tar")[:]] == ["b"]
    assert [each.key for each in Objects("corpus", "[b-z].tar")[:]] == ["b.tar"]


def test_even_a_small_file_that_is_left_out_is_named(store, caplog):
    store.put("corpus", "0.jsonl", b"1\n" * 10_000)
    for name in ("README.md", "_SUCCESS", "SHA256SUMS"):
        store.put("corpus", name, b"text")
    Lines("corpus")
    assert not caplog.text
    store.put("corpus", "1.csv", b"1")
    Lines("corpus")
    assert "s3://corpus/1.csv" in caplog.text


@pytest.mark.parametrize(
    ("pattern", "lacking"), [("train-{08..11}", "11"), ("{test,val}-0", "val")]
)
def test_a_choice_without_a_file_is_named(files, caplog, pattern, lacking):
    Lines("corpus", f"data/{pattern}.jsonl")
    assert f"matches no file with {lacking}" in caplog.text
