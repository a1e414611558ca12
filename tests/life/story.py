"""A story is the steps of a life, one in each line. Hypothesis draws them, and shortens them."""

import contextlib
import itertools
import random
import time
import traceback
from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import dataclass, field

import hypothesis
from hypothesis import HealthCheck, Phase, Verbosity
from hypothesis import strategies as st
from hypothesis.internal.conjecture import engine
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from .findings import Ended, Inconclusive
from .life import Life
from .model import BUCKETS
from .steps import ENDING, KINDS, STEPS, Refused, last_step
from .steps.histories import RECLAIM_DELAYS
from .steps.upkeep import collect_orphans

SHORTENING_SECONDS = 1800
# Site a stays at the feature level before while only these happen. So it has rows of both levels.
BEFORE_UPGRADE = {"objects", "shards", "versions", "locks", "datasets"}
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
    left_out: list[str] = field(default_factory=list)
    # For each finding, how many lines the story had.
    found_at: list[int] = field(default_factory=list)
    is_upgraded: bool = False
    is_over: bool = False
    doubt: str = ""
    error: str = ""

    def take(self, line: str) -> None:
        """A line that is not possible now is left out, so every part of a story is a story."""
        step = STEPS[line.split()[0]]
        if self.is_over:
            return
        if (arguments := (possible := step.lines(self.life)).get(line)) is None:
            others = "; ".join(sorted(possible)[:12]) or "none of this step"
            return self.left_out.append(f"`{line}` is not possible there. Possible: {others}")
        self.lines.append(line)
        self.life.transcript.append(line)
        self.life.moment += 1
        began = time.monotonic()
        with self.guarded():
            if step.kind not in BEFORE_UPGRADE and not self.is_upgraded:
                self.life.must("a", self.life.sites["a"].run("metadata raise"), "the upgrade")
                self.is_upgraded = True
                self.life.keeps_lineage = bool(self.life.sites["a"].option("dataset tag", "--from"))
            try:
                step.take(self.life, *arguments)
                self.taken.append(step.name)
            except Refused:
                self.refused.append(step.name)
            self.life.judge()
            for name in self.life.halls:
                collect_orphans(self.life, name)
        if (seconds := time.monotonic() - began) > 2:
            self.life.record(f"this step took {seconds:.0f} s")

    def end(self) -> None:
        """The faults stop, and all work ends."""
        for step in (STEPS[it.__name__] for it in ENDING):
            tried = set[str]()
            while line := next((it for it in step.lines(self.life) if it not in tried), None):
                tried.add(line)
                self.take(line)
        if not self.is_over:
            self.life.transcript.append("# the end")
            with self.guarded():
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
    by_number = [name for name, it in KINDS.items() if it.every and seed % it.every == 0]
    by_number += [part for name in by_number for part in KINDS[name].parts_of(seed)]

    class Sites(RuleBasedStateMachine):
        @initialize(
            kinds=st.lists(kind, min_size=4, max_size=6),
            is_random=st.booleans(),
        )
        def turn_on(self, kinds: list[str], is_random: bool) -> None:
            # Hypothesis begins with its simplest example, which is the same for every seed.
            hypothesis.assume(is_random)
            life.kinds = with_their_needs([*kinds, *by_number])
            life.transcript.append(f"kinds {' '.join(sorted(life.kinds))}")
            with telling.guarded():
                life.open("a")
            telling.take(f"set_reclaim_delay a {RECLAIM_DELAYS[seed % len(RECLAIM_DELAYS)]}")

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


def parse(text: str) -> list[str]:
    """The lines of a story or a transcript, without its comments."""
    lines = [" ".join(line.split()) for line in text.splitlines()]
    lines = [line for line in lines if line and not line.startswith("#")]
    if unknown := [line for line in lines if line.split()[0] not in ("kinds", *STEPS)]:
        raise ValueError(f"there is no step `{unknown[0].split()[0]}`; --list shows them")
    if not lines:
        raise ValueError("it has no steps")
    return lines


def repeat(telling: Telling, text: str) -> None:
    lines = parse(text)
    has_kinds = lines[0].startswith("kinds ")
    telling.life.kinds = with_their_needs(lines.pop(0).split()[1:] if has_kinds else ())
    telling.life.transcript.append(f"kinds {' '.join(sorted(telling.life.kinds))}")
    with telling.guarded():
        telling.life.open("a")
    for line in lines:
        telling.take(line)


def shorten(lines: list[str], fails: Callable[[list[str]], bool]) -> list[str]:
    """Leaves out the lines that the failure does not need.

    `fails` lives a story, which takes up to minutes. Whole kinds go first, so that later tries are
    quick. After `SHORTENING_SECONDS`, the shortest story so far is the result.
    """
    deadline = time.monotonic() + SHORTENING_SECONDS
    # The limit of Hypothesis is five minutes.
    engine.MAX_SHRINKING_SECONDS = SHORTENING_SECONDS
    for group_of in (
        lambda _, line: STEPS[line.split()[0]].kind,
        lambda _, line: BUCKETS[1] in line,
        lambda _, line: line.split()[0],
        lambda at, _: at,
    ):
        groups = [group_of(at, line) for at, line in enumerate(lines)]
        lines = _without_groups(lines, groups, lambda it: time.monotonic() < deadline and fails(it))
    return lines


def _without_groups(
    lines: list[str], groups: list[Hashable], fails: Callable[[list[str]], bool]
) -> list[str]:
    """Only parts of the shortest story so far are tried, each once, and with the last line."""
    optional = [it for it in dict.fromkeys(groups) if it != groups[-1]]
    shortest, tried = None, {frozenset(optional): True}

    def story_of(kept: frozenset[Hashable]) -> list[str]:
        return [line for line, it in zip(lines, groups, strict=True) if it in {*kept, groups[-1]}]

    def is_failing(kept: frozenset[Hashable]) -> bool:
        nonlocal shortest
        if kept not in tried and shortest is not None and kept < shortest:
            tried[kept] = fails(story_of(kept))
        if tried.get(kept) and (shortest is None or kept < shortest):
            shortest = kept
        return tried.get(kept, False)

    # Drawn at random, nearly every group stays. The simplest choice leaves it out.
    choices = st.tuples(*(st.integers(0, 1000) for _ in optional))
    parts = choices.map(lambda stays: frozenset(itertools.compress(optional, stays)))
    phases = [Phase.generate, Phase.shrink]
    settings = hypothesis.settings(SETTINGS, max_examples=10_000, phases=phases)
    hypothesis.find(parts, is_failing, settings=settings, random=random.Random(0))
    return story_of(shortest)
