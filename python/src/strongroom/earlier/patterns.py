"""The patterns of releases 0.4 and 0.5. Saved states depend on them, so they must not change."""

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from strongroom.index.kind import Kind
from strongroom.index.patterns import Matches, Rules, matching, start_of
from strongroom.index.selection import Selection, select
from strongroom.reads import Origin

WILDCARD = re.compile(r"(\*\*/|\*+|\?|\[!?[^\]/]+\]|\{\d+\.\.\d+\}|\{[^{}]*,[^{}]*\})")


class EarlierNames(list[str]):
    """Keys and patterns that select as release 0.4 did, for a run that has begun with it."""


def select_for_any_run(kind: Kind, origin: Origin, named: Sequence[str]) -> tuple[Selection, str]:
    """A source is made before a state is loaded, so a pattern without files gets those of release
    0.5. The text then says why only a saved run may read them.
    """
    if isinstance(named, EarlierNames):
        return select(kind, origin, named, RULES_OF_0_4), ""
    try:
        return select(kind, origin, named, Rules()), ""
    except FileNotFoundError as error:
        refusal = f"{error}. Write a pattern that selects the files in bash"
    return select(kind, origin, named, RULES_OF_0_5), refusal


def _matching_of_0_4(pattern: str, keys: Iterable[str], *_: object) -> Matches:
    return ((key, []) for key in filter(_Pattern(pattern).matches, keys))


def _matching_of_0_5(text: str, keys: Iterable[str], address: str, refusals: list[str]) -> Matches:
    """As a shell. If that selects nothing, as release 0.4, but without hidden files."""
    pattern, start, others, is_used = _Pattern(text), len(start_of(text)), [], False

    def noted() -> Iterator[str]:
        for key in keys:
            if not is_used and pattern.matches(key) and "/." not in "/" + key[start:]:
                others.append(key)
            yield key

    for found in matching(text, noted(), address, refusals):
        is_used = True
        yield found
    if not is_used:
        yield from ((key, []) for key in others)


RULES_OF_0_4 = Rules(lambda pattern: WILDCARD.split(pattern, maxsplit=1)[0], _matching_of_0_4)
RULES_OF_0_5 = Rules(start_of, _matching_of_0_5)


class _Pattern:
    def __init__(self, text: str) -> None:
        self._ranges: list[range] = []
        self._whole = re.compile("(?!)")
        parts = enumerate(WILDCARD.split(text))
        whole = "".join(self._expression(it) if at % 2 else re.escape(it) for at, it in parts)
        with suppress(re.error):
            self._whole = re.compile(whole, re.DOTALL)

    def matches(self, key: str) -> bool:
        found = self._whole.fullmatch(key)
        return found is not None and all(
            int(it) in allowed for it, allowed in zip(found.groups(), self._ranges, strict=True)
        )

    def _expression(self, wildcard: str) -> str:
        inner = wildcard[1:-1]
        if wildcard[0] == "[":
            letters = re.escape(inner.removeprefix("!")).replace(r"\-", "-")
            return f"[^/{letters}]" if inner[0] == "!" else f"[{letters}]"
        if wildcard[0] == "{" and "," in inner:
            return f"(?:{'|'.join(map(re.escape, inner.split(',')))})"
        if wildcard[0] == "{":
            first, last = inner.split("..")
            self._ranges.append(range(int(first), int(last) + 1))
            return f"([0-9]{{{len(first)},{max(len(first), len(last))}}})"
        return {"**/": "(?:.*/)?", "*": "[^/]*", "?": "[^/]"}.get(wildcard, ".*")
