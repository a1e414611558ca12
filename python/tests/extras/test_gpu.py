"""The loader beside a GPU. These tests are skipped without one."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
import torch

from strongroom.torch import DataLoader, StreamingDataset

pytestmark = pytest.mark.skipif(not torch.cuda.is_available(), reason="needs a GPU")


class Numbers(list[int]):
    fingerprint = "numbers"

    def read(self, indexes: Sequence[int]) -> list[int]:
        return [self[index] for index in indexes]


def test_the_default_device_may_be_a_gpu() -> None:
    loader = DataLoader(StreamingDataset(Numbers(range(8)), 2))
    with torch.device("cuda"):
        assert sorted(torch.cat(list(loader)).tolist()) == list(range(8))


def test_an_augmentation_on_the_gpu_resumes_and_leaves_the_training_alone() -> None:
    def augment(number: int) -> torch.Tensor:
        return number + torch.rand((), device="cuda")

    def loader() -> DataLoader:
        return DataLoader(StreamingDataset(Numbers(range(8)), 2, augment, seed=1))

    before = torch.cuda.get_rng_state()
    first = loader()
    batches = iter(first)
    next(batches)
    state, wanted = first.state_dict(), next(batches)
    assert torch.equal(torch.cuda.get_rng_state(), before)
    resumed = loader()
    resumed.load_state_dict(state)
    assert torch.equal(next(iter(resumed)), wanted)
