"""Reads everything that the model has, as its owner and as those who must not, and compares."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from . import contents
from .findings import Promise
from .followers import note_followers
from .model import AUTOMATIC, Bucket, Entry, Hall, Name, Naming
from .s3 import CLIENT_KEY, Response

if TYPE_CHECKING:
    from .life import Life

MISSING = (404, 410)
# How long a read may fail, for example while a leader is elected.
READ_PATIENCE = 45


def judge(life: "Life", site: str) -> None:
    hall = life.halls[site]
    if not hall.is_serving:
        return
    time.sleep(max(0, hall.access_settles - time.monotonic()))
    note_followers(life, hall)
    for bucket in list(hall.buckets.values()):
        reader = BucketReader(life, bucket)
        if reader.check_existence():
            reader.check_contents()
            reader.check_access()


def is_absent(name: Name, response: Response) -> bool:
    """A delete marker answers 405 when it is asked for by its id."""
    return response.status in MISSING or (response.status == 405 and bool(name.version_id))


class BucketReader:
    def __init__(self, life: "Life", bucket: Bucket):
        self.life, self.bucket = life, bucket
        self.hall: Hall = life.halls[bucket.site]

    def call(self, operation: str, dataset: int = 0, who: str = "", **more: Any) -> Response:
        client = self.life.sites[self.bucket.site].s3(who or f"steward{self.bucket.level}")
        return client.call(operation, READ_PATIENCE, Bucket=self.bucket.s3_name(dataset), **more)

    def get(self, name: Name, key: str = "", who: str = "", **more: Any) -> Response:
        more |= {"VersionId": name.version_id} if name.version_id else {}
        more |= CLIENT_KEY if key == "client" else {}
        return self.call("get_object", name.dataset, who, Key=name.key, **more)

    def keys(self, dataset: int) -> set[str]:
        listing = self.call("list_objects_v2", dataset)
        if listing.is_unclear:
            self.end("a bucket can be listed", f"{self.bucket} answers {listing}")
        return {it["Key"] for it in listing.fields.get("Contents", ())}

    def datasets(self) -> dict[int, str] | None:
        """The identity of each data set version. `None`: there is no such bucket."""
        listing = self.call("list_dataset_versions")
        if not listing.ok and listing.status != 404:
            self.end("a bucket can be listed", f"{self.bucket} answers {listing}")
        found = listing.fields.get("versions", ())
        numbered = {int(it["name"].rsplit("--v")[-1]): it["identity"] for it in found}
        return numbered if listing.ok else None

    def other_names(self) -> Iterator[tuple[Name, bytes]]:
        """What the model does not follow: versions that the cluster or a command has named."""
        numbers = [number for number in self.datasets() or () if number > AUTOMATIC]
        names = [Name(key, number) for number in numbers for key in self.keys(number)]
        if self.bucket.versioning:
            versions = self.call("list_object_versions").fields.get("Versions", ())
            names += [Name(it["Key"], version_id=it["VersionId"]) for it in versions]
        for name in names:
            if name not in self.bucket.names and (response := self.get(name)).ok:
                yield name, response.fields["Body"]

    def check_existence(self) -> bool:
        bucket, destruction = self.bucket, self.hall.destruction
        is_deleting = destruction is not None and destruction.stage == "deleting"

        def may_go(name: Name, *kinds: str) -> bool:
            return is_deleting and destruction.kind in kinds and destruction.names(bucket, name)

        if is_deleting and destruction.kind in ("bucket", "dataset"):
            self.hall.may_refuse_transfers = True
        if (found := self.datasets()) is None:
            if bucket.locked or not may_go(Name(""), "bucket"):
                self.end("a bucket stays", f"{bucket} is gone")
            del self.hall.buckets[bucket.name]
            self.hall.refused_senders |= bucket.senders
            return False
        # A transfer may have brought them.
        for identity in self.life.origins.keys() & found.values():
            self.hall.namings.setdefault((bucket.made, identity), Naming(bucket.level))
        for number, dataset in list(bucket.datasets.items()):
            if found.get(number) != dataset.identity:
                if not may_go(Name("", number), "bucket", "dataset"):
                    self.end("a data set version stays", f"v{number} of {bucket} is gone")
                bucket.remove_dataset(number)
                if destruction.kind == "dataset":
                    self.hall.refused_versions.add(dataset.identity)
        return True

    def check_contents(self) -> None:
        bucket = self.bucket
        listed = {Name(key, it) for it in (0, *bucket.datasets) for key in self.keys(it)}
        names = sorted({*bucket.names, *bucket.also, *listed})
        keys = [it.key if it else "" for it in map(bucket.names.get, names)]
        # At once, so that their lookups share calls.
        with ThreadPoolExecutor(8) as readers:
            responses = list(readers.map(self.get, names, keys))
        for name, response in zip(names, responses, strict=True):
            expected = bucket.names.get(name)
            outcomes = [expected, *bucket.also.pop(name, ())]
            is_certain = len(outcomes) == 1
            bucket.show(name, shown := self.check_name(name, response, outcomes))
            if expected and is_certain and self.was_erased(name, expected, shown):
                bucket.marks[name.key, expected.body] = expected
            if shown and not name.version_id and name not in listed:
                self.report("an object is listed", f"{bucket.describe(name)} is not")
            if not shown and name.dataset and name in listed:
                bucket.notes.setdefault(name, expected.number if expected else 0)

    def was_erased(self, name: Name, expected: Entry, shown: Entry | None) -> bool:
        """Whether the erasure under way has changed a name that nothing else could change."""
        destruction = self.hall.destruction
        if not destruction or not destruction.is_erasure or (shown and shown.body == expected.body):
            return False
        may_remove = destruction.may_remove(self.bucket, name, expected)
        return may_remove or destruction.may_rewrite(expected)

    def check_name(
        self, name: Name, response: Response, outcomes: list[Entry | None]
    ) -> Entry | None:
        """Returns what the name shows. The first of the outcomes is the one that is expected."""
        bucket, destruction, expected = self.bucket, self.hall.destruction, outcomes[0]
        if destruction and expected and destruction.may_remove(bucket, name, expected):
            is_current = bucket.versioning and name == Name(name.key)
            outcomes += [None, *(bucket.past[name.key] if is_current else ())]
        entries = [it for it in outcomes if it]
        if response.status == 400:
            response = self.get(name, "" if expected and expected.key == "client" else "client")
        if response.ok:
            body = response.fields["Body"]
            # A copy and its source may both be versions of this key.
            version = Name(name.key, version_id=response.fields.get("VersionId", "unknown"))
            entries.sort(key=lambda it: it != bucket.names.get(version))
            shown = next((it for it in entries if it.body == body), None)
            if shown := shown or self.rewritten(name, entries, body):
                return self.check_headers(name, shown, response)
            seen = f"content {contents.number_in(body)}"
        elif is_absent(name, response) and (None in outcomes or self.has_new_id(name, entries)):
            return None
        elif not self.hall.named_key_works and any(it.key == "named" for it in entries):
            if response.status not in MISSING:
                bucket.allow(name, *outcomes[1:])
                return expected
            seen = str(response)
        else:
            seen = str(response)
        should = f"content {expected.number}" if expected else "nothing"
        detail = f"{bucket.describe(name)} should show {should}, and answers {seen}"
        if response.status not in MISSING and not response.ok:
            self.end("an object can be read", detail)
        self.report("a name shows what was stored", detail)
        self.life.lost |= {it.number for it in entries}
        if not response.ok:
            return None
        number = contents.number_in(body) or 0
        return Entry(number, body, ("unexpected", self.life.moment))

    def rewritten(self, name: Name, entries: list[Entry], body: bytes) -> Entry | None:
        """The shard of which this is a rewrite. Only the receipt says that the member is gone."""
        destruction = self.hall.destruction
        for entry in (it for it in entries if destruction and destruction.may_rewrite(it)):
            if contents.keeps_others(body, entry.body, entry.number, destruction.member):
                self.life.rewrites.setdefault(entry.number, {entry.body}).add(body)
                self.check_ranges(name, entry.key, body)
                return replace(entry, body=body)
        return None

    def has_new_id(self, name: Name, entries: list[Entry]) -> bool:
        """Whether a rewritten shard has taken the place of this version."""
        if not name.version_id or name in self.bucket.locked:
            return False
        others = (it for it in self.other_names() if it[0].version_id and it[0].key == name.key)
        return any(self.rewritten(other, entries, body) for other, body in others)

    def check_ranges(self, name: Name, key: str, body: bytes) -> None:
        """Clients download in ranges, wherever those fall."""
        for first in range(0, len(body), 2048):
            part = self.get(name, key, Range=f"bytes={first}-{first + 2047}")
            if part.fields.get("Body") != body[first : first + 2048]:
                detail = f"the rewritten shard {self.bucket.describe(name)} answers {part}"
                return self.report("an object can be read in ranges", detail)

    def check_headers(self, name: Name, entry: Entry, response: Response) -> Entry:
        place, fields = self.bucket.describe(name), response.fields
        before = self.bucket.etags.get((name.key, fields["ETag"]), entry.body)
        self.bucket.etags[name.key, fields["ETag"]] = entry.body
        if before != entry.body:
            detail = f"{place} has the ETag of other bytes"
            self.life.report(Promise.TRUE, "an ETag stands for its bytes", detail)
        if entry.key == "named" and (not self.hall.named_key_works or "SSEKMSKeyId" not in fields):
            self.life.report(Promise.CLOSED, "a named key guards its objects", f"{place} is read")
            return replace(entry, key="")
        return entry

    def check_access(self, grants_work: bool = True) -> None:
        """Tries an object of the bucket and of each data set version."""
        bucket, hall = self.bucket, self.hall
        may_read = bucket.is_shared and bucket.level == 0 and hall.reader_key_works
        may_read &= not hall.is_denied
        for dataset in (0, *bucket.datasets):
            view = bucket.view(dataset)
            for key in [key for key, entry in view.items() if entry.key == "client"][:1]:
                self.refuses(Name(key, dataset), f"steward{bucket.level}")
            for key in [key for key, entry in view.items() if not entry.key][:1]:
                name = Name(key, dataset)
                if bucket.level:
                    self.refuses(name, "steward0")
                if not may_read:
                    self.refuses(name, "reader")
                elif grants_work and (response := self.get(name, who="reader")).ok:
                    hall.readings.add(("reader", bucket.s3_name(dataset), key))
                elif grants_work:
                    self.report("a grant works", f"{bucket.describe(name)} answers {response}")

    def refuses(self, name: Name, who: str) -> None:
        if self.get(name, who=who).ok:
            detail = f"{who} reads {self.bucket.describe(name)}"
            self.life.report(Promise.CLOSED, "nobody reads what is forbidden", detail)

    def report(self, rule: str, detail: str) -> None:
        self.life.report(Promise.KEPT, rule, detail)

    def end(self, rule: str, detail: str) -> None:
        self.life.end(Promise.KEPT, rule, detail, self.bucket.site)
