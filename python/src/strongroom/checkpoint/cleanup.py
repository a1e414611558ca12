"""Deletes what a whole new checkpoint has made unnecessary.

That is the data of earlier saves in its place and, with `keep=`, the expired checkpoints of its
own run, and what failed saves left under names of its pattern. Three rules hold for all of it:

- Only files that a `Writer` made are deleted.
- No file is deleted that a `.metadata` in the folder names. So a `.metadata` goes before its data.
- Nothing is deleted in a place whose `.metadata` cannot be read. Unless its head shows that a
  `Writer` made it, it may name files of other places. Then nothing is deleted in the whole folder.
"""

from __future__ import annotations

import warnings
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from datetime import datetime

from botocore.exceptions import BotoCoreError, ClientError

from strongroom.checkpoint import catalog, lineage, retention
from strongroom.checkpoint.location import METADATA, MODEL_MANIFEST, Location
from strongroom.checkpoint.metadata_file import Files, Origin, Stamp
from strongroom.checkpoint.retention import Checkpoint, Stored, attempt
from strongroom.client import Client
from strongroom.inputs.record import NAME
from strongroom.outage import status

KEYS_OF_A_REQUEST = 1000
REFUSALS = (BotoCoreError, ClientError, ConnectionError)
UPLOADS_STAY = (
    "uploads of killed processes, if there are any, stay. Removing them takes "
    "s3:ListBucketMultipartUploads and s3:AbortMultipartUpload"
)

_borrowed: dict[Checkpoint, list[Location]] = {}
"""The files outside their own place that checkpoints without a head name. Finding them means
reading the whole `.metadata`, which a process should do once and not with every save.
"""


def clean_up(
    client: Client,
    saved: Checkpoint,
    origin: Origin,
    superseded: list[Location],
    keep: int | None,
    long_ago: datetime,
) -> None:
    """Unnamed data from before `long_ago` is abandoned. A failure is only a warning: the checkpoint
    is saved, and a later save deletes what is left.
    """
    if keep is None and not superseded:
        return
    with _warning(saved):
        sweep = _Sweep(client, saved, keep)
        if unread := sweep.unread_borrower():
            warnings.warn(
                f"{saved.place} is saved, but older data is kept: {unread / METADATA} cannot be "
                "read, and may name that data. Allow s3:GetObject for it, restore it, or delete it",
                stacklevel=1,
            )
        else:
            unnecessary = set(superseded)
            if keep is not None:
                unnecessary |= sweep.expire(origin, keep, long_ago)
            delete(client, sweep.unnamed(unnecessary))
    if keep is not None:
        with _warning(saved, UPLOADS_STAY):
            _abort_uploads(client, saved.place, long_ago)


class _Sweep:
    """What is known of the folder of a checkpoint that was just saved."""

    def __init__(self, client: Client, saved: Checkpoint, keep: int | None) -> None:
        self._client = client
        self._saved = saved
        try:
            beside = catalog.beside(client, saved.place)
        except ClientError as error:
            if keep is not None or status(error) != 403:
                raise
            # The save has warned of this when it began.
            beside = [saved.place]
        self._places = {saved.place}
        """Where something may be deleted."""
        if keep is not None:
            self._places |= {
                place for place in beside if retention.same_pattern(place, saved.place)
            }
        found = catalog.survey(client, beside)
        self._unreadable = set(found.unreadable)
        self._named: dict[Checkpoint, Files] = {}
        """The checkpoints in these places, as long as they exist."""
        self._stamps: dict[Checkpoint, Stamp] = {}
        self._borrowed: set[Location] = set()
        seen = {each.place for each in found.checkpoints}
        self._unknown: dict[Location, Exception | None] = {
            place: found.unreadable.get(place) for place in beside if place not in seen
        }
        """The places that may have a checkpoint which borrows unknown files, with their errors."""
        for each in found.checkpoints:
            try:
                if each.place in self._places:
                    self._named[each], self._stamps[each] = catalog.describe(client, each)
                elif each.head is None:
                    self._borrowed.update(_borrowed_by(client, each))
            except catalog.UNREADABLE as error:
                self._unreadable.add(each.place)
                if each.head is None:
                    self._unknown[each.place] = error

    def unread_borrower(self) -> Location | None:
        """A checkpoint of which nobody can say which files it needs."""
        client, unknown = self._client, self._unknown
        exist = client.threads.map(
            lambda at: catalog.exists_unread(client, at, unknown[at]), unknown
        )
        return next((place for place, exists in zip(unknown, exist, strict=True) if exists), None)

    def expire(self, origin: Origin, keep: int, long_ago: datetime) -> set[Location]:
        """Removes the `.metadata` of expired checkpoints. Returns their data and abandoned data."""
        listed = catalog.objects(self._client, self._places)
        # A batch calls a `.metadata` missing if the caller may not read it. The listing shows it.
        unread = self._places - {each.place for each in self._named}
        self._unreadable |= {place for place in unread if place / METADATA in listed}

        def is_whole(each: Checkpoint) -> bool:
            return not catalog.lacking(self._client, each.place, self._named[each], listed)

        ours = [
            each
            for each, files in self._named.items()
            if retention.made_by_writer(files)
            and lineage.is_own(self._saved.place, origin, each, self._stamps[each])
        ]
        attempts: set[Location] = set()
        for each in retention.expired(ours, self._saved, keep, is_whole):
            # One checkpoint that may not be deleted must not keep all others.
            with _warning(self._saved):
                if _withdraw(self._client, each, listed.get(each.place / METADATA)):
                    attempts.update(attempt(each.place / name) for name in self._named.pop(each))
        data = {
            file
            for file, stored in retention.data_files(self._places, listed).items()
            if attempt(file) in attempts or stored.uploaded < long_ago
        }
        emptied = {attempt(file).parent for file in data} | {each.parent for each in attempts}
        emptied -= {each.place for each in self._named} | self._unreadable
        # A model that was saved into the same folder has the same record.
        records = (place / NAME for place in emptied if place / MODEL_MANIFEST not in listed)
        return data | listed.keys() & set(records)

    def unnamed(self, files: Collection[Location]) -> list[Location]:
        """Those of the files that no checkpoint can need."""
        named = {each.place / name for each, names in self._named.items() for name in names}
        named |= self._borrowed
        return sorted(
            file
            for file in files
            if file not in named and attempt(file).parent not in self._unreadable
        )


@contextmanager
def _warning(saved: Checkpoint, effect: str = "older data could not be deleted") -> Iterator[None]:
    try:
        yield
    except REFUSALS as error:
        warnings.warn(f"{saved.place} is saved, but {effect}: {error}", stacklevel=1)


def _borrowed_by(client: Client, checkpoint: Checkpoint) -> list[Location]:
    if checkpoint not in _borrowed:
        names, _ = catalog.describe(client, checkpoint)
        _borrowed[checkpoint] = [checkpoint.place / name for name in names if name[:3] == "../"]
    return _borrowed[checkpoint]


def _withdraw(client: Client, checkpoint: Checkpoint, listed: Stored | None) -> bool:
    """Deletes the `.metadata` of a checkpoint, unless another save has replaced it."""
    place = checkpoint.place
    # A tag that was seen between two readings of the same head is the tag of that head.
    known = checkpoint.stored or listed
    if known is None or catalog.survey(client, [place]).checkpoints != [checkpoint]:
        return False
    request = (place / METADATA).request
    try:
        client.call("delete_object", **request, IfMatch=known.tag)
    except ClientError as error:
        if status(error) in (409, 412):
            return False
        if status(error) == 501:
            # This store has no conditional deletes.
            client.call("delete_object", **request)
        elif status(error) != 404:
            raise
    return True


def delete(client: Client, files: list[Location]) -> None:
    refused = []
    for begin in range(0, len(files), KEYS_OF_A_REQUEST):
        objects = [{"Key": file.key} for file in files[begin : begin + KEYS_OF_A_REQUEST]]
        done = client.call(
            "delete_objects", Bucket=files[0].bucket, Delete={"Objects": objects, "Quiet": True}
        )
        refused += done.get("Errors", ())
    if refused:
        file = Location(files[0].bucket, refused[0].get("Key", ""))
        message = f"{file} and {len(refused) - 1} more: {refused[0].get('Message')}"
        raise ClientError({"Error": {**refused[0], "Message": message}}, "DeleteObjects")


def _abort_uploads(client: Client, place: Location, long_ago: datetime) -> None:
    """A process that was killed leaves an upload that no listing of objects shows."""
    request = {"Bucket": place.bucket, "Prefix": place.parent.prefix + retention.pattern(place)[0]}
    while True:
        page = client.call("list_multipart_uploads", **request)
        for upload in page.get("Uploads", ()):
            file = Location(place.bucket, upload["Key"])
            of = attempt(file).parent
            ours = retention.same_pattern(of, place) and retention.is_data_file([of], file)
            if ours and upload["Initiated"] < long_ago:
                client.call("abort_multipart_upload", **file.request, UploadId=upload["UploadId"])
        if not page.get("IsTruncated"):
            return
        request.update(KeyMarker=page["NextKeyMarker"], UploadIdMarker=page["NextUploadIdMarker"])
