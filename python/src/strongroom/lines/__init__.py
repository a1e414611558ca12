"""Samples that are JSON lines, in plain or compressed files.

names        which files of a folder have lines
text         the lines in the bytes of a file
compression  gzip and zstd
kind         what the index knows of a file
lanes        the order of a source that has compressed files
open_files   the compressed files that a process is reading
source       `Lines`
"""

from strongroom.lines.kind import LineKind
from strongroom.lines.source import Lines

__all__ = ["LineKind", "Lines"]
