"""Answers that a healthy cluster of this build does not give, from a mock of a gateway."""

import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from life.contents import tar_of
from life.mounts import IDENTITY

LISTING = (
    "<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>a</Key><Size>4</Size>"
    "<ETag>e</ETag><LastModified>2026-01-01T00:00:00.000Z</LastModified></Contents></ListBucketResult>"
)


def refusal(status, code, message, headers=None):
    body = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>"
    return status, headers or {}, body.encode()


class Gateway(BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(200, {IDENTITY: "0" * 32}, LISTING.encode())

    def do_POST(self):
        lines = map(json.loads, self.rfile.read(int(self.headers["content-length"])).splitlines())
        tar = tar_of({line["name"]: b"text"[: line["range"][1]] for line in lines})
        self.server.batches.append(time.monotonic())
        self.answer(*next(self.server.refusals, (200, {}, tar)))

    def answer(self, status, headers, body):
        self.send_response(status)
        for header in (headers | {"content-length": len(body)}).items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def gateway():
    with ThreadingHTTPServer(("127.0.0.1", 0), Gateway) as server:
        server.batches = []
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


@pytest.fixture
def refused_with(mount, gateway):
    """An impatient mount whose batches get these refusals, and then their bytes."""

    def start(refusals):
        gateway.refusals, url = iter(refusals), f"http://127.0.0.1:{gateway.server_port}"
        before = ["env", f"AWS_ENDPOINT_URL={url}", f"STRONGROOM_ENDPOINTS={url}"]
        return mount("s3://mock--v1", "--wait", "3", before=before)

    return start


def test_a_pause_at_a_ceiling_is_kept_and_fails_no_read(refused_with, gateway):
    mounted = refused_with([refusal(503, "SlowDown", "Slow down.", {"retry-after": 4})])
    assert (mounted.folder / "a").read_text() == "text"
    assert gateway.batches[1] - gateway.batches[0] >= 4
