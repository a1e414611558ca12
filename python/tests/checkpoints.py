"""Checkpoints in the fake store, made without PyTorch."""

from __future__ import annotations

import pickle
import uuid
from pathlib import Path
from types import SimpleNamespace

from fake import Store

from strongroom import Client
from strongroom.checkpoint import ABANDONED, commit, lineage, locate, metadata_file

RUN = "s3://bucket/run"
GOLDEN = Path(__file__).parent / "golden" / "checkpoint"
"""Saved by two ranks with the package of commit d67501b3."""


def begin(s3: Client, name: str) -> commit.Save:
    return commit.begin(s3, locate(f"{RUN}/{name}"), lineage.this_process(), overwrite=True)


def load(store: Store, name: str, run: str = RUN) -> None:
    """Tells the process what `Reader` tells it."""
    file = locate(f"{run}/{name}/.metadata")
    content = store.objects[f"{file.bucket}/{file.key}"]
    lineage.this_process().loaded(file.parent, metadata_file.origin(file, content))


def restart(process: lineage.Process | None = None) -> None:
    """Goes on as another process, by default a new one."""
    lineage._process = process or lineage.Process()


def write(store: Store, save: commit.Save, ranks: int = 2) -> dict[str, int]:
    """Does the work of the ranks."""
    files = {f"{uuid.uuid4()}/__{rank}_0.distcp": 4 for rank in range(ranks)}
    for name in files:
        store.put(*save.place / name, b"data")
    return files


def finish(s3: Client, save: commit.Save, files: dict[str, int], keep: int | None = None) -> None:
    prepared = commit.prepare(s3, save, files, pickle.dumps("metadata"))
    commit.publish(s3, save, prepared.content)
    commit.conclude(s3, prepared, keep, ABANDONED)


def save(store: Store, s3: Client, name: str, keep: int | None = None) -> list[str]:
    """Returns the paths of its data in `store.objects`."""
    begun = begin(s3, name)
    files = write(store, begun)
    finish(s3, begun, files, keep)
    return [f"bucket/run/{name}/{file}" for file in files]


def golden() -> dict[str, bytes]:
    files = (file for file in GOLDEN.rglob("*") if file.is_file())
    return {file.relative_to(GOLDEN).as_posix(): file.read_bytes() for file in files}


def put_golden(store: Store, name: str) -> None:
    for file, content in golden().items():
        store.put("bucket", f"run/{name}/{file}", content)


def put_foreign(store: Store, name: str, *files: str) -> None:
    """The `.metadata` of another writer, which names four bytes of each file."""
    stored = {file: SimpleNamespace(relative_path=file, offset=0, length=4) for file in files}
    store.put("bucket", f"run/{name}/.metadata", pickle.dumps(SimpleNamespace(storage_data=stored)))


def copy(store: Store, source: str, target: str) -> None:
    """Copies the contents alone, in the order of their keys, a second apart."""
    for path in sorted(store.objects):
        if path.startswith(f"bucket/{source}/"):
            store.now += 1
            store.put("bucket", target + path.removeprefix(f"bucket/{source}"), store.objects[path])


def folders(store: Store) -> set[str]:
    """The folders of the run that have any object."""
    return {path.split("/")[2] for path in store.objects if path.startswith("bucket/run/")}


def below(store: Store, name: str) -> dict[str, bytes]:
    prefix = f"bucket/run/{name}/"
    return {path: body for path, body in store.objects.items() if path.startswith(prefix)}
