"""One site: the machines that `strongroom deploy` has set up, and what people do there.

A machine is a loopback address and a folder. Each disk, and each folder of a metadata server, is a
file system of its own, so that it can be full or away.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .findings import Inconclusive
from .s3 import NOBODY, S3, keys_of

SERVICE = Path(__file__).with_name("service.sh")
MACHINES = ("node1", "node2", "node3")
# The steward has a key at each level. The reader has one at level 0.
PEOPLE = {"steward0": ("steward", 0), "steward1": ("steward", 1), "reader": ("reader", 0)}
VOLUME_MIB = 1024
NAMED_KEY = "payroll"
# How long anything may take that works. It is generous, because the machine may be busy.
PATIENCE = 120
# The disks have the metadata and the audit records that are this old.
COPIED_SECONDS = 10
SHORT_WAITS = {
    "STRONGROOM_RECLAIM_AFTER_SECONDS": "2",
    "STRONGROOM_HEAL_AFTER_SECONDS": "10",
    "STRONGROOM_LOOK_THROUGH_SECONDS": "20",
    "STRONGROOM_DRAIN_SECONDS": "0",
}
BUSY = re.compile(
    "is unavailable|timed out|no metadata server leads|SlowDown|outcome is unknown"
    # A search is kept in the memory of one leader.
    "|the search was interrupted"
)


@dataclass
class Answer:
    """What a command has printed."""

    code: int
    out: str
    errors: str

    @property
    def ok(self) -> bool:
        return self.code == 0

    @property
    def text(self) -> str:
        return (self.out + self.errors).strip()

    def json(self) -> Any:
        return json.loads(self.out)


def until(is_true: Callable[[], Any], seconds: float = PATIENCE, pause: float = 0.5) -> Any:
    """The first true result, or the last one after that time."""
    deadline = time.monotonic() + seconds
    while not (result := is_true()) and time.monotonic() < deadline:
        time.sleep(pause)
    return result


def shell(*words: str | Path) -> None:
    subprocess.run([str(word) for word in words], check=True)


def mount(folder: Path, mib: int) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    shell("mount", "-t", "tmpfs", "-o", f"size={mib}m,mode=700", "life", folder)


def leave_free(volume: Path, free: int) -> None:
    """Shrinks a volume until only that many bytes are free."""

    def shrink() -> bool:
        size = shutil.disk_usage(volume).used + free
        words = ["mount", "-o", f"remount,size={size}", str(volume)]
        return subprocess.run(words, check=False).returncode == 0

    # The kernel refuses a size below what is used, and a server may write after the measurement.
    if not until(shrink, 10, pause=0.05):
        raise OSError(f"{volume} cannot be shrunk")


def restore_size(volume: Path) -> None:
    shell("mount", "-o", f"remount,size={VOLUME_MIB}m", volume)


class Site:
    """Its folder is in the current one. `record` gets each command for the transcript."""

    def __init__(self, name: str, program: Path, record: Callable[[str], None]):
        self.name, self.program, self.record = name, program, record
        self.folder = Path(name).absolute()
        # Three metadata servers cost much processor time, so a step adds the other two.
        self.metadata = MACHINES[:1]
        self.machines: tuple[str, ...] = MACHINES
        # A letter for each machine. Those without one stand in no named rack.
        self.racks = ""
        # The disk that was removed from the cluster, and so from its file.
        self.removed = ""
        # The second byte of each machine's address.
        self.subnets = Counter[str]()
        self.ca = f"{name}/operator/ca.pem"
        # It has the ARN of the role that people sign in to.
        self.role_file = Path(f"{name}-role.txt")
        self.clients: dict[str, S3] = {}
        # The variables that give new processes another clock.
        self.clock: dict[str, str] = {}
        # The feature level that it is deployed with. Empty: the highest.
        self.first_level = ""

    @property
    def servers(self) -> list[str]:
        metadata = [f"{machine}/metadata" for machine in self.metadata]
        return [*metadata, *(f"{machine}/storage" for machine in self.machines), "node1/gateway"]

    @property
    def disks(self) -> list[str]:
        return [f"{machine}/disk{n}" for machine in self.machines for n in (1, 2)]

    @property
    def url(self) -> str:
        return f"https://{self.address('node1')}:9443"

    def address(self, machine: str) -> str:
        return f"127.{self.subnets[machine]}.{'abc'.index(self.name) + 1}.{machine[-1]}"

    def mount_volumes(self) -> None:
        for volume in (*self.disks, *(f"{machine}/metadata" for machine in MACHINES)):
            mount(self.folder / volume, VOLUME_MIB)

    def describe(self) -> None:
        """Writes the file of `strongroom deploy`."""
        # Below level 11, the audit is not on by itself.
        audited = ["[settings]", "audit = true"] if self.first_level else []
        lines = ['profile = "2+1"', *audited, "[commands]", 'shell = "sh -c"']
        lines += ['user = ""', f'program = "{self.program}"']
        lines += [f'data = "{self.folder}/{{server}}/{{role}}"']
        for verb in ("start", "restart", "stop"):
            lines += [f'{verb} = "sh {SERVICE} {verb} {self.folder}/{{server}} {{role}}"']
        for at, machine in enumerate(self.machines):
            roles = [it.split("/")[1] for it in self.servers if it.startswith(machine)]
            own = (it for it in self.disks if it.startswith(machine) and it != self.removed)
            disks = [str(self.folder / disk) for disk in own]
            lines += [f"[servers.{machine}]", f"roles = {json.dumps(roles)}"]
            lines += [f'{key} = "{self.address(machine)}"' for key in ("host", "listen")]
            lines += [f"disks = {json.dumps(disks)}"]
            lines += [f'rack = "{rack}"' for rack in self.racks[at : at + 1]]
        (self.folder / "cluster.toml").write_text("\n".join(lines) + "\n")

    def service(self, verb: str, *servers: str) -> None:
        self.record(f"{self.name}: {verb} {' '.join(servers)}")
        running = []
        for server in servers:
            machine, role = server.split("/")
            words = ["sh", str(SERVICE), verb, str(self.folder / machine), role]
            running.append(subprocess.Popen(words, env=self.environment()))
        for process in running:
            process.wait()

    def environment(self, operator: int = 1, level: int = 0) -> dict[str, str]:
        profile = "profile.toml" if operator == 1 else "second.toml"
        return SHORT_WAITS | {
            **self.clock,
            "PATH": os.environ["PATH"],
            "LIFE_PROGRAM": str(self.program),
            "STRONGROOM_CLUSTER": str(self.folder / "operator" / profile),
            "STRONGROOM_BACKUPS": str(self.folder / "backups"),
            "STRONGROOM_LOG_FILE_MIB": "4",
            "STRONGROOM_TEST_FIRST_LEVEL": self.first_level,
            # Every read must reach the disks.
            "STRONGROOM_READ_CACHE_MIB": "0",
            "AWS_SHARED_CREDENTIALS_FILE": str(self.folder.parent / "credentials"),
            "AWS_PROFILE": f"{self.name}-steward{level}",
            "AWS_ENDPOINT_URL": self.url,
            "AWS_CA_BUNDLE": self.ca,
        }

    def begin(self, line: str, operator: int = 1, level: int = 0) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [str(self.program), *shlex.split(line)],
            env=self.environment(operator, level),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def ask(self, line: str, operator: int = 1, level: int = 0) -> Answer:
        """Runs a command once, and leaves it out of the transcript."""
        process = self.begin(line, operator, level)
        try:
            out, errors = process.communicate(timeout=3 * PATIENCE)
        except subprocess.TimeoutExpired:
            process.kill()
            out, errors = process.communicate()[0], "the command does not end"
        return Answer(process.returncode, out, errors)

    def run(self, line: str, operator: int = 1, level: int = 0) -> Answer:
        """Runs a command, and again while the cluster is busy or elects a leader."""
        deadline, tries = time.monotonic() + PATIENCE, 0
        who = self.name + ("" if operator == 1 else ", second operator")
        who += f", key of level {level}" if level else ""
        while True:
            answer, tries = self.ask(line, operator, level), tries + 1
            self.record(f"{who}: strongroom {line}")
            said = [f"exit code {answer.code}"] * (not answer.ok) + answer.text.splitlines()
            for text in said[:12]:
                self.record(f"    {text[:240]}")
            if answer.ok or not BUSY.search(answer.text) or time.monotonic() > deadline:
                break
            time.sleep(1)
        if tries > 1 and not answer.ok and not BUSY.search(answer.text):
            raise Inconclusive(f"an earlier try of `{line}` may have had its effect")
        return answer

    def option(self, command: str, option: str) -> str:
        """An option to append, or nothing if the program is a release that lacks it."""
        return f" {option}" if option.split()[0] in self.ask(f"{command} --help").out else ""

    def both(self, line: str) -> Answer:
        """Two operators run a command."""
        first = self.run(line)
        return self.run(line, operator=2) if first.ok else first

    def add_second_operator(self, number: int) -> Answer:
        certificate = f"--role operator --node {number} --out {self.name}/operator/second.pem"
        (self.folder / "operator/second.pem").unlink(missing_ok=True)
        answer = self.run(f"certificate {certificate} --data {self.name}/node1/metadata")
        self.copy_profile()
        return answer

    def copy_profile(self) -> None:
        profile = (self.folder / "operator/profile.toml").read_text()
        second = profile.replace("operator.pem", "second.pem")
        (self.folder / "operator/second.toml").write_text(second)

    def s3(self, person: str) -> S3:
        if person not in self.clients:
            self.clients[person] = S3(self.url, self.ca, keys_of(f"{self.name}-{person}"))
        if self.clients[person].url != self.url:
            self.clients[person] = S3(self.url, self.ca, self.clients[person].keys)
        return self.clients[person]

    @property
    def sts(self) -> S3:
        return S3(self.url, self.ca, NOBODY, "sts")

    def leader(self) -> str:
        members = self.ask("metadata status --json").json()
        host = next(it["address"] for it in members if it["leader"]).split(":")[0]
        return next(f"{it}/metadata" for it in self.metadata if self.address(it) == host)

    def ring_key(self) -> int:
        """The version of the ring key in use, or 0 if the cluster does not answer."""
        answer = self.ask("recovery status --json")
        return answer.json()["keys"]["ring"] if answer.out.startswith("{") else 0

    def status(self) -> dict[str, Any]:
        """What `status` says, or nothing if it has no answer."""
        answer = self.ask("status --json")
        return answer.json() if answer.out.startswith("{") else {}

    def listed_disks(self) -> list[dict[str, Any]]:
        """Empty if the cluster does not answer."""
        answer = self.ask("disk ls --json")
        return answer.json() if answer.out.startswith("[") else []

    def disk_id(self, disk: str) -> str | None:
        """The newest disk of the cluster in that folder."""
        found = [it for it in self.listed_disks() if it.get("folder") == str(self.folder / disk)]
        return max(found, key=lambda it: it["disk"])["disk_text"] if found else None
