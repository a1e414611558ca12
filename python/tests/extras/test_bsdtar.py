"""Shards that bsdtar writes, which is `tar` on macOS, Windows and the BSDs."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest
from archives import (
    Archive,
    Writer,
    archives,
    check_members,
    check_refused,
    check_samples,
    seeded,
    spoilt_archives,
)
from hypothesis import given

from strongroom import Client

PROGRAM = str(Path(sys.executable).with_name("bsdtar"))
BSDTAR = [
    Writer((PROGRAM,)),
    Writer((PROGRAM, "--format=pax")),
    Writer((PROGRAM, "--format=gnutar")),
    Writer((PROGRAM, "--format=ustar"), takes_odd_names=False),
]


@seeded(300)
@given(archive=archives(BSDTAR))
def test_shards_of_bsdtar_are_read_as_tarfile_reads_them(s3: Client, archive: Archive) -> None:
    check_samples(archive, s3, "corpus")


@seeded(100)
@given(body=spoilt_archives(BSDTAR))
def test_spoilt_shards_of_bsdtar_are_refused(s3: Client, body: bytes) -> None:
    check_refused(body, s3, "corpus")


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
def test_the_gateway_reads_members_of_bsdtar_as_tarfile_does(bucket: str) -> None:
    client = Client()

    @seeded(100)
    @given(archives(BSDTAR))
    def check(archive: Archive) -> None:
        check_members(archive, client, bucket)

    check()
