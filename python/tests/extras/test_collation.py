"""The loader's collation gives what PyTorch's does, and workers freeze what they inherit."""

from __future__ import annotations

import gc
import os
import sys
from collections.abc import Callable, Mapping
from typing import Any

import numpy
import pytest
import torch
from counting import numbers
from fake import Store
from torch.utils.data import default_collate
from torch.utils.data._utils.collate import default_collate_fn_map

from strongroom import Client, Tokens
from strongroom.torch import DataLoader, StreamingDataset, collation

pytestmark = [
    pytest.mark.skipif(sys.platform != "linux", reason="other systems share memory by name"),
    pytest.mark.filterwarnings("ignore:This DataLoader will"),
]

ROWS = numpy.arange(1500 * 6, dtype="u2").reshape(1500, 6)
CASES: dict[str, tuple[list[Any], bool]] = {
    "more rows than one call takes": (list(ROWS), True),
    "matrices": (list(ROWS[:5].astype("f4").reshape(5, 2, 3)), True),
    "no dimensions": ([numpy.array(True), numpy.array(False)], True),
    "fields": ([{"tokens": row, "name": "a", "number": 3} for row in ROWS[:4]], True),
    "columns": (list(ROWS.T), False),
    "two types": ([numpy.ones(3, "i4"), numpy.ones(3, "f4") / 2], False),
    "empty": ([ROWS[0, :0], ROWS[1, :0]], False),
    "pairs": ([(row, 1) for row in ROWS[:3]], False),
}
"""Samples, and whether they are written to shared memory."""


@pytest.fixture(autouse=True)
def written(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """Makes the collation act as in a worker. Has the offset of each write."""
    offsets, write = [], os.pwritev

    def noted(file: int, buffers: list[Any], offset: int) -> int:
        offsets.append(offset)
        return write(file, buffers, offset)

    monkeypatch.setattr(collation, "get_worker_info", object)
    monkeypatch.setattr(os, "pwritev", noted)
    return offsets


def plain(batch: Any) -> Any:
    if isinstance(batch, torch.Tensor):
        return batch.dtype, batch.shape, batch.is_contiguous(), batch.tolist()
    if isinstance(batch, dict):
        return [(key, plain(value)) for key, value in batch.items()]
    return list(map(plain, batch)) if isinstance(batch, list) else batch


@pytest.mark.parametrize("case", CASES)
def test_batches_are_those_of_pytorch(case: str, written: list[int]) -> None:
    samples, is_written = CASES[case]
    assert plain(collation.collate(samples)) == plain(default_collate(samples))
    assert bool(written) == is_written


def test_other_shapes_are_refused() -> None:
    with pytest.raises(RuntimeError, match="equal size"):
        collation.collate([ROWS[0].reshape(2, 3), ROWS[1].reshape(3, 2)])


def refused(*_: Any) -> int:
    raise OSError("no space")


@pytest.mark.parametrize("write", [refused, lambda *_: 1])
def test_pytorch_takes_over_after_a_failed_write(
    monkeypatch: pytest.MonkeyPatch, write: Callable[..., int]
) -> None:
    monkeypatch.setattr(os, "pwritev", write)
    assert collation.collate(list(ROWS[:3])).tolist() == ROWS[:3].tolist()


@pytest.mark.parametrize("kind", [numpy.ndarray, torch.Tensor, dict, Mapping])
def test_a_registered_collation_counts(monkeypatch: pytest.MonkeyPatch, kind: type) -> None:
    monkeypatch.setitem(default_collate_fn_map, kind, lambda batch, **_: len(batch))
    samples = [{"tokens": row} for row in ROWS[:3]]
    assert plain(collation.collate(samples)) == (3 if issubclass(dict, kind) else [("tokens", 3)])


def test_windows_arrive_from_workers(store: Store, s3: Client) -> None:
    store.put("corpus", "web/0.bin", ROWS.tobytes())
    tokens = Tokens("corpus", "web/", length=6, dtype="uint16", client=s3)
    dataset: Any = StreamingDataset(tokens, 64, shuffle=False)
    store.items.clear()
    assert torch.cat(list(DataLoader(dataset, num_workers=2))).tolist() == ROWS.tolist()
    assert max(store.items) > 1, "neighbours are one item, so each batch has one"


def test_only_workers_freeze_their_objects() -> None:
    before = gc.get_freeze_count()

    def frozen(_: list[Any]) -> int:
        return gc.get_freeze_count()

    assert next(iter(DataLoader(numbers(), collate_fn=frozen, num_workers=1))) > before
    assert next(iter(DataLoader(numbers(), collate_fn=frozen))) <= before
