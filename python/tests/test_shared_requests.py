"""Batches of samples with a known size share requests, and stay the same batches."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import pytest
from fake import Store

from strongroom import Client, Mixture, StaleIndexError
from strongroom.cursor import Place
from strongroom.epoch import Plan, read_epoch
from strongroom.reads import Origin, Reads
from strongroom.share import Share
from strongroom.source import Samples, Source, sample_bytes_of

LENGTH = 250
CONTENT = bytes(range(LENGTH))


class Letters(Source[bytes]):
    """Each byte of an object is a sample. They claim to have `size` bytes."""

    def __init__(self, client: Client, size: int | None) -> None:
        self._origin, self._size = Origin("corpus", client), size

    def __len__(self) -> int:
        return LENGTH

    @property
    def fingerprint(self) -> str:
        return "letters"

    @property
    def sample_bytes(self) -> int | None:
        return self._size

    def reads(self, indices: Sequence[int]) -> Reads[list[Any]]:
        return self._origin.read([self._origin.item("letters", (at, 1)) for at in indices])


class OwnRead(Letters):
    def read(self, indices: Sequence[int]) -> list[bytes]:
        return super().read(indices)


def batches(
    samples: Samples[Any], *, shuffle: bool = True, turn: int = 0, workers: int = 1, ahead: int = 1
) -> Iterator[tuple[range, list[Any]]]:
    plan = Plan(Share(len(samples), 4), Place(0, 0), 7, shuffle)
    return read_epoch(samples, plan, plan.order(samples), turn, workers, ahead)


@pytest.mark.parametrize(
    ("size", "items"),
    [
        (1, [4, 8, 16, 32, 64, 64, 62]),
        (1 << 20, [4, *[8] * 30, 6]),
        (1 << 30, [*[4] * 62, 2]),
        (None, [*[4] * 62, 2]),
    ],
)
def test_requests_grow_to_their_limit(
    store: Store, s3: Client, size: int | None, items: list[int]
) -> None:
    store.put("corpus", "letters", CONTENT)
    assert len(list(batches(Letters(s3, size)))) == 63
    assert store.items == items


@pytest.mark.parametrize(("turn", "workers", "ahead"), [(0, 1, 1), (1, 2, 1), (2, 3, 4)])
def test_batches_stay_the_same(
    store: Store, s3: Client, turn: int, workers: int, ahead: int
) -> None:
    store.put("corpus", "letters", CONTENT)
    alone = list(batches(Letters(s3, None), turn=turn, workers=workers))
    assert list(batches(Letters(s3, 1), turn=turn, workers=workers, ahead=ahead)) == alone


def test_an_error_comes_after_the_batches_before_it(store: Store, s3: Client) -> None:
    """Method: the object ends in the sixth batch, which is the third of its request."""
    store.put("corpus", "letters", CONTENT[:22])
    rest = batches(Letters(s3, 1), shuffle=False)
    assert b"".join(b"".join(next(rest)[1]) for _ in range(5)) == CONTENT[:20]
    with pytest.raises(StaleIndexError):
        next(rest)


def test_parts_and_mixtures_know_the_size_if_all_sources_do(s3: Client) -> None:
    small, large = Letters(s3, 1), Letters(s3, 9)
    assert small.split(0.5)[0].sample_bytes == 1
    assert Mixture([(large, 1), (small, 1)]).sample_bytes == 9
    assert Mixture([(small, 1), (Letters(s3, None), 1)]).sample_bytes is None
    assert sample_bytes_of([OwnRead(s3, 1)]) is None
