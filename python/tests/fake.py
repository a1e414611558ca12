"""A small S3 store over http: objects in memory, the batch call, and faults where a test wants
them.
"""

from __future__ import annotations

import hashlib
import io
import json
import re
import tarfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, unquote, urlsplit
from xml.sax.saxutils import escape, unescape

BEGIN = 1_767_323_045
"""When objects were uploaded, unless a test says otherwise."""


class Store:
    def __init__(self) -> None:
        self.objects: dict[str, bytes] = {}
        """By `BUCKET/KEY`."""
        self.identities: dict[str, str] = {}
        """Of the buckets that are data set versions."""
        self.no_batches: tuple[int, str] | None = None
        """Status and code with which the batch call is refused."""
        self.breaks: list[int] = []
        """After so many bytes the next answers of batches break off."""
        self.damaged: set[str] = set()
        """Objects that exist and cannot be read."""
        self.withheld: set[str] = set()
        """Objects that the caller may list but not read. A batch calls them missing."""
        self.erased: dict[str, list[range]] = {}
        """The bytes of each erased member. Without any, all of the object is erased."""
        self._erased_tags: dict[str, str] = {}
        self.away_until = 0.0
        """Until this time, every request is answered with 503."""
        self.requests: Counter[str] = Counter()
        self.items: list[int] = []
        """The number of items in each batch."""
        self.url = ""
        self.page = 3
        """Entries in a page of a listing."""
        self.now = BEGIN
        """The date of the next upload, in seconds."""
        self.dates: dict[str, int] = {}
        self.intercept: Callable[[str, str], tuple[int, str] | None] = lambda method, target: None
        """Sees each request before it takes effect, and may refuse it with status and code."""
        self.replace_answer: Callable[[str, str], tuple[int, str] | None] = self.intercept
        """The same after a change has taken effect."""
        self.changing = threading.Lock()

    def put(self, bucket: str, key: str, body: bytes) -> None:
        self.objects[f"{bucket}/{key}"] = body
        self.dates[f"{bucket}/{key}"] = self.now

    def tag(self, path: str) -> str:
        return self._erased_tags.get(path) or hashlib.md5(self.objects[path]).hexdigest()

    def erase(self, path: str, *members: str) -> None:
        """As in a data set version: the object keeps its key, its length and its ETag."""
        self._erased_tags[path] = self.tag(path)
        ranges, body = self.erased.setdefault(path, []), bytearray(self.objects[path])
        for name in members:
            with tarfile.open(fileobj=io.BytesIO(body)) as tar:
                member = tar.getmember(name)
            begin, end = member.offset, member.offset_data + member.size + -member.size % 512
            filler = tarfile.TarInfo("__erased__")
            filler.size = end - begin - 512
            body[begin:end] = filler.tobuf(tarfile.USTAR_FORMAT) + bytes(filler.size)
            ranges.append(range(begin, end))
        self.objects[path] = bytes(body)


@contextmanager
def serve() -> Iterator[Store]:
    store = Store()
    server = ThreadingHTTPServer(("127.0.0.1", 0), type("Bound", (Handler,), {"store": store}))
    server.daemon_threads = True
    store.url = f"http://127.0.0.1:{server.server_address[1]}"
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    try:
        yield store
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


def to_tar(found: list[tuple[str, bytes | tuple[int, str]]]) -> bytes:
    """Entries as Strongroom writes them: contents, or status and code of what is missing."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for name, body in found:
            entry = tarfile.TarInfo(name)
            if isinstance(body, tuple):
                status, code = body
                entry.pax_headers = {"STRONGROOM.status": str(status), "STRONGROOM.error": code}
                body = b""
            entry.size = len(body)
            tar.addfile(entry, io.BytesIO(body))
    return out.getvalue()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    store: Store

    def handle(self) -> None:
        # A client that has found an error does not read the rest.
        with suppress(ConnectionError):
            super().handle()

    def log_message(self, format: str, *arguments: object) -> None:
        pass

    def parse_request(self) -> bool:
        """Reads the head of a request. The server answers it only if this returns `True`."""
        if not super().parse_request():
            return False
        away = time.monotonic() < self.store.away_until
        refusal = (503, "SlowDown") if away else self.store.intercept(self.command, self.path)
        if refusal:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self._refuse(*refusal)
            return False
        return True

    def do_GET(self) -> None:
        path, query = self._request()
        if query.get("list-type"):
            self._list(path, query)
            return
        if "uploads" in query:
            self._answer(200, b"<ListMultipartUploadsResult/>")
            return
        self.store.requests["GET"] += 1
        found = self._find(path, self.headers.get("Range"), self.headers["If-Match"])
        if isinstance(found, tuple):
            self._refuse(*found)
        else:
            self._answer(206 if self.headers.get("Range") else 200, found)

    def do_OPTIONS(self) -> None:
        self._refuse(400, "BadRequest")

    def do_HEAD(self) -> None:
        path, _ = self._request()
        with self.store.changing:
            if path in self.store.withheld:
                self._refuse(403, "AccessDenied")
            elif path in self.store.identities:
                self._answer(200, b"")
            elif path in self.store.objects:
                date = self.store.dates.get(path, BEGIN)
                self._answer(200, self.store.objects[path], date, self.store.tag(path))
            else:
                self._refuse(404, "NoSuchKey")

    def do_PUT(self) -> None:
        path, _ = self._request()
        bucket, _, key = path.partition("/")
        self._change(path, lambda: self.store.put(bucket, key, self.body))

    def do_DELETE(self) -> None:
        path, _ = self._request()
        self._change(path, lambda: self.store.objects.pop(path, None))

    def do_POST(self) -> None:
        bucket, query = self._request()
        if "delete" in query:
            keys = map(unescape, re.findall("<Key>(.*?)</Key>", self.body.decode()))
            objects = self.store.objects
            self._change(bucket, lambda: [objects.pop(f"{bucket}/{key}", None) for key in keys])
            return
        assert "batch" in query, "no other POST is known"
        self.store.requests["batch"] += 1
        if self.store.no_batches:
            self._refuse(*self.store.no_batches)
            return
        assert self.headers["x-strongroom-missing"] == "mark"
        items = [json.loads(line) for line in self.body.decode().splitlines()]
        if not items or not all(item["key"] for item in items):
            self._refuse(400, "InvalidRequest")
            return
        self.store.items.append(len(items))
        entries: list[tuple[str, bytes | tuple[int, str]]] = []
        for item in items:
            assert item.keys() <= {"key", "range", "member", "bucket", "version", "name", "etag"}
            path = f"{item.get('bucket', bucket)}/{item['key']}"
            if path in self.store.damaged:
                break
            span = item.get("range")
            span = span and f"bytes={span[0]}-{span[0] + span[1] - 1}"
            found = self._find(path, span, item.get("etag"))
            entries.append((item.get("name", item["key"]), found))
        if not entries:
            self._refuse(500, "InternalError")
            return
        answer = to_tar(entries)
        # A tar ends with zeros, which do not come if the answer breaks off.
        end = None if len(entries) == len(items) else len(answer.rstrip(b"\0")) // 512 * 512
        self._stream(answer, end)

    def _request(self) -> tuple[str, dict[str, list[str]]]:
        """Reads the request, and checks that it is signed."""
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        assert self.headers["Authorization"].startswith("AWS4-HMAC-SHA256 Credential=")
        assert self.headers["x-amz-content-sha256"] == hashlib.sha256(self.body).hexdigest()
        url = urlsplit(self.path)
        return unquote(url.path).strip("/"), parse_qs(url.query, keep_blank_values=True)

    def _change(self, path: str, change: Callable[[], object]) -> None:
        """Makes a change if the conditions of the request hold, and answers."""
        refusal = None
        with self.store.changing:
            tag = self.store.tag(path) if path in self.store.objects else None
            if self.headers["If-Match"] and not tag:
                refusal = 404, "NoSuchKey"
            elif tag and (
                self.headers["If-None-Match"] or self.headers.get("If-Match", tag) != tag
            ):
                refusal = 412, "PreconditionFailed"
            else:
                change()
        if refusal := refusal or self.store.replace_answer(self.command, self.path):
            self._refuse(*refusal)
        else:
            self._answer(200, b"<DeleteResult/>" if self.command == "POST" else b"")

    def _find(self, path: str, span: str | None, tag: str | None) -> bytes | tuple[int, str]:
        body = self.store.objects.get(path)
        if body is None or path in self.store.withheld:
            bucket = path.partition("/")[0] + "/"
            known = any(each.startswith(bucket) for each in self.store.objects)
            return 404, "NoSuchKey" if known else "NoSuchBucket"
        if path in self.store.damaged:
            return 500, "InternalError"
        if self.store.erased.get(path) == []:
            return 410, "ObjectErased"
        if tag and tag.strip('"') != self.store.tag(path):
            return 412, "PreconditionFailed"
        if not span:
            return body
        first, last = map(int, span.removeprefix("bytes=").split("-"))
        if any(first in each and last in each for each in self.store.erased.get(path, ())):
            return 410, "ObjectErased"
        return body[first : last + 1] if first < len(body) else (416, "InvalidRange")

    def _list(self, bucket: str, query: dict[str, list[str]]) -> None:
        prefix = f"{bucket}/{query.get('prefix', [''])[0]}"
        after = query.get("continuation-token", [""])[0]
        if "start-after" in query:
            after = f"{bucket}/{query['start-after'][0]}"
        entries = {}
        with self.store.changing:
            for path in [each for each in self.store.objects if each.startswith(prefix)]:
                folder, slash, _ = path[len(prefix) :].partition("/")
                if slash and "delimiter" in query:
                    name = escape(f"{prefix}{folder}/".partition("/")[2])
                    entry = f"<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>"
                    entries[f"{prefix}{folder}/"] = entry
                else:
                    entries[path] = self._entry(path)
        keys = sorted(key for key in entries if key > after)
        page, more = keys[: self.store.page], keys[self.store.page :]
        contents = "".join(entries[key] for key in page)
        token = f"<NextContinuationToken>{escape(page[-1])}</NextContinuationToken>" if more else ""
        text = (
            f"<ListBucketResult><IsTruncated>{str(bool(more)).lower()}</IsTruncated>"
            f"{contents}{token}</ListBucketResult>"
        )
        self._answer(200, text.encode())

    def _entry(self, path: str) -> str:
        date = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(self.store.dates.get(path, BEGIN)))
        return (
            f"<Contents><Key>{escape(path.partition('/')[2])}</Key>"
            f"<Size>{len(self.store.objects[path])}</Size>"
            f"<LastModified>{date}.678Z</LastModified>"
            f"<ETag>{self.store.tag(path)}</ETag></Contents>"
        )

    def _refuse(self, status: int, code: str) -> None:
        self._answer(status, f"<Error><Code>{code}</Code><Message>no</Message></Error>".encode())

    def _answer(self, status: int, body: bytes, date: int = BEGIN, tag: str = "") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Last-Modified", formatdate(date, usegmt=True))
        if tag:
            self.send_header("ETag", tag)
        identity = self.store.identities.get(urlsplit(self.path).path.strip("/").partition("/")[0])
        if identity and status < 300:
            self.send_header("x-strongroom-dataset-identity", identity)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def _stream(self, body: bytes, end: int | None) -> None:
        """Sends chunks, and breaks off where the test says."""
        self.send_response(200)
        self.send_header("Content-Type", "application/x-tar")
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        if self.store.breaks:
            end = self.store.breaks.pop(0)
        for at in range(0, len(body[:end]), 50_000):
            piece = body[at : at + 50_000][: None if end is None else end - at]
            self.wfile.write(b"%x\r\n%s\r\n" % (len(piece), piece))
        if end is None:
            self.wfile.write(b"0\r\n\r\n")
        else:
            self.close_connection = True
