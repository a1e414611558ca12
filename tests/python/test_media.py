"""Media as devices: what they have really kept, and their further folders."""

import json
import os
import pathlib
import random
import subprocess
from collections.abc import Iterator

import pytest
from halls import Hall, two_halls
from steward import MIB

# The export's files lose three blocks of one row on the device, below the kernel's cache.
ON_A_FAILING_DEVICE = """
truncate -s 32M device && mkfs.ext4 -q -b 4096 device && mkdir mounted
mount -o loop device mounted
strongroom dataset export s3://corpus v1 mounted --to hall-b --medium-size 64GB
strongroom dataset check mounted
for file in mounted/*.SRT/*.00[2-4]; do
    first=$(filefrag -e "$file" | awk '$1 == "0:" { print $4 + 0 }')
    dd if=/dev/urandom of=device bs=4096 seek=$((first + 1)) count=1 conv=notrunc status=none
done
strongroom dataset check mounted || echo "the check has failed"
strongroom dataset export s3://corpus v1 mounted --to hall-b
strongroom dataset check mounted
"""


@pytest.fixture(scope="module")
def halls(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Hall, Hall]]:
    with two_halls(tmp_path_factory.mktemp("halls")) as (a, b):
        a.s3.create_bucket(Bucket="corpus")
        a.s3.put_object(Bucket="corpus", Key="shard", Body=random.Random(1).randbytes(2 * MIB))
        a.run("strongroom dataset tag s3://corpus v1")
        yield a, b


@pytest.mark.skipif(
    os.geteuid() != 0 or not pathlib.Path("/dev/loop-control").exists(),
    reason="a loop device takes root",
)
def test_check_and_export_read_the_device(halls: tuple[Hall, Hall]) -> None:
    a, _ = halls
    (a.desk / "device.sh").write_text(ON_A_FAILING_DEVICE)
    said = a.run("unshare --mount sh -e device.sh")
    assert "the check has failed" in said and said.count("without damage") == 2, said


def test_groups_in_further_folders_count(halls: tuple[Hall, Hall]) -> None:
    a, b = halls
    (a.desk / "large").mkdir()
    export = "strongroom dataset export s3://corpus v1 large --to hall-b"
    written = a.json(export)["written_bytes"]
    (folder,) = (a.desk / "large").iterdir()
    further = folder / "MORE.SRT/MORE.SRT"
    further.mkdir(parents=True)
    for file in list(folder.glob("0*")):
        file.rename(further / file.name)
    assert a.json(export)["written_bytes"] == 0
    for path in (folder.parent, folder):
        command = [a.program, "dataset", "check", path, "--json"]
        found = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
        assert written <= found["bytes"] < 2 * written
    b.run("strongroom dataset import large s3://corpus --create")
    assert b.state("corpus--v1") == a.state("corpus--v1")
