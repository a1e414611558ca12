"""Uploads an object of unknown size while it is written, several parts at a time.

Each object gets a checksum of all its bytes, so that it can be compared with the manifest of a data
set version. The store combines a CRC-32 from those of the parts, for free. A SHA-256 also finds
forgery, but one core has to hash the whole object in order. So only `upload_file` computes one.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
import io
from collections import deque
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

from strongroom.client import Client
from strongroom.crc import combine, crc32
from strongroom.memory_file import RequestBody
from strongroom.outage import error_code

PART_BYTES = 16 << 20
PARTS_OF_A_SIZE = 1000
"""After so many parts their size doubles, since S3 takes 10 000. That is enough for 15 TiB."""
IN_FLIGHT = 8
"""Parts that are sent at the same time. So many, and one more, are in memory. A gateway computes
the MD5 of eight parts at once."""
LENT_IN_FLIGHT = 16
"""The same for parts of lent bytes, which need no memory of their own."""
UNSUPPORTED = {"NotImplemented", "InvalidRequest", "InvalidArgument"}
"""How a store refuses a kind of checksum that it does not have."""


def upload_file(client: Client, path: Path, bucket: str, key: str) -> int:
    """Stores a file with its SHA-256, and returns its CRC-32."""
    upload, crc, digest = Upload(client, bucket, key), 0, hashlib.sha256()
    try:
        with path.open("rb") as source, ThreadPoolExecutor(1, "strongroom-hash") as thread:
            hashed = thread.submit(digest.update, b"")
            while piece := source.read(PART_BYTES):
                hashed.result()
                hashed = thread.submit(digest.update, piece)
                crc = crc32(piece, crc)
                upload.write(piece)
            hashed.result()
        upload.finish(digest.digest())
    except BaseException:
        upload.abort()
        raise
    return crc


class Upload(io.RawIOBase):
    """A file for writing. The object appears when `finish` returns, or never."""

    def __init__(
        self,
        client: Client,
        bucket: str,
        key: str,
        *,
        settings: dict[str, Any] | None = None,
        replaces: str | None = None,
    ) -> None:
        """`settings` are parameters of PutObject, such as `Metadata`. With `replaces`, the upload
        fails unless the key still has this ETag.
        """
        client.expect_store()
        self._client = client
        self._object = {"Bucket": bucket, "Key": key}
        self._settings = settings or {}
        self._condition = {"IfMatch": replaces} if replaces else {}
        self._part_bytes = PART_BYTES
        self._buffer = bytearray()
        self._filled = 0
        """Of the buffer. Beyond that, it may hold an earlier part."""
        self._lent: list[tuple[int, memoryview]] = []
        """The part's other bytes, each piece with its position between those of the buffer."""
        self._room = self._part_bytes
        self._part_crc = 0
        self._written = 0
        self._upload: dict[str, Any] | None = None
        self._parts: list[Future[dict[str, Any]]] = []
        self._running: deque[tuple[Future[dict[str, Any]], bytearray]] = deque()

    def writable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._written

    def write(self, data: Any) -> int:
        rest = memoryview(data).cast("B")
        length = len(rest)
        while rest:
            piece = rest[: self._room]
            begin, self._filled = self._filled, self._filled + len(piece)
            rest = rest[len(piece) :]
            if begin < len(self._buffer):
                memoryview(self._buffer)[begin : self._filled] = piece
            else:
                self._buffer += piece
            self._part_crc = crc32(piece, self._part_crc)
            self._advance(len(piece))
        return length

    def lend(self, data: memoryview) -> int:
        """Writes bytes without copying them, and returns their CRC-32. The upload fails if they
        change before they are sent, which may be as late as in `finish`.
        """
        crc = 0
        while data:
            piece, data = data[: self._room], data[self._room :]
            self._lent.append((self._filled, piece))
            piece_crc = crc32(piece)
            crc = combine(crc, piece_crc, len(piece))
            self._part_crc = combine(self._part_crc, piece_crc, len(piece))
            self._advance(len(piece))
        return crc

    def finish(self, sha256: bytes | None = None) -> None:
        """Sends the rest and makes the object. `sha256` is that of all its bytes."""
        if self._upload is None:
            body = bytearray().join(self._pieces()) if self._lent else self._buffer
            if self._lent and crc32(body) != self._part_crc:
                place = "s3://{Bucket}/{Key}".format(**self._object)
                raise RuntimeError(f"{place} is not stored: its bytes changed during the upload")
            checksum = {"ChecksumSHA256": base64.b64encode(sha256).decode()} if sha256 else {}
            request = self._object | self._settings | self._condition
            self._call("put_object", checksum, **request, Body=body)
            return
        if self._room < self._part_bytes:
            self._send()
        parts = {"Parts": [part.result() for part in self._parts]}
        checksum = {"DeclaredSHA256": sha256.hex()} if sha256 else {}
        request = self._upload | self._condition
        self._call("complete_multipart_upload", checksum, **request, MultipartUpload=parts)

    def abort(self) -> None:
        """Removes what was sent."""
        for part, _ in self._running:
            part.cancel()
        for part, _ in self._running:
            if not part.cancelled():
                part.exception()
        if self._upload is not None:
            # The caller is about to raise the first error.
            with contextlib.suppress(BotoCoreError, ClientError):
                self._client.s3.abort_multipart_upload(**self._upload)

    def _call(self, operation: str, checksum: dict[str, str], **request: Any) -> Any:
        """A store without this kind of checksum still gets the object, as does a cluster whose
        upgrade is not finished.
        """
        try:
            return self._client.call(operation, **request, **checksum)
        except ClientError as error:
            if not checksum or error_code(error) not in UNSUPPORTED:
                raise
        return self._client.call(operation, **request)

    def _advance(self, length: int) -> None:
        self._written += length
        self._room -= length
        if not self._room:
            self._send()

    def _pieces(self) -> list[memoryview]:
        """The bytes of the part, in order."""
        copied, pieces, begin = memoryview(self._buffer), [], 0
        for end, lent in self._lent:
            pieces += [copied[begin:end], lent]
            begin = end
        return [*pieces, copied[begin : self._filled]]

    def _send(self) -> None:
        if self._upload is None:
            whole = {"ChecksumType": "FULL_OBJECT"}
            request = self._object | self._settings
            started = self._call(
                "create_multipart_upload", whole, **request, ChecksumAlgorithm="CRC32"
            )
            self._upload = {**self._object, "UploadId": started["UploadId"]}
        number = len(self._parts) + 1
        part = self._client.threads.submit(self._send_part, number, self._pieces(), self._part_crc)
        self._parts.append(part)
        self._running.append((part, self._buffer))
        self._buffer, self._filled, self._lent, self._part_crc = bytearray(), 0, [], 0
        if number % PARTS_OF_A_SIZE == 0:
            self._part_bytes *= 2
        self._room = self._part_bytes
        while self._must_wait():
            oldest, buffer = self._running.popleft()
            oldest.result()
            # New memory costs more than the copy into it.
            if len(buffer) == self._part_bytes:
                self._buffer = buffer

    def _must_wait(self) -> bool:
        memory = sum(len(buffer) for _, buffer in self._running)
        return memory > IN_FLIGHT * self._part_bytes or len(self._running) > LENT_IN_FLIGHT

    def _send_part(self, number: int, pieces: list[memoryview], crc: int) -> dict[str, Any]:
        sent = self._client.call(
            "upload_part",
            **self._upload or {},
            PartNumber=number,
            Body=RequestBody(*pieces),
            ChecksumAlgorithm="CRC32",
            ChecksumCRC32=base64.b64encode(crc.to_bytes(4, "big")).decode(),
        )
        # Stores without checksums return none.
        known = {name: sent[name] for name in ("ETag", "ChecksumCRC32") if name in sent}
        return {"PartNumber": number, **known}
