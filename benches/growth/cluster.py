"""A cluster in one process, which measures what each request and command costs it."""

from __future__ import annotations

import base64
import configparser
import contextlib
import hashlib
import io
import json
import re
import shlex
import socket
import subprocess
import tarfile
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import urllib3
from botocore.auth import S3SigV4Auth, SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from inventory import command_name

REGION = "us-east-1"
IAM_VERSIONS = {"iam": "2010-05-08", "sts": "2011-06-15"}


@dataclass
class Samples:
    seconds: list[float] = field(default_factory=list)
    each: bool = False
    """The job itself grows, as a list of all users does. It is judged for each item."""


@dataclass
class Answer:
    body: bytes

    def element(self, name: str) -> str:
        return self.elements(name)[0]

    def elements(self, name: str) -> list[str]:
        return re.findall(f"<{name}>(.*?)</{name}>", self.body.decode())

    def json(self) -> Any:
        return json.loads(self.body)


class Cluster:
    peer: Cluster
    """The other site of its transfers."""
    last_link: str
    """The version at the end of its chain of inputs."""

    def __init__(self, program: Path, desk: Path, name: str) -> None:
        self.program, self.desk, self.name, self.data = program, desk, name, desk / name
        self.samples: dict[str, Samples] | None = None
        """While it is measured: by the name of the job, which may end with `: ` and a case."""
        addresses = {flag: free_address() for flag in ("--s3", "--s3-tls", "--admin")}
        self.endpoint = f"http://{addresses['--s3']}"
        flags = [word for pair in addresses.items() for word in pair]
        self.log = desk / f"{name}.log"
        with self.log.open("w") as log:
            self.server = subprocess.Popen(
                [program, "dev", "--trial", "--disks", "3", "--data", self.data, *flags],
                env={"HOME": str(desk)},
                stdout=log,
                stderr=log,
            )
        self.pool = urllib3.PoolManager(maxsize=16, retries=False, timeout=600)
        self.environment = {
            "HOME": str(desk),
            "AWS_CONFIG_FILE": "/dev/null",
            "AWS_DEFAULT_REGION": REGION,
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_PROFILE": name,
            "AWS_SHARED_CREDENTIALS_FILE": str(desk / "credentials"),
        }

    def wait_until_ready(self) -> None:
        while "\nready" not in self.log.read_text():
            assert self.server.poll() is None, self.log.read_text()
            time.sleep(0.1)
        profiles = configparser.ConfigParser()
        profiles.read(self.data / "credentials")
        key, secret = (
            profiles["default"][f"aws_{it}"] for it in ("access_key_id", "secret_access_key")
        )
        self.key = Credentials(key, secret)
        with (self.desk / "credentials").open("a") as file:
            file.write(f"[{self.name}]\naws_access_key_id={key}\naws_secret_access_key={secret}\n")

    def close(self) -> None:
        self.server.kill()
        self.server.wait()

    def used_seconds(self) -> float:
        """The processor time of all its threads. This is Linux's `clock_getcpuclockid`."""
        # The clock lacks the last milliseconds of a thread that still runs.
        time.sleep(0.001)
        return time.clock_gettime(~self.server.pid << 3 | 2)

    @contextlib.contextmanager
    def job(self, name: str, each: bool = False) -> Iterator[None]:
        """Measures a job, unless its name is empty."""
        before = self.used_seconds()
        yield
        if name and self.samples is not None:
            samples = self.samples.setdefault(name, Samples(each=each))
            samples.seconds.append(self.used_seconds() - before)

    def s3(
        self,
        name: str,
        line: str,
        body: bytes | str = b"",
        headers: Mapping[str, str] | None = None,
        *,
        refused: bool = False,
        each: bool = False,
    ) -> Answer:
        """`line` is a method and a path."""
        method, path = line.split(" ")
        data = body.encode() if isinstance(body, str) else body
        digest = base64.b64encode(hashlib.md5(data).digest()).decode()
        headers = {**({"content-md5": digest} if data else {}), **(headers or {})}
        request = AWSRequest(method, self.endpoint + path, headers, data)
        S3SigV4Auth(self.key, "s3", REGION).add_auth(request)
        return self.send(name, request, refused, each)

    def iam(
        self, action: str, *, service: str = "iam", refused: bool = False, **parameters: object
    ) -> Answer:
        return self.query(action, parameters, service, refused=refused)

    def query(
        self,
        action: str,
        parameters: Mapping[str, object],
        service: str = "iam",
        *,
        refused: bool = False,
        is_signed: bool = True,
    ) -> Answer:
        """A request to IAM or STS."""
        form = urlencode({"Action": action, "Version": IAM_VERSIONS[service], **parameters})
        headers = {"content-type": "application/x-www-form-urlencoded"}
        request = AWSRequest("POST", f"{self.endpoint}/", headers, form.encode())
        if is_signed:
            SigV4Auth(self.key, service, REGION).add_auth(request)
        return self.send(action, request, refused)

    def send(
        self, name: str, request: AWSRequest, refused: bool = False, each: bool = False
    ) -> Answer:
        with self.job(name, each):
            answer = self.pool.request(
                request.method, request.url, body=request.data, headers=dict(request.headers)
            )
        what = f"{request.method} {request.url} {name}"
        assert (answer.status >= 400) == refused, f"{what}: {answer.status} {answer.data!r}"
        return Answer(answer.data)

    def put(self, bucket: str, objects: Mapping[str, bytes], name: str = "") -> None:
        """Stores up to 1000 objects in one request."""
        self.s3(name, f"PUT /{bucket}?batch=", tar(objects))

    def run(self, line: str, case: str = "", *, operator: int = 1, each: bool = False) -> Answer:
        """Runs a command of the program. Exit code 3 says that something needs attention."""
        profile = self.data / ("profile.toml" if operator == 1 else "profile-2.toml")
        with self.job(command_name(line) + (case and f": {case}"), each):
            done = subprocess.run(
                [self.program, *shlex.split(line)],
                cwd=self.desk,
                env={**self.environment, "STRONGROOM_CLUSTER": str(profile)},
                stdin=subprocess.DEVNULL,
                capture_output=True,
            )
        assert done.returncode in (0, 3), f"{line}: {done.stderr.decode()}"
        return Answer(done.stdout)

    def both(self, line: str, case: str = "") -> None:
        """Two operators run a command."""
        self.run(line, case)
        self.run(line, f"{case}, second operator".lstrip(", "), operator=2)

    def write(self, name: str, content: bytes | str) -> None:
        """Writes a file for a command."""
        path = self.desk / name
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)


def tar(files: Mapping[str, bytes]) -> bytes:
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return file.getvalue()


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"
