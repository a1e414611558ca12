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
from strongroom.huggingface.run_folder import RunFolder
from strongroom.outage import Outage

ADDRESS = "s3://runs/a"


class Model(dict[str, str]):
    def save_pretrained(self, folder: str) -> None:
        for name, text in self.items():
            Path(folder, name).parent.mkdir(exist_ok=True)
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


@pytest.mark.parametrize("path", [ADDRESS, ADDRESS.encode(), "strongroom://runs"])
def test_an_address_never_becomes_a_local_folder(tmp_path: Path, path: str | bytes) -> None:
    program = f"import os, strongroom; os.makedirs({path!r})"
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, capture_output=True)
    assert b"unencrypted local folder" in done.stderr and not list(tmp_path.iterdir())


def adapter(base: str | None) -> Model:
    config = json.dumps({"base_model_name_or_path": base})
    return Model({"adapter_config.json": config, "adapter_model.safetensors": "adapter"})


def shards(ranks: int) -> list[str]:
    return [f"shard-0000{it + 1}-model-00001-of-00001.safetensors" for it in range(ranks)]


HALF = ["model.fp16-00001-of-00001.safetensors", "model.safetensors.index.fp16.json"]


@pytest.mark.parametrize(
    ("outdated", "kept", "saved"),
    [
        (list(adapter(None)), ["other/adapter_config.json"], list(OLD)),
        (list(adapter(None)), [], shards(1)),
        (shards(4), [], shards(2)),
        (shards(2), [], list(OLD)),
        (["model.safetensors", "pytorch_model.bin"], ["head.safetensors", *HALF], shards(2)),
        ([], shards(2), HALF),
        ([], ["model.safetensors"], ["model.bin"]),
        (HALF, ["model.safetensors"], ["model.fp16.safetensors"]),
        (["a/model.safetensors"], ["model.safetensors"], ["a/pytorch_model.bin"]),
        (["added_tokens.json", "chat_template.jinja"], list(OLD), ["tokenizer_config.json"]),
        ([], ["processor_config.json", "chat_template.jinja"], ["tokenizer_config.json"]),
        ([], list(adapter(None)), ["config.json"]),
    ],
)
def test_a_save_leaves_no_file_that_would_be_loaded_with_it(
    store: Store, outdated: list[str], kept: list[str], saved: list[str]
) -> None:
    for name in (*outdated, *kept):
        store.put("runs", f"a/{name}", b"old")
    save_pretrained(Model(dict.fromkeys(saved, "new")), ADDRESS)
    wanted = {f"runs/a/{name}" for name in (*kept, *saved, MANIFEST, ".srinputs")}
    assert set(store.objects) == wanted


def test_an_adapter_is_saved_beside_no_other_model_than_its_base(store: Store) -> None:
    save_pretrained(OLD, ADDRESS)
    before = dict(store.objects)
    for base in ("s3://runs/base", "hub/base"):
        with pytest.raises(FileExistsError, match=f"in place of the adapter's base model {base}"):
            save_pretrained(adapter(base), ADDRESS)
    assert store.objects == before
    for own in (adapter("strongroom://runs/a/"), adapter(None)):
        save_pretrained(own, ADDRESS)
        assert loaded() == OLD | own


@pytest.mark.parametrize("refusal", [(403, "AccessDenied"), (503, "SlowDown"), (500, "Internal")])
def test_no_failed_request_makes_a_model_absent(
    store: Store, monkeypatch: pytest.MonkeyPatch, refusal: tuple[int, str]
) -> None:
    """Method: the store fails from each request of a resume and a load on, in turn."""
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    monkeypatch.setattr(Outage, "wait", give_up)
    store.page = 1000
    save_pretrained(Model(OLD | {"trainer_state.json": "{}"}), f"{ADDRESS}/checkpoint-2")
    for good in itertools.count():
        seen = itertools.count()
        store.intercept = lambda *_: refusal if next(seen) >= good else None  # noqa: B023
        try:
            assert RunFolder(Client(), locate(ADDRESS)).find_newest() == 2
            assert OLD.items() <= from_pretrained(Model, f"{ADDRESS}/checkpoint-2").items()
        except (OSError, ClientError) as error:
            assert not isinstance(error, (FileNotFoundError, DamagedCheckpointError))
        else:
            break
    assert good > 5


def give_up(_: Outage, error: Exception, *__: object) -> None:
    raise error


@pytest.mark.parametrize("name", [MANIFEST, "model.safetensors"])
def test_a_model_that_may_not_be_read_is_not_absent(store: Store, name: str) -> None:
    save_pretrained(OLD, ADDRESS)
    store.withheld.add(f"runs/a/{name}")
    with pytest.raises(OSError, match=f"{name} cannot be read"):
        loaded()
