"""Notices ranks that would divide different orders among them.

Each rank computes the order of an epoch by itself. With `seed=42 + rank`, or with samples that were
listed at different times, some samples would come twice and others never.

No rank waits for another, because a loop may run on some ranks only. The first rank leaves its
settings in the key-value store of the process group, and each later rank compares its own. Data
sets of different ranks belong together if the same lines of the program have made them.

The ranks also compare where each loop begins: the n-th loop of one rank with the n-th loop of the
others. One rank may look at the data by itself, before all of them load a state or set the epoch.
So a loop counts only from its second batch on, and not if it begins where the last one began.
"""

from __future__ import annotations

import hashlib
import json
import os
import traceback
from collections import Counter
from typing import Any

import torch.distributed as dist
from torch.utils.data import get_worker_info

from strongroom import course
from strongroom.share import Share
from strongroom.source import Samples
from strongroom.torch.state import RunOrder

_made: Counter[str] = Counter()
"""How many data sets each place in the program has made."""


class Agreement:
    _loop: dict[str, object] | None = None
    """The start of the running loop, until it is compared."""
    _last_loop: dict[str, object] | None = None
    _loops = _batches = 0

    def __init__(self) -> None:
        calls = [(call.f_code.co_name, line) for call, line in traceback.walk_stack(None)]
        origin = digest(repr(calls))
        _made[origin] += 1
        self._name = f"{origin}/{_made[origin]}"
        self._revision = 0
        self._is_checked = False

    def revise(self) -> None:
        """The program has changed the settings."""
        self._revision += 1
        self._is_checked = False

    @property
    def is_due(self) -> bool:
        """Whether the ranks have yet to compare their settings."""
        return not self._is_checked

    def is_possible(self, world_size: int, has_replicas: bool) -> bool:
        """Whether all ranks of the process group read the data set."""
        # A forked worker shares the connection to the store with its rank, and must not use it.
        if (world_size == 1 and not has_replicas) or get_worker_info():
            return False
        has_group = dist.is_available() and dist.is_initialized()
        return bool(has_group and (has_replicas or dist.get_world_size() == world_size))

    def check(self, settings: dict[str, object]) -> None:
        remedy = (
            "Give the StreamingDataset the same samples and options on every rank. If each rank "
            "has data of its own, pass rank=0, world_size=1"
        )
        self._compare(str(self._revision), settings, remedy)
        self._is_checked = True

    def agreed(self, subject: str, own: Any) -> Any:
        """The value of the rank that has asked first."""
        return self._of_first_rank(f"{self._revision}/{subject}", own)[1]

    def begin_loop(self, start: dict[str, object] | None) -> None:
        """`start` has the place and the settings of the loop, or is `None` to compare nothing."""
        self._loop, self._batches = start, 0

    def count_batch(self) -> None:
        self._batches += 1
        if self._batches > 1:
            self.check_loop()

    def check_loop(self) -> None:
        start, self._loop = self._loop, None
        if start is None or start == self._last_loop or not dist.is_initialized():
            return
        remedy = (
            "Load the same state on every rank, and run the same loops. To look at the data on "
            "one rank, make another StreamingDataset with rank=0, world_size=1"
        )
        self._compare(f"loop {self._loops}", start, remedy)
        self._loops, self._last_loop = self._loops + 1, start

    def _compare(self, subject: str, settings: dict[str, object], remedy: str) -> None:
        own = {name: str(value) for name, value in settings.items()}
        rank, first = self._of_first_rank(subject, own)
        for name, value in own.items():
            if first[name] != value:
                raise ValueError(
                    f"the ranks would repeat some samples and miss others: rank {dist.get_rank()} "
                    f"has {name}={value}, and rank {rank} has {name}={first[name]}. {remedy}"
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


def settings_of(share: Share, order: RunOrder, samples: Samples[Any]) -> dict[str, object]:
    """What all ranks must have in common, by the names that a message gives them."""
    identity = str(samples.fingerprint)
    if order.samples:
        identity = json.dumps(course.identity(course.record_of(samples)))
    return {
        "len(samples)": share.length,
        "a hash of samples.fingerprint": digest(identity),
        "batch_size": share.batch_size,
        "world_size": share.world_size,
        "drop_last": share.drop_last,
        "shuffle": order.shuffle,
        "seed": order.shuffling_seed,
        "order": order.version,
    }


def digest(text: str) -> str:
    return hashlib.blake2b(text.encode(errors="backslashreplace"), digest_size=8).hexdigest()
