"""A story is the steps of a life, one in each line. Hypothesis draws them, and shortens them."""

import contextlib
import random
import time
import traceback
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field

import hypothesis
from hypothesis import HealthCheck, Phase, Verbosity
from hypothesis import strategies as st
from hypothesis.internal.conjecture import engine
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from .findings import Ended, Inconclusive
from .life import Life
from .steps import ENDING, KINDS, STEPS, Refused, last_step

SHORTENING_SECONDS = 1800
SETTINGS = hypothesis.settings(
    deadline=None,
    database=None,
    derandomize=False,
    suppress_health_check=list(HealthCheck),
    verbosity=Verbosity.quiet,
)


@dataclass
class Telling:
    """Takes the lines of a story, and has each judged."""

    life: Life
    lines: list[str] = field(default_factory=list)
    # The names of the steps that took effect, and of those that were refused.
    taken: list[str] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)
    # For each finding, how many lines the story had.
    found_at: list[int] = field(default_factory=list)
    is_over: bool = False
    doubt: str = ""
    error: str = ""

    def take(self, line: str) -> None:
        """A line that is not possible now is left out, so every part of a story is a story."""
        step = STEPS[line.split()[0]]
        if self.is_over or (arguments := step.lines(self.life).get(line)) is None:
            return
        self.lines.append(line)
        self.life.transcript.append(line)
        self.life.moment += 1
        began = time.monotonic()
        with self.guarded():
            try:
                step.take(self.life, *arguments)
                self.taken.append(step.name)
            except Refused:
                self.refused.append(step.name)
            self.life.judge()
        if (seconds := time.monotonic() - began) > 2:
            self.life.record(f"this step took {seconds:.0f} s")

    def end(self) -> None:
        """The faults stop, and all work ends."""
        for step in (STEPS[it.__name__] for it in ENDING):
            for line in step.lines(self.life):
                self.take(line)
        if not self.is_over:
            self.life.transcript.append("# the end")
            with self.guarded(), contextlib.suppress(Refused):
                last_step(self.life)
                self.life.judge()

    @contextlib.contextmanager
    def guarded(self) -> Iterator[None]:
        try:
            yield
        except Ended:
            self.is_over = True
        except Inconclusive as doubt:
            self.is_over, self.doubt = True, str(doubt)
        except Exception:
            # Hypothesis would live the life again.
            self.is_over, self.error = True, traceback.format_exc()
        finally:
            self.found_at += [len(self.lines)] * (len(self.life.findings) - len(self.found_at))


def with_their_needs(kinds: Iterable[str]) -> frozenset[str]:
    needs = (need for it in kinds if it in KINDS for need in KINDS[it].needs)
    return frozenset({"objects", *kinds, *needs})


def draw(telling: Telling, seed: int, steps: int) -> None:
    """Lives the one life of this seed."""
    life = telling.life
    kind = st.sampled_from([name for name, it in KINDS.items() for _ in range(it.weight)])

    class Sites(RuleBasedStateMachine):
        @initialize(
            kinds=st.lists(kind, min_size=4, max_size=6),
            is_random=st.booleans(),
        )
        def turn_on(self, kinds: list[str], is_random: bool) -> None:
            # Hypothesis begins with its simplest example, which is the same for every seed.
            hypothesis.assume(is_random)
            life.kinds = with_their_needs(kinds)
            life.transcript.append(f"kinds {' '.join(sorted(life.kinds))}")
            with telling.guarded():
                life.open("a")

        @rule(data=st.data())
        def take_a_step(self, data: st.DataObject) -> None:
            if telling.is_over:
                return
            # The other kinds have something to act on only once there are objects.
            is_empty = not any(bucket.past for bucket in life.halls["a"].all_buckets.values())
            kinds = life.kinds & {"objects", "shards", "import", "undo"} if is_empty else life.kinds
            offered = {it: it.lines(life) for it in STEPS.values() if it.kind in kinds}
            weighted = [it for it, lines in offered.items() if lines for _ in range(it.weight)]
            step = data.draw(st.sampled_from(weighted))
            telling.take(data.draw(st.sampled_from(sorted(offered[step]))))

    settings = hypothesis.settings(
        SETTINGS, max_examples=1, stateful_step_count=steps, phases=[Phase.generate]
    )
    run_state_machine_as_test(hypothesis.seed(seed)(Sites), settings=settings)


def repeat(telling: Telling, text: str) -> None:
    """Lives a story, or a transcript: what is indented or begins with # is left out."""
    lines = [line for line in text.splitlines() if line[:1] not in ("", " ", "#")]
    has_kinds = bool(lines) and lines[0].startswith("kinds ")
    telling.life.kinds = with_their_needs(lines.pop(0).split()[1:] if has_kinds else ())
    telling.life.transcript.append(f"kinds {' '.join(sorted(telling.life.kinds))}")
    if unknown := [line for line in lines if line.split()[0] not in STEPS]:
        raise ValueError(f"there is no step `{unknown[0]}`")
    with telling.guarded():
        telling.life.open("a")
    for line in lines:
        telling.take(line.strip())


def shorten(lines: list[str], fails: Callable[[list[str]], bool]) -> list[str]:
    """Leaves out the lines that the failure does not need.

    `fails` lives a story, which takes many seconds. So only parts of the shortest story so far are
    tried, and each of them once.
    """
    whole = tuple(range(len(lines)))
    shortest, tried = (), {whole: True}

    def is_failing(kept: tuple[int, ...]) -> bool:
        nonlocal shortest
        if kept and kept not in tried and set(kept) < set(shortest):
            tried[kept] = fails([lines[at] for at in kept])
        if tried.get(kept) and (not shortest or len(kept) < len(shortest)):
            shortest = kept
        return tried.get(kept, False)

    def parts(first: int, end: int) -> st.SearchStrategy[tuple[int, ...]]:
        """In halves, because Hypothesis tries to leave out each strategy as a whole."""
        if end - first == 1:
            # Drawn at random, nearly every line stays. The simplest choice leaves it out.
            return st.integers(0, 1000).map(lambda stays: (first,) * bool(stays))
        middle = (first + end) // 2
        return st.tuples(parts(first, middle), parts(middle, end)).map(lambda two: two[0] + two[1])

    engine.MAX_SHRINKING_SECONDS = SHORTENING_SECONDS
    settings = hypothesis.settings(
        SETTINGS, max_examples=10_000, phases=[Phase.generate, Phase.shrink]
    )
    hypothesis.find(parts(0, len(lines)), is_failing, settings=settings, random=random.Random(0))
    return [lines[at] for at in shortest]
