"""`from_pretrained` fetches only what its class needs, and a node holds one copy of that."""

from __future__ import annotations

import copy
import pickle
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest
from fake import Store

from strongroom.huggingface import from_pretrained
from strongroom.huggingface.scratch import scratch_folder, shared_folder

ADDRESS = "s3://runs/a"
SMALL = ["config.json", "spiece.model", "additional_chat_templates/a.jinja", "lm/5gram.bin"]
SAFE = ["model-00001-of-00002.safetensors", "model.safetensors-00002-of-00002.safetensors"]
SAFE += ["model.safetensors.index.json"]
PICKLED = ["pytorch_model-00001-of-00001.bin", "pytorch_model.bin.index.json"]
HALF = ["model.fp16-00001-of-00001.safetensors", "model.safetensors.index.fp16.json"]
EXPORTED = ["tf_model.h5", "flax_model.msgpack", "consolidated.safetensors", "a-Q4.gguf"]
NESTED = ["unet/diffusion_pytorch_model.safetensors", "original/consolidated.00.pth"]
NEVER = ["optimizer.pt", "scheduler.pt", "rng_state_3.pth", "training_args.bin", "scaler.pt"]
NEVER += ["checkpoint-1/config.json", "b/checkpoint-2/model.safetensors", "global_step2/a.pt"]
NEVER += ["runs/a/events.out.tfevents.1", "unet/diffusion_pytorch_model.bin"]


class Pipeline:
    @staticmethod
    def from_pretrained(folder: str, **_: Any) -> set[str]:
        return {str(it.relative_to(folder)) for it in Path(folder).rglob("*") if it.is_file()}


@pytest.mark.parametrize(
    ("name", "options", "weights"),
    [
        ("AutoTokenizer", {}, []),
        ("AutoConfig", {}, []),
        ("AutoImageProcessor", {}, []),
        ("AutoTokenizer", {"gguf_file": "a-Q4.gguf"}, ["a-Q4.gguf"]),
        ("AutoModel", {}, [*SAFE, "head.pt"]),
        ("AutoModel", {"use_safetensors": False}, [*PICKLED, "head.pt"]),
        ("AutoModel", {"variant": "fp16"}, [*HALF, "head.pt"]),
        ("AutoModel", {"subfolder": "unet"}, NESTED[:1]),
        (None, {}, [*SAFE, *NESTED, "head.pt"]),
    ],
)
def test_a_class_gets_only_what_it_needs(
    store: Store, name: str | None, options: dict[str, Any], weights: list[str]
) -> None:
    store.page = 1000
    for file in (*SMALL, *SAFE, *PICKLED, *HALF, *EXPORTED, *NESTED, *NEVER, "head.pt"):
        store.put("runs", f"a/{file}", b"{}")
    kind = type(name, (Pipeline,), {"__module__": "transformers.auto"}) if name else Pipeline
    assert from_pretrained(kind, ADDRESS, **options) == {*SMALL, *weights}


def test_a_variant_is_loaded_without_the_shards_of_ranks(store: Store) -> None:
    shard = "shard-00001-model-00001-of-00001.safetensors"
    for file in (shard, *HALF):
        store.put("runs", f"a/{file}", b"{}")
    assert from_pretrained(Pipeline, ADDRESS, variant="fp16") == set(HALF)
    assert shard in from_pretrained(Pipeline, ADDRESS)


@pytest.mark.parametrize(("name", "module"), [("Own", "transformers.a"), ("ActionTokenizer", "a")])
def test_a_class_of_the_program_gets_the_weights_that_it_has_saved(
    store: Store, name: str, module: str
) -> None:
    saved = {"model.safetensors", "codebook.pt", "vision/model.safetensors"}
    for file in saved:
        store.put("runs", f"a/{file}", b"{}")
    base = type("Base", (Pipeline,), {"__module__": module})
    assert from_pretrained(type(name, (base,), {"__module__": "__main__"}), ADDRESS) == saved


class Lazy:
    """As a tokenizer that has a file of SentencePiece."""

    def __init__(self, folder: str, file: Any) -> None:
        self.name_or_path, self.files = folder, {"vocabulary": [file]}

    @classmethod
    def from_pretrained(cls, folder: str, kind: Any) -> Lazy:
        return cls(folder, kind(f"{folder}/spiece.model"))


@pytest.mark.parametrize("kind", [str, Path])
def test_a_download_lasts_as_long_as_a_path_to_it(store: Store, kind: Any) -> None:
    store.put("runs", "a/spiece.model", b"words")
    loaded = from_pretrained(Lazy, ADDRESS, kind=kind)
    if kind is str:
        loaded = copy.deepcopy(loaded)
    file = Path(*pickle.loads(pickle.dumps(loaded)).files["vocabulary"])
    assert loaded.name_or_path == ADDRESS and file.read_text() == "words"
    del loaded
    assert not file.exists()


RANK = """
import sys
from strongroom.huggingface import from_pretrained
class Model:
    def from_pretrained(folder):
        print(folder, flush=True)
        sys.stdin.readline()
        print(open(folder + "/model.safetensors").read())
from_pretrained(Model, "s3://runs/a")
"""


@contextmanager
def rank() -> Iterator[Any]:
    """It names its folder, and reads the weights when it gets a line."""
    command, pipe = [sys.executable, "-c", RANK], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("last_is_killed", [False, True])
def test_ranks_share_a_download_until_the_last_has_gone(store: Store, last_is_killed: bool) -> None:
    """A janitor keeps the output of its rank open, so `communicate` waits for the janitor too."""
    store.put("runs", "a/model.safetensors", b"weights")
    with ExitStack() as stack:
        killed, early, last = ranks = [stack.enter_context(rank()) for _ in range(3)]
        [folder] = {Path(it.stdout.readline().strip()) for it in ranks}
        assert store.items == [1]
        killed.kill()
        killed.communicate()
        assert early.communicate("\n")[0] == "weights\n"
        assert (folder / "model.safetensors").exists()
        if last_is_killed:
            last.kill()
        assert last.communicate("\n")[0] == ("" if last_is_killed else "weights\n")
        assert not folder.parent.exists()


def test_a_model_that_has_changed_is_not_shared(store: Store) -> None:
    class Model:
        @staticmethod
        def from_pretrained(folder: str) -> str:
            return Path(folder, "model.safetensors").read_text()

    store.put("runs", "a/model.safetensors", b"old")
    with rank() as other:
        other.stdout.readline()
        store.put("runs", "a/model.safetensors", b"new")
        assert from_pretrained(Model, ADDRESS) == "new"
        assert other.communicate("\n")[0] == "old\n"


def test_nobody_sees_a_part_of_a_folder_while_others_come_fail_and_go(tmp_path: Path) -> None:
    fills, folders = threading.local(), set()

    def fill(folder: Path) -> None:
        (folder / "a").write_text("half")
        fills.count = getattr(fills, "count", 0) + 1
        if fills.count % 2:
            raise ConnectionError
        (folder / "a").write_text("whole")

    def use(_: int) -> str | None:
        try:
            with shared_folder(str(tmp_path), fill) as folder, scratch_folder():
                folders.add(folder.parent)
                return (folder / "a").read_text()
        except ConnectionError:
            return None

    with ThreadPoolExecutor(4) as threads:
        assert set(threads.map(use, range(100))) == {"whole", None}
    assert not any(it.exists() for it in folders)


def test_a_forked_process_leaves_the_folder_to_its_parent() -> None:
    program = "import os, strongroom.huggingface.scratch as s\n"
    program += "with s.scratch_folder() as it:\n if os.fork(): os.wait(); assert it.exists()"
    subprocess.run([sys.executable, "-c", program], check=True)


def test_a_folder_that_others_can_write_is_not_joined(tmp_path: Path) -> None:
    with shared_folder(str(tmp_path), lambda _: None) as taken:
        taken.parent.chmod(0o777)
        with shared_folder(str(tmp_path), lambda _: None) as own:
            assert own.parent != taken.parent
