"""One cluster of processes with two gateways, and mounts of it.

`cargo xtask mount` runs these tests in namespaces of their own, where they are root. So no mount
and no server outlives them.
"""

import itertools
import json
import os
import time
from pathlib import Path

import pytest
from life import ground
from life.mounts import CLOSE_WITHIN, Mount
from life.s3 import S3, keys_of
from life.site import Site, until

GATEWAYS = ("node1/gateway", "node2/gateway")
# Not the root of a user namespace.
IS_REAL_ROOT = "4294967295" in Path("/proc/self/uid_map").read_text()
_numbers = itertools.count()


class Hall(Site):
    @property
    def servers(self):
        return [*super().servers, GATEWAYS[1]]

    def must(self, line, **options):
        answer = self.run(line, **options)
        assert answer.ok, answer.text
        return answer

    def add_key(self, user, profile, level=0):
        key = self.must(f"key add {user} --label 'level {level}'").out
        with open("credentials", "a") as file:
            file.write(key.replace(f"[{user}]", f"[{profile}]") + "\n")

    def version(self, objects):
        """A new bucket with these objects, and its version `--v1`. Returns the bucket's name."""
        bucket, s3 = f"corpus{next(_numbers)}", self.s3("steward0").client
        s3.create_bucket(Bucket=bucket)
        for key, body in objects.items():
            s3.put_object(Bucket=bucket, Key=key, Body=body)
        self.must(f"dataset tag s3://{bucket} v1")
        return bucket

    def imported(self, folder):
        bucket = f"corpus{next(_numbers)}"
        self.must(f"dataset import {folder} s3://{bucket} --tag v1 --create")
        return bucket

    def reader_of(self, bucket, denied="nothing"):
        """A new user who may read the bucket. The user's profile has the same name."""
        user = f"reader{next(_numbers)}"
        self.must(f"user add {user}")
        self.add_key(user, user)
        self.share(bucket, user, denied)
        reader = S3(self.url, self.ca, keys_of(user))
        assert until(lambda: reader.call("list_objects_v2", 0, Bucket=bucket).ok)
        return user

    def share(self, bucket, user, denied):
        arn, who = f"arn:aws:s3:::{bucket}", {"AWS": f"arn:aws:iam:::user/{user}"}
        reading = {"Principal": who, "Action": ["s3:GetObject", "s3:ListBucket"]}
        statements = [
            reading | {"Effect": "Allow", "Resource": [arn, f"{arn}/*"]},
            reading | {"Effect": "Deny", "Action": "s3:GetObject", "Resource": f"{arn}/{denied}"},
        ]
        policy = json.dumps({"Version": "2012-10-17", "Statement": statements})
        self.s3("steward0").client.put_bucket_policy(Bucket=bucket, Policy=policy)

    def client_environment(self, profile="a-steward0"):
        urls = ",".join(f"https://{self.address(it.split('/')[0])}:9443" for it in GATEWAYS)
        return self.environment() | {"AWS_PROFILE": profile, "STRONGROOM_ENDPOINTS": urls}

    def reads(self, user):
        """The rows of the audit for what a user has read."""
        rows = self.must(f"audit report --user {user} --reads --json").json()
        return [row for row in rows if row["result"] == "done" and row["bytes"] is not None]

    def await_gateways(self):
        for gateway in GATEWAYS:
            url = f"https://{self.address(gateway.split('/')[0])}:9443"
            assert S3(url, self.ca, keys_of("a-steward0")).call("list_buckets", 60).ok


@pytest.fixture(scope="session")
def hall():
    desk = Path(os.environ["STRONGROOM_DESK"])
    desk.mkdir(parents=True, exist_ok=True)
    ground.enter(desk)
    hall = Hall("a", Path(os.environ["STRONGROOM_BIN"]), print)
    hall.mount_volumes()
    hall.describe()
    hall.must("deploy apply a/cluster.toml")
    assert hall.add_second_operator(2).ok
    hall.must("user add steward")
    for level in (0, 1):
        hall.add_key("steward", f"a-steward{level}", level)
    assert until(lambda: hall.s3("steward0").call("create_bucket", 0, Bucket="first").ok)
    return hall


@pytest.fixture
def mount(hall):
    """Mounts a version. The mount closes files as quickly as it can be told to."""
    mounts = []

    def start(version, *options, profile="a-steward0", before=(), home=None, must=True):
        command = [*before, str(hall.program), "mount", version, *options]
        command += ["--close-within", str(CLOSE_WITHIN)] * ("--close-within" not in options)
        home = home or Path(f"mount{next(_numbers)}").absolute()
        mounts.append(started := Mount(command, home, hall.client_environment(profile)))
        assert started.ok or not must, started.log.read_text()
        return started

    yield start
    for started in mounts:
        if started.process.poll() is None:
            assert started.end() == 0, started.log.read_text()


@pytest.fixture
def gateways(hall):
    """For a test that kills gateways."""
    yield GATEWAYS
    hall.service("start", *GATEWAYS)
    hall.await_gateways()


def is_mounted(folder):
    return f"\nstrongroom {folder} " in Path("/proc/self/mounts").read_text()


def sleep_until(moment):
    time.sleep(max(0, moment - time.monotonic()))


def drop_pages(*paths):
    for path in paths:
        file = os.open(path, os.O_RDONLY)
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(file)
