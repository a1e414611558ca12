"""What the parts of a split share: whether the state of an earlier release has changed them over.

Up to release 0.5 a source was split as a whole, and a pattern may have selected other files in 0.4.
Only a loaded state tells that a run began so. All parts must then change over, or validation would
get samples of training. A program may make each part from a source of its own, and workers may load
the state. So equal splits of a process and of its workers share one `SplitFiles`, in shared memory.
It never changes back.
"""

from __future__ import annotations

import json
from multiprocessing.context import get_spawning_popen
from multiprocessing.sharedctypes import RawArray
from typing import Any

TRAINING_READ, VALIDATION_READ, HAS_PIN, PIN = range(4)
PIN_BYTES = 124

_by_split: dict[str, SplitFiles] = {}


class SplitFiles:
    def __init__(self, split: str, memory: Any) -> None:
        self._split, self._memory = split, memory

    @property
    def are_earlier(self) -> bool:
        return bool(self._memory[HAS_PIN])

    def pin(self) -> Any:
        """Of the earlier files. A part may ask late, when the folder has further files."""
        return json.loads(bytes(self._memory[PIN:])) if self.are_earlier else None

    def note_read(self, is_held: bool) -> None:
        if not self.are_earlier:
            self._memory[VALIDATION_READ if is_held else TRAINING_READ] = 1

    def may_change(self, is_held: bool) -> bool:
        """For the state of this part. A program may have kept the samples that it has read."""
        return not (self._memory[VALIDATION_READ] or (is_held and self._memory[TRAINING_READ]))

    def change(self, pin: Any) -> None:
        if not self.are_earlier:
            self._memory[PIN:] = json.dumps(pin).encode().ljust(PIN_BYTES)
            self._memory[HAS_PIN] = 1

    def __reduce__(self) -> tuple[Any, ...]:
        pin = self.are_earlier and (self.pin() or True)
        # Only a process that is being started can get the memory itself.
        return files_of, (self._split, self._memory if get_spawning_popen() else None, pin)


def files_of(split: str, memory: Any = None, pin: Any = None) -> SplitFiles:
    if split not in _by_split:
        _by_split.setdefault(split, SplitFiles(split, memory or RawArray("B", PIN + PIN_BYTES)))
    files = _by_split[split]
    # A spawned worker may have made the same split while it imported the program.
    files._memory = memory or files._memory
    if pin:
        files.change(None if pin is True else pin)
    return files
