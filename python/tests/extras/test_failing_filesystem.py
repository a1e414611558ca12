# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Each method of strongroom:// raises or is right while the store refuses, throttles or hangs.

Method: `failures`, with a row for every method that fsspec and s3fs have, blocking and not.
"""

import asyncio
import gc
import inspect
import pickle
import shutil
import threading
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from urllib.parse import unquote

import fake
import fsspec
import pytest
import s3fs
from botocore.exceptions import ReadTimeoutError
from failures import ABSENT, check, without_waiting
from fsspec.asyn import AsyncFileSystem, sync
from inputs import record, saved

from strongroom.filesystem import StrongroomFileSystem

FOLDER, FILE, INNER, NEW = "b/run", "b/run/.metadata", "b/run/part/0", "b/run/new"
OBJECTS = {FILE: b"one\ntwo\n", INNER: b"0", "b/run/part/1": b"1", "b/other": b"other"}
PATHS = [FILE, FOLDER, NEW, "b", "none"]
GLOBS = ["b/run/*", "b/run/p*/*", "b/**/0", "b/*/*/0", FILE, "b/none/*"]


def row(*arguments, **options):
    return [(arguments, options)]


def rows(paths, *more, **options):
    return [((path, *more), options) for path in paths]


COPIES = [*row(FILE, NEW), *row("b/run/part/*", "b/to/")]
READS = [
    *rows([FILE, NEW, "b/run/part/*"]),
    *row([FILE, NEW], on_error="omit"),
    *row([FILE, NEW], on_error="return"),
    *row(FILE, on_error="omit"),
]
ROWS = {
    "exists lexists isfile isdir info stat": rows(PATHS),
    "ls listdir": [*rows([*PATHS, ""]), *row(FILE, detail=True, refresh=True)],
    "walk": [*rows(PATHS), *row(FOLDER, on_error="omit"), *row(FOLDER, on_error=print)],
    "find": [*rows(PATHS), *rows([FILE, FOLDER, NEW], maxdepth=2, withdirs=True)],
    "glob": rows(GLOBS),
    "expand_path": [*rows([FOLDER, NEW, "b/run/*"], recursive=True)],
    "du disk_usage": [*row(FOLDER), *row(FOLDER, maxdepth=1)],
    "tree": row(FOLDER),
    "size checksum ukey modified metadata get_tags head tail read_text": rows([FILE, NEW]),
    "sizes": row([FILE, INNER]),
    "cat": READS,
    "cat_file read_bytes": [*rows([FILE, NEW]), *row(FILE, start=1, end=-1)],
    "cat_ranges": row([FILE, NEW, INNER], [0, 0, 5], [2, 2, 6]),
    "process_limits": row(FILE, 1, -1),
    "read_block": row(FILE, 0, 2, b"\n"),
    "get download": [*row(FILE, "got"), *row(FOLDER, "got", recursive=True), *row("b/*", "got/")],
    "get_file": row(FILE, "got"),
    "put upload": [*row("local/0", FOLDER), *row("local", FOLDER, recursive=True)],
    "put_file": row("local/0", FILE),
    "pipe pipe_file write_bytes": rows([FILE, NEW], b"new"),
    "write_text": row(FILE, "new"),
    "touch": [*row(FILE), *row(NEW, truncate=False)],
    "copy cp": [*COPIES, *row(FOLDER, "b/copy", recursive=True)],
    "mv move rename": COPIES,
    "cp_file mv_file": row(FILE, NEW),
    "merge": row(NEW, [FILE, INNER]),
    "rm delete": [*rows([FILE, "b/run/*/*"]), *rows([FOLDER, "b"], recursive=True)],
    "rm_file": row(FILE),
    "mkdir makedir": rows([NEW, "none"]),
    "makedirs mkdirs": rows([NEW, "none"], exist_ok=True),
    "rmdir is_bucket_versioned make_bucket_versioned": row("b"),
    "list_multipart_uploads clear_multipart_uploads": row("b"),
    "abort_mpu": row("b", "run/new", "1"),
    "object_version_info": row(FILE),
    "getxattr": row(FILE, "owner"),
    "setxattr": row(FILE, owner="you"),
    "put_tags": row(FILE, {"a": "b"}, mode="m"),
    "chmod": [*row(FILE, "private"), *row(FOLDER, "private", recursive=True)],
    "call_s3": row("get_object_tagging", Bucket="b", Key="other"),
}
"""By the names of methods, without the underscore of a coroutine."""


def written(files, mode, **options):
    with files.open(FILE, mode, **options) as file:
        file.write(b"more")


def in_transaction(files):
    with files.start_transaction():
        written(files, "wb")
    files.start_transaction()
    files.end_transaction()


async def streamed(files):
    return await (await files.open_async(FILE)).read()


def mapped(use, make=lambda files: files.get_mapper(FOLDER)):
    return lambda files: use(make(files))


USES: dict[str, list[Any]] = {
    "open": [
        lambda files: files.open(FILE, block_size=4).readlines(),
        lambda files: files.open(NEW).read(),
        partial(written, mode="wb"),
        partial(written, mode="ab"),
    ],
    "open_async": [lambda files: sync(files.loop, streamed, files)],
    "start_transaction end_transaction": [in_transaction],
    "get_mapper": [
        mapped(dict),
        mapped(len),
        mapped(lambda map: (".metadata" in map, "new" in map)),
        mapped(lambda map: (map.get(".metadata"), map.get("new"))),
        mapped(lambda map: map.getitems([".metadata", "new"], on_error="omit")),
        mapped(lambda map: map.setdefault(".metadata", b"default")),
        mapped(lambda map: map.pop(".metadata")),
        mapped(lambda map: map.clear()),
        mapped(lambda map: type(pickle.loads(pickle.dumps(map))) is type(map)),
    ],
}
"""Methods whose result makes the requests."""
WITHOUT_REQUESTS = """
    clear_instance_cache close_session connect created current from_dict from_json
    get_delegated_s3pars get_s3 invalidate_cache invalidate_region_cache set_session sign split_path
    to_dict to_json transaction_type unstrip_protocol url
"""


def test_every_method_has_a_row():
    public = {name for name, _ in inspect.getmembers(StrongroomFileSystem, callable)}
    public = {name for name in public if not name.startswith("_")}
    coroutines = {name.removeprefix("_") for name, _ in inspect.getmembers(AsyncFileSystem, waits)}
    assert public | coroutines == set(" ".join([*ROWS, *USES, WITHOUT_REQUESTS]).split())


def waits(method):
    return inspect.iscoroutinefunction(method) or inspect.isasyncgenfunction(method)


def methods():
    for names, cases in ROWS.items():
        for name in names.split():
            if not name.startswith("_") and hasattr(StrongroomFileSystem, name):
                yield pytest.param(name, cases, id=name)
            if waits(getattr(StrongroomFileSystem, f"_{name}", None)):
                yield pytest.param(f"_{name}", cases, id=f"_{name}")


@pytest.mark.parametrize(("name", "cases"), list(methods()))
def test_a_method_raises_or_is_right(store, files, name, cases):
    files.version_aware = name.endswith("object_version_info")

    async def awaited(*arguments, **options):
        result = getattr(files, name)(*arguments, **options)
        return [it async for it in result] if inspect.isasyncgen(result) else await result

    method = partial(sync, files.loop, awaited) if name.startswith("_") else getattr(files, name)
    for arguments, options in cases:
        check_use(store, files, partial(method, *arguments, **options))


@pytest.mark.parametrize("use", [use for uses in USES.values() for use in uses])
def test_files_and_maps_raise_or_are_right(store, files, use):
    check_use(store, files, partial(use, files))


def check_use(store, files, call):
    def used():
        try:
            result = plain(call())
        finally:
            sync(files.loop, other_requests)
        return result, sorted(
            (str(it), it.read_bytes()) for it in Path().rglob("*") if it.is_file()
        )

    def prepare():
        files.invalidate_cache()
        for path in Path().glob("got"):
            shutil.rmtree(path) if path.is_dir() else path.unlink()
        return used

    store.objects = dict(OBJECTS)
    check(store, prepare)


async def other_requests():
    """`gather` returns with the first error."""
    await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True)


def plain(result):
    if isinstance(result, dict) and "type" in result:
        # A listing and a HEAD have other details.
        return result["name"], result["type"], result["size"]
    if isinstance(result, dict):
        return {key: plain(value) for key, value in result.items() if key != "ResponseMetadata"}
    if isinstance(result, list | tuple) or inspect.isgenerator(result):
        return [plain(each) for each in result]
    return type(result) if isinstance(result, Exception) else result


def test_what_the_store_calls_absent_stays_absent(store, files):
    store.withheld.add(FILE)
    assert not any(ask(NEW) for ask in (files.exists, files.isfile, files.isdir, files.find))
    assert not files.exists("none")
    assert not files.glob("none/*")
    assert files.cat([INNER, NEW], on_error="omit") == {INNER: b"0"}
    assert "new" not in fsspec.FSMap(FOLDER, files)
    assert check(store, lambda: partial(files.ls, NEW, refresh=True)) == ABSENT


def test_a_job_that_may_not_list_finds_its_files(store, files):
    def only_objects(method, target):
        if target.count("/") == 1:
            return (409, "BucketAlreadyExists") if method == "PUT" else (403, "AccessDenied")

    store.intercept = only_objects
    files.makedirs(FOLDER, exist_ok=True)
    assert (files.isfile(FILE), files.isfile(NEW)) == (True, False)
    files.pipe("b/run/0.ckpt", b"weights")
    assert saved(store, FOLDER) == record()


def test_inputs_that_may_not_be_read_are_not_known(store, files):
    store.intercept = lambda *request: (
        (403, "AccessDenied") if request == ("GET", "/b/run/.srinputs") else None
    )
    files.pipe("b/run/0.ckpt", b"weights")
    assert saved(store, FOLDER) == record(unversioned=True)


@pytest.mark.parametrize("method", ["HEAD", "GET"])
def test_a_failed_append_leaves_the_object(store, files, method):
    store.intercept = lambda asked, _: (503, "SlowDown") if asked == method else None
    with pytest.raises(OSError) as failure:
        files.open(FILE, "ab")
    store.intercept = lambda *_: None
    del failure
    gc.collect()
    assert store.objects == OBJECTS


LARGE = 5 << 20
"""With this block size, so many bytes begin a multipart upload."""


@pytest.mark.parametrize("body", [b"", b"new"])
def test_an_exclusive_write_leaves_an_object(store, files, body):
    def create(path):
        with files.open(path, "xb") as file:
            file.write(body)

    for write in (create, partial(files.pipe_file, data=body, mode="create")):
        with pytest.raises(FileExistsError, match=FILE):
            write(FILE)
    create(NEW)
    assert store.objects == OBJECTS | {NEW: body}


@pytest.mark.parametrize("error", [FileExistsError, KeyboardInterrupt])
def test_a_failed_write_aborts_its_upload(store, files, error):
    methods = []

    def refuse_completion(method, target):
        if "uploadId" in target:
            methods.append(method)
            return (412, "PreconditionFailed") if method == "POST" else None

    store.intercept = refuse_completion
    with pytest.raises(error), files.open(FILE, "xb", block_size=LARGE) as file:
        file.write(bytes(LARGE))
        if error is KeyboardInterrupt:
            raise error
    assert methods == ["PUT", *["POST"] * (error is FileExistsError), "DELETE"]


@pytest.mark.parametrize("mode", ["wb", "ab", "w"])
@pytest.mark.parametrize("compression", [None, "gzip"])
@pytest.mark.parametrize("is_wrapped", [False, True])
def test_an_exception_in_a_with_block_leaves_the_object(
    store, files, mode, compression, is_wrapped
):
    opened = partial(fsspec.core.OpenFile, files) if is_wrapped else files.open
    with pytest.raises(ZeroDivisionError), opened(FILE, mode, compression=compression) as file:
        file.write(b"half" if "b" in mode else "half")
        raise ZeroDivisionError
    del file
    gc.collect()
    assert store.objects == OBJECTS


def test_a_transaction_stores_no_failed_file(store, files):
    with files.transaction, suppress(ZeroDivisionError), files.open(FILE, "wb") as file:
        file.write(b"half")
        raise ZeroDivisionError
    assert store.objects == OBJECTS


def test_files_about_an_error_are_stored(store, files):
    @contextmanager
    def reporting():
        try:
            yield
        finally:
            written(files, "wb")

    log = files.open(NEW, "wb")
    try:
        with reporting():
            raise ZeroDivisionError
    except ZeroDivisionError:
        log.write(b"failed")
        log.close()
    assert store.objects == OBJECTS | {FILE: b"more", NEW: b"failed"}


def test_a_closed_generator_stores_its_file(store, files):
    def sink():
        with files.open(NEW, "wb") as file:
            while True:
                file.write((yield))

    lines = sink()
    next(lines)
    lines.send(b"line")
    lines.close()
    assert store.objects[NEW] == b"line"


def test_a_move_deletes_nothing_that_it_has_not_copied(store, files):
    with pytest.raises(ValueError, match="maxdepth"):
        files.mv(FOLDER, "b/moved", recursive=True, maxdepth=1)
    assert store.objects == OBJECTS


def test_a_key_that_is_not_deleted_is_an_error(store, files, monkeypatch):
    refused = b"<Error><Key>other</Key><Code>AccessDenied</Code><Message>no</Message></Error>"
    answer = b"<DeleteResult>%s</DeleteResult>" % refused
    monkeypatch.setattr(fake.Handler, "_change", lambda self, *_: self._answer(200, answer))
    with pytest.raises(PermissionError, match="b/other and 0 more are not deleted"):
        files.rm("b/other")


def test_a_store_that_never_answers_is_a_timeout(store):
    """The error that stands for a hang in `failures` is that of a real one."""
    once = {"read_timeout": 0.05, "retries": {"total_max_attempts": 1}}
    files, ended = StrongroomFileSystem(config_kwargs=once), threading.Event()
    files.retries, store.intercept = 1, lambda *_: ended.wait() and (503, "SlowDown")
    try:
        with pytest.raises(ReadTimeoutError):
            files.isfile(FILE)
    finally:
        ended.set()


@pytest.fixture
def files(store, monkeypatch, tmp_path):
    without_waiting(monkeypatch)
    no_pauses = SimpleNamespace(**vars(asyncio) | {"sleep": lambda _: asyncio.sleep(0)})
    monkeypatch.setattr(s3fs.core, "asyncio", no_pauses)
    for method in ("GET", "HEAD", "PUT", "POST", "DELETE"):
        usual = getattr(fake.Handler, f"do_{method}")
        monkeypatch.setattr(fake.Handler, f"do_{method}", with_more_operations(usual))
    monkeypatch.chdir(tmp_path)
    Path("local").mkdir()
    Path("local/0").write_bytes(b"local")
    store.objects, store.page = dict(OBJECTS), 2
    files = StrongroomFileSystem(skip_instance_cache=True)
    files.retries = 1
    return files


ANSWERS = {
    "GET ": "<Buckets><Bucket><Name>b</Name></Bucket></Buckets>",
    "GET location": "",
    "GET tagging": "<TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet>",
    "GET uploads": "<Upload><Key>run/new</Key><UploadId>1</UploadId></Upload>",
    "GET versioning": "<Status>Suspended</Status>",
    "GET versions": "<IsTruncated>false</IsTruncated><Version><Key>run/.metadata</Key></Version>",
    "POST uploads": "<UploadId>1</UploadId>",
    **dict.fromkeys(["PUT acl", "PUT tagging", "PUT versioning", "DELETE uploadId"], ""),
    **dict.fromkeys(["PUT uploadId", "POST uploadId"], "<ETag>0</ETag>"),
}
"""By method and subresource. These operations change nothing here."""


def with_more_operations(usual):
    """The fake store with copies, the only bucket `b`, and fixed answers for the rest."""

    def handle(self):
        path, _, query = self.path[1:].partition("?")
        words = [each.partition("=")[0] for each in query.split("&")] if query or path else [""]
        asked = [f"{self.command} {word}" for word in words if word or not path]
        answer = next((ANSWERS[each] for each in asked if each in ANSWERS), None)
        source, is_bucket = self.headers["x-amz-copy-source"], "/" not in path and not query
        if path.startswith("none") and self.command != "PUT":
            self._refuse(404, "NoSuchBucket")
        elif answer is None and not source and not is_bucket:
            usual(self)
        elif (path := self._request()[0]) == "b" and is_bucket and self.command == "PUT":
            self._refuse(409, "BucketAlreadyOwnedByYou")
        else:
            if path == "none":
                self.store.objects["none/"] = b"the bucket is made"
            elif source and answer is None:
                if unquote(source) not in self.store.objects:
                    return self._refuse(404, "NoSuchKey")
                self.store.objects[path] = self.store.objects[unquote(source)]
            self._answer(200, f"<Result>{answer or ''}</Result>".encode(), tag="0")

    return handle
