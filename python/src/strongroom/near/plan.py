"""Divides items among the gateways that are near their bytes. No I/O."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Container, Iterable, Iterator, Sequence
from typing import NamedTuple

from strongroom.batch import Item, request_line
from strongroom.near.hints import WINDOW, Span, Window

ROUND_BYTES = 64 << 20
"""Items are read together until they have so many bytes. Memory holds them all."""
SMALLEST_SHARE = 64 << 10
"""Fewer bytes are not worth a request of their own. An item of unknown size counts as so many."""
MOST_RANGES = 256
"""In one line of a batch."""


class Cut(NamedTuple):
    """An item, and who is near its bytes."""

    item: Item
    spans: list[Span]
    """They cover it. If there is only one, it may have any length."""
    pin: str = ""
    """Of the content that the spans are about."""
    ends_object: bool = False

    @property
    def size(self) -> int:
        return self.spans[-1].end - self.spans[0].first


class Entry(NamedTuple):
    """What one line of a request asks for."""

    number: int
    """Of its item."""
    line: str
    pieces: list[slice]
    """Where its bytes go in the item. Empty if it is the whole item."""


def bytes_of(item: Item, size: int) -> range:
    """Those that an object of this size has of an item."""
    first, length = item.range or (0, size)
    return range(first, min(first + length, size))


def cut(item: Item, windows: Sequence[Window], usable: Container[str]) -> Cut:
    """`windows` are those of the item's bytes, or none."""
    wanted = bytes_of(item, windows[0].size if windows else 0)
    if not wanted or any(each.pin != windows[0].pin for each in windows):
        return Cut(item, [Span(None, 0, item.range[1] if item.range else SMALLEST_SHARE)])
    spans, first = [], wanted.start
    for window in windows:
        end = min(first - first % WINDOW + WINDOW, wanted.stop)
        spans += window.spans(first, end, usable)
        first = end
    assert first == wanted.stop, "there is a window for each byte"
    is_shortened = item.range is None or len(wanted) < item.range[1]
    return Cut(item, spans, windows[0].pin, is_shortened)


def rounds(cuts: Iterable[Cut]) -> Iterator[list[Cut]]:
    taken: list[Cut] = []
    size = 0
    for each in cuts:
        if taken and size + each.size > ROUND_BYTES:
            yield taken
            taken, size = [], 0
        taken.append(each)
        size += each.size
    if taken:
        yield taken


def shares(cuts: Sequence[Cut]) -> dict[str | None, list[Entry]]:
    """What each gateway is asked for, in the order of the items."""
    sizes: Counter[str | None] = Counter()
    for each in cuts:
        for gateway, first, end in each.spans:
            sizes[gateway] += end - first
    [(largest, _)] = sizes.most_common(1)
    asked = {each: each if size >= SMALLEST_SHARE else largest for each, size in sizes.items()}
    found: dict[str | None, list[Entry]] = {}
    for number, each in enumerate(cuts):
        by_gateway: dict[str | None, list[list[Span]]] = {}
        for span in each.spans:
            _add(by_gateway.setdefault(asked[span.gateway], []), span)
        for gateway, lines in by_gateway.items():
            share = found.setdefault(gateway, [])
            if len(by_gateway) == 1:
                share.append(Entry(number, request_line(each.item), []))
            else:
                share += (_entry(number, each, spans) for spans in lines)
    return found


def _add(lines: list[list[Span]], span: Span) -> None:
    """A line stays in one window, so that it needs one lookup."""
    last = lines[-1] if lines else []
    if not last or len(last) == MOST_RANGES or last[0].first // WINDOW != span.first // WINDOW:
        lines.append([span])
    elif last[-1].end == span.first:
        last[-1] = last[-1]._replace(end=span.end)
    else:
        last.append(span)


def _entry(number: int, of: Cut, spans: list[Span]) -> Entry:
    # One more byte is asked for at the end of the object. So a wrong size cannot cut an item short.
    more = {of.spans[-1].end: of.ends_object}
    ranges = ",".join(f"[{first},{end - first + more.get(end, 0)}]" for _, first, end in spans)
    line = request_line(of.item._replace(range=None)).removesuffix("}")
    line += f',"ranges":[{ranges}],"pin":{json.dumps(of.pin)}}}'
    begins = of.spans[0].first
    return Entry(number, line, [slice(first - begins, end - begins) for _, first, end in spans])
