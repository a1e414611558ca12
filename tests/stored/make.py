"""Makes the stored cluster of a release: `make.py PROGRAM SOURCES NAME`.

It fills a new cluster with what the program's feature level can store, and records how the program
answers requests for all of it. Those answers are `expected.json` in `clusters/NAME.tar.xz`.
"""

import argparse
import base64
import configparser
import datetime
import io
import json
import shutil
import socket
import subprocess
import tarfile
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path

import rsa
from botocore.awsrequest import AWSRequest
from stored_cluster import (
    CHUNK,
    DISKS,
    MADE_AT,
    MADE_IN,
    METADATA,
    OPENED_AT,
    PATIENCE,
    S3,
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

CODED = 5_000
"""A length above the 4 KiB up to which the metadata holds an object's bytes."""
LARGEST_ARCHIVE = 10_000_000
DRAINED = "disk-drained"
"""The disk whose slots move to the second of `DISKS`."""
OTHER_S3 = "127.0.0.1:9200"
OWN_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
LABEL = "level 2 compartments 3"
TAGS = "kind=text&language=de"
SECOND_OPERATOR = ("--cluster", "kept/profile-2.toml")


class Contents:
    """What the cluster is filled with: the requests that read it, and further facts."""

    def __init__(self, cluster: Cluster):
        self.cluster = cluster
        self.level = cluster.json("metadata", "level")["level"]
        self.facts = {"level": self.level, "keys": cluster.keys}
        self._reads = []

    @property
    def s3(self):
        return self.cluster.client("ada")

    def add_key(self, name: str, user: str, *options: str):
        self.keep_key(name, self.cluster.run("key", "add", user, *options))

    def keep_key(self, name: str, credentials: str):
        parser = configparser.ConfigParser()
        parser.read_string(credentials)
        self.cluster.keys[name] = dict(parser[parser.sections()[0]])

    def put(self, bucket: str, key: str, length: int, user="ada", **options) -> bytes:
        """Writes an object, or a version, that must be read."""
        body = content(f"{bucket}/{key}", length)
        put = self.cluster.client(user).put_object(Bucket=bucket, Key=key, Body=body, **options)
        again = {name: value for name, value in options.items() if name.startswith("SSECustomer")}
        if "VersionId" in put:
            again["VersionId"] = put["VersionId"]
        self.has(bucket, key, body, user, **again)
        return body

    def has(self, bucket: str, key: str, body: bytes, user="ada", **options):
        name = {"Bucket": bucket, "Key": key, "ChecksumMode": "ENABLED"}
        self.read("get_object", user, must={"Body": digest(body)}, **name, **options)

    def refuses(self, code: str, operation: str, user="ada", **arguments):
        self.read(operation, user, must={"Error": code}, **arguments)

    def read(self, operation: str, user="ada", service="s3", must=None, **arguments):
        """Notes a request. `must` is the part of its response that is known beforehand."""
        request = {"user": user, "service": service, "operation": operation}
        self._reads.append((request | {"arguments": arguments}, must or {}))

    def answers(self) -> list[dict]:
        """Sends the requests that were noted since the last call."""
        answers = []
        for request, must in self._reads:
            response = self.cluster.ask(**request)
            assert response.get("Error") == must.get("Error"), (request, response)
            assert must.items() <= response.items(), (request, response)
            answers.append({"request": request, "response": response})
        self._reads.clear()
        return answers

    def keep(self, file: str, *command, **options):
        """Keeps the output of a command."""
        (MADE_IN / "kept" / file).write_text(self.cluster.run(*command, **options))

    def both_operators(self, *command) -> str:
        self.cluster.run(*command)
        return self.cluster.run(*command, *SECOND_OPERATOR)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the program of the release")
    parser.add_argument("sources", type=Path, help="its checkout, for the Python package")
    parser.add_argument("name", help="the name of the archive: the release's commit")
    arguments = parser.parse_args()
    archive = Path(__file__).resolve().parent / "clusters" / f"{arguments.name}.tar.xz"
    if archive.exists():
        parser.error(f"{archive} exists, and a stored cluster is never made again")
    if MADE_IN.exists():
        parser.error(f"{MADE_IN} exists. A failed run leaves it for inspection; remove it")
    MADE_IN.mkdir()
    with (
        tempfile.TemporaryDirectory() as scratch,
        isolated(arguments.program, MADE_IN, Path(scratch), MADE_AT) as cluster,
    ):
        cluster.package = arguments.sources.resolve() / "python/src"
        facts = fill(install(cluster))
        cluster.stop()
    (MADE_IN / "expected.json").write_text(json.dumps(facts, indent=1))
    pack(archive, arguments.program, arguments.sources)
    shutil.rmtree(MADE_IN)
    print(f"{archive}: level {facts['level']}, {archive.stat().st_size} bytes")


def install(cluster: Cluster) -> Contents:
    """Makes the cluster as docs/operating/install.md does."""

    def join(role: str, name: str, *options: str):
        token = cluster.scratch / f"{name}.token"
        cluster.run("token", "create", "--role", role, "--out", token)
        cluster.run("join", "--token", f"@{token}", "--data", MADE_IN / name, *options)

    def addresses(number: int) -> list[str]:
        return ["--listen", f"127.0.0.1:901{number}", "--admin", f"127.0.0.1:902{number}"]

    (MADE_IN / "kept").mkdir()
    # A destruction waits for this delay, which added time does not shorten.
    cluster.variables["STRONGROOM_RECLAIM_AFTER_SECONDS"] = "2"
    # A debug build then splits the catalogue of the copy on the disks as it does above 12 MiB.
    cluster.variables["STRONGROOM_TEST_LIMITS_DIVISOR"] = "100000"
    init = ["init", "--data", MADE_IN / METADATA[0], *addresses(1), "--profile", "2+1"]
    # The key is made with the backup, since each destruction would wait for a new one.
    if "--recovery-key-later" in cluster.run("init", "--help"):
        init.append("--recovery-key-later")
    cluster.run(*init)
    configure(METADATA[0], "log_file_mib = 1")
    cluster.start(METADATA[0])
    contents = eventually(lambda: Contents(cluster))
    for number, name in enumerate(METADATA[1:], 2):
        join("metadata", name, *addresses(number))
        configure(name, "log_file_mib = 1")
        if contents.level >= 8 and number == 2:
            configure(name, 'row_engine = "lsm"')
        cluster.start(name)
        cluster.run("metadata", "add", number)
    if contents.level >= 7:
        cluster.stop()
        for name in METADATA:
            configure(name, "audit = true")
        cluster.start(*METADATA)
        cluster.until_it_works("server", "ls")

    first = (DISKS[0], DRAINED, DISKS[2]) if contents.level >= 10 else DISKS
    disks = ",".join(str(MADE_IN / "storage" / disk) for disk in first)
    # `deploy restore` expects these ports, and the admin port of the gateway below.
    ports = ["--listen", "127.0.0.1:9100", "--admin", "127.0.0.1:9101"]
    join("storage", "storage", *ports, "--disks", disks)
    for disk in first:
        (MADE_IN / "storage" / disk).mkdir(exist_ok=True)
    cluster.run("storage", "--config", "storage/storage.toml", "--admit-disks")
    cluster.start("storage")
    cluster.run("group", "create")
    join("gateway", "gateway", "--s3", S3, "--admin", "127.0.0.1:9001")
    if contents.level >= 7:
        configure("gateway", "s3_behind_tls = true")
    cluster.start("gateway")

    # Older programs answer commands about users and buckets only at a gateway.
    profile = cluster.profile.read_text().replace(":9021", ":9001")
    cluster.profile.write_text(profile)
    holder = ["--role", "operator", "--node", 2]
    cluster.run("certificate", *holder, "--data", METADATA[0], "--out", "kept/operator-2.pem")
    second = profile.replace(f"{METADATA[0]}/operator.pem", "kept/operator-2.pem")
    (MADE_IN / SECOND_OPERATOR[1]).write_text(second)
    await_whole(cluster)
    return contents


def configure(server: str, line: str):
    file = MADE_IN / server / f"{server.split('-')[0]}.toml"
    file.write_text(f"{line}\n{file.read_text()}")


def fill(contents: Contents) -> dict:
    """Fills the cluster, and returns the facts of `expected.json`."""
    # A destruction seals all earlier rows again and purges the log. So it comes early.
    for level, step in (
        (6, users),
        (6, objects),
        (7, data_sets),
        (7, destruction),
        (10, takedown_list),
        (11, lineage),
        (11, removed_rows),
        (6, uploads),
        (6, labels_and_quotas),
        (11, raised_copy),
        (7, versions),
        (7, locks),
        (7, encryption),
        (7, settings),
        (7, policies),
        (8, transfers),
        (9, directory),
        (9, lost_object),
        (10, conditional_policy),
        (10, chunks_and_cuts),
    ):
        if contents.level >= level:
            print(step.__name__)
            step(contents)
    contents.s3.create_bucket(Bucket="later")
    contents.read("list_buckets")
    contents.facts["answers"] = contents.answers()
    backup(contents)
    if contents.level >= 10:
        for step in (moved_slots, recodings, waiting_list):
            print(step.__name__)
            step(contents)
    after_the_backup(contents)
    if contents.level >= 7:
        contents.keep("audit-report.json", "audit", "report", "--object", "plain/coded", "--json")
        contents.keep("audit.json", "audit", "verify", "--json")
    if contents.level >= 11:
        await_trails_on_the_disks()
    if contents.level >= 9:
        await_disk_copy(contents.cluster)
    return contents.facts


def users(contents: Contents):
    cluster = contents.cluster
    for user in ("ada", "bob", "eve"):
        cluster.run("user", "add", user)
        contents.add_key(user, user)
    contents.add_key("leaver", "eve")
    for name, verb in (("disabled", "disable"), ("removed", "rm")):
        contents.add_key(name, "ada")
        cluster.run("key", verb, cluster.keys[name]["aws_access_key_id"])
        contents.refuses("InvalidAccessKeyId", "list_buckets", name)


def objects(contents: Contents):
    s3 = contents.s3
    s3.create_bucket(Bucket="plain")
    contents.put("plain", "empty", 0)
    contents.put("plain", "inline", 100, ContentType="text/plain", Metadata={"origin": "stored"})
    contents.put("plain", "folder/größe 1+1", 4096, CacheControl="no-cache")
    for algorithm in ("CRC32", "SHA1", "SHA256"):
        contents.put("plain", f"checksum/{algorithm}", CODED, ChecksumAlgorithm=algorithm)
    # More than one segment of 64 KiB.
    coded = contents.put("plain", "coded", 70_000)
    contents.has("plain", "coded", coded[65_000:66_000], Range="bytes=65000-65999")
    s3.copy_object(Bucket="plain", Key="copy", CopySource="plain/coded")
    contents.has("plain", "copy", coded)
    # A key that is being replaced: the objects above are sealed under the old one.
    contents.cluster.run("bucket", "rotate-key", "plain")
    for key in ("replaced", "deleted"):
        s3.put_object(Bucket="plain", Key=key, Body=content("before", CODED))
    contents.put("plain", "replaced", CODED)
    s3.delete_object(Bucket="plain", Key="deleted")
    contents.refuses("NoSuchKey", "get_object", Bucket="plain", Key="deleted")
    contents.refuses("AccessDenied", "get_object", "eve", Bucket="plain", Key="inline")
    contents.read("list_objects_v2", Bucket="plain")
    contents.read("list_objects_v2", Bucket="plain", Delimiter="/")


def uploads(contents: Contents):
    """Every part but the last has 5 MiB, which is too much to store. So the finished upload has one
    part, and the test gives the unfinished upload its first part.
    """
    s3 = contents.s3
    s3.create_bucket(Bucket="uploads")

    def begin(key: str, number: int) -> tuple[dict, dict]:
        name = {"Bucket": "uploads", "Key": key}
        name["UploadId"] = s3.create_multipart_upload(**name)["UploadId"]
        part = s3.upload_part(**name, PartNumber=number, Body=content(key, CODED))
        return name, {"PartNumber": number, "ETag": part["ETag"]}

    name, part = begin("finished", 1)
    s3.complete_multipart_upload(**name, MultipartUpload={"Parts": [part]})
    contents.has("uploads", "finished", content("finished", CODED))
    contents.has("uploads", "finished", content("finished", CODED), PartNumber=1)
    name, part = begin("unfinished", 2)
    contents.read("list_parts", **name)
    contents.read("list_multipart_uploads", Bucket="uploads")
    contents.facts["upload"] = {"name": name, "part": part, "length": CODED}


def labels_and_quotas(contents: Contents):
    contents.add_key("cleared", "ada", "--label", LABEL)
    contents.cluster.client("cleared").create_bucket(Bucket="secret")
    contents.put("secret", "coded", CODED, "cleared")
    contents.refuses("NoSuchBucket", "get_object", Bucket="secret", Key="coded")
    contents.s3.create_bucket(Bucket="limited")
    contents.cluster.run("bucket", "quota", "limited", "--objects", 1)
    contents.put("limited", "only", 10)
    contents.refuses("QuotaExceeded", "put_object", Bucket="limited", Key="more", Body="more")


def data_sets(contents: Contents):
    cluster, s3 = contents.cluster, contents.s3
    s3.create_bucket(Bucket="corpus")
    first = {key: content(f"first {key}", CODED) for key in ("stays", "replaced", "deleted")}
    for key, body in first.items():
        s3.put_object(Bucket="corpus", Key=key, Body=body, Tagging=TAGS)
        contents.has("corpus--v1", key, body)
    card = []
    if contents.level >= 8:
        s3.put_object(Bucket="corpus", Key="erased", Body=content("erased", CODED))
        (cluster.scratch / "card.md").write_text("# Corpus\n\nLicence: CC0\n")
        card = ["--card", cluster.scratch / "card.md"]
    cluster.run("dataset", "tag", "s3://corpus", "v1", *card, user="ada")
    s3.delete_object(Bucket="corpus", Key="deleted")
    contents.has("corpus--v2", "replaced", contents.put("corpus", "replaced", 200))
    if contents.level >= 8:
        s3.delete_object(Bucket="corpus", Key="erased")
    cluster.run("dataset", "tag", "s3://corpus", "v2", user="ada")
    s3.create_bucket(Bucket="fork")
    cluster.run("dataset", "fork", "s3://corpus", "v2", "s3://fork", user="ada")
    contents.has("fork", "stays", first["stays"])
    contents.read("get_object_tagging", Bucket="corpus--v1", Key="deleted")
    for bucket in ("corpus", "corpus--v1", "corpus--v2", "fork"):
        contents.read("list_objects_v2", Bucket=bucket)
    contents.keep("manifest.jsonl", "dataset", "manifest", "s3://corpus", "v2", user="ada")


def destruction(contents: Contents):
    contents.s3.create_bucket(Bucket="doomed")
    contents.s3.put_object(Bucket="doomed", Key="coded", Body=content("doomed", CODED))
    contents.refuses("NoSuchBucket", "get_object", Bucket="doomed", Key="coded")
    named = ["--bucket", "doomed"]
    if contents.level >= 8:
        named += ["--erase", "corpus/erased"]
        contents.refuses("ObjectErased", "get_object", Bucket="corpus--v1", Key="erased")
    if contents.level >= 9:
        named += ["--erase-member", *shard(contents)]
    contents.facts["destruction"] = destroy(contents, "receipt.json", "order 17", *named)


def destroy(contents: Contents, receipt: str, reason: str, *named: str | Path) -> int:
    """Carries out a destruction, and keeps its receipt. Returns its number."""
    cluster = contents.cluster
    begin = ["destroy", "begin", "--reason", reason, "--after", "0m", *named, "--json"]
    number = json.loads(contents.both_operators(*begin))["number"]

    def skip_the_hours_of_waiting():
        proposal = cluster.json("metadata", "time", "add", "7h", "--reason", "waiting")
        cluster.run("metadata", "time", "approve", proposal["number"], "7h", *SECOND_OPERATOR)
        # Longer than the reclaim delay, which begins again with each addition.
        time.sleep(12)
        status = cluster.run("destroy", "status")
        print(status.splitlines()[-1])
        if "redact" in status:
            cluster.run("dataset", "redact", "s3://shards/0.tar", user="ada")
        contents.keep(receipt, "destroy", "receipt", number)

    eventually(skip_the_hours_of_waiting, 5 * PATIENCE)
    return number


def takedown_list(contents: Contents) -> None:
    """The list names a key, a checksum and an absent key. The first record has an equal object."""
    cluster, s3 = contents.cluster, contents.s3
    s3.create_bucket(Bucket="listed")
    for key in ("by-key", "by-sum"):
        s3.put_object(Bucket="listed", Key=key, Body=content(key, 40), ChecksumAlgorithm="SHA256")
        contents.refuses("NoSuchKey", "get_object", Bucket="listed", Key=key)
        contents.refuses("ObjectErased", "get_object", Bucket="listed--v1", Key=key)
    s3.put_object(Bucket="listed", Key="equal", Body=content("by-key", 40))
    contents.has("listed--v1", "equal", content("by-key", 40))
    cluster.run("dataset", "tag", "s3://listed", "v1", user="ada")
    file = cluster.scratch / "list.txt"
    file.write_text(f"by-key\n{digest(content('by-sum', 40))}\nabsent\n")
    named = ["--erase-list", file, "--in", "listed"]
    contents.facts["takedown"] = destroy(contents, "list-receipt.json", "order 18", *named)


def lineage(contents: Contents) -> None:
    """A model has an input that its run has noted, and a report has that model as a stated one."""
    cluster, s3 = contents.cluster, contents.s3
    for bucket in ("rows", "model", "report"):
        s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket="rows", Key="0.jsonl", Body=rows(range(40)), ChecksumAlgorithm="SHA256")
    s3.put_object(Bucket="rows", Key="1.jsonl", Body=rows(range(40, 60)))
    cluster.python("-m", "strongroom", "index", "s3://rows", "--kind", "lines")
    cluster.run("dataset", "tag", "s3://rows", "v1", user="ada")
    cluster.python(TRAINING, "train", "rows--v1", "s3://model/run")
    cluster.run("dataset", "tag", "s3://model/run/", "v1", user="ada")
    contents.put("report", "score", 20)
    cluster.run("dataset", "tag", "s3://report", "v1", "--from", "model--v1", user="ada")
    for bucket in ("report", "model", "rows"):
        contents.keep(f"{bucket}.jsonl", "dataset", "manifest", f"s3://{bucket}", "v1", user="ada")


def removed_rows(contents: Contents) -> None:
    """The next version lacks two rows. A takedown erases the file that had them, and marks it."""
    cluster, gone = contents.cluster, [3, 17]
    contents.facts["sides"] = without(gone, sides(cluster, "rows--v1"))
    named = ["--erase-list", remove_rows(cluster, "rows--v1", gone)]
    assert sides(cluster, "rows--v2") == contents.facts["sides"]
    contents.facts["rows_takedown"] = destroy(contents, "rows-receipt.json", "order 20", *named)
    contents.has("rows--v2", "0.jsonl", rows(it for it in range(40) if it not in gone).encode())
    contents.refuses("ObjectErased", "get_object", Bucket="rows--v1", Key="0.jsonl")
    again = {"Bucket": "rows", "Key": "0.jsonl", "Body": rows(range(40))}
    contents.refuses("RecordErased", "put_object", **again)
    contents.facts["lineage"] = {
        bucket: cluster.json("dataset", "show", f"s3://{bucket}", "v1", user="ada")
        for bucket in ("report", "model", "rows")
    }


def rows(ids: Iterable[int]) -> str:
    return "".join(json.dumps({"id": it}) + "\n" for it in ids)


def raised_copy(contents: Contents) -> None:
    """A bucket with a copy has followed a raise of its source's label."""
    s3 = contents.s3
    for bucket in ("raised", "follower"):
        s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket="raised", Key="key", Body=content("raised", 40))
    s3.copy_object(Bucket="follower", Key="key", CopySource="raised/key")
    contents.cluster.run("bucket", "relabel", "raised", LABEL)
    contents.has("follower", "key", content("raised", 40), "cleared")
    contents.refuses("NoSuchBucket", "get_object", Bucket="follower", Key="key")


def await_trails_on_the_disks() -> None:
    """The disks have the finished files of the trails, and the last records as pieces."""
    # The disks have every record that is ten seconds old.
    time.sleep(11)
    for kind in ("trail", "tail"):
        assert any(MADE_IN.glob(f"storage/*/audit.server-*_{kind}-*")), kind


def waiting_list(contents: Contents) -> None:
    """A list that is approved and still waits, so that the log and the rows have its entries."""
    file = contents.cluster.scratch / "list.txt"
    file.write_text("listed/equal\n")
    begin = ["destroy", "begin", "--reason", "order 19", "--after", "30d", "--erase-list", file]
    approved = json.loads(contents.both_operators(*begin, "--json"))
    contents.facts["waiting_takedown"] = approved["number"]


def shard(contents: Contents) -> tuple[str, str]:
    """Writes a tar shard. Returns its name, and that of a member to erase."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name in ("stays.txt", "erased.txt"):
            member = tarfile.TarInfo(name)
            member.size = 100
            archive.addfile(member, io.BytesIO(content(name, member.size)))
    contents.s3.create_bucket(Bucket="shards")
    name = {"Bucket": "shards", "Key": "0.tar"}
    former = {"IfMatch": contents.s3.put_object(**name, Body=packed.getvalue())["ETag"]}
    contents.has("shards", "0.tar", content("stays.txt", 100), Range="bytes=512-611", **former)
    contents.has("shards", "0.tar", bytes(100), Range="bytes=1536-1635")
    contents.refuses("ObjectErased", "get_object", **name, Range="bytes=1536-1635", **former)
    return "shards/0.tar", "erased.txt"


def versions(contents: Contents):
    s3 = contents.s3
    s3.create_bucket(Bucket="versions")
    s3.put_object(Bucket="versions", Key="many", Body=b"before versioning")
    contents.has("versions", "many", b"before versioning", VersionId="null")
    s3.put_bucket_versioning(Bucket="versions", VersioningConfiguration={"Status": "Enabled"})
    contents.put("versions", "many", CODED)
    contents.has("versions", "many", contents.put("versions", "many", 50, Tagging=TAGS))
    contents.put("versions", "hidden", 50)
    s3.delete_object(Bucket="versions", Key="hidden")
    contents.refuses("NoSuchKey", "get_object", Bucket="versions", Key="hidden")
    contents.read("get_object_tagging", Bucket="versions", Key="many")
    contents.read("get_bucket_versioning", Bucket="versions")
    contents.read("list_object_versions", Bucket="versions")


def locks(contents: Contents):
    s3 = contents.s3
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    until = {"ObjectLockRetainUntilDate": MADE_AT + datetime.timedelta(days=1000)}
    contents.put("locked", "compliance", 60, ObjectLockMode="COMPLIANCE", **until)
    contents.put("locked", "governance", 60, ObjectLockMode="GOVERNANCE", **until)
    contents.put("locked", "held", 60, ObjectLockLegalHoldStatus="ON")
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Years": 2}}
    configuration = {"ObjectLockEnabled": "Enabled", "Rule": rule}
    s3.put_object_lock_configuration(Bucket="locked", ObjectLockConfiguration=configuration)
    contents.put("locked", "by default", 60)
    contents.read("get_object_lock_configuration", Bucket="locked")
    for version in s3.list_object_versions(Bucket="locked")["Versions"]:
        name = {"Key": version["Key"], "VersionId": version["VersionId"]}
        contents.refuses("AccessDenied", "delete_object", Bucket="locked", **name)


def encryption(contents: Contents):
    cluster, s3 = contents.cluster, contents.s3
    s3.create_bucket(Bucket="encrypted")
    for name in ("payroll", "closed"):
        cluster.run("kms-key", "add", name)
    named = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "payroll"}
    for kind, length in (("inline", 70), ("coded", CODED)):
        contents.put("encrypted", f"named/{kind}", length, **named)
        contents.put("encrypted", f"own/{kind}", length, **OWN_KEY)
    wrong = OWN_KEY | {"SSECustomerKey": "x" * 32}
    contents.refuses("AccessDenied", "get_object", Bucket="encrypted", Key="own/coded", **wrong)
    closed = {"Bucket": "encrypted", "Key": "closed"}
    s3.put_object(**closed, Body=b"closed", **named | {"SSEKMSKeyId": "closed"})
    cluster.run("kms-key", "disable", "closed")
    contents.refuses("KMS.DisabledException", "get_object", **closed)
    default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "payroll"}
    rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": default}]}
    s3.put_bucket_encryption(Bucket="encrypted", ServerSideEncryptionConfiguration=rules)
    contents.read("get_bucket_encryption", Bucket="encrypted")


def settings(contents: Contents):
    s3, bucket = contents.s3, {"Bucket": "versions"}
    s3.put_bucket_tagging(**bucket, Tagging={"TagSet": [{"Key": "team", "Value": "speech"}]})
    cors = {"AllowedMethods": ["GET"], "AllowedOrigins": ["https://example.org"]}
    s3.put_bucket_cors(**bucket, CORSConfiguration={"CORSRules": [cors]})
    rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "scratch/"}}
    rules = {"Rules": [rule | {"Expiration": {"Days": 30}}]}
    s3.put_bucket_lifecycle_configuration(**bucket, LifecycleConfiguration=rules)
    for setting in ("tagging", "cors", "lifecycle_configuration"):
        contents.read(f"get_bucket_{setting}", **bucket)


def policies(contents: Contents):
    """Each way to grant access opens one object to `bob`."""
    cluster, s3 = contents.cluster, contents.s3

    def reading(key: str, **further) -> str:
        return policy("s3:GetObject", Resource=f"arn:aws:s3:::shared/{key}", **further)

    def set_policy(holder: str, document: str, *options: str):
        file = cluster.scratch / "policy.json"
        file.write_text(document)
        cluster.run("user", "policy", "set", holder, "stored", file, *options)

    s3.create_bucket(Bucket="shared")
    for key in ("user", "group", "bucket", "managed"):
        contents.has("shared", key, contents.put("shared", key, 30), "bob")
    contents.put("shared", "private", 30)
    contents.refuses("AccessDenied", "get_object", "bob", Bucket="shared", Key="private")
    bob = {"AWS": "arn:aws:iam:::user/bob"}
    s3.put_bucket_policy(Bucket="shared", Policy=reading("bucket", Principal=bob))
    contents.read("get_bucket_policy", Bucket="shared")
    set_policy("bob", reading("user"))
    cluster.run("user", "group", "add", "readers")
    cluster.run("user", "group", "join", "readers", "bob")
    set_policy("readers", reading("group"), "--group")

    set_policy("ada", policy("iam:*", Resource="*"))
    eventually(lambda: must_work(cluster.ask("ada", "iam", "list_users", {})))
    iam = cluster.client("ada", "iam")
    managed = iam.create_policy(PolicyName="managed", PolicyDocument=reading("managed"))
    iam.attach_user_policy(UserName="bob", PolicyArn=managed["Policy"]["Arn"])
    trust = policy("sts:AssumeRole", Principal=bob)
    iam.create_role(RoleName="trainer", AssumeRolePolicyDocument=trust)
    iam.put_role_policy(RoleName="trainer", PolicyName="stored", PolicyDocument=reading("private"))
    contents.read("list_users", service="iam")
    contents.read("get_role", service="iam", RoleName="trainer")
    contents.read("get_role_policy", service="iam", RoleName="trainer", PolicyName="stored")
    last = {"Bucket": "shared", "Key": "managed"}
    eventually(lambda: must_work(cluster.ask("bob", "s3", "get_object", last)))


def transfers(contents: Contents):
    """Another site, which is not stored, sends two versions and receives one. The media of its
    second version, and its receipt, are left for the test.
    """
    cluster, other = contents.cluster, contents.cluster.scratch / "other"
    addresses = ["--s3", OTHER_S3, "--s3-tls", "127.0.0.1:0", "--admin", "127.0.0.1:0"]
    cluster.spawn("other", "dev", "--trial", "--disks", "3", "--data", str(other), *addresses)
    cluster.wait_for("other")
    contents.keep_key("other", (other / "credentials").read_text())

    def there(*command, operator="profile.toml") -> str:
        place = {
            "STRONGROOM_CLUSTER": other / operator,
            "AWS_ENDPOINT_URL": f"http://{OTHER_S3}",
        }
        return cluster.run(*command, user="other", **place)

    file = cluster.scratch / "site.json"
    file.write_text(there("site", "show"))
    contents.both_operators("site", "add", "other", file, "--label", "0=0")
    file.write_text(cluster.run("site", "show"))
    for operator in ("profile.toml", "profile-2.toml"):
        there("site", "add", "stored", file, "--label", "0=0", operator=operator)

    s3, sent = cluster.client("other", address=OTHER_S3), {}
    s3.create_bucket(Bucket="mirror")
    first, second, own = cluster.scratch / "first", MADE_IN / "kept/media", cluster.scratch / "own"
    for version, medium, since in (("v1", first, []), ("v2", second, ["--since", "v1"])):
        medium.mkdir()
        s3.put_object(Bucket="mirror", Key=version, Body=content(version, CODED))
        sent[version] = digest(content(version, CODED))
        there("dataset", "tag", "s3://mirror", version)
        there("dataset", "export", "s3://mirror", version, medium, "--to", "stored", *since)
    receipt = ["--receipt", cluster.scratch / "receipt.json"]
    cluster.client("ada").create_bucket(Bucket="mirror")
    cluster.run("dataset", "import", first, "s3://mirror", *receipt, user="ada")
    contents.has("mirror--v1", "v1", content("v1", CODED))
    contents.facts["media"] = sent

    own.mkdir()
    cluster.run("dataset", "export", "s3://corpus", "v2", own, "--to", "other", user="ada")
    s3.create_bucket(Bucket="corpus")
    there("dataset", "import", own, "s3://corpus", "--receipt", "kept/transfer-receipt.json")
    if contents.level >= 9:
        replication(contents, there)
    cluster.stop("other")
    del cluster.keys["other"]


def replication(contents: Contents, there):
    """A mirror that has replaced a state, and a bucket that is sent without one of its objects."""
    cluster, s3 = contents.cluster, contents.cluster.client("other")
    profiles, file = configparser.ConfigParser(), cluster.scratch / "credentials"
    profiles.read_dict(cluster.keys)
    with file.open("w") as opened:
        profiles.write(opened)
    cluster.variables["AWS_SHARED_CREDENTIALS_FILE"] = str(file)

    def replicate(bucket: str, site: str, address: str, user: str) -> list[str]:
        target = ["--target-endpoint", f"http://{address}", "--target-profile", user]
        return ["dataset", "replicate", f"s3://{bucket}", "--to", site, *target, "--once"]

    s3.create_bucket(Bucket="received")
    for operator in ("profile.toml", "profile-2.toml"):
        there("site", "approve", "stored", "received", "--replicate", operator=operator)
    for body in (b"first", b"second"):
        contents.facts["past"] = f"{cluster.now():%FT%TZ}"
        # A state is recalled by its second.
        time.sleep(2)
        s3.put_object(Bucket="received", Key="key", Body=body)
        there(*replicate("received", "stored", S3, "ada"))
    contents.has("received", "key", b"second")

    contents.s3.create_bucket(Bucket="sent")
    contents.put("sent", "plain", 20)
    contents.put("sent", "own", 20, **OWN_KEY)
    contents.both_operators("site", "approve", "other", "sent", "--replicate")
    sent = cluster.attempt(*replicate("sent", "other", OTHER_S3, "other"), user="ada")
    assert "INCOMPLETE" in sent.stdout, sent


def directory(contents: Contents):
    """A provider whose keys are in a file, a sign-out, and a token for the day of the test.

    From level 10 on, that token also fits an earlier rule, of level 0. So it reads secrets only
    because the cluster remembers the label of an earlier job.
    """
    cluster, iam = contents.cluster, contents.cluster.client("ada", "iam")
    provider = {"Federated": "arn:aws:iam:::oidc-provider/provider.invalid"}
    trust = policy("sts:AssumeRoleWithWebIdentity", Principal=provider)
    role = iam.create_role(RoleName="analyst", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    reading = policy("s3:GetObject", Resource="*")
    iam.put_role_policy(RoleName="analyst", PolicyName="stored", PolicyDocument=reading)

    def encoded(value: bytes) -> str:
        return base64.urlsafe_b64encode(value).decode().rstrip("=")

    public, private = rsa.newkeys(2048)
    issuer, header = "https://provider.invalid", {"alg": "RS256", "kid": "one"}
    key = header | {"kty": "RSA", "n": encoded(public.n.to_bytes(256)), "e": "AQAB"}
    (cluster.scratch / "keys.json").write_text(json.dumps({"keys": [key]}))
    file = cluster.scratch / "corp.toml"
    file.write_text(f"""
        name = "corp"
        highest_label = "{LABEL}"
        [openid]
        issuer = "{issuer}"
        audiences = ["strongroom"]
        keys = "keys.json"
        [[rule]]
        group = "guests"
        role = "analyst"
        label = "level 0"
        [[rule]]
        group = "analysts"
        role = "analyst"
        label = "{LABEL}"
    """)
    contents.both_operators("directory", "add", file)
    cluster.run("directory", "sign-out", "corp", "eve")

    def sign_in(at: datetime.datetime, groups: list[str]) -> dict[str, str]:
        issued = int(at.timestamp())
        claims = {"iss": issuer, "aud": "strongroom", "sub": "ann", "groups": groups}
        claims |= {"iat": issued, "exp": issued + 3600}
        signed = ".".join(encoded(json.dumps(part).encode()) for part in (header, claims))
        token = f"{signed}.{encoded(rsa.sign(signed.encode(), private, 'SHA-256'))}"
        return {"RoleArn": role, "RoleSessionName": "ann", "WebIdentityToken": token}

    groups = ["analysts"]
    if contents.level >= 10:
        job = sign_in(cluster.now(), groups)
        eventually(
            lambda: must_work(cluster.ask("ada", "sts", "assume_role_with_web_identity", job))
        )
        groups.append("guests")
    contents.facts["sign_in"] = sign_in(OPENED_AT, groups)


def lost_object(contents: Contents):
    """The disks go back to before an upload. The leader also records their absences."""
    cluster, earlier = contents.cluster, contents.cluster.scratch / "storage"
    cluster.stop("storage")
    subprocess.run(["cp", "-a", "--sparse=always", MADE_IN / "storage", earlier], check=True)
    cluster.start("storage")
    name = {"Bucket": "plain", "Key": "lost"}
    upload = name | {"Body": content("lost", CODED)}
    eventually(lambda: must_work(cluster.ask("ada", "s3", "put_object", upload)))
    cluster.stop("storage")
    shutil.rmtree(MADE_IN / "storage")
    shutil.move(earlier, MADE_IN)
    cluster.start("storage")

    def give_up():
        assert "plain/lost" in contents.both_operators("unreadable", "give-up")

    eventually(give_up)
    contents.refuses("NoSuchKey", "get_object", **name)


def conditional_policy(contents: Contents) -> None:
    s3, event = contents.s3, "before-sign.s3.PutBucketPolicy"

    def if_there_is_none(request: AWSRequest, **_: object) -> None:
        request.headers["If-None-Match"] = "*"

    s3.create_bucket(Bucket="conditional")
    bob = {"AWS": "arn:aws:iam:::user/bob"}
    reading = policy("s3:GetObject", Resource="arn:aws:s3:::conditional/*", Principal=bob)
    s3.meta.events.register(event, if_there_is_none)
    s3.put_bucket_policy(Bucket="conditional", Policy=reading)
    s3.meta.events.unregister(event, if_there_is_none)
    contents.has("conditional", "key", contents.put("conditional", "key", 30), "bob")


def chunks_and_cuts(contents: Contents) -> None:
    """An object of two chunks, and objects of the same lengths in both cuts."""
    s3 = contents.s3

    def put(bucket: str, key: str, length: int, border: int) -> None:
        body = contents.put(bucket, key, length)
        start, end = border - 1000, border + 1000
        contents.has(bucket, key, body[start:end], Range=f"bytes={start}-{end - 1}")

    for bucket in ("chunks", "segments", "even", "recoded", "queued"):
        s3.create_bucket(Bucket=bucket)
    put("chunks", "two", CHUNK + 70_000, CHUNK)
    contents.cluster.run("recode", "start", "even", "--cut", "even", "--wait")
    for bucket in ("segments", "even"):
        # An even cut divides the first object within its only segment.
        put(bucket, "one segment", 40_000, 20_000)
        put(bucket, "two segments", 70_000, 35_000)
    for bucket in ("recoded", "queued"):
        put(bucket, "key", 40_000, 20_000)


def moved_slots(contents: Contents) -> None:
    """A new disk gets all slots of a drained one. The backup knows only the drained disk."""
    cluster, file = contents.cluster, MADE_IN / "storage/storage.toml"
    old, new = (MADE_IN / "storage" / disk for disk in (DRAINED, DISKS[1]))

    def restart_with(before: str, after: str, *options: str) -> None:
        cluster.stop("storage")
        file.write_text(file.read_text().replace(before, after))
        if options:
            cluster.run("storage", "--config", file, *options)
        cluster.start("storage")
        await_whole(cluster)

    new.mkdir()
    restart_with(f'"{old}"', f'"{old}", "{new}"', "--admit-disks")
    cluster.run("disk", "drain", 2)
    cluster.until_it_works("disk", "remove", 2)
    restart_with(f'"{old}", ', "")
    shutil.rmtree(old)


def recodings(contents: Contents) -> None:
    """The backup needs the old shards of one recoding. Another one is queued, and paused."""
    cluster = contents.cluster
    cluster.run("group", "create", "--profile", "1+2")
    cluster.run("recode", "start", "recoded", "--profile", "1+2", "--wait")
    cluster.run("repair", "pause")
    cluster.run("recode", "start", "queued", "--cut", "even")

    def is_queued() -> None:
        summary = cluster.json("recode", "status")["summary"]
        assert summary["waits"] == "paused" and summary["retired"]["blobs"] == 1, summary

    eventually(is_queued)


def backup(contents: Contents):
    cluster, keys = contents.cluster, MADE_IN / "kept/keys"
    keys.mkdir()
    for file in ("ca.pem", "root.key", "slot", "metadata.toml"):
        shutil.copy(MADE_IN / METADATA[0] / file, keys)
    if contents.level >= 8:
        cluster.run("recovery", "new-key", "--out", "kept/recovery.key")
        cluster.run("recovery", "confirm", "--recovery-key", "kept/recovery.key")
    written = json.loads(cluster.until_it_works("metadata", "backup", "stored", "--json"))
    shutil.copytree(written["folder"], MADE_IN / "kept/backup")


def after_the_backup(contents: Contents):
    """An object that a restore loses, and a withdrawal of access that it keeps."""
    tables = list(MADE_IN.glob("storage/groups-*.table"))
    before = [table.read_bytes() for table in tables]
    contents.put("later", "coded", CODED)
    contents.cluster.run("key", "disable", contents.cluster.keys["leaver"]["aws_access_key_id"])

    def is_noted():
        assert [table.read_bytes() for table in tables] != before

    if contents.level >= 7:
        # The storage server writes the access list within ten seconds.
        time.sleep(11)
        eventually(is_noted)
    contents.facts["later"] = contents.answers()


def policy(action: str, **further) -> str:
    statement = {"Effect": "Allow", "Action": action} | further
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def must_work(response: dict):
    assert "Error" not in response, response


def pack(archive: Path, *places: Path):
    # `kept` has a backup, and the test has the third server build its rows again.
    for folder in [*MADE_IN.glob("metadata-*/backups"), MADE_IN / METADATA[2] / "sled"]:
        shutil.rmtree(folder)
    private = [str(Path(__file__).resolve().parents[2]), str(Path.home()) + "/"]
    private += [str(place.resolve()) for place in places]
    # A short name would occur by chance.
    private += [name for name in [socket.gethostname()] if len(name) > 5 and name != "localhost"]
    for file in filter(Path.is_file, MADE_IN.rglob("*")):
        stored = file.read_bytes()
        assert not any(text.encode() in stored for text in private), f"{file} names this machine"
    sparse = ["--sparse", "--hole-detection=raw"]
    neutral = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", f"--mtime={MADE_AT}"]
    command = ["tar", "--create", "--xz", *sparse, *neutral, "--directory", MADE_IN, "."]
    packed = subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout
    assert len(packed) <= LARGEST_ARCHIVE, f"the archive has {len(packed)} bytes"
    archive.write_bytes(packed)


if __name__ == "__main__":
    main()
