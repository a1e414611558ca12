"""Checkpoints in Strongroom, saved and loaded by several ranks."""

from __future__ import annotations

import json
import os
import signal
import socket
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
import torch.multiprocessing as mp
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.httpsession import URLLib3Session
from botocore.session import Session
from torch.distributed.checkpoint.state_dict_saver import AsyncCheckpointerType
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import Replicate, Shard, distribute_tensor

from strongroom import Client, checkpoint, upload
from strongroom.checkpoint import Reader, Writer, latest


def state(seed: int = 0) -> dict[str, Any]:
    """Many small tensors, one of several parts, and something that is no tensor."""
    torch.manual_seed(seed)
    small = {f"layer{number}": torch.randn(number, 3) for number in range(1, 50)}
    return {"small": small, "large": torch.randn(6, 1 << 20), "step": seed}


def empty() -> dict[str, Any]:
    found = state(99)
    found["step"] = None
    return found


def load(path: str) -> dict[str, Any]:
    found = empty()
    dcp.load(found, storage_reader=Reader(path))
    return found


def same(one: dict[str, Any], other: dict[str, Any]) -> bool:
    tensors = [*zip(one["small"].values(), other["small"].values(), strict=True)]
    tensors.append((one["large"], other["large"]))
    return one["step"] == other["step"] and all(torch.equal(*pair) for pair in tensors)


@pytest.fixture(autouse=True)
def small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(upload, "PART_BYTES", 5 << 20)
    monkeypatch.setattr(checkpoint, "REQUEST_BYTES", 3 << 20)


@pytest.mark.parametrize("threads", [1, 3])
def test_what_was_saved_is_loaded(bucket: str, threads: int) -> None:
    path = f"s3://{bucket}/run/step-1"
    dcp.save(state(), storage_writer=Writer(path, thread_count=threads))
    assert same(load(path), state())
    assert latest(f"s3://{bucket}/run") == path


def test_the_newest_are_kept(bucket: str) -> None:
    writer = Writer(keep=2)
    for step in (8, 9, 10, 11):
        place = f"s3://{bucket}/run/step-{step}"
        dcp.save({"step": step}, storage_writer=writer, checkpoint_id=place)
    Client().s3.put_object(Bucket=bucket, Key="run/notes/a.txt", Body=b"")
    dcp.save({"step": 12}, storage_writer=writer, checkpoint_id=f"s3://{bucket}/run/step-12")
    assert folders(bucket) == {"step-11", "step-12", "notes"}
    assert latest(f"s3://{bucket}/run") == f"s3://{bucket}/run/step-12"


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_a_failed_save_leaves_the_earlier_checkpoint(
    bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Method: the data of a second save in the same place cannot be sent, in any thread of
    PyTorch.
    """
    path = f"s3://{bucket}/run/step-1"
    dcp.save(state(1), storage_writer=Writer(path))
    with monkeypatch.context() as broken:
        broken.setattr(upload.Upload, "_send_part", lambda *_: 1 / 0)
        for threads in (1, 3):
            with pytest.raises(dcp.api.CheckpointException, match="ZeroDivisionError"):
                dcp.save(state(2), storage_writer=Writer(path, thread_count=threads))
    assert same(load(path), state(1))
    assert not Client().s3.list_multipart_uploads(Bucket=bucket).get("Uploads")
    # What the failed attempts left goes with the next save.
    dcp.save(state(3), storage_writer=Writer(path))
    assert same(load(path), state(3))
    assert len({key.split("/")[2] for key in Client().keys(bucket)} - {".srinputs"}) == 2


def test_of_two_savers_in_one_place_one_fails(bucket: str) -> None:
    path = f"s3://{bucket}/run/step-1"
    first, second = Writer(path), Writer(path)
    publish = first._publish

    def overtaken(content: bytes) -> None:
        dcp.save({"step": 2}, storage_writer=second)
        publish(content)

    first._publish = overtaken  # type: ignore[method-assign]
    with pytest.raises(dcp.api.CheckpointException, match="somebody else"):
        dcp.save({"step": 1}, storage_writer=first)
    with pytest.raises(dcp.api.CheckpointException, match="is a checkpoint already"):
        dcp.save({"step": 3}, storage_writer=Writer(path, overwrite=False))
    found = {"step": None}
    dcp.load(found, storage_reader=Reader(path))
    assert found == {"step": 2}


def test_abandoned_saves_are_removed(bucket: str, monkeypatch: pytest.MonkeyPatch) -> None:
    s3 = Client().s3
    name = f"{'0' * 8}-0000-0000-0000-{'0' * 12}/__0_0.distcp"
    s3.put_object(Bucket=bucket, Key=f"run/step-1/{name}", Body=b"1")
    s3.create_multipart_upload(Bucket=bucket, Key=f"run/step-1/{name}")
    s3.create_multipart_upload(Bucket=bucket, Key="run/step-1/other")
    save = {"storage_writer": Writer(f"s3://{bucket}/run/step-2", keep=1)}
    dcp.save({"step": 2}, **save)
    assert len(list(Client().keys(bucket, "run/step-1/"))) == 1
    assert len(s3.list_multipart_uploads(Bucket=bucket)["Uploads"]) == 2
    monkeypatch.setattr(checkpoint, "ABANDONED", timedelta(seconds=-5))
    dcp.save({"step": 2}, **save)
    assert not list(Client().keys(bucket, "run/step-1/"))
    [left] = s3.list_multipart_uploads(Bucket=bucket)["Uploads"]
    assert left["Key"] == "run/step-1/other"


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
def test_a_version_of_the_bucket_keeps_a_deleted_checkpoint(bucket: str) -> None:
    for step in (0, 2, 1):
        if step == 1:
            load(f"s3://{bucket}/run/step-0")
        dcp.save(state(step), storage_writer=Writer(f"s3://{bucket}/run/step-{step}"))
    tag = AWSRequest("PUT", f"{os.environ['AWS_ENDPOINT_URL']}/{bucket}?dataset=v1")
    S3SigV4Auth(Session().get_credentials(), "s3", "us-east-1").add_auth(tag)
    assert URLLib3Session().send(tag.prepare()).status_code == 200
    dcp.save({"step": 3}, storage_writer=Writer(f"s3://{bucket}/run/step-3", keep=1))
    assert folders(bucket) == {"step-3"}
    newest = latest(f"s3://{bucket}--v1/run")
    assert newest == f"s3://{bucket}--v1/run/step-1"
    assert same(load(newest), state(1))


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
@pytest.mark.filterwarnings("error:s3:UserWarning")
def test_locked_versions_stay_behind_delete_markers(bucket: str) -> None:
    s3 = Client().s3
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    lock = {"ObjectLockEnabled": "Enabled", "Rule": rule}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    for number, step in enumerate((1, 2, 3, 3)):
        place = f"s3://{bucket}/run/step-{step}"
        dcp.save(state(number), storage_writer=Writer(place, keep=1))
        assert latest(f"s3://{bucket}/run") == place
        assert len(list(Client().keys(bucket))) == 3
    assert same(load(place), state(3))
    assert len(s3.list_object_versions(Bucket=bucket)["Versions"]) == 12


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
@pytest.mark.parametrize("protected", ["*", "*.distcp"])
def test_a_refused_delete_is_a_warning_and_is_made_up_for(
    bucket: str, protected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def save(step: int) -> None:
        dcp.save({"step": step}, storage_writer=Writer(f"s3://{bucket}/run/step-{step}", keep=1))

    resource = f"arn:aws:s3:::{bucket}/run/step-1/{protected}"
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": resource}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [deny]})
    Client().s3.put_bucket_policy(Bucket=bucket, Policy=policy)
    save(1)
    with pytest.warns(UserWarning, match="step-2 is saved, but older data .*AccessDenied"):
        save(2)
    assert len(list(Client().keys(bucket, "run/step-1/"))) == (3 if protected == "*" else 1)
    Client().s3.delete_bucket_policy(Bucket=bucket)
    monkeypatch.setattr(checkpoint, "ABANDONED", timedelta(seconds=-5))
    save(3)
    assert folders(bucket) == {"step-3"}


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
def test_listings_jump_over_other_folders(bucket: str) -> None:
    """Method: pages of two keys, and names that a listing has to encode."""

    def short_pages(params: dict[str, Any], **_: Any) -> None:
        params["MaxKeys"] = 2

    client = Client()
    client.s3.meta.events.register("before-parameter-build.s3.ListObjectsV2", short_pages)
    others = {f"r ü+n/step-1{folder}/{each}" for folder in ("/0 ä", "-a") for each in range(5)}
    for key in others:
        client.s3.put_object(Bucket=bucket, Key=key, Body=b"")
    for step in (1, 2):
        place = f"s3://{bucket}/r ü+n/step-{step}"
        writer = Writer(place, keep=1, client=client, single_file_per_rank=False)
        dcp.save({"a": 1, "b": 2, "c": 3}, storage_writer=writer)
    assert latest(f"s3://{bucket}/r ü+n", client=client) == place
    assert {key for key in client.keys(bucket) if "step-2" not in key} == others


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
def test_a_whole_bucket_can_be_the_place(bucket: str) -> None:
    dcp.save({"step": 0}, storage_writer=Writer(f"s3://{bucket}/step-0"))
    for step in (1, 2):
        with pytest.warns(UserWarning, match="keep=1 deletes no checkpoint"):
            dcp.save(state(step), storage_writer=Writer(f"s3://{bucket}", keep=1))
    assert same(load(f"s3://{bucket}"), state(2))
    assert len(list(Client().keys(bucket))) == 6


def folders(bucket: str) -> set[str]:
    return {key.split("/")[1] for key in Client().keys(bucket)}


def join_ranks(rank: int, size: int, port: int) -> None:
    """Makes this process one of several that save or load together."""
    os.environ.update(MASTER_ADDR="127.0.0.1", MASTER_PORT=str(port), GLOO_SOCKET_IFNAME="lo")
    torch.set_num_threads(1)
    dist.init_process_group("gloo", rank=rank, world_size=size)


def start_ranks(work: Callable[..., None], size: int, *arguments: Any) -> None:
    """Runs `work` in some processes. If one fails or is killed, so are the others."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    mp.spawn(work, (size, port, *arguments), nprocs=size)


def run_rank(rank: int, size: int, port: int, save: bool, run: str) -> None:
    """Saves a tensor of which each rank has a part, one that all have, and a number of each."""
    join_ranks(rank, size, port)
    mesh = init_device_mesh("cpu", (size,))
    wanted = state(5)
    start = wanted if save else empty()
    sharded = {
        "large": distribute_tensor(start["large"], mesh, [Shard(0)]),
        "small": distribute_tensor(start["small"]["layer9"], mesh, [Replicate()]),
        "ranks": {f"rank{rank}": rank} if save else {"rank0": None, "rank1": None},
    }
    if save:
        with pytest.raises(ValueError, match="use_collectives=False"):
            dcp.save(sharded, storage_writer=Writer(f"{run}/now"), use_collectives=False)
        dcp.save(sharded, storage_writer=Writer(f"{run}/now"))
        dcp.async_save(sharded, storage_writer=Writer(f"{run}/later")).result(60)
    else:
        for name in ("now", "later"):
            dcp.load(sharded, storage_reader=Reader(f"{run}/{name}"))
            assert torch.equal(sharded["large"].full_tensor(), wanted["large"])
            assert torch.equal(sharded["small"].full_tensor(), wanted["small"]["layer9"])
            assert sharded["ranks"] == {"rank0": 0, "rank1": 1}
            for tensor in (sharded["large"], sharded["small"]):
                tensor.zero_()
    dist.destroy_process_group()


@pytest.mark.parametrize("bucket", ["https"], indirect=True)
def test_many_ranks_save_and_others_load(bucket: str) -> None:
    for size, save in ((3, True), (2, False)):
        start_ranks(run_rank, size, save, f"s3://{bucket}/run")


def save_in_other_processes(rank: int, size: int, port: int, run: str) -> None:
    join_ranks(rank, size, port)
    writer = Writer(keep=1)
    dcp.load({"step": None}, storage_reader=Reader(f"{run}/step-0"))
    for step in (1, 2):
        dcp.async_save(
            {"step": step},
            checkpoint_id=f"{run}/step-{step}",
            storage_writer=writer,
            planner=dcp.DefaultSavePlanner(enable_plan_caching=True),
            async_checkpointer_type=AsyncCheckpointerType.PROCESS,
        ).result(300)
    assert latest(run) == f"{run}/step-2"
    for step in (3, 4):
        dcp.save({"step": step}, storage_writer=Writer(f"{run}/step-{step}", keep=2))
    dist.destroy_process_group()


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
def test_a_writer_can_be_sent_to_the_process_of_async_save(bucket: str) -> None:
    """Method: the run resumes, saves twice through that process, and then saves by itself."""
    dcp.save({"step": 0}, storage_writer=Writer(f"s3://{bucket}/run/step-0"))
    start_ranks(save_in_other_processes, 1, f"s3://{bucket}/run")
    assert folders(bucket) == {"step-3", "step-4"}
    found = {"step": None}
    dcp.load(found, storage_reader=Reader(f"s3://{bucket}/run/step-4"))
    assert found == {"step": 4}


def die_while_saving(rank: int, size: int, port: int, run: str, victim: int) -> None:
    join_ranks(rank, size, port)
    mesh = init_device_mesh("cpu", (size,))
    upload.PART_BYTES = 5 << 20
    send = upload.Upload._send_part

    def send_and_die(*arguments: Any) -> None:
        send(*arguments)
        os.kill(os.getpid(), signal.SIGKILL)

    for step in (1, 2):
        if (rank, step) == (victim, 2):
            upload.Upload._send_part = send_and_die  # type: ignore
        sharded = {"large": distribute_tensor(state(step)["large"], mesh, [Shard(0)])}
        dcp.save(sharded, storage_writer=Writer(f"{run}/step-{step}"))


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
@pytest.mark.parametrize("victim", [0, 1])
def test_a_rank_that_is_killed_leaves_the_earlier_checkpoint(bucket: str, victim: int) -> None:
    run = f"s3://{bucket}/run"
    with pytest.raises(mp.ProcessExitedException, match="SIGKILL"):
        start_ranks(die_while_saving, 2, run, victim)
    assert latest(run) == f"{run}/step-1"
    found = {"large": torch.zeros(6, 1 << 20)}
    dcp.load(found, storage_reader=Reader(f"{run}/step-1"))
    assert torch.equal(found["large"], state(1)["large"])
    dcp.save(state(2), storage_writer=Writer(f"{run}/step-2", keep=1))
    assert latest(run) == f"{run}/step-2"
    assert same(load(f"{run}/step-2"), state(2))
    assert not list(Client().keys(bucket, "run/step-1/"))
