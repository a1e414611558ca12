"""Stores a cleaned file in place of the old one, or recognises it there."""

from __future__ import annotations

import hashlib
import io
from datetime import datetime, timezone
from functools import partial
from typing import Any
from urllib.parse import quote, urlencode

from strongroom.index.kind import PIECE_BYTES, Folder, Listed
from strongroom.reads import Origin
from strongroom.removal.files import format_of
from strongroom.removal.values import Findings
from strongroom.upload import Upload

HEADERS = (
    "CacheControl",
    "ContentDisposition",
    "ContentEncoding",
    "ContentLanguage",
    "ContentType",
    "Expires",
    "WebsiteRedirectLocation",
)
STORAGE = (
    "StorageClass",
    "ServerSideEncryption",
    "SSEKMSKeyId",
    "BucketKeyEnabled",
    "ObjectLockLegalHoldStatus",
)
RETENTION = ("ObjectLockMode", "ObjectLockRetainUntilDate")
OLD_CHECKSUMS = ("md5chksum", "s3cmd-attrs")
"""rclone and s3cmd compare a download with this metadata."""


def settings_of(origin: Origin, key: str) -> dict[str, Any]:
    """What the cleaned file inherits. The object in the bucket counts, as it does for access."""
    call = partial(origin.client.call, Bucket=origin.bucket, Key=key)
    acl = call("get_object_acl")
    if any(grant["Grantee"].get("ID") != acl["Owner"]["ID"] for grant in acl["Grants"]):
        raise ValueError(
            f"{origin.address(key)} has an access control list, which its cleaned file would lose. "
            "Grant that access by a bucket policy, and make the object private. Nothing was written"
        )
    head = call("head_object")
    until = head.get("ObjectLockRetainUntilDate")
    kept = STORAGE + (RETENTION if until and until > datetime.now(timezone.utc) else ())
    return metadata_of(origin, key) | {name: head[name] for name in kept if name in head}


def metadata_of(origin: Origin, key: str) -> dict[str, Any]:
    """Headers and tags, as parameters of PutObject."""
    call = partial(origin.client.call, Bucket=origin.bucket, Key=key)
    head = call("head_object")
    found = {name: head[name] for name in HEADERS if name in head}
    found["Metadata"] = {
        name: it for name, it in head["Metadata"].items() if name not in OLD_CHECKSUMS
    }
    if tags := sorted((tag["Key"], tag["Value"]) for tag in call("get_object_tagging")["TagSet"]):
        found["Tagging"] = urlencode(tags, quote_via=quote)
    return found


def replace(
    version: Folder, file: Listed, found: Findings, bucket: Origin, settings: dict[str, Any]
) -> None:
    upload = Upload(
        bucket.client, bucket.bucket, file.name, settings=settings, replaces=f'"{file.etag}"'
    )
    try:
        upload.finish(_cleaned(version, file, found, upload))
    except BaseException:
        upload.abort()
        raise


def is_cleaned(version: Folder, file: Listed, found: Findings, other: Folder, now: Listed) -> bool:
    """Whether `now` has exactly the bytes that `replace` would store."""
    digest = hashlib.sha256()
    for piece in iter(partial(other.open(now).read, PIECE_BYTES), b""):
        digest.update(piece)
    return digest.digest() == _cleaned(version, file, found, None)


def _cleaned(version: Folder, file: Listed, found: Findings, upload: Upload | None) -> bytes:
    sink = _Sink(upload)
    format_of(file.name).rewrite(version, file, found, sink)
    return sink.digest.digest()


class _Sink(io.RawIOBase):
    def __init__(self, upload: Upload | None) -> None:
        self._upload, self._written, self.digest = upload, 0, hashlib.sha256()

    def writable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._written

    def write(self, data: Any) -> int:
        self.digest.update(data)
        if self._upload is not None:
            self._upload.write(data)
        self._written += len(data)
        return len(data)
