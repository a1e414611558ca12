# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Whatever is added between resumes, no sample is lost, repeated, or on both sides."""

import json
import random
import subprocess
import sys
from itertools import islice
from pathlib import Path

import numpy
import pytest
from indexing import index
from row_files import to_parquet
from test_samples import shard

import strongroom
from strongroom import ChangedDataError, Mixture, Shards, Tokens, shared_memory
from strongroom.torch import StreamingDataset

GOLDEN = Path(__file__).parents[1] / "golden"
# For each kind: the source, the number in a sample, a file with these numbers, and its ending.
KINDS = {
    "lines": (
        "Lines('corpus', 'web')",
        "it",
        lambda all: "\n".join(map(str, all)).encode(),
        "jsonl",
    ),
    "rows": ("Rows('corpus', 'web')", "it['n']", lambda all: to_parquet({"n": all}, 7), "parquet"),
    "objects": ("Objects('corpus', 'web/')", "int(it.body)", lambda all: b"%d" % all[0], "jpg"),
    "shards": (
        "Shards('corpus', 'web')",
        "int(it['__key__'])",
        lambda all: shard({f"{it}.txt": b"" for it in all}),
        "tar",
    ),
    # A window has its number twice. The last token of a file belongs to no window.
    "tokens": (
        "Tokens('corpus', 'web', length=2, dtype='uint16')",
        "int(it[0]) if it[0] == it[1] else -1",
        lambda all: numpy.array([*numpy.repeat(all, 2), 65535], "uint16").tobytes(),
        "bin",
    ),
}
EVALUATION = "from strongroom import *; print([{number} for it in {source}.split(0.25, 3)[1][:]])"


class Folder:
    def __init__(self, store, kind, dice):
        self.store, self.kind, self.dice, self.numbers = store, kind, dice, 0
        self.source, self.number, self._file, self._ending = KINDS[kind]
        self._names = dice.sample(range(1000), 1000)
        store.page = 1000

    def add(self):
        for _ in range(20 if self.kind == "objects" else 1):
            count = 1 if self.kind == "objects" else self.dice.randint(8, 30)
            numbers, self.numbers = range(self.numbers, self.numbers + count), self.numbers + count
            name = f"{self.dice.choice(['', 'sub/'])}{self._names.pop()}.{self._ending}"
            self.store.now += 1
            self.store.put("corpus", f"web/{name}", self._file(list(numbers)))

    def parts(self, **options):
        return eval(self.source, vars(strongroom)).split(0.25, 3, **options)

    def numbers_in(self, samples):
        return [eval(self.number, {"it": it}) for it in samples]

    def evaluate(self):
        program = EVALUATION.format(number=self.number, source=self.source)
        return json.loads(subprocess.check_output([sys.executable, "-c", program]))


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("kind", KINDS)
def test_no_sample_is_lost_repeated_or_on_both_sides(store, kind, seed):
    """Method: one epoch, with files of any name added between resumes on other ranks."""
    dice = random.Random(f"{kind} {seed}")
    folder, trained, held, state = Folder(store, kind, dice), [], set(), None
    for _ in range(3):
        folder.add()
    for is_last in (False, False, False, True):
        shared_memory._by_name.clear()
        training, validation = folder.parts()
        samples = Mixture([(training, 1)]) if seed == 3 else training
        world = 1 if is_last else dice.randint(1, 3)
        ranks = [StreamingDataset(samples, 2, rank=at, world_size=world) for at in range(world)]
        takes_files = is_last or dice.random() < 0.5
        for rank in ranks if state else ():
            rank.load_state_dict(state)
            if takes_files:
                rank.take_new_files()
        for rank in ranks:
            batches = islice(rank, None if is_last else 1)
            trained += folder.numbers_in(sample for batch in batches for sample in batch)
        state = json.loads(json.dumps(ranks[0].state_dict()))
        held.update(folder.numbers_in(validation[:]))
        if not is_last:
            folder.add()
            if dice.random() < 0.4:
                dtype = ("--dtype", "uint16") if kind == "tokens" else ()
                index("s3://corpus/web/", kind, *dtype)
    assert set(folder.evaluate()) == held
    assert sorted([*trained, *held]) == list(range(folder.numbers))


def test_files_that_are_shorter_than_a_window_are_refused(store):
    for at in range(12):
        store.put("corpus", f"web/{at}.bin", bytes(8 if at < 10 else 20))
    training, _ = Tokens("corpus", "web", length=10, dtype="uint8").split(0.5)
    with pytest.raises(ValueError, match="would leave out most tokens"):
        training.read([0])


def earlier_parts(store, case, **options):
    """Makes the same files each time."""
    kind, _, how = case.partition(" ")
    folder = Folder(store, kind, random.Random(case))
    for _ in range(3):
        folder.add()
    source = eval(folder.source, vars(strongroom))
    parts = source.split(7 if how == "by count" else 0.25, 3, **options)
    if how == "twice":
        parts = parts[0].split(0.25, **options)
    if how == "mixed":
        parts = [Mixture([(part, 1)]) for part in parts]
    return folder, parts


def saved_run(store, case):
    folder, (training, held) = earlier_parts(store, case)
    dataset = StreamingDataset(training, 3)
    next(iter(dataset))
    state, rest = dataset.state_dict(), [it for batch in dataset for it in batch]
    return (
        state,
        folder.numbers_in(rest),
        folder.numbers_in(held.read(list(map(held.order(None, 0), range(len(held)))))),
    )


EARLIER = [*KINDS, "lines by count", "tokens by count", "lines twice", "lines mixed"]


@pytest.mark.parametrize("adds_file", [False, True])
@pytest.mark.parametrize("case", EARLIER)
def test_a_run_of_release_0_5_keeps_both_sides(store, case, adds_file):
    """Method: the golden file has what `saved_run` returned with that release."""
    state, rest, validation = json.loads((GOLDEN / "splits-0fc6fb19.json").read_text())[case]
    folder, named = earlier_parts(store, case, by_file=False)

    def read(samples):
        batches = StreamingDataset(samples, 5, shuffle=False, order=1)
        return folder.numbers_in(it for batch in batches for it in batch)

    assert read(named[1]) == validation
    shared_memory._by_name.clear()
    if adds_file:
        store.now += 1000
        store.put("corpus", f"web/!.{folder._ending}", folder._file(list(range(900, 920))))
        store.now -= 2000
    _, (training, held) = earlier_parts(store, case)
    dataset = StreamingDataset(training, 3)
    dataset.load_state_dict(state)
    assert folder.numbers_in(it for batch in dataset for it in batch) == rest
    assert read(held) == validation


def test_an_earlier_state_is_refused_once_validation_was_read(store):
    state, *_ = json.loads((GOLDEN / "splits-0fc6fb19.json").read_text())["lines"]
    _, (training, held) = earlier_parts(store, "lines")
    held.read([0])
    with pytest.raises(ChangedDataError, match="Load the state first, or pass by_file=False"):
        StreamingDataset(training, 3).load_state_dict(state)


def test_an_earlier_state_without_a_pin_keeps_both_sides(store):
    for name in ("shards.jsonl", "whole-gnu.tar", "whole-pax.tar"):
        store.put("corpus", name, (GOLDEN / "shards" / name).read_bytes())
    earlier, expected = Shards("corpus").split(0.3, by_file=False)
    state = StreamingDataset(earlier, 1).state_dict()
    assert "pin" not in state["fingerprint"]
    training, held = Shards("corpus").split(0.3)
    assert held.fingerprint != expected.fingerprint
    StreamingDataset(training, 1).load_state_dict(state)
    assert [*map(held.name_of, range(len(held)))] == [*map(expected.name_of, range(len(expected)))]
