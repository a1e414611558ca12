"""Finds the samples of a tar shard by reading it from front to back.

Every member with an extension gets into exactly one sample, with the bytes that `tar x` would give
it. Otherwise the shard is refused. Like webdataset, this leaves out files without an extension.
"""

from __future__ import annotations

from array import array
from dataclasses import dataclass, field
from typing import BinaryIO, NamedTuple
from zlib import crc32

from strongroom.shard_index import Apart, Shard, add_to_checksum, key_hash, split_name
from strongroom.tar import BLOCK, Kind, Member, members
from strongroom.tar_tree import Tree, plain_name

MOST_BYTES = BLOCK << 32
"""An index counts blocks in 32 bits."""
READ_BYTES = 1 << 20


@dataclass(slots=True)
class _Sample:
    key: str
    begin: int
    end: int = 0
    """Of the members that follow each other from `begin` on."""
    together: dict[str, Member] = field(default_factory=dict)
    """The files among those, by extension."""
    apart: dict[str, Member] = field(default_factory=dict)
    """Links, and members after those of another sample."""


class Scanned(NamedTuple):
    shard: Shard
    named_at: list[tuple[int, int]]
    """For each of `shard.apart`, begin and blocks of the member that has its name."""
    tree: Tree


def scan(file: BinaryIO, name: str, etag: str, size: int) -> Scanned:
    if size >= MOST_BYTES:
        raise ValueError("a shard must be smaller than 2 TiB. Divide it")
    tree, stored = Tree(), {}
    samples: dict[str, _Sample] = {}
    growing = None
    for member in members(file, size):
        key, extension = split_name(member.name)
        _check_unique(member, tree)
        tree.add(member)
        stored[member.begin] = _crc(file, member.size)
        if not extension or member.kind is Kind.FOLDER:
            continue
        sample = samples.get(plain := plain_name(key))
        if sample is None:
            sample = growing = samples[plain] = _Sample(key, member.begin)
        if extension in sample.together or extension in sample.apart or extension == "__key__":
            raise ValueError(
                f"the sample {key} has two members with the same extension. Rename {member.name}"
            )
        if sample is growing:
            sample.end = member.data + member.size
        else:
            growing = None
        is_together = sample is growing and member.kind is Kind.FILE
        (sample.together if is_together else sample.apart)[extension] = member

    begins, blocks, keys, checksums = (array("I") for _ in range(4))
    apart, named_at = [], []
    for number, sample in enumerate(samples.values()):
        files = {extension: _file(member, tree) for extension, member in sample.apart.items()}
        for extension, found in files.items():
            apart.append((number, extension, *_blocks(found.begin, found.data + found.size)))
            named = sample.apart[extension]
            named_at.append(_blocks(named.begin, named.data + named.size))
        checksum = 0
        for extension, found in (sample.together | files).items():
            checksum = add_to_checksum(checksum, extension, found, stored[found.begin])
        begin, length = _blocks(sample.begin, sample.end)
        begins.append(begin)
        blocks.append(length)
        keys.append(key_hash(sample.key))
        checksums.append(checksum)
    shard = Shard(name, etag, begins, blocks, keys, checksums, Apart(apart), size)
    return Scanned(shard, named_at, tree)


def _check_unique(member: Member, tree: Tree) -> None:
    """`tar x` keeps the last member of a name, and webdataset both: either may lose a sample."""
    earlier = tree.get(member.name)
    if earlier is None or earlier.kind is member.kind is Kind.FOLDER:
        return
    if split_name(plain_name(member.name))[1]:
        raise ValueError(
            f"there are two members with the name {member.name}. Rename one, or extract the shard "
            "and pack it again to keep the last"
        )


def _file(member: Member, tree: Tree) -> Member:
    found = tree.file(member.name)
    if found is not None:
        return found
    if member.kind is Kind.OTHER:
        raise ValueError(f"{member.name} is neither a file nor a link. Pack the shard without it")
    raise ValueError(
        f"{member.name} is a link to {member.link}, which is no file in this shard. Pack the shard "
        "with `tar --dereference --hard-dereference`"
    )


def _blocks(begin: int, end: int) -> tuple[int, int]:
    return begin // BLOCK, -(-(end - begin) // BLOCK)


def _crc(file: BinaryIO, size: int) -> int:
    checksum = 0
    for at in range(0, size, READ_BYTES):
        checksum = crc32(file.read(min(READ_BYTES, size - at)), checksum)
    return checksum
