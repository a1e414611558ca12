# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Ranks of a data-parallel group, and samples that fail to decode."""

import ctypes
import errno
import io
import json
import subprocess
import sys
from contextlib import nullcontext
from itertools import islice
from pathlib import Path

import numpy
import pytest
import torch
from botocore.exceptions import ClientError, NoCredentialsError
from counting import LENGTH, flat, numbers, order
from PIL import Image

from strongroom import ChangedDataError, ErasedError, Lines, MissingItemError, Mixture
from strongroom.torch import DataLoader, StreamingDataset

RANK = """
import json, sys
import torch.distributed as dist
from counting import flat, numbers
from torch.distributed.device_mesh import init_device_mesh
from strongroom.torch import DataLoader

early = numbers(ranks_per_replica=2)
dist.init_process_group("gloo", "file://" + sys.argv[1], rank=int(sys.argv[2]), world_size=4)
mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("dp", "tp"))
datasets = [early, numbers(group=mesh["dp"]), numbers(group=mesh["dp"].get_group())]
found = [flat(DataLoader(each, num_workers=1)) for each in datasets]
try:
    differs = not flat(DataLoader(numbers(group=mesh["dp"], seed=mesh["tp"].get_local_rank())))
except ValueError as error:
    differs = "seed" in str(error)
resumed = numbers(group=mesh["dp"])
if dist.get_rank() == 0:
    resumed.load_state_dict(resumed.state_dict() | {"position": 8})
try:
    is_refused = not flat(DataLoader(resumed))
except ValueError as error:
    is_refused = "same state" in str(error)
dist.barrier()
print(json.dumps([found, differs, is_refused]))
dist.destroy_process_group()
"""


def test_the_ranks_of_a_replica_get_the_same_samples(tmp_path, monkeypatch):
    """Method: four processes as two replicas. Then seeds differ, and then positions."""
    monkeypatch.setenv("GLOO_SOCKET_IFNAME", "lo")
    script = f"import sys; sys.path[:0] = {sys.path!r}\n{RANK}"
    command = [sys.executable, "-c", script, tmp_path / "store"]
    ranks = [subprocess.Popen([*command, str(rank)], stdout=subprocess.PIPE) for rank in range(4)]
    try:
        results = [json.loads(each.communicate(timeout=600)[0].splitlines()[-1]) for each in ranks]
    finally:
        for each in ranks:
            each.kill()
    for rank, (found, _, _) in enumerate(results):
        assert found == 3 * [flat(numbers(rank=rank // 2, world_size=2))]
    assert sum(differs for _, differs, _ in results) == 2
    assert sum(is_refused for _, _, is_refused in results) in (1, 3), "only rank 0 has a state"


def test_ranks_must_be_whole_replicas(monkeypatch):
    monkeypatch.setenv("RANK", "0")
    monkeypatch.setenv("WORLD_SIZE", "3")
    with pytest.raises(ValueError, match="3 ranks are no whole replicas"):
        flat(numbers(ranks_per_replica=2))


def picky(number):
    if number % 4 == 0:
        raise OSError("truncated image")
    return number


def test_skipped_samples_move_no_others():
    batches = list(numbers(transform=picky, on_error="skip"))
    wanted = [order(0)[at : at + 4] for at in range(0, LENGTH, 4)]
    assert batches == [[each for each in batch if each % 4] for batch in wanted]


def test_substitutes_are_the_same_after_a_resume_on_other_ranks(caplog):
    options = {"transform": picky, "on_error": "replace"}
    whole = flat(numbers(**options))
    assert all(each % 4 for each in whole) and "truncated image" in caplog.text
    assert all(a == b or b % 4 == 0 for a, b in zip(whole, order(0), strict=True))
    first = DataLoader(numbers(5, **options), num_workers=1)
    read = flat(islice(first, 1))
    ranks = [numbers(3, rank=rank, world_size=2, read_ahead=3, **options) for rank in range(2)]
    for each in ranks:
        each.load_state_dict(first.state_dict())
    assert read + flat(batch for step in zip(*ranks, strict=True) for batch in step) == whole
    assert flat(numbers(1, transform=picky, on_error="skip")) == whole, "no batch is empty"


@pytest.mark.parametrize("error", [KeyError, ConnectionError])
@pytest.mark.parametrize("on_error", ["raise", "skip", "replace"])
def test_a_transform_that_always_fails_ends_the_run(on_error, error):
    def broken(_):
        raise error

    with pytest.raises(error):
        flat(numbers(transform=broken, on_error=on_error))


def wrapped(cause):
    error = ValueError("cannot decode")
    error.__cause__ = cause
    return error


def of_s3(code):
    return ClientError({"Error": {"Code": code}}, "GetObject")


@pytest.mark.parametrize(
    ("error", "is_skipped"),
    [
        (ValueError(), True),
        (RuntimeError("unsupported image"), True),
        (FileNotFoundError(errno.ENOENT, "no label"), True),
        (MissingItemError("no label", code="NoSuchMember"), True),
        (MissingItemError("perhaps a label", code="NoSuchKey"), False),
        (wrapped(of_s3("NoSuchKey")), True),
        (MissingItemError("a label", code="AccessDenied"), False),
        (ErasedError("a label"), False),
        (of_s3("SlowDown"), False),
        (wrapped(of_s3("AccessDenied")), False),
        (wrapped(TimeoutError()), False),
        (NoCredentialsError(), False),
        (OSError(errno.ENOSPC, "full"), False),
        (OSError(errno.EMFILE, "too many open files"), False),
        (OSError(errno.EIO, "a mount has failed"), False),
        (ModuleNotFoundError("soundfile"), False),
        (pytest.raises(OSError, ctypes.CDLL, "libnope.so").value, False),
        (NameError("typo"), False),
        (torch.OutOfMemoryError(), False),
        (pytest.raises(RuntimeError, torch.empty, 1 << 60, dtype=torch.uint8).value, False),
    ],
)
@pytest.mark.parametrize("on_error", ["skip", "replace"])
def test_only_the_fault_of_a_sample_is_tolerated(on_error, error, is_skipped):
    def fails_once(number):
        if number == 5:
            raise error
        return number

    with nullcontext() if is_skipped else pytest.raises(type(error)):
        assert 5 not in flat(numbers(transform=fails_once, on_error=on_error))


def test_an_absent_label_is_skipped_and_a_refused_label_is_not(store, s3):
    def labelled(number):
        return int(s3.get("labels", ["5" if number == 5 else "other"])[0])

    store.put("labels", "other", b"0")
    assert len(flat(numbers(transform=labelled, on_error="skip"))) == len(flat(numbers())) - 1
    store.put("labels", "5", b"1")
    store.withheld.add("labels/5")
    with pytest.raises(MissingItemError, match="labels/5"):
        flat(numbers(transform=labelled, on_error="skip"))


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs /dev/full")
@pytest.mark.parametrize(
    "write",
    [
        lambda path: torch.save(torch.ones(1), path),
        lambda path: torch.save(torch.ones(100_000), path),
        lambda path: numpy.ones(100_000).tofile(path),
    ],
)
def test_a_full_disk_is_not_skipped(write):
    def cached(number):
        if number == 5:
            write("/dev/full")
        return number

    with pytest.raises((RuntimeError, OSError)):
        flat(numbers(transform=cached, on_error="skip"))


def test_a_truncated_image_is_skipped():
    image = io.BytesIO()
    Image.effect_noise((64, 64), 50).save(image, "PNG")

    def decoded(number):
        Image.open(io.BytesIO(image.getvalue()[: 1000 if number == 5 else None])).load()
        return number

    assert set(flat(numbers())) - set(flat(numbers(transform=decoded, on_error="skip"))) == {5}


def test_a_mixture_of_lines_skips_no_json_and_refuses_other_bytes(store):
    def dataset(**options):
        mixture = Mixture([(Lines("corpus"), 1)])
        return StreamingDataset(mixture, 3, shuffle=False, **options)

    store.put("corpus", "0.jsonl", b"1\n{\n3\n")
    assert list(dataset(on_error="skip")) == [[1, 3]]
    with pytest.raises(ValueError, match="0.jsonl: the line at byte 2"):
        list(dataset())
    state = dataset().state_dict()
    store.put("corpus", "0.jsonl", b"1\n2\n3\n")
    with pytest.raises(ChangedDataError):
        dataset().load_state_dict(state)
