"""Random folders, packed by a real tar program, and what a reader must make of them."""

from __future__ import annotations

import gzip
import io
import os
import posixpath
import subprocess
import tarfile
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st

from strongroom import Client, Item, Missing, Shards

PAGE = 4096
"""File systems make holes of this size."""
ODD = ["ä", "\udcff", "two\n9 size=1\nlines", "n" * 120]
"""Parts of names that need a pax header or a long name of GNU tar."""


class Writer(NamedTuple):
    """A command that packs files."""

    command: tuple[str, ...]
    takes_odd_names: bool = True


def gnu_tar(*options: str, takes_odd_names: bool = True) -> Writer:
    return Writer(("tar", "--no-unquote", *options), takes_odd_names)


GNU_TAR = [
    gnu_tar("--format=gnu", "--sparse"),
    gnu_tar("--format=oldgnu", "--label=a.label", "--blocking-factor=1"),
    gnu_tar("--format=ustar", takes_odd_names=False),
    gnu_tar("--format=v7", takes_odd_names=False),
    gnu_tar("--format=pax", "--pax-option=comment=for\nall,AN.attribute:=for\neach"),
    *(gnu_tar("--format=pax", "-S", f"--sparse-version={form}") for form in ("0.0", "0.1", "1.0")),
]


class Sparse(NamedTuple):
    pages: set[int]
    """Those that are no holes."""
    size: int


class Link(NamedTuple):
    target: int
    """Counts the files before it. Without any, the link leads nowhere."""
    is_hard: bool


class Archive(NamedTuple):
    body: bytes
    sparse: set[str]
    """The names of the members that are stored without their holes."""
    files: dict[str, bytes | None]
    """By `tarfile`, in the order of the tar. `None`: a link to no file."""


def seeded(examples: int) -> settings:
    return settings(
        max_examples=examples,
        derandomize=True,
        database=None,
        deadline=None,
        suppress_health_check=list(HealthCheck),
    )


@st.composite
def archives(draw: st.DrawFn, writers: Sequence[Writer]) -> Archive:
    writer = draw(st.sampled_from(writers))
    odd = ODD if writer.takes_odd_names else []
    key = st.tuples(
        st.sampled_from(["", "d/", "d.e/f/", "l" * 70 + "/", *(f"in {part}/" for part in odd)]),
        st.sampled_from(["a", "b", *odd]),
    ).map("".join)
    keys = draw(st.lists(key, min_size=1, max_size=3, unique=True))
    name = st.tuples(st.sampled_from(keys), st.sampled_from([".jpg", ".cls", ".seg.PNG", ""]))
    content = st.one_of(
        st.builds(bytes.__mul__, st.binary(max_size=3), st.sampled_from([1, 171, 512, 700])),
        st.builds(Sparse, st.sets(st.integers(0, 60), max_size=3), st.integers(0, 64 * PAGE)),
        # So many pieces that their map takes more than a block.
        st.just(Sparse(set(range(0, 120, 2)), 121 * PAGE)),
        st.builds(Link, st.integers(0, 5), st.booleans()),
    )
    first = {f"{keys[0]}.txt": draw(st.binary(max_size=3))}
    files = first | draw(st.dictionaries(name.map("".join), content, min_size=1, max_size=7))
    order = draw(st.permutations(list(files)) | st.just(sorted(files)))
    folders = sorted({posixpath.dirname(name) for name in files} - {""})
    start = draw(st.sampled_from(["", "./"]))
    return _read(pack(writer, files, [start + name for name in folders + list(order)]))


def pack(writer: Writer, files: dict[str, bytes | Sparse | Link], names: list[str]) -> bytes:
    """Makes the files in their order, and packs those with these names."""
    with tempfile.TemporaryDirectory() as folder:
        made: list[Path] = []
        for name, content in files.items():
            path = Path(folder, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            _make(path, content, made)
            made.append(path)
        command = [*writer.command, "--no-recursion", "-cf", "-", *names]
        # Names are bytes in every locale, but bsdtar converts them unless the locale is UTF-8.
        variables = os.environ | {"LC_ALL": "C.UTF-8"}
        done = subprocess.run(command, cwd=folder, env=variables, capture_output=True)
        assert done.returncode == 0, done.stderr
        return done.stdout


def _make(path: Path, content: bytes | Sparse | Link, earlier: list[Path]) -> None:
    if isinstance(content, bytes):
        path.write_bytes(content)
    elif isinstance(content, Sparse):
        with path.open("wb") as file:
            for page in content.pages:
                file.seek(page * PAGE)
                file.write(bytes([page + 1]) * PAGE)
            file.truncate(content.size)
    elif content.is_hard:
        os.link(earlier[content.target % len(earlier)], path, follow_symlinks=False)
    elif content.target > len(earlier):
        path.symlink_to("nowhere")
    else:
        path.symlink_to(os.path.relpath(earlier[content.target % len(earlier)], path.parent))


def _read(body: bytes) -> Archive:
    """Extracts with `tarfile`, so that the kernel follows the links."""
    with tarfile.open(fileobj=io.BytesIO(body)) as tar, tempfile.TemporaryDirectory() as folder:
        found = [member for member in tar if not member.isdir() and member.type != b"V"]
        # Deep enough for each link that leads upwards.
        root = Path(folder, "a/b/c")
        holes = set()
        for member in found:
            # `tarfile` takes the made-up name of a sparse file if that comes later in its header.
            member.name = member.pax_headers.get("GNU.sparse.name", member.name)
            path = root / member.name
            path.parent.mkdir(parents=True, exist_ok=True)
            if member.issym():
                path.symlink_to(member.linkname)
            elif member.islnk():
                # bsdtar cuts off some names of sparse files, and links to those lead nowhere.
                if os.path.lexists(root / member.linkname):
                    os.link(root / member.linkname, path, follow_symlinks=False)
            else:
                tar.makefile(member, str(path))
                if member.issparse():
                    holes.add(path.stat().st_ino)
        paths = {member.name: root / member.name for member in found}
        return Archive(
            body,
            {name for name, path in paths.items() if path.exists() and path.stat().st_ino in holes},
            {name: path.read_bytes() if path.exists() else None for name, path in paths.items()},
        )


def check_samples(archive: Archive, client: Client, bucket: str) -> None:
    """`Shards` has the files of `tarfile`. It refuses nothing but a link that leads to no file."""
    client.s3.put_object(Bucket=bucket, Key="s/0.tar", Body=archive.body)
    samples: dict[str, dict[str, str | bytes]] = {}
    lost = []
    for name, body in archive.files.items():
        folder, file = posixpath.split(name)
        stem, _, extension = file.partition(".")
        key = posixpath.join(folder, stem)
        if extension and body is None:
            lost.append(f"s3://{bucket}/s/0.tar: {name} is a link to ")
        elif extension and body is not None:
            samples.setdefault(key, {"__key__": key})[extension.lower()] = body
    if lost:
        with pytest.raises(ValueError) as refusal:
            Shards(bucket, "s/", client=client)
        assert str(refusal.value).startswith(tuple(lost))
    else:
        shards = Shards(bucket, "s/", client=client)
        assert shards.read(range(len(shards))) == list(samples.values())


def check_members(archive: Archive, client: Client, bucket: str) -> None:
    """The gateway has the files of `tarfile`. It refuses sparse ones and links to no file."""
    client.s3.put_object(Bucket=bucket, Key="0.tar", Body=archive.body)
    wanted: dict[str, bytes | Missing] = {"absent": Missing(404, "NoSuchMember")}
    for name, body in archive.files.items():
        if "\udcff" not in name:
            refused = Missing(400, "UnreadableMember")
            wanted[name] = refused if body is None or name in archive.sparse else body
    found = client.get(bucket, [Item("0.tar", member=name) for name in wanted], missing="mark")
    assert dict(zip(wanted, found, strict=True)) == wanted


@st.composite
def spoilt_archives(draw: st.DrawFn, writers: Sequence[Writer]) -> bytes:
    """Truncated before the end mark, joined with another, compressed, or with a wrong header."""
    body = draw(archives(writers)).body
    with tarfile.open(fileobj=io.BytesIO(body)) as tar:
        headers, end = [member.offset for member in tar], tar.offset
    header = draw(st.sampled_from(headers))
    spoilt = [
        body[:header],
        body[:end],
        body[: draw(st.integers(0, end))],
        body + body,
        gzip.compress(body, mtime=0),
        body[:header] + bytes([body[header] ^ 1]) + body[header + 1 :],
    ]
    # With only zeros after it, a header of zeros would make a whole tar with a member less.
    if any(body[header + 512 :]):
        spoilt.append(body[:header] + bytes(512) + body[header + 512 :])
    chosen: bytes = draw(st.sampled_from(spoilt))
    return chosen


def check_refused(body: bytes, client: Client, bucket: str) -> None:
    client.s3.put_object(Bucket=bucket, Key="s/0.tar", Body=body)
    with pytest.raises(ValueError, match=f"^s3://{bucket}/s/0.tar: "):
        Shards(bucket, "s/", client=client)
