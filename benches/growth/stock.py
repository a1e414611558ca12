"""What the clusters store: the data of the jobs, and six dimensions that grow beside it.

corpus    keeps object versions. train/ never changes; each data set version rewrites daily/
scraped   has the duplicates
plain     stays small
chain-N   their versions are one chain of inputs
"""

from __future__ import annotations

import io
import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pyarrow
import pyarrow.parquet
from cluster import Cluster, tar

FACTOR = 10
ACCOUNT = "arn:aws:iam::000000000000"
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
TRAIN = [f"train/{number:03}" for number in range(100)]
DAILY = [f"daily/{number:03}" for number in range(20)]
PLACEHOLDER = b"this picture is no longer available"
USERS = 200


def policy(**statement: object) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


READING = policy(Action="s3:GetObject", Resource="*")
TRUST = policy(Action="sts:AssumeRole", Principal={"AWS": f"{ACCOUNT}:root"})


@dataclass
class Dimension:
    name: str
    base: int
    add: Callable[[Cluster, int], None]
    """Adds the item with this number."""
    threads: int = 8

    def fill(self, cluster: Cluster, numbers: range) -> None:
        with ThreadPoolExecutor(self.threads) as threads:
            list(threads.map(lambda number: self.add(cluster, number), numbers))

    def grow(self, cluster: Cluster) -> None:
        self.fill(cluster, range(self.base, FACTOR * self.base))


def add_version(cluster: Cluster, day: int) -> None:
    cluster.put("corpus", {key: f"{key} of day {day:04}".encode() for key in DAILY})
    cluster.s3("", f"PUT /corpus?dataset=v{day + 1}")


def add_bucket(cluster: Cluster, number: int) -> None:
    cluster.s3("", f"PUT /bucket-{number:04}")
    cluster.s3("", f"PUT /bucket-{number:04}/object", f"object {number}")


def add_users(cluster: Cluster, group: int) -> None:
    """A group of ten users with keys, and two roles."""
    cluster.iam("CreateGroup", GroupName=f"group-{group:03}")
    for number in range(10 * group, 10 * group + 10):
        user = f"user-{number:04}"
        cluster.iam("CreateUser", UserName=user)
        cluster.iam("CreateAccessKey", UserName=user)
        cluster.iam("AddUserToGroup", UserName=user, GroupName=f"group-{group:03}")
        if number % 5 == 0:
            cluster.iam("CreateRole", RoleName=f"role-{number:04}", AssumeRolePolicyDocument=TRUST)


def add_policy(cluster: Cluster, number: int) -> None:
    """A policy of the tenant, attached to a user, and a policy of that user."""
    name, user = f"policy-{number:04}", f"user-{number % USERS:04}"
    cluster.iam("CreatePolicy", PolicyName=name, PolicyDocument=READING)
    cluster.iam("AttachUserPolicy", UserName=user, PolicyArn=f"{ACCOUNT}:policy/{name}")
    cluster.iam("PutUserPolicy", UserName=user, PolicyName=name, PolicyDocument=READING)


def add_duplicates(cluster: Cluster, hundred: int) -> None:
    cluster.put("scraped", {f"{hundred:02}/{number:02}": PLACEHOLDER for number in range(100)})


def add_link(cluster: Cluster, number: int) -> None:
    """A version that is made from the one before."""
    bucket, version = f"chain-{number // 1000}", number % 1000 + 1
    if version == 1:
        cluster.s3("", f"PUT /{bucket}")
    inputs = [f"chain-{(number - 1) // 1000}--v{(number - 1) % 1000 + 1}"] if number else []
    cluster.s3("", f"PUT /{bucket}?dataset=v{version}", json.dumps({"from": inputs}))
    cluster.last_link = f"s3://{bucket} v{version}"


DIMENSIONS = [
    # A bucket has at most 1000 versions.
    Dimension("versions", 90, add_version, threads=1),
    Dimension("buckets", 200, add_bucket),
    Dimension("users", USERS // 10, add_users),
    Dimension("policies", 100, add_policy),
    Dimension("duplicates", 5, add_duplicates),
    Dimension("inputs", 1000, add_link, threads=1),
]


def fill_base(cluster: Cluster) -> None:
    for bucket in ("corpus", "scraped", "plain"):
        cluster.s3("", f"PUT /{bucket}")
    cluster.s3("", "PUT /corpus?versioning", VERSIONING)
    cluster.put("corpus", {key: f"sample {key}".encode() for key in TRAIN} | sample_files())
    cluster.put("plain", {"object": b"plain"})
    cluster.write("everything.json", policy(Action=["iam:*", "sts:*"], Resource="*"))
    cluster.run("user policy set root administration everything.json")
    for dimension in DIMENSIONS:
        dimension.fill(cluster, range(dimension.base))


def sample_files() -> dict[str, bytes]:
    """A file for each kind of samples in the Python package."""
    texts = [f"text {number}" for number in range(20)]
    table = io.BytesIO()
    pyarrow.parquet.write_table(pyarrow.table({"text": texts}), table)
    return {
        "shards/0.tar": tar({f"{text[5:]}.txt": text.encode() for text in texts}),
        "tokens/0.bin": bytes(range(256)) * 8,
        "lines/0.jsonl": "".join(json.dumps({"text": text}) + "\n" for text in texts).encode(),
        "rows/0.parquet": table.getvalue(),
        **mds([text.encode() for text in texts]),
    }


def mds(texts: list[bytes]) -> dict[str, bytes]:
    """A shard is the number of samples, their offsets, and each sample behind its length."""

    def word(number: int) -> bytes:
        return number.to_bytes(4, "little")

    samples = [word(len(text)) + text for text in texts]
    offsets = [4 * (len(samples) + 2)]
    for sample in samples:
        offsets.append(offsets[-1] + len(sample))
    shard = b"".join([word(len(samples)), *map(word, offsets), *samples])
    entry = {
        "format": "mds",
        "version": 2,
        "samples": len(samples),
        "column_names": ["text"],
        "column_encodings": ["str"],
        "column_sizes": [None],
        "compression": None,
        "raw_data": {"basename": "0.mds", "bytes": len(shard), "hashes": {}},
        "zip_data": None,
    }
    index = json.dumps({"version": 2, "shards": [entry]})
    return {"mds/0.mds": shard, "mds/index.json": index.encode()}
