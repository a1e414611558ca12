"""No read succeeds after its time: not of a cached, an open or a mapped file."""

import contextlib
import errno
import json
import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import sleep_until
from life.contents import tar_of
from life.mounts import CLOSE_WITHIN
from life.s3 import keys_of
from life.site import until

MIB = 1 << 20
BODY = bytes(range(256)) * 1200
CACHE = ("--cache", "cache", "--cache-size", "1GB")
# For each line of its input, it prints a byte of the mapped file. The file itself is closed.
MAPPER = """
import mmap, sys
with open(sys.argv[1], "rb") as file:
    mapped = mmap.mmap(file.fileno(), 0, flags=int(sys.argv[2]), prot=mmap.PROT_READ)
for line in sys.stdin:
    print(mapped[int(line)], flush=True)
"""


class Mapper:
    def __init__(self, path, flags=1):
        command = [sys.executable, "-c", MAPPER, path, str(flags)]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.process = subprocess.Popen(command, text=True, bufsize=1, **pipes)

    def read(self, offset):
        """`None`: the process has died of SIGBUS."""
        self.process.stdin.write(f"{offset}\n")
        if line := self.process.stdout.readline():
            return int(line)
        assert self.process.wait() == -signal.SIGBUS
        return None


class Reader:
    """Has read `cached`, and holds `open` and `mapped`."""

    def __init__(self, folder, cached="cached", held="open", mapped="mapped"):
        self.cached, self.file = folder / cached, os.open(folder / held, os.O_RDONLY)
        # MAP_SHARED, and MAP_PRIVATE as safetensors has it.
        self.mappers = [Mapper(folder / mapped, flags) for flags in (1, 2)]
        assert self.successes() == ["cached", "open", "mapped", "mapped"]

    def successes(self):
        found = []
        with contextlib.suppress(OSError):
            found += ["cached"] * bool(self.cached.read_bytes())
        with contextlib.suppress(OSError):
            found += ["open"] * bool(os.pread(self.file, 100, 0))
        return found + ["mapped" for it in self.mappers if it.read(7) is not None]


def secrets():
    return dict.fromkeys(("secret/cached", "secret/open", "secret/mapped", "other"), BODY)


def test_withdrawn_access_closes_files(hall, mount):
    """Method: each way of withdrawing has its own bucket and reader, and all wait together."""
    ways = {
        "key": lambda _, user: hall.must(f"key disable {keys_of(user).id}"),
        "deny": lambda bucket, user: hall.share(bucket, user, "secret/*"),
        "label": lambda bucket, _: hall.must(f"bucket relabel {bucket} 'level 1'"),
        "nothing": lambda *_: None,
    }
    scenes = {}
    for way, withdraw in ways.items():
        bucket = hall.version(secrets())
        user = hall.reader_of(bucket)
        mounted = mount(f"s3://{bucket}--v1", *CACHE, profile=user)
        assert sorted(os.listdir(mounted.folder)) == ["other", "secret"]
        reader = Reader(mounted.folder / "secret")
        scenes[way] = (mounted, reader, withdraw, bucket, user)

    def successes_afterwards(way):
        _, reader, withdraw, *whose = scenes[way]
        withdraw(*whose)
        time.sleep(CLOSE_WITHIN)
        return len(reader.successes())

    with ThreadPoolExecutor(len(ways)) as pool:
        assert [*pool.map(successes_afterwards, ways)] == [0, 0, 0, 4]
    assert not any("secret" in mounted.log.read_text() for mounted, *_ in scenes.values())
    for way in ("key", "label"):
        with pytest.raises(PermissionError):
            os.listdir(scenes[way][0].folder)

    mounted, reader, _, bucket, user = scenes["deny"]
    assert (mounted.folder / "other").read_bytes() == BODY
    hall.share(bucket, user, "nothing")
    time.sleep(1.1)
    assert os.pread(reader.file, len(BODY), 0) == BODY


def test_a_name_that_is_used_again_is_another_version(hall, mount):
    bucket = hall.version({"a": BODY, "unseen/b": BODY})
    folder = mount(f"s3://{bucket}--v1").folder
    (folder / "a").stat()
    hall.must(f"dataset rm s3://{bucket} v1")
    hall.must(f"dataset tag s3://{bucket} v1")
    for name in ("a", "unseen/b"):
        with pytest.raises(PermissionError):
            (folder / name).read_bytes()


def test_an_erasure_closes_objects_and_shards(hall, mount):
    members = {"1.jpg": b"first", "2.jpg": BODY * 8, "3.jpg": b"third"}
    bucket = hall.version({"record": BODY, "other": BODY, "shard.tar": tar_of(members)})
    folder = mount(f"s3://{bucket}--v1", *CACHE).folder
    readers = [Reader(folder, *[name] * 3) for name in ("record", "shard.tar")]
    # Its renewals must not count for the closed file.
    closed = mount(f"s3://{bucket}--v1").folder
    os.open(closed / "other", os.O_RDONLY)
    assert (closed / "record").read_bytes() == BODY
    targets = f"--erase {bucket}/record --erase-member {bucket}/shard.tar 2.jpg"
    assert hall.both(f"destroy begin --reason request --after 1h {targets}").ok
    number = hall.must("metadata time add 61m --reason wait --json").json()["number"]
    hall.must(f"metadata time approve {number} 61m", operator=2)

    def get(key):
        return hall.s3("steward0").call("get_object", 60, Bucket=f"{bucket}--v1", Key=key)

    def is_erased():
        hall.ask(f"dataset redact s3://{bucket}/shard.tar")
        return get("record").status == 410 and BODY not in get("shard.tar").fields["Body"]

    assert until(is_erased)
    time.sleep(CLOSE_WITHIN)
    assert [it.successes() for it in readers] == [[], []]
    with pytest.raises(OSError, match="Stale"):
        (closed / "record").read_bytes()
    assert (folder / "other").read_bytes() == BODY

    again = mount(f"s3://{bucket}--v1").folder
    with open(again / "shard.tar", "rb") as file:
        assert os.pread(file.fileno(), 100, MIB) == bytes(100)
        assert file.read() == get("shard.tar").fields["Body"]
    with pytest.raises(OSError) as refused:
        (again / "record").read_bytes()
    assert refused.value.errno == errno.ESTALE


def test_without_a_gateway_reads_wait_and_then_fail(hall, mount, gateways):
    large = BODY * 100
    bucket = hall.version(secrets() | {"large": large})
    impatient = mount(f"s3://{bucket}--v1", *CACHE, "--wait", "1")
    patient = mount(f"s3://{bucket}--v1", *CACHE).folder / "large"
    reader, behind = Reader(impatient.folder / "secret"), Mapper(patient)
    last = len(large) - 1
    assert behind.read(last) == 255
    with open(patient, "rb") as file, ThreadPoolExecutor() as pool:
        hall.service("kill", *gateways)
        began = time.monotonic()
        # It holds a page locked that comes before the mapped one.
        waiting = pool.submit(os.pread, file.fileno(), 100, 10 * MIB)
        sleep_until(began + CLOSE_WITHIN)
        mapped = pool.submit(behind.read, last)
        killed = subprocess.Popen(["cat", patient])
        try:
            assert reader.successes() == []
            assert not waiting.done() and not mapped.done()
            killed.terminate()
            assert killed.wait(30) == -signal.SIGTERM
        finally:
            hall.service("start", *gateways)
        assert (waiting.result(), mapped.result()) == (large[10 * MIB :][:100], 255)
    assert "waiting for the cluster" in impatient.log.read_text()


@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGHUP])
def test_a_mount_that_ends_closes_its_files(hall, mount, stop):
    # The tests may run under `nohup`.
    mounted = mount(f"s3://{hall.version(secrets())}--v1", before=["env", "--default-signal"])
    reader = Reader(mounted.folder / "secret")
    mounted.process.send_signal(signal.SIGUSR1)
    again = 'while cat "$0" >/dev/null; do echo; done'
    busy = subprocess.Popen(["sh", "-c", again, mounted.folder / "other"], stdout=subprocess.PIPE)
    assert busy.stdout.readline()
    mounted.process.send_signal(stop)
    busy.communicate(timeout=60)
    assert mounted.process.wait(30) == 0
    assert (reader.successes(), mounted.folder.exists()) == ([], False)


def test_after_sigterm_open_files_are_served(hall, mount):
    version = f"s3://{hall.version(secrets())}--v1"
    patient, brief = mount(version), mount(version, "--wait", "1")
    first, second = (Mapper(it.folder / "other") for it in (patient, brief))
    assert (first.read(7), second.read(7)) == (7, 7)
    for mounted in (patient, brief):
        mounted.process.terminate()
    assert (brief.process.wait(30), second.read(7)) == (0, None)
    time.sleep(CLOSE_WITHIN)
    assert first.read(len(BODY) - 1) == 255
    first.process.communicate()
    assert patient.process.wait(30) == 0


def test_a_file_that_stays_readable_renews_no_other(hall, mount):
    """Method: each bucket closes `shut` in its own way, while `other` is read again and again."""
    s3, ways = hall.s3("steward0").client, ("deny", "time", "kms")
    hall.must("kms-key add mounted")
    for way in ways:
        s3.create_bucket(Bucket=way)
        key = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "mounted"} if way == "kms" else {}
        s3.put_object(Bucket=way, Key="shut", Body=b"shut", **key)
        s3.put_object(Bucket=way, Key="other", Body=b"other")
        hall.must(f"dataset tag s3://{way} v1")
    folders = [mount(f"s3://{way}--v1").folder for way in ways]

    def deny(bucket, **more):
        rule = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", **more}
        rule["Resource"] = f"arn:aws:s3:::{bucket}/shut"
        s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": rule}))

    def readable(name):
        read = (subprocess.run(["cat", it / name], capture_output=True) for it in folders)
        return [it.stdout == name.encode() for it in read]

    deny("time", Condition={"NumericGreaterThan": {"aws:EpochTime": str(int(time.time()) + 10)}})
    with contextlib.ExitStack() as held:
        for folder in folders:
            held.enter_context(open(folder / "other"))
        assert all(readable("shut"))
        deny("deny")
        hall.must("kms-key disable mounted")
        assert until(lambda: readable("shut") == [False] * len(ways), 60)
        assert all(readable("other"))


def test_one_answer_renews_all_files(hall, mount):
    bucket = hall.version({str(number): b"x" for number in range(100)})
    user = hall.reader_of(bucket)
    files = list(mount(f"s3://{bucket}--v1", profile=user).folder.iterdir())
    for _ in range(2):
        assert all(it.read_bytes() for it in files[::-1])
        time.sleep(CLOSE_WITHIN)
    assert len(hall.reads(user)) < 120


def test_only_open_files_are_checked_again(hall, mount):
    bucket = hall.version({"closed": BODY, "open": BODY})
    user = hall.reader_of(bucket)
    folder = mount(f"s3://{bucket}--v1", profile=user).folder
    (folder / "closed").read_bytes()

    def checks(key):
        return sum(row["object"] == key and not row["bytes"] for row in hall.reads(user))

    with (folder / "open").open("rb"):
        assert until(lambda: checks("open") >= 1)
        before = checks("closed")
        assert until(lambda: checks("open") >= 4)
    assert checks("closed") == before
