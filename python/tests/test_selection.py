# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Sources of patterns and of lists of files."""

import json
import pickle
import re

import pytest
from indexing import index
from test_samples import shard

from strongroom import Lines, Mixture, Objects, Shards, course
from strongroom.index import build, opening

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
def test_only_the_named_files_are_read(files, wanted, numbers):
    assert Lines("corpus", wanted)[:] == [FILES[each] for each in numbers]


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
    ("names", "pattern", "lacking"),
    [
        ("08 09 10", "{08..11}.jsonl", "11"),
        ("08 10", "{08..10}*", "9"),
        ("0", "{0..99999999999}.jsonl", "1"),
        ("a-0", "{a,b}-*", "b"),
        ("a/0 a/1 b/0", "{a,b}/{0..1}.jsonl", "b and 1"),
        ("0-0 0-1 1-1", "{0..1}-{0..1}.jsonl", "1 and 0"),
        ("0 1", "{0..1}.{jsonl,ndjson}", None),
        ("0 1", "*.jsonl{,.gz}", None),
    ],
)
@pytest.mark.parametrize("source", [Lines, Objects])
def test_a_choice_without_a_file_is_refused(store, source, names, pattern, lacking):
    put(store, names)
    check(source("corpus", f"d/{pattern}"), lacking and f"matches no file with {lacking}\\.")


@pytest.mark.parametrize(
    ("names", "wanted", "held_by_lines", "held_by_objects"),
    [
        ("test/0 train/0", "d", "test/0", "test/0"),
        ("train2017/a val2017/b", "d/", "val2017/b", "val2017/b"),
        ("c4-train.0 c4-validation.0", "d/*.jsonl", "c4-validation.0", "c4-validation.0"),
        ("train/0 train_heldout/0", "d/**", "train_heldout/0", "train_heldout/0"),
        ("en/dev en/train", "d", "en/dev", None),
        ("bullet_train/0 test_tube/0", "d", None, None),
        ("math self-training unit-test-generation", "d", None, None),
        ("a/test b/train", "d", None, None),
        ("latest trainer valley", "d", None, None),
        ("test-0 train-0", "d/{train,test}-*", None, None),
        ("test-0 train-0", ["d/test-0.jsonl", "d/train-0.jsonl"], None, None),
    ],
)
@pytest.mark.parametrize("is_indexed", [False, True])
def test_two_splits_are_refused(store, is_indexed, names, wanted, held_by_lines, held_by_objects):
    """Method: it also follows both pieces of advice in the message."""
    put(store, names)
    for source, held in [(Lines, held_by_lines), (Objects, held_by_objects)]:
        if is_indexed:
            index("s3://corpus/d/", source.__name__.lower())
        if error := check(source("corpus", wanted), held and f"d/{held}.jsonl would be read tog"):
            alone, both = re.findall("'(.*?)'", error)
            assert (len(source("corpus", alone)[:]), len(source("corpus", both)[:])) == (1, 2)


@pytest.mark.parametrize(
    ("names", "held"),
    [
        ("dev-clean/84/1 train-clean-100/19/1", "dev-clean/84/1"),
        ("Libri/test-other/84/1 Libri/train-other-500/19/1", "Libri/test-other/84/1"),
        ("images/train/1 images/val/2", "images/val/2"),
        ("coco/images/train2017/1 coco/images/val2017/2", "coco/images/val2017/2"),
        ("testA/1 trainA/2", "testA/1"),
        ("test/1 trainval/2", "test/1"),
        ("test_public/1 train/2", "test_public/1"),
        ("imagesTr/1 imagesTs/2", "imagesTs/2"),
        ("car/1 test_tube/2 testudo/3 train/4 TESTER/5 TRAINER/6 TestTube/7 TrainStation/8", None),
        ("train/test_tube/1 train/train_station/2", None),
        ("a/test/1 b/train/2", None),
    ],
)
@pytest.mark.parametrize("catalog", [None, "current", "of 0.6", "large of 0.6"])
def test_objects_refuse_two_splits_at_any_depth(store, monkeypatch, catalog, names, held):
    put(store, names)
    with monkeypatch.context() as patch:
        if catalog != "current":
            patch.setattr(build, "NESTED", "unknown")
            patch.setattr(build.Survey, "telling_names", [])
        if catalog:
            index("s3://corpus/d/", "objects")
    if catalog == "large of 0.6":
        monkeypatch.setattr(opening, "MOST_COMPARED", 1)
    for wanted in ("d", "d/**/*.jsonl"):
        if error := check(Objects("corpus", wanted), held and f"d/{held}.jsonl would be read tog"):
            alone, both = (Objects("corpus", it)[:] for it in re.findall("'(.*?)'", error))
            assert [held in each.key for each in alone] == [False]
            assert len(both) == 2


@pytest.mark.parametrize(
    ("names", "refusal", "followed"),
    [
        ("de/test de/train en/test en/train", "de/test.jsonl would be read together", [2, 4]),
        ("00 a/01 val", "val.jsonl would be read together with 00", [3]),
        ("t-0-of-1 t-0-of-2 t-1-of-2", "are from two writes", []),
        ("a-0-of-1 b-0-of-2 b-1-of-2", None, []),
    ],
)
@pytest.mark.parametrize("is_indexed", [False, True])
def test_advice_leaves_out_no_file(store, is_indexed, names, refusal, followed):
    put(store, names)
    if is_indexed:
        index("s3://corpus/d/", "lines")
    advice = re.findall("'(.*?)'", check(Lines("corpus", "d"), refusal) or "")
    assert [len(Lines("corpus", it)[:]) for it in advice] == followed


@pytest.mark.parametrize(
    ("names", "wanted", "absent"),
    [
        ("t-00-of-04 t-01-of-04 t-03-of-04", "d", "t-02-of-04"),
        ("t-0-of-3 t-1-of-3 v-0-of-1", "d/t-*", "t-2-of-3"),
        ("t-0-of-3 t-1-of-3 v-0-of-1", "d/v-*", None),
        ("t-1-of-3 t-2-of-3", "d", "t-0-of-3"),
        ("t-1-of-2 t-2-of-2", "d", None),
        ("t-0-of-9 t-1-of-9", "d/t-{0..1}-*", None),
        ("t-0-of-9 t-1-of-9", ["d/t-0-of-9.jsonl", "d/t-1-of-9.jsonl"], None),
        ("t-0-of-3 t-1-of-3 t-2-of-3", "d/t-[01]-*", None),
        ("t-0-of-99999999999", "d", "t-1-of-99999999999"),
    ],
)
@pytest.mark.parametrize("is_indexed", [False, True])
def test_a_shard_that_other_names_count_is_missed(store, is_indexed, names, wanted, absent):
    put(store, names)
    if is_indexed:
        index("s3://corpus/d/", "lines")
    check(Lines("corpus", wanted), absent and f"d/{absent}.jsonl is missing")


def test_the_parts_of_a_refused_source_are_refused(store):
    put(store, " ".join(f"{split}/{at}" for split in ("test", "train") for at in range(9)))
    lines = Lines("corpus", "d")
    for samples in (*lines.split(0.5), Mixture([(lines, 1)]), pickle.loads(pickle.dumps(lines))):
        check(samples, "would be read together")


def test_a_state_from_before_the_first_read_lifts_no_refusal(store):
    """A source may join a mixture late, and a job that fails there resumes by itself."""
    put(store, "test/0 train/0")
    mixture = Mixture([(Lines("corpus", "d/train"), 1), (Lines("corpus", "d"), {1000: 1})])
    with pytest.raises(ValueError, match="would be read together"):
        course.restored(mixture, course.record_of(mixture))


@pytest.mark.parametrize("source", [Lines, Objects])
def test_a_second_split_does_not_join_a_run(store, source):
    put(store, "train-0")
    record = course.record_of(source("corpus", "d"))
    put(store, "val-0")
    resumed = course.restored(source("corpus", "d"), record)
    assert len(resumed[:]) == 1
    with pytest.raises(ValueError, match="val-0.jsonl would be read together"):
        resumed.reopened()


def test_two_stars_in_a_name_hide_no_folder(store):
    put(store, "0")
    check(Lines("corpus", "d/**.jsonl"), None)
    put(store, "a/1")
    check(Lines("corpus", "d/**.jsonl"), "would leave out a/1.jsonl")


def put(store, names):
    for name in names.split():
        store.put("corpus", f"d/{name}.jsonl", b"1")


def check(samples, refusal):
    if refusal is None:
        assert samples[:]
        return None
    with pytest.raises(ValueError, match=refusal) as error:
        samples.read([0])
    return str(error.value)
