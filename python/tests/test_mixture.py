# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Mixtures: shares, repetitions and requests."""

import random
from collections import Counter
from contextlib import nullcontext
from fractions import Fraction

import pytest
from indexing import index

from strongroom import Lines, Mixture, Objects
from strongroom.cursor import Place
from strongroom.epoch import Plan, read_epoch
from strongroom.share import Share
from strongroom.source import Ordering


class Named:
    def __init__(self, name, length):
        self.fingerprint, self.length = name, length

    def __len__(self):
        return self.length

    def read(self, indices):
        return [(self.fingerprint, each) for each in indices]


def epoch_of(samples, epoch, seed=1, batch_size=7, read_ahead=1):
    plan = Plan(Share(len(samples), batch_size), Place(epoch, 0), seed, True)
    batches = read_epoch(samples, plan, plan.order(samples), 0, 1, read_ahead)
    return [sample for _, batch in batches for sample in batch]


@pytest.mark.parametrize("seed", range(40))
def test_each_source_has_its_share_after_any_number_of_samples(seed):
    """Also across epochs. And no source repeats a sample before it has given all others."""
    dice = random.Random(seed)
    choices = [lambda: dice.randint(0, 9), dice.random, lambda: 1.6 ** dice.randrange(12)]
    weights = [1, *(dice.choice(choices)() for _ in range(dice.randrange(12)))]
    sources = [Named(number, dice.randint(1, 90)) for number in range(len(weights))]
    mixture = Mixture(zip(sources, weights, strict=True), length=dice.randint(200, 400))
    samples = [each for epoch in range(3) for each in epoch_of(mixture, epoch, seed, 7, epoch + 1)]
    assert len(samples) == 3 * len(mixture)
    counts = Counter()
    for seen, (source, _) in enumerate(samples, 1):
        counts[source] += 1
        for number, weight in enumerate(weights):
            assert abs(counts[number] - seen * weight / sum(weights)) < 2
    for number, source in enumerate(sources):
        own = [sample for name, sample in samples if name == number]
        passes = [own[at : at + len(source)] for at in range(0, len(own), len(source))]
        assert all(len(set(each)) == len(each) for each in passes)


def test_the_order_stays_as_it_is():
    mixture = Mixture([(Named("a", 9), 3), (Named("b", 9), 1), (Named("c", 9), 1)], length=6)
    assert (epoch_of(mixture, 1), mixture.fingerprint) == (
        [("b", 1), ("a", 6), ("c", 0), ("a", 2), ("a", 0), ("b", 4)],
        "10383f0f553cd8f64cbd9512f64aaa9d",
    )


def test_mixtures_can_be_mixed():
    inner = Mixture([(Named("a", 30), 1), (Named("b", 30), 1)])
    samples = epoch_of(Mixture([(inner, 3), (Named("c", 20), 1)]), 0)
    assert Counter(name for name, _ in set(samples)) == {"a": 30, "b": 30, "c": 20}


def test_only_the_ratios_of_weights_count():
    def fingerprint(*weights):
        return Mixture(zip([Named("a", 5), Named("b", 5)], weights, strict=True)).fingerprint

    assert fingerprint(3, 1) == fingerprint(0.3, 0.1) == fingerprint(1, Fraction(1, 3))
    assert fingerprint(3, 1) != fingerprint(1, 3)
    for weights in [(0, 0), (1, -1), (1, float("nan")), (1, float("inf"))]:
        with pytest.raises(ValueError, match="weight"):
            fingerprint(*weights)


def test_a_batch_is_one_request_across_buckets_and_kinds(store):
    """The rows of the index travel with the bytes of earlier batches."""
    store.page = 1000
    for number in range(100):
        store.put("texts", f"{number}.jsonl", b"%d\n" % number * 2)
        store.put("images", f"{number}", b"%d" % number)
    index("s3://texts", "lines")
    mixture = Mixture([(Lines("texts"), 2), (Objects("images"), 1)], numbered=True)
    store.requests.clear()
    samples = epoch_of(mixture, 0, batch_size=10)
    assert store.requests == {"batch": 30 + 1}
    assert sorted(each for source, each in samples if not source) == sorted([*range(100)] * 2)
    assert sorted(int(each.body) for source, each in samples if source) == list(range(100))


def test_a_subclass_keeps_its_own_read(store):
    class Keys(Objects):
        def read(self, indices):
            return [each.key for each in super().read(indices)]

    store.put("corpus", "a", b"")
    assert epoch_of(Keys("corpus"), 0) == epoch_of(Mixture([(Keys("corpus"), 1)]), 0) == ["a"]


def test_a_source_that_would_repeat_early_is_refused(store):
    store.put("corpus", "a/0.jsonl", b"1\n2")
    store.put("corpus", "b/0.jsonl", b"3\n4")
    a, b, again = (Lines("corpus", name) for name in ("a/", "b/", "a/*.jsonl"))

    def check(*sources):
        Mixture([(each, 1) for each in sources]).in_order(Ordering(2)).check_sources()

    check(a, a)
    check(a, Mixture([(b, 1), (a, 0)]))
    check(*a.split(0.5))
    for other in (again, Mixture([(b, 1), (Mixture([(a, 1)]), 1)])):
        with pytest.raises(ValueError, match="named twice"):
            check(a, other)


@pytest.mark.parametrize("seed", range(60))
def test_one_epoch_is_refused_exactly_if_it_misses_a_sample(seed):
    """Method: random mixtures, also nested and on schedules, against what their epoch returns."""
    dice, wanted = random.Random(seed), set()

    def mixture(depth):
        pairs = []
        for _ in range(dice.randint(1, 3)):
            if depth and dice.random() < 0.3:
                source = mixture(depth - 1)
            else:
                source = Named(len(wanted), dice.randint(1, 9))
                wanted.update(source.read(range(len(source))))
            late = [{5: 2}] if pairs else []
            pairs.append((source, dice.choice([1, 2, len(source), *late])))
        return Mixture(pairs, length=dice.choice([None, None, dice.randint(1, 60)]))

    given = mixture(2)
    shuffled = given.in_order(Ordering(2))
    plain = given.read(list(map(given.order(None, 0), range(len(given)))))
    for found, read in [
        (epoch_of(shuffled, 0, seed), lambda: shuffled.check_one_epoch(seed, "", "")),
        (plain, lambda: given[0]),
    ]:
        is_whole = set(found) == wanted
        with nullcontext() if is_whole else pytest.raises(ValueError, match="has only"):
            read()


def test_lengths_as_weights_give_every_sample_once():
    sources = [Named(name, length) for name, length in enumerate([90, 7, 31, 1])]
    mixture = Mixture([(each, len(each)) for each in sources])
    wanted = [sample for each in sources for sample in each.read(range(len(each)))]
    assert sorted(mixture[:]) == wanted
    for epoch in range(3):
        assert sorted(epoch_of(mixture.in_order(Ordering(2)), epoch)) == wanted
