"""A sample of a tar shard, from the bytes of its members."""

from __future__ import annotations

import io
from collections.abc import Iterable, Iterator
from contextlib import suppress
from zlib import crc32

from strongroom.shard_index import add_to_checksum, split_name
from strongroom.tar import Kind, Member, members

Sample = dict[str, str | bytes]
FILLER = "__erased__"
"""The name of the file of zeros that takes the place of an erased member and its headers."""


def tar_sample(bodies: list[bytes], apart: list[str]) -> tuple[str, int, Sample]:
    """Key, checksum and sample. Bytes that are no members raise a `ValueError`."""
    key, files = _files(bodies, apart)
    sample: Sample = {"__key__": key}
    checksum = 0
    for extension, file, stored in files:
        checksum = add_to_checksum(checksum, extension, file, crc32(stored))
        sample[extension] = file.sparse.expand(stored) if file.sparse else stored
    return key, checksum, sample


def extension_in(body: bytes) -> str:
    """The extension of the only member in these bytes."""
    [member] = _members(body)
    return split_name(member.name)[1]


def is_filler(member: Member) -> bool:
    return member.name == FILLER and member.kind is Kind.FILE


def has_filler(bodies: Iterable[bytes]) -> bool:
    """Whether a member in these bytes was erased.

    A gateway refuses only a range inside one erased member. A longer range comes with the filler.
    """
    with suppress(ValueError):
        return any(is_filler(member) for body in bodies for member in _members(body))
    return False


def _files(bodies: list[bytes], apart: list[str]) -> tuple[str, list[tuple[str, Member, bytes]]]:
    """The key of a sample, and its files with their extensions and their bytes in the tar.

    The first body has the members that follow each other. The next ones have a file each, for the
    extensions in `apart`.
    """
    keys, files = [], []
    for member in _members(bodies[0]):
        key, extension = split_name(member.name)
        if extension and member.kind is not Kind.FOLDER:
            keys.append(key)
            if member.kind is Kind.FILE:
                files.append((extension, member, bodies[0]))
    for extension, body in zip(apart, bodies[1:], strict=False):
        [member] = _members(body)
        files.append((extension, member, body))
    key, *_ = keys
    return key, [
        (name, file, body[file.data : file.data + file.size]) for name, file, body in files
    ]


def _members(body: bytes) -> Iterator[Member]:
    return members(io.BytesIO(body), len(body), has_end=False)
