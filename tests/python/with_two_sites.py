"""`cargo xtask transfers`: FAT between networks without a route, and kills at both sites."""

import concurrent.futures
import io
import os
import random
import shutil
import socket
import subprocess
import threading
import time

import pytest
from halls import manual, two_halls, wait_until
from steward import MIB

PAGE = "air-gap.md"


def fill(hall, bucket, small=1500):
    chance = random.Random(small)
    with hall.inside() as s3:
        s3.create_bucket(Bucket=bucket)
        for number in range(small):
            s3.put_object(Bucket=bucket, Key=f"sample/{number}", Body=chance.randbytes(2000))
        s3.upload_fileobj(io.BytesIO(chance.randbytes(40 * MIB)), bucket, "large")


def through_fat(folder):
    """Copies a folder to a FAT32 image, zeroes 64 KiB of sectors in use, and copies it back."""
    image = folder.with_suffix(".img")
    subprocess.run(["mformat", "-i", image, "-C", "-F", "-T", "262144", "::"], check=True)
    subprocess.run(["mcopy", "-i", image, "-s", *folder.iterdir(), "::"], check=True)
    with image.open("r+b") as sectors:
        sectors.seek(7 * MIB)
        assert any(sectors.read(1 << 16))
        sectors.seek(7 * MIB)
        sectors.write(bytes(1 << 16))
    shutil.rmtree(folder)
    folder.mkdir()
    subprocess.run(["mcopy", "-i", image, "-s", "::*", folder], check=True)


def test_a_version_crosses_on_fat_between_networks_without_a_route(tmp_path):
    with two_halls(tmp_path, is_isolated=True) as (a, b):
        host, port = b.addresses["--s3"].split(":")
        with a.inside(), pytest.raises(ConnectionRefusedError):
            socket.create_connection((host, int(port)))
        a.use("secret")
        b.use("secret")
        fill(a, "corpus")
        a.run("strongroom dataset tag s3://corpus v3")
        media = [tmp_path / "media" / name for name in ("one", "two")]
        for folder in media:
            folder.mkdir(parents=True)
        a.both(manual(PAGE, "site approve"))
        a.run(manual(PAGE, "dataset export") + " --medium-size 45MiB")
        for folder in media:
            through_fat(folder)
        assert "parity makes up" in b.run(manual(PAGE, "dataset check"))
        b.run(manual(PAGE, "dataset import"))
        a.run(manual(PAGE, "dataset confirm"))
        assert b.state("corpus--v3") == a.state("corpus--v3")


@pytest.fixture
def halls(tmp_path):
    with two_halls(tmp_path) as halls:
        yield halls


@pytest.fixture
def chance():
    seed = int(os.environ.get("STRONGROOM_SEED", "48"))
    print("STRONGROOM_SEED", seed)
    return random.Random(seed)


def with_kills(hall, line, victims, chance, look=lambda: None):
    """Runs a command until it succeeds. Kills it or a cluster, at moments that get later."""
    for kills in range(28):
        command = hall.begin(line)
        try:
            out, said = command.communicate(timeout=chance.uniform(0.3, 1) * 0.1 * 1.4**kills)
            assert command.returncode == 0 or "imported before" in said, out + said
            assert kills >= 2, "it was too quick to be interrupted"
            return
        except subprocess.TimeoutExpired:
            victim = chance.choice([None, *victims])
            if victim:
                victim.kill()
            command.kill()
            command.communicate()
            if victim:
                victim.start()
            look()
    pytest.fail(f"{line} never ended")


def listed(hall, bucket):
    try:
        pages = hall.s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)
        return {it["Key"]: it["ETag"] for page in pages for it in page.get("Contents", ())}
    except hall.s3.exceptions.NoSuchBucket:
        return {}


def overwrite(hall, bucket):
    for number in range(0, 1500, 2):
        hall.s3.put_object(Bucket=bucket, Key=f"sample/{number}", Body=b"later")
    hall.s3.delete_object(Bucket=bucket, Key="sample/1")
    hall.s3.upload_fileobj(io.BytesIO(bytes(30 * MIB)), bucket, "large")


def test_media_survive_kills_at_both_sites(halls, chance):
    a, b = halls
    fill(a, "corpus")
    before = {}
    for version, since in (("v1", ""), ("v2", "--since v1")):
        a.run(f"strongroom dataset tag s3://corpus {version}")
        whole = [before, listed(a, "corpus")]

        def look(whole=whole):
            assert listed(b, "corpus") in whole

        (a.desk / version).mkdir()
        exporting = f"strongroom dataset export s3://corpus {version} {version} --to hall-b {since}"
        with_kills(a, exporting, [a], chance)
        with_kills(
            b, f"strongroom dataset import {version} s3://corpus --create", [b], chance, look
        )
        assert b.state("corpus") == a.state("corpus")
        before = whole[1]
        overwrite(a, "corpus")


def test_replication_survives_kills_and_promotion_undoes_half_a_transfer(halls, chance):
    a, b = halls
    fill(a, "corpus")
    a.both(manual("second-site.md", "site approve"))
    replicating = f"strongroom dataset replicate s3://corpus --to hall-b {b.target()} --once"
    first = listed(a, "corpus")

    def look():
        assert listed(b, "corpus") in ({}, first)

    with_kills(a, replicating, [a, b], chance, look)
    assert "is equal" in a.run(f"strongroom dataset compare s3://corpus {b.target()}")

    whole = b.state("corpus")
    overwrite(a, "corpus")
    carrier = a.begin(replicating + " --bandwidth 1MiB")

    def has_begun():
        (bucket,) = b.json("strongroom bucket stat corpus")
        return bucket["usage"]["Counted"].get("kept_bytes", 0) > 0

    wait_until(has_begun)
    a.kill()
    carrier.kill()
    carrier.communicate()
    b.run(manual("second-site.md", "dataset promote"))
    assert b.state("corpus") == whole


def test_a_mirror_follows_steady_writes_with_whole_states(halls):
    a, b = halls
    a.s3.create_bucket(Bucket="corpus")
    a.both(manual("second-site.md", "site approve"))
    carrier = a.begin(f"strongroom dataset replicate s3://corpus --to hall-b {b.target()}")
    written, stop = [], threading.Event()

    def write():
        while not stop.wait(0.02):
            a.s3.put_object(Bucket="corpus", Key=f"{len(written):06}", Body=bytes(10_000))
            written.append(time.monotonic())

    lags = []
    with concurrent.futures.ThreadPoolExecutor() as threads:
        writer = threads.submit(write)
        try:
            while len(written) < 2000 and not writer.done():
                time.sleep(1)
                keys = list(listed(b, "corpus"))
                assert keys == [f"{number:06}" for number in range(len(keys))]
                lags += [time.monotonic() - at for at in written[len(keys) :][:1]]
            stop.set()
            writer.result()
            wait_until(lambda: listed(b, "corpus") == listed(a, "corpus"))
        finally:
            stop.set()
            carrier.kill()
            carrier.communicate()
    wait_until(lambda: len(a.json("strongroom dataset ls s3://corpus")) == 1)
    rate = len(written) / (written[-1] - written[0])
    print(f"at {rate:.0f} writes a second, the longest lag was {max(lags):.1f} s")
