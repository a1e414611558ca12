"""Which rank a process is under each launcher."""

from __future__ import annotations

import pytest

from strongroom.ranks import RankFinder, Ranks

SBATCH = "ENVIRONMENT=BATCH SLURM_NTASKS=8 SLURM_PROCID=0"
SRUN = f"{SBATCH} SLURM_STEP_NUM_TASKS=4 SLURM_PROCID=3"
LAUNCHERS = {
    "none": ("", (0, 1)),
    "torchrun": ("RANK=2 LOCAL_RANK=0 WORLD_SIZE=4", (2, 4)),
    "srun": ("SLURM_PROCID=1 SLURM_NTASKS=2", (1, 2)),
    "srun with a part of the job's tasks": (SRUN, (3, 4)),
    "srun torchrun": (f"{SRUN} RANK=25 WORLD_SIZE=32", (25, 32)),
    "srun with WORLD_SIZE": (f"{SRUN} WORLD_SIZE=4", (3, 4)),
    "sbatch without srun": (SBATCH, (0, 1)),
    "salloc without srun": ("SLURM_NTASKS=8", (0, 1)),
    "Lightning on the first node": ("WORLD_SIZE=4 NODE_RANK=0 LOCAL_RANK=1", (1, 4)),
    "Lightning on another node": ("WORLD_SIZE=4 NODE_RANK=1 LOCAL_RANK=1", (None, 4)),
    "a single rank": ("WORLD_SIZE=1", (0, 1)),
}


@pytest.mark.parametrize("launcher", LAUNCHERS)
def test_the_rank_is_that_of_the_program_the_group_or_the_launcher(launcher: str) -> None:
    text, expected = LAUNCHERS[launcher]
    variables = dict(each.split("=") for each in text.split())
    assert RankFinder().find(variables) == expected
    assert RankFinder(group=Ranks(5, 6)).find(variables) == (5, 6)
    assert RankFinder(1, 3, Ranks(5, 6)).find(variables) == (1, 3)


@pytest.mark.parametrize("finder", [RankFinder(2, 2), RankFinder(-1, 2), RankFinder(None, 1)])
def test_a_rank_that_does_not_exist_is_refused(finder: RankFinder) -> None:
    with pytest.raises(ValueError, match="pass both"):
        finder.find({"RANK": "1", "WORLD_SIZE": "2"})
