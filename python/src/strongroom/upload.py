"""Uploads an object of unknown size while it is written, several parts at a time."""

from __future__ import annotations

import base64
import contextlib
import io
from collections import deque
from concurrent.futures import Future
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

from strongroom.client import Client
from strongroom.crc import crc32

PART_BYTES = 16 << 20
PARTS_OF_A_SIZE = 1000
"""After so many parts their size doubles, since S3 takes 10 000. That is enough for 15 TiB."""
IN_FLIGHT = 8
"""Parts that are sent at the same time. So many, and one more, are in memory. A gateway computes
the MD5 of eight parts at once."""


class Upload(io.RawIOBase):
    """A file for writing. The object appears when `finish` returns, or never."""

    def __init__(self, client: Client, bucket: str, key: str) -> None:
        client.expect_store()
        self._client = client
        self._object = {"Bucket": bucket, "Key": key}
        self._part_bytes = PART_BYTES
        self._buffer = bytearray()
        self._filled = 0
        """Of the buffer. Beyond that, it may hold an earlier part."""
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
            piece = rest[: self._part_bytes - self._filled]
            begin, self._filled = self._filled, self._filled + len(piece)
            rest = rest[len(piece) :]
            if begin < len(self._buffer):
                memoryview(self._buffer)[begin : self._filled] = piece
            else:
                self._buffer += piece
            if self._filled == self._part_bytes:
                self._send()
        self._written += length
        return length

    def finish(self) -> None:
        """Sends the rest and makes the object."""
        if self._upload is None:
            self._client.call("put_object", **self._object, Body=self._buffer)
            return
        if self._filled:
            del self._buffer[self._filled :]
            self._send()
        parts = {"Parts": [part.result() for part in self._parts]}
        self._client.call("complete_multipart_upload", **self._upload, MultipartUpload=parts)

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

    def _send(self) -> None:
        if self._upload is None:
            started = self._client.call(
                "create_multipart_upload", **self._object, ChecksumAlgorithm="CRC32"
            )
            self._upload = {**self._object, "UploadId": started["UploadId"]}
        number = len(self._parts) + 1
        part = self._client.threads.submit(self._send_part, number, self._buffer)
        self._parts.append(part)
        self._running.append((part, self._buffer))
        self._buffer, self._filled = bytearray(), 0
        if number % PARTS_OF_A_SIZE == 0:
            self._part_bytes *= 2
        if len(self._running) > IN_FLIGHT:
            oldest, buffer = self._running.popleft()
            oldest.result()
            # New memory costs more than the copy into it.
            if len(buffer) == self._part_bytes:
                self._buffer = buffer

    def _send_part(self, number: int, body: bytearray) -> dict[str, Any]:
        sent = self._client.call(
            "upload_part",
            **self._upload or {},
            PartNumber=number,
            Body=body,
            ChecksumAlgorithm="CRC32",
            ChecksumCRC32=base64.b64encode(crc32(body).to_bytes(4, "big")).decode(),
        )
        # Stores without checksums return none.
        known = {name: sent[name] for name in ("ETag", "ChecksumCRC32") if name in sent}
        return {"PartNumber": number, **known}
