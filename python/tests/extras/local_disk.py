"""What a program leaves on a local disk, where no erasure reaches it."""

from __future__ import annotations

import os
import re
from pathlib import Path

FOLDERS = ("HOME", "TMPDIR")
BELOW_HOME = re.compile(r"XDG_\w+_HOME|(HF|TORCH)_HOME|(HF|HUGGINGFACE|TRANSFORMERS)_\w*CACHE")
"""Without these variables, caches are below `HOME`."""


def confined(folder: Path) -> dict[str, str]:
    """The environment of a program whose home, caches and temporary files are in `folder`. Make
    that its working folder, too.
    """
    kept = {name: value for name, value in os.environ.items() if not BELOW_HOME.fullmatch(name)}
    return kept | dict.fromkeys(FOLDERS, str(folder))


def files_with(folder: Path, plaintext: bytes = b".") -> list[Path]:
    """The files in which a pattern occurs. By default, all that are not empty."""
    pattern = re.compile(plaintext, re.DOTALL)
    files = filter(Path.is_file, folder.rglob("*"))
    return sorted(file for file in files if pattern.search(file.read_bytes()))
