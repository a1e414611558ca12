"""`strongroom mount` as a reader: after each step, it shows what a GET by its person shows."""

import contextlib
import os
import signal
import subprocess
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from .findings import Promise
from .judge import READ_PATIENCE
from .site import PATIENCE, Site

if TYPE_CHECKING:
    from .life import Life

CLOSE_WITHIN = 5
IDENTITY = "x-strongroom-dataset-identity"


class Mount:
    """A process of `strongroom mount`. Its folder and its log are in `home`."""

    def __init__(self, command: list[str], home: Path, environment: dict[str, str]):
        self.folder, self.log = home / "folder", home / "mount.log"
        home.mkdir(parents=True, exist_ok=True)
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [*command, str(self.folder)],
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )
        with self.process.stdout as out:
            self.said = out.readline()
        self.ok = "is mounted" in self.said
        if not self.ok:
            self.process.wait(PATIENCE)

    def end(self) -> int:
        self.process.send_signal(signal.SIGINT)
        return self.process.wait(PATIENCE)


@dataclass
class MountedVersion:
    mount: Mount
    site: Site
    person: str
    bucket: str
    identity: str
    # What each key had when the version was mounted.
    bodies: dict[str, bytes]
    # Files that stay open, so that the kernel answers from its pages.
    held: dict[str, int] = field(default_factory=dict)

    def __str__(self) -> str:
        return f"{self.person}'s mount of {self.site.name}/{self.bucket}"

    def read(self, key: str) -> list[bytes | None]:
        """Through a new open, and through one that is held. `None`: it fails."""
        path, anew, held = self.mount.folder / key, None, None
        with contextlib.suppress(OSError):
            anew = path.read_bytes()
        with contextlib.suppress(OSError):
            if key not in self.held:
                self.held[key] = os.open(path, os.O_RDONLY)
            with open(self.held[key], "rb", closefd=False) as file:
                file.seek(0)
                held = file.read()
        return [anew, held]

    def is_granted(self, key: str) -> bool | None:
        """Whether a GET returns these bytes from this version. `None`: the site does not say."""
        got = self.site.s3(self.person).call("get_object", 0, Bucket=self.bucket, Key=key)
        if not got.ok:
            return None if got.is_unclear else False
        identity = got.fields["ResponseMetadata"]["HTTPHeaders"].get(IDENTITY)
        return (identity, got.fields["Body"]) == (self.identity, self.bodies[key])

    def end(self) -> int:
        for file in self.held.values():
            os.close(file)
        return self.mount.end()


def judge_mount(life: "Life", name: str) -> None:
    if not (mounted := life.mounts.get(name)):
        return
    has_gateway = "node1/gateway is down" not in life.halls[name].troubles
    if life.halls[name].is_serving or not has_gateway:
        for key in mounted.bodies:
            _judge_file(life, mounted, key, has_gateway)


def _judge_file(life: "Life", mounted: MountedVersion, key: str, has_gateway: bool) -> None:
    """A destruction may close the file at any moment, so each round asks the gateway again."""
    body, closed_since, began = mounted.bodies[key], None, time.monotonic()
    while True:
        is_granted = has_gateway and mounted.is_granted(key)
        now = time.monotonic()
        closed_since = (closed_since or now) if is_granted is False else None
        reads = mounted.read(key)
        if any(it not in (None, body) for it in reads):
            return life.report(Promise.KEPT, "a mount returns no wrong bytes", f"{mounted}: {key}")
        if reads == [body if is_granted else None] * 2:
            return
        if closed_since and now > closed_since + CLOSE_WITHIN:
            return life.report(Promise.CLOSED, "a mount closes in time", f"{mounted} reads {key}")
        if not closed_since and now > began + READ_PATIENCE:
            detail = f"{mounted} does not read {key}: {mounted.mount.log.read_text()[-400:]}"
            return life.report(Promise.KEPT, "a mount reads what a GET reads", detail)
        time.sleep(0.3)
