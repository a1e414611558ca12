"""The file systems that PyTorch's writer and reader are given. Each serves one step of one save or
load, so nothing is left over for the next.
"""

from __future__ import annotations

import io
import os
from collections import deque
from collections.abc import Generator, Iterable
from contextlib import contextmanager
from typing import Any

from torch.distributed.checkpoint.filesystem import FileSystemBase
from torch.distributed.checkpoint.planner import WriteItem

from strongroom import buffers
from strongroom.checkpoint import metadata_file
from strongroom.checkpoint.archives import Archive
from strongroom.checkpoint.location import Location, locate
from strongroom.checkpoint.ranges import Range
from strongroom.client import Client
from strongroom.crc import combine, crc32
from strongroom.upload import Upload


class Store(FileSystemBase):
    """Knows addresses, and reads and verifies a `.metadata`."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.origins: dict[Location, metadata_file.Origin] = {}
        """Of the checkpoints whose `.metadata` was read."""

    @contextmanager
    def create_stream(self, path: Any, mode: str) -> Generator[io.IOBase, None, None]:
        if mode != "rb":
            raise io.UnsupportedOperation(f"{path}: only a save writes into a checkpoint")
        file = locate(path)
        [content] = self._client.get(file.bucket, [file.key])
        metadata_file.verify(file, content)
        self.origins[file.parent] = metadata_file.origin(file, content)
        yield io.BytesIO(content)

    def concat_path(self, path: Any, suffix: str) -> Any:
        return path / suffix

    def init_path(self, path: Any) -> Any:
        return locate(path)

    def rename(self, path: Any, new_path: Any) -> None:
        raise NotImplementedError("objects are not renamed")

    def mkdir(self, path: Any) -> None:
        pass

    @classmethod
    def validate_checkpoint_id(cls, checkpoint_id: str | os.PathLike[str]) -> bool:
        try:
            locate(checkpoint_id)
        except ValueError:
            return False
        return True

    def exists(self, path: Any) -> bool:
        return path.key in self._client.keys(path.bucket, path.key)

    def rm_file(self, path: Any) -> None:
        self._client.s3.delete_object(**path.request)


class Uploads(Store):
    """Takes the data of one rank. The archives follow what PyTorch has written, in whichever of its
    files is ready first.
    """

    def __init__(self, client: Client, archives: Iterable[Archive]) -> None:
        super().__init__(client)
        self._waiting = deque(archives)
        self.appended: list[tuple[WriteItem, Location, int, int]] = []
        """The archives in files that are stored, with offset and length."""
        self.checksums: dict[Location, dict[tuple[int, int], int]] = {}
        """Of the files that are stored, by offset and length."""
        self.failure: BaseException | None = None

    @contextmanager
    def create_stream(self, path: Any, mode: str) -> Generator[io.IOBase, None, None]:
        upload = _SummedUpload(self._client, path)
        try:
            yield upload
            appended = []
            while archive := self._next_archive():
                offset = upload.tell()
                archive.write(upload)
                appended.append((archive.item, path, offset, upload.tell() - offset))
            # PyTorch also makes a file for a rank or a thread that has nothing to save.
            if upload.tell():
                upload.finish()
            self.checksums[path] = upload.checksums
            self.appended.extend(appended)
        except BaseException as error:
            self.failure = error
            upload.abort()
            raise

    def _next_archive(self) -> Archive | None:
        try:
            return self._waiting.popleft()
        except IndexError:
            return None


class Memory(Store):
    """Takes the metadata from PyTorch, which would write and then rename them."""

    content = b""

    @contextmanager
    def create_stream(self, path: Any, mode: str) -> Generator[io.IOBase, None, None]:
        file = io.BytesIO()
        yield file
        self.content = file.getvalue()

    def exists(self, path: Any) -> bool:
        return False

    def rename(self, path: Any, new_path: Any) -> None:
        pass


class OneRange(Store):
    """Has one range of one file, and refuses to read anything else."""

    def __init__(self, client: Client, stored: Range, content: memoryview) -> None:
        super().__init__(client)
        self._stored = stored
        self._content = content

    @contextmanager
    def create_stream(self, path: Any, mode: str) -> Generator[io.IOBase, None, None]:
        if path != self._stored.file:
            raise io.UnsupportedOperation(f"PyTorch reads {path} in place of {self._stored.file}")
        yield _Window(self._stored.offset, self._content)


class _SummedUpload(Upload):
    """Has a checksum of the bytes between any two calls of `tell` that follow each other. PyTorch
    calls it before and after each item, to learn where the item lies.
    """

    def __init__(self, client: Client, file: Location) -> None:
        super().__init__(client, file.bucket, file.key)
        self.checksums: dict[tuple[int, int], int] = {}
        self._begin, self._crc = 0, 0

    def write(self, data: Any) -> int:
        self._crc = crc32(data, self._crc)
        return super().write(data)

    def lend(self, data: memoryview) -> int:
        crc = super().lend(data)
        self._crc = combine(self._crc, crc, len(data))
        return crc

    def tell(self) -> int:
        end = super().tell()
        self.checksums[self._begin, end - self._begin] = self._crc
        self._begin, self._crc = end, 0
        return end


class _Window(io.RawIOBase):
    """A file of which only one range is known."""

    def __init__(self, offset: int, content: memoryview) -> None:
        self._offset, self._content, self._at = offset, content, offset

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._at

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        if whence == io.SEEK_END:
            raise io.UnsupportedOperation("the size of the file is not known")
        self._at = offset + (self._at if whence == io.SEEK_CUR else 0)
        return self._at

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        begin = self._at - self._offset
        if not 0 <= begin <= len(self._content):
            raise io.UnsupportedOperation("PyTorch reads outside the item that it asked for")
        piece = self._content[begin : begin + len(buffer)]
        buffers.copy(memoryview(buffer)[: len(piece)], piece)
        self._at += len(piece)
        return len(piece)
