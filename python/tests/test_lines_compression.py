# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""gzip and zstd as their tools write them, through each library of zstd that is installed."""

import gzip
import io
import random
import struct
from functools import partial

import pytest

from strongroom import Lines
from strongroom.lines import compression
from strongroom.lines.compression import Decompression

TEXT = b"".join(b'{"n": %d}\n' % number for number in range(30_000))
SKIPPABLE = struct.pack("<II", 0x184D2A5E, 3) + b"abc"
CHECKED = bytes.fromhex("28b52ffd0458310000310a320a330abb08a178")
"""What `zstd` makes of three lines in a pipe: a frame with a checksum."""


def zstd(text):
    return pytest.importorskip("pyarrow").compress(text, "zstd", asbytes=True)


def decompressed(body, piece=1 << 20):
    return Decompression(partial(io.BytesIO(body).read, piece)).pieces()


@pytest.fixture
def libraries(monkeypatch):
    compression._zstd_library.cache_clear()
    yield partial(monkeypatch.setattr, compression, "ZSTD_LIBRARIES")
    compression._zstd_library.cache_clear()


@pytest.fixture(params=["gzip", *compression.ZSTD_LIBRARIES])
def compress(request, libraries):
    if request.param == "gzip":
        return gzip.compress
    pytest.importorskip(request.param)
    libraries([request.param])
    return zstd


@pytest.mark.parametrize("piece", [7, 1 << 20])
def test_members_and_frames_are_joined(compress, piece):
    filler = bytes(5) if compress is gzip.compress else SKIPPABLE
    parts = [TEXT[:5], b"", TEXT[5:200], TEXT[200:], random.Random(0).randbytes(1000)]
    body = b"".join(compress(part) + filler for part in parts)
    assert b"".join(decompressed(body, piece)) == b"".join(parts)


def test_a_high_ratio_gives_small_pieces(compress):
    sizes = list(map(len, decompressed(compress(bytes(8 << 20)))))
    assert sum(sizes) == 8 << 20
    assert max(sizes) <= compression.OUTPUT_BYTES


def test_a_file_that_ends_at_any_byte_is_refused(compress):
    first, second = compress(TEXT[:99]), compress(TEXT[99:300])
    for end in range(1, len(second)):
        with pytest.raises(ValueError, match="it is cut short"):
            list(decompressed(first + second[:end]))


def test_damage_is_refused(compress):
    body = compress(b"1\n2\n3\n") if compress is gzip.compress else CHECKED
    assert b"".join(decompressed(body)) == b"1\n2\n3\n"
    for damaged in (body[:-5] + bytes([body[-5] ^ 1]) + body[-4:], body + b"garbage"):
        with pytest.raises(ValueError, match="it is damaged"):
            list(decompressed(damaged))


@pytest.mark.parametrize("library", compression.ZSTD_LIBRARIES)
def test_the_longest_window_is_read(store, s3, libraries, library):
    pytest.importorskip(library)
    libraries([library])
    # `zstd --long=31` differs in this byte, and `pzstd` begins with a skippable frame.
    store.put("corpus", "0.jsonl.zst", SKIPPABLE + CHECKED[:5] + b"\xa8" + CHECKED[6:])
    if library == "pyarrow":
        with pytest.raises(ImportError, match="window above 128 MiB: pip install zstandard"):
            Lines("corpus", client=s3)
    else:
        assert Lines("corpus", client=s3).read([2, 0]) == [3, 1]


def test_a_missing_library_is_named(store, s3, libraries):
    libraries(["not_installed"])
    store.put("corpus", "0.jsonl.zst", CHECKED)
    with pytest.raises(ImportError, match="pip install zstandard"):
        Lines("corpus", client=s3)


def test_an_error_of_the_store_is_not_taken_for_damage(compress):
    pieces = [compress(TEXT)[:500]]

    def more():
        if not pieces:
            raise ConnectionError("away")
        return pieces.pop()

    with pytest.raises(ConnectionError, match="away"):
        list(Decompression(more).pieces())
