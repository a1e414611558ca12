"""Keeps s3fs and fsspec from answering with "absent", "empty" or `False` when a request has failed.

torchtitan, for one, deletes a checkpoint whose `.metadata` seems absent. So there is one rule: only
the store says what is absent, and every other error is raised, whatever `on_error` says. Each
method here replaces one that catches more. `tests/extras/test_failing_filesystem.py` tries all.
"""

from __future__ import annotations

import errno
import traceback
from collections.abc import AsyncIterator, Iterable
from contextlib import suppress
from http import HTTPStatus
from typing import Any

from botocore.exceptions import ClientError
from fsspec.asyn import sync_wrapper
from fsspec.mapping import FSMap
from s3fs import S3File, S3FileSystem
from s3fs.errors import translate_boto_error

from strongroom.filesystem_writes import WrittenFile
from strongroom.outage import status

NO_SUCH_BYTES = (410, 416)
"""The object is erased, or ends before the range."""


class StrictFileSystem(S3FileSystem):
    """s3fs binds some blocking methods to its own coroutines, so those are bound again here."""

    async def _call_s3(self, method: str, *more: Any, **request: Any) -> Any:
        try:
            answer = await super()._call_s3(method, *more, **request)
        except OSError as error:
            if (
                request.get("IfNoneMatch") == "*"
                and _status(error) == HTTPStatus.PRECONDITION_FAILED
            ):
                path = f"{request.get('Bucket')}/{request.get('Key')}"
                raise FileExistsError(errno.EEXIST, "the object exists", path) from error.__cause__
            raise
        if method == "delete_objects" and (refused := answer.get("Errors")):
            first = refused[0]
            text = (
                f"{request.get('Bucket')}/{first.get('Key')} and {len(refused) - 1} more are not "
                f"deleted: {first.get('Code')}, {first.get('Message')}"
            )
            raise translate_boto_error(
                ClientError({**answer, "Error": first}, "DeleteObjects"), text
            )
        return answer

    async def _isfile(self, path: str) -> bool:
        return await self._file_info(path) is not None

    async def _file_info(self, path: str, refresh: bool = False) -> Any:
        """`None` if the store says that there is no such object."""
        try:
            info = await self._info(path, refresh=refresh)
        except OSError as error:
            if _is_absence(error):
                return None
            if _operation(error) == "ListObjectsV2":
                # s3fs went on to look for a folder. Only the object matters here.
                try:
                    await self._metadata(path)
                except FileNotFoundError:
                    return None
            raise
        return info if info["type"] == "file" else None

    async def _exists(self, path: str) -> bool:
        if await super()._exists(path):
            return True
        bucket, key, _ = self.split_path(self._strip_protocol(path))
        if key:
            return False
        try:
            await self._call_s3("head_bucket", Bucket=bucket, **self.req_kw)
        except FileNotFoundError:
            return False
        return True

    exists = sync_wrapper(_exists)

    async def _makedirs(self, path: str, exist_ok: bool = False) -> None:
        try:
            await super()._makedirs(path, exist_ok)
        except PermissionError as error:
            if _operation(error) != "HeadBucket" or not exist_ok:
                raise
            # A job may write to a folder of a bucket that it may not list. This request tells
            # even such a job that the bucket exists.
            with suppress(FileExistsError):
                await self._call_s3("create_bucket", Bucket=self.split_path(path)[0])

    makedirs = sync_wrapper(_makedirs)

    async def _ls(
        self, path: str, detail: bool = False, refresh: bool = False, **options: Any
    ) -> Any:
        try:
            return await super()._ls(path, detail, refresh, **options)
        except FileNotFoundError:
            # It is no folder. s3fs has looked for a file in a listing that may have failed.
            if (info := await self._file_info(path, refresh)) is None:
                raise
        return [info if detail else info["name"]]

    async def _walk(
        self, path: str, maxdepth: int | None = None, on_error: Any = "omit", **options: Any
    ) -> AsyncIterator[Any]:
        def omit_if_absent(error: OSError) -> None:
            if on_error == "raise" or not _is_absence(error):
                raise error
            if callable(on_error):
                on_error(error)

        async for folder in super()._walk(path, maxdepth, on_error=omit_if_absent, **options):
            yield folder

    async def _cat(
        self,
        path: Any,
        recursive: bool = False,
        on_error: str = "raise",
        *more: Any,
        **options: Any,
    ) -> Any:
        policy = "raise" if on_error == "raise" else "return"
        found = await super()._cat(path, recursive, policy, *more, **options)
        _raise_failure(found.values() if isinstance(found, dict) else [found])
        if on_error == "omit" and isinstance(found, dict):
            return {name: it for name, it in found.items() if not isinstance(it, BaseException)}
        return found

    async def _cat_ranges(self, *ranges: Any, **options: Any) -> Any:
        found = await super()._cat_ranges(*ranges, **options)
        _raise_failure(found)
        return found

    def _open(self, *arguments: Any, **options: Any) -> Any:
        try:
            opened = super()._open(*arguments, **options)
        except BaseException as error:
            # To append, the constructor reads the object. If that fails, the garbage collector
            # would close the unfinished file, and so replace the object with an empty one.
            for frame, _ in traceback.walk_tb(error.__traceback__):
                if isinstance(file := frame.f_locals.get("self"), S3File):
                    file.closed = True
            raise
        return WrittenFile.of(opened) if opened.writable() else opened

    def mv(
        self,
        path1: Any,
        path2: Any,
        recursive: bool = False,
        maxdepth: int | None = None,
        **options: Any,
    ) -> None:
        if recursive and maxdepth is not None:
            raise ValueError(
                f"{path1} is not moved: with maxdepth, fsspec deletes the deeper files without "
                "copying them. Name the files by a pattern"
            )
        super().mv(path1, path2, recursive, maxdepth, **options)

    def get_mapper(self, root: str = "", *more: Any, **options: Any) -> FSMap:
        return _StrictMap(root, self, *more, **options)


class _StrictMap(FSMap):
    def clear(self) -> None:
        with suppress(FileNotFoundError):
            self.fs.rm(self.root, recursive=True)
        # Removing a whole bucket's objects removes the bucket.
        if not self.fs.split_path(self.root)[1]:
            self.fs.mkdir(self.root)

    def __delitem__(self, key: str) -> None:
        try:
            self.fs.rm(self._key_to_str(key))
        except FileNotFoundError as error:
            raise KeyError(key) from error

    def __reduce__(self) -> Any:
        return type(self), super().__reduce__()[1]


def _raise_failure(results: Iterable[Any]) -> None:
    for result in results:
        if isinstance(result, BaseException) and not _is_absence(result):
            raise result


def _is_absence(error: BaseException) -> bool:
    return _status(error) in NO_SUCH_BYTES or isinstance(error, FileNotFoundError)


def _status(error: BaseException) -> int | None:
    """The HTTP status of the request that has failed."""
    return status(error.__cause__) if isinstance(error.__cause__, ClientError) else None


def _operation(error: OSError) -> str | None:
    """Of S3, that has failed. s3fs keeps the error of botocore as the cause."""
    return getattr(error.__cause__, "operation_name", None)
