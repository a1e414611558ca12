"""Which jobs cost more beside ten times the versions, buckets, users, policies and duplicates.

Two clusters run the same jobs in turns: a base, and one in which every dimension has grown. The
cost of a job is the cluster's processor time, without the client's. The lowest of several rounds
counts, because background work and a busy machine only add to it. Then the base grows one dimension
after the other, and repeats the jobs with a high ratio. That shows which dimension causes it.

A story is a function that runs some jobs. It takes the cluster, and a number for new names.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import sys
import tempfile
import textwrap
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import command_jobs
import iam_jobs
import inventory
import package_jobs
import s3_jobs
import transfer_jobs
from cluster import Cluster, Samples
from stock import DIMENSIONS, FACTOR, fill_base

Story = Callable[[Cluster, int], None]
Measured = dict[Story, dict[str, Samples]]

HIGHEST_RATIO = 2
CAUSE_ROUNDS = 2
LEAST_SECONDS = 20e-6
"""Less than any request costs. Some commands ask the cluster nothing."""
MODULES = (s3_jobs, iam_jobs, command_jobs, transfer_jobs, package_jobs)
STORIES: dict[str, Story] = {it.__name__: it for module in MODULES for it in module.STORIES}
TURNS = itertools.count()


@dataclass
class Row:
    name: str
    story: Story
    base: float
    grown: float
    each: bool
    steps: dict[str, float] = field(default_factory=dict)
    """The cost at the base after each dimension has grown there."""

    @property
    def ratio(self) -> float:
        rise = max(self.grown, LEAST_SECONDS) / max(self.base, LEAST_SECONDS)
        return rise / (FACTOR if self.each else 1)

    def causes(self) -> str:
        """The dimensions that add at least a quarter of the rise, the largest first."""
        # A cost that falls again was noise.
        falling = itertools.accumulate(reversed(self.steps.values()), min)
        costs = [self.base, *reversed(list(falling))]
        rises = {name: costs[at + 1] - costs[at] for at, name in enumerate(self.steps)}
        large = [name for name, rise in rises.items() if rise >= (self.grown - self.base) / 4]
        return ", ".join(sorted(large, key=lambda name: -rises[name]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--stories", nargs="+", choices=STORIES, default=list(STORIES))
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        desk = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="growth-")))
        base, grown = (
            stack.enter_context(contextlib.closing(Cluster(options.program.resolve(), desk, name)))
            for name in ("base", "grown")
        )
        prepare(base, grown)
        rows = compare(base, grown, [STORIES[name] for name in options.stories], options.rounds)
        find_causes(base, [row for row in rows if row.ratio > HIGHEST_RATIO])
    print_rows(rows)
    if len(options.stories) == len(STORIES):
        print_others({row.name.partition(":")[0] for row in rows})


def prepare(base: Cluster, grown: Cluster) -> None:
    base.peer, grown.peer = grown, base
    for cluster in (base, grown):
        say(f"filling the cluster {cluster.name}")
        cluster.wait_until_ready()
        fill_base(cluster)
    for cluster in (base, grown):
        transfer_jobs.introduce(cluster)
    for dimension in DIMENSIONS:
        say(f"adding {dimension.name}")
        dimension.grow(grown)


def compare(base: Cluster, grown: Cluster, stories: list[Story], rounds: int) -> list[Row]:
    few, many = measure(stories, [base, grown], rounds)
    return [
        Row(name, story, min(samples.seconds), min(many[story][name].seconds), samples.each)
        for story in stories
        for name, samples in few[story].items()
    ]


def find_causes(base: Cluster, rows: list[Row]) -> None:
    stories = list(dict.fromkeys(row.story for row in rows))
    for dimension in DIMENSIONS if rows else []:
        say(f"repeating {len(rows)} jobs with more {dimension.name}")
        dimension.grow(base)
        [found] = measure(stories, [base], CAUSE_ROUNDS)
        for row in rows:
            row.steps[dimension.name] = min(found[row.story][row.name].seconds)


def measure(stories: list[Story], clusters: list[Cluster], rounds: int) -> list[Measured]:
    """The rounds of a job are far apart, so that one burst of background work spoils only one."""
    found: list[Measured] = [{story: {} for story in stories} for _ in clusters]
    for turn in itertools.islice(TURNS, rounds):
        say(f"round {turn + 1}")
        for story in stories:
            for cluster, measured in zip(clusters, found, strict=True):
                cluster.samples = measured[story]
                story(cluster, turn)
                cluster.samples = None
    return found


def print_rows(rows: list[Row]) -> None:
    print(f"{'ratio':>6} {'base ms':>8} {'grown ms':>9}  {'job':<58} grows with")
    for row in sorted(rows, key=lambda row: -row.ratio):
        name = row.name + (" (for each item)" if row.each else "")
        costs = f"{row.ratio:6.1f} {row.base * 1000:8.2f} {row.grown * 1000:9.2f}"
        print(f"{costs}  {name:<58} {row.causes()}".rstrip())
    high = sum(row.ratio > HIGHEST_RATIO for row in rows)
    print(f"\n{high} of {len(rows)} jobs are above {HIGHEST_RATIO}.")


def print_others(measured: set[str]) -> None:
    """Fails if something has neither a job nor a reason."""
    explained: set[str] = set()
    for why, names in inventory.reasons().items():
        print(f"\nNot run. {why}:")
        print(textwrap.indent(textwrap.fill(", ".join(names), 100, break_on_hyphens=False), "  "))
        explained.update(names)
    known = inventory.everything()
    faults = {
        "add a job, or a reason in benches/growth/inventory.py": known - measured - explained,
        "the sources have no such name": (measured | explained) - known,
        "it has both a job and a reason": measured & explained,
    }
    lines = [f"{name}: {fault}" for fault, names in faults.items() for name in sorted(names)]
    if lines:
        sys.exit("\n".join(lines))


def say(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr)


if __name__ == "__main__":
    main()
