"""Notices ranks that would divide different orders among them.

Each rank computes the order of an epoch by itself. With `seed=42 + rank`, or with samples that were
listed at different times, some samples would come twice and others never.

No rank waits for another, because a loop may run on some ranks only. The first rank leaves its
settings in the key-value store of the process group, and each later rank compares its own. Data
sets of different ranks belong together if the same lines of the program have made them.
"""

from __future__ import annotations

import hashlib
import json
import os
import traceback
import warnings
from collections import Counter
from typing import Any

import torch.distributed as dist
from torch.utils.data import get_worker_info

_made: Counter[str] = Counter()
"""How many data sets each place in the program has made."""


class Agreement:
    def __init__(self) -> None:
        calls = [(call.f_code.co_name, line) for call, line in traceback.walk_stack(None)]
        origin = digest(repr(calls))
        _made[origin] += 1
        self._name = f"{origin}/{_made[origin]}"
        self._revision = 0
        self._has_begun = False
        self._is_checked = False

    def revise(self) -> None:
        """The program has changed the settings."""
        self._revision += 1
        self._is_checked = False

    def is_due(self, world_size: int, has_replicas: bool) -> bool:
        """Whether all ranks of the process group read the data set, and have yet to compare."""
        return not self._is_checked and self.is_possible(world_size, has_replicas)

    def is_possible(self, world_size: int, has_replicas: bool) -> bool:
        # A forked worker shares the connection to the store with its rank, and must not use it.
        if (world_size == 1 and not has_replicas) or get_worker_info():
            return False
        has_group = dist.is_available() and dist.is_initialized()
        return bool(has_group and (has_replicas or dist.get_world_size() == world_size))

    def check(self, settings: dict[str, object]) -> None:
        own = {name: str(value) for name, value in settings.items()}
        rank, first = self._of_first_rank(str(self._revision), own)
        for name, value in own.items():
            if first[name] != value:
                raise ValueError(
                    f"the ranks would repeat some samples and miss others: rank {dist.get_rank()} "
                    f"has {name}={value}, and rank {rank} has {name}={first[name]}. Give the "
                    "StreamingDataset the same samples and options on every rank. If each rank "
                    "has data of its own, pass rank=0, world_size=1"
                )
        self._is_checked = True

    def agreed(self, subject: str, own: Any) -> Any:
        """The value of the rank that has asked first."""
        return self._of_first_rank(f"{self._revision}/{subject}", own)[1]

    def check_start(self, epoch: int, position: int) -> None:
        """Only a warning: one rank may have looked at a batch before all of them loaded a state."""
        if self._has_begun or not self._is_checked or not dist.is_initialized():
            return
        self._has_begun = True
        own = f"position {position} of epoch {epoch}"
        rank, first = self._of_first_rank("start", own)
        if first != own:
            warnings.warn(
                f"rank {dist.get_rank()} begins at {own}, and rank {rank} began at {first}. Unless "
                "every rank loads the same state, some samples come twice and others never",
                stacklevel=2,
            )

    def _of_first_rank(self, subject: str, own: Any) -> tuple[int | None, Any]:
        # The store of torchrun outlives the ranks that it restarts.
        attempt = f"{os.environ.get('TORCHELASTIC_RESTART_COUNT')}/{dist.get_world_size()}"
        key = f"strongroom/{attempt}/{self._name}/{subject}"
        try:
            store = dist.distributed_c10d._get_default_store()
            rank, first = json.loads(store.compare_set(key, "", json.dumps([dist.get_rank(), own])))
        except RuntimeError:
            # The store ends with rank 0, which may have finished its part already.
            return None, own
        return rank, first


def digest(text: str) -> str:
    return hashlib.blake2b(text.encode(errors="backslashreplace"), digest_size=8).hexdigest()
