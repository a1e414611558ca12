"""Sources of release 0.5 keep their samples. That release has written the golden file."""

import base64
import json
import pickle
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from fake import Store
from test_patterns import keys_of, put
from test_unchecked_index import WHOLE
from test_unchecked_index import put as put_shards

from strongroom import Lines, Objects, course

GOLDEN = json.loads((Path(__file__).parent / "golden/sources-0fc6fb19.json").read_text())


@pytest.mark.parametrize("source", [Lines, Objects, partial(Objects, data_only=False)])
def test_only_a_saved_run_reads_a_pattern_that_no_shell_matches(store: Store, source: Any) -> None:
    """Release 0.5 then selected as 0.4 did, but without hidden files."""
    keys = ["d/e/a.jsonl", "d/f/e/a.jsonl", "d/g/e/a.jsonl"]
    put(store, ["d/.e/a.jsonl", *keys])
    given = source("corpus", "d**e/a.jsonl")
    with pytest.raises(ValueError, match="e/a.jsonl (matches no lines|names no folder or pattern)"):
        keys_of(given)
    run: Any = course.restored(given, GOLDEN[type(given).__name__])
    assert keys_of(run) == keys[:2]
    assert keys_of(run.reopened().reopened()) == keys


def test_a_pickle_finds_the_classes_of_a_shard_listing(store: Store) -> None:
    put_shards(store, "whole-gnu", "whole-pax")
    assert pickle.loads(base64.b64decode(GOLDEN["pickled shards"]))[:] == WHOLE


def test_a_pickled_part_keeps_the_pattern_of_release_0_4(store: Store) -> None:
    """Method: a part of `d/[^a].jsonl`, pickled after it had loaded a state of release 0.4."""
    put(store, ["d/^.jsonl", "d/a.jsonl", "d/b.jsonl"])
    part = pickle.loads(base64.b64decode(GOLDEN["pickled part"]))
    assert keys_of(part) == keys_of(part.reopened()) == ["d/a.jsonl"]
