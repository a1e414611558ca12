"""One life in namespaces of its own: `python -m life.worker JOB`, with the job as JSON."""

import dataclasses
import json
import shutil
import sys
from pathlib import Path

from . import ground, story
from .life import Life


def main() -> None:
    job = json.loads(sys.argv[1])
    program, folder = Path(job["program"]), Path(job["folder"])
    ground.enter(folder / "ground")
    if "name" not in job:
        return ground.deploy(program, folder / "template")
    ground.copy_desk(folder / "template")
    telling = story.Telling(Life(program, folder / "template", frozenset()))
    life, out = telling.life, folder / job["name"]
    if "story" in job:
        story.repeat(telling, job["story"])
    else:
        story.draw(telling, job["seed"], job["steps"])
    if job["to_the_end"]:
        telling.end()
    out.mkdir(exist_ok=True)
    (out / "transcript.txt").write_text("\n".join(life.transcript) + "\n")
    if telling.error or telling.doubt or life.findings:
        for log in Path().glob("*/*/*.log"):
            shutil.copy(log, out / "-".join(log.parts))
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


if __name__ == "__main__":
    main()
