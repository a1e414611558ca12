# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Each public call raises or is right while the store refuses, throttles or hangs.

Method: `failures`. `test_failing_filesystem.py` has strongroom://, `test_outages.py` the waiting.
"""

import gzip
import importlib
import inspect
import json
from collections.abc import Iterator
from functools import partial

import numpy
import pytest
import test_mds
import torch
import torch.distributed.checkpoint as dcp
import transformers
from checkpoints import RUN, restart
from counting import numbers
from failures import ABSENT, check, without_waiting
from indexing import index
from inputs import forget_inputs, noted, put_versions
from row_files import to_parquet
from test_hugging_face import Model, as_input, fresh_accelerate  # noqa: F401
from test_pretrained import NEW, OLD
from test_pretrained import Model as Files
from test_samples import shard

from strongroom import (
    MDS,
    Lines,
    Missing,
    MissingItemError,
    Mixture,
    Objects,
    Rows,
    Shards,
    Tokens,
    note_input,
)
from strongroom.checkpoint import Reader, Writer, latest
from strongroom.client import default_client
from strongroom.huggingface import Trainer, from_pretrained, save_pretrained
from strongroom.part import Ranges
from strongroom.reads import run
from strongroom.source import Ordering
from strongroom.torch import DataLoader, MapDataset, StreamingDataset

pytestmark = pytest.mark.filterwarnings("ignore")

TOKENS = numpy.arange(6, dtype="<u2").tobytes()
REMOVED = {".srremoved": json.dumps({"0.jsonl": {"6": [1, 2]}, "0.parquet": {"6": [1]}}).encode()}
SOURCES = {
    "objects": (Objects, {f"{it}.txt": b"%d" % it for it in range(4)}),
    "shards": (Shards, {"0.tar": shard({"a.txt": b"a", "b.txt": b"b"})}),
    "tokens": (partial(Tokens, length=2), {"0.ds": TOKENS, "0.ds.metadata": b"gpt2|2\n6\n"}),
    "lines": (
        Lines,
        {"0.jsonl": b"1\n2\n3\n4\n5\n6\n", "1.jsonl.gz": gzip.compress(b"7\n"), **REMOVED},
    ),
    "rows": (Rows, {"0.parquet": to_parquet({"n": range(6)}), **REMOVED}),
    "mds": (MDS, test_mds.folder([2, 1])),
}
"""By the kind of their index: how each is made, and the files of its folder."""
OF_SOURCES = {
    "address contents fingerprint follows_readers keys sample_bytes": None,
    "as_indexed files pin removed reopened versions within_files": lambda it: (),
    "added_since": lambda it: (it,),
    "file_marks name_of": lambda it: (1,),
    "in_order poor_order": lambda it: (Ordering(),),
    "order": lambda it: (1, 0),
    "order_of_part": lambda it: (Ranges([range(2)]), 1, 0),
    "pinned": lambda it: (it.pin(),),
    "read reads": lambda it: ([1, 0],),
    "split": lambda it: (0.5,),
    "unpinned": lambda it: (bool,),
}
"""The arguments of each method. A property has none."""
OF_THE_CLIENT = {
    "get": lambda s3: s3.get("corpus", ["d/0.txt", "d/1.txt"]),
    "stream": lambda s3: list(s3.stream("corpus", ["d/0.txt", "d/1.txt"], read_ahead=1)),
    "keys": lambda s3: list(s3.keys("corpus")),
    "listing": lambda s3: list(s3.listing("corpus", "d/")),
    "call": lambda s3: s3.call("head_object", Bucket="corpus", Key="d/0.txt")["ETag"],
}
FURTHER_ROWS = {
    "Mixture": "",
    "MapDataset": "",
    "StreamingDataset": "begin count_batch end_epoch load_state_dict set_epoch share state_dict "
    "take_new_files",
    "DataLoader": "load_state_dict set_epoch state_dict take_new_files",
    "Reader": "prepare_global_plan prepare_local_plan read_data set_up_storage_reader",
    "Writer": "finish prepare_local_plan reset set_up_storage_writer write_data",
    "Trainer": "create_model_card get_train_dataloader log save_metrics save_model save_state "
    "train",
    **dict.fromkeys(["latest", "note_input", "from_pretrained", "save_pretrained"], ""),
}
"""Classes and functions with tests of their own below, and the methods that those run."""
WITHOUT_REQUESTS = {
    "Client": "expect_store s3 threads",
    "Mixture": "check_dropping check_indexing check_one_epoch check_sources seed_of_turns "
    "with_sources",
    "StreamingDataset": "epoch erased new_files_at_resume on_erased seed shuffle",
    "DataLoader": "end_of_dataloader remainder use_stateful_dataloader",
    "Trainer": "evaluation_loop saves_to_store",
    **dict.fromkeys(["Reader", "Writer"], "checkpoint_id validate_checkpoint_id"),
}
WITHOUT_A_CLIENT = "Buffers Checkpoint Item Location Missing Object Samples locate models"


def test_every_public_call_has_a_row():
    sources = {getattr(make, "func", make).__name__ for make, _ in SOURCES.values()}
    rows = {**FURTHER_ROWS, "Client": " ".join(OF_THE_CLIENT)}
    rows |= dict.fromkeys([*sources, "Mixture"], " ".join(OF_SOURCES))
    for module in ("", ".torch", ".checkpoint", ".huggingface"):
        package = importlib.import_module(f"strongroom{module}")
        for name in set(package.__all__) - set(WITHOUT_A_CLIENT.split()):
            public = getattr(package, name)
            classes = public.__mro__ if inspect.isclass(public) else ()
            if callable(public) and BaseException not in classes:
                ours = (it for it in classes if it.__module__.startswith("strongroom"))
                methods = {it for each in ours for it in vars(each) if not it.startswith("_")}
                known = f"{rows[name]} {WITHOUT_REQUESTS.get(name, '')}"
                assert not methods - set(known.split()), name


@pytest.fixture(autouse=True, params=["batches", "single requests"])
def s3(request, store, monkeypatch):
    without_waiting(monkeypatch)
    store.page = 1000
    if request.param != "batches":
        store.no_batches = 501, "NotImplemented"
    return default_client()


def put(store, kind):
    for name, body in SOURCES[kind][1].items():
        store.put("corpus", f"d/{name}", body)


def plain(result):
    if inspect.isgenerator(result) and result.__name__ == "reads":
        result = run(result)
    if hasattr(result, "fingerprint"):
        return result.fingerprint, len(result)
    if isinstance(result, numpy.ndarray):
        return result.tolist()
    if isinstance(result, dict):
        return {key: plain(value) for key, value in result.items()}
    if isinstance(result, list | tuple | Iterator) or type(result).__name__ in ("Names", "Ranges"):
        return [plain(each) for each in result]
    return result(0) if callable(result) else result


@pytest.mark.parametrize("name", OF_THE_CLIENT)
def test_the_client(store, s3, name):
    put(store, "objects")
    store.page = 3
    assert check(store, lambda: partial(OF_THE_CLIENT[name], s3)) != ABSENT


def test_a_mark_tells_a_refusal_from_an_absence(store, s3):
    def marked():
        found = s3.get("corpus", ["d/0.txt", "d/none"], missing="mark")
        if Missing(403, "AccessDenied") in found:
            raise PermissionError
        return found

    put(store, "objects")
    assert check(store, lambda: marked) == [b"0", Missing(404, "NoSuchKey")]


@pytest.mark.parametrize("is_indexed", [False, True])
@pytest.mark.parametrize("kind", SOURCES)
def test_a_new_source(store, kind, is_indexed):
    def read(wanted):
        source = make("corpus", wanted)
        return plain([source, source[:]])

    make, files = SOURCES[kind]
    put(store, kind)
    if is_indexed:
        index("s3://corpus/d/", kind)
    first = f"d/{next(iter(files))}"
    # All kinds but `Objects` choose their files with the same code.
    names = [f"d/*.{first.rpartition('.')[2]}", first, [first]]
    for wanted in ["d/", *names] if kind in ("objects", "shards") else ["d/"]:
        assert check(store, lambda it=wanted: partial(read, it)) != ABSENT


@pytest.mark.parametrize("kind", [*SOURCES, "mixture"])
def test_the_methods_of_a_source(store, kind):
    def prepare(name, arguments):
        source = SOURCES[own][0]("corpus", "d/")
        source = Mixture([(source, 1)]) if kind == "mixture" else source
        given = arguments and arguments(source)

        def call():
            try:
                found = getattr(source, name, None)
                return plain(found if given is None else found(*given))
            except (NotImplementedError, TypeError, ValueError) as error:
                if kind != "mixture" or name not in ("added_since", "files", "split"):
                    raise
                return type(error)

        return call

    own = "lines" if kind == "mixture" else kind
    put(store, own)
    index("s3://corpus/d/", own)
    for names, arguments in OF_SOURCES.items():
        for name in names.split():
            assert check(store, partial(prepare, name, arguments)) != ABSENT, name


@pytest.mark.parametrize("kind", SOURCES)
def test_the_command_index(store, kind):
    put(store, kind)
    check(store, lambda: partial(index, "s3://corpus/d/", kind))


def test_a_refused_record_of_removed_rows_changes_no_split(store):
    put(store, "lines")
    store.no_batches = 501, "NotImplemented"
    store.intercept = lambda _, target: (403, "AccessDenied") * target.endswith("/.srremoved")
    with pytest.raises(MissingItemError, match=".srremoved"):
        Lines("corpus", "d/").split(0.5)


def test_data_sets_and_loaders(store, s3):
    def text(sample):
        return sample.body.decode()

    def label(sample):
        return s3.call("head_object", Bucket="corpus", Key=sample.key)["ETag"]

    def loader(transform=text):
        options = {"on_error": "skip", "on_erased": "skip"}
        return DataLoader(StreamingDataset(Objects("corpus", "d/"), 1, transform, **options))

    def resumed():
        second = loader()
        second.load_state_dict(state)
        read = list(second)
        second.take_new_files()
        second.set_epoch(1)
        return read, list(second), second.state_dict()

    for name in "ab":
        store.put("corpus", f"d/{name}", name.encode())
    check(store, lambda: partial(list, loader(label)))
    check(store, lambda: partial(MapDataset(Objects("corpus", "d/"), text).__getitems__, [0, 1]))
    next(iter(first := loader()))
    state = first.state_dict()
    store.put("corpus", "d/c", b"c")
    check(store, lambda: resumed)


def test_note_input(store):
    def call():
        forget_inputs()
        note_input("a--v1")
        return noted()

    put_versions(store)
    assert check(store, lambda: call)["inputs"]


def save(s3, name, step):
    state = {"weights": torch.full((2,), step)}
    dcp.save(state, storage_writer=Writer(f"{RUN}/{name}", keep=1, client=s3))


def load(s3, **choice):
    if (newest := latest(RUN, client=s3, **choice)) is None:
        return None
    state = {"weights": torch.zeros(2, dtype=torch.int64)}
    dcp.load(state, storage_reader=Reader(newest, client=s3))
    return newest, state["weights"].tolist()


def test_checkpoints(store, s3):
    def before_a_save(name):
        restart()
        load(s3)
        return partial(save, s3, name, 3)

    for step in (1, 2):
        restart()
        save(s3, f"step-{step}", step)
    stored = dict(store.objects)
    assert check(store, lambda: partial(load, s3)) == (f"{RUN}/step-2", [2, 2])
    for name in ("step-2", "step-3"):
        store.objects = dict(stored)
        check(store, partial(before_a_save, name), lambda: {"newest": load(s3)})


def test_latest_overlooks_no_series(store, s3):
    def chosen():
        try:
            return latest(RUN, client=s3)
        except ValueError:
            return latest(RUN, series="step", client=s3)

    save(s3, "step-2", 2)
    save(s3, "best-1", 1)
    assert check(store, lambda: chosen) == f"{RUN}/step-2"


def test_models(store):
    def loaded():
        return from_pretrained(Files, "s3://runs/a")

    save_pretrained(OLD, "s3://runs/a")
    assert check(store, lambda: loaded) == OLD
    check(store, lambda: partial(save_pretrained, NEW, "s3://runs/a"), lambda: {"model": loaded()})


@pytest.mark.parametrize("s3", ["batches"], indirect=True)
def test_trainer(store, tmp_path, monkeypatch):
    def trainer(steps):
        torch.manual_seed(0)
        options = {"use_cpu": True, "lr_scheduler_type": "constant", "disable_tqdm": True}
        arguments = transformers.TrainingArguments("s3://runs/a", max_steps=steps, **options)
        return Trainer(Model(), arguments, train_dataset=numbers(transform=as_input))

    def resumed():
        second = trainer(2)
        second.train(True)
        return second.model.read, second.model.weight.tolist()

    def saved_files():
        first.save_model()
        first.save_state()
        first.save_metrics("train", {})
        first.create_model_card()

    def kept():
        return {key: True for key in stored if key in store.objects}

    def names():
        return {key: True for key in store.objects if key.count("/") == 2}

    monkeypatch.chdir(tmp_path)
    (first := trainer(1)).train()
    stored = dict(store.objects)
    check(store, lambda: resumed, kept, is_long=True)
    store.objects, first.model.config = stored, transformers.PreTrainedConfig()
    check(store, lambda: saved_files, names, is_long=True)
