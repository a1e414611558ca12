"""A mount shows the bytes and names of its version."""

import errno
import hashlib
import json
import mmap
import os
import random
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from conftest import drop_pages
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

KIB, MIB = 1 << 10, 1 << 20
# Around a page, a block, a small file and a request.
SIZES = [0, 1, *(it + off for it in (4 * KIB, 256 * KIB, MIB) for off in (-1, 0, 1)), 21 * MIB + 7]
SIZED = {f"sizes/{size}": random.Random(size).randbytes(size) for size in SIZES}
# More than a page of a listing.
MANY = {f"many/{number:05}.jpg": random.Random(number).randbytes(900) for number in range(2500)}
NAMED = {name: name.encode() for name in ("a b+c%20&<ä>.txt", "deep/er/and/deeper", ".hidden")}


@pytest.fixture(scope="module")
def corpus(hall):
    for name, body in (SIZED | MANY | NAMED).items():
        Path("delivery", name).parent.mkdir(parents=True, exist_ok=True)
        Path("delivery", name).write_bytes(body)
    return hall.imported("delivery")


def test_a_mount_equals_the_imported_folder(mount, corpus):
    subprocess.run(["diff", "-r", "delivery", mount(f"s3://{corpus}--v1").folder], check=True)
    below = mount(f"s3://{corpus}--v1/deep").folder
    subprocess.run(["diff", "-r", "delivery/deep", below], check=True)


@pytest.mark.parametrize("options", [[], ["--cache", "cache", "--cache-size", "9MiB"]])
def test_random_reads_return_their_bytes(mount, corpus, options):
    folder = mount(f"s3://{corpus}--v1", *options).folder

    @settings(derandomize=True, database=None, deadline=None, suppress_health_check=[*HealthCheck])
    @given(st.sampled_from(sorted(SIZED)), st.booleans(), st.data())
    def read(name, is_mapped, data):
        body = SIZED[name]
        drop_pages(folder / name)
        ranges = st.tuples(st.integers(0, len(body) + 9), st.integers(0, 3 * MIB))
        with open(folder / name, "rb") as file:
            for first, length in data.draw(st.lists(ranges, min_size=1, max_size=4)):
                if is_mapped and body:
                    with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
                        found = mapped[first : first + length]
                else:
                    found = os.pread(file.fileno(), length, first)
                is_equal = found == body[first : first + length]
                assert is_equal

    read()


def test_files_open_without_a_listing_and_from_many_threads(mount, corpus):
    folder, names = mount(f"s3://{corpus}--v1").folder, random.Random(1).sample([*MANY], 1000)
    with ThreadPoolExecutor(16) as pool:
        assert [*pool.map(lambda it: (folder / it).read_bytes(), names)] == [*map(MANY.get, names)]
    assert not (folder / "many/00001").exists()
    assert sorted(f"many/{it}" for it in os.listdir(folder / "many")) == sorted(MANY)


def test_a_walk_takes_few_requests_and_the_audit_has_each_file(hall, mount, corpus):
    reader = hall.reader_of(corpus)
    folder = mount(f"s3://{corpus}--v1/many", "--close-within", "60", profile=reader).folder
    for name in sorted(os.listdir(folder)):
        (folder / name).read_bytes()
    rows = hall.reads(reader)
    assert sorted(row["object"] for row in rows if row["bytes"] == 900) == sorted(MANY)
    assert len({row["request"] for row in rows}) < len(MANY) / 25


def test_a_mount_equals_the_manifest_of_its_version(hall, mount):
    hidden = {"_tar.srindex": b"catalog", "d/": b"", "d/_0.tar.srindex": b"table", "empty/": b""}
    bucket = hall.version({"d/0.tar": b"shard"} | hidden)
    Path("hidden.jsonl").write_text(hall.must(f"dataset manifest s3://{bucket} v1").out)
    verify = f"dataset verify hidden.jsonl --ca {hall.ca} --against"
    hall.must(f"{verify} {mount(f's3://{bucket}--v1').folder}")

    other = hall.version({"d/0.tar": b"shard", "d/_0.tar.srindex": b"other"})
    said = hall.run(f"{verify} {mount(f's3://{other}--v1').folder} --json").out.splitlines()
    found = {it["name"]: it["finding"] for it in map(json.loads, said) if "finding" in it}
    expected = {"_tar.srindex": "missing", "d/_0.tar.srindex": "different", "empty/": "missing"}
    assert found == expected


def test_a_verification_takes_few_requests_and_names_what_it_may_not_read(hall, corpus):
    Path("corpus.jsonl").write_text(hall.must(f"dataset manifest s3://{corpus} v1").out)
    reader = hall.reader_of(corpus, denied="many/00007.jpg")
    words = ["dataset", "verify", "corpus.jsonl", "--ca", hall.ca, "--json"]
    words += ["--against", f"s3://{corpus}--v1"]
    environment = hall.client_environment(reader)
    said = subprocess.run([hall.program, *words], env=environment, stdout=subprocess.PIPE).stdout
    found = [it for it in map(json.loads, said.splitlines()) if "finding" in it]
    assert [(it["name"], it["finding"]) for it in found] == [("many/00007.jpg", "unreadable")]
    rows = [row for row in hall.reads(reader) if row["bytes"] == 900]
    assert len(rows) == len(MANY) - 1
    assert len({row["request"] for row in rows}) < len(MANY) / 100


def test_reads_outlive_a_gateway(hall, mount, corpus, gateways):
    folder, bodies = mount(f"s3://{corpus}--v1").folder, SIZED | MANY

    def read_all(names):
        for name in names:
            is_equal = (folder / name).read_bytes() == bodies[name]
            assert is_equal, name
            drop_pages(folder / name)

    with ThreadPoolExecutor() as pool:
        reading = [pool.submit(read_all, it) for it in ([*SIZED] * 5, [*MANY][::-5])]
        time.sleep(0.3)
        hall.service("kill", gateways[1])
        assert not all(it.done() for it in reading)
        for one in reading:
            one.result()


def test_nothing_can_be_written(mount, corpus):
    folder = mount(f"s3://{corpus}--v1").folder
    for change in ((folder / "new").touch, (folder / ".hidden").unlink, (folder / "new").mkdir):
        with pytest.raises(OSError) as refused:
            change()
        assert refused.value.errno == errno.EROFS


def substitute(part, slash=""):
    digest = hashlib.sha256((part + slash).encode()).hexdigest()
    return f"{part[:200]}%%{digest[:32]}"


def test_odd_keys_follow_the_rule_of_the_manual(hall, mount):
    long, beside = "x" * 300, [f"a-{number}" for number in range(9)]
    paths = {
        "a": substitute("a"),
        "a/b": "a/b",
        "c//d": f"c/{substitute('', '/')}/d",
        "e/../f": f"e/{substitute('..', '/')}/f",
        "e/.": f"e/{substitute('.')}",
        "g/": f"g/{substitute('')}",
        long: substitute(long),
        substitute("a"): substitute(substitute("a")),
        "line\nbreak": "line\nbreak",
    } | dict(zip(beside, beside, strict=True))
    bucket = hall.version({key: key.encode() for key in paths} | {"empty/": b""})
    by_path = mount(f"s3://{bucket}--v1")
    assert (by_path.folder / "a").is_dir()
    for key, path in paths.items():
        assert (by_path.folder / path).read_text() == key
        assert os.getxattr(by_path.folder / path, "user.strongroom.key").decode() == key
    walked = mount(f"s3://{bucket}--v1")
    files = (it.relative_to(walked.folder) for it in walked.folder.rglob("*") if it.is_file())
    assert sorted(map(str, files)) == sorted(paths.values())
    assert os.listdir(walked.folder / "empty") == []
    assert "substitute names" in walked.log.read_text()


@pytest.mark.parametrize(("pattern", "apart", "most"), [("*.txt", 1, 0), ("*.jpg", 3, 16 * MIB)])
def test_little_is_read_ahead_in_vain(hall, mount, pattern, apart, most):
    objects = {f"{number:03}.jpg": bytes(512 * KIB) for number in range(120)}
    if pattern == "*.txt":
        objects |= {f"{number:03}.txt": b"a caption" for number in range(120)}
    bucket = hall.version(objects)
    user = hall.reader_of(bucket)
    files = sorted(mount(f"s3://{bucket}--v1", profile=user).folder.glob(pattern))
    used = sum(len(it.read_bytes()) for it in files[::apart])
    assert sum(it["bytes"] for it in hall.reads(user)) <= used * 1.2 + most


def test_a_run_notes_the_mount_that_it_reads(hall, mount):
    bucket = hall.version({"a": b"1"})
    read = mount(f"s3://{bucket}--v1")
    mount(f"s3://{hall.version({'b': b'2'})}--v1")
    answer = hall.s3("steward0").client.head_bucket(Bucket=f"{bucket}--v1")
    identity = answer["ResponseMetadata"]["HTTPHeaders"]["x-strongroom-dataset-identity"]
    program = "import sys, strongroom.inputs.process as process; open(sys.argv[1]); "
    program += "print(*process.current().inputs, process.current().unversioned)"
    package = {"PYTHONPATH": str(Path(__file__).parents[2] / "python" / "src")}
    command = [sys.executable, "-c", program, read.folder / "a"]
    noted = subprocess.check_output(command, env=os.environ | package, text=True)
    assert noted.split() == [identity, "False"]
