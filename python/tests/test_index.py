# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""The stored index: what it is bound to, what it gives away, and how it grows."""

import pickle
import random
from pathlib import Path
from zlib import crc32

import pytest
from indexing import index, shuffled
from test_samples import shard

from strongroom import Buffers, Lines, Objects, Shards, StaleIndexError
from strongroom.index import catalog, coverage, lookup, opening
from strongroom.index.build import Indexed, store_catalog
from strongroom.index.cache import Cache
from strongroom.index.kind import Entry, Folder
from strongroom.lines import LineKind
from strongroom.reads import Origin, run

GOLDEN = {each.name: each.read_bytes() for each in Path(__file__).parent.glob("golden/index/*")}


def put_shards(store, count=3):
    for number in range(count):
        members = {f"{number}-{each}.txt": b"%d" % each for each in range(3)}
        store.put("corpus", f"{number:02}.tar", shard(members))
    index("s3://corpus", "shards")


def read_all(samples):
    return samples.read(range(len(samples)))


def test_the_golden_index_is_read_and_written(store, s3):
    for name, body in GOLDEN.items():
        store.put("corpus", name, body)
    assert read_all(Shards("corpus", client=s3)) == [
        {"__key__": "./patient-a", "txt": b"one", "cls": b""},
        {"__key__": "patient-b", "txt": b"two", "lnk": b"one"},
    ]
    assert read_all(Lines("corpus", client=s3)) == [{"n": 0}, {"n": 1}]
    assert Objects("corpus", client=s3).read([1]) == [("0.idx", GOLDEN["0.idx"])]
    for name, kind in [("_0.tar.srindex", "shards"), ("_0.jsonl.srindex", "lines")]:
        del store.objects[f"corpus/{name}"]
        index("s3://corpus", kind)
        assert store.objects[f"corpus/{name}"] == GOLDEN[name]


def test_a_table_has_no_name_and_no_plain_hash_of_one():
    table = GOLDEN["_0.tar.srindex"]
    keys = [b"./patient-a", b"patient-b", b"patient-b.txt"]
    hashes = [crc32(key).to_bytes(4, order) for key in keys for order in ("big", "little")]
    for text in [b"patient", b"README", b"txt", b"lnk", b"dangling", *hashes]:
        assert text not in table


FAULTS = {
    "of another shard": lambda objects: objects["corpus/_02.tar.srindex"],
    "cut short": lambda objects: objects["corpus/_01.tar.srindex"][:100],
    "empty": lambda objects: b"",
    "damaged": lambda objects: bytes(len(objects["corpus/_01.tar.srindex"])),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_wrong_table_names_its_shard_until_it_is_written_again(store, s3, fault):
    put_shards(store)
    wanted = read_all(Shards("corpus", client=s3))
    store.put("corpus", "_01.tar.srindex", FAULTS[fault](store.objects))
    with pytest.raises(StaleIndexError, match="the index of s3://corpus/01.tar is"):
        read_all(Shards("corpus", client=s3))
    written = []
    store.intercept = lambda method, path: written.append(path) if method == "PUT" else None
    index("s3://corpus", "shards")
    assert written == ["/corpus/_01.tar.srindex", "/corpus/_shards.srindex"]
    assert read_all(Shards("corpus", client=s3)) == wanted


@pytest.mark.parametrize("page", [1000, 4])
@pytest.mark.parametrize("has_batches", [True, False])
def test_a_replaced_shard_is_named(store, s3, monkeypatch, page, has_batches):
    """Method: the shard is in the first page of the listing, or behind it."""
    monkeypatch.setattr(opening, "PAGE", page)
    store.no_batches = None if has_batches else (405, "MethodNotAllowed")
    put_shards(store)
    store.put("corpus", "02.tar", store.objects["corpus/02.tar"] + bytes(512))
    with pytest.raises(StaleIndexError, match="s3://corpus/02.tar has changed"):
        read_all(Shards("corpus", client=s3))


@pytest.mark.parametrize("name", ["00-new.tar", "99.tar", "new/0.tar"])
@pytest.mark.parametrize("is_extended", [True, False])
def test_a_new_shard_of_a_large_folder_is_read_or_refused(store, monkeypatch, name, is_extended):
    """Method: more tables follow the last shard than one request lists."""
    monkeypatch.setattr(coverage, "AFTER_LAST", 1)
    for limit, value in {"PAGE": 4, "MOST_COMPARED": 0, "MOST_EXTENDED": 100 * is_extended}.items():
        monkeypatch.setattr(opening, limit, value)
    put_shards(store)
    store.put("corpus", name, shard({"a.txt": b""}))
    samples = Shards("corpus")
    if is_extended:
        assert len(read_all(samples)) == 10
    else:
        with pytest.raises(StaleIndexError, match=f"s3://corpus/{name} is not in the index"):
            samples.read([5])


def test_any_change_of_a_catalog_is_an_error(store, s3):
    put_shards(store)
    whole = store.objects["corpus/_shards.srindex"]
    for at in range(0, len(whole), 13):
        for wrong in (whole[:at], whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :]):
            store.put("corpus", "_shards.srindex", wrong)
            with pytest.raises(StaleIndexError, match="s3://corpus/_shards.srindex is cut short"):
                Shards("corpus", client=s3)


@pytest.mark.parametrize("count", [1, 32, 33, 96, 97, 700])
def test_a_catalog_finds_each_sample(store, s3, monkeypatch, count):
    """Method: trees of up to four levels, with empty shards, against a list."""
    monkeypatch.setattr(catalog, "BRANCHES", 3)
    monkeypatch.setattr(lookup, "HEAD_BYTES", 400)
    dice, folder = random.Random(count), Folder(Origin("corpus", s3), "")
    entries = [Entry(f"{at:03}", "", 0, dice.randrange(4) if at else 1) for at in range(count)]
    store_catalog(LineKind(), folder, map(Indexed, entries))
    found = opening._catalog(LineKind(), folder)
    wanted = [(entry, at) for entry in entries for at in range(entry.units)]
    numbers = shuffled(wanted, dice)
    assert run(found.locate(numbers)) == [wanted[each] for each in numbers]
    assert run(found.first_entries(count)) == entries


def test_indexed_objects_keep_order_and_fingerprint_and_list_one_page(store, s3, monkeypatch):
    monkeypatch.setattr(opening, "PAGE", 3)
    monkeypatch.setattr(opening, "MOST_COMPARED", 3)
    for number in range(70):
        store.put("corpus", f"train/ä{number}", b"%d" % number)
    listed = Objects("corpus", "train/", client=s3)
    index("s3://corpus/train/", "objects")
    pages = []
    store.intercept = lambda method, path: pages.append(path) if "list-type" in path else None
    indexed = pickle.loads(pickle.dumps(Objects("corpus", "train/", client=s3)))
    assert len(pages) == 2, "the first page, and what follows the last object"
    assert (read_all(indexed), indexed.fingerprint) == (read_all(listed), listed.fingerprint)
    assert list(indexed.keys) == list(listed.keys)
    store.put("corpus", "train/ä9", b"other")
    with pytest.raises(StaleIndexError, match="s3://corpus/train/ä9 has changed"):
        read_all(indexed)


def test_indexed_objects_are_read_into_memory_of_their_own(store, s3):
    store.put("corpus", "a", b"one")
    index("s3://corpus", "objects")
    first, second = Objects("corpus", client=s3, into=Buffers()).read([0, 0])
    first.body[:] = b"two"
    assert bytes(second.body) == b"one"


def test_a_cache_keeps_what_is_used_within_its_limit():
    cache = Cache(100)
    for key in range(1000):
        cache.put(key, key, 10)
        assert cache.get(0) == 0
    assert len(cache._new) + len(cache._old) <= 10
