"""Each file of a source is read, or is known to have no samples, or is named to the user."""

from __future__ import annotations

import logging
import re
from itertools import islice

from strongroom.earlier import INDEX
from strongroom.index.kind import SUFFIX, Folder, Kind, Listed, is_hidden

COMPRESSED = re.compile(r"\.(gz|gzip|bz2?|xz|zstd?|lz[4o]?|lzma|br|sz|z|zip)\Z", re.IGNORECASE)
COMPRESSED_TAR = re.compile(r"\.t(ar|gz|az|bz2?|b2|xz|zst|lz|z2?)\Z", re.IGNORECASE)
NOTES = re.compile(
    r"(readme|licen[cs]e|copying|notice|citation|changelog)(\.(txt|rst|cff))?|.*\.(md|crc|md5|sha\d*)"
    r"|(md5|sha\d+|b3)sums(\.txt)?|_success|_(started|committed)_\d+|_(common_)?metadata"
    r"|thumbs\.db|desktop\.ini",
    re.IGNORECASE,
)
"""What people and programs put beside data of any kind."""
MOST_NAMED = 20

_log = logging.getLogger(__name__)


def check_files(
    kind: Kind, folder: Folder, found: dict[str, Listed], shards: dict[str, Listed]
) -> None:
    """Refuses the compressed files of this kind, and names the files of other formats."""
    refuse_compressed(kind, folder, found)
    known = {*shards, *map(kind.companion, shards), INDEX}
    others = [
        each
        for name, each in found.items()
        if each.size and not (name in known or _plain(name) in known or _is_note(kind, name))
    ]
    if shards and others:
        others.sort(key=lambda each: -each.size)
        names = ", ".join(folder.address(each.name) for each in others[:MOST_NAMED])
        text = "only %s are read. Left out: %d other files, such as %s"
        _log.warning(text, kind.description, len(others), names)


def passed_over(kind: Kind, folder: Folder, found: dict[str, Listed]) -> str:
    """A refusal, if a file that may have further samples would be left out."""
    name = kind.passed_over(found)
    return name and (
        f"{folder.address(name)} may have samples, and would be left out because the files beside "
        "it have another ending. Name the files by a pattern with their endings, or move it"
    )


def refuse_compressed(kind: Kind, folder: Folder, found: dict[str, Listed]) -> None:
    """Their samples would be missing, unless each has its decompressed form beside it."""
    shards = dict(islice(kind.shards(found).items(), 1))
    for name, each in found.items():
        plain = _plain(name)
        is_compressed = plain.lower() != name.lower()
        is_lost = is_compressed and plain not in found and not kind.is_shard(each)
        if is_lost and plain in kind.shards(shards | {plain: each._replace(name=plain)}):
            raise ValueError(
                f"{folder.address(name)} is compressed, so no sample can be read by itself. "
                f"Upload it decompressed as {folder.address(plain)}, or move it elsewhere"
            )


def is_data(name: str) -> bool:
    """Of a file that is a sample as a whole. Such a file may be a text in Markdown."""
    return not (is_hidden(name) or NOTES.fullmatch(name.rpartition("/")[2].removesuffix(".md")))


def _is_note(kind: Kind, name: str) -> bool:
    is_general = NOTES.fullmatch(name.rpartition("/")[2]) or name.endswith(SUFFIX)
    return bool(is_general) or is_hidden(name) or kind.is_known(name)


def _plain(name: str) -> str:
    return COMPRESSED_TAR.sub(".tar", COMPRESSED.sub("", name))
