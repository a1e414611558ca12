# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""A simulation of 1 024 ranks, which counts their requests and bytes.

Each rank is the package's own code with a data set of its own. Only the client is replaced: it
reads from memory, and counts.
"""

import hashlib
import io
import random
import tarfile
from bisect import bisect_left, bisect_right
from collections import Counter
from datetime import datetime, timezone

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from strongroom import Lines, Missing, Objects, Rows, Shards
from strongroom.cursor import Place
from strongroom.epoch import Plan, read_epoch
from strongroom.index import coverage, lookup, opening
from strongroom.index.build import listed, write_index
from strongroom.index.kind import SUFFIX, Folder
from strongroom.lines import LineKind
from strongroom.reads import Origin
from strongroom.rows import RowKind
from strongroom.samples import ObjectKind
from strongroom.shards import TarKind
from strongroom.share import Share

RANKS, BATCH_SIZE, STEPS = 1024, 8, 4
SAMPLES = RANKS * BATCH_SIZE * STEPS
SAMPLE_BYTES = 2048
FILES = 64
UPLOADED = datetime(2026, 1, 1, tzinfo=timezone.utc)


class Counting:
    """A client."""

    def __init__(self, objects):
        self.objects = objects
        self.keys = sorted(objects)
        self.etags = {key: hashlib.md5(body).hexdigest() for key, body in objects.items()}
        self.counts = Counter()

    def get(self, bucket, items, missing, into):
        self.counts["requests"] += 1
        return [self._item(item) for item in items]

    def expect_store(self):
        pass

    def listing(self, bucket, prefix):
        for at in range(bisect_left(self.keys, prefix), len(self.keys), opening.PAGE):
            yield from self._page(at, opening.PAGE)

    def call(self, operation, **request):
        if operation == "put_object":
            body = request["Body"]
            self.objects[request["Key"]] = body.read() if hasattr(body, "read") else bytes(body)
            return {}
        after = bisect_right(self.keys, request.get("StartAfter", ""))
        page = self._page(after, request["MaxKeys"])
        return {"Contents": page, "IsTruncated": after + len(page) < len(self.keys)}

    def _page(self, at, count):
        self.counts["requests"] += 1
        keys = self.keys[at : at + count]
        self.counts["pages"] += 1
        sizes = (len(self.objects[key]) for key in keys)
        return [
            {"Key": key, "ETag": self.etags[key], "Size": size, "LastModified": UPLOADED}
            for key, size in zip(keys, sizes, strict=True)
        ]

    def _item(self, item):
        if (body := self.objects.get(item.key)) is None:
            return Missing(404, "NoSuchKey")
        if item.range:
            body = body[item.range[0] : sum(item.range)]
        self.counts["index" if item.key.endswith(SUFFIX) else "data"] += len(body)
        return body


def text(number):
    return b"%-8d" % number + random.Random(number).randbytes(SAMPLE_BYTES // 2 - 4).hex().encode()


def tar(numbers):
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w", format=tarfile.USTAR_FORMAT) as writer:
        for number in numbers:
            member = tarfile.TarInfo(f"{number}.txt")
            member.size = SAMPLE_BYTES
            writer.addfile(member, io.BytesIO(text(number)))
    return file.getvalue()


def jsonl(numbers):
    return b"".join(b'"%s"\n' % text(number) for number in numbers)


def parquet(numbers):
    """A rank's part of an epoch has eight row groups."""
    file = io.BytesIO()
    table = pa.table({"text": list(map(text, numbers))})
    pq.write_table(table, file, row_group_size=4, compression="none", write_statistics=False)
    return file.getvalue()


def files(suffix, write, count=FILES):
    size = SAMPLES // count
    return {f"{at:05}{suffix}": write(range(at, at + size)) for at in range(0, SAMPLES, size)}


def rows(bucket, client):
    return Rows(bucket, streams=RANKS, run=BATCH_SIZE, client=client)


def simulate(objects, kind, make, numbers_in):
    """Checks that an epoch has each sample once. Returns the counts, beside the stored bytes."""
    client = Counting(objects)
    folder = Folder(Origin("corpus", client), "")
    write_index(kind, folder, listed(folder, client.listing("corpus", "")))
    client = Counting(objects)
    stored = Counter()
    for key, body in objects.items():
        stored["index" if key.endswith(SUFFIX) else "data"] += len(body)
    starts, epochs, seen = [], [], []
    for rank in range(RANKS):
        samples = make("corpus", client=client)
        starts.append(client.counts)
        client.counts = Counter()
        plan = Plan(Share(len(samples), BATCH_SIZE, rank, RANKS), Place(0, 0), 1, True)
        for _, batch in read_epoch(samples, plan, plan.order(samples), 0, 1, 1):
            seen += map(numbers_in, batch)
        epochs.append(client.counts)
        client.counts = Counter()
    assert sorted(seen) == list(range(SAMPLES))
    both = [start + epoch for start, epoch in zip(starts, epochs, strict=True)]
    plain = [each["index"] for each, epoch in zip(both, epochs, strict=True) if not epoch["pages"]]
    stretch = min(coverage.STRETCH / sum(not key.endswith(SUFFIX) for key in objects), 1)
    return {
        "requests at start": max(each["requests"] for each in starts),
        "bytes at start": max(each["index"] + each["data"] for each in starts),
        "requests in an epoch": max(each["requests"] for each in epochs if not each["pages"]),
        "the same with comparing": max(each["requests"] for each in epochs),
        "pages of all ranks / of the folder": sum(each["pages"] for each in epochs)
        / -(-len(objects) // 1000),
        "data read / stored": sum(each["data"] for each in both) / stored["data"],
        "index of a rank / stored": max(plain) / stored["index"],
        "the same, less its stretch": max(each["index"] for each in both) / stored["index"]
        - stretch,
    }


def check(found, most_data=1.0, most_index=0.1):
    print(found)
    assert found["requests at start"] <= 6, "two listings, the head, and three levels of nodes"
    assert found["bytes at start"] <= 32 << 10
    assert found["requests in an epoch"] <= STEPS + 2
    assert found["the same with comparing"] <= 2 * (STEPS + 2)
    assert 1 <= found["pages of all ranks / of the folder"] <= 2
    assert found["data read / stored"] <= most_data
    assert found["index of a rank / stored"] <= most_index
    assert found["the same, less its stretch"] <= most_index


@pytest.fixture(autouse=True)
def short_pages(monkeypatch):
    """The folders are small, and are to behave like large ones."""
    monkeypatch.setattr(opening, "PAGE", 20)
    monkeypatch.setattr(opening, "MOST_COMPARED", 20)
    monkeypatch.setattr(lookup, "HEAD_BYTES", 1024)


def test_tar_shards():
    check(simulate(files(".tar", tar), TarKind(), Shards, lambda each: int(each["txt"][:8])))


def test_lines():
    check(simulate(files(".jsonl", jsonl), LineKind(), Lines, lambda each: int(each[:8])))


def test_objects():
    objects = files(".txt", lambda numbers: text(numbers[0]), SAMPLES)
    check(simulate(objects, ObjectKind(""), Objects, lambda each: int(each.body[:8])))


def test_rows():
    """The row groups at both ends of a rank's part are shared with another rank, as are footers.
    The index has only the catalog, of which a rank reads a larger part.
    """
    objects = files(".parquet", parquet, 1024)
    found = simulate(objects, RowKind(), rows, lambda each: int(each["text"][:8]))
    check(found, most_data=1.2, most_index=0.25)
