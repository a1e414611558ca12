"""Checks that a disturbed run of `train.py` did exactly what an undisturbed one did.

    compare.py undisturbed.jsonl disturbed.jsonl --corpus target/corpus

Each sample of the undisturbed run must be a window of its source, and come no more often than the
source has it. After any number of samples, each source must have its share. The disturbed run must
have the same tokens in the same order and the same loss in each step, on any number of ranks, and
also in the steps that it repeated after a crash.
"""

from __future__ import annotations

import argparse
import json
import sys
from collections import Counter
from itertools import accumulate
from pathlib import Path

import chart
from chart import Event, Step
from recipe import STRIDE, WEIGHTS

MOST_DEVIATION = 2
"""Samples by which a source may differ from its share."""


def read(log: Path) -> list[Step]:
    steps = [Step(**json.loads(line)) for line in log.read_text().splitlines()]
    return steps or sys.exit(f"{log} has no steps")


def errors_in_undisturbed(steps: list[Step], corpus: Path) -> list[str]:
    errors = []
    if [step.step for step in steps] != list(range(1, len(steps) + 1)):
        errors.append("the undisturbed run has missing or repeated steps")
    samples = [sample for step in steps for sample in step.samples]
    for number, (part, weight) in enumerate(WEIGHTS.items()):
        tokens = b"".join(file.read_bytes() for file in sorted(corpus.glob(f"{part}/*.tokens")))
        read = Counter(bytes.fromhex(text) for source, text in samples if source == number)
        windows = (tokens[at : at + STRIDE + 1] for at in range(0, len(tokens) - STRIDE, STRIDE))
        if wrong := read - Counter(filter(read.__contains__, windows)):
            errors.append(f"{part}: {wrong.total()} samples are wrong or repeated")
        share = weight / sum(WEIGHTS.values())
        counts = accumulate(source == number for source, _ in samples)
        deviation = max(abs(count - share * seen) for seen, count in enumerate(counts, 1))
        print(f"{part}: {read.total()} samples, at most {deviation:.1f} from its share of {share}")
        if deviation >= MOST_DEVIATION:
            errors.append(f"{part} does not have its share")
    return errors


def errors_in_disturbed(steps: list[Step], undisturbed: list[Step]) -> list[str]:
    expected = {step.step: (step.epoch, step.loss, step.samples) for step in undisturbed}
    errors = [
        f"step {step.step} has another loss or other samples than in the undisturbed run"
        for step in steps
        if (step.epoch, step.loss, step.samples) != expected.get(step.step)
    ]
    if missing := expected.keys() - {step.step for step in steps}:
        errors.append(f"{len(missing)} steps are missing, the first is {min(missing)}")
    return errors


def summary(name: str, steps: list[Step]) -> str:
    repeated = len(steps) - len({step.step for step in steps})
    ranks = ", then ".join(map(str, dict.fromkeys(step.ranks for step in steps)))
    return (
        f"{name}: ranks {ranks}; {steps[-1].step} steps, {repeated} of them repeated, "
        f"in {steps[-1].time - steps[0].time:.0f} s; "
        f"loss {steps[0].loss:.2f} to {steps[-1].loss:.2f}; "
        f"longest wait for samples {max(step.waited for step in steps):.2f} s"
    )


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("undisturbed", type=Path, help="log of a run")
    parser.add_argument("disturbed", type=Path, help="log of another one")
    parser.add_argument("--corpus", type=Path, required=True, help="folder that was uploaded")
    parser.add_argument(
        "--longest-wait", type=float, metavar="SECONDS", help="fail if a step waited longer"
    )
    parser.add_argument("--events", type=Path, help="lines such as `1767225600 disk 1 lost`")
    parser.add_argument("--chart", type=Path, help="draw both runs into this SVG file")
    arguments = parser.parse_args()
    undisturbed, disturbed = read(arguments.undisturbed), read(arguments.disturbed)
    print(summary("undisturbed", undisturbed))
    print(summary("disturbed", disturbed))
    if arguments.chart:
        lines = arguments.events.read_text().splitlines() if arguments.events else []
        events = [Event.parse(line) for line in lines]
        arguments.chart.write_text(chart.draw(undisturbed, disturbed, events))
    errors = errors_in_undisturbed(undisturbed, arguments.corpus)
    errors += errors_in_disturbed(disturbed, undisturbed)
    if arguments.longest_wait is not None:
        errors += [
            f"step {step.step} waited {step.waited:.2f} s for its samples"
            for step in undisturbed + disturbed
            if step.waited > arguments.longest_wait
        ]
    if errors:
        sys.exit("\n".join(errors[:10]))
    print("all samples are exact, and both runs are the same in every step")


if __name__ == "__main__":
    main()
