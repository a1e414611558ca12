"""How a mount begins and ends, and who may use it."""

import contextlib
import os
import shutil
import signal
import stat
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from conftest import IS_REAL_ROOT, is_mounted
from life.mounts import Mount
from life.site import mount as mount_volume
from life.site import shell, until

ADA, BOB = 1001, 1002


@pytest.fixture(scope="module")
def corpus(hall):
    return hall.version({"train/a": b"text"})


def janitor_of(mounted):
    return int(subprocess.check_output(["pgrep", "-P", str(mounted.process.pid)]))


def survives_signals(process):
    """Whether it has started so far that it catches SIGQUIT, which comes after the others."""
    caught = Path(f"/proc/{process}/status").read_text().partition("SigCgt:")[2].split()[0]
    return int(caught, 16) >> (signal.SIGQUIT - 1) & 1


def test_mistakes_say_what_to_do(mount, corpus):
    for version, advice in (
        (f"s3://{corpus}", f"strongroom dataset tag s3://{corpus} v1"),
        (f"s3://{corpus}--v2", f"strongroom dataset ls s3://{corpus}`"),
        (f"s3://{corpus}--v1/tra", "has no folder tra/"),
    ):
        refused = mount(version, must=False)
        assert refused.process.returncode == 1
        assert advice in refused.log.read_text()
    first = mount(f"s3://{corpus}--v1")
    second = mount(f"s3://{corpus}--v1", home=first.folder.parent, must=False)
    assert "has a mount already" in second.log.read_text()
    inside = ["--cache", "home/folder/cache", "--cache-size", "1GB"]
    refused = mount(f"s3://{corpus}--v1", *inside, home=Path("home"), must=False)
    assert "cannot be inside" in refused.log.read_text()
    assert not refused.folder.exists()


def test_without_fuse_the_error_says_what_to_install(mount, corpus):
    hide = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /dev && exec "$@"', "sh"]
    refused = mount(f"s3://{corpus}--v1", before=hide, must=False)
    assert "apt install fuse3" in refused.log.read_text()


def test_a_killed_mount_leaves_no_hung_folder(mount, corpus):
    killed = mount(f"s3://{corpus}--v1")
    os.open(killed.folder / "train/a", os.O_RDONLY)
    assert until(lambda: survives_signals(janitor_of(killed)), pause=0.05)
    for name in ("USR1", "TERM"):
        shell("kill", f"-{name}", janitor_of(killed))
    killed.process.kill()
    assert until(lambda: "folder" not in os.listdir(killed.folder.parent), pause=0.05)

    # A folder that was there before would pass for a data set without files.
    killed.folder.mkdir()
    killed = mount(f"s3://{corpus}--v1", home=killed.folder.parent)
    janitor = Path(f"/proc/{janitor_of(killed)}/exe")
    killed.process.kill()
    assert until(lambda: not janitor.exists(), pause=0.05)
    with pytest.raises(OSError, match="not connected"):
        os.listdir(killed.folder)

    # Its janitor is killed, too.
    killed = mount(f"s3://{corpus}--v1")
    shell("kill", "-9", janitor_of(killed), str(killed.process.pid))
    killed.process.wait()
    assert is_mounted(killed.folder)
    again = mount(f"s3://{corpus}--v1", home=killed.folder.parent)
    assert (again.folder / "train/a").read_text() == "text"
    shell("umount", again.folder)
    assert again.process.wait(30) == 0


def test_a_mount_in_the_background_waits_for_a_gateway(hall, mount, gateways):
    bucket = hall.version({"run": b"#!/bin/sh\necho ran", "_a.jsonl.srindex": bytes(5102)})
    hall.service("kill", *gateways)
    threading.Timer(2, hall.service, ["start", *gateways]).start()
    mounted = mount(f"s3://{bucket}--v1", "--background", "--file-mode", "555")
    assert mounted.process.wait(30) == 0
    assert shutil.disk_usage(mounted.folder).used == 5120
    assert os.listdir(mounted.folder) == ["run"]
    assert subprocess.check_output([mounted.folder / "run"]) == b"ran\n"
    shell("umount", mounted.folder)


def test_a_mount_in_the_background_keeps_no_pipe_and_no_folder(hall, corpus):
    home, folder = Path("working").absolute(), Path("detached").absolute()
    home.mkdir()
    mount_volume(home, 1)
    command = [hall.program, "mount", f"s3://{corpus}--v1", "../detached", "--background"]
    files = {"AWS_SHARED_CREDENTIALS_FILE": "../credentials", "AWS_CA_BUNDLE": f"../{hall.ca}"}
    environment = hall.client_environment() | files
    options = {"cwd": home, "env": environment, "capture_output": True, "timeout": 60}
    assert b"is mounted" in subprocess.run(command, check=True, **options).stdout
    assert b"has a mount already" in subprocess.run(command, check=False, **options).stderr
    shell("umount", home)
    assert (folder / "train/a").read_text() == "text"
    shell("umount", folder)


def test_an_aborted_mount_fails(mount, corpus):
    aborted = mount(f"s3://{corpus}--v1")
    held = os.open(aborted.folder / "train/a", os.O_RDONLY)
    if subprocess.run(["umount", "-f", aborted.folder]).returncode == 0 or not IS_REAL_ROOT:
        pytest.skip("only the real root can abort a mount")
    assert aborted.process.wait(30) == 1
    assert "was aborted" in aborted.log.read_text()
    with contextlib.suppress(OSError):
        os.close(held)


@pytest.mark.parametrize("name", ["SIGTERM", "SIGUSR1"])
def test_a_handler_runs_while_its_program_waits_for_the_cluster(
    hall, mount, corpus, gateways, name
):
    mounted = mount(f"s3://{corpus}--v1", "--wait", "600")
    hall.service("kill", *gateways)
    program = f"import signal, sys; signal.signal(signal.{name}, lambda *_: sys.exit(7))\n"
    reader = subprocess.Popen(
        [sys.executable, "-c", program + "open(sys.argv[1])", mounted.folder / "train/a"]
    )
    assert until(lambda: "waiting for the cluster" in mounted.log.read_text())
    reader.send_signal(signal.Signals[name])
    assert reader.wait(60) == 7


def test_a_reader_in_another_namespace_can_be_killed(hall, mount, corpus, gateways):
    mounted = mount(f"s3://{corpus}--v1", before=["unshare", "--pid", "--fork"])
    hall.service("kill", *gateways)
    reader = subprocess.Popen(["cat", mounted.folder / "train/a"])
    assert until(lambda: "waiting for the cluster" in mounted.log.read_text())
    reader.kill()
    reader.wait(30)
    shell("umount", mounted.folder)
    assert mounted.process.wait(30) == 0


def test_a_mount_that_ends_leaves_its_successor(mount, corpus):
    first = mount(f"s3://{corpus}--v1")
    os.open(first.folder / "train/a", os.O_RDONLY)
    shell("umount", "--lazy", first.folder)
    second = mount(f"s3://{corpus}--v1", home=first.folder.parent)
    assert first.end() == 0
    assert (second.folder / "train/a").read_text() == "text"


def test_a_mount_that_does_not_answer_is_named(mount, corpus):
    frozen = mount(f"s3://{corpus}--v1")
    frozen.process.send_signal(signal.SIGSTOP)
    refused = mount(f"s3://{corpus}--v1", home=frozen.folder.parent, must=False)
    frozen.process.send_signal(signal.SIGCONT)
    assert "has a mount that does not answer" in refused.log.read_text()


@pytest.fixture
def shared_host(hall):
    """What a login node has: users, /dev/fuse for everybody, and the program and a key for Ada."""
    if not IS_REAL_ROOT:
        pytest.skip("other users need the real root")
    home = Path("/mnt")
    mount_volume(home, 16)
    home.chmod(0o777)
    os.mknod(home / "fuse", stat.S_IFCHR, os.stat("/dev/fuse").st_rdev)
    (home / "fuse").chmod(0o666)
    (home / "passwd").write_text(f"root:x:0:0::/:/bin/sh\nada:x:{ADA}:{ADA}::/mnt:/bin/sh\n")
    (home / "strongroom").touch()
    bound = {"/dev/fuse": home / "fuse", "/etc/passwd": home / "passwd"}
    bound[home / "strongroom"] = hall.program
    for target, source in bound.items():
        shell("mount", "--bind", source, target)
    for file in ("credentials", hall.ca):
        os.chmod(shutil.copy(file, home), 0o644)
    files = {"AWS_SHARED_CREDENTIALS_FILE": "/mnt/credentials", "AWS_CA_BUNDLE": "/mnt/ca.pem"}
    yield hall.client_environment() | files
    shell("umount", "--lazy", *bound, home)


def as_user(user):
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"]


def can_read(user, folder):
    read = subprocess.run([*as_user(user), "cat", folder / "train/a"], capture_output=True)
    return read.stdout == b"text"


def test_only_the_ordinary_user_who_mounted_can_read(corpus, shared_host):
    command = ["/mnt/strongroom", "mount", f"s3://{corpus}--v1"]
    for end in ("terminate", "kill"):
        mounted = Mount([*as_user(ADA), *command], Path("/mnt"), shared_host)
        assert mounted.ok, mounted.log.read_text()
        assert [can_read(it, mounted.folder) for it in (ADA, BOB, 0)] == [True, False, False]
        getattr(mounted.process, end)()
        mounted.process.wait(30)
        assert until(lambda: not is_mounted("/mnt/folder"), pause=0.05)

    shared = Mount([*command, "--allow-other"], Path("/mnt"), shared_host)
    assert can_read(BOB, shared.folder)
    assert shared.end() == 0
