"""The data that the clients read: small and large objects, and tar shards of small members."""

import io
import json
import multiprocessing
import os
import sys
import tarfile
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple, NoReturn

import boto3
from botocore.config import Config

BUCKET = "training"
KIB = 1024


class Part(NamedTuple):
    """Objects of one kind."""

    prefix: str
    objects: int
    length: int


SMALL = Part("small/", 20_000, 10 * KIB)
LARGE = Part("large/", 400, 1024 * KIB)
SHARDS = Part("shards/", 20, 1000)
"""As many tar files, with so many members of the length of small objects."""
IMAGES = Part("images/", 3000, 322_957)
VOLUMES = Part("volumes/", 14, 146_600_628)
"""Samples of RetinaNet and UNet3D in MLPerf Storage."""
PARTS = {part.prefix.strip("/"): part for part in (SMALL, LARGE, SHARDS, IMAGES, VOLUMES)}


def key(part: Part, number: int) -> str:
    return f"{part.prefix}{number:06}" + (".tar" if part is SHARDS else "")


def member(number: int) -> str:
    return f"{number:06}.bin"


def content(number: int, length: int) -> bytes:
    """Bytes that do not compress, and differ from those of other objects."""
    block = bytes((number * 31 + at * at * 7) % 251 for at in range(4096))
    return (block * (length // len(block) + 1))[:length]


def shard() -> bytes:
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for number in range(SHARDS.length):
            info = tarfile.TarInfo(member(number))
            info.size = SMALL.length
            tar.addfile(info, io.BytesIO(content(number, SMALL.length)))
    return file.getvalue()


def member_range(number: int) -> tuple[int, int]:
    """Where a member lies in its shard: every one has a header of one block."""
    block = 512
    padded = -(-SMALL.length // block) * block
    return number * (block + padded) + block, SMALL.length


def client(threads: int = 16) -> Any:
    return boto3.client("s3", config=Config(max_pool_connections=threads, signature_version="s3v4"))


def report(figures: dict[str, float]) -> NoReturn:
    """Prints the figures of one measurement as the last line, and ends the process."""
    print(json.dumps(figures), flush=True)
    for child in multiprocessing.active_children():
        child.kill()
    # Some clients crash when Python ends while their own threads still run.
    os._exit(0)


def main(names: list[str]) -> None:
    """Makes the bucket, and uploads the parts with these names."""
    s3 = client()
    if BUCKET not in [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]:
        s3.create_bucket(Bucket=BUCKET)
    for part in (PARTS[name] for name in names):
        body = shard() if part is SHARDS else None

        def put(number: int, part: Part = part, body: bytes | None = body) -> None:
            data = content(number, part.length) if body is None else body
            s3.put_object(Bucket=BUCKET, Key=key(part, number), Body=data)

        with ThreadPoolExecutor(4 if part is VOLUMES else 16) as threads:
            for _ in threads.map(put, range(part.objects)):
                pass


if __name__ == "__main__":
    main(sys.argv[1:])
