"""Sources select the files that bash selects, and runs keep the files that they began with."""

from __future__ import annotations

import json
import random
import subprocess
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from fake import Store
from indexing import index

from strongroom import ChangedDataError, Lines, Objects, course
from strongroom.index.patterns import matching, start_of

FOLDERS = ["", "d/", "d1/", ".d/", "d/e/", "d/.e/", "d/e/d/"]
NAMES = ["a", "b", "ab", "B", ".a", "1", "01", "2", "10", "12", "007", "120", "a1", "a-1", "]", "^"]
KEYS = sorted(f"{folder}{name}.jsonl" for folder in FOLDERS for name in NAMES)
STEPS = ["d/", "*/", "**/", "d*/", "{d,d1}/", "{,d/}", "{**,.d}/", "?/", ".[de]/", "d**/", "e/"]
PIECES = ["*", "*", "**", "?", "a", "d", "1", ".", "\\a", "\\*", "[ab]", "[!a]", "[^a]", "[]a]"]
PIECES += ["[!]]", "[+-9]", "[a-]", "[[:digit:]]", "[![:lower:]1]", "[.]", "{a,b}", "{a*,1}"]
PIECES += ["{a,{1,b}}", "{,a}", "{1..10}", "{01..12}", "{12..2}"]
PIECES += ["{a..c}", "{0..12..2}", "{b,{1..2}}", "{a}"]


def put(store: Store, keys: list[str]) -> None:
    store.page = 1000
    for key in keys:
        store.put("corpus", key, json.dumps(key).encode())


def keys_of(source: Any) -> list[str]:
    return [getattr(sample, "key", sample) for sample in source[:]]


def test_patterns_select_what_bash_selects(store: Store, tmp_path: Path) -> None:
    """Method: seeded patterns on the same files. The first ones also go through two sources."""
    put(store, KEYS)
    for key in KEYS:
        (tmp_path / key).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / key).touch()
    dice, patterns = random.Random(1), ["{0..119}.*", "{5..0120}*", "{000..120}.*", "{8..200}.*"]
    for _ in range(400):
        parts = dice.choices(STEPS, k=dice.randint(0, 2)) + dice.choices(
            PIECES, k=dice.randint(1, 2)
        )
        patterns.append("".join(parts) + dice.choice([".jsonl", "*"]))
    script = "".join(f"echo {pattern}\n" for pattern in patterns)
    bash = ["env", "LC_ALL=C", "bash", "-O", "globstar", "-O", "nullglob"]
    lines = subprocess.check_output(bash, input=script, cwd=tmp_path, text=True).splitlines()
    compared = 0
    for pattern, line in zip(patterns, lines, strict=True):
        wanted = sorted(set(line.split()).intersection(KEYS))
        refusals: list[str] = []
        found = [key for key, _ in matching(pattern, KEYS, "", refusals)]
        assert found == wanted, pattern
        if 0 < len(wanted) < 6 and start_of(pattern) != pattern and compared < 12 and not refusals:
            compared += 1
            for source in (Lines, partial(Objects, data_only=False)):
                assert keys_of(source("corpus", pattern)) == wanted, pattern
    assert compared == 12


@pytest.mark.parametrize("name", ["a/train_stats.json", "a/shards.jsonl", "_a/.0.jsonl"])
def test_a_named_file_is_read_whatever_its_name_suggests(store: Store, name: str) -> None:
    for key in (name, "b.jsonl"):
        store.put("corpus", key, f'"{key}"\n'.encode())
    assert keys_of(Lines("corpus", name)) == [name]
    for both in ([name, "b.jsonl"], f"{{{name},b.jsonl}}"):
        assert keys_of(Lines("corpus", both)) == [name, "b.jsonl"]


@pytest.mark.parametrize("source", [Lines, Objects])
@pytest.mark.parametrize("pattern", ["d/**1.jsonl", "d/[^a].jsonl", "d/{1..10}*", "d**e/a.jsonl"])
def test_a_run_of_an_earlier_release_keeps_its_files(
    store: Store, source: Any, pattern: str
) -> None:
    """Method: release 0.4 has written the records, and the keys that it read."""
    put(store, KEYS)
    golden = json.loads((Path(__file__).parent / "golden" / "patterns.json").read_text())
    record, keys = golden[f"{source.__name__} {pattern}"]
    given = source("corpus", pattern)
    assert keys_of(course.restored(given, record)) == keys


@pytest.mark.parametrize("prefix", ["train", "train/", "train/*"])
@pytest.mark.parametrize("kind", [None, "objects", "data-objects"])
def test_objects_leaves_out_what_is_no_data(store: Store, prefix: str, kind: str | None) -> None:
    data = ["train/a.jpg", "train/b.md"]
    keys = ["train/.DS_Store", "train/README.md", "train/_SUCCESS", *data, "train_heldout/a.jpg"]
    put(store, keys)
    if kind:
        index("s3://corpus/train/", kind)
    samples = Objects("corpus", prefix)
    assert keys_of(samples) == keys_of(samples.reopened()) == data
    assert (samples._index is not None) == bool(kind and "*" not in prefix)
    assert keys_of(Objects("corpus", "train", data_only=False)) == keys


def test_objects_takes_a_key_but_no_beginning_of_keys(store: Store) -> None:
    put(store, ["a.jpg", "a.jpg.bak"])
    assert keys_of(Objects("corpus", "a.jpg")) == ["a.jpg"]
    with pytest.raises(ValueError, match="s3://corpus/a names no folder"):
        keys_of(Objects("corpus", "a"))


@pytest.mark.parametrize(
    ("source", "pattern", "names", "validation"),
    [
        (Objects, "d/*", ".a ^ a b", 0.5),
        (Lines, "d/[^a].jsonl", "^ a", 1),
        (Objects, "d/[^a].jsonl", "^ a", 1),
    ],
)
def test_an_earlier_split_needs_a_list_once_validation_was_read(
    store: Store, source: Any, pattern: str, names: str, validation: float
) -> None:
    put(store, [f"d/{name}.jsonl" for name in (".a", "^", "a", "b", "e/a")])
    keys = [f"d/{name}.jsonl" for name in names.split()]
    training, _ = source("corpus", keys).split(validation, by_file=False)
    record = course.record_of(training) | {"at": "the pattern"}
    given, held = source("corpus", pattern).split(validation, by_file=False)
    held.read([0])
    with pytest.raises(ChangedDataError, match="earlier release.*already read.*list"):
        course.restored(given, record)
    assert course.restored(training, record) is training
