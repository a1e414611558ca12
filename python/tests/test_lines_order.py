# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Epochs of compressed lines: their order, the bytes that they read, and their memory.

Blocks and requests are made small, so that a file of a thousand lines has many of both.
"""

import gzip
import hashlib
import json
import os
import pickle
import random
import signal

import pytest
from indexing import index

from strongroom import Client, ErasedError, Lines, Mixture, StaleIndexError
from strongroom.cursor import Place
from strongroom.epoch import Plan, read_epoch
from strongroom.lines import compression, kind, lanes, open_files, source
from strongroom.part import Ranges
from strongroom.reads import run
from strongroom.share import Share
from strongroom.source import Ordering, Undecodable


def put(store, counts, folder="", length=lambda number: 40):
    """Each sample begins with its number. Returns the bytes of the files."""
    first = size = 0
    for file, count in enumerate(counts):
        numbers = range(first, first + count)
        texts = (hashlib.shake_128(b"%d" % each).hexdigest(length(each)) for each in numbers)
        lines = "".join(json.dumps(each) + "\n" for each in zip(numbers, texts, strict=True))
        body = gzip.compress(lines.encode(), 1)
        store.put("corpus", f"{folder}{file:03}.jsonl.gz", body)
        first, size = first + count, size + len(body)
    return size


def read(samples, indices):
    return [sample[0] for sample in samples.read(indices)]


def kept():
    return sum(each._memory() for each in open_files._sources)


@pytest.fixture
def small(monkeypatch):
    monkeypatch.setattr(kind, "BLOCK_BYTES", 5000)
    monkeypatch.setattr(compression, "INPUT_BYTES", 1000)
    monkeypatch.setattr(open_files, "REQUEST_BYTES", 4000)
    monkeypatch.setattr(open_files, "PASSED_BYTES", 100_000)
    monkeypatch.setattr(open_files, "_sources", type(open_files._sources)())
    monkeypatch.setattr(source, "SMALL_FILE_BYTES", 100)


@pytest.fixture
def fetched(store, monkeypatch):
    """The length of each range that is read. Thousands of requests would take too long."""
    lengths = []

    def get(self, bucket, items, **options):
        lengths.extend(item.range[1] for item in items)
        whole = (store.objects[f"{bucket}/{item.key}"] for item in items)
        return [body[i.range[0] : sum(i.range)] for body, i in zip(whole, items, strict=True)]

    monkeypatch.setattr(Client, "get", get)
    store.page = 1000
    return lengths


def epoch(samples, ordering, ranks, workers, read_ahead=1, position=0):
    """The numbers of the samples, by position. Each worker has its own copy of the source."""
    found, ordered = {}, samples.in_order(ordering)
    for reader in range(ranks * workers):
        own, (turn, rank) = pickle.loads(pickle.dumps(ordered)), divmod(reader, ranks)
        plan = Plan(Share(len(own), ordering.batch_size, rank, ranks), Place(0, position), 3, True)
        for positions, batch in read_epoch(own, plan, plan.order(own), turn, workers, read_ahead):
            found.update(zip(positions, (sample[0] for sample in batch), strict=True))
    return [found[each] for each in range(position, len(samples))]


@pytest.mark.parametrize("seed", range(40))
def test_an_order_has_each_sample_of_its_part_once(seed):
    dice, files, length = random.Random(seed), [], 0
    for _ in range(dice.randrange(1, 12)):
        count = dice.choice([1, dice.randrange(1, 200)])
        files.append(lanes.File(length, count, dice.choice([1, 8, 64]), dice.choice([0, 3 << 20])))
        length += count
    cuts = sorted(dice.choices(range(length + 1), k=2 * dice.randrange(20)))
    part = Ranges(map(range, cuts[::2], cuts[1::2]) if seed % 2 else [range(length)])
    ordering = Ordering(1, dice.choice([1, 7, 500]), dice.choice([1, 2, 9]))
    forwards, scattered = (lanes.Lanes(files, part, ordering, seed, 0) for _ in range(2))
    numbers = list(map(forwards, range(len(part))))
    assert sorted(numbers) == list(range(len(part)))
    positions = dice.sample(range(len(part)), len(part))
    assert list(map(scattered, positions)) == [numbers[each] for each in positions]


def test_the_order_is_that_of_saved_states(store, s3):
    put(store, [300, 0, 700, 1, 500, 400, 200], length=lambda number: 5000)
    samples = Lines("corpus", client=s3)
    found = [samples.fingerprint]
    for ordering in (Ordering(), Ordering(1, 16, 3), Ordering(2, 16, 3)):
        numbers = list(map(samples.in_order(ordering).order(5, 1), range(len(samples))))
        found.append((numbers[:4], hashlib.sha256(ascii(numbers).encode()).hexdigest()[:16]))
    assert found == [
        "bb156559beb33697e4b8c5d70b64a98e",
        ([1520, 1508, 1601, 1600], "ebe4e5b5f65e000e"),
        ([342, 389, 1620, 416], "930db51b6f00e75f"),
        ([342, 389, 1620, 416], "930db51b6f00e75f"),
    ]
    assert list(map(samples.order(None, 1), range(len(samples)))) == list(range(len(samples)))


def test_plain_files_keep_their_order_beside_other_files(store, s3):
    store.put("corpus", "0.jsonl", b"0\n1\n2\n3\n4\n5\n")
    store.put("corpus", "0.jsonl.gz", gzip.compress(b"0\n1\n2\n3\n4\n5\n"))
    store.put("corpus", "meta.json", b"{}\n")
    samples = Lines("corpus", client=s3).in_order(Ordering(2, 2, 2))
    assert not samples.follows_readers
    assert samples.fingerprint == "aeae45583251b71f84d2507c9dea3094"
    assert list(map(samples.order(1, 0), range(6))) == [3, 2, 4, 0, 1, 5]


@pytest.mark.parametrize(("ranks", "workers", "read_ahead"), [(1, 1, 1), (1, 1, 4), (2, 2, 2)])
def test_an_epoch_reads_each_byte_about_once(store, small, fetched, ranks, workers, read_ahead):
    size = put(store, [300 + 11 * file for file in range(24)])
    samples, ordering = Lines("corpus"), Ordering(1, 20, ranks * workers)
    fetched.clear()
    numbers = epoch(samples, ordering, ranks, workers, read_ahead)
    assert numbers == list(map(samples.in_order(ordering).order(3, 0), range(len(samples))))
    assert size <= sum(fetched) < 1.25 * size
    assert max(numbers[:20]) - min(numbers[:20]) > 600, "a batch has several files"


def test_other_readers_resume_in_the_same_order(store, small, fetched):
    size = put(store, [600] * 8)
    samples, ordering = Lines("corpus"), Ordering(1, 20, 4)
    numbers = epoch(samples, ordering, 2, 2)
    fetched.clear()
    assert epoch(samples, ordering, 3, 1, position=1240) == numbers[1240:]
    assert sum(fetched) < 3 * 1.25 * size


def test_a_random_sample_costs_at_most_its_file_twice(store, small, fetched):
    size, dice = put(store, [1000] * 6), random.Random(0)
    samples = Lines("corpus")
    order = samples.order(1, 0)
    fetched.clear()
    for position in range(0, 6000, 20):
        indices = list(map(order, range(position, position + 20)))
        indices += dice.sample(range(6000), position % 1000 == 0)
        assert read(samples, indices) == indices
    assert sum(fetched) < size + 6 * 2 * size / 6


@pytest.mark.parametrize(("room", "times"), [(860_000, 0.7), (20_000, 3)])
def test_a_hundred_sources_share_their_memory(
    store, small, fetched, monkeypatch, caplog, room, times
):
    """Without room for the decompressions, a file is read again for a block, not for a sample."""
    size = put(store, [256, 256])
    limit = 100 * 2 * room
    monkeypatch.setattr(open_files, "MOST_BYTES", limit)
    pickled = pickle.dumps(Lines("corpus"))
    mixture = Mixture([(pickle.loads(pickled), 1) for _ in range(100)], length=10_000)
    fetched.clear()
    for number in range(2):
        order = mixture.order(1, number)
        for position in range(0, len(mixture), 1000):
            draws = list(map(order, range(position, position + 250)))
            assert read(mixture, draws) == [draw.sample for draw in draws]
            assert kept() < limit + (1 << 20)
    assert sum(fetched) < times * 100 * size
    assert ("read again and again" in caplog.text) == (times > 1)


def test_long_lines_make_short_blocks(store, small, fetched):
    put(store, [4000], length=lambda number: 2000 if number >= 3800 else 1)
    samples = Lines("corpus")
    order = samples.order(1, 0)
    for position in range(0, 4000, 10):
        indices = list(map(order, range(position, position + 10)))
        assert read(samples, indices) == indices
        assert kept() < lanes.OPEN_FILE_BYTES + 200_000


def test_plain_and_compressed_files_are_one_source(store, s3):
    put(store, [5, 5])
    store.put("corpus", "002.jsonl", b"[10]\n[11]\n")
    samples = Lines("corpus", client=s3)
    indices = list(map(samples.order(1, 0), range(12)))
    assert read(samples, indices) == indices
    assert sorted(indices) == list(range(12))


@pytest.mark.filterwarnings("ignore:.*fork")
def test_a_forked_process_waits_for_no_thread_of_its_parent(store, small, fetched):
    put(store, [500])
    samples = Lines("corpus")
    assert read(samples, [0]) == [0]
    with open_files._lock, samples._compressed._open._reading:
        if not (child := os.fork()):
            try:
                signal.signal(signal.SIGALRM, signal.SIG_DFL)
                signal.alarm(60)
                os._exit(read(samples, [400]) != [400])
            finally:
                os._exit(1)
    assert os.waitpid(child, 0)[1] == 0


def test_nothing_erased_or_replaced_is_served_from_memory(store, s3):
    put(store, [2, 2])
    samples = Lines("corpus", client=s3)
    assert read(samples, range(4)) == [0, 1, 2, 3]
    store.erase("corpus/000.jsonl.gz")
    erased, other = run(samples.reads([1, 2]))
    assert isinstance(erased, Undecodable)
    assert isinstance(erased.error, ErasedError)
    assert other[0] == 2
    store.put("corpus", "001.jsonl.gz", gzip.compress(b"1\n2\n"))
    with pytest.raises(StaleIndexError, match="001.jsonl.gz has changed"):
        samples.read([2])


def test_a_file_is_indexed_once(store, s3, monkeypatch):
    put(store, [3, 4])
    index("s3://corpus", "lines")
    before = Lines("corpus", client=s3).fingerprint
    monkeypatch.delattr(kind, "Decompression")
    index("s3://corpus", "lines")
    assert Lines("corpus", client=s3).fingerprint == before


def test_too_few_files_for_the_readers_are_named(store, s3):
    put(store, [50] * 4)
    samples = Lines("corpus", client=s3)
    assert samples.poor_order(Ordering(1, 2, 4)) is None
    assert "share 4 compressed files" in samples.poor_order(Ordering(1, 2, 64))
