"""Which positions of an epoch a process reads.

In each step of a training run, every rank reads one batch. The batches of a step lie side by side,
so after any number of steps exactly the first positions of the epoch have been read. That is why a
single number says where a run is, whatever number of ranks and workers it continues with.

Ranks wait for each other in every step, so each needs a batch in the last step, too. If that step
would have fewer samples than ranks, it shares evenly with the step before. No sample is repeated,
and no batch is larger than `batch_size`.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass


@dataclass(frozen=True)
class Share:
    """The part of one rank in an epoch of `length` samples."""

    length: int
    batch_size: int
    rank: int = 0
    world_size: int = 1
    drop_last: bool = False
    """Whether the epoch ends before a step that is not full."""

    @property
    def step(self) -> int:
        """The samples that all ranks read in a full step."""
        return self.batch_size * self.world_size

    def steps(self, position: int) -> int:
        """The number of steps from this position to the end of the epoch."""
        full, left = divmod(max(self.length - position, 0), self.step)
        return full + (left > 0 and not self.drop_last)

    def is_over(self, position: int) -> bool:
        """Whether no step begins at this position."""
        return not self.steps(position)

    def after(self, position: int, steps: int) -> int:
        """The position so many steps later, or where the epoch ends."""
        remaining = self.steps(position)
        if steps >= remaining:
            return position + remaining * self.step if self.drop_last else self.length
        reached = position + steps * self.step
        left = self.length - reached
        if steps and left < self.world_size and self.batch_size > 1:
            return self.length - (self.step + left) // 2
        return reached

    def is_even(self, position: int) -> bool:
        """Whether every rank has a batch in every step from this position on.

        It is false only with fewer samples left than ranks, or with batches of one sample that do
        not divide among the ranks.
        """
        steps = self.steps(position)
        return not steps or self.length - self.after(position, steps - 1) >= self.world_size

    def batch(self, position: int, step: int) -> range:
        """This rank's positions in a step, counted from `position`."""
        first = self.after(position, step)
        size = self.after(position, step + 1) - first
        begin, end = (size * rank // self.world_size for rank in (self.rank, self.rank + 1))
        return range(first + begin, first + end)

    def batches(self, position: int, worker: int = 0, workers: int = 1) -> Iterator[range]:
        """The batches from this position on that a worker reads. Workers take turns, as PyTorch
        asks them.
        """
        steps = range(worker, self.steps(position), workers)
        return filter(None, (self.batch(position, step) for step in steps))

    def __len__(self) -> int:
        """The number of batches of this rank in the whole epoch."""
        steps = self.steps(0)
        return steps and steps - (not self.batch(0, steps - 1))
