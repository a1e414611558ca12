"""Runs programs on top of S3, and keeps what came of each test.

`cargo xtask programs` starts a cluster, passes its address in the usual AWS variables, and names a
file in STRONGROOM_PROGRAMS: {name: {"installed": {"folder", "version"}} or {"missing": why}}.
A second cluster allows public buckets. Its variables end with _PUBLIC.

`test_NAME.py` has the tests of a program. Each is a row of the table in
docs/reference/s3-compatibility.md, with the first line of its docstring. Results go to
STRONGROOM_RESULTS.
"""

import configparser
import itertools
import json
import os
import pathlib
import re
import signal
import subprocess

import boto3
import pytest
from botocore.config import Config

SCHEMES = {"http": "STRONGROOM_S3", "https": "STRONGROOM_S3_TLS"}
PROGRAMS = json.loads(pathlib.Path(os.environ["STRONGROOM_PROGRAMS"]).read_text())
# A command. The slowest ones start large plugins, on machines that build beside it.
TIMEOUT = 300

_numbers = itertools.count()
_results = {name: {"missing": PROGRAMS[name].get("missing"), "tests": []} for name in PROGRAMS}


class Failed(Exception):
    """A command that ended with an error, and what it said."""


class Place:
    """A cluster over one scheme, as a program gets to know it."""

    def __init__(self, scheme, cluster=""):
        folder = pathlib.Path(os.environ[f"STRONGROOM_DATA{cluster}"])
        keys = configparser.ConfigParser()
        keys.read(folder / "credentials")
        self.scheme = scheme
        self.endpoint = os.environ[SCHEMES[scheme] + cluster]
        self.address = self.endpoint.split("//")[1]
        self.access_key = keys["default"]["aws_access_key_id"]
        self.secret_key = keys["default"]["aws_secret_access_key"]
        self.authority = str(folder / "ca.pem")


class Program:
    """An installed program: `restic("backup", folder)` runs it and returns what it printed.

    Its home is the test's own folder, and no AWS configuration of the user reaches it.
    """

    def __init__(self, name, folder, place, home):
        self.name = name
        self.folder = pathlib.Path(folder)
        self.environment = {
            "PATH": f"{self.folder / 'bin'}:{os.environ['PATH']}",
            "HOME": str(home),
            "LANG": "C.UTF-8",
            "AWS_ACCESS_KEY_ID": place.access_key,
            "AWS_SECRET_ACCESS_KEY": place.secret_key,
            "AWS_REGION": "us-east-1",
            "AWS_ENDPOINT_URL": place.endpoint,
            # Programs on the AWS SDK for Python read the one, those in Go and C++ the other.
            "AWS_CA_BUNDLE": place.authority,
            "SSL_CERT_FILE": place.authority,
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        self.home = home

    def __call__(self, *words, program=None, cwd=None, may_fail=False):
        command = [str(word) for word in (program or self.name, *words)]
        process = subprocess.Popen(
            command,
            cwd=cwd or self.home,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        try:
            out, errors = process.communicate(timeout=TIMEOUT)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)  # with its plugins
            out, errors = process.communicate()
            errors += f"\nerror: {command[0]} did not end within {TIMEOUT} s"
        if process.returncode != 0 and not may_fail:
            raise Failed(reason(out + errors))
        return out


def reason(said):
    """What a program said, from its first line about an error on, without colours and frames."""
    said = re.sub(r"\x1b\[[0-9;]*m", "", said)
    lines = [line.strip(" │╷╵") for line in said.splitlines()]
    lines = [line for line in lines if line]
    errors = re.compile("error|fatal|fail|denied|unable", re.IGNORECASE)
    first = next((at for at, line in enumerate(lines) if errors.search(line)), 0)
    return " ".join(lines[first:])[:2000]


def make_client(service):
    config = Config(retries={"total_max_attempts": 1}, s3={"addressing_style": "path"})
    return boto3.client(service, endpoint_url=os.environ[SCHEMES["http"]], config=config)


@pytest.fixture(scope="module", params=SCHEMES)
def place(request):
    return Place(request.param)


@pytest.fixture
def public_place(place):
    """The cluster that allows public buckets."""
    return Place(place.scheme, "_PUBLIC")


@pytest.fixture
def program(request, place, tmp_path):
    """The program that the file is named after."""
    home = tmp_path / "home"
    home.mkdir()
    return program_at(request.path, place, home)


def program_at(path, place, home):
    """The program that a file of tests is named after."""
    name = program_of(path)
    if "installed" not in PROGRAMS.get(name, {}):
        pytest.skip("not chosen, or not installed")
    return Program(name, PROGRAMS[name]["installed"]["folder"], place, home)


@pytest.fixture(scope="session")
def reference():
    """What a program did is looked at by another client: boto3, over http."""
    return make_client("s3")


@pytest.fixture(scope="session")
def accounts():
    """The same for users and groups, which programs manage by IAM's API."""
    return make_client("iam")


def unused_name():
    return f"programs-{os.getpid()}-{next(_numbers)}"


@pytest.fixture
def name():
    """An unused name of a bucket."""
    return unused_name()


@pytest.fixture
def bucket(reference, name):
    reference.create_bucket(Bucket=name)
    return name


def program_of(path):
    return path.stem.removeprefix("test_")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    done = report.when == "call" or (report.when == "setup" and not report.passed)
    if not done or report.skipped:
        return report
    parameters = dict(item.callspec.params)
    scheme = parameters.pop("place")
    does = item.function.__doc__.strip().splitlines()[0].rstrip(".").format(**parameters)
    tests = _results[program_of(item.path)]["tests"]
    row = next((row for row in tests if row["does"] == does), None)
    if row is None:
        row = {"does": does}
        tests.append(row)
    row[scheme] = {"outcome": report.outcome}
    if report.failed:
        row[scheme]["why"] = plain(str(call.excinfo.value))
    return report


def plain(why):
    """An error without what differs from run to run: addresses, folders, numbers of requests."""
    for scheme, variable in SCHEMES.items():
        why = why.replace(os.environ[variable].split("//")[1], f"{scheme}-endpoint")
    why = re.sub(r"/\S*/pytest-of-\S*?/home", "~", why)
    why = re.sub(r"programs-\d+-\d+", "BUCKET", why)
    return re.sub(r",? ?(Request|Host)ID: ?\w*", "", why)[:600]


def pytest_sessionfinish():
    path = os.environ.get("STRONGROOM_RESULTS")
    if path:
        for name, told in PROGRAMS.items():
            _results[name]["version"] = told.get("installed", {}).get("version")
        pathlib.Path(path).write_text(json.dumps(_results, indent=1) + "\n")
