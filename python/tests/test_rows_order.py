# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""The shuffled orders of rows, and the memory that they need."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from indexing import index
from row_files import Counting, index_as_before, to_parquet

from strongroom import Rows
from strongroom.part import Ranges
from strongroom.rows import order as orders
from strongroom.rows.memory import Limits, Memory
from strongroom.rows.order import BlockOrder, LaneOrder, Shape
from strongroom.source import Ordering

SECOND = Ordering(version=2)


def test_an_epoch_has_each_row_once():
    dice = random.Random(0)
    for seed in range(300):
        rows = dice.randrange(1, 900)
        group, places = min(dice.choice([1, 2, 5, 20]), rows), dice.choice([1, 2, 3, 7, 64])
        turns = dice.randint(1, 9), dice.randint(1, 9), seed, 0
        for order in BlockOrder(rows, group, *turns), LaneOrder(rows, group, places, *turns):
            assert sorted(map(order.row, range(rows))) == list(range(rows))


def test_version_1_stays_as_it_is():
    wanted = [281, 275, 741, 735, 280, 273, 740, 733]
    assert list(map(BlockOrder(1000, 10, 2, 2, 1, 0).row, range(8))) == wanted


def test_version_2_stays_as_it_is():
    order = LaneOrder(100_003, 10, 7, 3, 2, 1, 0)
    assert list(map(order.row, [0, 1, 2, 3, 50_000, 77_777, 100_001, 100_002])) == [
        49118,
        38821,
        57868,
        39595,
        14151,
        73166,
        48731,
        5873,
    ]
    assert list(map(LaneOrder(1000, 50, 64, 4, 1, 2, 3).row, range(0, 1000, 199))) == [
        48,
        670,
        523,
        233,
        834,
        783,
    ]
    shapes = Shape(9, 100, 9, 1), Shape(9, 3 << 20, 8 << 20, 2), Shape(9, 3 << 20, 8 << 20, 999)
    turns = (4, 1), (1, 1), (16, 1), (16, 8)
    assert [[shape.places(*each) for each in turns] for shape in shapes] == [
        [64, 256, 64, 64],
        [20, 82, 5, 20],
        [9, 36, 2, 9],
    ]


@pytest.mark.parametrize("stored", ["no", "now", "before"])
def test_version_2_of_files_is_the_same_with_any_index_and_columns(store, s3, monkeypatch, stored):
    monkeypatch.setattr(orders, "OPEN_BYTES", 400_000)
    for number, group in enumerate([100, 7, 300]):
        columns = {"n": range(600), "text": [f"{each:0100}" for each in range(600)]}
        store.put("corpus", f"{number}.parquet", to_parquet(columns, group))
    if stored == "now":
        index("s3://corpus", "rows")
    elif stored == "before":
        index_as_before("s3://corpus", monkeypatch)
    for columns, ordering in (None, SECOND), (["n"], Ordering(2, 32, 8)):
        first = Rows("corpus", columns=columns, client=s3)
        second = first.in_order(ordering)
        assert second.fingerprint == first.fingerprint == "d9fcff27e632f78248dce2d3dcf2502a/20/4/1"
        assert list(map(second.order(1, 0), range(0, 1800, 301))) == [
            199,
            645,
            1174,
            1522,
            378,
            599,
        ]
        assert list(map(first.order(1, 0), range(0, 1800, 301))) == [
            1599,
            194,
            721,
            1089,
            624,
            1143,
        ]


def test_a_batch_of_sorted_rows_has_most_labels(store, s3):
    store.put("corpus", "0.parquet", to_parquet({"n": range(75_000)}, 100))
    for options, least in ({}, 80), ({"streams": 16, "run": 256}, 5):
        order = Rows("corpus", client=s3, **options).in_order(SECOND).order(1, 0)
        for first in range(0, 70_000, 256 * 13):
            assert len({order(at) // 750 for at in range(first, first + 256)}) >= least


def test_ranks_with_small_batches_get_rows_from_everywhere():
    order = LaneOrder(1_000_000, 100, 64, 4, 1, 0, 0)
    assert len({order.row(step * 256) // 10_000 for step in range(200)}) > 40


@pytest.mark.parametrize("groups", [130, 500, 5000])
def test_streams_share_few_row_groups(groups):
    order = LaneOrder(groups * 16, 16, 5, 16, 8, 1, 0)
    read = {(at // 8 % 16, order.row(at) // 16) for at in range(groups * 16)}
    assert len(read) <= 1.2 * groups


@pytest.mark.parametrize(("open_groups", "turns"), [(1, (4, 1)), (40, (4, 1)), (20, (2, 40))])
def test_an_epoch_in_bounded_memory_reads_each_byte_about_once(
    store, monkeypatch, open_groups, turns
):
    dice = random.Random(0)
    monkeypatch.setattr(orders, "OPEN_BYTES", open_groups * 42_000)
    for number in range(2):
        texts = [dice.randbytes(5000) for _ in range(798)]
        store.put("corpus", f"{number}.parquet", to_parquet({"text": texts}, 8))
    stored, client = sum(map(len, store.objects.values())), Counting()
    samples = Rows("corpus", streams=turns[0], run=turns[1], client=client).in_order(SECOND)
    order, most = samples.order(1, 0), 0
    for first in range(0, len(samples), 40):
        samples.read(list(map(order, range(first, min(first + 40, len(samples))))))
        most = max(most, samples._files._memory._state().size)
    assert client.read_bytes < 1.15 * stored
    assert most <= max(2 * open_groups, 32) * 42_000 < stored / 2


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize(
    "ranges", [[range(at, at + 2) for at in range(0, 40_000, 20)], [range(36_000, 40_000)]]
)
def test_the_order_of_a_part_keeps_row_groups_together(store, s3, monkeypatch, version, ranges):
    monkeypatch.setattr(orders, "OPEN_BYTES", 1)
    store.put("corpus", "0.parquet", to_parquet({"n": range(40_000)}, 200))
    samples, part = Rows("corpus", streams=1, client=s3).in_order(Ordering(version)), Ranges(ranges)
    numbers = list(map(samples.order_of_part(part, 1, 0), range(len(part))))
    assert sorted(numbers) == list(range(len(part))) != numbers
    groups = [part[each] // 200 for each in numbers]
    assert max(len(set(groups[at : at + 20])) for at in range(len(groups))) <= 4


def test_poor_orders_are_warned_of(store, s3, monkeypatch):
    store.put("corpus", "one/0.parquet", to_parquet({"n": range(1000)}))
    store.put("corpus", "many/0.parquet", to_parquet({"n": range(1000)}, 10))
    one, many = Rows("corpus", "one/", client=s3), Rows("corpus", "many/", client=s3)
    assert many.poor_order(Ordering(1, 256)) is many.poor_order(Ordering(2, 256)) is None
    monkeypatch.setattr(orders, "OPEN_BYTES", 100_000)
    assert "row groups are mixed at a time" in many.poor_order(Ordering(2, 256))
    assert one.poor_order(Ordering(2, 256)) is None
    streams = Rows("corpus", "many/", streams=64, run=8, client=s3)
    assert "pass streams=2, run=8" in streams.poor_order(Ordering(2, 8, 2))
    assert streams.poor_order(Ordering(2, 8, 64)) is streams.poor_order(Ordering(2, 8, 16)) is None


@pytest.mark.parametrize("fails", [False, True])
def test_threads_load_a_row_group_once_unless_the_first_one_fails(fails):
    memory, loads = Memory(), []
    begun, awaited = threading.Event(), threading.Event()

    def load(keys):
        loads.append(keys)
        if keys == ["a", "b"]:
            begun.set()
            assert awaited.wait(30)
            if fails:
                raise ValueError("a is damaged")
        awaited.set()
        for key in keys:
            memory.put(key, key.upper(), 1, Limits(9, 0, 0))
        return {key: key.upper() for key in keys}

    with ThreadPoolExecutor(1) as threads:
        first = threads.submit(lambda: dict(memory.load({"a": 1, "b": 1}, load)))
        assert begun.wait(30)
        assert dict(memory.load({"b": 1, "c": 1}, load)) == {"b": "B", "c": "C"}
    assert bool(first.exception()) == fails
    assert loads == [["a", "b"], ["c"], *[["b"]] * fails]
