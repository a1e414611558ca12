# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Runs whose weights, sources and files change."""

import json
import pickle
import random
from collections import Counter
from itertools import islice

import pytest
from indexing import index
from test_samples import shard
from torchdata.stateful_dataloader import StatefulDataLoader

from strongroom import ChangedDataError, Lines, Mixture, Objects, Shards, Tokens
from strongroom.index import lookup, opening
from strongroom.torch import DataLoader, StreamingDataset


class Corpus:
    """Folders of lines that are all different."""

    def __init__(self, store):
        self.store, self.lines = store, {}

    def append(self, folder, count, name=None):
        own = self.lines.setdefault(folder, [])
        new = [f"{folder} {len(own) + at}" for at in range(count)]
        own += new
        self.store.now += 1
        body = "\n".join(map(json.dumps, new)).encode()
        self.store.put("corpus", f"{folder}/{name or f'{len(own):04}'}.jsonl", body)


@pytest.fixture
def corpus(store):
    store.page = 1000
    return Corpus(store)


def take(dataset, steps):
    return [sample for batch in islice(dataset, steps) for sample in batch]


def step_of_all(ranks):
    """The samples of the next step, in their order."""
    share, state = ranks[0].share, ranks[0].state_dict()
    if share.steps(state["position"]) > 1:
        return [sample for rank in ranks for sample in take(rank, 1)]
    return [sample for rank in ranks for batch in rank for sample in batch]


@pytest.mark.parametrize("seed", range(12))
def test_each_sample_of_a_source_comes_once_before_any_twice(corpus, seed):
    """Method: random resumes with other ranks, batches, weights and sources, between appends."""
    dice, folders = random.Random(seed), ["a", "b", "c"]
    for folder in folders:
        corpus.append(folder, dice.randint(5, 30))
    order, shuffle, state = dice.choice([1, 2]), dice.random() < 0.8, None
    known, unread = {}, {folder: set() for folder in folders}
    for _ in range(6):
        used = dice.sample(folders, dice.randint(1, 3))
        used += used[:1] * (order == 2 and dice.random() < 0.3)
        weights = [dice.choice([1, 3, 0.7, {0: 1, 40: 5}]) for _ in used]
        world, batch = dice.randint(1, 3), dice.randint(1, 5)
        sources = [Lines("corpus", folder) for folder in used]
        mixture = Mixture(zip(sources, weights, strict=True), allow_changes=True)
        options = {"order": order, "shuffle": shuffle, "seed": seed, "world_size": world}
        ranks = [StreamingDataset(mixture, batch, rank=at, **options) for at in range(world)]
        for folder in used:
            known.setdefault(folder, set(corpus.lines[folder]))
        for rank in ranks if state else ():
            rank.load_state_dict(json.loads(json.dumps(state)))
        for _ in range(dice.randint(1, 6)):
            if dice.random() < 0.3:
                folder = dice.choice(folders)
                corpus.append(folder, dice.randint(1, 9), dice.choice([None, f"0-{dice.random()}"]))
                if dice.random() < 0.5:
                    index(f"s3://corpus/{folder}", "lines")
            if dice.random() < 0.3:
                for rank in ranks:
                    rank.take_new_files()
                for folder in used:
                    new = set(corpus.lines[folder]) - known[folder]
                    known[folder] |= new
                    unread[folder] |= new if unread[folder] else set()
            for sample in step_of_all(ranks):
                folder = sample.split()[0]
                unread[folder] = unread[folder] or set(known[folder])
                assert sample in unread[folder]
                unread[folder].remove(sample)
        state = ranks[0].state_dict()
        assert all(rank.state_dict() == state for rank in ranks)


@pytest.mark.parametrize("workers", [0, 2])
def test_a_changed_run_resumes_exactly(corpus, workers):
    """Method: after new weights and new files, one run goes on, and another loads its state."""

    def loader(web, code):
        pairs = [(Lines("corpus", "web"), web), (Lines("corpus", "code"), code)]
        dataset = StreamingDataset(Mixture(pairs, allow_changes=True), 4, seed=3)
        return DataLoader(dataset, num_workers=workers, persistent_workers=workers > 0)

    corpus.append("web", 50)
    corpus.append("code", 30)
    first, second = loader(3, 1), loader(1, 2)
    take(first, 5), take(second, 1)
    second.load_state_dict(first.state_dict())
    take(second, 3)
    corpus.append("code", 20)
    second.dataset.take_new_files()
    take(second, 2)
    corpus.append("web", 7)
    third = loader(1, 2)
    third.load_state_dict(second.state_dict())
    rest = [take(second, 99), take(second, 99)]
    assert [take(third, 99), take(third, 99)] == rest
    assert list(map(len, rest)) == [60, 100]


def tar(name):
    return shard({f"{name}-{at}.txt": b"" for at in range(4)})


KINDS = {
    "lines": (".jsonl", lambda name: b'"%s"\n"%s2"' % (name.encode(), name.encode()), Lines),
    "shards": (".tar", tar, Shards),
    "objects": ("", str.encode, Objects),
    "tokens": (
        ".raw",
        lambda name: bytes(range(int(name) * 4, int(name) * 4 + 4)),
        lambda *place: Tokens(*place, length=2, dtype="uint8"),
    ),
}


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("indexed", ["never", "before", "again"])
def test_added_files_end_no_run_and_join_when_asked(store, monkeypatch, caplog, kind, indexed):
    monkeypatch.setattr(lookup, "HEAD_BYTES", 400)
    ending, body, source = KINDS[kind]
    store.page = 1000

    def append(numbers, is_indexed):
        store.now += 1
        for number in numbers:
            store.put("corpus", f"web/{number:02}{ending}", body(str(number)))
        if is_indexed:
            index("s3://corpus/web/", kind, *["--dtype", "uint8"] * (kind == "tokens"))
        return StreamingDataset(source("corpus", "web/"), 2, repr, seed=1)

    running = append(set(range(50)) - {7}, indexed != "never")
    state = running.state_dict() | {"position": 6}
    running.load_state_dict(state)
    old = take(StreamingDataset(source("corpus", "web/"), 2, repr, seed=1), 999)
    resumed = append([7, 55], indexed == "again")
    everything = take(resumed, 999)
    resumed.load_state_dict(state)
    assert "They join when it calls take_new_files()" in caplog.text
    assert take(running, 999) == old[6:]
    assert take(resumed, 2) == old[6:10]
    resumed.take_new_files()
    assert sorted(old[:10] + take(resumed, 999)) == sorted(everything) != sorted(old)
    assert sorted(take(resumed, 999)) == sorted(everything)


def test_removed_files_leave_no_catalog_with_their_names(corpus, store):
    for count in (3, 4, 5):
        corpus.append("web", count)
        index("s3://corpus/web", "lines")
    assert sum(key.startswith("corpus/web/_lines.") for key in store.objects) == 3
    for removed, left in [("0012", 3), ("0003", 1)]:
        del store.objects[f"corpus/web/{removed}.jsonl"]
        index("s3://corpus/web", "lines")
        assert sum(key.startswith("corpus/web/_lines.") for key in store.objects) == left


def test_changes_are_refused_unless_they_are_allowed_and_repeat_nothing(corpus, store):
    def dataset(weight, **options):
        pairs = [(Lines("corpus", "web"), weight), (Lines("corpus", "code"), 1)]
        return StreamingDataset(Mixture(pairs, **options), 4)

    corpus.append("web", 20)
    corpus.append("code", 20)
    first = dataset(3)
    take(first, 2)
    with pytest.raises(ChangedDataError, match="allow_changes=True"):
        dataset(1).load_state_dict(first.state_dict())
    store.put("corpus", "web/0020.jsonl", b"1\n" * 20)
    with pytest.raises(ChangedDataError, match="s3://corpus/web/, would begin again"):
        dataset(1, allow_changes=True).load_state_dict(first.state_dict())


@pytest.mark.parametrize(
    "narrower",
    [lambda: Lines("corpus", "web/[01].jsonl"), lambda: Lines("corpus", "web").split(0.1)[0]],
)
def test_a_source_with_the_files_of_one_that_left_joins_only_if_it_may_repeat(corpus, narrower):
    for number in range(3):
        corpus.append("web", 10, str(number))
    first = StreamingDataset(Mixture([(Lines("corpus", "web"), 1)]), 5)
    take(first, 1)
    second = StreamingDataset(Mixture([(narrower(), 1)], allow_changes=True), 5)
    with pytest.raises(ChangedDataError, match="allow_repeats=True"):
        second.load_state_dict(first.state_dict())
    second = StreamingDataset(Mixture([(narrower(), 1)], allow_changes=True, allow_repeats=True), 5)
    second.load_state_dict(first.state_dict())
    assert len(take(second, 99)) == len(narrower()) - 5


def test_a_running_loop_ends_when_files_join(corpus):
    corpus.append("web", 20)
    dataset = StreamingDataset(Lines("corpus", "web"), 4)
    loop = iter(DataLoader(dataset))
    next(loop)
    corpus.append("web", 5)
    dataset.take_new_files()
    with pytest.raises(RuntimeError, match="take_new_files"):
        next(loop)
    assert len(take(dataset, 99)) == 21


def test_workers_of_another_loader_keep_files_and_order(corpus):
    def loader(order):
        mixture = Mixture([(Lines("corpus", "web"), 3), (Lines("corpus", "code"), 1)])
        return StatefulDataLoader(StreamingDataset(mixture, 4, order=order), None, num_workers=2)

    corpus.append("web", 30)
    corpus.append("code", 10)
    first = loader(2)
    loop = iter(first)
    next(loop), next(loop), next(loop)
    state = first.state_dict()
    corpus.append("web", 9)
    second = loader(1)
    second.load_state_dict(state)
    assert list(second) == list(loop)
    first.dataset.set_epoch(1), second.dataset.set_epoch(1)
    assert list(second) == list(first)


@pytest.mark.parametrize(("options", "is_even"), [({"order": 1}, False), ({}, True)])
def test_ranks_get_the_same_shares_in_the_default_order(corpus, options, is_even):
    corpus.append("web", 600)
    corpus.append("code", 200)
    mixture = Mixture([(Lines("corpus", "web"), 3), (Lines("corpus", "code"), 1)])
    samples = take(StreamingDataset(mixture, 800, seed=5, **options), 1)
    small = Counter(at % 4 for at, sample in enumerate(samples) if sample.startswith("code"))
    assert (min(small[rank] for rank in range(4)) > 30) == is_even


def test_a_state_and_a_pickle_keep_the_first_order(corpus):
    def dataset(**options):
        pairs = [(Lines("corpus", "web"), 3), (Lines("corpus", "code"), 1)]
        return StreamingDataset(Mixture(pairs), 4, **options)

    corpus.append("web", 30)
    corpus.append("code", 10)
    first, resumed = dataset(order=1), dataset()
    begun = take(first, 2)
    resumed.load_state_dict(first.state_dict())
    copied = pickle.loads(pickle.dumps(first))
    rest = take(first, 99)
    assert take(resumed, 99) == take(copied, 99) == rest
    assert take(dataset(), 99) == take(dataset(order=2), 99) != begun + rest


def test_a_pattern_stays_a_pattern_through_an_earlier_catalog(corpus):
    corpus.append("web", 10, "train-0")
    index("s3://corpus/web", "lines")
    state = StreamingDataset(Lines("corpus", "web/train-*"), 4).state_dict()
    corpus.append("web", 10, "train-1")
    corpus.append("web", 10, "test-0")
    index("s3://corpus/web", "lines")
    resumed = StreamingDataset(Lines("corpus", "web/train-*"), 4)
    resumed.load_state_dict(state)
    resumed.take_new_files()
    assert sorted(take(resumed, 99)) == sorted(corpus.lines["web"][:20])


def test_a_source_with_a_wider_pattern_goes_on(corpus):
    def dataset(pattern):
        return StreamingDataset(Mixture([(Lines("corpus", pattern), 1)], allow_changes=True), 5)

    for number in range(3):
        corpus.append("web", 10, str(number))
    first, second = dataset("web/{0..1}.jsonl"), dataset("web/{0..2}.jsonl")
    seen = take(first, 2)
    second.load_state_dict(first.state_dict())
    second.take_new_files()
    assert sorted(seen + take(second, 99)) == sorted(corpus.lines["web"])


def test_only_new_files_are_scanned_and_a_replaced_one_is_an_error(corpus, store):
    for _ in range(5):
        corpus.append("web", 4)
    dataset = StreamingDataset(Lines("corpus", "web"), 4)
    corpus.append("web", 4)
    store.items.clear()
    dataset.take_new_files()
    assert (sum(store.items), len(take(dataset, 99))) == (1, 24)
    store.put("corpus", "web/0004.jsonl", b"1\n" * 4)
    with pytest.raises(ChangedDataError, match="0004.jsonl was changed or removed"):
        dataset.take_new_files()


def test_a_state_of_release_0_3_resumes_without_the_shard_that_it_overlooked(corpus, monkeypatch):
    monkeypatch.setattr(opening, "PAGE", 4)
    for _ in range(9):
        corpus.append("web", 2)
    index("s3://corpus/web", "lines")
    first = StreamingDataset(Lines("corpus", "web"), 4)
    state = first.state_dict()
    state["fingerprint"] = state["fingerprint"].partition("\norder ")[0]
    corpus.append("web", 2, "0013")
    second = StreamingDataset(Lines("corpus", "web"), 4)
    second.load_state_dict(state)
    assert take(second, 99) == take(first, 99)
