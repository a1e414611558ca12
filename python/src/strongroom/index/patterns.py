"""Which keys a pattern selects: the files that bash selects with `globstar`. No I/O.

*        any characters but `/`            **/      any folders, or none
?        one character but `/`             [a-c]    one of these; [!a-c]: none of them
{a,b*}   one of these patterns             {07..12} one of these numbers

No wildcard matches the dot at the beginning of a name.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from typing import NamedTuple

WILDCARD = re.compile(r"\\?[*?]|\\?\[[^/]+\]|\\?\{.*(?:,|\.\.).*\}")
NUMBERS = re.compile(r"\{(\d+)\.\.(\d+)\}")
SEQUENCE = re.compile(r"\{(\d+\.\.\d+|[a-z]\.\.[a-z]|[A-Z]\.\.[A-Z])(?:\.\.-?(\d+))?\}")
TOKEN = re.compile(
    r"\\.|(?<![^/])\*\*(?:/|\Z)|\*+|\{\d+\.\.\d+\}"
    r"|\[(?:[!^]|(?![!^]))(?:\[:\w+:\]|\\.|[^/])(?:\[:\w+:\]|\\.|[^\]/])*\]|.",
    re.DOTALL,
)
CLASSES = {"digit": "0-9", "lower": "a-z", "upper": "A-Z", "alpha": "a-zA-Z", "alnum": "a-zA-Z0-9"}
CLASSES |= {"xdigit": "0-9a-fA-F", "space": r"\s", "blank": r" \t", "punct": r"!-/:-@\[-`{-~"}
JOINED_STARS = re.compile(r"(?<=[^/{,])\*\*+|\*\*+(?=[^/,}])")
ENDING = re.compile(r"[a-zA-Z][\w.]*")
NO_FIRST_DOT = r"(?!(?<![^/])\.)"
FOLDERS = r"(?:(?!\.)[^/]*/)*"


class Word(NamedTuple):
    """A pattern after its braces were expanded. Ranges of numbers stay: they may be long."""

    text: str
    needed: tuple[str, ...]
    """What it has taken from the braces, except endings: `*.{jpg,png}` needs no file of each."""
    expression: re.Pattern[str]
    ranges: list[range]
    """One for each group of the expression."""

    @property
    def is_literal(self) -> bool:
        return not WILDCARD.search(NUMBERS.sub("", self.text))


Matches = Iterator[tuple[str, list[Word]]]


def start_of(pattern: str) -> str:
    """What every matching key begins with."""
    start, *rest = WILDCARD.split(pattern, maxsplit=1)
    return start.partition("\\")[0] if rest else start


def matching(pattern: str, keys: Iterable[str], address: str, refusals: list[str]) -> Matches:
    """The selected keys, each with the words that match it. After the last key, `refusals` says
    which files are missing. `address` names the pattern in messages.
    """
    deeper, has_joined_stars = JOINED_STARS.subn("{*,*/**/*}", pattern)
    try:
        words = [_word(*each) for each in _expanded(pattern)]
        crossing = [_word(*each) for each in _expanded(deeper)] if has_joined_stars else []
    except re.error as error:
        raise ValueError(f"{pattern!r} is no pattern: {error.msg}") from None
    used: dict[tuple[str, ...], set[tuple[int, ...]]] = defaultdict(set)
    left_out = ""
    for key in keys:
        found = [(word, match) for word in words if (match := word.expression.fullmatch(key))]
        for word, match in found:
            used[word.needed].add(tuple(map(int, match.groups())))
        if found:
            yield key, [word for word, _ in found]
        elif not left_out and any(word.expression.fullmatch(key) for word in crossing):
            left_out = key
    if used and left_out:
        refusals.append(
            f"{address} would leave out {left_out}, because only **/ crosses folders. Write **/* "
            "for all folders, or * for one"
        )
    if used and (unused := next(_unused(words, used), None)):
        refusals.append(
            f"{address} matches no file with {' and '.join(map(str, unused))}. Upload the missing "
            "files, or name only those that exist"
        )


class Rules(NamedTuple):
    start_of: Callable[[str], str] = start_of
    matching: Callable[[str, Iterable[str], str, list[str]], Matches] = matching


def _unused(
    words: list[Word], used: dict[tuple[str, ...], set[tuple[int, ...]]]
) -> Iterator[tuple[int | str, ...]]:
    """The combinations of choices and numbers without a file."""
    for word in words:
        for numbers in _combinations(word.ranges):
            if numbers not in used[word.needed]:
                yield *word.needed, *numbers


def _combinations(ranges: list[range]) -> Iterator[tuple[int, ...]]:
    """`itertools.product` would first make a list of each range."""
    if not ranges:
        return iter([()])
    return ((first, *rest) for first in ranges[0] for rest in _combinations(ranges[1:]))


def _expanded(text: str, choices: tuple[str, ...] = ()) -> Iterator[tuple[str, tuple[str, ...]]]:
    opened: list[list[int]] = []
    for mark in re.finditer(r"\\.|[{,}]", text):
        if mark[0] == "{":
            opened.append([mark.start()])
        elif mark[0] == "," and opened:
            opened[-1].append(mark.start())
        elif mark[0] == "}" and opened:
            cuts = [*opened.pop(), mark.start()]
            parts = [text[begin + 1 : end] for begin, end in pairwise(cuts)]
            if parts := parts if len(parts) > 1 else _sequence(text[cuts[0] : mark.end()]):
                for part in parts:
                    whole = text[: cuts[0]] + part + text[mark.end() :]
                    yield from _expanded(whole, (*choices, part))
                return
    yield text, choices


def _sequence(braces: str) -> list[str]:
    """Of letters, or of numbers with a step."""
    if NUMBERS.fullmatch(braces) or not (found := SEQUENCE.fullmatch(braces)):
        return []
    ends, step = found[1].split(".."), int(found[2] or 1) or 1
    first, last = (int(end) if end.isdigit() else ord(end) for end in ends)
    values = range(first, last + 1, step) if first <= last else range(first, last - 1, -step)
    return [str(it).zfill(_width(*ends)) if ends[0].isdigit() else chr(it) for it in values]


def _width(*ends: str) -> int:
    return max(map(len, ends)) if any(end != str(int(end)) for end in ends) else 1


def _word(text: str, choices: tuple[str, ...]) -> Word:
    expression, ranges = "", []
    for found in TOKEN.finditer(text):
        token = found[0]
        if numbers := NUMBERS.fullmatch(token):
            first, last = sorted(map(int, numbers.groups()))
            ranges.append(range(first, last + 1))
            expression += _numbers(first, last, _width(*numbers.groups()))
        elif token == "**/":
            expression += FOLDERS
        elif token[0] == "*":
            is_deep = found.end() == len(text) and text.rpartition("/")[2] == "**"
            expression += (FOLDERS if is_deep else "") + NO_FIRST_DOT + "[^/]*"
        elif token == "?":
            expression += NO_FIRST_DOT + "[^/]"
        elif token[0] == "[" and token != "[":
            expression += NO_FIRST_DOT + _brackets(token[1:-1])
        else:
            expression += re.escape(token[-1])
    needed = tuple(it for it in choices if not _is_ending(text, it))
    return Word(text, needed, re.compile(expression), ranges)


def _is_ending(text: str, choice: str) -> bool:
    ending = choice.removeprefix(".")
    return not choice or (bool(ENDING.fullmatch(ending)) and text.endswith("." + ending))


def _numbers(first: int, last: int, width: int) -> str:
    """An expression of blocks such as `12[0-9]{2}`, the highest first."""
    blocks = []
    while first <= last:
        digits, free = str(first).zfill(width), 0
        while free + 1 < len(digits) and not first % (size := 10 ** (free + 1)):
            if first + size - 1 > last:
                break
            free += 1
        blocks.append(f"{digits[: len(digits) - free]}[0-9]{{{free}}}")
        first += 10**free
    return f"({'|'.join(reversed(blocks))})"


def _brackets(inner: str) -> str:
    negation = "^" if inner[0] in "!^" else ""
    letters = ""
    for name, first, last in re.findall(r"\[:(\w+):\]|\\?(.)(?:-\\?(.))?", inner[len(negation) :]):
        if name and name not in CLASSES:
            raise re.error(f"[:{name}:] is not supported")
        letters += CLASSES[name] if name else f"{re.escape(first)}-{re.escape(last or first)}"
    return f"(?!/)[{negation}{letters}]"
