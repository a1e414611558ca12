"""The program finds its store and its credentials as the AWS command line does, and renews them."""

import configparser
import contextlib
import datetime
import json
import os
import pathlib
import subprocess
from collections.abc import Iterator
from typing import Any

import boto3
import pytest
from conftest import endpoint
from halls import free_address, wait_until
from other_store import OtherStore, Request, Response, other_store, refusal
from steward import contents, dataset

ROLE = "arn:aws:iam::000000000000:role/reader"


class Home:
    """A user's home folder. Commands see no variable but those that a test names."""

    def __init__(self, folder: pathlib.Path):
        self.folder = folder
        (folder / ".aws").mkdir()
        self.variables = {"HOME": str(folder), "PATH": os.environ["PATH"]}

    def write(self, name: str, *lines: str) -> None:
        (self.folder / "new").write_text("\n".join(lines) + "\n")
        (self.folder / "new").replace(self.folder / name)

    def run(self, line: str, code: int = 0, **variables: str) -> str:
        with self.start(line, **variables) as process:
            said, _ = process.communicate(timeout=60)
        assert process.returncode == code, said
        return said

    @contextlib.contextmanager
    def start(self, line: str, **variables: str) -> Iterator[subprocess.Popen[str]]:
        command = [os.environ["STRONGROOM_BIN"], *line.split()]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        environment = self.variables | variables
        with subprocess.Popen(command, cwd=self.folder, env=environment, **pipes) as process:
            try:
                yield process
            finally:
                process.kill()


@pytest.fixture
def scheme() -> str:
    return "http"


@pytest.fixture
def home(tmp_path: pathlib.Path) -> Home:
    return Home(tmp_path)


@pytest.fixture
def old() -> Iterator[OtherStore]:
    with other_store() as store:
        store.objects = {"a": b"1", "b": b"2"}
        yield store


def own_key() -> tuple[str, str]:
    file = configparser.ConfigParser()
    file.read(os.environ["AWS_SHARED_CREDENTIALS_FILE"])
    return file["default"]["aws_access_key_id"], file["default"]["aws_secret_access_key"]


def as_ini(key: str, secret: str = "s") -> str:
    return f"aws_access_key_id = {key}\naws_secret_access_key = {secret}"


def as_json(key: str, secret: str = "s") -> str:
    return json.dumps({"Version": 1, "AccessKeyId": key, "SecretAccessKey": secret})


def usual_store() -> str:
    return f"[default]\nendpoint_url = {endpoint('http')}\n{as_ini(*own_key())}"


def session(key: str) -> Response:
    end = datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=1)
    fields = {"AccessKeyId": key, "SecretAccessKey": "s", "SessionToken": "t"}
    fields["Expiration"] = end.isoformat()
    return Response("".join(f"<{name}>{it}</{name}>" for name, it in fields.items()).encode())


def test_the_configuration_names_store_authority_and_program(bucket: str, home: Home) -> None:
    dataset("tag", bucket, "v1")
    home.write("my key", as_json(*own_key()))
    home.write(".aws/credentials", "[default]", as_ini(*own_key()))
    home.write(
        ".aws/config",
        f"[default]\nendpoint_url = {endpoint('http')}",
        "[profile program]\ncredential_process = cat 'my key'\nservices = secure",
        f"ca_bundle = {os.environ['AWS_CA_BUNDLE']}",
        f"[services secure]\ns3 =\n  endpoint_url = {endpoint('https')}",
    )
    for profile in ("default", "program"):
        assert f"{bucket}--v1" in home.run(f"dataset ls {bucket} --json", AWS_PROFILE=profile)
    (home.folder / "my key").unlink()
    said = home.run(f"dataset ls {bucket}", code=1, AWS_PROFILE="program")
    assert "running the credential_process cat" in said


def test_a_role_is_assumed_at_the_cluster(bucket: str, home: Home) -> None:
    def allow(action: str, **more: object) -> str:
        return json.dumps({"Statement": {"Effect": "Allow", "Action": action, **more}})

    operator = str(pathlib.Path(os.environ["AWS_CA_BUNDLE"]).with_name("profile.toml"))
    home.write("policy.json", allow("iam:*", Resource="*"))
    home.run(f"user add {bucket}", STRONGROOM_CLUSTER=operator)
    home.run(f"user policy set {bucket} iam policy.json", STRONGROOM_CLUSTER=operator)
    made = home.run(f"key add {bucket} --json", STRONGROOM_CLUSTER=operator)
    key, _ = json.JSONDecoder().raw_decode(made[made.index("{") :])
    signer = {"aws_access_key_id": key["id"], "aws_secret_access_key": key["secret"]}
    iam = boto3.client("iam", endpoint_url=endpoint("http"), **signer)
    trust = allow(
        "sts:AssumeRole",
        Principal={"AWS": f"arn:aws:iam:::user/{bucket}"},
        Condition={"StringEquals": {"sts:ExternalId": "a+b=c"}},
    )
    arn = iam.create_role(RoleName=bucket, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.put_role_policy(
        RoleName=bucket, PolicyName="s3", PolicyDocument=allow("s3:*", Resource="*")
    )
    role = f"endpoint_url = {endpoint('http')}\nrole_arn = {arn}\nsource_profile = user"
    home.write(
        ".aws/config",
        f"[profile user]\nendpoint_url = {endpoint('http')}\n{as_ini(key['id'], key['secret'])}",
        f"[default]\n{role}\nexternal_id = a+b=c\nduration_seconds = 900",
        f"[profile stranger]\n{role}",
    )
    (home.folder / "in").mkdir()
    home.write("in/file", "text")
    home.run(f"dataset import in {bucket}-role --tag v1 --create")
    # The role owns the bucket, and its user does not.
    home.run(f"dataset ls {bucket}-role", code=1, AWS_PROFILE="user")
    said = home.run(f"dataset ls {bucket}-role", code=1, AWS_PROFILE="stranger")
    assert f"assuming the role {arn} at {endpoint('http')}" in said


def test_a_source_renews_its_web_identity(
    s3: Any, bucket: str, home: Home, old: OtherStore
) -> None:
    def expire_first_session(request: Request) -> Response | None:
        if request.method == "POST":
            assert (request.signer, request.form["RoleArn"]) == (None, ROLE)
            return session(request.form["WebIdentityToken"].upper())
        if request.key and request.signer == "FIRST":
            home.write("token", "second")
            return refusal(400, "ExpiredToken")
        return None

    old.quirk = expire_first_session
    home.write("token", "first")
    role = f"role_arn = {ROLE}\nweb_identity_token_file = ~/token\nregion = far-1"
    home.write(".aws/config", usual_store(), "[profile old]", role)
    home.run(f"dataset import s3://old {bucket} --source-profile old --source-endpoint {old.url}")
    assert contents(s3, bucket) == old.objects
    assert [it.form["WebIdentityToken"] for it in old.requests if it.form] == ["first", "second"]
    assert "/far-1/s3/" in old.requests[-1].headers["Authorization"]


def test_an_import_reads_a_renewed_file(s3: Any, bucket: str, home: Home, old: OtherStore) -> None:
    def expire(request: Request) -> Response | None:
        if not request.key or request.headers["x-amz-security-token"] == "new":
            return None
        home.write(".aws/credentials", "[old]", as_ini("OLD"), f"aws_session_token = {renewed}")
        return refusal(400, "ExpiredToken", "it has expired")

    old.quirk, renewed = expire, "stale"
    home.write(".aws/config", usual_store(), f"[profile old]\nendpoint_url = {old.url}")
    home.write(".aws/credentials", "[old]", as_ini("OLD"), "aws_session_token = stale")
    line = f"dataset import s3://old {bucket} --source-profile old"
    said = home.run(line, code=1)
    assert "it has expired" in said and "unreadable" not in said
    renewed = "new"
    home.run(line)
    assert contents(s3, bucket) == old.objects


def test_replication_follows_the_file_unasked(home: Home, old: OtherStore) -> None:
    def has_signed(key: str) -> bool:
        return any(it.signer == key for it in old.requests)

    # This refusal does not blame the credentials.
    old.quirk = lambda _: refusal(409, "Busy")
    home.write(".aws/credentials", "[default]", as_ini("BEFORE"))
    far = f"--to far --target-endpoint {old.url} --target-profile default"
    with home.start(f"dataset replicate s3://old {far} --interval 1", AWS_ENDPOINT_URL=old.url):
        wait_until(lambda: has_signed("BEFORE"), 30)
        home.write(".aws/credentials", "[default]", as_ini("AFTER"))
        wait_until(lambda: has_signed("AFTER"), 30)


def test_a_server_copies_backups_with_its_profile(home: Home, old: OtherStore) -> None:
    home.write("key", as_json("SERVER"))
    home.write(".aws/config", f"[default]\nendpoint_url = {old.url}\ncredential_process = cat key")
    addresses = " ".join(f"{flag} {free_address()}" for flag in ("--s3", "--s3-tls", "--admin"))
    with home.start(f"dev --trial --disks 3 --data data {addresses} --backup-s3 s3://old") as dev:
        wait_until(lambda: old.requests or dev.poll() is not None, 60)
    assert [it.signer for it in old.requests[:1]] == ["SERVER"]


@pytest.mark.parametrize(
    ("profile", "reason"),
    [
        ("", "there are no credentials"),
        (f"role_arn = {ROLE}\ncredential_source = Ec2InstanceMetadata", "is never asked"),
        (f"role_arn = {ROLE}\ncredential_source = EcsContainer", "is never asked"),
        (f"role_arn = {ROLE}\nsource_profile = default\n{as_ini('KEY')}", "assuming the role"),
    ],
)
def test_only_the_configured_store_is_contacted(
    home: Home, old: OtherStore, profile: str, reason: str
) -> None:
    home.write(".aws/config", "[default]", profile)
    with other_store() as bystander:
        # An AWS SDK would ask these, and its own STS through the proxy.
        others = ["AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_CONTAINER_CREDENTIALS_FULL_URI"]
        variables = dict.fromkeys([*others, "HTTPS_PROXY"], bystander.url)
        old.quirk = lambda _: Response(status=307, headers={"Location": bystander.url})
        said = home.run("dataset ls s3://old", code=1, AWS_ENDPOINT_URL_S3=old.url, **variables)
    assert reason in said
    assert bystander.requests == []
    actions = [it.form.get("Action") for it in old.requests]
    assert actions == ["AssumeRole"] * ("source_profile" in profile)
