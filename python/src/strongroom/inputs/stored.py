"""Notes the versions that a client reads, and reads and writes the records in a store.

Every successful response of a version has its identity, so a listing tells it for free. A batch may
span buckets, so for a batch a client asks once about each version that it does not know yet.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from botocore.exceptions import ClientError

from strongroom.batch import Item
from strongroom.inputs import process
from strongroom.inputs.record import NAME, UNVERSIONED, Record, decode, encode, of_identity
from strongroom.outage import status

if TYPE_CHECKING:
    from strongroom.checkpoint.location import Location
    from strongroom.client import Client

HEADER = "x-strongroom-dataset-identity"
VERSION = re.compile(r".*--v[1-9]\d*")
"""The name of a version."""

_known: WeakKeyDictionary[Client, set[str]] = WeakKeyDictionary()
"""For each client, the names of the versions that this process has noted."""


def identity_in(answer: Mapping[str, Any]) -> str | None:
    identity: str | None = answer.get("ResponseMetadata", {}).get("HTTPHeaders", {}).get(HEADER)
    return identity


def note_answer(client: Client, bucket: str, answer: Mapping[str, Any]) -> None:
    """Takes any successful response about one bucket."""
    if VERSION.fullmatch(bucket):
        process.note(of_identity(identity_in(answer)))
        _known.setdefault(client, set()).add(bucket)


def note_items(client: Client, bucket: str, items: Iterable[str | Item], *, are_data: bool) -> None:
    """Before the items are read. Checkpoints and models are no data: they have their records."""
    keys = {(it.bucket or bucket) if isinstance(it, Item) else bucket: it for it in items}
    for name, item in keys.items():
        if VERSION.fullmatch(name):
            _ask(client, name, item.key if isinstance(item, Item) else item)
        elif are_data:
            process.note(UNVERSIONED)


def note_loaded(client: Client, place: Location) -> None:
    """The run has loaded a checkpoint or a model. The client has noted a version, which
    names its own inputs.
    """
    if not VERSION.fullmatch(place.bucket):
        process.note(read(client, place) or UNVERSIONED)


def read(client: Client, place: Location) -> Record | None:
    [content] = client.get(place.bucket, [(place / NAME).key], missing="mark")
    if isinstance(content, bytes):
        return decode(content)
    # A record that cannot be read may name any inputs.
    return None if content.status == 404 else UNVERSIONED


def write(client: Client, place: Location, record: Record) -> None:
    """With a SHA-256 for the manifest of a version, if the store knows that checksum."""
    request = {**(place / NAME).request, "Body": encode(record)}
    try:
        client.call("put_object", **request, ChecksumAlgorithm="SHA256")
    except ClientError as error:
        if status(error) not in (400, 501):
            raise
        client.call("put_object", **request)


@contextmanager
def replacing(client: Client, place: Location, record: Record) -> Iterator[None]:
    """Surrounds the step that publishes a save. Until that has succeeded, the folder may hold the
    earlier save or the new one, so its record covers both.
    """
    both = record | (read(client, place) or Record())
    write(client, place, both)
    yield
    if both != record:
        write(client, place, record)


def _ask(client: Client, bucket: str, key: str) -> None:
    """`Client.call` notes the response. A job may be allowed to read objects, and nothing else."""
    for operation, more in (("head_bucket", {}), ("head_object", {"Key": key})):
        if bucket in _known.get(client, ()):
            return
        with suppress(ClientError):
            client.call(operation, Bucket=bucket, **more)
    if bucket not in _known.get(client, ()):
        # The next request asks again, with another key.
        process.note(UNVERSIONED)
