"""Finds the files that a run would read by mistake, by their names. This module does no I/O.

A catalog keeps the few names that tell, so a reader of a large folder need not see the others.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from strongroom.index.kind import Folder, Kind, is_hidden

SPLIT = re.compile(
    r"(?<![a-z])(?:(?P<held>(?:train[-_]?)?h[eo]ld[-_]?out|test(?:ing)?|val(?:id|idation)?|dev"
    r"|eval(?:uation)?)|train(?:ing)?)(?:set)?(?![a-z])",
    re.IGNORECASE,
)
NUMBER = re.compile(r"[0-9a-f]{8,}|\d+")
MOST_GROUPS = 100_000


class Survey:
    """Shards are two splits if one folder has both words in its names. Single samples have any
    names, such as `bullet_train/` and `test_tube/`. So those count only at the top level, and only
    if they differ in nothing but the word and their numbers.
    """

    def __init__(self, kind: Kind, names: Iterable[str] = ()) -> None:
        self._are_samples = not kind.suffixes
        self._hidden = ""
        self._splits: tuple[tuple[str, int], tuple[str, int]] | None = None
        """For training and held out: a name, and where its word ends."""
        self._groups: dict[tuple[str, bool], tuple[str, int]] = {}
        for name in names:
            self.add(name)

    def add(self, name: str) -> None:
        if not (self._are_samples or self._hidden) and is_hidden(name):
            self._hidden = name
        text = name.partition("/")[0] if self._are_samples else name
        if self._splits or not SPLIT.search(text):
            return
        begin = 0
        for part in text.split("/"):
            if words := list(SPLIT.finditer(part)):
                is_held = all(word["held"] for word in words)
                group = NUMBER.sub("", SPLIT.sub("/", part)) if self._are_samples else name[:begin]
                own = name, begin + words[-1].end()
                if other := self._groups.get((group, not is_held)):
                    self._splits = (other, own) if is_held else (own, other)
                    return
                if len(self._groups) < MOST_GROUPS:
                    self._groups.setdefault((group, is_held), own)
            begin += len(part) + 1

    @property
    def telling_names(self) -> list[str]:
        """A survey of these finds the same."""
        return [name for name in (self._hidden, *(it[0] for it in self._splits or ())) if name]

    def refusal(self, folder: Folder, *, allows_splits: bool = False) -> str:
        """Empty if nothing speaks against the files."""
        if self._hidden:
            return (
                f"{folder.address(self._hidden)} is hidden, as unfinished files and copies are, "
                "and would be read. Move it elsewhere, or name the files by a pattern"
            )
        if allows_splits or not self._splits:
            return ""
        (training, end), (held, held_end) = self._splits
        begin = training.rfind("/", 0, end) + 1
        parent, rest = folder.prefix + training[:begin], training[end:]
        alone = training[begin:end] + (rest[: rest.find("/") + 1] or "*")
        both = f"{{{training[begin:end]},{held[begin:held_end]}}}*" + "/**" * ("/" in rest)
        return (
            f"{folder.address(held)} would be read together with {training}. Name only the files "
            f"for training, such as {parent + alone!r}, or else both splits: {parent + both!r}"
        )


def names_held_out(pattern: str) -> bool:
    """What a pattern spells out is not read by mistake."""
    return any(word["held"] for word in SPLIT.finditer(pattern))
