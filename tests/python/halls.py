"""Clusters of their own for tests of transfers, and the manual's commands at each."""

import contextlib
import ctypes
import json
import os
import pathlib
import socket
import subprocess
import time

import boto3
import botocore.session
from botocore.config import Config

MANUAL = pathlib.Path(__file__).parents[2] / "docs/stewarding"
LABELS = "kind,number,name\nlevel,0,OPEN\nlevel,3,{}\n"


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def wait_until(is_true, seconds=180):
    deadline = time.monotonic() + seconds
    while not is_true():
        assert time.monotonic() < deadline
        time.sleep(0.2)


def end_waiting_time(hall):
    number = hall.json("strongroom metadata time add 61m --reason wait")["number"]
    hall.run(f"strongroom metadata time approve {number} 61m", operator="profile-2.toml")


def manual(page: str, beginning: str) -> str:
    """The first command on a page of the manual that begins like this."""
    lines = (MANUAL / page).read_text().splitlines()
    return next(line for line in lines if line.startswith(f"strongroom {beginning}"))


class Hall:
    """A trial cluster. Commands run in `desk`, which the halls share and which has /media."""

    def __init__(self, name: str, desk: pathlib.Path, secret: str, is_isolated: bool):
        self.name, self.desk, self.data = name, desk, desk / f"{name}-data"
        self.addresses = {flag: free_address() for flag in ("--s3", "--s3-tls", "--admin")}
        self.program = pathlib.Path(os.environ["STRONGROOM_BIN"])
        self.network = self.server = self.s3 = None
        self.profile = ""
        if is_isolated:
            keep = "ip link set lo up && echo up && exec cat"
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
            self.network = subprocess.Popen(["unshare", "--net", "sh", "-c", keep], **pipes)
            assert self.network.stdout.readline() == b"up\n"
        self.start()
        (desk / "labels.csv").write_text(LABELS.format(secret))
        self.run("strongroom label load labels.csv")
        self.run("strongroom user add steward")
        for profile, label in (("open", "OPEN"), ("secret", secret)):
            key = self.run(f"strongroom key add steward --label {label}", errors=False)
            with (desk / "credentials").open("a") as file:
                file.write(key.replace("[steward]", f"[{name}-{profile}]") + "\n")
        self.use("open")

    def use(self, profile: str):
        self.profile = f"{self.name}-{profile}"
        session = botocore.session.Session(profile=self.profile)
        session.set_config_variable("credentials_file", str(self.desk / "credentials"))
        address, config = f"http://{self.addresses['--s3']}", Config(max_pool_connections=16)
        self.s3 = boto3.Session(botocore_session=session).client(
            "s3", "us-east-1", endpoint_url=address, config=config
        )

    @contextlib.contextmanager
    def inside(self):
        """This thread, and what it starts, has only the hall's network."""

        def enter(file):
            assert ctypes.CDLL(None).setns(file.fileno(), 0) == 0

        if not self.network:
            yield self.s3
            return
        with (
            open("/proc/thread-self/ns/net") as before,
            open(f"/proc/{self.network.pid}/ns/net") as own,
        ):
            enter(own)
            try:
                yield self.s3
            finally:
                enter(before)

    def start(self):
        flags = [word for pair in self.addresses.items() for word in pair]
        command = [self.program, "dev", "--trial", "--s3-behind-tls", "--disks", "3"]
        flags += ["--data", self.data]
        log = self.desk / f"{self.name}.log"
        with self.inside(), log.open("a") as file:
            begin = file.tell()
            self.server = subprocess.Popen(
                [*command, *flags], env={"HOME": str(self.desk)}, stdout=file, stderr=file
            )

        def is_ready():
            assert self.server.poll() is None, log.read_text()
            return b"\nready" in log.read_bytes()[begin:]

        wait_until(is_ready)

    def kill(self):
        self.server.kill()
        self.server.wait()

    def close(self):
        self.kill()
        if self.network:
            self.network.communicate()

    def begin(self, line: str, operator: str = "profile.toml", stdin=None) -> subprocess.Popen:
        environment = {
            "PATH": f"{self.program.parent}:{os.environ['PATH']}",
            "STRONGROOM_CLUSTER": str(self.data / operator),
            "AWS_SHARED_CREDENTIALS_FILE": str(self.desk / "credentials"),
            "AWS_PROFILE": self.profile,
            "AWS_ENDPOINT_URL": f"http://{self.addresses['--s3']}",
        }
        command = ["sh", "-c", "exec " + line.replace(" /media/", " media/")]
        pipes = {"stdin": stdin, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with self.inside():
            return subprocess.Popen(command, cwd=self.desk, env=environment, text=True, **pipes)

    def run(self, line: str, code: int = 0, errors: bool = True, **options) -> str:
        """What the command has printed, with its errors at the end."""
        process = self.begin(line, **options)
        out, said = process.communicate(timeout=600)
        assert process.returncode == code, f"{line}\n{out}{said}"
        return out + said if errors else out

    def json(self, line: str):
        return json.loads(self.run(f"{line} --json", errors=False))

    def both(self, line: str) -> str:
        """Both operators run a command."""
        return self.run(line) + self.run(line, operator="profile-2.toml")

    def target(self) -> str:
        """The options with which a carrier at another hall reaches this one."""
        address = f"https://{self.addresses['--s3-tls']} --target-ca {self.data}/ca.pem"
        return f"--target-endpoint {address} --target-profile {self.profile}"

    def state(self, bucket: str) -> dict:
        """All that must travel, for each key."""
        with self.inside() as s3:
            pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)
            keys = [entry["Key"] for page in pages for entry in page.get("Contents", ())]
            return {key: _object(s3, Bucket=bucket, Key=key) for key in keys}


def _object(s3, **name) -> dict:
    found = s3.get_object(**name, ChecksumMode="ENABLED")
    fields = ("ETag", "LastModified", "ContentType", "Metadata", "ChecksumCRC32")
    tags = s3.get_object_tagging(**name)["TagSet"] if found.get("TagCount") else []
    return {it: found.get(it) for it in fields} | {"Body": found["Body"].read(), "Tags": tags}


@contextlib.contextmanager
def two_halls(desk: pathlib.Path, is_isolated: bool = False):
    """`hall-a` and `hall-b`, which are introduced to each other."""
    with contextlib.ExitStack() as stack:
        a, b = (
            stack.enter_context(contextlib.closing(Hall(name, desk, secret, is_isolated)))
            for name, secret in (("hall-a", "SECRET"), ("hall-b", "GEHEIM"))
        )
        b.run(manual("air-gap.md", "site show"))
        a.both(manual("air-gap.md", "site add"))
        a.run("strongroom site show > hall-a.json")
        b.both("strongroom site add hall-a hall-a.json --label 0=0 --label GEHEIM=SECRET")
        yield a, b
