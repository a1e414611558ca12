"""Headers of tar files: v7, ustar, pax and those of GNU tar.

`tarfile` takes about 30 µs for an entry, which is more than everything else that a small sample
costs. It also takes a damaged header, or the end of a truncated file, for the end of the tar. Here
both are a `ValueError`.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum, auto
from typing import BinaryIO, NamedTuple

from strongroom.sparse import SparseMap, check_count, checked_map, numbers_before_data

BLOCK = 512
"""Headers have this size, and data are padded to a multiple of it."""
ZEROS = bytes(BLOCK)
MOST_EXTENSION_BYTES = 16 << 20
"""Of a long name, or of the records of a pax header."""
PAX, SOLARIS_PAX, GLOBAL_PAX, GNU_NAME, GNU_LINK, GNU_LABEL, GNU_SPARSE = b"xXgLKVS"
EXTENSIONS = bytes([PAX, SOLARIS_PAX, GLOBAL_PAX, GNU_NAME, GNU_LINK, GNU_LABEL])
"""Types of entries that are no members."""
WITHOUT_DATA = b"123456"
"""Links, devices, folders and pipes: no data follow, whatever size their header has."""
COMPRESSED = (
    b"\x1f\x8b",
    b"\x1f\x9d",
    b"BZh",
    b"\xfd7zXZ",
    b"\x28\xb5\x2f\xfd",
    b"\x04\x22\x4d\x18",
)
"""How files of gzip, compress, bzip2, xz, zstd and lz4 begin."""
UPLOAD_AGAIN = "It is truncated or damaged: upload it again"


class Kind(Enum):
    FILE = auto()
    FOLDER = auto()
    HARD_LINK = auto()
    SYMBOLIC_LINK = auto()
    OTHER = auto()
    """A device, a pipe, or the rest of a file from another volume."""


KINDS = {
    **dict.fromkeys(b"07\0S", Kind.FILE),
    **dict.fromkeys(b"5D", Kind.FOLDER),
    ord("1"): Kind.HARD_LINK,
    ord("2"): Kind.SYMBOLIC_LINK,
}


class Member(NamedTuple):
    """What `tar x` makes a file, a folder or a link of."""

    name: str
    kind: Kind
    begin: int
    """Where its headers begin."""
    data: int
    """Where its bytes begin."""
    size: int
    """How many of them the tar has."""
    link: str = ""
    sparse: SparseMap | None = None


def members(file: BinaryIO, length: int, *, has_end: bool = True) -> Iterator[Member]:
    """The members of a tar of `length` bytes, or of a piece that begins with a header.

    When a member is returned, the file is at its data. With `has_end`, blocks of zeros must follow
    the last member, since nothing else tells a whole tar from a truncated one.
    """
    at = begin = 0
    pax: dict[str, str] = {}
    gnu: dict[str, str] = {}
    while at < length and (header := file.read(BLOCK)) != ZEROS:
        size = _checked_size(header, at)
        if header[156] in EXTENSIONS:
            body = _extension(file, size, at)
            if header[156] in (PAX, SOLARIS_PAX):
                pax = _records_at(body, at)
            elif header[156] in (GNU_NAME, GNU_LINK):
                gnu["path" if header[156] == GNU_NAME else "linkpath"] = _text(body)
            elif header[156] == GLOBAL_PAX:
                _check_global(_records_at(body, at), at)
            is_alone = at == begin and header[156] in (GLOBAL_PAX, GNU_LABEL)
            at += BLOCK + size + -size % BLOCK
            if is_alone:
                begin = at
        else:
            member = _member(file, header, gnu | pax, begin, at + BLOCK, size)
            at = begin = member.data + member.size + -member.size % BLOCK
            if at > length:
                raise ValueError(f"the tar ends within {member.name}. {UPLOAD_AGAIN}")
            yield member
            pax, gnu = {}, {}
        file.seek(at)
    if begin < at or (has_end and at >= length):
        raise ValueError(f"the tar has no end mark after byte {begin}. {UPLOAD_AGAIN}")
    while rest := file.read(64 * BLOCK):
        if rest.strip(b"\0"):
            raise ValueError(
                f"more data follow the end of the tar at byte {at}, and `tar x` would leave them "
                "out. Upload joined tars one by one, or join them with `tar --concatenate`"
            )


def records(body: bytes) -> dict[str, str]:
    """The records of a pax header: `LENGTH KEY=VALUE`, each followed by a line feed.

    Only the length tells where a record ends, since a value may have any bytes.
    """
    found, pieces, at = {}, [], 0
    while at < len(body) and body[at]:
        space = body.index(b" ", at)
        end = at + int(body[at:space])
        key, equals, value = body[space + 1 : end - 1].partition(b"=")
        if end <= space or not equals or body[end - 1 : end] != b"\n":
            raise ValueError("a pax header is damaged")
        text = value.decode("utf-8", "surrogateescape")
        if key in (b"GNU.sparse.offset", b"GNU.sparse.numbytes"):
            pieces.append(text)
        found[key.decode("utf-8", "replace")] = text
        at = end
    if pieces:
        # Form 0.0 repeats these keys. Form 0.1 has the same numbers in one record.
        found["GNU.sparse.map"] = ",".join(pieces)
    return found


def _checked_size(header: bytes, at: int) -> int:
    """The size in a header whose checksum is right."""
    if len(header) == BLOCK:
        # The checksum counts its own field as spaces. Zeros add nothing, and take most of the time.
        counted = (header[:148] + b" " * 8 + header[156:]).translate(None, b"\0")
        try:
            excess = sum(counted) - _number(header[148:156])
            # Some old programs add signed bytes.
            if not excess or excess == 256 * sum(byte > 127 for byte in counted):
                return _number(header[124:136])
        except ValueError:
            pass
    if at == 0 and header.startswith(COMPRESSED):
        raise ValueError("it is compressed, so no sample can be read by itself. Decompress it")
    if len(header) < BLOCK:
        raise ValueError(f"the tar ends within the header at byte {at}. {UPLOAD_AGAIN}")
    raise ValueError(f"there is no tar header at byte {at}. {UPLOAD_AGAIN}")


def _extension(file: BinaryIO, size: int, at: int) -> bytes:
    if size > MOST_EXTENSION_BYTES:
        raise ValueError(
            f"the header at byte {at} has {size} bytes, and at most {MOST_EXTENSION_BYTES} are "
            "read. Pack the shard with `tar --no-xattrs`"
        )
    body = file.read(size)
    if len(body) < size:
        raise ValueError(f"the tar ends within the header at byte {at}. {UPLOAD_AGAIN}")
    return body


def _records_at(body: bytes, at: int) -> dict[str, str]:
    try:
        found = records(body)
        if found.get("size") and int(found["size"]) < 0:
            raise ValueError
    except ValueError:
        raise ValueError(f"the pax header at byte {at} is wrong. {UPLOAD_AGAIN}") from None
    return found


def _check_global(pax: dict[str, str], at: int) -> None:
    """A sample is read without the headers before it, so they must not change what it is."""
    for key, value in pax.items():
        if value and (key in ("path", "linkpath", "size") or key.startswith("GNU.sparse.")):
            raise ValueError(
                f"the global pax header at byte {at} sets `{key}` for all members. Pack the shard "
                "without it"
            )


def _member(
    file: BinaryIO, header: bytes, pax: dict[str, str], begin: int, data: int, size: int
) -> Member:
    # The other names of a sparse file are made up, for programs that do not know its form.
    name = (pax.get("GNU.sparse.name") or pax.get("path") or _name(header)).partition("\0")[0]
    kind = KINDS.get(header[156], Kind.OTHER)
    if header[156] in WITHOUT_DATA:
        return Member(name, kind, begin, data, 0, pax.get("linkpath") or _text(header[157:257]))
    if kind is Kind.FILE and name.endswith("/"):
        kind = Kind.FOLDER
    member = Member(name, kind, begin, data, int(pax["size"]) if pax.get("size") else size)
    if header[156] == GNU_SPARSE or (pax and any(key.startswith("GNU.sparse.") for key in pax)):
        try:
            return _with_map(member, file, header, pax)
        except ValueError as error:
            raise ValueError(
                f"the sparse file {name} cannot be read: {error}. Pack it without holes: with GNU "
                "tar and no `--sparse`, or with `bsdtar --no-read-sparse`"
            ) from None
    return member


def _with_map(member: Member, file: BinaryIO, header: bytes, pax: dict[str, str]) -> Member:
    """Reads the map of a sparse file, up to its data."""
    data, stored = member.data, member.size

    def next_block() -> bytes:
        nonlocal data
        if len(block := file.read(BLOCK)) < BLOCK:
            raise ValueError("the tar ends within its map")
        data += BLOCK
        return block

    size = int(pax.get("GNU.sparse.realsize") or pax.get("GNU.sparse.size") or -1)
    if header[156] == GNU_SPARSE and header[257:263] == b"ustar ":
        size, numbers, goes_on = _number(header[483:495]), _numbers(header[386:482]), header[482]
        while goes_on:
            block = next_block()
            numbers += _numbers(block[:504])
            check_count(len(numbers) // 2)
            goes_on = block[504]
    elif (pax.get("GNU.sparse.major"), pax.get("GNU.sparse.minor")) == ("1", "0"):
        numbers = numbers_before_data(next_block)
        stored -= data - member.data
    elif "GNU.sparse.map" in pax:
        numbers = [int(number) for number in pax["GNU.sparse.map"].split(",")]
    else:
        raise ValueError("its form is unknown")
    return member._replace(data=data, size=stored, sparse=checked_map(size, numbers, stored))


def _name(header: bytes) -> str:
    name = _text(header[:100])
    # GNU tar has dates where ustar has the folder.
    if header[345] and header[257:263] == b"ustar\0":
        return _text(header[345:500]) + "/" + name
    return name


def _text(field: bytes) -> str:
    return field.partition(b"\0")[0].decode("utf-8", "surrogateescape")


def _number(field: bytes) -> int:
    """Octal digits, or from 8 GiB on a mark and base 256."""
    if field[0] == 0x80:
        return int.from_bytes(field[1:], "big")
    number = int(field.partition(b"\0")[0].strip() or b"0", 8)
    if number < 0:
        raise ValueError("a number is negative")
    return number


def _numbers(fields: bytes) -> list[int]:
    return [_number(fields[at : at + 12]) for at in range(0, len(fields), 12) if fields[at]]
