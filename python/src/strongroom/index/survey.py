"""Finds the files that a run would read by mistake, by their names. This module does no I/O.

A catalog keeps the few names that tell, so a reader of a large folder need not see the others.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from strongroom.index.kind import Folder, Kind, is_hidden

CAPITAL = r"(?-i:(?<=[a-z])(?=[A-Z]))"
"""A capital after a small letter begins a word, as in `testA`."""
HELD_OUT = (
    r"(?:train[-_]?)?h[eo]ld[-_]?out|test(?:ing|[-_]?(?:public|private))?|val(?:id|idation)?|dev"
    r"|eval(?:uation)?|(?:images|labels)ts"
)
TRAINING = r"train(?:ing|[-_]?val)?|(?:images|labels)tr"
SPLIT = re.compile(
    rf"(?:(?<![a-z])|{CAPITAL})(?:(?P<held>{HELD_OUT})|{TRAINING})(?:set)?(?:(?![a-z])|{CAPITAL})",
    re.IGNORECASE,
)
NUMBER = re.compile(r"[0-9a-f]{8,}|\d+")
SEPARATOR = re.compile(r"[-_. ]")
ONLY_NUMBERS = re.compile(r"(?:[-_.]?(?:\d+|of))*(?:\.[a-z0-9.]+)?", re.IGNORECASE)
ONE_OF = re.compile(r"(?P<series>.*?)(?P<number>\d+)-of-(?P<total>\d+)")
MOST_GROUPS = 100_000
NESTED = "nested_splits"
"""A catalog of objects has this fact if its telling names cover the folders at every depth."""


class Survey:
    """Shards are two splits if names in one folder begin alike up to both words, or if the top
    level has a name such as `val.jsonl` beside others. Single samples have any names, such as
    `bullet_train/` and `test_tube/`. So only folders count, and files at the top level, and only if
    they lie side by side and differ in nothing but the word, their numbers and separators.
    """

    def __init__(self, kind: Kind, names: Iterable[str] = ()) -> None:
        self._are_samples = not kind.suffixes
        self._hidden = self._previous = ""
        self._splits: tuple[tuple[str, int], tuple[str, int]] | None = None
        """For training and held out: a name, and where its word ends."""
        self._groups: dict[tuple[str, bool], tuple[str, int]] = {}
        self._held = self._unnamed = ""
        """At the top level: one that is only called held out, and one without any such word."""
        self._series: dict[str, tuple[re.Match[str], set[int]]] = {}
        """Of names such as `0-of-2`: the first one, and all numbers."""
        self._two_writes: tuple[str, ...] = ()
        for name in names:
            self.add(name)

    def add(self, name: str) -> None:
        if not self._are_samples:
            self._add_shard(name)
        text = (name.rpartition("/")[0] or name) if self._are_samples else name
        if self._splits or text == self._previous:
            return
        self._previous = text
        if not SPLIT.search(text):
            return
        begin = 0
        for part in text.split("/"):
            if words := list(SPLIT.finditer(part)):
                is_held = all(word["held"] for word in words)
                group = name[: begin + words[0].start()]
                if self._are_samples:
                    rest = NUMBER.sub("", SPLIT.sub("/", part))
                    group = name[:begin] + SEPARATOR.sub("", rest)
                own = name, begin + words[-1].end()
                if other := self._groups.get((group, not is_held)):
                    self._splits = (other, own) if is_held else (own, other)
                    return
                if len(self._groups) < MOST_GROUPS:
                    self._groups.setdefault((group, is_held), own)
            begin += len(part) + 1

    def _add_shard(self, name: str) -> None:
        if not self._hidden and is_hidden(name):
            self._hidden = name
        top = name.partition("/")[0]
        if not names_held_out(top):
            self._unnamed = self._unnamed or name
        elif (word := SPLIT.match(top)) and ONLY_NUMBERS.fullmatch(top, word.end()):
            self._held = self._held or name
        if (of := ONE_OF.match(name)) and (
            of["series"] in self._series or len(self._series) < MOST_GROUPS
        ):
            first, numbers = self._series.setdefault(of["series"], (of, set()))
            numbers.add(int(of["number"]))
            if first["total"] != of["total"]:
                self._two_writes = self._two_writes or (first.string, name)

    def absent(self) -> Iterator[str]:
        """The first absent name of each series, if the survey has had all names."""
        for first, numbers in self._series.values():
            total = int(first["total"])
            if len(numbers) < total:
                # A series begins with 0 or with 1.
                number = next((it for it in range(1, total) if it not in numbers), 0)
                rest = first.string[first.end("number") :]
                yield first["series"] + str(number).zfill(len(first["number"])) + rest

    @property
    def telling_names(self) -> list[str]:
        """A survey of these finds the same."""
        names = [self._hidden, *(it[0] for it in self._splits or ()), *self._two_writes]
        names += [self._held, self._unnamed] if self._held and self._unnamed else []
        return list(filter(None, names))

    def refusal(self, folder: Folder, *, allows_splits: bool = False, absent: str = "") -> str:
        """Empty if nothing speaks against the files."""
        if self._hidden:
            return (
                f"{folder.address(self._hidden)} is hidden, as unfinished files and copies are, "
                "and would be read. Move it elsewhere, or name the files by a pattern"
            )
        if self._two_writes:
            first, second = self._two_writes
            return (
                f"{folder.address(first)} and {second} are from two writes of the data, so samples "
                "would come twice. Delete the older files, or name the files by a pattern"
            )
        if absent:
            return (
                f"{folder.address(absent)} is missing, although the names of other files count "
                "it. Upload it, or name the files that exist by a range or a list"
            )
        if allows_splits or not (self._splits or (self._held and self._unnamed)):
            return ""
        if not self._splits:
            everything = f"{folder.prefix}{{**/*,{self._held}}}"
            return (
                f"{folder.address(self._held)} would be read together with {self._unnamed}. Name "
                f"only the files for training, by a pattern or a list, or else all: {everything!r}"
            )
        (training, end), (held, held_end) = self._splits
        begin = training.rfind("/", 0, end) + 1
        parent, rest = folder.prefix + "*/" * training.count("/", 0, begin), training[end:]
        alone = training[begin:end] + (rest[: rest.find("/") + 1] or "*")
        if begin and alone.endswith("/"):
            # A pattern matches files, not folders.
            alone += "**"
        both = f"{{{training[begin:end]},{held[begin:held_end]}}}*" + "/**" * ("/" in rest)
        return (
            f"{folder.address(held)} would be read together with {training}. Name only the files "
            f"for training, such as {parent + alone!r}, or else both splits: {parent + both!r}"
        )


def names_held_out(pattern: str) -> bool:
    """What a pattern spells out is not read by mistake."""
    return any(word["held"] for word in SPLIT.finditer(pattern))
