"""Draws two runs of `train.py` as SVG: the loss of each step, and when each step happened."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from statistics import fmean
from typing import NamedTuple
from xml.sax.saxutils import escape

WIDTH, LEFT, RIGHT, HEIGHT = 960, 64, 24, 200
"""Width of the picture, its margins, and the height of each diagram."""
LOSS_TOP, TIME_TOP, BOTTOM = 48, 352, 584
# Colours that colour-blind people can tell apart (Okabe and Ito).
UNDISTURBED, DISTURBED, EVENT = "#e69f00", "#0072b2", "#b22222"
INK, GRID = "#333333", "#dddddd"
STEPS_A_POINT = 4


@dataclass(frozen=True)
class Step:
    """A line of a log."""

    step: int
    epoch: int
    ranks: int
    loss: float
    samples: list[tuple[int, str]]
    """The number of the source, and the tokens in hexadecimal."""
    time: float
    """Unix time of its end."""
    waited: float


class Event(NamedTuple):
    time: float
    description: str

    @classmethod
    def parse(cls, line: str) -> Event:
        time, _, description = line.partition(" ")
        return cls(float(time), description)


@dataclass(frozen=True)
class Diagram:
    """Turns values into positions in the picture."""

    top: int
    most_x: float
    most_y: float

    def x(self, value: float) -> float:
        return LEFT + value / self.most_x * (WIDTH - LEFT - RIGHT)

    def y(self, value: float) -> float:
        return self.top + HEIGHT * (1 - value / self.most_y)

    def axes(self, unit: str) -> Iterator[str]:
        for value in ticks(self.most_y, 4):
            yield line(LEFT, self.y(value), WIDTH - RIGHT, self.y(value), GRID)
            yield text(LEFT - 8, self.y(value) + 4, f"{value:g}", anchor="end")
        for value in ticks(self.most_x, 10):
            yield text(self.x(value), self.top + HEIGHT + 18, f"{value:g}{unit}")

    def curve(self, points: Iterable[tuple[float, float]], colour: str, width: float) -> str:
        places = " ".join(f"{self.x(x):.1f},{self.y(y):.1f}" for x, y in points)
        return (
            f'<polyline points="{places}" fill="none" stroke="{colour}" stroke-width="{width}" '
            'stroke-linejoin="round"/>'
        )


def draw(undisturbed: list[Step], disturbed: list[Step], events: list[Event]) -> str:
    return "\n".join(
        [
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {BOTTOM}" '
            f'font-family="sans-serif" font-size="12" fill="{INK}">',
            f'<rect width="{WIDTH}" height="{BOTTOM}" fill="#ffffff"/>',
            *legend(),
            *losses(undisturbed, disturbed),
            *times(undisturbed, disturbed, events),
            "</svg>\n",
        ]
    )


def legend() -> Iterator[str]:
    for x, colour, width, name in (
        (WIDTH - 300, UNDISTURBED, 6, "undisturbed run"),
        (WIDTH - 150, DISTURBED, 1.5, "disturbed run"),
    ):
        yield line(x, 34, x + 24, 34, colour, width)
        yield text(x + 30, 38, name, anchor="start")


def losses(undisturbed: list[Step], disturbed: list[Step]) -> Iterator[str]:
    """Both curves lie on each other, so the first one is wide."""
    diagram = Diagram(LOSS_TOP, undisturbed[-1].step, math.ceil(undisturbed[0].loss))
    yield text(
        LEFT, LOSS_TOP - 12, f"loss, mean of {STEPS_A_POINT} steps", anchor="start", weight="bold"
    )
    yield from diagram.axes("")
    for run, colour, width in ((undisturbed, UNDISTURBED, 6), (disturbed, DISTURBED, 1.5)):
        # Of a repeated step, the last attempt counts.
        values = list({step.step: step.loss for step in run}.items())
        groups = [values[at : at + STEPS_A_POINT] for at in range(0, len(values), STEPS_A_POINT)]
        points = [(group[0][0], fmean(loss for _, loss in group)) for group in groups]
        yield diagram.curve(points, colour, width)


def times(undisturbed: list[Step], disturbed: list[Step], events: list[Event]) -> Iterator[str]:
    longest = max(run[-1].time - run[0].time for run in (undisturbed, disturbed))
    diagram = Diagram(TIME_TOP, longest, undisturbed[-1].step)
    yield text(LEFT, TIME_TOP - 48, "steps over time", anchor="start", weight="bold")
    yield from diagram.axes(" s")
    for number, event in enumerate(events):
        # Neighbours stand on different lines, so that they do not cover each other.
        x, y = diagram.x(event.time - disturbed[0].time), TIME_TOP - 26 + 14 * (number % 2)
        yield line(x, y + 4, x, TIME_TOP + HEIGHT, EVENT, dashes="4 3")
        yield text(x, y, event.description, fill=EVENT)
    for run, colour, width in ((undisturbed, UNDISTURBED, 6), (disturbed, DISTURBED, 1.5)):
        points = [(step.time - run[0].time, step.step) for step in run[::STEPS_A_POINT]]
        yield diagram.curve(points, colour, width)


def ticks(most: float, count: int) -> Iterator[float]:
    """About `count` round numbers from 0 to `most`."""
    power = 10.0 ** math.floor(math.log10(most / count))
    distance = next(power * digit for digit in (1, 2, 2.5, 5, 10) if power * digit >= most / count)
    yield from (number * distance for number in range(int(most / distance) + 1))


def line(
    x1: float, y1: float, x2: float, y2: float, colour: str, width: float = 1, dashes: str = ""
) -> str:
    dashed = f' stroke-dasharray="{dashes}"' if dashes else ""
    return (
        f'<line x1="{x1:.1f}" y1="{y1:.1f}" x2="{x2:.1f}" y2="{y2:.1f}" stroke="{colour}" '
        f'stroke-width="{width}"{dashed}/>'
    )


def text(
    x: float, y: float, words: str, anchor: str = "middle", fill: str = INK, weight: str = "normal"
) -> str:
    return (
        f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" fill="{fill}" '
        f'font-weight="{weight}">{escape(words)}</text>'
    )
