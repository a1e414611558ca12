"""What a removal tells the steward, and the list for the operators. This module does no I/O."""

from __future__ import annotations

import csv
import io
import shlex
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from strongroom.removal.values import Findings, Values
from strongroom.removal.versions import Content, Version

MOST_NAMED = 20
ROW = "row"


@dataclass
class Outcome:
    version: Version
    values: Values
    searched: list[str] = field(default_factory=list)
    matching: dict[str, Findings] = field(default_factory=dict)
    left: list[str] = field(default_factory=list)
    contents: dict[str, list[Content]] = field(default_factory=dict)
    """Of the matching keys."""


def erase_list(outcome: Outcome) -> bytes:
    """A key is written as an address, so that no spreadsheet takes it for a formula."""
    version, text = outcome.version, io.StringIO()
    table = csv.writer(text)
    # Without `member`, a key with `.tar` in it is refused.
    table.writerow(["key", "member", "object version"])
    for key, contents in outcome.contents.items():
        [old] = (each for each in contents if each.is_in(version.number))
        table.writerow([f"s3://{version.bucket}/{key}", "", old.id])
    return text.getvalue().encode()


def check_listable(keys: Iterable[str]) -> None:
    if odd := [key for key in keys if "\r" in key]:
        raise ValueError(
            f"a list cannot name a key with a carriage return. Nothing was written:{some(odd)}"
        )


def report(outcome: Outcome, list_name: str) -> str:
    version, counts = outcome.version, Counter[str]()
    for found in outcome.matching.values():
        counts.update(found.counts)
    lines = [
        f"{f'found in {_count(counts[it], ROW)}' if it in counts else 'NOT FOUND'}: {_shown(it)}"
        for it in outcome.values.all
    ]
    lines += ["", f"Searched {_count(len(outcome.searched), 'file')} of {version.name}."]
    if outcome.left:
        lines.append(f"NOT SEARCHED, and unchanged with any counts of rows:{some(outcome.left)}")
    lines.append("NOT SEARCHED: other data set versions, earlier object versions, and copies.")
    if others := _other_contents(outcome):
        lines.append(
            "Other contents of the cleaned keys may have the same rows. To erase them too, add "
            f"them to the list:{some(others, len(others))}"
        )
    if not outcome.matching:
        return "\n".join([*lines, "Nothing was found, so no version and no list were made."])
    rows = sum(len(found.matches) for found in outcome.matching.values())
    cleaned = [
        f"{key}: {len(found.matches)} of {_count(found.rows, ROW)}"
        for key, found in outcome.matching.items()
    ]
    command = f"strongroom destroy begin --reason REASON --erase-list {shlex.quote(list_name)}"
    return "\n".join(
        [
            *lines,
            "",
            f"{version.next_name} is {version.name} without {_count(rows, ROW)}:{some(cleaned)}",
            "",
            f"The rows are not erased yet. {list_name} names the old contents of these files. "
            f"{version.name} and each earlier version that has them will lose those files whole:",
            f"  {command} --dry-run",
        ]
    )


def some(lines: Sequence[str], most: int = MOST_NAMED) -> str:
    """Indented, each on a line of its own."""
    more = [f"and {len(lines) - most} more"] if len(lines) > most else []
    return "".join(f"\n  {_shown(line)}" for line in [*lines[:most], *more])


def _other_contents(outcome: Outcome) -> list[str]:
    """Those that earlier versions show. Later ones may show the cleaned file."""
    version = outcome.version
    return [
        f"s3://{version.bucket}/{key}, object version {each.id}, since v{first}"
        for key, contents in outcome.contents.items()
        for each in contents
        if not each.is_in(version.number)
        and (first := min((run[0] for run in each.shown_by), default=version.number))
        < version.number
    ]


def _count(number: int, thing: str) -> str:
    return f"{number} {thing}{'s' * (number != 1)}"


def _shown(text: str) -> str:
    return text if text.isprintable() else repr(text)
