# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Random turns with exact shares: in mixtures, and in schedules."""

import random
from collections import Counter

import pytest

from strongroom import Lines, Mixture
from strongroom.interleaving import Interleaving
from strongroom.source import Ordering


@pytest.fixture
def numbers(store):
    def numbers(folder, values):
        store.put("corpus", f"{folder}/0.jsonl", "\n".join(map(str, values)).encode())
        return Lines("corpus", folder)

    return numbers


def test_each_sequence_has_its_share_in_its_order():
    dice = random.Random(1)
    for seed in range(300):
        total = dice.randint(1, 40)
        first = dice.randint(0, total)
        turns, counts = Interleaving(first, total, seed), Counter()
        for position in range(3 * total):
            assert turns.before(position) == counts[True]
            assert abs(counts[True] - position * first / total) < 2
            assert position % total or counts[True] == position // total * first
            is_first, number = turns.place(position)
            assert (number, turns.position(is_first, number)) == (counts[is_first], position)
            counts[is_first] += 1


def test_order_2_of_a_mixture_never_changes(numbers):
    pairs = [(numbers("a", range(9)), 5), (numbers("b", range(10, 14)), {0: 2, 6: 9})]
    mixture = Mixture([*pairs, (numbers("c", range(20, 23)), 1)]).in_order(Ordering(2))
    found = mixture.read(list(map(mixture.order(7, 1), range(16))))
    assert found == [10, 11, 3, 12, 4, 21, 13, 13, 8, 10, 4, 11, 12, 6, 12, 10]


def test_a_schedule_changes_the_shares_and_repeats_nothing(numbers):
    web, code = numbers("web", range(500)), numbers("code", range(500, 1000))
    mixture = Mixture([(web, {0: 3, 400: 1}), (code, {0: 1, 600: 0})], length=700)
    found = mixture.read(list(map(mixture.order(1, 0), range(700))))
    assert len(set(found)) == 700
    of_code = [
        sum(each >= 500 for each in found[a:b]) for a, b in [(0, 400), (400, 600), (600, 700)]
    ]
    assert of_code == [100, 100, 0]


def test_a_source_that_is_named_twice_is_one_in_order_2(numbers):
    pairs = [(numbers("web", range(60)), 1), (numbers("web", range(60)), 2)]
    mixture = Mixture(pairs, numbered=True).in_order(Ordering(2))
    found = mixture.read(list(map(mixture.order(1, 0), range(len(mixture)))))
    assert sorted(sample for _, sample in found) == list(range(60))
    assert Counter(source for source, _ in found) == {0: 20, 1: 40}


def test_sources_are_sequences_that_read_batches(numbers, store):
    source = numbers("web", range(10))
    assert (source[3], source[-1], source[2:8:3], list(source)) == (3, 9, [2, 5], [*range(10)])
    store.items.clear()
    assert source.__getitems__([7, 1, 4]) == [7, 1, 4]
    assert store.items == [3]
    assert repr(source) == repr(Lines("corpus", "web"))
