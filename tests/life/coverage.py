"""Which steps have met in the lives of a run."""

from collections import Counter
from collections.abc import Sequence

from .runs import Outcome
from .steps import STEPS


def pairs(outcomes: Sequence[Outcome]) -> set[tuple[str, str]]:
    """Steps that have taken effect one after the other in one life, at any distance."""
    lives = (outcome.taken for outcome in outcomes)
    return {(one, later) for it in lives for at, one in enumerate(it) for later in it[at + 1 :]}


def table(outcomes: Sequence[Outcome]) -> str:
    covered, names = pairs(outcomes), list(STEPS)
    taken = Counter(name for outcome in outcomes for name in outcome.taken)
    refused = Counter(name for outcome in outcomes for name in outcome.refused)
    heading = f"{'':>2} {'step':<22} {'taken':>5} {'refused':>7}  "
    lines = [
        f"pairs of steps: {len(covered)} of {len(names) ** 2}",
        "x: the step of the column has followed that of the row",
        " " * len(heading) + "".join(f"{at:<10}" for at in range(0, len(names), 10)).rstrip(),
        heading + "".join(str(at % 10) for at in range(len(names))),
    ]
    for at, name in enumerate(names):
        marks = "".join("x" if (name, later) in covered else "." for later in names)
        lines.append(f"{at:>2} {name:<22} {taken[name]:>5} {refused[name]:>7}  {marks}")
    return "\n".join(lines)
