"""Files that a program names: by a list of keys, by patterns, or by both.

Each file is read once. An entry that matches nothing is an error. The exact name of a file or
folder is never a pattern. Each process lists the folder of a pattern, uses its index, and scans
only the files that the index lacks.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice
from os.path import commonprefix
from typing import NamedTuple

from botocore.exceptions import ClientError

from strongroom.index.build import listed
from strongroom.index.kind import SUFFIX, Folder, Kind, Listed, is_hidden, table_name
from strongroom.index.other_files import check_files, passed_over
from strongroom.index.patterns import WILDCARD, Rules, Word, start_of
from strongroom.index.survey import Survey, names_held_out
from strongroom.outage import error_code, status
from strongroom.reads import Origin

LISTED_FROM = 8
"""With so many named files in a folder, one listing of it is cheaper than one for each file."""
FIRST_PAGE = 1000


class Selection(NamedTuple):
    folder: Folder
    """The common one."""
    shards: list[Listed]
    """In the order of their keys."""
    found: dict[str, Listed]
    """With the files beside them."""
    refusal: str
    """Why a new run must not read them, if there is a reason."""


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


def select(kind: Kind, origin: Origin, wanted: Sequence[str], rules: Rules) -> Selection:
    keys = [each.removeprefix(origin.address("")) for each in wanted]
    if not keys:
        raise ValueError("the list of files is empty")
    common = commonprefix([rules.start_of(key) for key in keys])
    folder = Folder(origin, common[: common.rfind("/") + 1])
    names = [key[len(folder.prefix) :] for key in keys]
    by_parent = defaultdict(list)
    for name in names:
        start = start_of(name)
        by_parent[start[: start.rfind("/") + 1]].append(name)
    found: dict[str, Listed] = {}
    chosen: dict[str, Listed] = {}
    refusals: list[str] = []
    for parent, own in by_parent.items():
        near = {each.name: each for each in _near(kind, folder, parent, own)}
        found |= near
        for name in own:
            chosen |= _matching(kind, folder, name, near, refusals, rules)
        if any(name not in near for name in own):
            below = Folder(origin, folder.prefix + parent)
            inside = (each._replace(name=each.name[len(parent) :]) for each in near.values())
            kind.check_folder(below, {each.name: each for each in inside})
    return Selection(
        folder, [chosen[it] for it in sorted(chosen)], found, min(refusals, default="")
    )


def files_of_shard(kind: Kind, folder: Folder, name: str) -> list[Listed]:
    """A shard, its table and its companion, as far as they exist."""
    origin, prefix = folder
    names = list(filter(None, [name, table_name(name), kind.companion(name)]))
    stem = name.rpartition(".")[0] or name
    starts = [stem, *(each for each in names if not each.startswith(stem))]
    near = (origin.listing(prefix + each) for each in starts)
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
            # S3 tells only those who may list that an object does not exist. The shard should.
            if status(error) != 404 and (status(error) != 403 or each == name):
                raise
    return found


def _near(kind: Kind, folder: Folder, parent: str, names: list[str]) -> Iterable[Listed]:
    """All that these names may mean, with their tables and companions."""
    origin, prefix = folder

    def below(start: str) -> Iterator[Listed]:
        return listed(folder, origin.listing(prefix + start))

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
    start = commonprefix([start_of(name) for name in names])
    return chain(islice(below(""), FIRST_PAGE), below(start), below("_" + start))


def _matching(
    kind: Kind, folder: Folder, name: str, near: dict[str, Listed], refusals: list[str], by: Rules
) -> dict[str, Listed]:
    if name in near:
        if not kind.has_suffix(name):
            raise ValueError(
                f"{folder.address(name)} is named, but only {kind.description} are read"
            )
        return {name: near[name]}
    if not WILDCARD.search(name):
        raise FileNotFoundError(f"{folder.address(name)} is named, and is no file")
    keys = (key for key in near if not key.endswith(SUFFIX))
    words = dict(by.matching(name, keys, folder.address(name), refusals))
    found = {key: near[key] for key in words}
    # Without an ending, a pattern means the files that the kind would take from a folder.
    shards = kind.shards(found)
    if kind.has_suffix(name):
        shards = {key: each for key, each in found.items() if kind.is_shard(each)}
    for key, each in found.items():
        if any(_asks_for(kind, word, each) for word in words[key]):
            shards[key] = each
    if not shards:
        raise FileNotFoundError(f"{folder.address(name)} matches no {kind.description}")
    check_files(kind, folder, found, shards)
    survey = Survey(kind, (it for it in shards if not any(is_hidden(w.text) for w in words[it])))
    expressions = {word.expression for each in words.values() for word in each}
    wanted = (it for it in survey.absent() if any(each.fullmatch(it) for each in expressions))
    reasons = [survey.refusal(folder, allows_splits=names_held_out(name), absent=next(wanted, ""))]
    if kind.passed_over(found) not in shards:
        reasons.append(passed_over(kind, folder, found))
    refusals += filter(None, reasons)
    return shards


def _asks_for(kind: Kind, word: Word, file: Listed) -> bool:
    """What a pattern spells out is no reason to leave a file out."""
    if word.is_literal:
        return kind.has_suffix(file.name)
    if is_hidden(word.text):
        return kind.is_shard(file._replace(name=file.name.rpartition("/")[2].lstrip(".")))
    return kind.has_suffix(word.text) and kind.is_shard(file)
