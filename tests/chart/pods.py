"""Stands in for the kubelet, and for the operator who follows the chart's notes.

A container is a process of user 65532 in the files of the real image. It has a mount namespace of
its own, with a read-only root and folders for its volumes. A node is a loopback address, and the
image's hosts file stands for the DNS of Kubernetes.
"""

from __future__ import annotations

import json
import os
import random
import re
import shlex
import shutil
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

from release import CONTAINER, ROLES, Object, Release

DEADLINE = 120


def wait_until(what: str, condition: Callable[[], object]) -> None:
    """Polls a condition."""
    end = time.monotonic() + DEADLINE
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError(what)
        time.sleep(0.2)


def expand(text: str, variables: dict[str, str]) -> str:
    """Replaces `$(NAME)` and `$$`, as Kubernetes does in commands and variables."""
    return re.sub(
        r"\$\$|\$\(([^)]*)\)",
        lambda found: "$" if found[0] == "$$" else variables.get(found[1], found[0]),
        text,
    )


class Pod:
    """One pod. Its containers run one after the other."""

    def __init__(self, cluster: Cluster, role: str, number: int) -> None:
        self.cluster, self.role = cluster, role
        self.name = f"sr-{role}-{number}"
        self.node = f"{cluster.network}.{number + 1}"
        self.home = cluster.home / self.name
        self.home.mkdir()
        self.process: subprocess.Popen[bytes] | None = None
        self.spec: Object = {}

    def create(self, spec: Object) -> None:
        """Prepares the volumes of a new pod, and starts its first container."""
        self.stop()
        self.spec = spec
        sources = {volume["name"]: volume for volume in spec["volumes"]}
        for mount in spec["containers"][0]["volumeMounts"]:
            folder, source = self.home / mount["name"], sources.get(mount["name"], {})
            if "emptyDir" in source:
                shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir(exist_ok=True)
            if "secret" in source or "configMap" in source or "emptyDir" in source:
                folder.chmod(0o1777)
            else:
                os.chown(folder, self.user(), self.user())
        self.project()
        self.start("initContainers")

    def project(self) -> None:
        """Updates the files of Secrets and ConfigMaps as the kubelet does: by replacing a link."""
        for volume in self.spec["volumes"]:
            if source := volume.get("secret"):
                files = self.cluster.release.files("secrets", source["secretName"])
            elif source := volume.get("configMap"):
                files = self.cluster.release.files("configmaps", source["name"])
            else:
                continue
            assert files is not None or source.get("optional"), f"{volume} does not exist"
            files = files or {}
            if "items" in source:
                files = {item["path"]: files[item["key"]] for item in source["items"]}
            folder = self.home / volume["name"]
            version = Path(tempfile.mkdtemp(prefix="..", dir=folder))
            version.chmod(0o755)
            for name, text in files.items():
                (version / name).write_text(text)
                (version / name).chmod(source["defaultMode"])
            (folder / "..new").symlink_to(version.name)
            (folder / "..new").replace(folder / "..data")
            for name in files:
                if not (folder / name).is_symlink():
                    (folder / name).symlink_to(f"..data/{name}")

    def user(self) -> int:
        return int(self.spec["securityContext"]["runAsUser"])

    def variables(self, container: Object) -> dict[str, str]:
        """The variables of a container, without those of the image."""
        fields = {"metadata.name": self.name, "status.hostIP": self.node}
        variables: dict[str, str] = {}
        for one in container["env"]:
            source = one.get("valueFrom", {})
            if key := source.get("secretKeyRef"):
                value = (self.cluster.release.files("secrets", key["name"]) or {})[key["key"]]
            elif field := source.get("fieldRef"):
                value = fields[field["fieldPath"]]
            else:
                # All pods share one network here.
                value = re.sub(r"^0\.0\.0\.0:", f"{self.node}:", one.get("value", ""))
                value = expand(value, variables)
            variables[one["name"]] = value
        return variables

    def host(self) -> str:
        """Where the other pods reach it."""
        variables = self.variables(self.spec["containers"][0])
        return variables.get("STRONGROOM_ADVERTISE", self.node).split(":")[0]

    def confined(self, container: Object, command: list[str]) -> dict[str, Any]:
        """The arguments of `Popen` for a command in a container."""
        root = self.cluster.image
        steps = [["mount", "--bind", "-o", "ro", root, root]]
        binds = [(Path(it), it, ["--rbind"]) for it in ("/proc", "/dev")]
        for mount in container["volumeMounts"]:
            assert "subPath" not in mount
            how = ["--bind", "-o", "ro" if mount.get("readOnly") else "rw"]
            binds.append((self.home / mount["name"], mount["mountPath"], how))
        for source, path, how in binds:
            subprocess.run(["mkdir", "-p", f"{root}{path}"], check=True, umask=0o022)
            steps.append(["mount", *how, source, f"{root}{path}"])
        user = [f"--setuid={self.user()}", f"--setgid={self.user()}"]
        steps.append(["exec", "unshare", f"--root={root}", "--wd=/var/lib/strongroom", *user])
        script = " && ".join(shlex.join(map(str, step)) for step in steps) + ' "$@"'
        lines = re.findall(r"^ENV (.*)$", (CONTAINER / "Containerfile").read_text(), re.MULTILINE)
        image = dict(pair.split("=", 1) for line in lines for pair in line.split())
        return {
            "args": ["unshare", "--mount", "sh", "-c", script, "sh", *command],
            "env": {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"} | image | self.variables(container),
        }

    def start(self, kind: str) -> None:
        """Starts the one container of `initContainers` or `containers`."""
        (container,) = self.spec[kind]
        variables = self.variables(container)
        command = [expand(it, variables) for it in container["command"] + container.get("args", [])]
        with (self.home / "log").open("ab") as log:
            confined = self.confined(container, command)
            self.process = subprocess.Popen(**confined, stdout=log, stderr=log, process_group=0)

    def serve(self) -> None:
        """Starts the server, once the first container has ended well."""
        assert self.process
        assert self.process.wait(DEADLINE) == 0, self.log()
        self.start("containers")

    def stop(self) -> None:
        """Kills the container, with the processes that it has started."""
        if self.process and self.process.poll() is None:
            os.killpg(self.process.pid, 9)
            self.process.wait()

    def execute(self, *command: str, text: str = "") -> str:
        """What `kubectl exec` prints. On a busy machine, there may be no leader for a moment."""
        confined = self.confined(self.spec["containers"][0], list(command))
        end = time.monotonic() + DEADLINE
        while True:
            done = subprocess.run(
                **confined, input=text, capture_output=True, text=True, timeout=DEADLINE
            )
            if "is unavailable" not in done.stderr or time.monotonic() > end:
                break
        # 3: the command has worked, and something needs attention.
        assert done.returncode in (0, 3), f"{command}: {done.stdout}{done.stderr}"
        return done.stdout

    def log(self) -> str:
        """What the containers have printed."""
        return (self.home / "log").read_text()

    def ready(self) -> bool:
        """Whether the readiness probe succeeds."""
        assert self.process and self.process.poll() is None, self.log()
        (container,) = self.spec["containers"]
        probe = container["readinessProbe"]["httpGet"]
        (port,) = (one for one in container["ports"] if one["name"] == probe["port"])
        address = f"http://{self.node}:{port['containerPort']}{probe['path']}"
        try:
            with urllib.request.urlopen(address, timeout=5) as answer:
                return bool(answer.status == 200)
        except OSError:
            return False


class Cluster:
    """The pods of a release."""

    def __init__(self, release: Release, image: Path, home: Path) -> None:
        self.release, self.image, self.home = release, image, home
        # Addresses of this machine alone, which hardly anybody else uses.
        self.network = f"127.{random.randint(1, 254)}.{random.randint(0, 254)}"
        self.pods: list[Pod] = []

    def of(self, role: str) -> list[Pod]:
        return [pod for pod in self.pods if pod.role == role]

    def run(self, *words: str, text: str = "") -> str:
        """An operator's command, in the first pod."""
        return self.pods[0].execute("strongroom", *words, text=text)

    def ask(self, *words: str) -> Any:
        return json.loads(self.run(*words, "--json"))

    def make(self) -> None:
        """The steps that the chart prints."""
        workloads = self.release.workloads()
        for role in ROLES:
            for number in range(workloads[role]["spec"]["replicas"]):
                self.pods.append(Pod(self, role, number))
                self.pods[-1].create(workloads[role]["spec"]["template"]["spec"])
        hosts = self.image / "etc/hosts"
        hosts.write_text("".join(f"{pod.node} {pod.host()}\n" for pod in self.pods))
        hosts.chmod(0o644)
        first, *others = self.pods
        recovery_key = self.run("init", "--profile", "4+2", "--recovery-key", "-")
        first.serve()
        wait_until("the first server is ready", first.ready)
        self.run("recovery", "confirm", "--recovery-key", "-", text=recovery_key)

        tokens = {pod.name: self.run("token", "create", "--role", pod.role) for pod in others}
        self.release.put("secrets", "strongroom-tokens", tokens)
        for pod in others:
            pod.project()
        for pod in others:
            pod.serve()
        for pod in self.of("metadata")[1:]:
            number = re.search(r"metadata add (\d+)", pod.log())
            assert number, pod.log()
            self.run("metadata", "add", number[1])
            wait_until(f"{pod.name} is a member", pod.ready)
        self.run("group", "create")
        self.wait_until_whole()

    def roll_out(self) -> set[str]:
        """Replaces the pods whose template has changed, one at a time. Returns their roles."""
        workloads, roles = self.release.workloads(), set()
        for pod in reversed(self.pods):
            spec = workloads[pod.role]["spec"]["template"]["spec"]
            if spec != pod.spec:
                roles.add(pod.role)
                pod.create(spec)
                pod.serve()
                wait_until(f"{pod.name} is ready", pod.ready)
        self.wait_until_whole()
        return roles

    def wait_until_whole(self) -> None:
        for pod in self.pods:
            wait_until(f"{pod.name} is ready", pod.ready)
        wait_until("nothing is missing", lambda: self.ask("status")["whole"])

    def stop(self) -> None:
        """Stops all pods. pytest shows their logs if the test has failed."""
        for pod in self.pods:
            pod.stop()
            print(f"--- {pod.name}\n{pod.log()[-2000:]}")
        shutil.rmtree(self.home)
