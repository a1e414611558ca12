"""What `strongroom.huggingface.Trainer` tries before a run, further attempts, and subclasses."""

from __future__ import annotations

import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import torch
import transformers
from botocore.exceptions import ClientError
from counting import numbers
from fake import Store
from test_hugging_face import Model, as_input, fresh_accelerate  # noqa: F401
from test_stored_trainer import Scripted, no_local_files, steps, trainer  # noqa: F401

from strongroom.huggingface import Trainer

pytestmark = pytest.mark.filterwarnings("ignore")


@pytest.mark.parametrize("method", ["PUT", "HEAD"])
@pytest.mark.parametrize("strategy", ["steps", "no"])
def test_a_run_that_may_not_save_trains_no_step(store: Store, method: str, strategy: str) -> None:
    store.intercept = lambda asked, _: (403, "AccessDenied") if asked == method else None
    run = trainer(save_strategy=strategy)
    with pytest.raises(ClientError, match="s3://runs/a/"):
        run.train(True)
    assert not run.model.read


def test_a_rehearsal_leaves_nothing_and_needs_no_deletion(store: Store) -> None:
    trainer(save_strategy="no").train()
    assert not store.objects
    store.intercept = lambda _, target: (403, "AccessDenied") if "?delete" in target else None
    for last in (2, 4):
        assert trainer(max_steps=last).train(True).global_step == last


def test_a_model_that_cannot_be_saved_trains_no_step() -> None:
    run = trainer()
    run.model.tied = run.model.weight
    with pytest.raises(RuntimeError, match="share memory"):
        run.train()
    assert not run.model.read


@pytest.mark.parametrize(
    ("options", "needed"), [({}, 16), ({"save_strategy": "no"}, 8), ({"optim": "sgd"}, 0)]
)
def test_a_run_without_memory_for_its_save_trains_no_step(
    monkeypatch: pytest.MonkeyPatch, options: dict[str, Any], needed: int
) -> None:
    """The model has 8 bytes, and Adam twice as many."""
    room = SimpleNamespace(free=needed - 1)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: room)
    run = trainer(**options)
    with pytest.raises(OSError, match="Enlarge it"):
        run.train()
    assert not run.model.read
    room.free = needed
    trainer(**options).train()


class OutOfMemory(transformers.TrainerCallback):
    def __init__(self, after: list[int]) -> None:
        self.after = after
        self.began: list[int] = []

    def on_train_begin(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        self.began.append(state.global_step)

    def on_step_begin(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self.after[:1] == [state.global_step]:
            del self.after[0]
            raise torch.OutOfMemoryError("CUDA out of memory.")


def with_equal_samples(name: str = "a", **options: Any) -> Trainer:
    """Gradients are clipped, so a step has the same effect with any batch size."""
    run = trainer(name, learning_rate=0.1, **options)
    run.train_dataset = [as_input(1)] * 100
    return run


@pytest.mark.parametrize("is_resumed", [False, True])
def test_a_smaller_batch_goes_on_from_the_newest_checkpoint(is_resumed: bool) -> None:
    (whole := with_equal_samples("b")).train()
    if is_resumed:
        with_equal_samples(max_steps=2).train()
    run = with_equal_samples(auto_find_batch_size=True, save_total_limit=1)
    run.add_callback(failures := OutOfMemory([2, 3, 7]))
    run.train(True)
    assert failures.began == [2 * is_resumed, 2, 2, 6]
    torch.testing.assert_close(run.model.weight, whole.model.weight)


def test_a_further_attempt_skips_a_damaged_checkpoint_too(store: Store) -> None:
    with_equal_samples(max_steps=4).train()
    store.put("runs", "a/checkpoint-4/model.safetensors", b"other")
    run = with_equal_samples(auto_find_batch_size=True)
    run.add_callback(failures := OutOfMemory([3, 5]))
    run.train(True)
    assert failures.began == [2, 2, 4]


def test_a_streaming_dataset_gets_no_further_attempt_with_the_same_batch() -> None:
    run = trainer(auto_find_batch_size=True)
    run.add_callback(failures := OutOfMemory([0] * 9))
    with pytest.raises(ValueError, match="a batch of 4 samples does not fit in memory"):
        run.train()
    assert failures.began == [0]


class Library(transformers.Trainer):
    """It adds, drops and renames parameters, as Sentence Transformers and others do."""

    def train(self, note: str, *more: Any, **options: Any) -> Any:
        return note, super().train(*more, **options).global_step

    def save_model(self, path: Any = None, _internal_call: bool = False, note: str = "") -> None:
        super().save_model(path, _internal_call)
        Path(path, "note").write_text(note)

    def _load_from_checkpoint(self, path: str) -> None:
        super()._load_from_checkpoint(path)

    def _save_checkpoint(self, model: Any, trial: Any, metrics: Any = None) -> None:
        super()._save_checkpoint(model, trial)


class Own(Trainer, Library):
    def _save_checkpoint(self, model: Any, trial: Any) -> None:  # type: ignore[override]
        super()._save_checkpoint(model, trial, metrics={})

    def _run_epoch(self, model: Any, epoch: int, train_dataloader: Any, **options: Any) -> None:
        super()._run_epoch(model, epoch, train_dataloader, **options)


def test_a_subclass_may_change_the_signatures_that_it_overrides(store: Store) -> None:
    def own(last: int) -> Own:
        return Own(Model(), trainer(max_steps=last).args, train_dataset=numbers(transform=as_input))

    assert own(2).train("first", resume_from_checkpoint=True) == ("first", 2)
    resumed = own(4)
    assert resumed.train("second", True) == ("second", 4)
    assert len(resumed.model.read) == 8 and steps(store) == {2, 4}
    resumed.save_model(note="last")
    resumed.save_model(path="s3://runs/b", note="other")
    assert (store.objects["runs/a/note"], store.objects["runs/b/note"]) == (b"last", b"other")


class WithHead(Scripted):
    """It keeps a file of its own beside the model."""

    found: tuple[str, ...] = ()

    def _save(self, output_dir: str, state_dict: Any = None) -> None:
        super()._save(output_dir, state_dict)
        Path(output_dir, "head").write_text(str(self.state.global_step))

    def _load_from_checkpoint(self, folder: str) -> None:
        super()._load_from_checkpoint(folder)
        self.found += (Path(folder, "head").read_text(),)

    def _load_best_model(self) -> None:
        super()._load_best_model()
        self.found += (Path(self.state.best_model_checkpoint, "head").read_text(),)


def test_a_subclass_saves_and_loads_a_file_of_its_own(store: Store) -> None:
    for last, found in ((4, ("2",)), (6, ("4", "2"))):
        options: dict[str, Any] = {"eval_strategy": "steps", "eval_steps": 2}
        arguments = trainer(max_steps=last, load_best_model_at_end=True, **options).args
        run = WithHead(Model(), arguments, None, numbers(transform=as_input), [0])
        run.train(True)
        assert run.found == found
    assert run.state.best_model_checkpoint == "s3://runs/a/checkpoint-2"
    run.save_model()
    assert store.objects["runs/a/head"] == b"6"
