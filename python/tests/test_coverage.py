# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""An index that is older than its folder hides no file."""

import random
import time

import pytest
from indexing import index

from strongroom import Lines, Objects, StaleIndexError, course, shared_memory
from strongroom.index import build, catalog, coverage, opening
from strongroom.index.kind import Folder
from strongroom.index.renewal import renew_index
from strongroom.reads import Origin
from strongroom.samples import ObjectKind

KINDS = {"lines": Lines, "objects": Objects}


@pytest.fixture
def large(monkeypatch):
    """Small folders behave like large ones."""
    for name in ("PAGE", "MOST_COMPARED", "MOST_EXTENDED"):
        monkeypatch.setattr(opening, name, 2)
    monkeypatch.setattr(coverage, "STRETCH", 4)
    monkeypatch.setattr(catalog, "LEAF_ENTRIES", 3)
    monkeypatch.setattr(catalog, "BRANCHES", 2)


def put(store, names, lines=1):
    store.page = 7
    for name in names:
        store.put("corpus", f"d/{name}.jsonl", b"1\n" * lines)


def numbered(count, folder=""):
    return [f"{folder}{at:02}" for at in range(count)]


def refuse_listings(store):
    store.intercept = lambda _, path: (403, "AccessDenied") if "list-type" in path else None


def index_as_earlier(monkeypatch):
    """With every key, and without telling names."""
    encode = build.encode_head
    with monkeypatch.context() as patch:
        patch.setattr(build, "encode_head", lambda head: encode(head._replace(facts={})))
        renew_index(ObjectKind("d/", data_only=False), Folder(Origin("corpus", None), "d/"))


@pytest.mark.parametrize("kind", KINDS)
def test_files_between_the_indexed_ones_are_read(store, monkeypatch, kind):
    monkeypatch.setattr(opening, "PAGE", 3)
    put(store, [*numbered(9, "cat/"), "zebra/0"])
    index("s3://corpus/d/", kind)
    earlier = course.record_of(KINDS[kind]("corpus", "d"))
    put(store, numbered(2, "dog/"))
    samples = KINDS[kind]("corpus", "d")
    assert len(samples[:]) == 12
    assert len(course.restored(samples, earlier)[:]) == 10


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("seed", range(3))
def test_no_epoch_of_a_large_folder_misses_a_file(store, large, kind, seed):
    """Method: a file is added at random places, among files with 0 to 30 lines."""
    dice, names = random.Random(seed), numbered(24)
    for name in names:
        put(store, [name], dice.choice([0, 1, 1, 2, 30]))
    index("s3://corpus/d/", kind)
    assert KINDS[kind]("corpus", "d")[:]
    for name in [*dice.sample(names, 6), "_00"]:
        put(store, [f"{name}a"])
        with pytest.raises(StaleIndexError, match=f"d/{name}a.jsonl is not in the index"):
            KINDS[kind]("corpus", "d")[:]
        del store.objects[f"corpus/d/{name}a.jsonl"]


@pytest.mark.parametrize("part", [0, 1])
def test_each_part_of_a_split_compares_the_whole_folder(store, large, part):
    put(store, numbered(24))
    index("s3://corpus/d/", "objects")
    for name in numbered(23)[2::4]:
        put(store, [f"{name}a"])
        with pytest.raises(StaleIndexError, match=f"d/{name}a.jsonl is not in the index"):
            Objects("corpus", "d").split(0.5)[part][:]
        del store.objects[f"corpus/d/{name}a.jsonl"]


def test_a_file_that_is_added_during_a_run_does_not_end_it(store, large):
    put(store, numbered(20))
    index("s3://corpus/d/", "objects")
    samples = Objects("corpus", "d")
    store.now = int(time.time()) + 1
    put(store, ["10a"])
    assert len(samples[:]) == 20


def test_a_resumed_run_goes_on_comparing_unless_an_earlier_release_began_it(store, large):
    put(store, numbered(20))
    index("s3://corpus/d/", "objects")
    put(store, ["10a"])
    record = course.record_of(Objects("corpus", "d"))
    with pytest.raises(StaleIndexError, match="10a.jsonl is not in the index"):
        course.restored(Objects("corpus", "d"), record)[:]
    del record["compares"]
    earlier = course.restored(Objects("corpus", "d"), record)
    assert len(earlier[:]) == 20 and course.record_of(earlier) == record
    shared_memory._by_name.clear()
    index("s3://corpus/d/", "objects")
    assert len(course.restored(Objects("corpus", "d"), record | {"compares": True})[:]) == 20


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("page", [3, 1000])
def test_a_removed_file_is_refused_at_the_first_read(store, monkeypatch, kind, page):
    monkeypatch.setattr(opening, "PAGE", page)
    put(store, numbered(9))
    index("s3://corpus/d/", kind)
    del store.objects["corpus/d/07.jsonl"]
    samples = KINDS[kind]("corpus", "d")
    with pytest.raises(StaleIndexError, match="07.jsonl is in the index, but does not exist"):
        samples.read([0])
    record = course.record_of(samples)
    del record["refused"]
    assert course.restored(samples, record).read([0])


@pytest.mark.parametrize("is_earlier", [False, True])
@pytest.mark.parametrize("may_list", [True, False])
def test_the_splits_of_a_large_folder_are_refused(store, large, monkeypatch, may_list, is_earlier):
    put(store, [*numbered(5, "a/"), "test/0", *numbered(9, "train/"), "z/0"])
    index_as_earlier(monkeypatch) if is_earlier else index("s3://corpus/d/", "objects")
    if not may_list:
        refuse_listings(store)
    with pytest.raises(ValueError, match="d/test/0.jsonl would be read together"):
        Objects("corpus", "d").read([1])


@pytest.mark.parametrize("may_list", [True, False])
def test_a_catalog_with_every_key_gives_only_data(store, monkeypatch, may_list):
    put(store, [*numbered(5), "_temporary/0", "z"])
    index_as_earlier(monkeypatch)
    if not may_list:
        refuse_listings(store)
    samples = Objects("corpus", "d")
    assert samples._index is not None and len(samples[:]) == 6


@pytest.mark.parametrize("may_list", [True, False])
def test_a_large_catalog_with_every_key_refuses_what_is_no_data(
    store, large, monkeypatch, may_list
):
    put(store, [*numbered(5), "_temporary/0", "z"])
    index_as_earlier(monkeypatch)
    store.put("corpus", "d/README", b"Newer than the index")
    if not may_list:
        refuse_listings(store)
    samples = Objects("corpus", "d")
    assert len(samples[:5]) == 5
    with pytest.raises(StaleIndexError, match="_temporary/0.jsonl is in the index, and is no data"):
        samples[:]


def test_a_catalog_with_every_key_is_renewed_too(store, monkeypatch):
    put(store, ["kept", "destroyed"])
    index_as_earlier(monkeypatch)
    del store.objects["corpus/d/destroyed.jsonl"]
    index("s3://corpus/d/", "objects")
    refuse_listings(store)
    assert list(Objects("corpus", "d/", data_only=False).keys) == ["d/kept.jsonl"]
