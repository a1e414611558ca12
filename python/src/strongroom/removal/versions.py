"""What the cluster knows of data set versions, and of the contents that a key has had."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from strongroom.client import Client

LINES_IN_A_STEP = 200

_LAST_OWN_NUMBER = 4_000_000_000
"""Replication names the versions above it."""


class Content(NamedTuple):
    """An object version."""

    id: str
    shown_by: list[list[int]]
    """The first and the last number of each run of data set versions."""

    def is_in(self, number: int) -> bool:
        return any(first <= number <= last for first, last in self.shown_by)


class Version:
    """The version that is cleaned, and the one that follows it."""

    def __init__(self, client: Client, address: str) -> None:
        named = re.fullmatch(r"(?:s3://)?(([^/]+)--v([1-9]\d*))(?:/(.*))?", address)
        if not named:
            raise ValueError(
                f"{address} is no data set version, such as s3://corpus--v3. Make one with "
                "`strongroom dataset tag`"
            )
        self.client, self.name, self.bucket, self.number = client, named[1], named[2], int(named[3])
        prefixes = {
            each["version"]: each["prefix"] or ""
            for each in self._call("list_dataset_versions")["versions"]
            if each["version"] <= _LAST_OWN_NUMBER
        }
        if self.number not in prefixes:
            raise ValueError(f"{self.bucket} has no version v{self.number}")
        self.prefix: str = prefixes[self.number]
        if (named[4] or "").rstrip("/") not in ("", self.prefix.rstrip("/")):
            raise ValueError(f"rows are removed from a whole version. Name s3://{self.name}")
        later = [it for it in prefixes if it > self.number and prefixes[it] == self.prefix]
        self.has_next = bool(later)
        self.next_number: int = min(later, default=max(prefixes) + 1)
        self.next_name = f"{self.bucket}--v{self.next_number}"

    def name_next(self) -> None:
        """It names no inputs, so it inherits those of its parent."""
        own = self._call("get_dataset_description", Version=f"v{self.number}")
        document = {"card": own["card"], "source": f"{self.name}, without some of its rows"}
        prefix = {"Prefix": self.prefix} if self.prefix else {}
        self._call("put_dataset_version", document, Version=f"v{self.next_number}", **prefix)

    def contents(self, keys: Sequence[str]) -> dict[str, list[Content]]:
        """Of each key. Only the preview of a takedown tells their ids in a bucket without
        versioning, and a checksum is not known of every file that was uploaded in parts.
        """
        contents: dict[str, list[Content]] = {key: [] for key in keys}
        for name in self._preview(keys):
            if name["bucket"] == self.bucket and name["key"] in contents and name.get("stored"):
                content = Content(name["versions"][0], name["stored"]["datasets"])
                contents[name["key"]].append(content)
        for key, found in contents.items():
            if sum(each.is_in(self.number) for each in found) != 1:
                raise ValueError(
                    f"the cluster does not tell which object version s3://{self.name}/{key} is, "
                    "so no list could name it. Nothing was written"
                )
        return contents

    def _preview(self, keys: Sequence[str]) -> Iterator[dict[str, Any]]:
        purpose = {"Select": {"after_ms": 0, "with_related": False}}
        search = self._call("preview_takedown", {"Begin": purpose})["search"]
        bucket = {"name": self.bucket, "id": None, "label": None}
        for first in range(0, len(keys), LINES_IN_A_STEP):
            lines = [
                {"number": number, "names": {"Key": {"bucket": bucket, "key": key, "versions": []}}}
                for number, key in enumerate(keys[first : first + LINES_IN_A_STEP], first + 1)
            ]
            step = {"search": search, "first": first, "lines": lines}
            self._call("preview_takedown", {"Add": step})
        read = 0
        while True:
            page = self._call("preview_takedown", {"Read": {"search": search, "first": read}})
            read += len(page["items"])
            yield from (item["Name"] for item in page["items"] if "Name" in item)
            if page["outcome"] is not None:
                return

    def _call(self, operation: str, document: Any = None, **parameters: Any) -> Any:
        if document:
            parameters["Document"] = json.dumps(document).encode()
        answer = self.client.call(operation, Bucket=self.bucket, **parameters)
        return json.loads(answer["Body"].read())
