"""Everything that a user can ask of a cluster, read from the sources, and why some has no job."""

from __future__ import annotations

import functools
import re
from pathlib import Path

import strongroom

ROOT = Path(__file__).parents[2]

NOT_RUN = {
    "It asks no running cluster": """
        dev, init, storage, gateway, metadata, certificate, unseal, logout, dataset check,
        destroy verify, deploy check, deploy targets, deploy haproxy, metadata rehearse,
        metadata list-shards, metadata restore, metadata set-aside, metadata point, root-key,
        root-key show, root-key file, root-key vault, root-key pkcs11, root-key program,
        root-key shares, python -m strongroom models, strongroom.models, strongroom.Buffers,
        strongroom.Item, strongroom.Missing, strongroom.Object, strongroom.Samples,
        strongroom.Client.expect_store
    """,
    "It needs further servers, or a lost disk": """
        join, upgrade, deploy plan, deploy apply, deploy restore, metadata add, metadata remove,
        metadata transfer, server rm, server admit, disk replace, disk adopt, disk drain,
        disk remove, disk collect, unreadable give-up
    """,
    "It needs a directory or an identity provider": """
        login, directory add, directory show, directory check, directory sign-out, directory rm,
        AssumeRoleWithWebIdentity, AssumeRoleWithLDAPIdentity, BeginLogin, Login, RenewLogin
    """,
    "It needs a destruction that has run, which rewrites all metadata; see `bench takedown`": """
        destroy receipt, dataset redact, site admit
    """,
    "It replaces a key or a certificate that the other jobs use, or starts work on all data": """
        site new-key, recovery new-key, recovery confirm, operator rm, scrub start
    """,
    "It reads all rows, with calls that are measured": "python -m strongroom remove-rows",
    "It is a benchmark itself": "bench, bench join, bench clean",
    "It runs until it is stopped, and makes calls that are measured": "mount, console",
    "It needs PyTorch or s3fs, and makes calls that are measured": """
        strongroom.torch, strongroom.checkpoint, strongroom.huggingface, strongroom.filesystem
    """,
}


def reasons() -> dict[str, list[str]]:
    return {why: [it.strip() for it in names.split(",")] for why, names in NOT_RUN.items()}


def everything() -> set[str]:
    return operations() | commands() | package_calls()


def operations() -> set[str]:
    table = source("gateway/src/s3/operations.rs")
    names = find(r"^    (\w+) +(?:GET|PUT|POST|HEAD|DELETE) ", table)
    for row in find(r'^    [A-Z_]+: +"[\w-]+" +([\w ]+);', table):
        names.update(row.split())
    names |= find(r"^    ([A-Z]\w+) => \w+,", source("gateway/src/iam/mod.rs"))
    names |= find(r'^ +"([A-Z]\w+)" => ', source("gateway/src/iam/mod.rs"))
    return names | find(r'^ +"([A-Z]\w+)" => self', source("gateway/src/iam/sts.rs"))


@functools.cache
def commands() -> set[str]:
    """A test keeps the reference equal to the program's help."""
    return find(r"^\| \*\*`([a-z][a-z0-9 -]*[a-z0-9])", source("docs/reference/commands.md"))


def command_name(line: str) -> str:
    return max((name for name in commands() if f"{line} ".startswith(f"{name} ")), key=len)


def package_calls() -> set[str]:
    names = {name for name in strongroom.__all__ if not name.endswith("Error")} - {"Client"}
    names |= find(r"^strongroom\.([a-z]+) ", strongroom.__doc__ or "")
    methods = vars(strongroom.Client).items()
    names |= {f"Client.{name}" for name, it in methods if callable(it) and name[0] != "_"}
    programs = find(r"(python -m strongroom [\w-]+)", source("python/src/strongroom/__main__.py"))
    return {f"strongroom.{name}" for name in names} | programs


def source(path: str) -> str:
    return (ROOT / path).read_text()


def find(pattern: str, text: str) -> set[str]:
    found = set(re.findall(pattern, text, re.MULTILINE))
    assert found, f"nothing matches {pattern}"
    return found
