"""This build opens and restores the clusters that released builds have stored."""

import json
import os
import re
import shutil
import ssl
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor
from operator import itemgetter
from pathlib import Path
from typing import Any

import pytest
from stored_cluster import (
    CHUNK,
    DISKS,
    MADE_IN,
    METADATA,
    OPENED_AT,
    SERVERS,
    TRAINING,
    Cluster,
    await_disk_copy,
    await_whole,
    content,
    digest,
    eventually,
    isolated,
    remove_rows,
    sides,
    without,
)

ARCHIVES = sorted((Path(__file__).parent / "clusters").glob("*.tar.xz"))
assert ARCHIVES, "there is no stored cluster"
MIB = 1 << 20
BACKUP = "backups/stored"
WITHOUT_DISK_COPY = ("3aa9d76", "d67501b3", "f8b42e9d")


def release(archive: Path) -> str:
    return archive.name.split(".")[0]


@pytest.fixture(params=ARCHIVES, ids=release)
def stored(request, tmp_path) -> tuple[Cluster, dict]:
    """A stopped cluster on the day after it was stored, and its `expected.json`."""
    folder = tmp_path / "cluster"
    folder.mkdir()
    with tarfile.open(request.param) as archive:
        # Python has filters from 3.11.4 on.
        archive.extraction_filter = getattr(tarfile, "tar_filter", None)
        archive.extractall(folder)
    for file in folder.glob("*/*.toml"):
        file.write_text(file.read_text().replace(str(MADE_IN), str(folder)))
    expected = json.loads((folder / "expected.json").read_text())
    program = Path(os.environ["STRONGROOM_BIN"])
    failures = request.session.testsfailed
    with isolated(program, folder, tmp_path, OPENED_AT) as cluster:
        cluster.keys = expected["keys"]
        yield cluster, expected
    # The servers reserve much space, so only the cluster of a failed test stays.
    if request.session.testsfailed == failures:
        shutil.rmtree(folder)


def test_a_stored_cluster_is_read_raised_and_written(stored):
    """Method: one metadata server is stored without its rows. It applies the stored snapshot and
    log, and must get the rows that the release has left on the others.
    """
    cluster, expected = stored
    answers = expected["answers"] + expected["later"]
    assert not (cluster.folder / METADATA[2] / "sled").exists()
    if expected["level"] >= 10:
        # The cluster keeps the old shards of a recoding only for a backup that it sees.
        shutil.copytree(cluster.folder / "kept/backup", cluster.folder / METADATA[0] / BACKUP)
    start(cluster, *SERVERS)
    assert cluster.json("metadata", "level")["level"] == max(expected["level"], 10)
    kept = list(cluster.folder.glob(f"*/backups/scheduled-level-{expected['level']}-*"))
    assert bool(kept) == (expected["level"] < 10)
    for backup in kept:
        cluster.until_it_works("metadata", "rehearse", "--backup", backup, "--keys", "kept/keys")
    assert cluster.json("settings")["settings"]["backup_hours"]["value"] == 24
    rows_are_equal(cluster)
    is_answered(cluster, answers)
    cluster.run("check", "--deep")
    evidence_holds(cluster, expected)
    if expected["level"] >= 9:
        directory_admits(cluster, expected)
        replication_is_remembered(cluster, expected)
    if expected["level"] >= 10:
        has_all_layouts(cluster, answers)
    if expected["level"] >= 11:
        lineage_holds(cluster, expected)

    raise_level(cluster)
    gets_copy_on_the_disks(cluster, expected)
    is_answered(cluster, answers)
    written = write(cluster, expected)
    if "media" in expected:
        written += finish_transfers(cluster, expected)
    if expected["level"] >= 10:
        finish_recoding(cluster)
        cancel_waiting_list(cluster, expected)
    if expected["level"] >= 11:
        marks_hold(cluster)
        lineage_goes_on(cluster, expected)
    cluster.stop()

    start(cluster, *SERVERS)
    rows_are_equal(cluster)
    is_answered(cluster, unchanged(answers) + written)
    evidence_holds(cluster, expected)
    if expected["level"] >= 7:
        trails_are_whole(cluster)


def test_stored_parity_replaces_a_disk(stored):
    cluster, expected = stored
    shutil.rmtree(cluster.folder / "storage" / DISKS[0])
    cluster.start(*SERVERS)
    reads = [it for it in expected["answers"] if "Body" in it["response"]]
    eventually(lambda: is_answered(cluster, reads[:1]))
    is_answered(cluster, reads)


def test_a_stored_backup_is_restored(stored):
    """Method: all metadata servers are lost. Each kind of kept key opens the backup in a rehearsal,
    and the newest kind in the restore. From level 10 on, the backup is older than the move of the
    slots, and than a recoding.
    """
    cluster, expected = stored
    for name in METADATA:
        shutil.rmtree(cluster.folder / name)
    kept = [["--keys", "kept/keys"]]
    if expected["level"] >= 8:
        kept.append(["--recovery-key", "kept/recovery.key"])
    for keys in kept:
        rehearsal = cluster.attempt("metadata", "rehearse", "--backup", "kept/backup", *keys)
        # Every row opens, but no server runs that could list the shards.
        assert rehearsal.returncode == 3, rehearsal.stdout + rehearsal.stderr
        assert "the shards could not be checked" in rehearsal.stderr

    has_access_list = expected["level"] >= 7
    restored = cluster.folder / "metadata-restored"
    printed = cluster.run(
        *["metadata", "restore", "--backup", "kept/backup", *kept[-1], "--data", restored],
        *["--listen", "127.0.0.1:9031", "--admin", "127.0.0.1:9032"],
        *["--group-table", *cluster.folder.glob("storage/groups-*.table")],
        *([] if has_access_list else ["--let-all-in"]),
    )
    address = re.search(r"\w+=127\.0\.0\.1:9031", printed)[0]
    for role in ("storage", "gateway"):
        cluster.run("metadata", "point", address, "--config", f"{role}/{role}.toml")
    cluster.profile = restored / "profile.toml"
    start(cluster, restored.name, "storage", "gateway")

    is_answered(cluster, expected["answers"])
    assert cluster.client("ada").list_objects_v2(Bucket="later")["KeyCount"] == 0
    if expected["level"] >= 10:
        assert stat(cluster, "recoded")["bucket"]["profile_text"] == "2+1"
    refusal = cluster.ask("leaver", "s3", "list_buckets", {}).get("Error")
    assert refusal == ("InvalidAccessKeyId" if has_access_list else None)
    evidence_holds(cluster, expected)
    if expected["level"] >= 11:
        lineage_holds(cluster, expected)
        trails_are_whole(cluster)
    cluster.run("metadata", "release")
    raise_level(cluster)
    written = write(cluster, expected)
    is_answered(cluster, unchanged(expected["answers"]) + written)


@pytest.mark.parametrize(
    "stored",
    [archive for archive in ARCHIVES if release(archive) not in WITHOUT_DISK_COPY],
    ids=release,
    indirect=True,
)
def test_a_stored_copy_on_the_disks_is_restored(stored):
    """Method: all metadata servers and the backup are lost. The operator has the recovery key and
    the authority's fingerprint.
    """
    cluster, expected = stored
    for name in (*METADATA, "kept/backup"):
        shutil.rmtree(cluster.folder / name)
    authority = ssl.PEM_cert_to_DER_cert((cluster.folder / "kept/keys/ca.pem").read_text())
    cluster.profile = cluster.folder / "operator/profile.toml"
    kept = ["--recovery-key", "kept/recovery.key", "--authority", digest(authority)]
    printed = deploy(cluster, "restore", *kept)
    assert f"of the copy on {len(DISKS)} disks" in printed, printed

    answers = expected["answers"] + expected["later"]
    is_answered(cluster, answers)
    assert cluster.ask("leaver", "s3", "list_buckets", {}) == {"Error": "InvalidAccessKeyId"}
    evidence_holds(cluster, expected)
    directory_admits(cluster, expected)
    if expected["level"] >= 10:
        has_all_layouts(cluster, answers)
    if expected["level"] >= 11:
        lineage_holds(cluster, expected)
        trails_are_whole(cluster)
    cluster.run("metadata", "release")
    raise_level(cluster)
    is_answered(cluster, unchanged(answers) + write(cluster, expected))


def deploy(cluster: Cluster, action: str, *options: str) -> str:
    """Runs `strongroom deploy` for one machine, and starts the servers that it asks for."""
    asking = "touch {role}.start; while test -e {role}.start; do sleep 0.05; done"
    (cluster.folder / "cluster.toml").write_text(f"""
        [commands]
        shell = "sh -c"
        user = ""
        program = "{cluster.program}"
        data = "{cluster.folder}/{{role}}"
        start = "{asking}"
        restart = "{asking}"
        stop = "true"

        [servers.stored]
        host = "127.0.0.1"
        roles = ["metadata", "storage", "gateway"]
        disks = {json.dumps([str(cluster.folder / "storage" / disk) for disk in DISKS])}
    """)
    with ThreadPoolExecutor() as pool:
        printed = pool.submit(cluster.run, "deploy", action, "cluster.toml", *options)
        while not printed.done():
            for request in cluster.folder.glob("*.start"):
                try:
                    cluster.start(request.stem)
                finally:
                    request.unlink()
            time.sleep(0.05)
    return printed.result()


def start(cluster: Cluster, *servers: str):
    cluster.start(*servers)
    await_whole(cluster)


def raise_level(cluster: Cluster):
    levels = cluster.json("metadata", "level")
    highest = max(levels["known"].values())
    if levels["level"] < highest:
        cluster.run("metadata", "raise")
    assert cluster.json("metadata", "level")["level"] == highest


def gets_copy_on_the_disks(cluster: Cluster, expected: dict[str, Any]) -> None:
    """An upgraded cluster needs attention until it has a recovery key, and needs no setting."""
    warning = "has no recovery key"
    if expected["level"] < 8:
        status = cluster.attempt("status")
        assert status.returncode == 3 and warning in status.stdout, status
        cluster.run("recovery", "new-key", "--out", cluster.scratch / "recovery.key")
    await_disk_copy(cluster)
    await_whole(cluster)

    def says_so() -> None:
        said = cluster.attempt("status").stdout
        assert "a copy of the metadata, current" in said and warning not in said, said

    eventually(says_so)


def rows_are_equal(cluster: Cluster):
    assert cluster.run("metadata", "audit", "--json").count("Equal") == len(METADATA)


def is_answered(cluster: Cluster, answers: list[dict]):
    assert answers
    for answer in answers:
        response = cluster.ask(**answer["request"])
        wanted = answer["response"]
        assert response.get("Error") == wanted.get("Error"), answer["request"]
        assert without_new_fields(response, wanted) == wanted, answer["request"]


def without_new_fields(found, wanted):
    """A later build may add fields to a response. It may not change or drop any."""
    if isinstance(found, dict) and isinstance(wanted, dict):
        return {key: without_new_fields(found[key], wanted[key]) for key in wanted if key in found}
    if isinstance(found, list) and isinstance(wanted, list) and len(found) == len(wanted):
        return [without_new_fields(*pair) for pair in zip(found, wanted, strict=True)]
    return found


def unchanged(answers: list[dict]) -> list[dict]:
    """The answers that still hold when the unfinished upload is finished."""
    changed = ("list_parts", "list_multipart_uploads")
    return [it for it in answers if it["request"]["operation"] not in changed]


def reading(bucket: str, key: str, body: str) -> dict:
    """The answer that an object with this digest must give."""
    request = {"user": "ada", "service": "s3", "operation": "get_object"}
    request["arguments"] = {"Bucket": bucket, "Key": key}
    return {"request": request, "response": {"Body": body}}


def write(cluster: Cluster, expected: dict) -> list[dict]:
    """Writes beside the stored objects, and finishes the stored upload. Returns what to read."""
    s3, upload = cluster.client("ada"), expected["upload"]
    first = content("first part", 5 * MIB)
    part = s3.upload_part(**upload["name"], PartNumber=1, Body=first)
    parts = [{"PartNumber": 1, "ETag": part["ETag"]}, upload["part"]]
    s3.complete_multipart_upload(**upload["name"], MultipartUpload={"Parts": parts})
    bodies = {"unfinished": first + content("unfinished", upload["length"])}
    s3.put_bucket_versioning(Bucket="uploads", VersioningConfiguration={"Status": "Enabled"})
    for key, length in (("new inline", 100), ("new coded", 100_000)):
        bodies[key] = content(key, length)
        assert s3.put_object(Bucket="uploads", Key=key, Body=bodies[key])["VersionId"] != "null"
    s3.copy_object(Bucket="uploads", Key="new copy", CopySource="plain/coded")
    bodies["new copy"] = content("plain/coded", 70_000)
    return [reading("uploads", key, digest(body)) for key, body in bodies.items()]


def finish_transfers(cluster: Cluster, expected: dict) -> list[dict]:
    """Imports the stored media with the stored site key, and enters the other site's receipt."""
    cluster.run("dataset", "check", "kept/media")
    cluster.run("dataset", "import", "kept/media", "s3://mirror", user="ada")
    cluster.run("dataset", "confirm", "s3://corpus", "kept/transfer-receipt.json", user="ada")
    return [reading("mirror--v2", key, body) for key, body in expected["media"].items()]


def evidence_holds(cluster: Cluster, expected: dict):
    """The stored manifest and receipt verify, and so do those that this build prints instead."""
    if expected["level"] < 7:
        return
    kept, authority = cluster.folder / "kept", ["--ca", "kept/keys/ca.pem"]
    manifest = cluster.run("dataset", "manifest", "s3://corpus", "v2", user="ada")
    (kept / "new-manifest.jsonl").write_text(manifest)
    for file in ("manifest.jsonl", "new-manifest.jsonl"):
        against = ["--against", "s3://corpus--v2"]
        cluster.run("dataset", "verify", kept / file, *authority, *against, user="ada")
    receipt = cluster.run("destroy", "receipt", expected["destruction"])
    (kept / "new-receipt.json").write_text(receipt)
    for file in ("receipt.json", "new-receipt.json"):
        said = cluster.run("destroy", "verify", kept / file, *authority)
        assert "order 17" in said and "bucket doomed" in said, said
    if expected["level"] >= 10:
        receipt = cluster.run("destroy", "receipt", expected["takedown"])
        (kept / "new-list-receipt.json").write_text(receipt)
        for file in ("list-receipt.json", "new-list-receipt.json"):
            said = cluster.run("destroy", "verify", kept / file, *authority)
            assert "1 erased, 1 NOT FOUND, 1 OUTSTANDING" in said, said
            if expected["level"] >= 11:
                assert "same bytes: listed/equal" in said, said
            else:
                assert "it is equal to the record" in said, said


def stat(cluster: Cluster, bucket: str) -> dict[str, Any]:
    return dict(cluster.json("bucket", "stat", bucket)[0])


def has_all_layouts(cluster: Cluster, answers: list[dict[str, Any]]) -> None:
    """The answers read two chunks, both cuts, recoded shards and moved slots."""
    buckets = ("chunks", "segments", "even", "recoded", "queued")
    reads = [it["request"]["arguments"] for it in answers if "Body" in it["response"]]
    assert {it["Bucket"] for it in reads if "Range" not in it} >= set(buckets)
    assert {it["Bucket"] for it in reads if "Range" in it} >= set(buckets)
    chunks, segments, even, recoded, _ = (stat(cluster, bucket) for bucket in buckets)
    assert chunks["objects"] == 1 and chunks["bytes"] > CHUNK
    assert even["bytes"] == segments["bytes"]
    assert even["space"]["stored"] < segments["space"]["stored"]
    # At 1+2, each of three shards is as long as the object.
    assert recoded["space"]["stored"] > 3 * recoded["bytes"]
    # Disk 4 came after the objects. Only moves have given it the slots and shards of disk 2.
    slots = {it["disk"]: it["slots"] for it in cluster.json("rebalance", "status")["disks"]}
    shards = {it["disk"]: it["shards"] for it in cluster.json("disk", "ls")}
    assert sorted(slots) == [1, 3, 4] and slots[4] > 0 and shards[4] > len(buckets)


def finish_recoding(cluster: Cluster) -> None:
    """This build recodes the object that the release has queued."""
    recoding = cluster.json("recode", "status")["summary"]
    assert (recoding["waits"], recoding["progress"]["left"]) == ("paused", 1)
    assert recoding["retired"]["blobs"] == 1
    before = stat(cluster, "queued")["space"]["stored"]
    cluster.run("repair", "resume")

    def is_cut_evenly() -> None:
        assert stat(cluster, "queued")["space"]["stored"] < before

    eventually(is_cut_evenly)


def cancel_waiting_list(cluster: Cluster, expected: dict[str, Any]) -> None:
    number = expected["waiting_takedown"]
    (waiting,) = (it for it in cluster.json("destroy", "status") if it["number"] == number)
    assert "Waiting" in waiting["stage"] and waiting["list"]["records"] == 1
    cluster.run("destroy", "cancel", number)


def directory_admits(cluster: Cluster, expected: dict):
    """The stored directory gives a token its role and its label. From level 10 on, that is the
    label of the person's earlier job, and not that of the first rule.
    """
    session = cluster.client("ada", "sts").assume_role_with_web_identity(**expected["sign_in"])
    cluster.keys["ann"] = {
        "aws_access_key_id": session["Credentials"]["AccessKeyId"],
        "aws_secret_access_key": session["Credentials"]["SecretAccessKey"],
        "aws_session_token": session["Credentials"]["SessionToken"],
    }
    read = cluster.client("ann").get_object(Bucket="secret", Key="coded", Range="bytes=0-99")
    assert read["Body"].read() == content("secret/coded", 100)


def replication_is_remembered(cluster: Cluster, expected: dict):
    """The sender knows what it has left out, and the mirror has a state that it has replaced."""
    (sent,) = cluster.json("dataset", "transfers", "s3://sent", user="ada")["replications"]
    assert [it["key"] for it in sent["first_left_out"]] == ["own"]
    printed = cluster.run("dataset", "recall", "s3://received", expected["past"], user="ada")
    state = re.search(r"received--v\d+", printed)[0]
    is_answered(cluster, [reading(state, "key", digest(b"first"))])


def lineage_holds(cluster: Cluster, expected: dict[str, Any]) -> None:
    """The versions have their ancestors and descendants, and manifests and a receipt prove them."""
    kept, authority = cluster.folder / "kept", ["--ca", "kept/keys/ca.pem"]
    for bucket, wanted in expected["lineage"].items():
        shown = cluster.json("dataset", "show", f"s3://{bucket}", "v1", user="ada")
        assert without_new_fields(shown, wanted) == wanted
    chain = [kept / f"{bucket}.jsonl" for bucket in ("report", "model", "rows")]
    cluster.run("dataset", "verify", *chain, *authority)
    assert cluster.attempt("dataset", "verify", *chain[:2], *authority).returncode == 1
    receipt = cluster.run("destroy", "receipt", expected["rows_takedown"])
    (kept / "new-rows-receipt.json").write_text(receipt)
    for file in ("rows-receipt.json", "new-rows-receipt.json"):
        said = cluster.run("destroy", "verify", kept / file, *authority)
        assert "model--v1" in said and "report--v1" in said, said


def marks_hold(cluster: Cluster) -> None:
    """An import leaves out the record that the release has erased, but takes a corrected file."""
    folder = cluster.scratch / "delivery"
    folder.mkdir()
    for body, erased in ((content("by-key", 40), 1), (content("corrected", 40), 0)):
        (folder / "by-key").write_bytes(body)
        printed = cluster.run("dataset", "import", folder, "s3://listed", "--json", user="ada")
        summary = json.loads(printed.splitlines()[-1])
        assert (summary["erased_files"], summary["sent_files"]) == (erased, 1 - erased)
    cluster.client("ada").delete_object(Bucket="listed", Key="by-key")


def lineage_goes_on(cluster: Cluster, expected: dict[str, Any]) -> None:
    """This build's package reads what the release's has written, and removes further rows. The
    rest keep their sides. A new version of the model takes up the stored record of its run.
    """
    assert json.loads(cluster.python(TRAINING, "load", "s3://model--v1/run")) == list(range(60))
    assert sides(cluster, "rows--v2") == expected["sides"]
    remove_rows(cluster, "rows--v2", [5, 44])
    assert sides(cluster, "rows--v3") == without([5, 44], expected["sides"])
    cluster.run("dataset", "tag", "s3://model", "v2", user="ada")
    assert "model--v2" in cluster.run("dataset", "show", "s3://rows", "v1", user="ada")


def trails_are_whole(cluster: Cluster):
    """The trails continue the stored checkpoints, and a report has the stored rows."""
    cluster.run("audit", "verify", "--earlier", "kept/audit.json")
    # A report of level 7 has a row for each call of a request. Later ones have one in all.
    requests = {}
    for row in json.loads((cluster.folder / "kept/audit-report.json").read_text()):
        requests.setdefault(row["request"], row)
    stored = list(requests.values())
    assert len(stored) > 1
    # Releases differ in how they derive the other columns, such as the bytes of a copy.
    recorded = itemgetter("time", "request", "user", "access_key", "operation", "version", "result")
    for options in ([], ["--full"]):
        rows = cluster.json("audit", "report", "--object", "plain/coded", *options)
        assert list(map(recorded, rows[: len(stored)])) == list(map(recorded, stored))
