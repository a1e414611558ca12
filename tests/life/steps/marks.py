"""Holds writes against the marks that erasures have left in a bucket."""

from ..findings import Promise
from ..judge import BucketReader
from ..life import Life
from ..model import Bucket, Entry, Name
from ..s3 import Response

STAYS_ERASED = "an erased record does not come back"


def check_marks(life: Life, bucket: Bucket, key: str, entry: Entry, response: Response) -> None:
    """For the response to a write through S3."""
    if response.ok and (key, entry.body) in bucket.marks:
        life.report(Promise.TRUE, STAYS_ERASED, f"{bucket}/{key} takes content {entry.number}")
    if response.error == "RecordErased":
        check_left_out(life, bucket, key, entry)


def check_absent(life: Life, bucket: Bucket, key: str, entry: Entry) -> None:
    """For a command that should have skipped the record."""
    if BucketReader(life, bucket).get(Name(key)).fields.get("Body") == entry.body:
        life.report(Promise.TRUE, STAYS_ERASED, f"{bucket}/{key} shows content {entry.number}")


def check_left_out(life: Life, bucket: Bucket, key: str, entry: Entry) -> None:
    """A note may have come from the other site."""
    is_erased = any(hall.may_have_erased(entry.number) for hall in life.halls.values())
    if not (is_erased or is_marked_by_length(life, bucket, key, entry)):
        detail = f"{bucket}/{key} refuses content {entry.number}"
        life.report(Promise.TRUE, "only an erased record is left out", detail)


def is_marked_by_length(life: Life, bucket: Bucket, key: str, entry: Entry) -> bool:
    """Only an upload in the same parts can be told from such a record."""
    return any(
        (its_key, len(body)) == (key, len(entry.body)) and erased.number in life.without_digest
        for (its_key, body), erased in bucket.marks.items()
    )


def without_erased(
    life: Life, bucket: Bucket, copies: dict[str, Entry], is_own: bool
) -> dict[str, Entry | None]:
    """What a fork stores. The model lacks the marks of names that it does not follow."""
    stored: dict[str, Entry | None] = {}
    for key, entry in copies.items():
        if is_own or (key, entry.body) not in bucket.marks:
            stored[key] = entry
            if life.hall(bucket).may_have_erased(entry.number):
                bucket.allow(Name(key), bucket.names.get(Name(key)))
    return stored
