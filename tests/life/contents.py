"""The bytes that are stored. Each content, and each member of a shard, has a unique mark."""

import io
import random
import re
import tarfile

# Small objects are rows of the metadata. Large ones are coded.
SIZES = {"small": 200, "large": 150_000}
# How shards come: as tar writes them, with a second name for a member, or joined by `cat`.
SHARDS = ("shard", "linked", "joined")
MEMBERS = ("1.jpg", "2.jpg")
_MARK = re.compile(rb"<<content (\d+)>>")


def make(number: int, form: str) -> bytes:
    if form in SIZES:
        return _marked(f"<<content {number}>>", SIZES[form])
    head = {"index.txt": _marked(f"<<content {number}>>", 100)}
    one, two = ({it: _marked(member_mark(number, it).decode(), 3000)} for it in MEMBERS)
    if form == "joined":
        return tar_of(head | one) + tar_of(two)
    if form == "linked":
        return tar_of(head | one | {"original.jpg": two[MEMBERS[1]], MEMBERS[1]: "original.jpg"})
    return tar_of(head | one | two)


def number_in(body: bytes) -> int | None:
    mark = _MARK.search(body)
    return int(mark[1]) if mark else None


def member_mark(number: int, member: str) -> bytes:
    return f"<<member {member} of {number}>>".encode()


def is_linked(body: bytes) -> bool:
    return b"original.jpg" in body


def is_joined(body: bytes) -> bool:
    return b"<<member" in body and len(body) > len(make(0, "shard"))


def keeps_others(body: bytes, shard: bytes, number: int, member: str) -> bool:
    """Whether `body` is that shard with all members but this one in their places."""
    gone = member_mark(number, member)
    if len(body) != len(shard):
        return False
    with tarfile.open(fileobj=io.BytesIO(shard), ignore_zeros=True) as archive:
        places = [slice(it.offset_data, it.offset_data + it.size) for it in archive]
    return all(body[place] == shard[place] for place in places if gone not in shard[place])


def _marked(mark: str, size: int) -> bytes:
    return mark.encode() + random.Random(mark).randbytes(size - len(mark))


def tar_of(members: dict[str, bytes | str]) -> bytes:
    """A text is the target of a hard link."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for name, data in members.items():
            info = tarfile.TarInfo(name)
            if isinstance(data, str):
                info.type, info.linkname, data = tarfile.LNKTYPE, data, b""
            info.size = len(data)
            archive.addfile(info, io.BytesIO(data))
    return out.getvalue()
