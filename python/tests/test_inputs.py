# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""A process notes the versions that it reads, and the models that it saves name them."""

import json
import pickle
import subprocess
import sys

import pytest
from botocore.exceptions import ClientError
from checkpoints import folders, save
from indexing import index
from inputs import A, B, C, forget_inputs, noted, put_versions, record, saved
from test_pretrained import ADDRESS, NEW, OLD, Model
from test_samples import shard
from test_saved_identity import change_version

from strongroom import Client, Item, Lines, Mixture, Objects, Shards, note_input
from strongroom.client import default_client
from strongroom.huggingface import from_pretrained, save_pretrained
from strongroom.inputs.record import Record, decode, encode


@pytest.fixture
def store(store):
    put_versions(store)
    return store


def read(bucket):
    return Objects(bucket, keys=["data/0.jsonl"])[0]


def test_sources_note_their_versions(store):
    Mixture([(Lines("a--v1", "data").split(1)[0], 1), (Objects("b--v1"), 1)])
    read("c--v1")
    assert noted() == record(A, B, C)


def test_other_data_is_noted_also_on_the_client_of_checkpoints(store):
    client = default_client()
    client.expect_store()
    source = pickle.dumps(Lines("plain", "data"))
    assert noted() == record(unversioned=True)
    forget_inputs()
    pickle.loads(source)[0]
    assert noted() == record(unversioned=True)


def test_a_client_asks_once_for_each_version(store, s3):
    heads = []
    store.intercept = lambda method, target: heads.append(target) if method == "HEAD" else None
    for _ in range(3):
        s3.get("a--v1", ["data/0.jsonl", Item("data/0.jsonl", bucket="b--v1")])
    assert (noted(), len(heads)) == (record(A, B), 2)
    s3.get("plain", ["data/0.jsonl"])
    assert noted() == record(A, B, unversioned=True)


def test_a_job_that_may_only_read_objects_learns_the_identity(store):
    store.withheld.add("a--v1")
    read("a--v1")
    assert noted() == record(A)


def test_the_cluster_tells_the_identity(bucket):
    Client().s3.put_object(Bucket=bucket, Key="data/0.jsonl", Body=b"1")
    change_version("PUT", bucket)
    forget_inputs()
    read(f"{bucket}--v1")
    found = noted()
    assert found == record(*Objects(f"{bucket}--v1").versions().values()) != record()


@pytest.mark.parametrize("method", ["fork", "spawn", "forkserver"])
def test_what_only_a_worker_reads_is_noted(store, method):
    program = (
        "import multiprocessing, strongroom, strongroom.inputs.process as process\n"
        f"worker = multiprocessing.get_context({method!r}).Process(\n"
        "    target=strongroom.Lines, args=('b--v1', 'data'))\n"
        "worker.start(); worker.join(); print(*process.current().inputs)"
    )
    assert subprocess.check_output([sys.executable, "-c", program], text=True).strip() == B


def test_a_program_names_inputs_itself(store, tmp_path):
    for source in ("a--v1", "s3://b--v1/data", "strongroom://c--v1"):
        note_input(source)
    with pytest.raises(FileNotFoundError, match="is no version"):
        note_input("a-v1")
    with pytest.raises(ClientError, match="a--v2"):
        note_input("a--v2")
    assert noted() == record(A, B, C)
    for source in (tmp_path, "s3://plain", "https://a--v1"):
        forget_inputs()
        note_input(source)
        assert noted() == record(unversioned=True)


@pytest.mark.parametrize(
    "use", ["open('link/file')", "os.listdir('my data')", "strongroom.note_input('link')"]
)
def test_only_the_mounts_that_a_program_reads_are_noted(tmp_path, use):
    """Method: a table of mounts and attributes stand for FUSE. `tests/mount` has the real ones."""
    for name in ("my data", "my"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "file").touch()
    (tmp_path / "link").symlink_to("my data")
    rows = (f"strongroom {tmp_path}/{it} fuse ro 0 0\n" for it in ("my\\040data", "my"))
    (tmp_path / "table").write_text("".join(rows))
    program = (
        "import os, pathlib, strongroom; from strongroom.inputs import mounts, process\n"
        "os.getxattr = lambda folder, _: (b'a' if 'my data' in folder else b'b') * 32\n"
        "mounts.TABLE = pathlib.Path('table'); mounts.watch()\n"
        f"{use}; print(*process.current().inputs)"
    )
    found = subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path, text=True)
    assert found.strip() == A


def test_a_model_names_the_inputs_of_the_model_that_it_began_with(store):
    read("a--v1")
    save_pretrained(OLD, ADDRESS)
    assert store.objects["runs/a/.srinputs"] == b'{"inputs": ["%s"], "unversioned": false}' % (
        A.encode()
    )
    forget_inputs()
    read("b--v1")
    assert from_pretrained(Model, ADDRESS) == OLD, "the record is not downloaded"
    save_pretrained(NEW, "s3://runs/b")
    assert saved(store, "runs/b") == record(A, B)


@pytest.mark.parametrize(
    ("bucket", "content", "expected"),
    [
        ("c--v1", json.dumps(record(A)), record(C)),
        ("plain", json.dumps(record(A, unversioned=True)), record(A, unversioned=True)),
        ("plain", '{"inputs": ["a--v1"], "unversioned": false}', record(unversioned=True)),
        ("plain", "[]", record(unversioned=True)),
        ("plain", None, record(unversioned=True)),
    ],
)
def test_what_a_loaded_model_adds(store, bucket, content, expected):
    store.put(bucket, "model/config.json", b"{}")
    if content:
        store.put(bucket, "model/.srinputs", content.encode())
    from_pretrained(Model, f"s3://{bucket}/model")
    assert noted() == expected


def test_a_record_lasts_as_long_as_its_weights(store):
    """At each request of a save, the record covers the model that a load would find."""
    read("a--v1")
    save_pretrained(OLD, ADDRESS)
    forget_inputs()
    read("b--v1")
    save_pretrained(Model({"tokenizer.json": ""}), ADDRESS)
    assert saved(store, "runs/a") == record(A, B)
    forget_inputs()
    read("c--v1")
    moments = []
    store.intercept = lambda *_: moments.append(dict(store.objects))
    save_pretrained(NEW, ADDRESS)
    store.intercept = lambda *_: None
    assert saved(store, "runs/a") == record(C)
    for store.objects in moments:
        is_old = from_pretrained(Model, ADDRESS)["config.json"] == "old"
        assert (A if is_old else C) in saved(store, "runs/a")["inputs"]


def test_a_record_goes_with_its_checkpoint(store, s3):
    for step in (1, 2, 3):
        save(store, s3, f"step-{step}")
        store.put("bucket", f"run/step-{step}/.srinputs", b"{}")
    store.put("bucket", "run/step-2/.strongroom/manifest.json", b"a model")
    save(store, s3, "step-4", keep=2)
    assert folders(store) == {"step-2", "step-3", "step-4"}
    assert {f"bucket/run/step-{step}/.srinputs" for step in (2, 3)} < set(store.objects)


@pytest.mark.parametrize("is_indexed", [False, True])
def test_a_record_among_data_is_no_sample(store, caplog, is_indexed):
    store.put("plain", "tars/0.tar", shard({"a.txt": b"1"}))
    if is_indexed:
        index("s3://plain/data", "lines")
        index("s3://plain/tars", "shards")
    for folder in ("data", "data/part", "tars"):
        store.put("plain", f"{folder}/.srinputs", encode(Record()))
    for named in ("data", "data/**"):
        assert Lines("plain", named)[:] == Lines("plain", ["data/0.jsonl"])[:]
        for data_only in (True, False):
            found = Objects("plain", named, data_only=data_only, index=False)[:]
            assert [it.key for it in found] == ["data/0.jsonl"]
    assert len(Shards("plain", "tars")[:]) == 1
    assert not caplog.text


def test_a_record_fits_into_what_the_cluster_reads():
    with pytest.warns(UserWarning, match="2000 data set versions"):
        content = encode(Record(frozenset(f"{it:032x}" for it in range(2000))))
    assert len(content) <= 64 << 10 and decode(content).unversioned
