"""Finds the samples of a tar shard by reading it from front to back.

Every member with an extension gets into exactly one sample, with the bytes that `tar x` would give
it. Otherwise the shard is refused. Like webdataset, this leaves out files without an extension.

An erased member has lost its name, so its sample is inferred: see `_assign_fillers`. The checksum
of such a sample covers its fillers. So no read matches it, and the reader then finds the filler.
"""

from __future__ import annotations

from array import array
from collections import Counter
from dataclasses import dataclass, field
from typing import BinaryIO, NamedTuple
from zlib import crc32

from strongroom.shard_index import Apart, Shard, add_to_checksum, key_hash, split_name
from strongroom.tar import BLOCK, Kind, Member, members
from strongroom.tar_sample import FILLER, is_filler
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
    erased: int = 0
    """How many of its members are fillers."""

    @property
    def members(self) -> int:
        return len(self.together) + len(self.apart) + self.erased


@dataclass(slots=True)
class _Gap:
    """Fillers that follow each other, and the samples whose ranges could include them."""

    fillers: list[Member]
    before: _Sample | None
    after: _Sample | None = None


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
    gaps: list[_Gap] = []
    gap = filler = None
    for member in members(file, size):
        if is_filler(member):
            if gap is None:
                gaps.append(gap := _Gap([], growing))
            gap.fillers.append(filler := member)
            stored[member.begin] = 0
            continue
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
        if gap:
            gap.after, gap = growing, None
        is_together = sample is growing and member.kind is Kind.FILE
        (sample.together if is_together else sample.apart)[extension] = member

    begins, blocks, keys, checksums = (array("I") for _ in range(4))
    apart, named_at = [], []
    for number, sample in enumerate(_assign_fillers(list(samples.values()), gaps)):
        files = {name: _file(member, tree, filler) for name, member in sample.apart.items()}
        for extension, found in files.items():
            apart.append((number, extension, *_blocks(found.begin, found.data + found.size)))
            named = sample.apart[extension]
            named_at.append(_blocks(named.begin, named.data + named.size))
        checksum = key_hash(FILLER) if sample.erased else 0
        for extension, found in (sample.together | files).items():
            checksum = add_to_checksum(checksum, extension, found, stored[found.begin])
        begin, length = _blocks(sample.begin, sample.end)
        begins.append(begin)
        blocks.append(length)
        keys.append(key_hash(sample.key))
        checksums.append(checksum)
    shard = Shard(name, etag, begins, blocks, keys, checksums, Apart(apart), size)
    return Scanned(shard, named_at, tree)


def _assign_fillers(samples: list[_Sample], gaps: list[_Gap]) -> list[_Sample]:
    """All samples, with the erased ones in their places, so that the others keep their numbers.

    A sample with fewer members than most takes the fillers beside it. The remaining fillers were
    whole samples. This is exact if the shard is sorted and its samples have equally many members.
    """
    if not gaps:
        return samples
    touched = {id(sample) for gap in gaps for sample in (gap.before, gap.after)}
    counts = Counter(sample.members for sample in samples if id(sample) not in touched)
    usual = counts.most_common(1)[0][0] if counts else max([1, *(it.members for it in samples)])
    # Fillers inside a sample are certain, so they come first.
    for gap in sorted(gaps, key=lambda gap: gap.before is not gap.after):
        fillers, before, after = gap.fillers, gap.before, gap.after
        if before and before is after:
            before.erased += min(len(fillers), max(usual - before.members, 0))
            continue
        while fillers and before and before.members < usual:
            filler = fillers.pop(0)
            before.end, before.erased = filler.data + filler.size, before.erased + 1
        while fillers and after and after.members < usual:
            after.begin, after.erased = fillers.pop().begin, after.erased + 1
        for at in range(0, len(fillers), usual):
            own = fillers[at : at + usual]
            end = own[-1].data + own[-1].size
            samples.append(_Sample(FILLER, own[0].begin, end, erased=len(own)))
    return sorted(samples, key=lambda sample: sample.begin)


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


def _file(member: Member, tree: Tree, filler: Member | None) -> Member:
    """In a shard with a `filler`, a link to no file is taken for a link to an erased member."""
    found = tree.file(member.name)
    if found is not None:
        return found
    if member.kind is Kind.OTHER:
        raise ValueError(f"{member.name} is neither a file nor a link. Pack the shard without it")
    if filler:
        return filler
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
