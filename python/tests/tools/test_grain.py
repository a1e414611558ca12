# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Sources in Grain."""

import grain

from strongroom import Lines


def test_grain_reads_samples_and_batches(store):
    store.put("corpus", "0.jsonl", "\n".join(map(str, range(40))).encode())
    lines = Lines("corpus")
    assert list(grain.MapDataset.source(lines)) == list(range(40))
    store.items.clear()
    batches = grain.MapDataset.range(len(lines)).shuffle(seed=1).batch(16).map(lines.read)
    assert sorted(number for batch in batches for number in batch) == list(range(40))
    assert sorted(store.items) == [8, 16, 16]
