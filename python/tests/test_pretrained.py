"""A saved model is whole or absent, and passes only through memory."""

from __future__ import annotations

import itertools
import json
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from fake import Store

from strongroom import Client, DamagedCheckpointError
from strongroom.checkpoint.location import locate
from strongroom.huggingface import from_pretrained, save_pretrained, scratch
from strongroom.huggingface.folder import MANIFEST, StoredFolder

ADDRESS = "s3://runs/a"


class Model(dict[str, str]):
    def save_pretrained(self, folder: str) -> None:
        for name, text in self.items():
            Path(folder, name).write_text(text)

    @classmethod
    def from_pretrained(cls, folder: str) -> Model:
        return cls({file.name: file.read_text() for file in Path(folder).iterdir()})


OLD = Model({"config.json": "old", "model.safetensors": "old"})
NEW = Model({"config.json": "new", "model-1-of-1.safetensors": "new"})


def loaded() -> Model:
    with suppress(FileNotFoundError):
        return Model(from_pretrained(Model, ADDRESS))
    return Model()


@pytest.mark.parametrize("before", [Model(), OLD])
def test_a_save_that_ends_anywhere_leaves_a_whole_model(store: Store, before: Model) -> None:
    """Method: the objects before each request of a save are what a kill would leave."""
    store.page = 1000
    if before:
        save_pretrained(before, ADDRESS)
    moments: list[dict[str, bytes]] = []
    store.intercept = lambda *_: moments.append(dict(store.objects))
    save_pretrained(NEW, ADDRESS)
    store.intercept = lambda *_: None
    assert loaded() == NEW
    for objects, _ in itertools.groupby(moments):
        store.objects = dict(objects)
        assert loaded() in (before, NEW)
        plain = {Path(key).name: it.decode() for key, it in objects.items() if "/." not in key}
        assert "config.json" not in plain or plain in (before, NEW), "for other programs"
        save_pretrained(OLD, ADDRESS)
        assert loaded() == OLD
        files = json.loads(store.objects[f"runs/a/{MANIFEST}"])["files"]
        used = (*OLD, MANIFEST, ".srinputs", *(files[name][0] for name in OLD))
        assert set(store.objects) == {f"runs/a/{name}" for name in used}


def test_other_files_stay_and_damage_is_noticed(store: Store) -> None:
    store.put("runs", "a/tokenizer.json", b"imported")
    save_pretrained(OLD, ADDRESS)
    assert loaded() == OLD | {"tokenizer.json": "imported"}
    files = json.loads(store.objects[f"runs/a/{MANIFEST}"])["files"]
    assert files == {name: [name, 1063113957] for name in OLD}, "the stored format"
    store.put("runs", "a/model.safetensors", b"odd")
    with pytest.raises(DamagedCheckpointError, match="has changed"):
        loaded()
    del store.objects["runs/a/model.safetensors"]
    with pytest.raises(DamagedCheckpointError, match="is missing"):
        loaded()


def test_a_save_that_is_refused_or_overtaken_fails(store: Store) -> None:
    store.intercept = lambda _, target: (403, "AccessDenied") if "model" in target else None
    with pytest.raises(ClientError):
        save_pretrained(OLD, ADDRESS)

    def overtake(_: str, target: str) -> None:
        if "model" in target:
            store.put("runs", f"a/{MANIFEST}", b"other")

    store.intercept = overtake
    with pytest.raises(FileExistsError, match="somebody else"):
        save_pretrained(OLD, ADDRESS)


def test_a_disk_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scratch, "MOUNTS", tmp_path / "mounts")
    scratch.MOUNTS.write_text("/dev/sda / ext4 rw 0 0\n")
    with pytest.raises(OSError, match="would reach a local disk"), scratch.scratch_folder():
        pass


def test_a_killed_process_leaves_no_folder() -> None:
    program = "import os, strongroom.huggingface.scratch as s\n"
    program += "with s.scratch_folder() as it: print(it, flush=True); os._exit(0)"
    folder = Path(subprocess.check_output([sys.executable, "-c", program], text=True).strip())
    assert not folder.exists(), "the janitor has the output open until it ends"
    folder.mkdir()
    with scratch.scratch_folder() as used, scratch.scratch_folder():
        assert used.exists() and not folder.exists()


def test_weights_of_another_format_stay_unless_they_would_be_loaded(store: Store) -> None:
    imported = Model({"pytorch_model.bin": "imported", "model.bin": "unrelated"})
    for name, text in imported.items():
        store.put("runs", f"a/{name}", text.encode())
    save_pretrained(OLD, ADDRESS)
    assert loaded() == OLD and {f"runs/a/{name}" for name in imported} < set(store.objects)
    save_pretrained(Model({"pytorch_model.bin": "new"}), ADDRESS)
    assert set(loaded()) == {"config.json", *imported}


@pytest.mark.parametrize("before", [Model(), OLD])
@pytest.mark.parametrize("names", [list(NEW), list(OLD), ["tokenizer.json"]])
def test_an_overtaken_save_spoils_nothing(store: Store, before: Model, names: list[str]) -> None:
    """Method: a whole save runs while the first plain upload of another save waits."""
    other = Model(dict.fromkeys(names, "other"))
    if before:
        save_pretrained(before, ADDRESS)

    def overtake(method: str, target: str) -> None:
        if method == "PUT" and "/a/model" in target:
            store.intercept = lambda *_: None
            save_pretrained(other, ADDRESS)

    store.intercept = overtake
    with pytest.raises(FileExistsError, match="somebody else"):
        save_pretrained(NEW, ADDRESS)
    assert loaded() == (NEW | other if before and "tokenizer.json" in other else other)


def test_a_refused_deletion_loses_no_model(store: Store, caplog: pytest.LogCaptureFixture) -> None:
    save_pretrained(OLD, ADDRESS)
    store.intercept = lambda _, target: (403, "AccessDenied") if "?delete" in target else None
    with pytest.raises(ClientError):
        StoredFolder(Client(), locate(ADDRESS)).remove()
    assert loaded() == OLD
    save_pretrained(NEW, ADDRESS)
    assert loaded() == NEW and "AccessDenied" in caplog.text
    assert not store.objects["runs/a/model.safetensors"], "other programs would load it"
    store.intercept = lambda *_: None
    save_pretrained(NEW, ADDRESS)
    assert set(store.objects) == {f"runs/a/{name}" for name in (*NEW, MANIFEST, ".srinputs")}


def test_an_address_never_becomes_a_local_folder(tmp_path: Path) -> None:
    program = f"import os, strongroom.huggingface; os.makedirs('{ADDRESS}')"
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, capture_output=True)
    assert b"unencrypted local folder" in done.stderr and not list(tmp_path.iterdir())
