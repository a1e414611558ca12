"""The ranks among which a data set is divided: who they are, and what they settle together."""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from typing import Any, TypeVar

import torch.distributed as dist
from torch.utils.data import get_worker_info

from strongroom.ranks import RankFinder, Ranks
from strongroom.torch import with_lightning
from strongroom.torch.agreement import Agreement

T = TypeVar("T")
UNKNOWN_WORKERS = 4
"""Assumed of each rank where the ranks cannot agree on their number."""


@dataclass
class Peers:
    finder: RankFinder
    has_replicas: bool
    """Several ranks read the same samples."""
    agreement: Agreement = field(default_factory=Agreement)

    @classmethod
    def of(cls, rank: int | None, world_size: int | None, group: Any, per_replica: int) -> Peers:
        is_named = rank is not None or world_size is not None
        if is_named + (group is not None) + (per_replica > 1) > 1:
            raise ValueError("pass only one of group, ranks_per_replica, and rank with world_size")
        if group is not None:
            rank, world_size = _place_in(group)
        finder = RankFinder(rank, world_size, ranks_per_replica=per_replica)
        return cls(finder, group is not None or per_replica > 1)

    def ranks(self) -> Ranks:
        self.look_for_group()
        return self.finder.find(os.environ)

    def look_for_group(self) -> None:
        if dist.is_available() and dist.is_initialized():
            self.finder.group = Ranks(dist.get_rank(), dist.get_world_size())

    def look_for_replicas(self) -> None:
        """For the calls that a framework makes."""
        self.look_for_group()
        group = self.finder.group
        if group and not get_worker_info() and (found := with_lightning.replicas(group.world_size)):
            self.finder.replicas, self.has_replicas = found, True

    def follow_framework(self, ranks_per_replica: int) -> None:
        """For a framework whose replicas are consecutive ranks. The program's numbers stay."""
        finder = self.finder
        is_named = finder.rank is not None or finder.world_size is not None
        if ranks_per_replica > 1 and not is_named and not self.has_replicas:
            finder.ranks_per_replica, self.has_replicas = ranks_per_replica, True

    def can_compare(self) -> bool:
        return self.agreement.is_possible(self.ranks().world_size, self.has_replicas)

    def agreed(self, subject: str, own: T, otherwise: T) -> T:
        """The value of the rank that has asked first, or `otherwise` if there is no way to ask."""
        if not self.can_compare():
            return otherwise
        first: T = self.agreement.agreed(subject, own)
        return first

    def readers(self, epoch: int, workers: int) -> int:
        """The processes of all ranks. Every rank gets the same number, whatever its `workers`."""
        world_size = self.ranks().world_size
        if world_size == 1 and not self.has_replicas:
            return workers
        return world_size * self.agreed(f"workers {epoch}", workers, UNKNOWN_WORKERS)


def _place_in(group: Any) -> tuple[int, int]:
    """Rank and size in a process group or a device mesh. Neither can be passed to a worker."""
    if hasattr(group, "get_coordinate"):
        # With hybrid sharding, the data-parallel ranks fill two dimensions.
        members = group.mesh.flatten().tolist()
        return members.index(dist.get_rank()), len(members)
    if (rank := dist.get_rank(group)) < 0:
        raise ValueError("this rank is not in the group: pass its own data-parallel group")
    return rank, dist.get_world_size(group)
