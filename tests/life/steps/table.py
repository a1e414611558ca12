"""The table of all steps. The other files of this folder fill it."""

import inspect
import itertools
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from ..life import Life

Choices = Callable[[Life], Iterable[Any]]


class Refused(Exception):
    """The product has refused the step, as it may. The judge then checks that nothing changed."""


@dataclass(frozen=True)
class Step:
    name: str
    # The step is offered in lives that have this kind turned on.
    kind: str
    weight: int
    choices: Choices
    take: Callable[..., None]

    @property
    def usage(self) -> str:
        parameters = list(inspect.signature(self.take).parameters.values())[1:]
        names = (
            "SITE" if it.name == "name" else it.name.upper()
            for it in parameters
            if it.default is it.empty
        )
        return f"{' '.join([self.name, *names]):<50} kind {self.kind}"

    def lines(self, life: Life) -> dict[str, tuple[Any, ...]]:
        """The arguments that it can take now, by their line in a story."""
        choices = (it if isinstance(it, tuple) else (it,) for it in self.choices(life))
        return {" ".join([self.name, *map(str, it)]): it for it in choices}


STEPS: dict[str, Step] = {}


def step(kind: str, weight: int, choices: Choices) -> Callable[[Callable], Callable]:
    """Declares a step. `choices` looks only at the model, so that a seed repeats its life."""

    def declare(take: Callable) -> Callable:
        assert take.__name__ not in STEPS
        STEPS[take.__name__] = Step(take.__name__, kind, weight, choices, take)
        return take

    return declare


def each(*values: Iterable[Any]) -> Iterable[tuple[Any, ...]]:
    return itertools.product(*values)


def accepted(outcome: Any) -> Any:
    if not outcome.ok:
        raise Refused
    return outcome
