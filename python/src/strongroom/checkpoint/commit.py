"""What the coordinator does at the beginning and at the end of a save.

    begin --> the ranks write --> check --> publish --> check again --> clean up

Publishing is one conditional write of `.metadata`. So of the saves that overlap in one place, only
one succeeds.
"""

from __future__ import annotations

import time
import warnings
from datetime import timedelta
from typing import NamedTuple

from botocore.exceptions import ClientError

from strongroom.checkpoint import catalog, lineage, metadata_file, retention
from strongroom.checkpoint.cleanup import clean_up
from strongroom.checkpoint.location import METADATA, Location
from strongroom.checkpoint.metadata_file import Files, Head, Origin
from strongroom.checkpoint.retention import Checkpoint
from strongroom.client import Client
from strongroom.errors import DamagedCheckpointError, MissingItemError
from strongroom.outage import status


class Save(NamedTuple):
    place: Location
    sequence: int
    replaces: str | None
    """The tag of an earlier `.metadata` in the same place."""
    origin: Origin


class Prepared(NamedTuple):
    """A save whose data is in the store."""

    save: Save
    files: Files
    content: bytes
    """Of its `.metadata`."""
    superseded: list[Location]
    """The files of earlier saves in the same place."""


def begin(client: Client, place: Location, process: lineage.Process, *, overwrite: bool) -> Save:
    replaces = _tag(client, place)
    if replaces and not overwrite:
        raise FileExistsError(f"{place} is a checkpoint already")
    highest, knows_all = 0, True
    try:
        places = catalog.beside(client, place)
    except ClientError as error:
        if status(error) != 403:
            raise
        _warn_of_order(place, f"{place.parent} may not be listed")
        places, knows_all = [place], False
    heads = catalog.heads(client, places)
    for other, head in heads.items():
        if isinstance(head, Head):
            highest = max(highest, head.sequence)
        elif head is not None:
            knows_all = False
            if isinstance(head, MissingItemError) and retention.same_pattern(other, place):
                _warn_of_order(place, str(head))
    # A batch calls a `.metadata` missing if the caller may not read it.
    if any(retention.same_pattern(other, place) for other in set(places) - {place, *heads}):
        knows_all = False
    related = {
        other: head
        for other, head in heads.items()
        if isinstance(head, Head) and lineage.same_series(other, place)
    }
    origin = lineage.origin(process, place, catalog.stamps(client, related))
    # Sequences count up from 1 or from an earlier time, so the time exceeds those that are unread.
    return Save(place, max(highest + 1, 0 if knows_all else time.time_ns()), replaces, origin)


def prepare(client: Client, save: Save, files: Files, pickled: bytes) -> Prepared:
    """Checks that the store has what the ranks have written."""
    place = save.place
    # Listed before the checkpoint is published: whoever had begun to save here fails then, and
    # whoever begins later must not lose data.
    listed = catalog.objects(client, [place])
    if fault := catalog.lacking(client, place, files, listed):
        if _tag(client, place) not in (save.replaces, None):
            raise _overtaken(place)
        raise DamagedCheckpointError(f"{place} is not saved: {fault}. Save it again")
    own = {place / name for name in files}
    superseded = [file for file in retention.data_files([place], listed) if file not in own]
    rest = metadata_file.encode_origin(save.origin) + pickled
    return Prepared(save, files, metadata_file.encode(save.sequence, files, rest), superseded)


def publish(client: Client, save: Save, content: bytes) -> None:
    """Fails if somebody else has saved a checkpoint here in the meantime."""
    file = save.place / METADATA
    condition = {"IfMatch": save.replaces} if save.replaces else {"IfNoneMatch": "*"}
    try:
        client.call("put_object", **file.request, Body=content, **condition)
    except ClientError as error:
        if status(error) not in (404, 409, 412):
            raise
        [found] = client.get(file.bucket, [file.key], missing="mark")
        # If an answer was lost, the request was repeated and found its own effect.
        if found == content:
            return
        if isinstance(found, bytes):
            raise _overtaken(save.place) from None
        if not save.replaces:
            raise
        # The `keep=` of another save has deleted the checkpoint that this one replaces.
        publish(client, save._replace(replaces=None), content)


def conclude(client: Client, prepared: Prepared, keep: int | None, abandoned: timedelta) -> None:
    """Checks that the published checkpoint is whole. Only then is anything deleted."""
    place = prepared.save.place
    file = place / METADATA
    saved = Checkpoint(place, metadata_file.head(file, prepared.content))
    listed = catalog.objects(client, [place])
    fault = catalog.lacking(client, place, prepared.files, listed)
    [found] = client.get(file.bucket, [file.key], missing="mark")
    if found != prepared.content or file not in listed:
        if _is_outdated(client, saved):
            return
        fault = f"{file} is not what was written"
    if fault:
        raise DamagedCheckpointError(f"{place} is not saved: {fault}. Save it again")
    long_ago = listed[file].uploaded - abandoned
    clean_up(client, saved, prepared.save.origin, prepared.superseded, keep, long_ago)


def _is_outdated(client: Client, saved: Checkpoint) -> bool:
    """Whether there is a newer save that may have replaced or deleted this one already."""
    found = catalog.survey(client, catalog.beside(client, saved.place)).checkpoints
    same = [each for each in found if retention.same_pattern(each.place, saved.place)]
    return saved not in same and retention.ordered([saved, *same])[0] != saved


def _warn_of_order(place: Location, cause: str) -> None:
    warnings.warn(
        f"{cause}, so `latest` may take an older checkpoint for newer than {place}. "
        f"Allow s3:ListBucket and s3:GetObject for {place.parent}",
        stacklevel=3,
    )


def _tag(client: Client, place: Location) -> str | None:
    found = catalog.stored(client, place / METADATA)
    return found.tag if found else None


def _overtaken(place: Location) -> FileExistsError:
    return FileExistsError(f"{place}: somebody else has saved a checkpoint there in the meantime")
