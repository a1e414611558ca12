# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""A run of release 0.5 keeps its files, although a new run would get others, or be refused.

Method: `golden/selections.json` has what `saved_run` returned with that release.
"""

import base64
import json
from pathlib import Path
from typing import Any

import pytest
from indexing import index
from torchdata.stateful_dataloader import StatefulDataLoader

import strongroom
from strongroom import Lines, Mixture, Objects
from strongroom.torch import DataLoader, StreamingDataset

GOLDEN = Path(__file__).parents[1] / "golden" / "selections.json"
FILES = ["train/.a", "train/_b/0", "train_heldout/0", "val/0"]
FILES += [f"train/{number}" for number in (0, 1, *range(3, 9))]
SOURCES: dict[str, Any] = {
    "prefix": lambda: Objects("corpus", "d/train"),
    "no folder": lambda: Objects("corpus", "d/tr"),
    "pattern": lambda: Objects("corpus", "d/train/**"),
    "objects": lambda: Objects("corpus", "d/train/"),
    "data-objects": lambda: Objects("corpus", "d/train/", data_only=True),
    "splits": lambda: Lines("corpus", "d"),
    "range": lambda: Lines("corpus", "d/train/{0..3}.jsonl"),
    "part": lambda: Lines("corpus", "d").split(0.4)[0],
    "part of objects": lambda: Objects("corpus", "d/train").split(0.4)[0],
    "mixture": lambda: Mixture([(SOURCES[it](), 1) for it in ("range", "part", "prefix")]),
}
HELD = {
    "part": lambda: Lines("corpus", "d").split(0.4)[1],
    "part of objects": lambda: Objects("corpus", "d/train").split(0.4)[1],
}
REFUSED = ["no folder", "splits", "range", "part", "mixture"]
WORKERS = {"batch_size": None, "num_workers": 1, "collate_fn": list}


@pytest.fixture(autouse=True)
def corpus(store):
    store.page = 1000
    for name in FILES:
        put(store, name)


def put(store, name):
    store.put("corpus", f"d/{name}.jsonl", f'"{name}"\n"{name} again"\n'.encode())


def dataset(case):
    return StreamingDataset(SOURCES[case](), 1, order=2)


def read(batches):
    return [getattr(sample, "key", sample) for batch in batches for sample in batch]


def saved_run(store, case):
    if case in ("objects", "data-objects"):
        index("s3://corpus/d/train/", case)
    indexes = {
        path: base64.b64encode(body).decode()
        for path, body in store.objects.items()
        if path.endswith(".srindex")
    }
    run = dataset(case)
    next(iter(run))
    return indexes, run.state_dict(), read(run), read([HELD[case]()[:]]) if case in HELD else None


def golden(store, case):
    indexes, *run = json.loads(GOLDEN.read_text())[case]
    store.objects.update({path: base64.b64decode(body) for path, body in indexes.items()})
    return run


@pytest.mark.parametrize("case", SOURCES)
def test_a_saved_run_keeps_its_samples(store, case):
    state, rest, held = golden(store, case)
    run = dataset(case)
    run.load_state_dict(state)
    assert read(DataLoader(run, **WORKERS)) == rest
    assert held is None or read([HELD[case]()[:]]) == held


@pytest.mark.parametrize("case", ["prefix", "objects"])
def test_a_saved_run_takes_files_by_its_own_rules(store, case):
    state, rest, _ = golden(store, case)
    store.now += 1
    put(store, "train/.z")
    run = dataset(case)
    run.load_state_dict(state)
    run.take_new_files()
    assert sorted(read(run)) == sorted([*rest, "d/train/.z.jsonl"])


@pytest.mark.parametrize("case", ["prefix", "splits"])
def test_a_state_without_a_record_keeps_its_samples(store, case):
    """As release 0.3 wrote it, in the first order."""
    source = Objects("corpus", "d/train", data_only=False) if case == "prefix" else SOURCES[case]()
    state = {"version": 1, "epoch": 0, "position": 1, "seed": 0, "shuffle": False}
    run = dataset(case)
    run.load_state_dict(state | {"samples": len(source), "fingerprint": source.fingerprint})
    assert read(run) == read([source[1:]])


@pytest.mark.parametrize("case", REFUSED)
def test_a_new_run_is_refused_in_a_worker(case):
    with pytest.raises(ValueError, match="no folder|read together|no file with 2"):
        read(StatefulDataLoader(dataset(case), **WORKERS))


@pytest.mark.parametrize("start", ["fork", "spawn"])
def test_validation_follows_a_state_that_a_worker_loads(store, start):
    state, rest, held = golden(store, "part")
    run = dataset("part")
    run.load_state_dict(state)
    first = StatefulDataLoader(run, **WORKERS)
    assert next(iter(first)) == rest[:1]
    saved = first.state_dict()
    strongroom.shared_memory._by_name.clear()

    validation = StreamingDataset(HELD["part"](), 1, restart=True, shuffle=False)
    second = StatefulDataLoader(dataset("part"), multiprocessing_context=start, **WORKERS)
    second.load_state_dict(saved)
    assert read(second) == rest[1:]
    assert read(DataLoader(validation, **WORKERS)) == held


@pytest.mark.parametrize("folder", ["train", "train/", "train/*"])
@pytest.mark.parametrize("is_split", [False, True])
def test_a_saved_mixture_moves_to_another_bucket(store, folder, is_split):
    def mixed(bucket, *, is_earlier):
        for name in ("_SUCCESS", *"abcdefgh"):
            store.put(bucket, f"train/{name}", b"")
        source = Objects(bucket, folder, data_only=not is_earlier)
        part = source.split(0.4, by_file=not is_earlier)[0] if is_split else source
        return StreamingDataset(Mixture([(part, 1)], allow_changes=True), 1)

    earlier, moved = mixed("first", is_earlier=True), mixed("second", is_earlier=False)
    next(iter(earlier))
    moved.load_state_dict(earlier.state_dict())
    assert read(moved) == read(earlier)
