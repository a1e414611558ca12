"""Which rank a process is, and how many ranks there are.

Lightning and `torch.multiprocessing.spawn` make a data set before they start its ranks. So the
question is asked whenever the answer is needed, and never answered once and for all.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple


class Ranks(NamedTuple):
    rank: int | None
    """`None` if a launcher has only said how many ranks there are."""
    world_size: int


@dataclass
class RankFinder:
    """Prefers what the program says, then its framework, the process group, and the launcher."""

    rank: int | None = None
    world_size: int | None = None
    group: Ranks | None = None
    """The process group as it was last seen. Spawned workers have no group of their own."""
    ranks_per_replica: int = 1
    """So many consecutive ranks read the same samples, and count as one."""
    replicas: Ranks | None = None
    """Of a framework in which several ranks read the same samples."""

    def find(self, variables: Mapping[str, str]) -> Ranks:
        rank, world_size = self.rank, self.world_size
        if self.replicas and (rank, world_size, self.ranks_per_replica) == (None, None, 1):
            return self.replicas
        if rank is None or world_size is None:
            found = self.group or _launched(variables)
            rank = found.rank if rank is None else rank
            world_size = found.world_size if world_size is None else world_size
        if world_size < 1 or not 0 <= (rank or 0) < world_size:
            raise ValueError(
                f"there is no rank={rank} of world_size={world_size}: "
                "pass both to StreamingDataset, or neither"
            )
        replicas, rest = divmod(world_size, self.ranks_per_replica)
        # Before a launcher has started the ranks, there seems to be one.
        if rest and (world_size > 1 or self.group):
            raise ValueError(
                f"{world_size} ranks are no whole replicas of "
                f"ranks_per_replica={self.ranks_per_replica}"
            )
        return Ranks(rank and rank // self.ranks_per_replica, replicas or 1)


def _launched(variables: Mapping[str, str]) -> Ranks:
    # torchrun comes first: `srun torchrun` has one task of SLURM for all ranks of a node.
    if "WORLD_SIZE" in variables:
        world_size = int(variables["WORLD_SIZE"])
        if "RANK" in variables:
            return Ranks(int(variables["RANK"]), world_size)
        if world_size == 1:
            return Ranks(0, 1)
        # Job scripts export WORLD_SIZE and leave the rank to SLURM.
        if (task := _slurm_task(variables)).world_size == world_size:
            return task
        # Lightning's launcher sets no RANK.
        if "LOCAL_RANK" in variables and variables.get("NODE_RANK") == "0":
            return Ranks(int(variables["LOCAL_RANK"]), world_size)
        return Ranks(None, world_size)
    if "RANK" in variables:
        return Ranks(int(variables["RANK"]), 1)
    return _slurm_task(variables)


def _slurm_task(variables: Mapping[str, str]) -> Ranks:
    tasks = variables.get("SLURM_STEP_NUM_TASKS")
    # The script of `sbatch` is a single process. Yet it has SLURM_PROCID, and the SLURM_NTASKS of
    # the whole job. Only `srun` starts a step.
    if tasks is None and variables.get("ENVIRONMENT") != "BATCH":
        tasks = variables.get("SLURM_NTASKS")
    if tasks is None or "SLURM_PROCID" not in variables:
        return Ranks(0, 1)
    return Ranks(int(variables["SLURM_PROCID"]), int(tasks))
