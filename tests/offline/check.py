"""From the bundle alone to a cluster of three servers, by the commands of the manual.

Method: four Debian machines in systemd-nspawn, on a network that leads nowhere else. Three boot
systemd and sshd. The fourth is the operator's, and gets the bundle. The commands and the file that
describes the cluster are read from the manual. Then an object is written, and read again after
`strongroom upgrade` and after all machines were restarted. It needs root.

    check.py FOLDER ARCHIVE SIGNERS
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

MANUAL = Path(__file__).parents[2] / "docs/operating"
SERVERS = {"node1": "10.0.0.1", "node2": "10.0.0.2", "node3": "10.0.0.3"}
MACHINES = {**SERVERS, "desk": "10.0.0.9"}
PACKAGES = "systemd,systemd-sysv,dbus,openssh-server,sudo,curl"
MOST_COMMANDS = 10
MOST_SECONDS = 600
OWN = f"sr-offline-{os.getpid()}"
S3 = """
s3() {
    curl --silent --show-error --fail-with-body --cacert operator/ca.pem --user "$(cat key)" \\
        --aws-sigv4 aws:amz:us-east-1:s3 --header x-amz-content-sha256:UNSIGNED-PAYLOAD "$@"
}
export PATH=$PWD:$PATH STRONGROOM_CLUSTER=$PWD/operator/profile.toml
"""


def run(*command: str | Path) -> None:
    """Runs a command that must succeed."""
    subprocess.run(command, check=True)


def block(page: str, heading: str, language: str) -> str:
    """The first block of code after a heading of the manual."""
    text = (MANUAL / page).read_text().split(f"\n## {heading}\n")[1]
    return text.split(f"```{language}\n")[1].split("```")[0]


def debian(folder: Path) -> Path:
    """The smallest Debian with SSH and systemd, of this machine's release and from its mirror."""
    root = folder / "debian"
    if not root.exists():
        fields = ["apt-get", "indextargets", "--format", "$(REPO_URI) $(CODENAME)", "Label: Debian"]
        sources = subprocess.run(fields, check=True, capture_output=True, text=True).stdout
        mirror, release = sources.splitlines()[0].split()
        unfinished = folder / "unfinished"
        shutil.rmtree(unfinished, ignore_errors=True)
        options = ["--variant=minbase", f"--include={PACKAGES}"]
        run("debootstrap", *options, release, unfinished, mirror)
        unfinished.rename(root)
    return root


def make_machines(folder: Path) -> None:
    """Bare machines, at which `admin` may log in and use sudo. Servers have two empty disks."""
    hall = folder / "hall"
    shutil.rmtree(hall, ignore_errors=True)
    hall.mkdir(parents=True)
    first = hall / "desk"
    run("cp", "-a", debian(folder), first)
    hosts = "".join(f"{address} {name}\n" for name, address in MACHINES.items())
    (first / "etc/hosts").write_text(f"127.0.0.1 localhost\n{hosts}")
    (first / "etc/sudoers.d/admin").write_text("admin ALL=(ALL) NOPASSWD: ALL\n")
    (first / "etc/machine-id").write_text("")
    (first / "etc/hostname").unlink(missing_ok=True)
    account = """useradd --create-home --shell /bin/bash --password '*' admin && cd /home/admin
        mkdir .ssh && ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
        cp .ssh/id_ed25519.pub .ssh/authorized_keys
        echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" > .ssh/known_hosts
        chown -R admin: .ssh && mkdir /srv/disk-0 /srv/disk-1"""
    run("chroot", first, "sh", "-ec", account)
    for name in SERVERS:
        run("cp", "-a", first, hall / name)


@contextmanager
def network() -> Iterator[None]:
    """A namespace for each machine, and one for the switch between them."""
    switch = f"{OWN}-switch"
    with ExitStack() as made:
        for name in ["switch", *MACHINES]:
            run("ip", "netns", "add", f"{OWN}-{name}")
            made.callback(run, "ip", "netns", "del", f"{OWN}-{name}")
        run("ip", "-n", switch, *["link", "add", "switch", "up", "type", "bridge"])
        for name, address in MACHINES.items():
            own = f"{OWN}-{name}"
            for namespace, command in [
                (switch, f"link add {name} up master switch type veth peer eth0 netns {own}"),
                (own, f"address add {address}/24 dev eth0"),
                (own, "link set eth0 up"),
                (own, "link set lo up"),
            ]:
                run("ip", "-n", namespace, *command.split())
        yield


@contextmanager
def machine(folder: Path, name: str, *arguments: str) -> Iterator[list[str]]:
    """The command that runs a machine, in control groups of its own."""
    places = [Path("/sys/fs/cgroup", hierarchy) for hierarchy in ["", "unified", "systemd"]]
    groups = [place / f"{OWN}-{name}" for place in places if (place / "cgroup.procs").exists()]
    for group in groups:
        group.mkdir()
    enter = "".join(f"echo $$ > {group}/cgroup.procs; " for group in groups)
    try:
        yield [
            *["sh", "-c", enter + 'exec "$@"', "sh", "systemd-nspawn", "--quiet"],
            *["--register=no", "--keep-unit", "--resolv-conf=off", "--link-journal=no"],
            f"--directory={folder}/hall/{name}",
            f"--network-namespace-path=/run/netns/{OWN}-{name}",
            *arguments,
        ]
    finally:
        for group in groups:
            for inner, _, _ in os.walk(group, topdown=False):
                os.rmdir(inner)


@contextmanager
def booted(folder: Path) -> Iterator[None]:
    """The servers run, and answer over SSH."""
    with ExitStack() as running:
        for name in SERVERS:
            command = running.enter_context(machine(folder, name, "--boot"))
            console = running.enter_context((folder / f"{name}.log").open("w"))
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=console, stderr=console
            )
            running.callback(process.wait)
            # systemd-nspawn shuts the machine down.
            running.callback(process.send_signal, signal.SIGTERM)
        for name in SERVERS:
            at_desk(folder, f"timeout 60 sh -c 'until ssh -q {name} true; do sleep 0.5; done'")
        yield


def at_desk(folder: Path, script: str) -> str:
    """Runs commands as the operator, and returns what they print."""
    shell = ["--pipe", "--user=admin", "--chdir=/home/admin", "bash", "-eo", "pipefail", "-c"]
    with machine(folder, "desk", *shell, script) as command:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}\nfailed:\n{script}")
    return done.stdout


def main() -> None:
    folder, archive, signers = (Path(argument).absolute() for argument in sys.argv[1:])
    headings = ["Install", "Make the cluster", "Add the first user"]
    commands = "".join(block("deploy.md", heading, "sh") for heading in headings)
    count = len(commands.replace("\\\n", "").splitlines())
    make_machines(folder)
    home = folder / "hall/desk/home/admin"
    for carried in [archive, Path(f"{archive}.sig"), signers]:
        shutil.copy(carried, home)
    (home / "cluster.toml").write_text(block("deploy.md", "The file", "toml"))
    read = "s3 https://node2:9443/corpus/sample | cmp - sample"
    with network():
        with booted(folder):
            began = time.monotonic()
            printed = at_desk(folder, f"{commands}cat alice.key")
            key = re.search(r"key_id *= *(\S+)\n.*secret.*= *(\S+)", printed)
            assert key, printed
            (home / "key").write_text(":".join(key.groups()))
            write = "s3 -X PUT https://node1:9443/corpus; s3 -T sample https://node1:9443/corpus/"
            at_desk(folder, f"{S3} head -c 9M /dev/urandom > sample; {write}; {read}")
            seconds = time.monotonic() - began
            print(f"{count} commands, {seconds:.0f} s until an object is written and read")
            assert count <= MOST_COMMANDS and seconds < MOST_SECONDS
            at_desk(folder, "ls book/index.html book/searchindex*.js")
            for file in ["man/man1/*.1.gz", "bash-completion/*/*", "zsh/*/_*", "fish/*/*.fish"]:
                at_desk(folder, f"ssh node1 'ls /usr/share/{file}' | grep strongroom")
            print(at_desk(folder, f"{S3} strongroom upgrade cluster.toml; {read}"))
        with booted(folder):
            whole = "timeout 120 sh -c 'until strongroom status; do sleep 1; done' > /dev/null 2>&1"
            at_desk(folder, f"{S3} {whole}; {read}")
            print("the cluster is whole after all machines were restarted")
    shutil.rmtree(folder / "hall")


if __name__ == "__main__":
    main()
