"""Indexes without checksums. `golden/shards/` has one of an earlier release, with its shards."""

from __future__ import annotations

from pathlib import Path

import pytest
from fake import Store
from test_samples import write_index

from strongroom import Client, Shards, StaleIndexError

GOLDEN = Path(__file__).parent / "golden/shards"
FINGERPRINT = "59a53ba65b4d9213de8ffb6db66ec023"
"""What that release saved in states for the two whole shards."""
WHOLE = 2 * [
    {"__key__": "a", "cls": b"a", "txt": b"aaa"},
    {"__key__": "b", "cls": b"b", "txt": b"bbb"},
    {"__key__": "d/" + "n" * 110, "txt": b"long"},
    {"__key__": "ä", "txt": b"umlaut"},
]
SPARSE = [
    {"__key__": "a", "cls": b"a"},
    {"__key__": "b", "cls": b"b", "npy": bytes(8192) + b"end"},
    {"__key__": "c", "cls": b"c"},
]
TEXT = {"__key__": "a", "txt": b"aaa"}
MISREAD = {
    "symlink": [TEXT, {"__key__": "b", "lnk": b"aaa", "txt": b"bbb"}],
    "hard-link": [TEXT, {"__key__": "c", "cls": b"c", "lnk": b"aaa"}],
    "link-within": [TEXT, {"__key__": "b", "cls": b"b", "lnk": b"aaa", "txt": b"bbb"}],
    "sparse-gnu": SPARSE,
    "sparse-bsdtar": SPARSE,
}
WRITE_AGAIN = "Write the index again: python -m strongroom index s3://corpus/shards/"


def put(store: Store, *shards: str) -> None:
    for name in ("shards.jsonl", *(f"{shard}.tar" for shard in shards)):
        store.put("corpus", f"shards/{name}", (GOLDEN / name).read_bytes())


def test_whole_shards_keep_their_index_order_and_fingerprint(
    store: Store, s3: Client, caplog: pytest.LogCaptureFixture
) -> None:
    put(store, "whole-gnu", "whole-pax")
    before = Shards("corpus", "shards/", client=s3)
    assert store.items == [1], "only the index is read"
    assert WRITE_AGAIN in caplog.text
    caplog.clear()
    write_index()
    after = Shards("corpus", "shards/", client=s3)
    assert WRITE_AGAIN not in caplog.text
    assert before.fingerprint == after.fingerprint == FINGERPRINT
    assert before.read(range(len(before))) == after.read(range(len(after))) == WHOLE
    assert set(before.contents.split()) & set(after.contents.split())


@pytest.mark.parametrize("other_objects", [0, 30])
def test_a_replaced_shard_is_noticed(store: Store, s3: Client, other_objects: int) -> None:
    """Method: among few objects all are listed again, among many only the shard."""
    put(store, "whole-gnu")
    for number in range(other_objects):
        store.put("corpus", f"shards/{number}.json", b"")
    shards = Shards("corpus", "shards/", client=s3)
    assert shards.read([0]) == WHOLE[:1]
    body = (GOLDEN / "whole-gnu.tar").read_bytes().replace(b"aaa", b"new")
    store.put("corpus", "shards/whole-gnu.tar", body)
    with pytest.raises(StaleIndexError, match="s3://corpus/shards/whole-gnu.tar has changed"):
        shards.read([0])


@pytest.mark.parametrize("shard", MISREAD)
def test_misread_samples_are_refused_until_the_index_is_written_again(
    store: Store, s3: Client, shard: str
) -> None:
    put(store, shard)
    shards = Shards("corpus", "shards/", client=s3)
    refusals = []
    for number in range(len(shards)):
        try:
            assert shards.read([number])[0] in MISREAD[shard]
        except StaleIndexError as error:
            refusals.append(str(error))
    assert refusals
    assert all(f"shards/{shard}.tar" in text and WRITE_AGAIN in text for text in refusals)
    write_index()
    shards = Shards("corpus", "shards/", client=s3)
    assert shards.read(range(len(shards))) == MISREAD[shard]


def test_an_unsorted_shard_is_read_again(store: Store, s3: Client) -> None:
    put(store, "unsorted")
    shards = Shards("corpus", "shards/", client=s3)
    assert shards.read(range(len(shards))) == WHOLE[:2]


@pytest.mark.parametrize("shard", ["truncated", "joined"])
def test_a_shard_with_lost_samples_is_refused(store: Store, s3: Client, shard: str) -> None:
    put(store, shard)
    with pytest.raises(ValueError, match=f"s3://corpus/shards/{shard}.tar"):
        shards = Shards("corpus", "shards/", client=s3)
        shards.read(range(len(shards)))
