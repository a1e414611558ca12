"""An S3 store with one bucket, `old`, whose answers a test can replace."""

import contextlib
import dataclasses
import email.message
import hashlib
import http.server
import re
import threading
import urllib.parse
from collections.abc import Callable, Iterator


@dataclasses.dataclass
class Request:
    method: str
    key: str
    query: dict[str, str]
    headers: email.message.Message
    form: dict[str, str]

    @property
    def signer(self) -> str | None:
        found = re.search(r"Credential=(\w+)/", self.headers.get("Authorization", ""))
        return found[1] if found else None

    @property
    def is_for_bytes(self) -> bool:
        return bool(self.key) and set(self.query) <= {"versionId"}


@dataclasses.dataclass
class Response:
    body: bytes = b""
    status: int = 200
    headers: dict[str, str] = dataclasses.field(default_factory=dict)


def refusal(status: int, code: str, message: str = "") -> Response:
    body = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>"
    return Response(body.encode(), status)


def listed(key: str, content: bytes, day: int = 1) -> str:
    """The fields of an object in a listing."""
    return (
        f"<Key>{key}</Key><Size>{len(content)}</Size>"
        f'<ETag>"{hashlib.md5(content).hexdigest()}"</ETag>'
        f"<LastModified>2025-03-{day:02}T00:00:00.000Z</LastModified>"
    )


@dataclasses.dataclass
class OtherStore:
    url: str = ""
    objects: dict[str, bytes] = dataclasses.field(default_factory=dict)
    requests: list[Request] = dataclasses.field(default_factory=list)
    # Returns `None` for the usual answer.
    quirk: Callable[[Request], Response | None] = lambda _: None

    def usual(self, request: Request) -> Response:
        if "list-type" in request.query:
            entries = [f"<Contents>{listed(*it)}</Contents>" for it in self.objects.items()]
            page = f"<List><IsTruncated>false</IsTruncated>{''.join(entries)}</List>"
            return Response(page.encode())
        if request.key not in self.objects:
            return refusal(404, "NoSuchKey")
        if "tagging" in request.query:
            tag = b"<Tag><Key>from</Key><Value>old</Value></Tag>"
            return Response(b"<Tagging><TagSet>%s</TagSet></Tagging>" % tag)
        content = self.objects[request.key]
        if "Range" not in request.headers:
            return Response(content)
        first, last = map(int, re.findall(r"\d+", request.headers["Range"]))
        headers = {"Content-Range": f"bytes {first}-{last}/{len(content)}"}
        return Response(content[first : last + 1], 206, headers)


@contextlib.contextmanager
def other_store() -> Iterator[OtherStore]:
    store = OtherStore()

    class Handler(http.server.BaseHTTPRequestHandler):
        def answer(self) -> None:
            path, _, query = self.path.partition("?")
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            request = Request(
                self.command,
                urllib.parse.unquote(path).partition("/old/")[2],
                dict(urllib.parse.parse_qsl(query, keep_blank_values=True)),
                self.headers,
                dict(urllib.parse.parse_qsl(body.decode("latin-1"))),
            )
            store.requests.append(request)
            response = store.quirk(request) or store.usual(request)
            self.send_response_only(response.status)
            usual = {"Content-Length": len(response.body), "Date": self.date_time_string()}
            for name, value in (usual | response.headers).items():
                self.send_header(name, str(value).encode().decode("latin-1"))
            self.end_headers()
            # A client may have read enough.
            with contextlib.suppress(ConnectionError):
                self.wfile.write(b"" if self.command == "HEAD" else response.body)

        do_GET = do_HEAD = do_POST = do_PUT = do_CONNECT = answer

        def log_message(self, *_: object) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        store.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        try:
            yield store
        finally:
            server.shutdown()
