"""Replication as a service of `strongroom deploy`, from a deployed cluster to a trial one."""

import contextlib
import os
import pathlib
import random
import subprocess
from collections.abc import Iterator

import pytest
from halls import Hall, wait_until

UNIT = pathlib.Path(__file__).parents[2] / "deploy/systemd/strongroom-replication@.service"
# In place of systemd: service.sh VERB ROLE. A replication gets only what its unit gives it.
SERVICE = """
runs() { grep -qs . "/proc/$(cat "$1.pid" 2>/dev/null || echo none)/cmdline"; }
case $1 in
running) runs "$2"; exit ;;
stop | restart) runs "$2" && kill -9 "$(cat "$2.pid")"; while runs "$2"; do sleep 0.05; done ;;
esac
case $1:$2 in
stop:*) exit 0 ;;
*:replication@*)
    (cd "data/$2" && exec env -i sh -c "set -a; . ./environment; exec $(cat ../../command)") \\
        </dev/null >>"$2.log" 2>&1 & ;;
*) strongroom "$2" --config "data/$2/$2.toml" </dev/null >>"$2.log" 2>&1 & ;;
esac
echo $! >"$2.pid"
"""
FILE = """
profile = "2+1"
[commands]
shell = "sh -c"
user = ""
data = "{desk}/data/{{role}}"
start = "sh service.sh start {{role}}"
restart = "sh service.sh restart {{role}}"
stop = "sh service.sh stop {{role}}"
running = "sh service.sh running {{role}}"
[servers.node1]
host = "{host}"
listen = "{host}"
roles = ["metadata", "storage", "gateway"]
disks = ["{desk}/disk-{{0..2}}"]
[replication.hall-b]
server = "node1"
buckets = ["corpus"]
key = "here.key"
target_key = "there.key"
target_endpoint = "https://{far}"
target_ca = "hall-b-data/ca.pem"
interval = 1
"""
ROLE = "replication@hall-b"


class Site:
    """One machine with all roles, at an address of this host that hardly anybody else uses."""

    def __init__(self, far: Hall):
        self.desk, self.program = far.desk, far.program
        self.host = f"127.{random.randint(1, 254)}.{random.randint(0, 254)}.1"
        (command,) = (it for it in UNIT.read_text().splitlines() if it.startswith("ExecStart="))
        command = command.replace("ExecStart=/usr/bin/strongroom", str(self.program))
        (self.desk / "command").write_text(command.replace("%i", "hall-b"))
        (self.desk / "service.sh").write_text(SERVICE)
        file = FILE.format(desk=self.desk, host=self.host, far=far.addresses["--s3-tls"])
        (self.desk / "cluster.toml").write_text(file)
        for disk in range(3):
            (self.desk / f"disk-{disk}").mkdir()

    def run(self, line: str, code: int = 0) -> str:
        environment = {
            "PATH": f"{self.program.parent}:{os.environ['PATH']}",
            "STRONGROOM_CLUSTER": str(self.desk / "operator/profile.toml"),
            "AWS_ENDPOINT_URL": f"https://{self.host}:9443",
            "AWS_CA_BUNDLE": "operator/ca.pem",
            "AWS_SHARED_CREDENTIALS_FILE": "here.key",
            "AWS_PROFILE": "steward",
        }
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        done = subprocess.run(
            line, shell=True, cwd=self.desk, env=environment, text=True, timeout=600, **pipes
        )
        assert done.returncode == code, f"{line}\n{done.stdout}"
        return done.stdout

    def both(self, line: str) -> None:
        self.run(f"{line} && {line} --cluster operator/second.toml")

    def close(self) -> None:
        for role in (ROLE, "gateway", "storage", "metadata"):
            self.run(f"sh service.sh stop {role}")


@pytest.fixture
def sites(tmp_path: pathlib.Path) -> Iterator[tuple[Site, Hall]]:
    with (
        contextlib.closing(Hall("hall-b", tmp_path, "GEHEIM", False)) as far,
        contextlib.closing(Site(far)) as near,
    ):
        yield near, far


def test_the_file_starts_restarts_and_removes_replication(sites: tuple[Site, Hall]) -> None:
    near, far = sites
    apply, plan = "strongroom deploy apply cluster.toml", "strongroom deploy plan cluster.toml"

    def delivers(name: str) -> None:
        near.run(f"mkdir -p in && echo {name} >in/{name} && strongroom dataset import in corpus")

        def has_arrived() -> bool:
            with contextlib.suppress(far.s3.exceptions.ClientError):
                return bool(far.s3.head_object(Bucket="corpus", Key=name))
            return False

        wait_until(has_arrived, 60)

    assert "needs the cluster first" in near.run(apply)
    assert "files are missing" in near.run(plan)
    near.run("strongroom user add steward && strongroom key add steward >here.key")
    far.run("strongroom key add steward >there.key")
    near.run("chmod 644 here.key there.key")
    assert "chmod 600" in near.run("strongroom deploy check cluster.toml", code=1)
    near.run("chmod 600 here.key there.key")
    assert "does not know that site" in near.run(plan)

    second = "--role operator --node 2 --out operator/second.pem --data data/metadata"
    near.run(f"strongroom certificate {second}")
    near.run("sed s/operator.pem/second.pem/ operator/profile.toml >operator/second.toml")
    near.run("strongroom site show >hall-a.json")
    far.run("strongroom site show >hall-b.json")
    near.both("strongroom site add hall-b hall-b.json --label 0=0")
    far.both("strongroom site add hall-a hall-a.json --label 0=0")
    assert "no bucket is approved" in near.run(plan)
    near.run("mkdir empty && strongroom dataset import empty corpus --create")
    near.both("strongroom site approve hall-b corpus --replicate")
    near.run(apply)
    delivers("first")
    assert near.run(plan).endswith("the cluster is as the file says\n")

    before = near.run(f"cat {ROLE}.pid")
    assert "hall-b on node1 was restarted" in near.run("strongroom upgrade cluster.toml")
    assert near.run(f"cat {ROLE}.pid") != before
    delivers("second")

    near.run(f"echo 'leaving = true' >>cluster.toml && {apply}")
    near.run(f"sh service.sh running {ROLE} || test -e data/{ROLE}", code=1)
