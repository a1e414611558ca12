"""Whatever `tar x` extracts from a shard is read the same, or refused by name."""

from __future__ import annotations

import io
import re
import tarfile

import pytest
from archives import (
    GNU_TAR,
    PAGE,
    Archive,
    Sparse,
    Writer,
    archives,
    check_refused,
    check_samples,
    pack,
    seeded,
    spoilt_archives,
)
from fake import Store
from hypothesis import given

from strongroom import Client, Shards
from strongroom.tar import members


@seeded(80)
@given(archive=archives(GNU_TAR))
def test_shards_of_gnu_tar_are_read_as_tarfile_reads_them(s3: Client, archive: Archive) -> None:
    check_samples(archive, s3, "corpus")


@seeded(30)
@given(body=spoilt_archives(GNU_TAR))
def test_spoilt_shards_of_gnu_tar_are_refused(s3: Client, body: bytes) -> None:
    check_refused(body, s3, "corpus")


@pytest.mark.parametrize(
    "writer", [each for each in GNU_TAR if {"-S", "--sparse"} & set(each.command)]
)
def test_each_form_of_sparse_files_is_read(store: Store, s3: Client, writer: Writer) -> None:
    pages = set(range(1, 120, 2))
    body = pack(writer, {"a.npy": Sparse(pages, 125 * PAGE), "a.cls": b"7"}, ["a.npy", "a.cls"])
    assert len(body) < 70 * PAGE, "the temporary folder keeps no holes"
    store.put("corpus", "0.tar", body)
    file = b"".join(bytes([page + 1 if page in pages else 0]) * PAGE for page in range(125))
    assert Shards("corpus", client=s3).read([0]) == [{"__key__": "a", "npy": file, "cls": b"7"}]


def entry(
    name: str, data: bytes = b"", kind: bytes = tarfile.REGTYPE, link: str = "", **pax: str
) -> bytes:
    """Headers and data of a member. In the keys of `pax`, `_` stands for a dot."""
    member = tarfile.TarInfo(name)
    member.type, member.size, member.linkname = kind, len(data), link
    member.pax_headers = {key.replace("_", "."): value for key, value in pax.items()}
    return member.tobuf(tarfile.PAX_FORMAT) + data + bytes(-len(data) % 512)


def symlink(name: str, target: str) -> bytes:
    return entry(name, kind=tarfile.SYMTYPE, link=target)


def sparse(size: int, map: str, data: bytes) -> bytes:
    return entry("a.npy", data, GNU_sparse_size=str(size), GNU_sparse_map=map)


def header(size: int, kind: bytes = tarfile.REGTYPE) -> bytes:
    member = tarfile.TarInfo("a.bin")
    member.type, member.size = kind, size
    return member.tobuf(tarfile.GNU_FORMAT)


END = bytes(1024)
A = entry("a.jpg", b"1")
REFUSED = {
    "two members with the name ./a.jpg": A + entry("b.jpg") + entry("./a.jpg", b"2"),
    "two members with the name a.jpg": A + entry("a.jpg", kind=tarfile.DIRTYPE),
    "Rename a.__key__": entry("a.__key__"),
    "b.jpg is a link to /a.jpg": A + symlink("b.jpg", "/a.jpg"),
    "b.jpg is a link to ../a.jpg": A + symlink("b.jpg", "../a.jpg"),
    "b.jpg is a link to b.jpg": symlink("b.jpg", "b.jpg"),
    "b.jpg is a link to d/../a.jpg": A + symlink("d", "e/f") + symlink("b.jpg", "d/../a.jpg"),
    "b.jpg is a link to a.jpg": entry("b.jpg", kind=tarfile.LNKTYPE, link="a.jpg") + A,
    "a.jpg is neither a file nor a link": entry("a.jpg", kind=tarfile.FIFOTYPE),
    "b.jpg is neither a file nor a link": entry("b.jpg", b"the rest", kind=b"M"),
    "sets `path` for all members": tarfile.TarInfo.create_pax_global_header({"path": "b.jpg"}) + A,
    "pax header at byte 0 is wrong": entry("x", b"99 path=b.jpg\n", tarfile.XHDTYPE) + A,
    "pax header at byte 1024 is wrong": A + entry("b.jpg", size="-512"),
    "no end mark after byte 1024": A + entry("x", b"14 path=b.jpg\n", tarfile.XHDTYPE),
    "at most 16777216 are read": header(1 << 30, tarfile.XHDTYPE),
    "a.npy cannot be read: it has 1099511627776 bytes": sparse(1 << 40, "0,1", b"1"),
    "a.npy cannot be read: its map does not match": sparse(9, "0,2", b"1"),
    "a.npy cannot be read: the pieces in its map overlap": sparse(9, "0,2,1,1", b"123"),
    "a.npy cannot be read: its form is unknown": entry("a.npy", GNU_sparse_major="2"),
    "a.npy cannot be read: it has more than 1048576 pieces": entry(
        "a.npy", b"9999999\n", GNU_sparse_major="1", GNU_sparse_minor="0"
    ),
    "more data follow the end of the tar at byte 1024": A + END + entry("b.jpg"),
    "it is compressed": b"\x28\xb5\x2f\xfd",
}


@pytest.mark.parametrize("reason", REFUSED)
def test_a_refusal_names_the_shard_and_the_reason(store: Store, s3: Client, reason: str) -> None:
    store.put("corpus", "0.tar", REFUSED[reason] + END)
    with pytest.raises(ValueError, match=f"^s3://corpus/0.tar: .*{re.escape(reason)}"):
        Shards("corpus", client=s3)


def test_a_hard_link_keeps_a_file_that_is_replaced_later(store: Store, s3: Client) -> None:
    links = entry("a.hard", kind=tarfile.LNKTYPE, link="file") + symlink("a.soft", "file")
    store.put("corpus", "0.tar", entry("file", b"old") + links + entry("file", b"new") + END)
    assert Shards("corpus", client=s3).read([0]) == [
        {"__key__": "a", "hard": b"old", "soft": b"new"}
    ]


def test_a_size_from_8_gib_on_is_read() -> None:
    assert next(members(io.BytesIO(header(9 << 30)), 10 << 30)).size == 9 << 30


@pytest.mark.parametrize("ending", ["tar.gz", "tgz", "tar.bz2", "tar.xz", "tar.zst", "TAR.LZ4"])
def test_a_compressed_shard_is_not_passed_over(store: Store, s3: Client, ending: str) -> None:
    store.put("corpus", "0.TAR", A + END)
    store.put("corpus", "0.tar.md5", b"no shard")
    store.put("corpus", f"1.{ending}", b"not read")
    with pytest.raises(ValueError, match=f"s3://corpus/1.{ending} is compressed.*corpus/1.tar,"):
        Shards("corpus", client=s3)
    store.put("corpus", "1.tar", A + END)
    assert len(Shards("corpus", client=s3)) == 2
