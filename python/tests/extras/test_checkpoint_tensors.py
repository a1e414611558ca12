"""Large tensors are saved without a copy and loaded with one. The results are those of PyTorch."""

from __future__ import annotations

import io
import pickle
import zipfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import torch
import torch.distributed.checkpoint as dcp
from checkpoints import RUN, below
from fake import Store
from thread_ranks import Box, load_only
from torch.distributed.checkpoint._extension import ExtensionRegistry, StreamTransformExtension

from strongroom import upload
from strongroom.checkpoint import Reader, Writer, tensors

pytestmark = pytest.mark.filterwarnings("ignore:torch.distributed is disabled")
PLACE = f"{RUN}/step-1"
SHAPE = (512, 1280)


def noise(dtype: torch.dtype = torch.float32, seed: int = 0) -> torch.Tensor:
    return (torch.rand(SHAPE, generator=torch.Generator().manual_seed(seed)) * 100).to(dtype)


def complex_noise() -> torch.Tensor:
    return torch.complex(noise(), noise(seed=1))


KINDS: dict[str, tuple[Callable[[], torch.Tensor], bool, bool]] = {
    "float32": (noise, True, True),
    "bfloat16": (lambda: noise(torch.bfloat16), True, True),
    "float8": (lambda: noise(torch.float8_e4m3fn), True, True),
    "bool": (lambda: noise() > 50, True, True),
    "complex": (complex_noise, True, True),
    "parameter": (lambda: torch.nn.Parameter(noise()), True, True),
    "view": (lambda: noise()[100:400], True, True),
    "transposed": (lambda: noise().t(), False, True),
    "gaps": (lambda: noise()[:, ::2], False, True),
    "conjugate": (lambda: complex_noise().conj(), False, False),
    "negative": (lambda: torch._neg_view(noise()), False, False),
    "small": (lambda: noise()[:2].clone(), False, False),
}
"""A tensor, whether it is lent to the upload, and whether it is loaded with one copy."""


def spy(monkeypatch: pytest.MonkeyPatch, owner: Any, name: str) -> list[tuple[Any, ...]]:
    calls, original = [], getattr(owner, name)

    def noted(*arguments: Any) -> Any:
        calls.append(arguments)
        return original(*arguments)

    monkeypatch.setattr(owner, name, noted)
    return calls


def same(one: torch.Tensor, other: torch.Tensor) -> bool:
    return bool(torch.equal(one.to(torch.complex64), other.to(torch.complex64)))


def saved_by_torch(value: Any) -> bytes:
    file = io.BytesIO()
    torch.save(value, file)
    return file.getvalue()


def members(archive: bytes) -> dict[str, bytes]:
    """`zipfile` checks the CRC-32 of each."""
    with zipfile.ZipFile(io.BytesIO(archive)) as opened:
        return {name: opened.read(name) for name in opened.namelist()}


def zipped(contents: dict[str, bytes], compression: int = zipfile.ZIP_STORED) -> memoryview:
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w", compression) as archive:
        for name, content in contents.items():
            archive.writestr(name, content)
    return file.getbuffer()


def data_file(store: Store) -> tuple[str, bytes]:
    [found] = (each for each in below(store, "step-1").items() if each[0].endswith(".distcp"))
    return found


@pytest.mark.parametrize("kind", KINDS)
def test_both_readers_load_what_was_saved(
    store: Store, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    make, is_lent, is_viewed = KINDS[kind]
    lent, delivered = spy(monkeypatch, upload.Upload, "lend"), spy(monkeypatch, tensors, "deliver")
    value = make()
    dcp.save({"value": value, "step": 1}, storage_writer=Writer(PLACE))
    assert [len(memory) for _, memory in lent] == [value.nbytes] * is_lent
    for path, content in store.objects.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_bytes(content)
    for reader in (Reader(PLACE), dcp.FileSystemReader(tmp_path / "bucket/run/step-1")):
        found = {"value": torch.zeros(value.shape, dtype=value.dtype), "step": 0}
        dcp.load(found, storage_reader=reader)
        assert same(found["value"], value) and found["step"] == 1
    assert len(delivered) == is_viewed


def test_the_archive_is_that_of_torch_save(store: Store) -> None:
    dcp.save({"value": noise()}, storage_writer=Writer(PLACE))
    ours, theirs = data_file(store)[1], saved_by_torch(noise())
    for archive in (ours, theirs):
        assert members(archive)["archive/data/0"] == noise().numpy().tobytes()

    def without_id(archive: bytes) -> bytes:
        name = "archive/.data/serialization_id"
        crc = zipfile.ZipFile(io.BytesIO(archive)).getinfo(name).CRC.to_bytes(4, "little")
        head, tail = archive[:-1000], archive[-1000:]
        return head + tail.replace(members(archive)[name], b"id").replace(crc, b"crc")

    assert without_id(ours) == without_id(theirs)


def test_threads_share_the_tensors(store: Store) -> None:
    state = {str(seed): noise(seed=seed) for seed in range(5)}
    for options in ({"thread_count": 3}, {"single_file_per_rank": False}):
        dcp.save(state, storage_writer=Writer(PLACE, **options))
        found = {name: torch.zeros(SHAPE) for name in state}
        dcp.load(found, storage_reader=Reader(PLACE))
        assert all(same(found[name], state[name]) for name in state)
    assert len(below(store, "step-1")) == 2 + len(state)


@pytest.mark.parametrize("by", ["planner", "value"])
def test_tensors_that_are_computed_in_one_buffer_are_saved(store: Store, by: str) -> None:
    buffer = torch.zeros(SHAPE)

    class Computing(dcp.DefaultSavePlanner):
        def transform_object(self, item: Any, value: Any) -> Any:
            return buffer.copy_(value)

    state: dict[str, Any] = {"0": noise(seed=0), "1": noise(seed=1)}
    if by == "value":
        for value in state.values():
            value.__get_tensor_shard__ = lambda _, value=value: buffer.copy_(value)
    planner = Computing() if by == "planner" else None
    dcp.save(state, storage_writer=Writer(PLACE), planner=planner)
    found = {name: torch.zeros(SHAPE) for name in state}
    dcp.load(found, storage_reader=Reader(PLACE))
    assert all(same(value, noise(seed=int(name))) for name, value in found.items())


def test_an_extension_sees_large_tensors(store: Store) -> None:
    seen = []

    class Watching(StreamTransformExtension):
        @staticmethod
        def registry_name() -> str:
            return "stream.watching"

        @staticmethod
        def from_descriptor(version: str) -> Any:
            return Watching()

        def get_descriptor(self) -> str:
            return "stream.watching/1"

        def transform_to(self, output: Any) -> Any:
            seen.append("save")
            return output

        def transform_from(self, input: Any) -> Any:
            seen.append("load")
            return input

    registry, found = ExtensionRegistry(), {"value": torch.zeros(SHAPE)}
    registry.register(Watching)
    dcp.save({"value": noise()}, storage_writer=Writer(PLACE, _extensions=[Watching()]))
    dcp.load(found, storage_reader=Reader(PLACE, _extension_registry=registry))
    assert seen == ["save", "load"] and same(found["value"], noise())


def test_any_destination_is_filled(store: Store) -> None:
    dcp.save({"value": noise()}, storage_writer=Writer(PLACE))
    around = torch.zeros(SHAPE[0] + 2, SHAPE[1])
    shards: list[Box] = [((0, 0), (200, 1280)), ((200, 0), (312, 40)), ((200, 40), (312, 1240))]
    for target in (
        around[1:-1],
        torch.zeros(SHAPE, dtype=torch.int32),
        torch.zeros(SHAPE[::-1]).t(),
        torch.nn.Parameter(torch.zeros(SHAPE)),
        load_only(torch.zeros(SHAPE), shards),
    ):
        version = target._version
        dcp.load({"value": target}, storage_reader=Reader(PLACE))
        assert same(target, noise(target.dtype))
        # By this number, autograd notices that a tensor has changed.
        assert target._version > version
    assert not around[0].any() and not around[-1].any()


def test_a_storage_can_be_freed_after_a_save_and_a_load(store: Store) -> None:
    state = {"value": noise()}
    dcp.save(state, storage_writer=Writer(PLACE))
    dcp.load(state, storage_reader=Reader(PLACE))
    for size in (8, 0):
        state["value"].untyped_storage().resize_(size)
        assert not tensors.is_one_block(state["value"])


def test_damage_fails_the_load_before_the_tensor_changes(store: Store) -> None:
    dcp.save({"value": noise()}, storage_writer=Writer(PLACE))
    path, content = data_file(store)
    flipped = (
        content[:at] + bytes([content[at] ^ 1]) + content[at + 1 :]
        for at in (100, len(content) // 2, len(content) - 100)
    )
    for damaged in (*flipped, content[:-1], content[: len(content) // 2]):
        store.objects[path], found = damaged, {"value": torch.zeros(SHAPE)}
        with pytest.raises(dcp.CheckpointException, match=f"s3://{path} is damaged"):
            dcp.load(found, storage_reader=Reader(PLACE))
        assert not found["value"].any()


def test_a_stored_tensor_of_another_size_is_refused(store: Store) -> None:
    class Shrinking(dcp.DefaultSavePlanner):
        def transform_object(self, item: Any, value: Any) -> Any:
            return value[:-1]

    dcp.save({"value": noise()}, storage_writer=Writer(PLACE), planner=Shrinking())
    with pytest.raises(dcp.CheckpointException, match=r"value has the size \[511, 1280\]"):
        dcp.load({"value": torch.zeros(SHAPE)}, storage_reader=Reader(PLACE))


def test_unusual_archives_are_left_to_pytorch(tmp_path: Path) -> None:
    class Code:
        def __reduce__(self) -> tuple[Any, ...]:
            return Path.touch, (tmp_path / "ran",)

    # Bytes need no alignment, which `zipfile` does not provide.
    value = noise(torch.uint8)
    usual = members(saved_by_torch(value))
    viewed = tensors.view(zipped(usual))
    assert viewed is not None and same(viewed, value)
    for change in (
        {"archive/byteorder": b"big"},
        {"archive/data/0": usual["archive/data/0"][:-1]},
        {"archive/data/1": b""},
        {"archive/data.pkl": pickle.dumps(Code(), protocol=2)},
        members(saved_by_torch([value])),
    ):
        assert tensors.view(zipped(usual | change)) is None
    assert tensors.view(zipped(usual, zipfile.ZIP_DEFLATED)) is None
    assert tensors.view(zipped(usual)[:-1]) is None
    assert not (tmp_path / "ran").exists()
