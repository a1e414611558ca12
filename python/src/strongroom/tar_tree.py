"""What each name would be after `tar x`, so that links can be followed without extracting."""

from __future__ import annotations

from collections.abc import ItemsView

from strongroom.tar import Kind, Member

MOST_LINKS = 40
"""In a row, as for Linux."""
LONGEST_PATH = 4096
"""Of a link and of its target, as for Linux."""


def plain_name(name: str) -> str:
    """`./a//b` and `/a/b` are the file `a/b`."""
    return "/".join(part for part in name.split("/") if part not in ("", "."))


class Tree:
    """The members of a tar by their plain names."""

    def __init__(self) -> None:
        self._members: dict[str, Member] = {}

    def items(self) -> ItemsView[str, Member]:
        return self._members.items()

    def get(self, name: str) -> Member | None:
        return self._members.get(plain_name(name))

    def add(self, member: Member) -> None:
        """Adds the next member. A hard link is whatever its target is at this moment."""
        target = member
        if member.kind is Kind.HARD_LINK:
            target = self._members.get(plain_name(member.link), member)
        self._members[plain_name(member.name)] = target

    def file(self, name: str) -> Member | None:
        """The file that has the bytes of a member, if the tar has it."""
        path: str | None = plain_name(name)
        for _ in range(MOST_LINKS + 1):
            if path is None or (member := self._members.get(path)) is None:
                break
            if member.kind is not Kind.SYMBOLIC_LINK:
                return member if member.kind is Kind.FILE else None
            path = self._target(path, member.link)
        return None

    def _target(self, path: str, link: str) -> str | None:
        if link.startswith("/") or max(len(path), len(link)) > LONGEST_PATH:
            return None
        path = path.rpartition("/")[0]
        for part in link.split("/"):
            if part == "..":
                # Above a link to a folder lies another folder than its name says.
                left = self._members.get(path)
                if not path or (left is not None and left.kind is not Kind.FOLDER):
                    return None
                path = path.rpartition("/")[0]
            elif part not in ("", "."):
                path = f"{path}/{part}" if path else part
        return path
