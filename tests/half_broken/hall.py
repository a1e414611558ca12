"""A cluster of twelve machines on one switch. It needs root, and namespaces of its own.

Each machine is a network namespace. The folders in `VOLUMES` are file systems that can freeze.
"""

import json
import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

SERVICE = Path(__file__).parents[1] / "life/service.sh"
VOTERS = ("m1", "m2", "m3")
STORAGE = tuple(f"s{number}" for number in range(1, 7))
GATEWAYS = ("g1", "g2")
ROLES = (
    dict.fromkeys((*VOTERS, "reader"), "metadata")
    | dict.fromkeys(STORAGE, "storage")
    | dict.fromkeys(GATEWAYS, "gateway")
)
VOLUMES = {it: f"{it}/{ROLES[it]}" for it in (*VOTERS, "reader", "g1")} | {"s1": "s1/disk"}
# The operator and the S3 clients are on the switch itself.
DESK = "192.0.2.100"


def shell(line: str, machine: str | None = None) -> None:
    there = ["ip", "netns", "exec", machine] if machine else []
    subprocess.run([*there, "sh", "-ec", line], check=True)


def address(machine: str) -> str:
    return f"192.0.2.{list(ROLES).index(machine) + 1}"


def until(is_true: Callable[[], Any], seconds: float, what: str) -> Any:
    deadline = time.monotonic() + seconds
    while not (result := is_true()):
        assert time.monotonic() < deadline, f"not within {seconds} s: {what}"
        time.sleep(1)
    return result


class Hall:
    """Its files are in the current folder."""

    def __init__(self, program: Path):
        self.program, self.folder = program, Path.cwd()
        # However this process ends: a frozen file system would keep its users for ever.
        thaw = "; ".join(f"fsfreeze -u {it}" for it in VOLUMES.values())
        end = f"trap '' INT TERM; read _; {thaw}; kill -9 $(cat */*.pid)"
        self.keeper = subprocess.Popen(
            ["sh", "-c", end],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        self._wire()
        self._describe()
        self.run("deploy", "apply", "cluster.toml")
        self.run("user", "add", "job")
        self.key = json.loads(self.run("key", "add", "job", "--json"))

    def close(self) -> None:
        self.keeper.communicate()

    def ask(self, *words: str) -> subprocess.CompletedProcess[str]:
        command = [str(self.program), *words]
        return subprocess.run(command, env=self._environment(), capture_output=True, text=True)

    def run(self, *words: str) -> str:
        answer = self.ask(*words)
        assert answer.returncode == 0, f"{words}: {answer.stdout}{answer.stderr}"
        return answer.stdout

    def status(self) -> dict[str, Any]:
        """Nothing if there is no answer."""
        answer = self.ask("status", "--json").stdout
        return json.loads(answer) if answer.startswith("{") else {}

    def leader(self) -> str:
        members = json.loads(self.run("metadata", "status", "--json"))
        host = next(it["address"] for it in members if it["leader"]).split(":")[0]
        return next(it for it in VOTERS if address(it) == host)

    def process(self, machine: str) -> int:
        return int(Path(f"{machine}/{ROLES[machine]}.pid").read_text())

    def upgrade(self, machines: list[str], program: Path) -> None:
        """Restarts these machines with another program, which commands use from now on."""
        self.program = program
        for it in machines:
            words = ["ip", "netns", "exec", it, "sh", SERVICE, "restart", self.folder / it]
            subprocess.run([*words, ROLES[it]], env=self._environment(), check=True)
            until(lambda: self.status().get("whole"), 60, f"{it} is back")

    def _environment(self) -> dict[str, str]:
        return {
            "PATH": os.environ["PATH"],
            "LIFE_PROGRAM": str(self.program),
            "STRONGROOM_CLUSTER": str(self.folder / "operator/profile.toml"),
            "STRONGROOM_LOG_FILE_MIB": "4",
            "STRONGROOM_READ_CACHE_MIB": "0",
            "STRONGROOM_DRAIN_SECONDS": "0",
        }

    def _wire(self) -> None:
        shell("mkdir -p /run/netns; mount -t tmpfs none /run/netns; ip link set lo up")
        shell(f"ip link add switch mtu 9000 up type bridge; ip address add {DESK}/24 dev switch")
        # Otherwise the kernel passes many frames on as one, whatever the size that a port takes.
        shell("ip link set switch gso_max_segs 1")
        for it in ROLES:
            peer = f"type veth peer name eth0 mtu 9000 netns {it}"
            shell(f"ip netns add {it}; ip link add port-{it} mtu 9000 master switch up {peer}")
            shell(f"ip link set lo up; ip address add {address(it)}/24 dev eth0", it)
            shell("ip link set eth0 gso_max_segs 1 up", it)
            Path(f"{it}/disk").mkdir(parents=True)
        for it, folder in VOLUMES.items():
            options = "-E lazy_itable_init=1,lazy_journal_init=1 -J size=16"
            shell(f"truncate -s 8G {it}.image; mkfs.ext4 -q {options} {it}.image")
            shell(f"mkdir -p {folder}; mount -o loop,noinit_itable {it}.image {folder}")
            shell(f"rmdir {folder}/lost+found; chmod 700 {folder}; rm {it}.image")

    def _describe(self) -> None:
        lines = ['profile = "4+2"', "[commands]", 'user = ""']
        lines += ['shell = "ip netns exec {server} sh -c"', f'program = "{self.program}"']
        lines += [f'data = "{self.folder}/{{server}}/{{role}}"']
        for verb in ("start", "restart", "stop"):
            lines += [f'{verb} = "sh {SERVICE} {verb} {self.folder}/{{server}} {{role}}"']
        for it, role in ROLES.items():
            lines += [f"[servers.{it}]", f'host = "{address(it)}"', f'roles = ["{role}"]']
            lines += [f'disks = ["{self.folder}/{it}/disk"]'] * (role == "storage")
            lines += ["metadata_reader = true"] * (it == "reader")
        Path("cluster.toml").write_text("\n".join(lines) + "\n")
