"""The samples that a run reads, as a rank and all its workers know them.

They are the program's, in the run's kind of order, with the files and the progress that a state or
`take_new_files` has set (`course`). A worker may be older than that. It then makes the same samples
from their record, which the rank has put into shared memory.
"""

from __future__ import annotations

import json
from typing import Any

from strongroom import course
from strongroom.errors import ChangedDataError
from strongroom.mixture import Mixture
from strongroom.source import Ordering, Samples, changed_splits, in_order, short_digest
from strongroom.torch.mailbox import Noticeboard

BOARD_BYTES = 64 << 10
SOURCE_BYTES = 1 << 10


class RunSamples:
    _changed_splits = 0

    def __init__(self, given: Samples[Any]) -> None:
        self._given = given
        sources = len(given.sources) if isinstance(given, Mixture) else 1
        self._board = Noticeboard(BOARD_BYTES + sources * SOURCE_BYTES)
        self._name: tuple[int, str] | None = None
        self._samples = given
        self._record: tuple[str, bool] | None = None

    def given(self, version: int) -> Samples[Any]:
        return in_order(self._given, Ordering(version))

    def get(self, version: int, name: str) -> Samples[Any]:
        """`name` is what `set` has returned, or empty for the samples as they were given."""
        if self._name != (version, name):
            samples: Samples[Any] | None = self.given(version)
            if name:
                if short_digest(text := self._board.get()) != name:
                    raise RuntimeError(
                        "this worker is older than the loaded state: make a new loader"
                    )
                samples = course.restored(self.given(version), json.loads(text))
            if samples is None:
                raise ChangedDataError("a file of the run was changed or removed")
            self._name, self._samples, self._record = (version, name), samples, None
        return self._samples

    def set(self, version: int, samples: Samples[Any], *, tells_others: bool) -> str:
        self._samples, self._record = samples, None
        text, _ = self.record()
        self._name = version, short_digest(text)
        if tells_others:
            self._board.put(text)
        return self._name[1]

    def record(self) -> tuple[str, bool]:
        """Of the last samples, as JSON, and whether it `is_plain`."""
        changed = changed_splits(self._samples)
        if self._record is None or changed != self._changed_splits:
            self._changed_splits = changed
            record = course.record_of(self._samples)
            self._record = json.dumps(record, separators=(",", ":")), course.is_plain(record)
        return self._record
