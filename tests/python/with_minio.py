"""The page "Migrate from MinIO or S3" against a real MinIO. `cargo xtask migration` runs this."""

import base64
import datetime
import functools
import hashlib
import json
import os
import pathlib
import re
import socket
import subprocess
import time

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from conftest import endpoint, make_client
from steward import MIB, contents

PAGE = pathlib.Path(__file__).parents[2] / "docs/stewarding/migrate.md"
BLOCKS = re.findall(r"```sh\n(.*?)```", PAGE.read_text(), re.DOTALL)
KEY, SECRET = "old-store", "old-store-secret"
OBJECTS = {
    "train/a b+c%20ä.txt": b"small",
    "train/empty": b"",
    "train/folder/": b"",
    "train/large": bytes(range(256)) * (160 << 10),
    **{f"train/many/{number}": str(number).encode() for number in range(1100)},
}
DESCRIBED = {"ContentType": "text/x-a", "ContentEncoding": "gzip", "CacheControl": "no-cache"}
TAGS = [{"Key": "class", "Value": "a b"}]
GRANT = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
POLICY = {"Version": "2012-10-17", "Statement": [GRANT | {"Resource": "arn:aws:s3:::corpus/a"}]}


@pytest.fixture
def minio(tmp_path):
    with (
        socket.create_server(("127.0.0.1", 0)) as free,
        socket.create_server(("127.0.0.1", 0)) as other,
    ):
        address, console = (f"127.0.0.1:{it.getsockname()[1]}" for it in (free, other))
    command = [
        os.environ["MINIO"],
        "server",
        "--quiet",
        "--address",
        address,
        "--console-address",
        console,
    ]
    settings = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_UPDATE": "off"}
    server = subprocess.Popen(
        [*command, tmp_path / "minio"], env=settings | {"HOME": str(tmp_path)}
    )
    keys = {"aws_access_key_id": KEY, "aws_secret_access_key": SECRET}
    config = Config(retries={"total_max_attempts": 1})
    client = boto3.client("s3", endpoint_url=f"http://{address}", config=config, **keys)
    try:
        deadline = time.monotonic() + 60
        while not is_ready(client):
            assert time.monotonic() < deadline
            time.sleep(0.2)
        yield client
    finally:
        server.terminate()
        server.wait()


def add_md5(request, **_):
    """MinIO demands it for some documents, and boto3 no longer sends it."""
    request.headers["Content-MD5"] = base64.b64encode(hashlib.md5(request.body).digest()).decode()


def is_ready(client):
    try:
        client.list_buckets()
    except (BotoCoreError, ClientError):
        return False
    return True


def fill(minio, folder):
    minio.create_bucket(Bucket="corpus", ObjectLockEnabledForBucket=True)
    minio.put_bucket_policy(Bucket="corpus", Policy=json.dumps(POLICY))
    for key, body in OBJECTS.items():
        if len(body) < MIB:
            minio.put_object(Bucket="corpus", Key=key, Body=body)
    (folder / "large").write_bytes(OBJECTS["train/large"])
    until = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
    further = DESCRIBED | {"Metadata": {"from": "minio"}, "Tagging": "class=a%20b"}
    minio.upload_file(str(folder / "large"), "corpus", "train/large", further)
    lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": until}
    minio.put_object(Bucket="corpus", Key="train/a b+c%20ä.txt", Body=b"small", **further, **lock)


@pytest.fixture
def run(minio, tmp_path):
    """Runs commands of the page, which has made the profile."""
    credentials = tmp_path / "credentials"
    credentials.write_text(pathlib.Path(os.environ["AWS_SHARED_CREDENTIALS_FILE"]).read_text())
    (tmp_path / "strongroom").symlink_to(os.environ["STRONGROOM_BIN"])
    (tmp_path / "mc").symlink_to(os.environ["MC"])
    environment = os.environ | {
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
        "AWS_ENDPOINT_URL": endpoint("https"),
        "AWS_SHARED_CREDENTIALS_FILE": str(credentials),
        "OLD_KEY": KEY,
        "OLD_SECRET": SECRET,
        "MC_CONFIG_DIR": str(tmp_path / "mc-config"),
        "MC_HOST_old": minio.meta.endpoint_url.replace("//", f"//{KEY}:{SECRET}@"),
    }

    def run(commands, code=0):
        shell = ["bash", "-euc", commands.replace("http://minio:9000", minio.meta.endpoint_url)]
        done = subprocess.run(shell, cwd=tmp_path, env=environment, capture_output=True, text=True)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    run(BLOCKS[0])
    return run


def test_the_page(minio, run, tmp_path):
    fill(minio, tmp_path)
    copy, switch, prove = BLOCKS[1:4]
    left = re.findall("left behind: (.*)", run(copy))
    assert set(left) >= {"old versions of objects, with their locks", "the bucket's policy"}
    locked = {"Bucket": "corpus", "Key": "train/a b+c%20ä.txt"}
    assert make_client("http").head_object(**locked)["ObjectLockMode"] == "GOVERNANCE"
    minio.put_object(Bucket="corpus", Key="train/later", Body=b"later")
    minio.delete_object(Bucket="corpus", Key="train/many/7")
    assert "1 sent (5 B)" in run(switch)
    assert "is equal to the manifest" in run(prove)

    s3, wanted = make_client("http"), OBJECTS | {"train/later": b"later"}
    del wanted["train/many/7"]
    assert contents(s3, "corpus--v1") == wanted
    for key in ("train/large", "train/a b+c%20ä.txt"):
        head = s3.head_object(Bucket="corpus--v1", Key=key)
        assert {name: head[name] for name in DESCRIBED} == DESCRIBED
        assert head["Metadata"] == {"from": "minio"}
        assert s3.get_object_tagging(Bucket="corpus--v1", Key=key)["TagSet"] == TAGS
    start = json.loads((tmp_path / "corpus--v1.jsonl").read_text().splitlines()[0])
    assert minio.meta.endpoint_url in start["description"]["source"]


def history(s3):
    """Each key's versions, the newest first, and the keys whose newest is a delete marker."""
    pages = list(s3.get_paginator("list_object_versions").paginate(Bucket="records"))
    markers = [it for page in pages for it in page.get("DeleteMarkers", ())]
    versions = []
    for listed in (it for page in pages for it in page.get("Versions", ())):
        found = s3.get_object(Bucket="records", Key=listed["Key"], VersionId=listed["VersionId"])
        until = found.get("ObjectLockRetainUntilDate")
        lock = found.get("ObjectLockMode"), until and until.replace(microsecond=0)
        hold = found.get("ObjectLockLegalHoldStatus") == "ON"
        described = [found.get(it) for it in ("ETag", "LastModified", "Metadata", "TagCount")]
        versions.append((listed["Key"], found["Body"].read(), *described, *lock, hold))
    return versions, sorted((it["Key"], it["IsLatest"]) for it in markers)


def test_a_bucket_is_carried_over_with_an_operators_consent(minio, run, tmp_path):
    minio.create_bucket(Bucket="records", ObjectLockEnabledForBucket=True)
    put = functools.partial(minio.put_object, Bucket="records")
    until = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=2)
    first = put(Key="a ä+", Body=b"1", Tagging="k=v", ObjectLockLegalHoldStatus="ON")
    put(Key="a ä+", Body=b"2", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until)
    minio.delete_object(Bucket="records", Key="a ä+")
    put(Key="a ä+", Body=b"3", Metadata={"from": "minio"})
    put(Key="gone", Body=b"4")
    minio.delete_object(Bucket="records", Key="gone")
    for number in range(45):
        put(Key="often", Body=bytes(number // 2))
    (tmp_path / "large").write_bytes(OBJECTS["train/large"])
    minio.upload_file(str(tmp_path / "large"), "records", "large")
    rule = {"ID": "tmp", "Status": "Enabled", "Filter": {"Prefix": "t/"}, "Expiration": {"Days": 9}}
    rules = {"Rules": [rule]}
    minio.meta.events.register("before-sign.s3.PutBucketLifecycleConfiguration", add_md5)
    minio.meta.events.register("before-sign.s3.PutObjectLegalHold", add_md5)
    minio.put_bucket_lifecycle_configuration(Bucket="records", LifecycleConfiguration=rules)
    tags = {"TagSet": TAGS}
    minio.put_bucket_tagging(Bucket="records", Tagging=tags)
    public = json.dumps(POLICY).replace("corpus", "records")
    minio.put_bucket_policy(Bucket="records", Policy=public)
    time.sleep(2)

    make, consent, copy = BLOCKS[4].splitlines()
    s3 = make_client("http")
    run(make)
    assert "operator's consent" in run(copy, code=1)
    assert history(s3) == ([], [])
    run(consent)
    said = run(copy)
    assert "left behind: the bucket's policy: " in said
    assert re.search(r"3 files, .*: 50 sent .*, 0 unchanged, 47 of the sent are old", said), said
    assert history(s3) == history(minio)
    assert s3.get_bucket_lifecycle_configuration(Bucket="records")["Rules"] == [rule]
    assert s3.get_bucket_tagging(Bucket="records")["TagSet"] == TAGS

    released = {"VersionId": first["VersionId"], "LegalHold": {"Status": "OFF"}}
    minio.put_object_legal_hold(Bucket="records", Key="a ä+", **released)
    put(Key="gone", Body=b"5")
    minio.delete_object(Bucket="records", Key="often")
    assert "1 sent (1 B)" in run(copy + " --delete --tag v1")
    assert history(s3) == history(minio)
    assert "0 sent" in run(copy.replace(" --carry-over", ""))

    default = {
        "ObjectLockEnabled": "Enabled",
        "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 9}},
    }
    s3.put_object_lock_configuration(Bucket="records", ObjectLockConfiguration=default)
    put(Key="short", Body=b"7", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=until)
    minio.delete_object(Bucket="records", Key="a ä+", VersionId=first["VersionId"])
    minio.put_bucket_policy(
        Bucket="records", Policy=public.replace('"*"', '{"AWS": "arn:aws:iam:::user/ada"}')
    )
    said = run(copy)
    assert "keeps 1 more than the source has" in said and "only to anonymous requests" in said
    kept = s3.head_object(Bucket="records", Key="short")["ObjectLockRetainUntilDate"]
    assert abs(kept - until) < datetime.timedelta(seconds=1)

    run(consent.replace("30d", "0d", 1))
    put(Key="late", Body=b"6")
    assert "operator's consent" in run(copy, code=1)


def statement(effect, actions, resource, **further):
    return {"Effect": effect, "Action": actions, "Resource": f"arn:aws:s3:::{resource}", **further}


BY_GROUP = {"StringEquals": {"aws:groups": "interns"}}
USER_POLICIES = {
    "home": [
        statement("Allow", ["s3:GetObject", "s3:PutObject"], "team/${aws:username}/*"),
        statement("Allow", ["s3:ListBucket", "s3:ListenBucketNotification"], "team/*"),
    ],
    "not-vault": [statement("Deny", ["s3:*"], "vault/*")],
    "keeper": [statement("Deny", ["s3:DeleteObject", "s3:PutObjectTagging"], "team/ada/*")],
    "purger": [statement("Allow", ["s3:DeleteObjectVersion"], "*")],
    "odd": [statement("Deny", ["s3:*"], "vault/*", Condition=BY_GROUP)],
}
ACCOUNTS = """
for user in ada bob cyd dee eve fay; do mc admin user add old $user $user-secret; done
for file in *.json; do mc admin policy create old ${file%.json} $file; done
mc admin policy attach old home --user ada
mc admin policy attach old consoleAdmin keeper --user bob
mc admin policy attach old readonly purger --user cyd
mc admin group add old staff bob cyd
mc admin policy attach old not-vault --group staff
mc admin group add old interns dee
mc admin policy attach old odd readwrite --group interns
mc admin user disable old eve
mc admin policy attach old readwrite --user fay
mc admin user svcacct add old ada
strongroom user add fay
strongroom key add fay
"""


def allowed(owner, key, secret):
    keys = {"aws_access_key_id": key, "aws_secret_access_key": secret}
    s3, found = boto3.client("s3", endpoint_url=owner.meta.endpoint_url, **keys), set()
    for bucket in ("team", "vault"):
        requests = [("list_objects_v2", {}), ("list_object_versions", {})]
        for key in ("ada/a", "bob/a"):
            version = {
                "Key": key,
                "VersionId": owner.put_object(Bucket=bucket, Key=key)["VersionId"],
            }
            requests += [("get_object", {"Key": key}), ("get_object", version)]
            requests += [("put_object", {"Key": key}), ("get_object_tagging", version)]
            requests += [("put_object_tagging", version | {"Tagging": {"TagSet": TAGS}})]
            requests += [("delete_object", version), ("delete_object", {"Key": key})]
        for call, further in requests:
            try:
                getattr(s3, call)(Bucket=bucket, **further)
                found.add((call, bucket, further.get("Key"), "VersionId" in further))
            except ClientError as error:
                assert error.response["Error"]["Code"] == "AccessDenied"
    return found


def test_users_may_do_here_what_they_may_there(minio, run, tmp_path):
    s3 = make_client("http")
    for store in (minio, s3):
        for bucket in ("team", "vault"):
            store.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    for name, statements in USER_POLICIES.items():
        (tmp_path / f"{name}.json").write_text(json.dumps(POLICY | {"Statement": statements}))
    run(ACCOUNTS)
    export, unpack, dry_run, bring = BLOCKS[5].splitlines()[:4]
    run(f"{export}\n{unpack}\n{dry_run}")
    assert "ada" not in run("strongroom user ls").split()
    said = run(bring)
    assert "users: 3, groups: 1" in said and "-secret" not in said
    left = {line.split(": ")[1] for line in said.splitlines() if line.startswith("left behind")}
    assert left == {
        *("user dee", "user eve", "user fay", "group interns"),
        *("of the policy home", "of the policy consoleAdmin", "of the policy purger"),
        "service accounts, and the policies that limit them",
    }
    assert run("strongroom user policy ls fay --json").strip() == "[]"

    for user, count in (("ada", 5), ("bob", 13), ("cyd", 4)):
        made = json.loads(run(f"strongroom key add {user} --json 2>/dev/null"))
        there = allowed(minio, user, f"{user}-secret")
        assert allowed(s3, made["id"], made["secret"]) == there
        assert len(there) == count
    run("mc admin group rm old staff cyd")
    again = run(f"rm -r iam-assets old-iam-info.zip\n{export}\n{unpack}\n{bring}")
    assert "users: 3, groups: 1, changes made: 0" in again
    assert "only here: user cyd stays in the group staff" in again
