"""One life in namespaces of its own: `python -m life.worker JOB`, with the job as JSON."""

import dataclasses
import json
import os
import shutil
import signal
import sys
import traceback
from pathlib import Path

from . import ground, story
from .life import Life
from .runs import LIFE_SECONDS


def main() -> None:
    job = json.loads(sys.argv[1])
    program, folder = Path(job["program"]), Path(job["folder"])
    ground.enter(folder / "ground")
    if "name" not in job:
        return ground.deploy(program, folder / "template")
    ground.copy_desk(folder / "template")
    telling = story.Telling(Life(program, folder / "template", frozenset()))
    life, out = telling.life, folder / job["name"]
    signal.signal(signal.SIGALRM, lambda *_: give_up(life, out))
    signal.alarm(LIFE_SECONDS)
    if "story" in job:
        story.repeat(telling, job["story"])
    else:
        story.draw(telling, job["seed"], job["steps"])
    if job["to_the_end"]:
        telling.end()
    keep(life, out, with_logs=bool(telling.error or telling.doubt or life.findings))
    findings = [
        (dataclasses.asdict(finding), known, at)
        for (finding, known), at in zip(life.findings, telling.found_at, strict=True)
    ]
    result = {
        it: getattr(telling, it)
        for it in ("lines", "taken", "refused", "left_out", "doubt", "error")
    }
    result |= {"kinds": sorted(life.kinds), "findings": findings}
    (out / "result.json").write_text(json.dumps(result))


def keep(life: Life, out: Path, with_logs: bool) -> None:
    out.mkdir(exist_ok=True)
    (out / "transcript.txt").write_text("\n".join(life.transcript) + "\n")
    if with_logs:
        for log in Path().glob("*/*/*.log"):
            shutil.copy(log, out / "-".join(log.parts))


def give_up(life: Life, out: Path) -> None:
    """Leaves what tells a wait without a limit from a machine that is too busy."""
    keep(life, out, with_logs=True)
    print(f"after {LIFE_SECONDS} s it was still here:", flush=True)
    traceback.print_stack()
    # An exception would pass for an error of the step.
    os._exit(1)


if __name__ == "__main__":
    main()
