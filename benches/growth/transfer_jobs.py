"""The operations and commands between sites. Each cluster is the other site of its peer."""

from __future__ import annotations

from typing import Any

from cluster import Cluster


def introduce(c: Cluster) -> None:
    c.write("site.json", c.peer.run("site show").body)
    c.both(f"site add {c.peer.name} site.json --label 0=0")


def sites(c: Cluster, turn: int) -> None:
    """What leaves the bucket with the many versions."""
    far = c.peer.name
    c.run("site show")
    c.write("site.json", c.peer.run("site show").body)
    c.run(f"site rm {far}")
    c.both(f"site add {far} site.json --label 0=0")
    c.both(f"site approve {far} corpus v45", "version")
    c.run("site ls")
    export = c.s3("ExportDatasetVersion", f"POST /corpus?export&site={far}&version=v45&since=v44")
    number = export.json()["transfer"]["number"]
    c.s3("PlanTransferPack", f"GET /corpus?export={number}&plan")
    c.s3("GetTransferPack", f"GET /corpus?export={number}")
    c.s3("ListTransfers", "GET /corpus?transfers")
    c.s3("ExchangeSiteLetters", "POST /corpus?letters", "[]")
    c.run(f"dataset export s3://corpus v45 {medium(c, f'corpus-{turn}')} --to {far}")
    c.run("dataset transfers s3://corpus")
    c.run("site decline corpus")
    c.run(f"site withdraw {far} corpus")


def sending(c: Cluster, turn: int) -> None:
    carry(c, f"sent-by-{c.name}-{turn}")


def receiving(c: Cluster, turn: int) -> None:
    carry(c.peer, f"sent-to-{c.name}-{turn}")


def carry(home: Cluster, bucket: str) -> None:
    """A new bucket travels by calls, on a medium and by replication. Then the sites swap roles."""
    far, url = home.peer, f"s3://{bucket}"
    for cluster in (home, far):
        cluster.s3("", f"PUT /{bucket}")
    for version in ("v1", "v2"):
        home.put(bucket, {f"{version}/{number}": b"sent" for number in range(20)})
        home.s3("", f"PUT /{bucket}?dataset={version}")

    export = home.s3("", f"POST /{bucket}?export&site={far.name}&version=v1").json()
    pack = home.s3("", f"GET /{bucket}?export={export['transfer']['number']}").body
    with far.job("ImportDatasetVersion"):
        repeat(far, f"POST /{bucket}?import", export["header"], "pack")
    far.s3("PutTransferPack", f"POST /{bucket}?pack", pack)
    receipt = repeat(far, f"POST /{bucket}?import", export["header"], "receipt")
    home.s3("PutTransferReceipt", f"POST /{bucket}?receipt", receipt)

    folder = medium(home, bucket)
    home.run(f"dataset export {url} v2 {folder} --to {far.name} --since v1", "difference")
    far.run(f"dataset import {folder} {url} --receipt {bucket}.json", "medium")
    home.run(f"dataset confirm {url} {bucket}.json")

    target = f"--target-endpoint {far.endpoint} --target-profile {far.name}"
    home.both(f"site approve {far.name} {bucket} --replicate")
    home.put(bucket, {"later": b"sent"})
    with far.job("dataset replicate: at the mirror"):
        home.run(f"dataset replicate {url} --to {far.name} --once {target}")
    home.run(f"dataset compare {url} v2 {target}")
    home.run(f"dataset failover-check {url} {target}")
    far.s3("RecallMirrorState", f"POST /{bucket}?recall&at=9000000000000")
    far.run(f"dataset recall {url} 0m")
    home.run(f"site withdraw {far.name} {bucket}", "replication")
    home.run(f"dataset demote {url}")
    far.run(f"dataset promote {url}")
    far.s3("DemoteBucket", f"POST /{bucket}?demote")
    with home.job("PromoteMirror"):
        repeat(home, f"POST /{bucket}?promote", "", "writable")


def repeat(c: Cluster, line: str, body: str, field: str) -> Any:
    """Repeats a call until its answer has this field."""
    for _ in range(1000):
        found = c.s3("", line, body).json().get(field)
        if found is not None and found is not False:
            return found
    raise AssertionError(f"{line} gives no {field}")


def medium(c: Cluster, name: str) -> str:
    folder = c.desk / f"medium-of-{c.name}-{name}"
    folder.mkdir()
    return folder.name


STORIES = [sites, sending, receiving]
