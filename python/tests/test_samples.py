"""Samples from objects and from tar shards."""

from __future__ import annotations

import io
import subprocess
import sys
import tarfile
from unittest.mock import patch

import pytest
from fake import Store

from strongroom import Client, Object, Objects, Shards, StaleIndexError
from strongroom.__main__ import main
from strongroom.shard_index import split_name


def shard(members: dict[str, bytes], format: int = tarfile.PAX_FORMAT) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", format=format) as tar:
        folder = tarfile.TarInfo("folder.d/")
        folder.type = tarfile.DIRTYPE
        tar.addfile(folder)
        for name, body in members.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(body)
            tar.addfile(entry, io.BytesIO(body))
    return out.getvalue()


LONG = "l" * 60 + "/" + "n" * 80
SHARDS = {
    "0.tar": {"a/1.jpg": b"one", "a/1.cls": b"1", "README": b"text", "a/2.JPG": b"two" * 1000},
    "1.tar": {"b/3.seg.png": b"", "b/3.jpg": b"three", f"{LONG}.jpg": b"long", "ä.txt": b"umlaut"},
}
SAMPLES = [
    {"__key__": "a/1", "jpg": b"one", "cls": b"1"},
    {"__key__": "a/2", "jpg": b"two" * 1000},
    {"__key__": "b/3", "seg.png": b"", "jpg": b"three"},
    {"__key__": LONG, "jpg": b"long"},
    {"__key__": "ä", "txt": b"umlaut"},
]


def put_shards(store: Store, format: int = tarfile.PAX_FORMAT) -> None:
    for name, members in SHARDS.items():
        store.put("corpus", f"shards/{name}", shard(members, format))


def test_objects_are_samples(store: Store, s3: Client) -> None:
    for key in ("train/b", "train/a", "train/ä", "train/folder/", "test/c"):
        store.put("corpus", key, b"" if key.endswith("/") else key.encode())
    samples = Objects("corpus", "train/", client=s3)
    assert len(samples) == 3
    assert samples.read([2, 0]) == [
        Object("train/ä", "train/ä".encode()),
        Object("train/a", b"train/a"),
    ]
    same = Objects("corpus", keys=["train/a", "train/b", "train/ä"], client=s3)
    assert same.fingerprint == samples.fingerprint
    other = Objects("corpus", keys=["train/b", "train/a", "train/ä"], client=s3)
    assert other.fingerprint != samples.fingerprint
    with pytest.raises(FileNotFoundError, match="s3://corpus/nothing/"):
        Objects("corpus", "nothing/", client=s3)


@pytest.mark.parametrize(
    "format", [tarfile.PAX_FORMAT, tarfile.GNU_FORMAT, tarfile.USTAR_FORMAT], ids=str
)
def test_members_are_grouped_as_webdataset_does(store: Store, s3: Client, format: int) -> None:
    put_shards(store, format)
    samples = Shards("corpus", "shards", client=s3)
    assert samples.read(range(len(samples))) == SAMPLES
    assert samples.read([4, 0]) == [SAMPLES[4], SAMPLES[0]]


def write_index() -> None:
    command = ["strongroom", "index", "s3://corpus/shards"]
    with patch.object(sys, "argv", command):
        main()


def test_an_index_replaces_the_shards(store: Store) -> None:
    put_shards(store)
    read = Shards("corpus", "shards/")
    command = [sys.executable, "-m", "strongroom", "index", "s3://corpus/shards"]
    said = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    assert said == "s3://corpus/shards/_shards.srindex: 5 samples in 2 shards\n"
    store.requests.clear()
    indexed = Shards("corpus", "shards/")
    assert store.requests == {"batch": 1}
    assert indexed.fingerprint == read.fingerprint
    assert indexed.read(range(5)) == SAMPLES


def test_shards_that_the_index_does_not_know_are_read(store: Store) -> None:
    put_shards(store)
    write_index()
    store.put("corpus", "shards/2.tar", shard({"c/1.jpg": b"new"}))
    samples = Shards("corpus", "shards/")
    assert samples.read(range(6)) == [*SAMPLES, {"__key__": "c/1", "jpg": b"new"}]


@pytest.mark.parametrize(
    "members", [{"a/9.jpg": b"one", "a/9.cls": b"1"}, {"README": b"a"}, {"a/1": b"3" * 9000}]
)
def test_a_shard_that_changes_is_noticed(
    store: Store, s3: Client, members: dict[str, bytes]
) -> None:
    put_shards(store)
    samples = Shards("corpus", "shards/", client=s3)
    store.put("corpus", "shards/0.tar", shard(members))
    with pytest.raises(StaleIndexError, match="s3://corpus/shards/0.tar has changed"):
        samples.read([1])


FIRST = {"0.cls": b"1", "0.txt": b"a" * 100}
REPLACEMENTS = {
    "another label": FIRST | {"0.cls": b"2"},
    "another extension": {"0.lab": b"1", "0.txt": b"a" * 100},
    "longer within its block": FIRST | {"0.txt": b"a" * 300},
    "longer than its block": FIRST | {"0.txt": b"a" * 3000},
}


@pytest.mark.parametrize("has_batches", [True, False])
@pytest.mark.parametrize(
    "body", [*map(shard, REPLACEMENTS.values()), b""], ids=[*REPLACEMENTS, "empty"]
)
def test_a_shard_that_is_replaced_by_a_similar_one_is_noticed(
    store: Store, s3: Client, body: bytes, has_batches: bool
) -> None:
    store.no_batches = None if has_batches else (405, "MethodNotAllowed")
    store.put("corpus", "shards/0.tar", shard(FIRST))
    samples = Shards("corpus", "shards/", client=s3)
    assert samples.read([0]) == [{"__key__": "0", "cls": b"1", "txt": b"a" * 100}]
    store.put("corpus", "shards/0.tar", body)
    with pytest.raises(StaleIndexError, match="s3://corpus/shards/0.tar has changed"):
        samples.read([0])


def test_contents_change_with_the_bytes_of_samples_only(store: Store, s3: Client) -> None:
    def made(body: bytes) -> tuple[str, set[str]]:
        store.put("corpus", "0.tar", body)
        samples = Shards("corpus", client=s3)
        return samples.fingerprint, set(samples.contents.split())

    first = made(shard(FIRST))
    relabelled = made(shard(REPLACEMENTS["another label"]))
    with_another_etag = made(shard(FIRST) + bytes(512))
    assert first[0] == relabelled[0] == with_another_etag[0]
    assert not first[1] & relabelled[1]
    assert first[1] & with_another_etag[1]


def test_an_index_has_the_members_that_lie_apart(store: Store, s3: Client) -> None:
    members = {"a.jpg": b"1", "b.jpg": b"2", "b.\udcff": b"3", "./a.cls": b"4", "b.cls": b"5"}
    store.put("corpus", "shards/0.tar", shard(members | {"a.\udcff": b"6"}))
    write_index()
    store.items.clear()
    samples = Shards("corpus", "shards/", client=s3)
    assert samples.read([1, 0]) == [
        {"__key__": "b", "jpg": b"2", "\udcff": b"3", "cls": b"5"},
        {"__key__": "a", "jpg": b"1", "cls": b"4", "\udcff": b"6"},
    ]
    assert store.items == [1, 2, 2, 5], "catalog, rows, further rows, members"


def test_no_index_is_written_if_a_shard_is_refused(store: Store) -> None:
    put_shards(store)
    store.put("corpus", "shards/2.tar", shard(FIRST)[:1536])
    with pytest.raises(SystemExit, match="s3://corpus/shards/2.tar: the tar has no end mark"):
        write_index()
    assert "corpus/shards/_shards.srindex" not in store.objects


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        (b"<html>" * 200, "0.tar: there is no tar header at byte 0"),
        (shard({"a.jpg": b"1" * 9000})[:5000], "0.tar: the tar ends within a.jpg"),
        (shard({"a.jpg": b"1"})[:700], "0.tar: the tar ends within the header at byte 512"),
        (shard({"a.b.jpg": b"1", "a.B.jpg": b"1"}), "a has two members with the same extension"),
    ],
)
def test_a_damaged_shard_is_named(store: Store, s3: Client, body: bytes, reason: str) -> None:
    store.put("corpus", "shards/0.tar", body)
    with pytest.raises(ValueError, match=f"s3://corpus/shards/.*{reason}"):
        Shards("corpus", "shards/", client=s3)


@pytest.mark.parametrize(
    ("name", "parts"),
    [
        ("a/b.jpg", ("a/b", "jpg")),
        ("a.b/c.seg.PNG", ("a.b/c", "seg.png")),
        ("a.b/c", ("a.b/c", "")),
        (".hidden.jpg", ("", "")),
    ],
)
def test_names_have_a_key_and_an_extension(name: str, parts: tuple[str, str]) -> None:
    assert split_name(name) == parts
