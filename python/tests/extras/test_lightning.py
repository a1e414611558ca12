"""Lightning's ways to stop, resume and evaluate. Another batch size stands in for other ranks."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from typing import Any

import lightning
import pytest
import torch
from counting import LENGTH, flat, numbers, order
from fake import Store
from lightning.pytorch.callbacks import ModelCheckpoint
from torchdata.stateful_dataloader import StatefulDataLoader

from strongroom import Lines
from strongroom.torch import DataLoader, StreamingDataset

pytestmark = pytest.mark.filterwarnings("ignore")
BY_STEPS = {"max_steps": 30, "max_epochs": -1}


class Module(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(()))
        """Counts the samples whose gradients an optimizer step has applied."""
        self.epochs: dict[int, list[int]] = {}
        self.validations: list[list[int]] = []

    def training_step(self, batch: Any) -> Any:
        self.epochs.setdefault(self.current_epoch, []).extend(flat([batch]))
        return -self.weight * len(batch) * self.trainer.accumulate_grad_batches

    def on_validation_start(self) -> None:
        self.validations.append([])

    def validation_step(self, batch: Any) -> None:
        self.validations[-1] += flat([batch])

    def predict_step(self, batch: Any) -> Any:
        return batch

    def configure_optimizers(self) -> Any:
        return torch.optim.SGD(self.parameters(), lr=1)


def trainer(saving: Any = None, **options: Any) -> Any:
    return lightning.Trainer(
        **{"max_epochs": 3, **options},
        accelerator="cpu",
        logger=False,
        callbacks=saving,
        enable_checkpointing=saving is not None,
        enable_progress_bar=False,
        enable_model_summary=False,
    )


def every(folder: Path, **when: Any) -> Any:
    return ModelCheckpoint(folder, "{step}", save_top_k=-1, **when)


@pytest.mark.parametrize("batch_size", [2, 4, 9])
@pytest.mark.parametrize("validates", [False, True])
@pytest.mark.parametrize(
    ("when", "step", "done"),
    [
        ({"every_n_train_steps": 1}, 1, 8),
        ({"every_n_train_steps": 1}, 3, LENGTH),
        ({"every_n_train_steps": 1}, 5, LENGTH + 16),
        ({"save_on_train_epoch_end": True}, 3, LENGTH),
    ],
)
def test_epochs_are_whole_after_any_checkpoint(
    tmp_path: Path, when: dict[str, Any], step: int, done: int, validates: bool, batch_size: int
) -> None:
    """Each epoch also ends with an optimizer step and a validation. The seed is restored."""
    validation = DataLoader(numbers()) if validates else None
    options = {"accumulate_grad_batches": 2, "num_sanity_val_steps": 0}
    trainer(every(tmp_path, **when), **options).fit(Module(), DataLoader(numbers()), validation)
    module, loader = Module(), DataLoader(numbers(batch_size, seed=9))
    trainer(**options).fit(module, loader, validation, ckpt_path=tmp_path / f"step={step}.ckpt")
    first, position = divmod(done, LENGTH)
    expected = {epoch: order(epoch) for epoch in range(first, 3)}
    assert module.epochs == expected | {first: order(first)[position:]}
    assert module.weight.item() == 3 * LENGTH
    assert module.validations == [order(0)] * len(expected) * validates


@pytest.mark.parametrize("batch_size", [2, 9])
@pytest.mark.parametrize(
    ("when", "options", "step"),
    [
        ({"save_on_train_epoch_end": False}, {}, 6),
        ({"save_on_train_epoch_end": False}, {"val_check_interval": 2}, 4),
        ({"save_on_train_epoch_end": True}, BY_STEPS, 6),
        ({"save_on_train_epoch_end": True}, {**BY_STEPS, "limit_val_batches": 0}, 6),
    ],
)
def test_checkpoints_after_validation_and_with_max_steps_resume(
    tmp_path: Path, when: dict[str, Any], options: dict[str, Any], step: int, batch_size: int
) -> None:
    validation = DataLoader(numbers())
    trainer(every(tmp_path, **when), **options).fit(Module(), DataLoader(numbers()), validation)
    module, loader = Module(), DataLoader(numbers(batch_size))
    trainer(**options).fit(module, loader, validation, ckpt_path=tmp_path / f"step={step}.ckpt")
    epochs = [epoch for epoch in (order(0)[4 * step :], order(1), order(2)) if epoch]
    assert list(module.epochs.values())[: len(epochs)] == epochs


def test_max_steps_takes_no_epoch_from_max_epochs(tmp_path: Path) -> None:
    """Method: three runs. Each resumes from the end of the first epoch of the last one."""
    saved = None
    for run in range(3):
        module, saving = Module(), every(tmp_path / str(run), save_on_train_epoch_end=True)
        trainer(saving, max_steps=99).fit(module, DataLoader(numbers()), ckpt_path=saved)
        assert module.epochs == {epoch: order(epoch) for epoch in range(run, 3)}
        saved = tmp_path / str(run) / f"step={6 * (run + 1)}.ckpt"


def test_limited_epochs_go_on_where_the_last_one_stopped(tmp_path: Path) -> None:
    first, second = Module(), Module()
    trainer(every(tmp_path), limit_train_batches=2).fit(first, DataLoader(numbers()))
    assert flat(first.epochs.values()) == order(0)
    checkpoint = tmp_path / "step=2.ckpt"
    trainer(limit_train_batches=2).fit(second, DataLoader(numbers()), ckpt_path=checkpoint)
    assert flat(second.epochs.values()) == order(0)[8:]


def test_loaders_that_are_made_for_each_epoch_read_that_epoch() -> None:
    class Reloading(Module):
        def train_dataloader(self) -> DataLoader:
            return DataLoader(numbers())

    module = Reloading()
    trainer(reload_dataloaders_every_n_epochs=1).fit(module)
    assert flat(module.epochs.values()) == order(0, 1, 2)


@pytest.mark.parametrize("workers", [0, 2])
def test_nothing_is_lost_to_a_sanity_check_or_a_look_at_the_data(workers: int) -> None:
    module = Module()
    training, validation = (DataLoader(numbers(), num_workers=workers) for _ in range(2))
    next(iter(training))
    trainer(max_epochs=2).fit(module, training, validation)
    assert module.epochs == {0: order(0), 1: order(1)}
    assert module.validations == [order(0)[:8], order(0), order(0)]
    next(iter(validation))
    assert flat(trainer().predict(module, validation)) == order(0)


def test_a_stateful_loader_keeps_the_size_of_its_steps(tmp_path: Path) -> None:
    def resume(batch_size: int) -> list[int]:
        module, loader = Module(), StatefulDataLoader(numbers(batch_size), batch_size=None)
        trainer().fit(module, loader, ckpt_path=tmp_path / "step=4.ckpt")
        return flat(module.epochs.values())

    loader = StatefulDataLoader(numbers(), batch_size=None)
    trainer(every(tmp_path, every_n_train_steps=4)).fit(Module(), loader)
    assert resume(4) == order(0, 1, 2)[16:]
    with pytest.raises(ValueError, match="batch size times ranks = 4"):
        resume(8)


@pytest.mark.parametrize("workers", [0, 2])
def test_a_stateful_loader_resumes_after_the_last_batch(tmp_path: Path, workers: int) -> None:
    module = Module()
    first, second = (StatefulDataLoader(numbers(), None, num_workers=workers) for _ in range(2))
    trainer(every(tmp_path, every_n_train_steps=6), max_epochs=1).fit(Module(), first)
    trainer(max_epochs=2).fit(module, second, ckpt_path=tmp_path / "step=6.ckpt")
    assert module.epochs == {1: order(1)}


def test_fabric_resumes_in_the_loaded_epoch(tmp_path: Path) -> None:
    loader, fabric = DataLoader(numbers()), lightning.Fabric(accelerator="cpu")
    loader.load_state_dict(loader.state_dict() | {"epoch": 2, "position": 8})
    fabric.save(tmp_path / "saved", {"data": fabric.setup_dataloaders(loader)})
    wrapped = fabric.setup_dataloaders(DataLoader(numbers()))
    fabric.load(tmp_path / "saved", {"data": wrapped})
    assert flat(wrapped) + flat(wrapped) == order(2, 3)[8:]


@pytest.mark.parametrize("workers", [0, 1])
def test_a_loader_without_a_state_resumes_only_between_epochs(tmp_path: Path, workers: int) -> None:
    def plain() -> Any:
        return torch.utils.data.DataLoader(numbers(), batch_size=None, num_workers=workers)

    trainer(every(tmp_path, every_n_train_steps=2), max_epochs=1).fit(Module(), plain())
    with pytest.raises(ValueError, match="resumes within an epoch"):
        trainer().fit(Module(), plain(), ckpt_path=tmp_path / "step=2.ckpt")
    module = Module()
    # Nothing tells the workers of such a loader that a further epoch has begun.
    with pytest.raises(RuntimeError, match="epoch 0 again") if workers else nullcontext():
        trainer().fit(module, plain(), ckpt_path=tmp_path / "step=6.ckpt")
    epochs = [sorted(epoch) for epoch in module.epochs.values()]
    assert epochs == [list(range(LENGTH))] * (1 if workers else 2)


def test_a_restarting_loader_overfits_the_same_batches() -> None:
    module = Module()
    trainer(overfit_batches=2).fit(module, DataLoader(numbers(shuffle=False, restart=True)))
    assert list(module.epochs.values()) == [list(range(8))] * 3


def test_new_files_join_at_a_resume_or_lightning_is_stopped(tmp_path: Path, store: Store) -> None:
    class Late(Module):
        def on_train_start(self) -> None:
            self.trainer.train_dataloader.take_new_files()

    def loader(**options: Any) -> DataLoader:
        return DataLoader(StreamingDataset(Lines("corpus"), 4, **options))

    store.put("corpus", "0.jsonl", "\n".join(map(str, range(20))).encode())
    first, second = Module(), Module()
    trainer(every(tmp_path, every_n_train_steps=2), max_steps=2).fit(first, loader())
    store.put("corpus", "1.jsonl", "\n".join(map(str, range(20, 30))).encode())
    saved = tmp_path / "step=2.ckpt"
    trainer(max_epochs=2).fit(second, loader(new_files_at_resume=True), ckpt_path=saved)
    assert sorted(first.epochs[0] + second.epochs[0]) == sorted(second.epochs[1]) == [*range(30)]
    with pytest.raises(RuntimeError, match="new_files_at_resume=True"):
        trainer(max_epochs=2).fit(Late(), loader(), ckpt_path=saved)
