"""Which files of a folder have lines, as far as names and sizes tell. This module does no I/O.

`.json` is also the name of all that tools write about a folder. So such a file is read only where
nothing speaks against it. A file that looks like further data is not left out on a guess.
"""

from __future__ import annotations

import re

from strongroom.index.kind import Listed

COMPRESSIONS = (".gz", ".gzip", ".zst", ".zstd")
SUFFIXES = tuple(
    plain + compression
    for plain in (".jsonl", ".ndjson", ".json")
    for compression in ("", *COMPRESSIONS)
)
KNOWN_DESCRIPTION = re.compile(r"(dataset_(infos?|dict)|state|config|index|manifest|_.*)\.json")
LIKELY_DESCRIPTION = re.compile(
    r"(.*[._-])?(manifests?|meta|metadata|info|config|index|schema|stats|statistics|summary)\.json"
    r"|(manifest[._-].*|croissant|datapackage|tokenizer|vocab|(added|special)_tokens(_map)?)\.json"
)
MOST_NOTE_BYTES = 64 << 10


def is_compressed(name: str) -> bool:
    return name.lower().endswith(COMPRESSIONS)


def is_json(name: str) -> bool:
    """Whether the name leaves open that the file is one document."""
    return _decompressed(name).lower().endswith(".json")


def is_numbered(name: str) -> bool:
    return any(map(str.isdigit, _file(name)))


def is_known_description(name: str) -> bool:
    return bool(KNOWN_DESCRIPTION.fullmatch(_file(name)))


def is_description(name: str) -> bool:
    file = _file(_decompressed(name))
    return is_known_description(file) or bool(LIKELY_DESCRIPTION.fullmatch(file))


def chosen(candidates: dict[str, Listed]) -> dict[str, Listed]:
    """Those of the files that may have lines which are read."""
    names = [name for name in candidates if not is_json(name)] or _without_notes(candidates)
    forms: dict[str, str] = {}
    for name in sorted(names):
        # The decompressed form sorts first.
        forms.setdefault(_decompressed(name), name)
    read = set(forms.values())
    return {name: each for name, each in candidates.items() if name in read}


def passed_over(candidates: dict[str, Listed]) -> str:
    """A file that is not chosen, and is neither a note nor another form of a chosen file."""
    read = {_stem(name) for name in chosen(candidates)}
    for name, each in candidates.items():
        is_note = not (is_numbered(name) or is_compressed(name) or each.size > MOST_NOTE_BYTES)
        if each.size and not is_note and _stem(name) not in read:
            return name
    return ""


def _without_notes(files: dict[str, Listed]) -> list[str]:
    """Beside numbered or compressed parts, a small file that is neither is a note about them."""
    parts = {_decompressed(name) for name in files if is_numbered(name) or is_compressed(name)}
    return [
        name
        for name, each in files.items()
        if not parts or _decompressed(name) in parts or each.size > MOST_NOTE_BYTES
    ]


def _decompressed(name: str) -> str:
    return name.rpartition(".")[0] if is_compressed(name) else name


def _stem(name: str) -> str:
    return _decompressed(name).rpartition(".")[0]


def _file(name: str) -> str:
    return name.rpartition("/")[2].lower()
