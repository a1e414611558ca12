"""Starts lives, each in namespaces of its own, so that they share no port, mount or process."""

import json
import os
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from .findings import Finding

# A life gives up after this time, and is killed if it does not.
LIFE_SECONDS = 1800
KILL_SECONDS = LIFE_SECONDS + 60


class Found(NamedTuple):
    finding: Finding
    known: str | None
    # How many lines the story had by then.
    at: int


@dataclass
class Outcome:
    name: str
    seconds: float
    kinds: list[str]
    lines: list[str]
    taken: list[str]
    refused: list[str]
    left_out: list[str]
    findings: list[Found]
    # Why the model could not go on, and an error of the test itself.
    doubt: str
    error: str

    @property
    def has_failed(self) -> bool:
        return bool(self.error) or any(not it.known for it in self.findings)


class Runs:
    """Lives of one program. Their transcripts and logs go to `folder`."""

    def __init__(self, program: Path, folder: Path):
        self.job = {"program": str(program), "folder": str(folder)}
        self.folder = folder
        deployed = self._work({})
        if deployed.returncode:
            sys.exit(f"the sites cannot be deployed:\n{deployed.stdout[-3000:]}")

    def seed(self, seed: int, steps: int) -> Outcome:
        return self._live(f"seed-{seed}", seed=seed, steps=steps, to_the_end=True)

    def story(self, name: str, text: str, to_the_end: bool = True) -> Outcome:
        return self._live(name, story=text, to_the_end=to_the_end)

    def _live(self, name: str, **job: Any) -> Outcome:
        began, file = time.monotonic(), self.folder / name / "result.json"
        file.unlink(missing_ok=True)
        said = self._work({"name": name, **job}).stdout
        seconds = time.monotonic() - began
        if not file.exists():
            return Outcome(name, seconds, [], [], [], [], [], [], "", f"the life broke off: {said}")
        result = json.loads(file.read_text())
        found = [Found(Finding(**it), known, at) for it, known, at in result.pop("findings")]
        return Outcome(name, seconds, findings=found, **result)

    def _work(self, job: dict[str, Any]) -> subprocess.CompletedProcess[str]:
        namespaces = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        namespaces += ["--map-root-user"] * (os.geteuid() != 0)
        # The shell is the first process there, and collects the servers that have ended.
        worker = [sys.executable, "-P", "-m", "life.worker", json.dumps(self.job | job)]
        command = ["unshare", *namespaces, "sh", "-c", '"$@"; exit $?', "sh", *worker]
        environment = {
            "PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin",
            "PYTHONPATH": str(Path(__file__).parents[1]),
            "PYTHONPYCACHEPREFIX": str(self.folder / "bytecode"),
            # The order of a set must not change what a seed draws.
            "PYTHONHASHSEED": "0",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        # The life ends with this process, however that ends.
        tied = ["setpriv", "--pdeathsig", "KILL"]
        return subprocess.run(
            [*tied, "timeout", "--signal=KILL", str(KILL_SECONDS), *tied, *command],
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
