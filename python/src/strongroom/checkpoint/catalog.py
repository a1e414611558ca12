"""Finds the checkpoints in a folder, and checks that they are whole. It changes nothing.

Finding them takes a listing of the folder's own entries and a batch of heads. So the cost does not
depend on the size of the checkpoints, or on what else lies in the folders below. Only `latest`
looks deeper, before it lets a run begin at step 0.
"""

from __future__ import annotations

import os
import warnings
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from datetime import datetime
from typing import NamedTuple

from botocore.exceptions import ClientError

from strongroom.batch import Item, Missing
from strongroom.checkpoint import lineage, metadata_file, retention
from strongroom.checkpoint.location import ATTEMPT, METADATA, Location, locate
from strongroom.checkpoint.metadata_file import HEAD_BYTES, STAMP_BYTES, Files, Head, Stamp
from strongroom.checkpoint.retention import Checkpoint, Stored
from strongroom.client import Client
from strongroom.errors import DamagedCheckpointError, MissingItemError
from strongroom.outage import status

UNREADABLE = (DamagedCheckpointError, MissingItemError)
"""How reading a `.metadata` fails if it is damaged, gone or forbidden."""
KEY_BYTES = 1024
LAST_CHARACTER = "\U0010ffff"
LOOKS = 10
"""How often `latest` begins again because a run saves and deletes while it looks."""


class Survey(NamedTuple):
    checkpoints: list[Checkpoint]
    """Newest first."""
    unreadable: dict[Location, DamagedCheckpointError | MissingItemError]
    """Folders of which nothing is known."""


def latest(run: str, *, series: str | None = None, client: Client | None = None) -> str | None:
    """The complete checkpoint in `s3://BUCKET/RUN` that was saved last.

    If another series has a higher step, as `step-300` beside a later `best-100`, this raises.
    `series="step"` then chooses among `step-100`, `step-200` and so on. A series is named like its
    checkpoints, without the step and later numbers: `lr-1-step` for `lr-1-step-300`.

    A checkpoint that lacks data, as an interrupted copy does, is passed over with a warning.
    `None` means that the run has no checkpoint at all. If all are damaged, or lie deeper in the
    folder, this raises.
    """
    client, folder = client or Client(), locate(run)
    client.expect_store()
    wanted = None if series is None else lineage.normalized(series)

    def is_wanted(place: Location) -> bool:
        return wanted in (None, lineage.series_name(place))

    places = list(filter(is_wanted, folders(client, folder)))
    found = survey(client, places)
    for _ in range(LOOKS):
        newest, faults = _newest_whole(client, found.checkpoints)
        if newest and not faults:
            break
        places = list(filter(is_wanted, folders(client, folder)))
        before, found = found, survey(client, places)
        if found.checkpoints == before.checkpoints:
            break
    else:
        raise RuntimeError(f"{folder}: its checkpoints are deleted too fast. Raise `keep=`")
    for place, error in found.unreadable.items():
        file = place / METADATA
        if isinstance(error, DamagedCheckpointError):
            faults.append(f"{place} is passed over: {error}")
        elif file.key in client.keys(file.bucket, file.key):
            raise error
    known = {*found.unreadable, *(each.place for each in found.checkpoints)}
    others = [place for place in places if place not in known]
    list(client.threads.map(lambda place: _check_not_withheld(client, place), others))
    if not newest and faults:
        raise DamagedCheckpointError(
            f"{folder} has checkpoints, but none is complete. Restore one, or delete them to begin "
            f"at step 0. {faults[0]}"
        )
    hidden = _newer_nested(client, newest, others) if newest else _nested(client, folder)
    if misplaced := next((place for place, _ in hidden), None):
        if not newest and misplaced != folder and misplaced.parent == folder:
            if not is_wanted(misplaced):
                raise ValueError(
                    f"{folder} has no checkpoint of the series {series!r}, but has {misplaced}. "
                    f"To resume from it, pass series={lineage.series_name(misplaced)!r}"
                )
            # The run has published its first checkpoint just now.
            return str(misplaced)
        raise ValueError(
            f"{misplaced} is a checkpoint, but `latest` looks only at the folders directly in "
            f"{folder}. Pass {misplaced.parent}, or give the checkpoint's address to `Reader`. "
            "Save the parts of a run as RUN/model/step-100, and not as RUN/step-100/model"
        )
    older = found.checkpoints[found.checkpoints.index(newest) + 1 :] if newest else []
    if newest:
        faults += _check_no_series_ahead(client, newest, older)
    if newest and (rival := retention.rival(newest, older)):
        own = stored(client, newest.place / METADATA) if newest.head else None
        if own and rival.stored and rival.stored.uploaded > own.uploaded:
            raise ValueError(
                f"{rival.place} has no sequence, but a higher number and a later date than "
                f"{newest.place}. Give `Reader` the address of the checkpoint to resume from"
            )
        faults.append(
            f"{rival.place} has no sequence, and counts as older than {newest.place}. "
            "If it is the newer one, give its address to `Reader`"
        )
    for fault in faults:
        warnings.warn(fault, stacklevel=2)
    return str(newest.place) if newest else None


def folders(client: Client, folder: Location) -> list[Location]:
    """The folders in a folder. As in a file system, `run//step-1` is in `run`."""
    return _folders(client, Location(folder.bucket, folder.key.rstrip("/")))


def _folders(client: Client, folder: Location) -> list[Location]:
    request = {"Bucket": folder.bucket, "Prefix": folder.prefix, "Delimiter": "/"}
    found = []
    while True:
        page = client.call("list_objects_v2", **request)
        found += [each["Prefix"][:-1] for each in page.get("CommonPrefixes", ())]
        if not page.get("IsTruncated"):
            break
        request["ContinuationToken"] = page["NextContinuationToken"]
    places = [Location(folder.bucket, key) for key in found]
    if folder.key and folder.prefix in found:
        places += _folders(client, folder / "")
    return [each for each in places if each.name and _fits(each / METADATA)]


def beside(client: Client, place: Location) -> list[Location]:
    """A place and the other folders beside it. A whole bucket has none beside it."""
    return sorted({place, *folders(client, place.parent)}) if place.key else [place]


def heads(
    client: Client, places: list[Location]
) -> dict[Location, Head | DamagedCheckpointError | MissingItemError | None]:
    """For each of the places that has a `.metadata`: its head, or why that is not known."""
    found: dict[Location, Head | DamagedCheckpointError | MissingItemError | None] = {}
    items = [Item((place / METADATA).key, (0, HEAD_BYTES)) for place in places]
    bodies = client.get(places[0].bucket, items, missing="mark") if places else []
    for place, body in zip(places, bodies, strict=True):
        file = place / METADATA
        if isinstance(body, Missing) and body.status == 404:
            continue
        # An empty object has no range, which is answered with 416.
        if isinstance(body, Missing) and body.status != 416:
            found[place] = MissingItemError(f"{file} cannot be read: {body.code}", *file, body.code)
            continue
        try:
            found[place] = metadata_file.head(file, body if isinstance(body, bytes) else b"")
        except DamagedCheckpointError as error:
            found[place] = error
    return found


def survey(client: Client, places: list[Location]) -> Survey:
    checkpoints, unreadable, without_head = [], {}, []
    for place, head in heads(client, places).items():
        if isinstance(head, Head):
            checkpoints.append(Checkpoint(place, head))
        elif head is None:
            without_head.append(place)
        else:
            unreadable[place] = head
    dates = client.threads.map(lambda place: stored(client, place / METADATA), without_head)
    for place, found in zip(without_head, dates, strict=True):
        if found:
            checkpoints.append(Checkpoint(place, None, found))
    return Survey(retention.ordered(checkpoints), unreadable)


def exists_unread(client: Client, place: Location, error: Exception | None) -> bool:
    """Whether a place has a `.metadata` although reading it has failed, or has found none."""
    file = place / METADATA
    if error is not None:
        return isinstance(error, DamagedCheckpointError) or file.key in client.keys(*file)
    try:
        _check_not_withheld(client, place)
    except MissingItemError:
        return True
    return False


def describe(client: Client, checkpoint: Checkpoint) -> tuple[Files, Stamp]:
    """The files that a checkpoint names, and who has saved it. Raises one of `UNREADABLE`, also if
    it was replaced.
    """
    file, head = checkpoint.place / METADATA, checkpoint.head
    span = (0, HEAD_BYTES + head.list_bytes + STAMP_BYTES) if head else None
    [content] = client.get(file.bucket, [Item(file.key, span)])
    if metadata_file.head(file, content) != head:
        raise MissingItemError(f"{file} was replaced while it was read", *file)
    return metadata_file.files(file, content), metadata_file.stamp(file, content)


def stamps(client: Client, of: Mapping[Location, Head]) -> dict[Checkpoint, Stamp]:
    """Of those checkpoints that store one."""
    items = [
        Item((place / METADATA).key, (HEAD_BYTES + head.list_bytes, STAMP_BYTES))
        for place, head in of.items()
    ]
    bodies = client.get(next(iter(of)).bucket, items, missing="mark") if of else []
    return {
        Checkpoint(place, of[place]): stamp
        for place, body in zip(of, bodies, strict=True)
        if isinstance(body, bytes) and (stamp := metadata_file.parse_stamp(body))
    }


def lacking(
    client: Client, place: Location, named: Files, listed: Mapping[Location, Stored]
) -> str | None:
    """Why a checkpoint is not whole, if it is not. `listed` saves a request for each file."""

    def size(file: Location) -> int | None:
        found = listed.get(file) or stored(client, file)
        return found.size if found else None

    return retention.lacking(place, named, size)


def stored(client: Client, file: Location) -> Stored | None:
    try:
        found = client.call("head_object", **file.request)
    except ClientError as error:
        if status(error) == 404:
            return None
        raise
    return Stored(found["ContentLength"], found["LastModified"], found["ETag"])


def objects(client: Client, places: Collection[Location]) -> dict[Location, Stored]:
    """Lists some places of one folder, with all files of their attempts.

    The listing jumps over any other folder that fills a page, so some other objects are left out.
    """
    prefixes = {place.prefix for place in places}
    bucket, depth = next((place.bucket, place.prefix.count("/")) for place in places)
    request = {"Bucket": bucket, "Prefix": os.path.commonprefix(list(prefixes))}
    found, position = {}, dict[str, str]()
    while True:
        page = client.call("list_objects_v2", **request, **position)
        key = ""
        for each in page.get("Contents", ()):
            key = each["Key"]
            found[Location(bucket, key)] = Stored(each["Size"], each["LastModified"], each["ETag"])
        if not page.get("IsTruncated"):
            return found
        position = {"ContinuationToken": page["NextContinuationToken"]}
        path = [f"{name}/" for name in key.split("/")[:-1]]
        if len(path) >= depth and "".join(path[:depth]) not in prefixes:
            other = "".join(path[:depth])
        elif len(path) > depth and not ATTEMPT.fullmatch(path[depth][:-1]):
            other = "".join(path[: depth + 1])
        else:
            continue
        position = {"StartAfter": max(key, other + LAST_CHARACTER)}


def _newest_whole(
    client: Client, checkpoints: list[Checkpoint]
) -> tuple[Checkpoint | None, list[str]]:
    """The first whole checkpoint, and what is wrong with those before it."""
    faults: list[str] = []
    for each in checkpoints:
        try:
            named, _ = describe(client, each)
            fault = lacking(client, each.place, named, objects(client, [each.place]))
        except UNREADABLE as error:
            if isinstance(error, MissingItemError) and error.code == "AccessDenied":
                # It may be whole.
                raise
            fault = str(error)
        if fault is None:
            return each, faults
        faults.append(f"{each.place} is passed over: {fault}")
    return None, faults


def _check_no_series_ahead(
    client: Client, newest: Checkpoint, older: list[Checkpoint]
) -> list[str]:
    """Each other series counts with its last whole save. Returns what is wrong with later ones."""
    own = lineage.series_name(newest.place)
    by_series = defaultdict(list)
    for each in older:
        by_series[lineage.series_name(each.place)].append(each)
    faults: list[str] = []
    for name, saves in by_series.items():
        if name == own or not any(lineage.is_ahead(each.place, newest.place) for each in saves):
            continue
        last, passed_over = _newest_whole(client, saves)
        if last and lineage.is_ahead(last.place, newest.place):
            raise ValueError(
                f"{newest.place} was saved last, but {last.place} has a higher step. Choose with "
                f"`latest(…, series={name!r})` or `series={own!r}`"
            )
        faults += passed_over
    return faults


def _check_not_withheld(client: Client, place: Location) -> None:
    """A batch calls an object missing if the caller may not read it. A listing shows the object."""
    file = place / METADATA
    if file.key not in client.keys(file.bucket, file.key):
        return
    try:
        # A save may have published it just now.
        stored(client, file)
    except ClientError as error:
        if status(error) != 403:
            raise
        message = f"{file} cannot be read: AccessDenied. Allow s3:GetObject for {place}"
        raise MissingItemError(message, *file, "AccessDenied") from error


def _nested(client: Client, folder: Location) -> Iterator[tuple[Location, datetime]]:
    """The checkpoints at any depth of a folder, the folder itself included, with their dates."""
    request = {"Bucket": folder.bucket, "Prefix": folder.prefix}
    while True:
        page = client.call("list_objects_v2", **request)
        for each in page.get("Contents", ()):
            file = Location(folder.bucket, each["Key"])
            if file.name == METADATA:
                yield file.parent, each["LastModified"]
        if not page.get("IsTruncated"):
            return
        request["ContinuationToken"] = page["NextContinuationToken"]


def _newer_nested(
    client: Client, newest: Checkpoint, others: list[Location]
) -> Iterator[tuple[Location, datetime]]:
    """Such as `step-300/model` beside `step-0`. But if `newest` has a `model` too, then that is a
    part of each save, and the save of `step-300` has not ended. And once the run has left step 0,
    `stage-2/step-300` belongs to another run, or to a part with a folder of its own.
    """
    has_begun = any(lineage.progress(newest.place).step)
    for other in others:
        if not lineage.progress(other).step:
            continue
        for place, uploaded in _nested(client, other):
            if has_begun and retention.pattern(place) == retention.pattern(newest.place):
                break
            part = place.key[len(other.prefix) :]
            if not part or stored(client, newest.place / part / METADATA):
                continue
            own = stored(client, newest.place / METADATA)
            if own and uploaded >= own.uploaded:
                yield place, uploaded


def _fits(file: Location) -> bool:
    return len(file.key.encode()) <= KEY_BYTES
