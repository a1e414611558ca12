"""Accelerate and Trainer in one process. Another batch size stands in for other ranks."""

from __future__ import annotations

import json
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Any

import pytest
import torch
import transformers
from accelerate import Accelerator
from accelerate.state import AcceleratorState, GradientState
from counting import LENGTH, Numbers, flat, numbers, order
from fake import Store

from strongroom import Lines
from strongroom.torch import DataLoader, MapDataset, StreamingDataset

pytestmark = pytest.mark.filterwarnings("ignore")


@pytest.fixture(autouse=True)
def fresh_accelerate() -> Iterator[None]:
    yield
    AcceleratorState._reset_state(reset_partial_state=True)
    GradientState._reset_state()


@pytest.mark.parametrize("workers", [0, 2])
@pytest.mark.parametrize("batches", [2, 6])
@pytest.mark.parametrize("loads", [False, True])
def test_skip_first_batches_skips_once(
    tmp_path: Path, loads: bool, batches: int, workers: int
) -> None:
    """With a loaded state or without, and without reading what it skips."""
    stopped = Accelerator(cpu=True)
    list(islice(stopped.prepare(DataLoader(numbers())), batches))
    stopped.save_state(tmp_path)
    accelerator = Accelerator(cpu=True)
    loader = accelerator.prepare(DataLoader(numbers(), num_workers=workers))
    if loads:
        accelerator.load_state(tmp_path)
    rest = accelerator.skip_first_batches(loader, batches)
    assert len(rest) == 6 - batches
    assert flat(rest) == order(0)[4 * batches :]
    assert set(loader.dataset.samples.requested).isdisjoint(order(0)[: 4 * batches])
    assert flat(islice(loader, 1)) == order(1)[:4]
    assert loader.state_dict()["position"] == 4


def test_the_last_batch_ends_a_gradient_accumulation() -> None:
    accelerator = Accelerator(cpu=True, gradient_accumulation_steps=4)
    loader = accelerator.prepare(DataLoader(numbers()))
    for _ in range(2):
        steps = []
        for batch in loader:
            with accelerator.accumulate():
                steps.append(accelerator.sync_gradients)
            assert torch.equal(accelerator.gather_for_metrics(batch), batch)
        assert steps == [False, False, False, True, False, True]
    assert not accelerator.gradient_state.in_dataloader


@pytest.mark.parametrize(("places", "device"), [(None, "meta"), (False, "cpu")])
def test_batches_move_to_the_device(places: bool | None, device: str) -> None:
    accelerator = Accelerator(cpu=True)
    accelerator.state.device = torch.device("meta")
    loader = accelerator.prepare(DataLoader(numbers()), device_placement=[places])
    assert next(iter(loader)).device.type == device


def test_what_accelerate_would_divide_or_read_ahead_is_refused() -> None:
    accelerator = Accelerator(cpu=True)

    def prepared(**options: Any) -> Any:
        plain = torch.utils.data.DataLoader(numbers(**options), None, collate_fn=torch.tensor)
        return accelerator.prepare(plain)

    with pytest.raises(TypeError, match=r"accelerator\.prepare\(strongroom\.torch\.DataLoader"):
        flat(prepared(rank=0, world_size=2))
    loader = prepared()
    assert flat(loader) == order(0)
    assert loader.dataset.state_dict()["epoch"] == 1
    next(iter(loader))
    with pytest.raises(RuntimeError, match="has read a batch ahead"):
        loader.dataset.state_dict()
    accelerator.dataloader_config.split_batches, accelerator.state.num_processes = True, 2
    with pytest.raises(ValueError, match="remove split_batches=True"):
        accelerator.prepare_data_loader(DataLoader(numbers()))


class Model(torch.nn.Linear):
    def __init__(self) -> None:
        super().__init__(1, 1)
        self.read: list[int] = []

    def forward(self, x: Any) -> Any:
        self.read += x.tolist()
        return {"loss": super().forward(x.float()[:, None]).sum()}


def as_input(number: int) -> dict[str, int]:
    return {"x": number}


def arguments(folder: Path, **options: Any) -> Any:
    quiet = {"use_cpu": True, "report_to": [], "disable_tqdm": True}
    return transformers.TrainingArguments(
        str(folder), num_train_epochs=3, save_steps=1, **quiet, **options
    )


def train(
    folder: Path, batch_size: int, accumulation: int, step: int = 0, seed: int = 1, **options: Any
) -> list[int]:
    class Trainer(transformers.Trainer):
        def get_train_dataloader(self) -> DataLoader:
            return DataLoader(numbers(batch_size, transform=as_input, seed=seed))

    model = Model()
    output = folder / "resumed" if step else folder
    trainer = Trainer(model, arguments(output, gradient_accumulation_steps=accumulation, **options))
    trainer.train(str(folder / f"checkpoint-{step}") if step else None)
    return model.read


@pytest.fixture(scope="module")
def checkpoints(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """One for each step of 8 samples. An epoch has three steps."""
    folder: Path = tmp_path_factory.mktemp("trainer")
    assert train(folder, 4, 2) == order(0, 1, 2)
    return folder


@pytest.mark.parametrize(("batch_size", "accumulation"), [(4, 2), (8, 1), (2, 4)])
@pytest.mark.parametrize(("step", "done"), [(1, 8), (3, LENGTH), (5, LENGTH + 16)])
def test_trainer_resumes_with_steps_of_the_same_size(
    checkpoints: Path, step: int, done: int, batch_size: int, accumulation: int
) -> None:
    assert train(checkpoints, batch_size, accumulation, step, seed=9) == order(0, 1, 2)[done:]


def test_trainer_refuses_steps_of_another_size(checkpoints: Path) -> None:
    with pytest.raises(ValueError, match="is 4 x 1 x 1, and was 4 x 1 x 2 in the checkpoint"):
        train(checkpoints, 4, 1, step=4)
    assert train(checkpoints, 4, 1, step=4, ignore_data_skip=True)[:LENGTH] == order(0)


def test_trainer_resumes_a_checkpoint_without_a_state_of_the_loader(checkpoints: Path) -> None:
    file = checkpoints / "checkpoint-7" / "trainer_state.json"
    state = json.loads(file.read_text())
    del state["stateful_callbacks"]["strongroom.torch.DataLoader"]
    file.write_text(json.dumps(state))
    assert train(checkpoints, 4, 2, step=7) == order(2)[8:]
    with pytest.raises(ValueError, match="would repeat or skip samples"):
        train(checkpoints, 4, 1, step=7)


def test_trainer_takes_a_map_dataset_and_no_streaming_one(tmp_path: Path) -> None:
    model, settings = Model(), arguments(tmp_path, save_strategy="no")
    transformers.Trainer(model, settings, train_dataset=MapDataset(Numbers(), as_input)).train()
    assert sorted(model.read) == sorted(order(0, 1, 2))
    with pytest.raises(TypeError, match="get_train_dataloader"):
        transformers.Trainer(model, settings, train_dataset=numbers(transform=as_input)).train()


def test_trainer_keeps_its_files_when_others_are_added(store: Store, tmp_path: Path) -> None:
    def run(step: int, **options: Any) -> list[int]:
        class Trainer(transformers.Trainer):
            def get_train_dataloader(self) -> DataLoader:
                return DataLoader(StreamingDataset(Lines("corpus"), 2, as_input, **options))

        model, start = Model(), str(tmp_path / "0" / f"checkpoint-{step}")
        Trainer(model, arguments(tmp_path / str(step), max_steps=9)).train(start if step else None)
        return model.read

    store.put("corpus", "0.jsonl", b"0\n1\n2\n3\n4\n5")
    whole = run(0)
    store.put("corpus", "1.jsonl", b"6\n7\n8\n9\n10\n11")
    for step in (1, 3, 4):
        assert run(step) == whole[2 * step :]
    assert sorted(whole[:2] + run(1, new_files_at_resume=True)[:10]) == list(range(12))
    with pytest.raises(ValueError, match="had 6 samples and now has 12"):
        run(4, new_files_at_resume=True)


def test_an_address_is_not_taken_for_a_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ValueError, match="strongroom.huggingface.Trainer"):
        train(Path("strongroom://plain/a"), 4, 1)
    with pytest.raises(ValueError, match="unencrypted local folder"):
        Accelerator(cpu=True).save_state("s3://plain/a")
    assert not list(tmp_path.iterdir())
