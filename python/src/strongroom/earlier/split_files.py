"""What the parts of a split share: whether the state of an earlier release has changed them over.

Up to release 0.5 a source was split as a whole, and a pattern may have selected other files in 0.4.
Only a loaded state tells that a run began so. All parts must then change over, or validation would
get samples of training. A program may make each part from a source of its own, and workers may load
the state. So equal splits of a process and of its workers share the memory of their `SplitFiles`.
It never changes back.
"""

from __future__ import annotations

import json
from typing import Any

from strongroom.shared_memory import shared_bytes

PIN_BYTES = 124
TRAINING_READ, VALIDATION_READ, HAS_PIN = range(PIN_BYTES, PIN_BYTES + 3)
"""They follow the pin, which must be complete before its flag is set."""


class SplitFiles:
    def __init__(self, split: str) -> None:
        self._shared = shared_bytes(f"split {split}", HAS_PIN + 1)

    @property
    def are_earlier(self) -> bool:
        return bool(self._memory[HAS_PIN])

    def pin(self) -> Any:
        """Of the earlier files. A part may ask late, when the folder has further files."""
        return json.loads(bytes(self._memory[:PIN_BYTES])) if self.are_earlier else None

    def note_read(self, is_held: bool) -> None:
        if not self.are_earlier:
            self._memory[VALIDATION_READ if is_held else TRAINING_READ] = 1

    def may_change(self, is_held: bool) -> bool:
        """For the state of this part. A program may have kept the samples that it has read."""
        return not (self._memory[VALIDATION_READ] or (is_held and self._memory[TRAINING_READ]))

    def change(self, pin: Any) -> None:
        if not self.are_earlier:
            self._memory[:PIN_BYTES] = json.dumps(pin).encode().ljust(PIN_BYTES)
            self._memory[HAS_PIN] = 1

    @property
    def _memory(self) -> Any:
        return self._shared.memory


def files_of(split: str, _memory: None, pin: Any) -> SplitFiles:
    """The pickles of release 0.5 call this."""
    files = SplitFiles(split)
    if pin:
        files.change(pin)
    return files
