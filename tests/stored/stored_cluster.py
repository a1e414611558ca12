"""A small cluster of processes in one folder, with a network and a clock of its own.

    metadata-1, -2, -3    three metadata servers
    storage               one storage server with three disks, coded 2+1
    gateway
    kept                  what an operator keeps elsewhere: backups, keys, manifests, receipts

The folders record their addresses, and certificates expire. So the servers always have the same
ports, in a network namespace, and their clocks always show a day in the past.
"""

import contextlib
import ctypes
import datetime
import fcntl
import functools
import hashlib
import json
import os
import signal
import socket
import struct
import subprocess
import sys
import time
from pathlib import Path
from unittest import mock

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

MADE_IN = Path("/tmp/strongroom-stored")
"""Where every stored cluster is made. Its configuration files name this folder."""
MADE_AT = datetime.datetime(2016, 1, 4, tzinfo=datetime.UTC)
"""All certificates of that day have expired, so a test cannot rely on the real date unnoticed."""
OPENED_AT = MADE_AT + datetime.timedelta(days=1)
METADATA = ("metadata-1", "metadata-2", "metadata-3")
SERVERS = (*METADATA, "storage", "gateway")
DISKS = ("disk-0", "disk-1", "disk-2")
CHUNK = 2 << 20
"""The bytes of an object that one chunk of 2+1 holds."""
S3 = "127.0.0.1:9000"
TRAINING = Path(__file__).resolve().with_name("training.py")
PATIENCE = 120
"""Seconds after which any wait fails."""

_LIBC = ctypes.CDLL(None, use_errno=True)
_CLONE_NEWUSER = 0x10000000
_CLONE_NEWNET = 0x40000000
_SIOCSIFFLAGS = 0x8914
_IFF_UP = 1
_PR_SET_PDEATHSIG = 1


class Cluster:
    """Runs the servers and commands of one program. Commands run in `folder`."""

    def __init__(self, program: Path, folder: Path, scratch: Path, ahead: int):
        self.program, self.folder, self.scratch = program, folder, scratch
        self._ahead = ahead
        self.variables = _clock(scratch, ahead)
        """The whole environment of servers and commands."""
        self.profile = folder / "metadata-1/profile.toml"
        self.package = Path(__file__).resolve().parents[2] / "python/src"
        """Has the Python package that belongs to the program."""
        self.keys: dict[str, dict[str, str]] = {}
        """The access key of each user, as arguments of a client."""
        self._servers: dict[str, subprocess.Popen] = {}
        self._clients = {}
        self._session = boto3.Session()

    def now(self) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(time.time() + self._ahead, datetime.UTC)

    def start(self, *names: str):
        """Starts the servers in these folders, and waits until all are ready."""
        for name in names:
            role = name.split("-")[0]
            self.spawn(name, role, "--config", f"{name}/{role}.toml")
        for name in names:
            self.wait_for(name)

    def spawn(self, name: str, *words: str):
        with self._log(name).open("w") as log:
            self._servers[name] = subprocess.Popen(
                [self.program, *words],
                cwd=self.folder,
                env=self.variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                preexec_fn=lambda: _LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL),
            )

    def wait_for(self, name: str):
        deadline = time.monotonic() + PATIENCE
        while "ready" not in (lines := self._log(name).read_text().splitlines()):
            is_starting = self._servers[name].poll() is None and time.monotonic() < deadline
            assert is_starting, "\n".join([f"{name} does not start:", *lines[-20:]])
            time.sleep(0.05)

    def stop(self, *names: str):
        """Stops these servers, or all, the last one first. Each must end without an error."""
        for name in reversed(names or list(self._servers)):
            self._servers[name].terminate()
            code = self._servers[name].wait(PATIENCE)
            del self._servers[name]
            assert code == 0, f"{name} ended with {code}:\n{self._log(name).read_text()[-2000:]}"
        self._clients.clear()

    def kill(self):
        for server in self._servers.values():
            server.kill()
            server.wait()
        self._servers.clear()
        self._clients.clear()

    def attempt(
        self, *words, user: str | None = None, program: str | None = None, **variables
    ) -> subprocess.CompletedProcess:
        """Runs a command as the first operator, and with the access key of `user`."""
        environment = self.variables | {"STRONGROOM_CLUSTER": str(self.profile)}
        if user:
            environment |= {name.upper(): value for name, value in self.keys[user].items()}
            environment["AWS_ENDPOINT_URL"] = f"http://{S3}"
        return subprocess.run(
            [program or self.program, *map(str, words)],
            cwd=self.folder,
            env=environment | variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
        )

    def run(self, *words, **options) -> str:
        """The output of a command that must succeed."""
        done = self.attempt(*words, **options)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout

    def json(self, *words, **options):
        return json.loads(self.run(*words, "--json", **options))

    def python(self, *words: str | Path) -> str:
        """The output of Python with the package, as `ada`."""
        paths = {"PYTHONPATH": str(self.package), "HOME": str(self.scratch)}
        return self.run("-B", *words, user="ada", program=sys.executable, **paths)

    def until_it_works(self, *words) -> str:
        """The output of a command that fails while the servers find each other."""
        return eventually(lambda: self.run(*words))

    def client(self, user: str, service: str = "s3", address: str = S3):
        if (user, service) not in self._clients:
            self._clients[user, service] = self._session.client(
                service,
                "us-east-1",
                endpoint_url=f"http://{address}",
                config=Config(proxies={}, retries={"mode": "standard", "max_attempts": 5}),
                **self.keys[user],
            )
        return self._clients[user, service]

    def ask(self, user: str, service: str, operation: str, arguments: dict) -> dict:
        """A response as JSON, with the digest of its body; or the code of a refusal."""
        try:
            response = getattr(self.client(user, service), operation)(**arguments)
        except ClientError as error:
            return {"Error": error.response["Error"]["Code"]}
        del response["ResponseMetadata"]
        if "Body" in response:
            response["Body"] = digest(response["Body"].read())
        return json.loads(json.dumps(response, default=lambda date: date.timestamp()))

    def _log(self, name: str) -> Path:
        return self.scratch / f"{name}.log"


@contextlib.contextmanager
def isolated(program: Path, folder: Path, scratch: Path, now: datetime.datetime):
    """A cluster that is not started. Its clock, and that of its clients, begins at `now`."""
    ahead = round(now.timestamp() - time.time())
    cluster = Cluster(program.resolve(), folder, scratch, ahead)
    with (
        _own_network(),
        mock.patch("botocore.auth.get_current_datetime", cluster.now),
        mock.patch.dict(os.environ, AWS_CONFIG_FILE=os.devnull),
    ):
        try:
            yield cluster
        finally:
            cluster.kill()


def eventually(check, seconds: int = PATIENCE):
    """Repeats `check` until none of its assertions fails, and returns its result."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return check()
        except AssertionError:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.2)


def await_whole(cluster: Cluster) -> None:
    """Waits until everything serves. The exit code of `status` also counts mere warnings."""

    def is_whole() -> None:
        status = cluster.attempt("status", "--json")
        assert json.loads(status.stdout or "{}").get("whole"), status

    eventually(is_whole)


def remove_rows(cluster: Cluster, version: str, ids: list[int]) -> Path:
    """Makes the next version without these rows. Returns the list of the files that had them."""
    values, old = cluster.scratch / "ids.txt", cluster.scratch / "old.csv"
    values.write_text("\n".join(map(str, ids)))
    files = ["--values", values, "--erase-list", old]
    cluster.python("-m", "strongroom", "remove-rows", f"s3://{version}", "--column", "id", *files)
    return old


def sides(cluster: Cluster, version: str) -> list[list[int]]:
    """The ids of the rows for training, and of those for validation."""
    return list(json.loads(cluster.python(TRAINING, "sides", version)))


def without(ids: list[int], before: list[list[int]]) -> list[list[int]]:
    return [[it for it in side if it not in ids] for side in before]


def await_disk_copy(cluster: Cluster) -> None:
    """Waits until the copy on the disks has all that was acknowledged so far."""
    now = cluster.now().timestamp()

    def has_everything() -> None:
        state = cluster.json("recovery", "status")["disk_copy"]
        assert isinstance(state, dict), state
        copy = state["on"]
        assert (copy["complete_at"] or 0) >= 1000 * now and not copy["files_lacking_replicas"], copy

    eventually(has_everything)


def content(name: str, length: int) -> bytes:
    """Bytes that differ for each name."""
    return hashlib.shake_128(name.encode()).digest(length)


def digest(body: bytes) -> str:
    return hashlib.sha256(body).hexdigest()


def _clock(scratch: Path, ahead: int) -> dict[str, str]:
    """The variables that set the clock of a process ahead by so many seconds."""
    source, library = Path(__file__).parents[1] / "src/clock.c", scratch / "clock.so"
    compiler = os.environ.get("CC", "cc")
    subprocess.run([compiler, "-shared", "-fPIC", source, "-o", library], check=True)
    (scratch / "clock").write_bytes(struct.pack("qq", ahead, 1000))
    return {"LD_PRELOAD": str(library), "STRONGROOM_TEST_CLOCK": str(scratch / "clock")}


@contextlib.contextmanager
def _own_network():
    """This thread, and what it starts, has a loopback interface of its own and no other."""
    _allow_namespaces()
    with open("/proc/thread-self/ns/net") as before:
        if _LIBC.unshare(_CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "making a network namespace")
        try:
            with socket.socket() as any_socket:
                fcntl.ioctl(any_socket, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
            yield
        finally:
            assert _LIBC.setns(before.fileno(), _CLONE_NEWNET) == 0


@functools.cache
def _allow_namespaces():
    """This process leaves the machine's network for good. Without root, it also enters a user
    namespace, which Linux allows only while it has one thread.
    """
    user, group = os.geteuid(), os.getegid()
    if _LIBC.unshare(_CLONE_NEWNET) == 0:
        return
    if _LIBC.unshare(_CLONE_NEWUSER | _CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "stored clusters need user namespaces, or root")
    Path("/proc/self/setgroups").write_text("deny")
    Path("/proc/self/uid_map").write_text(f"{user} {user} 1")
    Path("/proc/self/gid_map").write_text(f"{group} {group} 1")
