# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""A split that release 0.4 began keeps both parts, although its pattern now selects other files.

Method: `golden/splits.json` has what `saved_run` returned with that release.
"""

import json
import pickle
import re
from pathlib import Path
from typing import Any

import pytest
import torch
from torchdata.stateful_dataloader import StatefulDataLoader

import strongroom
from strongroom import ChangedDataError, Lines, Mixture, Objects
from strongroom.index import patterns
from strongroom.torch import DataLoader, MapDataset, StreamingDataset

GOLDEN = Path(__file__).parents[1] / "golden" / "splits.json"
SPLITS: dict[str, Any] = {
    "dot": lambda: Objects("corpus", "d/*").split(0.4),
    "folders": lambda: Lines("corpus", "d/**.jsonl").split(0.25),
    "last": lambda: Lines("corpus", "d/[ab]**.jsonl").split(0.25),
    "as many": lambda: Lines("corpus", "d/[^ab].jsonl").split(3),
    "more": lambda: Lines("corpus", "d/{a,b,c*}.jsonl").split(3),
    "twice": lambda: SPLITS["folders"]()[0].split(4),
    "mixtures": lambda: [
        Mixture([(Mixture([(one, 1)]), 2), (other, 1)])
        for one, other in zip(SPLITS["last"](), SPLITS["dot"](), strict=True)
    ],
}


@pytest.fixture(autouse=True)
def corpus(store, monkeypatch):
    # These tests read before they load a state, which `**` in a name would not allow.
    monkeypatch.setattr(patterns, "JOINED_STARS", re.compile("(?!)"))
    store.page = 1000
    for name in (".a", "^", "a", "b", "b/a", "c", "d"):
        put(store, name)


def put(store, name):
    store.now += 1
    store.put("corpus", f"d/{name}.jsonl", "".join(f'"{name}{n}"\n' for n in range(3)).encode())


def datasets(case):
    """Each part comes from a source of its own."""
    # Release 0.4 could not shuffle a split of a split.
    options = {"order": 2, "shuffle": case != "twice"}
    held = StreamingDataset(SPLITS[case]()[1], 1, restart=True, **options)
    return StreamingDataset(SPLITS[case]()[0], 1, **options), held


def read(batches):
    return [getattr(sample, "key", sample) for batch in batches for sample in batch]


def saved_run(case):
    training, held = datasets(case)
    next(iter(training))
    return training.state_dict(), held.state_dict(), read(training), read(held)


def golden(case):
    return json.loads(GOLDEN.read_text())[case]


@pytest.mark.parametrize("case", SPLITS)
@pytest.mark.parametrize("loads_validation", [False, True])
def test_both_parts_keep_their_samples(case, loads_validation):
    state, held_state, rest, validation = golden(case)
    training, held = datasets(case)
    assert held.state_dict() != held_state
    if loads_validation:
        held.load_state_dict(held_state)
    elif case not in ("as many", "more", "twice"):
        # Only a state lets a bucket be split by a number.
        training.samples.read([training.samples.order(None, 0)(0)])
    training.load_state_dict(state)
    assert (training.state_dict(), held.state_dict()) == (state, held_state)
    assert read(training) == rest
    assert read(held) == read(datasets(case)[1]) == validation


@pytest.mark.parametrize("start", ["fork", "spawn"])
def test_validation_follows_a_state_that_a_worker_loads(start):
    state, _, rest, validation = golden("folders")
    training, held = datasets("folders")
    training.load_state_dict(state)
    options = {"batch_size": None, "num_workers": 1, "collate_fn": list}
    first = StatefulDataLoader(training, **options)
    assert next(iter(first)) == rest[:1]
    saved = first.state_dict()
    strongroom.shared_memory._by_name.clear()

    training, held = datasets("folders")
    second = StatefulDataLoader(training, multiprocessing_context=start, **options)
    second.load_state_dict(saved)
    assert read(second) == rest[1:]
    assert read(DataLoader(held, **options)) == validation


def test_a_split_of_a_split_is_shuffled():
    for part in SPLITS["folders"]()[0].split(0.3):
        assert sorted(read(StreamingDataset(part, 1))) == sorted(part[:])


def test_later_files_do_not_move_validation(store):
    state, _, _, validation = golden("folders")
    training, held = datasets("folders")
    training.load_state_dict(state)
    put(store, "0")
    pickled = pickle.dumps(held.samples)
    assert read(held) == validation
    strongroom.shared_memory._by_name.clear()
    assert set(pickle.loads(pickled)[:]) == set(validation)


def test_added_files_join_only_behind_the_others(store):
    state, _, rest, validation = golden("folders")
    put(store, "z/a")
    training, held = datasets("folders")
    training.load_state_dict(state)
    training.take_new_files()
    assert sorted(read(training) + read(held)) == sorted(
        [*rest, *validation, "z/a0", "z/a1", "z/a2"]
    )
    strongroom.shared_memory._by_name.clear()
    put(store, "0")
    training, held = datasets("folders")
    training.load_state_dict(state)
    assert (read(training), read(held)) == (rest, validation)
    with pytest.raises(ChangedDataError, match="files were added"):
        training.take_new_files()


def test_validation_that_a_worker_has_read_cannot_follow():
    training, held = datasets("folders")
    list(torch.utils.data.DataLoader(MapDataset(held.samples), num_workers=1))
    with pytest.raises(ChangedDataError, match="already read"):
        training.load_state_dict(golden("folders")[0])


def test_validation_may_be_read_first_if_no_sample_changes_sides(store):
    state, _, rest, validation = golden("last")
    parts = Lines("corpus", "d/[ab]**.jsonl").split(0.25, by_file=False)
    training, held = (StreamingDataset(part, 1) for part in parts)
    assert set(read(held)) <= set(validation)
    training.load_state_dict(state)
    assert read(training) == rest
    put(store, "bz")
    with pytest.raises(ChangedDataError, match="no further files"):
        training.take_new_files()
