# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""MDS without MosaicML's library. `tools/test_mosaic.py` compares with that library."""

import contextlib
import gzip
import json
import pickle
import random
import struct
import tracemalloc
from collections import Counter
from itertools import accumulate

import pytest
from indexing import shuffled
from test_thousand_ranks import Counting

from strongroom import ErasedError, StaleIndexError
from strongroom.cursor import Place
from strongroom.epoch import Plan, read_epoch
from strongroom.index import opening
from strongroom.index.kind import Folder
from strongroom.index.renewal import renew_index
from strongroom.mds import MDS, MdsKind, compressed
from strongroom.part import Ranges
from strongroom.reads import Origin, run
from strongroom.share import Share
from strongroom.source import Ordering, Undecodable


def sample(number, length=20):
    return {"id": number, "text": "é" * (number % 3) + f"{number:0{length}}"}


def folder(counts, compression=None, encoding="str", length=20):
    """The files of shards with so many samples. `encoding` is that of the column `text`."""
    files, shards = {}, []
    for at, (first, count) in enumerate(zip(accumulate([0, *counts]), counts, strict=False)):
        bodies = []
        for number in range(first, first + count):
            text = sample(number, length)["text"]
            stored = pickle.dumps(text) if encoding == "pkl" else text.encode()
            bodies.append(struct.pack("<Iq", len(stored), number) + stored)
        offsets = accumulate([4 * (count + 2) + 2, *map(len, bodies)])
        raw = struct.pack(f"<{count + 2}I", count, *offsets) + b"{}" + b"".join(bodies)
        name = f"shard.{at:05}.mds"
        shard = {"version": 2, "format": "mds", "samples": count, "compression": compression}
        shard |= {"column_names": ["id", "text"], "column_encodings": ["int", encoding]}
        shard |= {"column_sizes": [8, None], "raw_data": {"basename": name, "bytes": len(raw)}}
        if compression:
            name, raw = f"{name}.gz", gzip.compress(raw, 1, mtime=0)
        shards.append(shard | {"zip_data": compression and {"basename": name, "bytes": len(raw)}})
        files[name] = raw
    return files | {"index.json": json.dumps({"version": 2, "shards": shards}).encode()}


def put(store, files):
    for name, body in files.items():
        store.put("corpus", f"web/{name}", body)


def index(s3):
    renew_index(MdsKind(), Folder(Origin("corpus", s3), "web/"))


def edited(files, **fields):
    description = json.loads(files["index.json"])
    description["shards"][-1] |= fields
    return files | {"index.json": json.dumps(description).encode()}


@pytest.mark.parametrize("compression", [None, "gz:6"])
@pytest.mark.parametrize("page", [None, 3, 1000])
def test_samples_are_read_in_any_order(store, s3, monkeypatch, caplog, compression, page):
    put(store, files := folder([300, 1, 0, 7], compression))
    if page:
        monkeypatch.setattr(opening, "PAGE", page)
        index(s3)
    samples = MDS("corpus", "web/", client=s3)
    for numbers in (shuffled(samples, random.Random(1))[:60], range(308), [307, 256, 255]):
        assert samples.read(numbers) == list(map(sample, numbers))
    assert pickle.loads(pickle.dumps(samples)).read([5]) == [sample(5)]
    one = MDS("corpus", f"web/{list(files)[3]}", columns=["id"], client=s3)
    assert one.read([6]) == [{"id": 307}] and not caplog.records


@pytest.mark.parametrize("is_stored", [False, True])
def test_only_listed_shards_are_read(store, s3, caplog, is_stored):
    put(store, folder([2, 3, 4]) | folder([2, 3]))
    if is_stored:
        index(s3)
        caplog.clear()
    assert len(MDS("corpus", "web/", client=s3)) == 5
    assert "shard.00002.mds" in caplog.text


@pytest.mark.parametrize("page", [3, 1000])
def test_a_shard_that_is_no_longer_listed_is_never_read(store, s3, monkeypatch, page):
    monkeypatch.setattr(opening, "PAGE", page)
    put(store, folder([2, 3, 4]))
    index(s3)
    put(store, folder([2, 3]))
    with contextlib.suppress(StaleIndexError):
        assert len(MDS("corpus", "web/", client=s3)) == 5


@pytest.mark.parametrize("compression", [None, "gz"])
@pytest.mark.parametrize("prefix", ["web/", "web/*"])
def test_appended_shards_join_and_a_pin_leaves_them_out(store, s3, compression, prefix):
    put(store, folder([2, 3], compression))
    index(s3)
    earlier = MDS("corpus", prefix, client=s3)
    put(store, folder([2, 3, 4], compression))
    later = earlier.reopened()
    assert later.read([8]) == [sample(8)]
    pinned = later.pinned(earlier.pin())
    assert list(map(pinned.order(1, 0), range(5))) == list(map(earlier.order(1, 0), range(5)))


def test_patterns_span_folders_with_their_own_descriptions(store, s3):
    for part in "abc":
        put(store, {f"{part}/{name}": body for name, body in folder([2, 3]).items()})
    assert len(MDS("corpus", ["web/a/*", "web/c/*"], client=s3)) == 10
    assert len(MDS("corpus", "web/", client=s3)) == 15


def test_a_shard_in_both_forms_counts_once(store, s3):
    put(store, folder([2, 3]) | folder([2, 3], "gz"))
    del store.objects["corpus/web/shard.00000.mds"], store.objects["corpus/web/shard.00001.mds.gz"]
    put(store, {"shard.00000.mds": folder([2])["shard.00000.mds"]})
    assert MDS("corpus", "web/", client=s3).read(range(5)) == list(map(sample, range(5)))


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        (folder([2]) | {"index.json": folder([2, 3])["index.json"]}, "00001.mds, which does not"),
        (folder([2]) | {"shard.00000.mds": bytes(50)}, "it has 50 bytes, and index.json says"),
        (folder([2]) | {"index.json": b'{"chunks": []}'}, "no index of MosaicML"),
        (edited(folder([2]), format="csv"), "has the format csv"),
        (edited(folder([2]), samples=1000), "too short"),
        (edited(folder([2]), column_sizes=[8]), "not described as MDS"),
        (edited(folder([2]), raw_data={"basename": "../a.mds", "bytes": 9}), "outside the folder"),
        (edited(folder([2], "gz"), compression="lz4"), "no compression of"),
        (edited(folder([2], "gz"), raw_data={"basename": "a.mds", "bytes": 1 << 31}), "size_limit"),
        (edited(folder([2], "gz"), raw_data={"basename": "a.mds", "bytes": 30}), "is damaged"),
        (edited(folder([2], "gz"), compression="bz2"), "cannot be decompressed"),
    ],
)
def test_what_contradicts_its_description_is_refused(store, s3, files, reason):
    put(store, files)
    with pytest.raises(ValueError, match=reason):
        MDS("corpus", "web/", client=s3).read([0])


def test_columns_of_every_shard_are_checked_at_the_start(store, s3):
    put(store, edited(folder([2, 3]), column_names=["id", "other"]))
    with pytest.raises(ValueError, match="00001.mds: it has no column 'text'"):
        MDS("corpus", "web/", columns=["text"], client=s3)


def test_pickles_need_permission(store, s3):
    put(store, folder([2], encoding="pkl"))
    with pytest.raises(ValueError, match="'text' is pickled.*allow_unsafe_types=True"):
        MDS("corpus", "web/", client=s3)
    assert MDS("corpus", "web/", columns=["id"], client=s3).read([1]) == [{"id": 1}]
    assert MDS("corpus", "web/", allow_unsafe_types=True, client=s3).read([1]) == [sample(1)]


def test_a_missing_library_is_no_bad_sample(store, s3, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(pickle, "dumps", lambda _: b"cno_such_library\nText\n.")
        put(store, folder([2], encoding="pkl"))
    with pytest.raises(ModuleNotFoundError):
        run(MDS("corpus", "web/", allow_unsafe_types=True, client=s3).reads([0]))


@pytest.mark.parametrize("compression", [None, "gz"])
def test_a_bad_sample_leaves_the_others(store, s3, compression):
    put(store, files := folder([2, 2], compression, encoding="str_int"))
    samples = MDS("corpus", "web/", client=s3)
    run(samples.reads([2]))
    store.erase(f"corpus/web/{list(files)[1]}")
    good, bad, erased = run(samples.reads([0, 1, 2]))
    assert good == {"id": 0, "text": 0}
    assert isinstance(bad, Undecodable) and "sample 1 of s3://corpus/web/" in str(bad.error)
    assert isinstance(erased.error, ErasedError)


class CountingShards(Counting):
    def _item(self, item):
        self.counts["shards"] += item.key.endswith(".gz") and item.range[1] > 1
        return super()._item(item)


@pytest.mark.parametrize(("ranks", "workers", "ahead"), [(1, 1, 3), (3, 2, 1)])
def test_an_epoch_reads_each_compressed_shard_about_once(monkeypatch, ranks, workers, ahead):
    """Method: each process has a source of its own, with room for ten shards."""
    monkeypatch.setattr(compressed, "LANE_BYTES", 10_000)
    client, readers = CountingShards(folder([25] * 81, "gz")), ranks * workers

    def batches(position):
        found = {}
        for rank, worker in (divmod(reader, workers) for reader in range(readers)):
            samples = MDS("corpus", client=client).in_order(Ordering(2, 8, readers))
            plan = Plan(Share(len(samples), 8, rank, ranks), Place(0, position), 1, True)
            for at, batch in read_epoch(samples, plan, samples.order(1, 0), worker, workers, ahead):
                found[at.start] = [each["id"] for each in batch]
        return found

    epoch = batches(0)
    assert sorted(sum(epoch.values(), [])) == list(range(2025))
    assert 81 <= client.counts["shards"] <= 81 + 3 * (readers - 1)
    mixed = Counter(len({each // 25 for each in batch}) for batch in epoch.values())
    assert mixed.most_common(1)[0][0] >= 3
    middle = 8 * ranks * 41
    assert batches(middle) == {at: batch for at, batch in epoch.items() if at >= middle}


def test_a_part_keeps_shards_together(monkeypatch):
    monkeypatch.setattr(compressed, "LANE_BYTES", 10_000)
    client = CountingShards(folder([25] * 20, "gz"))
    samples, part = MDS("corpus", client=client), Ranges([range(10, 200), range(290, 500)])
    order = samples.order_of_part(part, 1, 0)
    found = [samples.read([part[order(at)]])[0]["id"] for at in range(len(part))]
    assert found != sorted(found) == [*range(10, 200), *range(290, 500)]
    assert client.counts["shards"] == 17


@pytest.mark.parametrize(
    ("limit", "value", "batch"), [("LANE_BYTES", 500_000, 60), ("IDLE_READS", 2, 1)]
)
def test_few_shards_stay_in_memory(monkeypatch, limit, value, batch):
    monkeypatch.setattr(compressed, limit, value)
    samples = MDS("corpus", client=Counting(folder([50] * 60, "gz", length=2000)))
    tracemalloc.start()
    try:
        for first in range(0, 3000, 50 * batch):
            samples.read(range(first, first + 50 * batch, 50))
        assert tracemalloc.get_traced_memory()[1] < 2_000_000, "the shards have 6 MB"
    finally:
        tracemalloc.stop()


def test_more_readers_than_compressed_shards_are_warned_of():
    packed, plain = (MDS("corpus", client=Counting(folder([5] * 4, each))) for each in ("gz", None))
    assert "4 shards for 5 readers" in packed.poor_order(Ordering(2, 2, 5))
    assert not packed.poor_order(Ordering(2, 2, 4)) and not plain.poor_order(Ordering(2, 2, 5))
