"""The lines in the bytes of a file. This module does no I/O."""

from __future__ import annotations

import codecs
import json
from collections.abc import Iterable, Iterator
from itertools import chain

MOST_LINE_BYTES = 256 << 20
LINE_ENDS = b"\r\n"
CONVERT = "Write one sample a line, or move the file elsewhere if it has no samples"


def lines_in(pieces: Iterable[bytes]) -> Iterator[tuple[int, bytes]]:
    """Offset and bytes of each line that is not blank, without the space around it.

    LF, CRLF and CR end a line, as in Python's text files.
    """
    offset, begun = 0, bytearray()
    for piece in chain(pieces, [b"\n"]):
        for line in piece.splitlines(keepends=True):
            if begun or line[-1] not in LINE_ENDS or len(line) > MOST_LINE_BYTES:
                begun += line
                if len(begun) > MOST_LINE_BYTES + len(LINE_ENDS):
                    raise ValueError(
                        f"the line at byte {offset} has more than {MOST_LINE_BYTES} bytes. If the "
                        "file is one JSON array, write one sample a line"
                    )
                if line[-1] not in LINE_ENDS:
                    continue
                line, begun = bytes(begun), bytearray()
            offset += len(line)
            # Joined files have a byte order mark in the middle.
            if line := line.removeprefix(codecs.BOM_UTF8).lstrip():
                begin, line = offset - len(line), line.rstrip()
                yield begin, line


def refuse_document(first: bytes, *, is_only_line: bool) -> None:
    """Raises a `ValueError` if the first line of a file shows that the file is one document."""
    if is_only_line and first.startswith(b"["):
        raise ValueError(f"it is one JSON array, not JSON lines. {CONVERT}")
    if is_only_line or not first.startswith((b"[", b"{")):
        return
    try:
        json.loads(first.decode())
    except json.JSONDecodeError as error:
        # An error before the end is that of a damaged sample, which `on_error` may tolerate.
        if error.pos == len(error.doc):
            what = "array" if first.startswith(b"[") else "document"
            raise ValueError(
                f"it is one JSON {what} over several lines, not JSON lines. {CONVERT}"
            ) from None
    except (ValueError, RecursionError):
        return
