"""Sources of earlier releases keep their samples. Those releases have written the golden files."""

import base64
import json
import pickle
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from fake import Store
from test_patterns import keys_of, put
from test_unchecked_index import FINGERPRINT, WHOLE
from test_unchecked_index import put as put_shards

from strongroom import Lines, Objects, course

OF_0_2, OF_0_4, OF_0_5 = (
    json.loads((Path(__file__).parent / f"golden/sources-{commit}.json").read_text())
    for commit in ("b05de697", "a71108ab", "0fc6fb19")
)


@pytest.mark.parametrize("source", [Lines, Objects, partial(Objects, data_only=False)])
def test_only_a_saved_run_reads_a_pattern_that_no_shell_matches(store: Store, source: Any) -> None:
    """Release 0.5 then selected as 0.4 did, but without hidden files."""
    keys = ["d/e/a.jsonl", "d/f/e/a.jsonl", "d/g/e/a.jsonl"]
    put(store, ["d/.e/a.jsonl", *keys])
    given = source("corpus", "d**e/a.jsonl")
    with pytest.raises(ValueError, match="e/a.jsonl (matches no lines|names no folder or pattern)"):
        keys_of(given)
    run: Any = course.restored(given, OF_0_5[type(given).__name__])
    assert keys_of(run) == keys[:2]
    assert keys_of(run.reopened().reopened()) == keys


@pytest.mark.parametrize("golden", [OF_0_2, OF_0_5], ids=["0.2", "0.5"])
def test_a_pickle_finds_the_classes_of_a_shard_listing(store: Store, golden: Any) -> None:
    put_shards(store, "whole-gnu", "whole-pax")
    shards = pickle.loads(base64.b64decode(golden["pickled shards"]))
    assert (shards[:], shards.fingerprint) == (WHOLE, FINGERPRINT)


def test_objects_that_release_0_2_has_pickled_keep_their_keys(store: Store) -> None:
    keys = ["d/.a.jsonl", "d/^.jsonl", "d/a.jsonl", "d/c.jsonl"]
    put(store, keys)
    assert keys_of(pickle.loads(base64.b64decode(OF_0_2["pickled objects"]))) == keys


def test_a_pickled_part_keeps_the_pattern_of_release_0_4(store: Store) -> None:
    """Method: a part of `d/[^a].jsonl`, pickled after it had loaded a state of release 0.4."""
    put(store, ["d/^.jsonl", "d/a.jsonl", "d/b.jsonl"])
    part = pickle.loads(base64.b64decode(OF_0_5["pickled part"]))
    assert keys_of(part) == keys_of(part.reopened()) == ["d/a.jsonl"]


@pytest.mark.parametrize("source", [Lines, Objects])
@pytest.mark.parametrize("by_file", [True, False])
def test_a_split_resumes_although_its_pattern_now_selects_one_sample(
    store: Store, source: Any, by_file: bool
) -> None:
    """Release 0.4 took `[^a]` for `^` or `a`."""
    put(store, ["d/^.jsonl", "d/a.jsonl"])
    training, held = source("corpus", "d/[^a].jsonl").split(0.5, by_file=by_file)
    for part in (training, held):
        with pytest.raises(ValueError, match="each part needs at least one"):
            keys_of(part)
    assert keys_of(course.restored(training, OF_0_4[source.__name__])) == ["d/a.jsonl"]
    assert keys_of(held) == ["d/^.jsonl"]


@pytest.mark.parametrize("source", [Lines, Objects])
@pytest.mark.parametrize("pattern", ["d/{0..9}*.jsonl", "d/**.jsonl"])
@pytest.mark.parametrize("before_resume", [[], ["d/1.jsonl"]])
def test_a_saved_run_takes_files_by_a_pattern_that_a_new_run_may_not_use(
    store: Store, source: Any, pattern: str, before_resume: list[str]
) -> None:
    """Method: the run has read `d/0.jsonl`, and its record has no refusal, as in release 0.5."""
    keys = ["d/0.jsonl", *before_resume]
    put(store, [*keys, "d/e/0.jsonl"])
    given = source("corpus", pattern)
    with pytest.raises(ValueError, match="matches no file with|would leave out"):
        keys_of(given)
    run: Any = course.restored(given, course.record_of(source("corpus", keys[:1])))
    assert keys_of(run) == keys[:1]
    for key in ("d/2.jsonl", "d/3.jsonl"):
        put(store, [key])
        keys.append(key)
        run = run.reopened()
        assert keys_of(run) == keys


@pytest.mark.parametrize("source", [Lines, Objects])
def test_a_saved_run_takes_no_validation_files_that_came_later(store: Store, source: Any) -> None:
    put(store, ["d/train.jsonl"])
    record = course.record_of(source("corpus", "d/*.jsonl"))
    put(store, ["d/val.jsonl"])
    run: Any = course.restored(source("corpus", "d/*.jsonl"), record)
    assert keys_of(run) == ["d/train.jsonl"]
    with pytest.raises(ValueError, match="read together"):
        run.reopened()
