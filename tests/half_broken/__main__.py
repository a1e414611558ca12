"""Crosses each role with each way of being half broken, on a cluster of processes for each row.

A row is ROLE:FAULT, or ROLE:FAULT:PEER for another far end of a cut link. `+` joins two faults.
In each row boto3 sees no failure through a ready gateway, `status` and the events name the culprit
within 30 s, and all that was acknowledged reads afterwards.
"""

import argparse
import concurrent.futures
import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

from .faults import FAULTS

ROLES = ("leader", "follower", "reader", "storage", "gateway")
TABLE = [f"{role}:{fault}" for role in ROLES for fault in FAULTS if fault != "cut-from-metadata"]
TABLE += ["storage:cut-from-metadata", "gateway:cut:storage"]
TABLE += ["leader:volume-hangs+gateway:cut:follower", "leader:large-frames+storage:cut:follower"]
USUAL_WITHIN = 10


def options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("cargo xtask half-broken", description=__doc__)
    add = parser.add_argument
    add("rows", nargs="*", default=TABLE, metavar="ROW", help="default: the whole table")
    add("--program", type=Path, help="default: a build of the workspace")
    add("--folder", type=Path, required=True, help="where the logs of failed rows stay")
    add("--jobs", type=int, default=1, help="rows at a time")
    add("--timed", action="store_true", help=f"fail unless latency is usual after {USUAL_WITHIN} s")
    add("--earlier", type=Path, metavar="PROGRAM", help="half of the servers still run this one")
    add("--overload", type=float, metavar="MINUTES", help="no fault: load must bring no election")
    return parser.parse_args()


def run(row: str, given: argparse.Namespace) -> bool:
    folder = given.folder.absolute() / row.replace(":", "-")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    job = {"row": row, "program": str(given.program.absolute()), "overload": given.overload}
    job["earlier"] = given.earlier and str(given.earlier.absolute())
    worker = [sys.executable, "-P", "-m", "half_broken.row", json.dumps(job)]
    environment = {
        "PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin",
        "PYTHONPATH": str(Path(__file__).parents[1]),
        "PYTHONDONTWRITEBYTECODE": "1",
        "AWS_CONFIG_FILE": os.devnull,
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    command = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--mount", *worker]
    with (folder / "test.log").open("w") as log:
        subprocess.run(command, cwd=folder, env=environment, stdout=log, stderr=log)
    if not (folder / "result.json").exists():
        said = (folder / "test.log").read_text()[-3000:]
        print(f"| {row} | FAILED; the logs are in {folder} |\n{said}", flush=True)
        return False
    result = json.loads((folder / "result.json").read_text())
    if given.overload:
        print(f"{result['written']} objects in {given.overload} minutes, and no election")
    else:
        cells = [f"{result[it]:.0f} s" for it in ("usual", "named")] + [" ".join(result["unready"])]
        print(f"| {row} | {' | '.join(cells)} |", flush=True)
    if given.timed and result.get("usual", 0) > USUAL_WITHIN:
        return False
    shutil.rmtree(folder)
    return True


def main() -> None:
    given = options()
    rows = ["overload"] if given.overload else given.rows
    if not given.overload:
        print("| row | usual latency after | named after | not ready |\n| --- | --- | --- | --- |")
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(given.jobs) as pool:
        passed = list(pool.map(lambda row: run(row, given), rows))
    failed = [row for row, ok in zip(rows, passed, strict=True) if not ok]
    print(f"\n{sum(passed)} passed, {len(failed)} failed in {time.monotonic() - began:.0f}s")
    if failed:
        sys.exit(f"failed: {' '.join(failed)}")


main()
