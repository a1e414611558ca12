"""The commands that ask a running cluster. Those between sites are in `transfer_jobs.py`."""

from __future__ import annotations

import json

from cluster import Cluster
from stock import DAILY, READING, TRAIN

NAMES = "kind,number,name\nlevel,0,OPEN\nlevel,3,SECRET\n"


def access(c: Cluster, turn: int) -> None:
    name = f"person-{turn}"
    c.write("reading.json", READING)
    c.write("names.csv", NAMES)
    c.run("label load names.csv")
    c.run("label ls")
    c.run("label show SECRET")
    c.run(f"user add {name}")
    old = c.run(f"key add {name} --json").json()["id"]
    key = c.run(f"key rotate {old} --json").json()["id"]
    for line in (
        f"key ls {name}",
        f"key disable {key}",
        f"key enable {key}",
        f"key rm {key}",
        "key rule --operators 2",
        f"key approve {name} --label SECRET",
        f"user group add {name}",
        f"user group join {name} {name}",
        f"user group leave {name} {name}",
        f"user group rm {name}",
        f"user policy set {name} reading reading.json",
        f"user policy get {name} reading",
        f"user policy ls {name}",
        f"user policy rm {name} reading",
        f"share set --user {name} --weight 2",
        "share ls",
        f"user rm {name}",
        f"kms-key add {name}",
        f"kms-key disable {name}",
        f"kms-key enable {name}",
        "kms-key ls",
        "directory ls",
        "operator ls",
        "tenant stat 0",
        "tenant quota 0 --none",
    ):
        c.run(line)
    c.both("key rule --operators 1", "one operator")
    c.run("share set --tenant 0 --reset", "tenant")
    # It looks at every object, for those that need the key.
    c.run(f"kms-key rm {name}", each=True)
    for line in ("user ls", "user group ls", "tenant ls", "policy check"):
        c.run(line, each=True)
    c.run("key ls", "all", each=True)
    for file in ("policies", "user_mappings", "groups", "group_mappings", "stsuser_mappings"):
        c.write(f"iam/{file}.json", "{}")
    c.write("iam/svcaccts.json", "{}")
    c.write("iam/users.json", json.dumps({f"imported-{turn}": {"status": "enabled"}}))
    # It also names the accounts that only the cluster has.
    c.run("user import iam", each=True)


def bucket_commands(c: Cluster, turn: int) -> None:
    name = f"changed-{turn}"
    c.s3("", f"PUT /{name}")
    c.s3("", f"PUT /{name}/object", "changed")
    for line in (
        "bucket stat plain",
        "bucket quota corpus --none",
        "bucket class corpus flash",
        "bucket carry-over corpus --for 0d",
        "bucket release corpus",
        f"bucket rotate-key {name}",
        f"recode start {name} --profile 1+1",
        "recode status",
        f"recode stop {name}",
        f"bucket relabel {name} 'level 3'",
        "audit report --object plain/object",
    ):
        c.run(line)
    c.run("audit report --dataset plain", "bucket")
    c.run("audit report --user user-0001", "user")
    c.run("bucket stat corpus", "with its versions", each=True)
    c.run("bucket ls", each=True)
    # A steward raises a label only up to that of another of their keys.
    key = c.run("key add root --label 'level 3' --json").json()["id"]
    for raised in ("by-call", "by-command"):
        c.s3("", f"PUT /{raised}-{turn}")
    c.s3("PutBucketLabel", f"PUT /by-call-{turn}?label=level%203")
    c.run(f"dataset label s3://by-command-{turn} 'level 3'")
    c.run(f"key rm {key}")


def datasets(c: Cluster, turn: int) -> None:
    new = f"v{3000 + turn}"
    c.write("manifest", c.run("dataset manifest s3://corpus v45").body)
    for line in (
        f"dataset tag s3://corpus {new}",
        f"dataset rm s3://corpus {new}",
        "dataset show s3://corpus v45",
        "dataset diff s3://corpus v44 v45",
        "dataset status s3://corpus v45",
        "dataset stage s3://corpus v45",
        "dataset unstage s3://corpus v45",
        f"dataset fork s3://corpus v45 s3://fork-{turn} --create",
        f"dataset import s3://corpus/train/ s3://imported-{turn} --create --tag v1",
        f"dataset verify manifest --ca {c.data}/ca.pem --against s3://corpus--v45",
        "dataset where plain/object",
    ):
        c.run(line)
    c.run("dataset ls s3://corpus", each=True)
    c.run(f"dataset where corpus/{TRAIN[0]}", "in all versions", each=True)


def takedowns(c: Cluster, turn: int) -> None:
    begin = "destroy begin --reason order"
    c.write("keys", "\n".join(TRAIN))
    c.write("duplicates", "\n".join(f"00/{number:02}" for number in range(100)))
    c.run(f"{begin} --dry-run --erase-list keys --in corpus", "dry run of a list")
    c.run(f"{begin} --dry-run --erase corpus/{TRAIN[0]}", "dry run of a record")
    c.run(f"{begin} --dry-run --dataset corpus--v45", "dry run of a data set version")
    c.run(f"{begin} --dry-run --bucket plain", "dry run of a bucket")
    # These name every object version, and every equal object.
    c.run(f"{begin} --dry-run --erase corpus/{DAILY[0]}", "dry run of a rewritten key", each=True)
    c.run(f"{begin} --dry-run --erase-list duplicates --in scraped", "duplicates", each=True)
    c.s3("", f"PUT /spared-{turn}")
    request = c.run(f"{begin} --bucket spared-{turn} --json").json()["request"]
    number = c.run(f"destroy approve {request} --json", operator=2).json()["number"]
    c.run("destroy status")
    c.run(f"destroy cancel {number}")


def operation(c: Cluster, turn: int) -> None:
    token = c.run("token create --role gateway --json").json()["number"]
    proposal = c.run("metadata time add 1m --reason outage --json").json()["number"]
    c.run(f"metadata time approve {proposal} 1m", operator=2)
    for line in (
        "status",
        "events",
        "jobs",
        "top",
        "crypto status",
        "token ls",
        f"token rm {token}",
        "node add",
        "disk ls",
        "server ls",
        "server name 1 first",
        "server rack 1 north",
        "server may-stop 1",
        "maintenance start --all --for 1h",
        "maintenance ls",
        "maintenance end --all",
        "repair status",
        "repair pause",
        "repair resume",
        "repair limit none",
        "rebalance stop",
        "rebalance start",
        "rebalance status",
        "scrub status",
        "group create",
        f"settings set backup_keep {10 + turn}",
        "metadata status",
        "metadata time status",
        "metadata level",
        "metadata raise",
        "metadata release",
        "recovery status",
    ):
        c.run(line)


def whole_cluster(c: Cluster, turn: int) -> None:
    """Their job is everything that is stored or recorded."""
    for line in (
        "metrics",
        f"support bundle --output {c.name}-{turn}.tar",
        "unreadable ls",
        "server revoke 1 --dry-run",
        "check",
        "metadata audit",
        f"metadata backup turn-{turn}",
        "audit verify",
    ):
        c.run(line, each=True)


def lineage(c: Cluster, turn: int) -> None:
    c.run(f"dataset show {c.last_link}", "ancestors", each=True)
    c.run("dataset show s3://chain-0 v1", "descendants", each=True)
    c.run(f"dataset tag s3://plain v{3000 + turn} --from chain-0--v1", "with an input")
    c.run(f"dataset rm s3://plain v{3000 + turn}", "with an input")


STORIES = [access, bucket_commands, datasets, lineage, takedowns, operation, whole_cluster]
