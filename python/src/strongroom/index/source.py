"""What the sources that have one index share."""

from __future__ import annotations

from typing import TypeVar

from strongroom.index.lookup import Index
from strongroom.source import Source

S = TypeVar("S")


class IndexedSource(Source[S]):
    """By default, each unit of the index is a sample, and no setting changes their order."""

    _index: Index

    def _prepare(self) -> None:
        """Sets all that follows from `_index`, such as caches. A copy may get another index."""

    def __len__(self) -> int:
        return len(self._index)

    def versions(self) -> dict[str, str]:
        return self._index.folder.origin.version()

    @property
    def fingerprint(self) -> str:
        return self._index.head.fingerprint

    @property
    def contents(self) -> str:
        return self._index.head.contents
