"""A stored folder with plain names that changes as a whole or not at all.

Its manifest says for each saved name which object has its bytes, or that the name does not count.
Other objects count as they are, so an imported folder needs no manifest.

    new files       manifest hides them          --> upload --> manifest names them
    replaced files  upload copies, manifest names those --> upload --> manifest names them

An unfinished save may still be running, and may write or delete its plain names at any time. So
those names stay hidden, or keep pointing at copies, in all later manifests.

Other programs ignore the manifest. For them, the files in `OPENED_FIRST` are removed first and
written last, so that they cannot open a half-written model. This module needs no PyTorch.

The record of inputs lies beside the files. It is not in the manifest, and is never downloaded.
"""

from __future__ import annotations

import json
import logging
import re
import uuid
from collections.abc import Collection, Iterable, Iterator
from contextlib import ExitStack
from functools import reduce
from pathlib import Path, PurePosixPath
from typing import Any, TypeAlias

from botocore.exceptions import ClientError

from strongroom.batch import Item
from strongroom.checkpoint import REQUEST_BYTES, REQUESTS
from strongroom.checkpoint.cleanup import delete
from strongroom.checkpoint.location import METADATA, MODEL_MANIFEST, Location, locate
from strongroom.client import Client
from strongroom.crc import crc32
from strongroom.errors import DamagedCheckpointError, ErasedError, MissingItemError
from strongroom.huggingface import adapters, replacement, selection
from strongroom.huggingface.ranks import Ranks
from strongroom.inputs import process
from strongroom.inputs import stored as records
from strongroom.inputs.record import NAME, UNVERSIONED, Record, is_record
from strongroom.outage import status
from strongroom.upload import upload_file

Files: TypeAlias = dict[str, Any]
"""By name: `[object, CRC-32]`, or `None` for a name that does not count."""

MANIFEST = MODEL_MANIFEST
OWN = ".strongroom/"
OF_A_RANK = re.compile(r"rng_state_\d+\.pth")
CHECKPOINT = re.compile(r"checkpoint-(\d+)/")
OPENED_FIRST = {"config.json", "adapter_config.json", "model_index.json", "trainer_state.json"}

_log = logging.getLogger(__name__)


class DamagedFileError(DamagedCheckpointError):
    fault: str
    """The file and its damage, without the advice."""


class StoredFolder:
    """As it was when this object was made. The checkpoints inside it are no part of it."""

    def __init__(self, client: Client, place: Location) -> None:
        client.expect_store()
        self._client, self.place = client, place
        self._listed = {
            name: each
            for each in client.listing(place.bucket, place.prefix)
            if not CHECKPOINT.match(name := each["Key"][len(place.prefix) :])
            and {"", ".", ".."}.isdisjoint(name.split("/"))
        }
        self._manifest: Files = {}
        self._tag = self._listed.get(MANIFEST, {}).get("ETag")
        if self._tag:
            [content] = self._read([self._item(MANIFEST)])
            self._manifest = json.loads(content)["files"]
        names = (name for name in self._listed if not (OWN in name or is_record(name)))
        plain: Files = {name: [name, None] for name in names}
        self.files = {name: it for name, it in (plain | self._manifest).items() if it}
        self.lacking = [name for name, it in self.files.items() if it[0] not in self._listed]
        self.contested = {name for name, it in self._manifest.items() if not it or it[0] != name}
        self.has_manifest = bool(self._tag)

    def download(self, local: Path, names: Iterable[str]) -> None:
        for name in names:
            stored, wanted = self.files[name]
            if name in self.lacking or not (local / name).resolve().is_relative_to(local):
                raise self._damaged(name, "is missing")
            size, crc = self._listed[stored]["Size"], 0
            spans = ((at, min(REQUEST_BYTES, size - at)) for at in range(0, size, REQUEST_BYTES))
            items = [self._item(stored, span) for span in spans]
            (local / name).parent.mkdir(parents=True, exist_ok=True)
            with (local / name).open("wb") as file:
                for piece in self._read(items, read_ahead=REQUESTS):
                    crc = crc32(piece, crc)
                    file.write(piece)
            if wanted not in (None, crc):
                raise self._damaged(name, "has changed since it was saved")

    def identity(self, names: Iterable[str]) -> str:
        """Equal for two readers only if `download` gives them the same files."""
        files = {name: self.files[name] for name in names}
        tags = {stored: self._listed.get(stored, {}).get("ETag") for stored, _ in files.values()}
        return json.dumps([self.place, files, tags], sort_keys=True)

    def remove(self) -> None:
        # The manifest marks the remains as ours. It hides nothing until a deletion has succeeded.
        self._publish({})
        self._delete(OPENED_FIRST.intersection([*self._listed, *self.files]))
        self._publish(dict.fromkeys([*self._manifest, *self.files]))
        self._delete(self._listed.keys() - {MANIFEST})
        self._delete([MANIFEST])

    def outdated_by(self, names: Collection[str]) -> set[str]:
        """These names, and the stored files that would be loaded with them or in their place."""
        # A checkpoint that fewer ranks save again keeps no lost or damaged file of another rank.
        is_checkpoint = "trainer_state.json" in names and CHECKPOINT.match(f"{self.place.name}/")
        lost = [*self.lacking, *filter(OF_A_RANK.fullmatch, self.files)] if is_checkpoint else []
        return {*names, *lost, *replacement.outdated(self.files | self._manifest, names)}

    def note_loaded(self, subfolder: str = "") -> None:
        """The run loads this folder. A subfolder may have a record of its own."""
        for name in (str(PurePosixPath(subfolder, NAME)), NAME):
            if name in self._listed:
                records.note_loaded(self._client, (self.place / name).parent)
                return
        if not records.VERSION.fullmatch(self.place.bucket):
            process.note(UNVERSIONED)

    def kept_inputs(self, names: Collection[str]) -> Record:
        """What the record still has to say once these names are saved. Only a save that replaces
        all weights begins a new record.
        """
        has_weights = any(map(_is_weights, self.files.keys() - self.outdated_by(names)))
        if not has_weights and any(map(_is_weights, names)):
            return Record()
        return records.read(self._client, self.place) or (UNVERSIONED if has_weights else Record())

    def begin(self, names: Collection[str], copies: Files) -> None:
        hidden = self.outdated_by(names) - copies.keys()
        self._publish(dict.fromkeys(hidden) | copies)
        outdated = hidden & set(self._listed)
        first = OPENED_FIRST.intersection([*names, *outdated], self._listed)
        try:
            self._delete(first)
            self._delete(outdated)
        except ClientError as error:
            # Other programs would load the old weights in place of the new.
            for name in (*first, *outdated - first):
                self._client.call("put_object", **(self.place / name).request, Body=b"")
            _log.warning("replaced files stay, empty, until a later save: %s", error)
        else:
            for name in hidden - self.contested:
                del self._manifest[name]

    def finish(self, files: Files) -> None:
        own = {*self._listed, *(it[0] for it in self._manifest.values() if it)}
        self._publish({name: it for name, it in files.items() if name not in self.contested})
        own -= {MANIFEST, *(it[0] for it in self._manifest.values() if it)}
        try:
            self._delete(name for name in own if name.startswith(OWN))
        except ClientError as error:
            _log.warning("spare copies use space until a later save: %s", error)

    def _publish(self, changes: Files) -> None:
        self._manifest |= changes
        file = self.place / MANIFEST
        content = json.dumps({"id": uuid.uuid4().hex, "files": self._manifest}).encode()
        condition = {"IfMatch": self._tag} if self._tag else {"IfNoneMatch": "*"}
        try:
            self._client.call(
                "put_object", **file.request, Body=content, ChecksumAlgorithm="SHA256", **condition
            )
        except ClientError as error:
            # If an answer was lost, the request was repeated and found its own effect.
            if status(error) not in (404, 409, 412):
                raise
        self._tag = self._client.call("head_object", **file.request)["ETag"]
        if list(self._read([Item(file.key)])) != [content]:
            raise FileExistsError(f"{self.place}: somebody else is saving there at the same time")

    def _read(self, items: list[Item], read_ahead: int = 0) -> Iterator[bytes]:
        """The items are known to exist. A program takes `FileNotFoundError` for "no model yet"."""
        try:
            yield from self._client.stream(self.place.bucket, items, read_ahead=read_ahead)
        except ErasedError:
            raise
        except MissingItemError as error:
            raise OSError(
                f"{Location(error.bucket, error.key)} cannot be read ({error.code}): this access "
                "key may not read it, or another job has just replaced it"
            ) from error

    def _item(self, name: str, span: tuple[int, int] | None = None) -> Item:
        etag = self._listed[name]["ETag"].strip('"')
        return Item(self.place.prefix + name, range=span, etag=etag)

    def _delete(self, names: Iterable[str]) -> None:
        delete(self._client, [self.place / name for name in names])

    def _damaged(self, name: str, fault: str) -> DamagedFileError:
        fault = f"{self.place / name} {fault}"
        error = DamagedFileError(
            f"{fault}. Restore the file, or load another model or checkpoint. Only if you have "
            f"changed the folder on purpose, delete {self.place / MANIFEST}"
        )
        error.fault = fault
        return error


def save(client: Client, local: Path, place: Location, ranks: Ranks) -> None:
    """Stores the files of each rank's folder. Other stored files stay, unless they are outdated."""
    found = ranks.each(
        lambda: [str(it.relative_to(local)) for it in local.rglob("*") if it.is_file()]
    )
    owners = {name: rank for rank, names in reversed(list(enumerate(found))) for name in names}
    if not owners:
        raise FileNotFoundError(f"{place} is not saved: no file was written")
    folder: StoredFolder

    def replaces() -> bool:
        nonlocal folder
        folder = StoredFolder(client, place)
        if adapters.CONFIG in owners and not replacement.has_whole_model(owners):
            check_base(folder, adapters.base_name(local))
        return not folder.outdated_by(owners).isdisjoint({*folder.files, *folder.contested})

    def upload(names: Iterable[str], prefix: str = "") -> Files:
        own = {name: prefix + name for name in names if owners[name] == ranks.rank}
        parts = ranks.each(
            lambda: {
                name: [to, upload_file(client, local / name, *place / to)]
                for name, to in own.items()
            }
        )
        return {name: it for part in parts for name, it in part.items()}

    copies = upload(owners, f"{OWN}{uuid.uuid4().hex}/") if ranks.first(replaces) else {}
    inputs = reduce(Record.__or__, ranks.each(process.current))
    recording = ExitStack()

    def begin() -> None:
        record = inputs | process.of_all_ranks() | folder.kept_inputs(owners)
        recording.enter_context(records.replacing(client, place, record))
        folder.begin(owners, copies)

    def finish() -> None:
        folder.finish(files)
        recording.close()

    ranks.first(begin)
    files = upload(owners.keys() - OPENED_FIRST) | upload(sorted(owners.keys() & OPENED_FIRST))
    ranks.first(finish)


def check_base(folder: StoredFolder, base: str | None) -> None:
    """Transformers takes a whole model beside an adapter for its base. That model may be the only
    copy of its weights, so an adapter does not replace it.
    """
    if not base or not replacement.has_whole_model(folder.files):
        return
    if not (adapters.ADDRESS.match(base) and locate(base) == folder.place):
        raise FileExistsError(
            f"{folder.place} has a whole model, which would be loaded in place of the adapter's "
            f"base model {base}. Save the adapter to another folder"
        )


def _is_weights(name: str) -> bool:
    is_model = selection.WEIGHTS.fullmatch(name) and not selection.TRAINING.fullmatch(name)
    return bool(is_model) or name == METADATA
