# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Erased objects and members: each reader names them, and all other samples keep their numbers."""

import io
import json
import tarfile

import pytest
from indexing import index
from test_samples import shard
from test_unchecked_index import WHOLE, put

from strongroom import (
    ErasedError,
    Item,
    Lines,
    Missing,
    MissingItemError,
    Mixture,
    Objects,
    Rows,
    Shards,
    Tokens,
)
from strongroom.index import kind
from strongroom.reads import run
from strongroom.shard_scan import scan
from strongroom.source import Undecodable, reads_of

PARTS = ("cls", "jpg", "txt")
TAR = shard({f"{key}.{part}": f"{key}{part}".encode() for key in range(6) for part in PARTS})


def everything(samples):
    """All samples from one read, with `None` for each erased one."""
    found = run(reads_of(samples, range(len(samples))))
    assert all(isinstance(it.error, ErasedError) for it in found if isinstance(it, Undecodable))
    return [None if isinstance(each, Undecodable) else each for each in found]


def without(samples, *erased):
    return [None if number in erased else each for number, each in enumerate(samples)]


@pytest.mark.parametrize("no_batches", [None, (501, "NotImplemented")])
def test_an_erased_object_is_an_error_or_a_mark(store, s3, no_batches):
    store.no_batches = no_batches
    for key in "abc":
        store.put("corpus", key, key.encode())
    store.erase("corpus/b")
    with pytest.raises(ErasedError, match="s3://corpus/b cannot be read: ObjectErased") as raised:
        s3.get("corpus", ["a", "b"])
    assert isinstance(raised.value, MissingItemError) and raised.value.key == "b"
    marked = s3.get("corpus", ["a", Item("b", (0, 1))], missing="mark")
    assert marked == [b"a", Missing(410, "ObjectErased")]
    assert everything(Objects("corpus")) == [("a", b"a"), None, ("c", b"c")]
    mixture = Mixture([(Objects("corpus"), 1)], numbered=True)
    assert everything(mixture) == [(0, ("a", b"a")), None, (0, ("c", b"c"))]
    with pytest.raises(ErasedError):
        mixture.read([0, 1])


@pytest.mark.parametrize("indexed", ["before", "after", "never", "by an earlier release"])
@pytest.mark.parametrize(
    "members",
    [
        "0.cls",
        "2.jpg",
        "5.txt",
        "2.txt 3.cls",
        "2.cls 2.txt",
        "2.cls 2.jpg 2.txt",
        "1.txt 2.cls 2.jpg 2.txt 3.cls 3.jpg 3.txt 4.cls",
    ],
)
def test_a_sample_with_an_erased_member_is_erased_and_moves_no_other(store, indexed, members):
    store.put("corpus", "0.tar", TAR)
    before = everything(Shards("corpus"))
    if indexed == "before":
        index("s3://corpus/", "shards")
    elif indexed == "by an earlier release":
        found = scan(io.BytesIO(TAR), "0.tar", "", len(TAR)).shard
        line = {name: list(getattr(found, name)) for name in ("begin", "blocks", "key", "checksum")}
        line |= {"shard": "0.tar", "etag": store.tag("corpus/0.tar")}
        store.put("corpus", "shards.jsonl", json.dumps(line).encode())
    store.erase("corpus/0.tar", *members.split())
    if indexed == "after":
        index("s3://corpus/", "shards")
    erased = [int(name[0]) for name in members.split()]
    assert everything(Shards("corpus")) == without(before, *erased)
    with pytest.raises(ErasedError, match=r"the record at byte \d+ of s3://corpus/0.tar"):
        Shards("corpus").read(erased[:1])


@pytest.mark.parametrize(("member", "number"), [("a.cls", 0), ("b.txt", 1), ("ä.txt", 3)])
def test_an_index_without_checksums_loses_no_neighbour(store, member, number):
    put(store, "whole-gnu")
    store.erase("corpus/shards/whole-gnu.tar", member)
    assert everything(Shards("corpus", "shards/")) == without(WHOLE[:4], number)


def test_a_scan_passes_erased_members_that_are_longer_than_its_reads(store, monkeypatch):
    monkeypatch.setattr(kind, "PIECE_BYTES", 4096)
    store.put("corpus", "0.tar", shard({f"{key}.jpg": b"x" * 100_000 for key in range(4)}))
    before = everything(Shards("corpus"))
    store.erase("corpus/0.tar", "1.jpg", "2.jpg")
    assert everything(Shards("corpus")) == without(before, 1, 2)


def test_a_link_to_an_erased_member_is_erased(store):
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name in ("0.jpg", "1.jpg"):
            tar.addfile(tarfile.TarInfo(name))
        link = tarfile.TarInfo("2.jpg")
        link.type, link.linkname = tarfile.LNKTYPE, "0.jpg"
        tar.addfile(link)
    store.put("corpus", "0.tar", out.getvalue())
    earlier = Shards("corpus")
    store.erase("corpus/0.tar", "0.jpg")
    wanted = [None, {"__key__": "1", "jpg": b""}, None]
    assert everything(earlier) == everything(Shards("corpus")) == wanted


def test_an_erased_file_needs_an_earlier_index(store):
    store.put("corpus", "0.jsonl", b"1\n2\n")
    store.put("corpus", "1.jsonl", b"3\n")
    index("s3://corpus/", "lines")
    store.erase("corpus/0.jsonl")
    assert everything(Lines("corpus")) == [None, None, 3]
    with pytest.raises(ErasedError, match="s3://corpus/0.jsonl cannot be indexed"):
        Lines("corpus", index=False)


@pytest.mark.parametrize("documents", [{}, {"documents": True, "eos": 0}])
def test_every_window_that_touches_an_erased_file_is_erased(store, documents):
    pytest.importorskip("numpy")
    for number in range(3):
        store.put("corpus", f"{number}.bin", bytes(range(5 * number, 5 * number + 5)))
    tokens = Tokens("corpus", length=3, dtype="uint8", **documents)
    store.erase("corpus/1.bin")
    found = [each["tokens"] if documents and each else each for each in everything(tokens)]
    found = [None if each is None else each.tolist() for each in found]
    assert found == [[0, 1, 2], None, None, None, [12, 13, 14]]


def test_cached_rows_are_not_used_once_their_file_is_known_to_be_erased(store):
    pyarrow, parquet = pytest.importorskip("pyarrow"), pytest.importorskip("pyarrow.parquet")
    for number in range(2):
        out = io.BytesIO()
        parquet.write_table(pyarrow.table({"n": [number, number]}), out, row_group_size=1)
        store.put("corpus", f"{number}.parquet", out.getvalue())
    rows = Rows("corpus")
    assert rows.read([0]) == [{"n": 0}]
    store.erase("corpus/0.parquet")
    assert everything(rows) == [None, None, {"n": 1}, {"n": 1}]
    with pytest.raises(ErasedError):
        rows.read([0])


def test_the_erased_samples_of_a_class_with_its_own_read_are_found(store):
    class Bodies(Objects):
        def read(self, indices):
            return [each.body for each in super().read(indices)]

    for key in "abc":
        store.put("corpus", key, key.encode())
    store.erase("corpus/b")
    assert everything(Bodies("corpus")) == [b"a", None, b"c"]
