"""Files that a program names: by a list of keys, by patterns, or by both.

*        any characters but `/`            **/      any folders, or none
?        one character but `/`             [a-c]    one of these; [!a-c]: none of them
{a,b}    one of these words                {07..12} one of these numbers, with as many digits
"""

from __future__ import annotations

import logging
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice
from os.path import commonprefix

from botocore.exceptions import ClientError

from strongroom.index.build import listed
from strongroom.index.kind import Folder, Kind, Listed, table_name
from strongroom.index.other_files import check_files
from strongroom.outage import error_code, status
from strongroom.reads import Origin

WILDCARD = re.compile(r"\*\*/|\*+|\?|\[!?[^\]/]+\]|\{\d+\.\.\d+\}|\{[^{}]*,[^{}]*\}")
LISTED_FROM = 8
"""With so many named files in a folder, one listing of it is cheaper than one for each file."""
FIRST_PAGE = 1000

_log = logging.getLogger(__name__)


class Pattern:
    def __init__(self, text: str) -> None:
        self.start = WILDCARD.split(text, maxsplit=1)[0]
        """What every matching key begins with."""
        self._choices: list[range | list[str]] = []
        """What each pair of braces allows."""
        literals = map(re.escape, WILDCARD.split(text))
        wildcards = [*map(self._expression, WILDCARD.findall(text)), ""]
        parts = chain.from_iterable(zip(literals, wildcards, strict=True))
        try:
            self._whole = re.compile("".join(parts), re.DOTALL)
        except re.error as error:
            raise ValueError(f"{text!r} is no pattern: {error.msg}") from None

    def matches(self, key: str) -> bool:
        found = self._whole.fullmatch(key)
        return found is not None and all(
            isinstance(allowed, list) or int(chosen) in allowed
            for chosen, allowed in zip(found.groups(), self._choices, strict=True)
        )

    def unused_choice(self, keys: Iterable[str]) -> int | str | None:
        """A word or number in braces that none of these matching keys has."""
        groups = [found.groups() for key in keys if (found := self._whole.fullmatch(key))]
        for at, allowed in enumerate(self._choices):
            used = {it[at] if isinstance(allowed, list) else int(it[at]) for it in groups}
            choices: Iterable[int | str] = allowed
            if (unused := next((it for it in choices if it not in used), None)) is not None:
                return unused
        return None

    def _expression(self, wildcard: str) -> str:
        inner = wildcard[1:-1]
        if wildcard[0] == "[":
            letters = re.escape(inner.removeprefix("!")).replace(r"\-", "-")
            return f"[^/{letters}]" if inner[0] == "!" else f"[{letters}]"
        if wildcard[0] == "{" and "," in inner:
            self._choices.append(inner.split(","))
            return f"({'|'.join(map(re.escape, inner.split(',')))})"
        if wildcard[0] == "{":
            first, last = inner.split("..")
            self._choices.append(range(int(first), int(last) + 1))
            return f"([0-9]{{{len(first)},{max(len(first), len(last))}}})"
        return {"**/": "(?:.*/)?", "*": "[^/]*", "?": "[^/]"}.get(wildcard, ".*")


def is_pattern(origin: Origin, prefix: str) -> bool:
    """A file or folder with such a name goes first."""
    if not WILDCARD.search(prefix):
        return False
    try:
        first = next(origin.client.keys(origin.bucket, prefix), None)
    except ClientError as error:
        if error_code(error) == "AccessDenied":
            return False
        raise
    return first is None


def select(
    kind: Kind, origin: Origin, wanted: Sequence[str]
) -> tuple[Folder, list[Listed], dict[str, Listed]]:
    """Their common folder, the shards in the order of their keys, and the files beside them."""
    keys = [each.removeprefix(origin.address("")) for each in wanted]
    if not keys:
        raise ValueError("the list of files is empty")
    common = commonprefix([Pattern(key).start if WILDCARD.search(key) else key for key in keys])
    folder = Folder(origin, common[: common.rfind("/") + 1])
    names = [key[len(folder.prefix) :] for key in keys]
    by_parent = defaultdict(list)
    for name in names:
        start = WILDCARD.split(name, maxsplit=1)[0]
        by_parent[start[: start.rfind("/") + 1]].append(name)
    found: dict[str, Listed] = {}
    chosen: dict[str, Listed] = {}
    for parent, own in by_parent.items():
        near = {each.name: each for each in _near(kind, folder, parent, own)}
        found |= near
        for name in own:
            chosen |= _matching(kind, folder, name, near)
        if any(name not in near for name in own):
            below = Folder(origin, folder.prefix + parent)
            inside = (each._replace(name=each.name[len(parent) :]) for each in near.values())
            kind.check_folder(below, {each.name: each for each in inside})
    return folder, [chosen[name] for name in sorted(chosen)], found


def files_of_shard(kind: Kind, folder: Folder, name: str) -> list[Listed]:
    """A shard, its table and its companion, as far as they exist."""
    origin, prefix = folder
    names = list(filter(None, [name, table_name(name), kind.companion(name)]))
    stem = name.rpartition(".")[0] or name
    starts = [stem, *(each for each in names if not each.startswith(stem))]
    near = (origin.client.listing(origin.bucket, prefix + each) for each in starts)
    try:
        return [each for each in listed(folder, chain.from_iterable(near)) if each.name in names]
    except ClientError as error:
        if error_code(error) != "AccessDenied":
            raise
    found = []
    for each in names:
        try:
            head = origin.client.call("head_object", Bucket=origin.bucket, Key=prefix + each)
            headers = head["ResponseMetadata"]["HTTPHeaders"]
            etag = headers.get("x-strongroom-first-etag", head["ETag"])
            found.append(Listed(each, etag.strip('"'), head["ContentLength"]))
        except ClientError as error:
            # S3 tells only those who may list that an object does not exist.
            if status(error) not in (403, 404):
                raise
    return found


def _near(kind: Kind, folder: Folder, parent: str, names: list[str]) -> Iterable[Listed]:
    """All that these names may mean, with their tables and companions."""
    origin, prefix = folder

    def below(start: str) -> Iterator[Listed]:
        return listed(folder, origin.client.listing(origin.bucket, prefix + start))

    one_by_one = (each for name in names for each in files_of_shard(kind, folder, name))
    has_patterns = any(map(WILDCARD.search, names))
    if not has_patterns and len(names) < LISTED_FROM:
        return one_by_one
    if prefix + parent:
        try:
            return list(below(parent))
        except ClientError as error:
            if has_patterns or error_code(error) != "AccessDenied":
                raise
            return one_by_one
    # The top of a bucket may have many other data sets.
    start = commonprefix([WILDCARD.split(name, maxsplit=1)[0] for name in names])
    return chain(islice(below(""), FIRST_PAGE), below(start), below("_" + start))


def _matching(kind: Kind, folder: Folder, name: str, near: dict[str, Listed]) -> dict[str, Listed]:
    if name in near:
        if not kind.is_shard(near[name]):
            raise ValueError(
                f"{folder.address(name)} is named, but only {kind.description} are read"
            )
        return {name: near[name]}
    if not WILDCARD.search(name):
        raise FileNotFoundError(f"{folder.address(name)} is named, and is no file")
    pattern = Pattern(name)
    matching = {key: each for key, each in near.items() if pattern.matches(key)}
    # Without an ending, a pattern means the files that the kind would take from a folder.
    has_ending = name.lower().endswith(kind.suffixes)
    shards = kind.shards(matching)
    if has_ending:
        shards = {key: each for key, each in matching.items() if kind.is_shard(each)}
    if not shards:
        raise FileNotFoundError(f"{folder.address(name)} matches no {kind.description}")
    if (unused := pattern.unused_choice(shards)) is not None:
        _log.warning("%s matches no file with %s", folder.address(name), unused)
    check_files(kind, folder, matching, shards)
    return shards
