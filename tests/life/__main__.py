"""`cargo xtask life`: two sites of real processes live through random steps, and are judged.

tests/README.md#life explains it. The parts, from the top:

    runs, worker   start each life in namespaces of its own
    story          draws the steps of a seed, repeats them, and shortens them
    steps/         what users do, and the claims that they check
    life, judge    the two sites with their model; reads everything after each step
    sessions       tries the sessions and tokens of a directory's people after each step
    lineage        holds ancestors, descendants and derived versions against the model's graph
    mounts         reads through the mount of a data set version after each step
    model, people  what each name should show; whom the directory signs in
    provider       signs the people's tokens
    ground, site   the processes, and the commands and S3 clients that reach them
"""

import argparse
import codecs
import itertools
import os
import random
import shutil
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import coverage, story
from .findings import expected_failures, mended_stories, suite_stories
from .runs import Found, Outcome, Runs
from .steps import STEPS

# Hypothesis ends an example that has many more.
MOST_STEPS = 500
Job = Callable[[], Outcome]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="cargo xtask life", usage="%(prog)s [OPTIONS]")
    add = parser.add_argument
    add("--program", type=Path, metavar="FILE", help="to try [default: this build]")
    add("--folder", type=Path, help="for transcripts; it is emptied [default: target/life]")
    what = parser.add_mutually_exclusive_group().add_argument
    what("--seeds", type=int, nargs="+", metavar="N", help="these seeds [default: new ones]")
    what("--story", type=Path, metavar="FILE", help="repeat a story or a transcript")
    what("--expected", nargs="*", metavar="NAME", help="tell the stories of known faults, or some")
    what("--stories", nargs="*", metavar="NAME", help="tell all stories, or some")
    what("--list", action="store_true", help="list the steps with their arguments")
    add("--with-stories", action="store_true", help="tell the stories after the seeds")
    add("--minutes", type=float, default=10, help="begin new seeds for this long [default: 10]")
    add("--first-seed", type=int, metavar="N", help="the first of the new seeds [default: any]")
    add(
        "--steps",
        type=up_to(MOST_STEPS),
        default=80,
        metavar="N",
        help="of each life [default: 80]",
    )
    add("--jobs", type=up_to(256), default=6, metavar="N", help="lives at a time [default: 6]")
    add("--no-shorten", action="store_true", help="print a failing story as it is")
    return parser.parse_args()


def up_to(most: int) -> Callable[[str], int]:
    def number(text: str) -> int:
        if not 1 <= int(text) <= most:
            raise argparse.ArgumentTypeError(f"it is a number from 1 to {most}")
        return int(text)

    return number


def main() -> int:
    options, began = arguments(), time.monotonic()
    if options.list:
        print("\n".join(step.usage for step in STEPS.values()))
        return 0
    known = [*(it.name for it in expected_failures()), *mended_stories()]
    known = known if options.stories is None else list(suite_stories())
    if unknown := set(options.expected or options.stories or ()) - set(known):
        sys.exit(f"there is no story {', '.join(sorted(unknown))}. There are {', '.join(known)}")
    lines = read_story(options.story) if options.story else None
    if not os.access(options.program, os.X_OK):
        sys.exit(f"{options.program} is no program")
    folder = emptied(options.folder.absolute())
    runs = Runs(options.program.resolve(strict=True), folder)
    if lines is not None:
        outcomes = live(iter([lambda: whole_story(runs, lines)]), 1)
    elif options.expected is not None:
        outcomes = live(expected_stories(runs, options.expected), options.jobs)
    elif options.stories is not None:
        outcomes = live(fixed_stories(runs, options.stories), options.jobs)
    else:
        stories = fixed_stories(runs, []) if options.with_stories else ()
        outcomes = live(itertools.chain(seeds(runs, options), stories), options.jobs)
        print(coverage.table(outcomes))
    print_expected(outcomes)
    failed = [it for it in outcomes if it.has_failed]
    for outcome in failed:
        print_failure(runs, outcome, shortens=not options.no_shorten and outcome is failed[0])
    # A life that the model could not follow has judged only its beginning.
    doubtful = sum(bool(it.doubt) for it in outcomes)
    print(f"\nlives that the model could not follow to their end: {doubtful}")
    seconds = time.monotonic() - began
    print(f"{len(outcomes) - len(failed)} passed, {len(failed)} failed in {seconds:.0f}s")
    return 1 if failed or 2 * doubtful > len(outcomes) else 0


def read_story(file: Path) -> list[str]:
    try:
        data = file.read_bytes()
        is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        return story.parse(data.decode("utf-16" if is_wide else "utf-8-sig"))
    except OSError as error:
        sys.exit(f"{file}: {error.strerror}")
    except ValueError as error:
        sys.exit(f"{file}: {error}")


def emptied(folder: Path) -> Path:
    if folder.exists() and any(folder.iterdir()) and not (folder / "ground").exists():
        sys.exit(f"{folder} has other files; name an empty folder")
    shutil.rmtree(folder, ignore_errors=True)
    (folder / "ground").mkdir(parents=True)
    return folder


def seeds(runs: Runs, options: argparse.Namespace) -> Iterator[Job]:
    deadline = time.monotonic() + 60 * options.minutes
    first = random.randrange(10**9) if options.first_seed is None else options.first_seed
    new = itertools.takewhile(lambda _: time.monotonic() < deadline, itertools.count(first))
    return map(lambda seed: lambda: runs.seed(seed, options.steps), options.seeds or new)


def expected_stories(runs: Runs, names: list[str]) -> Iterator[Job]:
    """An expected failure that no longer occurs fails the run, so that the list gets shorter."""
    mended = mended_stories()
    listed = mended | {it.name: it.story for it in expected_failures()}

    def repeat(name: str) -> Outcome:
        outcome = runs.story(name, listed[name], to_the_end=False)
        is_gone = not outcome.has_failed and all(it.known != name for it in outcome.findings)
        if is_gone and name not in mended:
            outcome.error = f"it no longer fails. If it is mended, move {name} to mended.toml"
        return outcome

    return map(lambda name: lambda: repeat(name), names or listed)


def fixed_stories(runs: Runs, names: list[str]) -> Iterator[Job]:
    """Each line must take effect, or the story shows nothing."""
    listed = suite_stories()

    def tell(name: str) -> Outcome:
        outcome = runs.story(name, listed[name], to_the_end=False)
        if not outcome.has_failed:
            refused = [f"`{it}` is refused" for it in outcome.refused]
            outcome.error = "\n".join([*outcome.left_out, *refused])
        return outcome

    return map(lambda name: lambda: tell(name), names or listed)


def live(jobs: Iterator[Job], at_once: int) -> list[Outcome]:
    """Lives mostly wait for servers, so several run at a time."""
    outcomes = []

    def work() -> None:
        for job in jobs:
            outcomes.append(outcome := job())
            end = "FAILED" if outcome.has_failed else outcome.doubt or "ok"
            steps = f"{len(outcome.lines)} steps in {outcome.seconds:.0f} s"
            print(f"{outcome.name}: {end}; {steps}; {' '.join(outcome.kinds)}", flush=True)

    with ThreadPoolExecutor(at_once) as pool:
        for worker in [pool.submit(work) for _ in range(at_once)]:
            worker.result()
    return outcomes


def whole_story(runs: Runs, lines: list[str]) -> Outcome:
    """A mistyped line must not pass for a mended fault."""
    outcome = runs.story("story", "\n".join(lines))
    if (transcript := runs.folder / "story/transcript.txt").exists():
        print(f"{transcript.read_text()}\nthis transcript is {transcript}")
    if outcome.left_out and not outcome.has_failed:
        outcome.error = "\n".join(outcome.left_out)
    return outcome


def print_expected(outcomes: list[Outcome]) -> None:
    lives = defaultdict(set)
    for outcome in outcomes:
        for found in outcome.findings:
            lives[found.known].add(outcome.name)
    for failure in (it for it in expected_failures() if it.name in lives):
        print(
            f"the known fault {failure.name} shows in: {', '.join(sorted(lives[failure.name])[:4])}"
        )


def print_failure(runs: Runs, outcome: Outcome, shortens: bool) -> None:
    print(f"\nFAILED {outcome.name}; transcript and logs: {runs.folder / outcome.name}")
    if outcome.error:
        return print(outcome.error)
    found = outcome.findings[-1]
    print(found.finding)
    lines = outcome.lines[: found.at]
    if shortens:
        print(f"shortening its {len(lines)} steps; --no-shorten leaves that out", flush=True)
        lines = shortened(runs, outcome, found)
    file = runs.folder / outcome.name / "story.txt"
    file.write_text("\n".join([f"kinds {' '.join(outcome.kinds)}", *lines]) + "\n")
    print("".join(f"    {line}\n" for line in lines) + f"repeat it with --story {file}")


def shortened(runs: Runs, outcome: Outcome, found: Found) -> list[str]:
    """Also prints the commands and requests of the shortest story."""
    transcript = runs.folder / outcome.name / "transcript.txt"
    shortest = transcript.read_text()
    is_at_the_end = "\n# the end\n" in shortest

    def fails(lines: list[str]) -> bool:
        nonlocal shortest
        text = "\n".join([f"kinds {' '.join(outcome.kinds)}", *lines])
        again = runs.story("shortening", text, to_the_end=is_at_the_end)
        rules = {(it.finding.rule, it.known) for it in again.findings}
        if has_failed := (found.finding.rule, found.known) in rules:
            shortest = (runs.folder / "shortening/transcript.txt").read_text()
        return has_failed

    lines = story.shorten(outcome.lines[: found.at], fails)
    print(shortest)
    return lines


if __name__ == "__main__":
    sys.exit(main())
