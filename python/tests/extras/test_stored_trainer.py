"""`strongroom.huggingface.Trainer` in one process. `test_finetune.py` has two ranks."""

from __future__ import annotations

import gc
import json
import signal
import uuid
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest
import torch
import transformers
from counting import Numbers, numbers, order
from fake import Store
from test_hugging_face import Model, as_input, fresh_accelerate  # noqa: F401

from strongroom import Client
from strongroom.errors import DamagedCheckpointError
from strongroom.huggingface import Trainer, from_pretrained, save_pretrained
from strongroom.huggingface.folder import MANIFEST
from strongroom.huggingface.scratch import PREFIX, scratch_folder
from strongroom.torch import MapDataset

pytestmark = pytest.mark.filterwarnings("ignore")


@pytest.fixture(autouse=True)
def no_local_files(store: Store, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    store.page = 1000
    monkeypatch.chdir(tmp_path)
    yield
    assert not list(tmp_path.iterdir())


class Scripted(Trainer):
    signal_at = 0

    def training_step(self, *more: Any) -> Any:
        if self.state.global_step + 1 == self.signal_at:
            signal.raise_signal(signal.SIGTERM)
        return super().training_step(*more)

    def evaluate(self, **_: Any) -> dict[str, float]:
        return {"eval_loss": abs(self.state.global_step - 2)}


def trainer(run: str = "a", **options: Any) -> Scripted:
    torch.manual_seed(0)
    usual = {"max_steps": 8, "save_steps": 2, "use_cpu": True, "lr_scheduler_type": "constant"}
    arguments = transformers.TrainingArguments(f"strongroom://runs/{run}", **usual | options)
    return Scripted(Model(), arguments, train_dataset=numbers(transform=as_input), eval_dataset=[0])


def steps(store: Store) -> set[int]:
    return {int(key.split("-")[1].split("/")[0]) for key in store.objects if "a/check" in key}


def test_a_run_resumes_from_its_newest_complete_checkpoint(store: Store) -> None:
    whole = trainer(save_total_limit=2)
    whole.train(True)
    assert steps(store) == {6, 8}
    del store.objects["runs/a/checkpoint-8/optimizer.pt"]
    for read in (order(1)[:8], []):
        resumed = trainer()
        resumed.train(True)
        assert resumed.model.read == read
        assert resumed.model.weight == whole.model.weight
    for start in (None, "s3://runs/a/checkpoint-6"):
        with pytest.raises(FileExistsError, match="checkpoint-8 is ahead"):
            trainer().train(start)
    assert trainer("b").train("s3://runs/a/checkpoint-6").global_step == 8


def test_the_best_checkpoint_outlives_sigterm_and_the_limit(store: Store) -> None:
    options: dict[str, Any] = {"eval_strategy": "steps", "eval_steps": 2, "save_total_limit": 2}
    stopped = trainer(load_best_model_at_end=True, **options)
    stopped.signal_at = 5
    with pytest.raises(SystemExit, match="143"):
        stopped.train()
    assert steps(store) == {2, 5}
    resumed, best = trainer(load_best_model_at_end=True, **options), trainer("b", max_steps=2)
    resumed.train(True)
    best.train()
    assert steps(store) == {2, 8}
    assert resumed.model.weight == best.model.weight


def test_all_that_trainer_writes_goes_to_the_store(store: Store) -> None:
    run = trainer()
    run.save_model()
    run.save_state()
    run.save_metrics("train", {"a": 1})
    run.save_metrics("eval", {"b": 2})
    assert json.loads(store.objects["runs/a/all_results.json"]) == {"a": 1, "b": 2}
    assert {"runs/a/model.safetensors", "runs/a/trainer_state.json"} < set(store.objects)
    own = run.args.output_dir
    for folder in (own, Path(own).absolute(), "strongroom://other/a"):
        with pytest.raises(ValueError, match="unencrypted local folder"):
            transformers.GPT2Config().save_pretrained(folder)


def test_a_model_replaces_one_with_other_shards() -> None:
    config = transformers.GPT2Config(vocab_size=50, n_positions=8, n_embd=8, n_layer=1, n_head=1)
    for size in ("1GB", "2KB", "1GB"):
        model = transformers.GPT2LMHeadModel(config)
        save_pretrained(model, "s3://runs/a", max_shard_size=size)
        found = from_pretrained(transformers.AutoModelForCausalLM, "s3://runs/a")
        torch.testing.assert_close(found.state_dict(), model.state_dict(), rtol=0, atol=0)
        assert found.name_or_path == "s3://runs/a"


def test_only_an_offloaded_model_keeps_its_download() -> None:
    def kept() -> set[Path]:
        gc.collect()
        return set(Path("/dev/shm").glob(f"{PREFIX}*/*/{marker}"))

    config = transformers.GPT2Config(vocab_size=50, n_positions=8, n_embd=8, n_layer=1, n_head=1)
    model, tokens = transformers.GPT2LMHeadModel(config).eval(), torch.tensor([[1, 2]])
    save_pretrained(model, "s3://runs/a")
    Client().s3.put_object(Bucket="runs", Key=f"a/{(marker := uuid.uuid4().hex)}", Body=b"")
    found = from_pretrained(transformers.AutoModelForCausalLM, "s3://runs/a")
    assert not kept()
    places = dict.fromkeys(
        ["lm_head", *(f"transformer.{it}" for it in ("wte", "wpe", "ln_f"))], "cpu"
    )
    with scratch_folder() as spare:
        options = {"device_map": places | {"transformer.h": "disk"}, "offload_folder": str(spare)}
        found = from_pretrained(transformers.AutoModelForCausalLM, "s3://runs/a", **options)
        torch.testing.assert_close(found(tokens).logits, model(tokens).logits)
    del found
    assert not kept()


@pytest.mark.parametrize("is_lost", [True, False])
def test_a_checkpoint_that_fewer_ranks_save_again_is_complete(store: Store, is_lost: bool) -> None:
    if not is_lost:
        store.put("runs", "a/checkpoint-8/rng_state_3.pth", b"changed")
    manifest = {"files": {"rng_state_3.pth": ["rng_state_3.pth", 0]}}
    store.put("runs", "a/checkpoint-8/.strongroom/manifest.json", json.dumps(manifest).encode())
    trainer(save_total_limit=1).train(True)
    resumed = trainer()
    resumed.train(True)
    assert resumed.model.read == []


def test_a_best_checkpoint_of_another_run_outlives_sigterm() -> None:
    options: dict[str, Any] = {"eval_strategy": "steps", "eval_steps": 2}
    options["load_best_model_at_end"] = True
    first = trainer(**options)
    first.train()
    stopped = trainer("b", **options)
    stopped.signal_at = 7
    with pytest.raises(SystemExit, match="143"):
        stopped.train("s3://runs/a/checkpoint-6")
    resumed = trainer("b", **options)
    resumed.train(True)
    assert resumed.model.weight == first.model.weight


class Noisy(torch.nn.Linear):
    """Each step makes the evaluation worse. Both draw random numbers."""

    def forward(self, x: torch.Tensor, labels: torch.Tensor) -> Any:  # type: ignore[override]
        return {"loss": (super().forward(x) + torch.rand(1) - labels).square().mean()}


class Epochs(transformers.TrainerCallback):
    def __init__(self, signal_at: int) -> None:
        self.signal_at = signal_at
        self.ended: list[int] = []

    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if state.global_step == self.signal_at:
            signal.raise_signal(signal.SIGTERM)

    def on_epoch_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        self.ended.append(state.global_step)


@pytest.mark.parametrize(
    ("options", "patience"),
    [
        ({"save_strategy": "epoch", "load_best_model_at_end": True, "save_total_limit": 1}, 9),
        ({"save_strategy": "epoch", "restore_callback_states_from_checkpoint": True}, 1),
        ({"save_steps": 2}, 9),
    ],
)
@pytest.mark.parametrize("signal_at", [2, 4])
def test_sigterm_in_the_last_step_of_an_epoch_loses_no_evaluation(
    options: dict[str, Any], patience: int, signal_at: int
) -> None:
    """The stopped run saves without waiting for that evaluation."""

    def noisy(run: str, epochs: Epochs) -> Trainer:
        torch.manual_seed(0)
        arguments = transformers.TrainingArguments(
            f"s3://runs/{run}",
            per_device_train_batch_size=2,
            learning_rate=1.0,
            eval_strategy="epoch",
            logging_strategy="epoch",
            metric_for_best_model="loss",
            use_cpu=True,
            **options,
        )
        train, held_out = ([{"x": [1.0], "labels": [y]}] * 4 for y in (9.0, -9.0))
        callbacks = [epochs, transformers.EarlyStoppingCallback(patience)]
        return Trainer(Noisy(1, 1), arguments, None, train, held_out, callbacks=callbacks)

    def result(run: Trainer) -> Any:
        losses = [(it["step"], it.get("loss"), it.get("eval_loss")) for it in run.state.log_history]
        return losses, Path(run.state.best_model_checkpoint or "").name, run.model.weight.item()

    calm, broken = Epochs(0), Epochs(signal_at)
    (whole := noisy("a", calm)).train(True)
    with pytest.raises(SystemExit, match="143"):
        noisy("b", broken).train(True)
    assert signal_at not in broken.ended
    (resumed := noisy("b", broken)).train(True)
    assert broken.ended == calm.ended == [2, 4, 6][: patience + 1]
    assert result(resumed) == result(whole)


@pytest.mark.parametrize("lost", [["optimizer.pt"], ["trainer_state.json", MANIFEST]])
@pytest.mark.parametrize("start", [True, None])
def test_damaged_checkpoints_send_no_run_to_step_0(
    store: Store, lost: list[str], start: bool | None
) -> None:
    trainer(save_total_limit=1).train()
    for name in lost:
        del store.objects[f"runs/a/checkpoint-8/{name}"]
    before = dict(store.objects)
    with pytest.raises(DamagedCheckpointError, match=f"checkpoint-8 lacks {lost[0]}"):
        trainer(save_total_limit=1).train(start)
    assert store.objects == before


def test_a_checkpoint_with_changed_bytes_is_skipped_and_saved_again(
    store: Store, caplog: pytest.LogCaptureFixture
) -> None:
    def damage(*checkpoints: int) -> None:
        for step in checkpoints:
            store.put("runs", f"a/checkpoint-{step}/model.safetensors", b"other")

    (whole := trainer()).train()
    damage(6, 8)
    with pytest.raises(DamagedCheckpointError, match="Restore the file"):
        trainer("b").train("s3://runs/a/checkpoint-8")
    for read in (order(0, 1)[16:31], []):
        (resumed := trainer()).train(True)
        assert resumed.model.read == read
        assert resumed.model.weight == whole.model.weight
    assert "skipped: s3://runs/a/checkpoint-6/model.safetensors has changed" in caplog.text
    damage(2, 4, 6, 8)
    before = dict(store.objects)
    with pytest.raises(DamagedCheckpointError, match="checkpoint-8/model.* go back to step 0"):
        trainer().train(True)
    assert store.objects == before


def test_the_limit_deletes_no_checkpoint_of_an_earlier_run(store: Store) -> None:
    trainer(max_steps=4).train()
    trainer("b", max_steps=6).train()
    trainer(max_steps=10, save_total_limit=2).train("s3://runs/b/checkpoint-6")
    assert steps(store) == {2, 4, 8, 10}
    trainer(max_steps=14, save_total_limit=1).train(True)
    assert steps(store) == {2, 4, 14}


def test_the_limit_deletes_unfinished_saves_and_ancestors_that_record_no_line(store: Store) -> None:
    trainer(max_steps=4).train()
    state = json.loads(store.objects["runs/a/checkpoint-4/trainer_state.json"])
    record = state["stateful_callbacks"].pop("strongroom.huggingface.Trainer")
    assert record == {"run": "s3://runs/a", "line": [2, 4], "epoch_is_open": True, "shape": None}
    del store.objects[f"runs/a/checkpoint-4/{MANIFEST}"]
    store.put("runs", "a/checkpoint-4/trainer_state.json", json.dumps(state).encode())
    store.put("runs", f"a/checkpoint-5/{MANIFEST}", b'{"files": {"trainer_state.json": null}}')
    trainer(save_total_limit=2).train(True)
    assert steps(store) == {6, 8}


def test_a_save_replaces_no_checkpoint_of_a_run_beside_it(store: Store) -> None:
    class Other(transformers.TrainerCallback):
        def on_train_begin(self, *_: Any, **__: Any) -> None:
            trainer(max_steps=4, save_steps=4).train()

    run = trainer(save_total_limit=1)
    run.add_callback(Other())
    with pytest.raises(FileExistsError, match="checkpoint-4 belongs to another run"):
        run.train()
    assert steps(store) == {2, 4}


@pytest.mark.parametrize("step", [3, 4])
def test_a_save_of_another_run_that_was_unfinished_at_the_start_stays(
    store: Store, step: int
) -> None:
    trainer(max_steps=step, save_steps=step).train()
    finished = dict(store.objects)
    store.objects.clear()
    manifest = b'{"files": {"trainer_state.json": null}}'
    store.put("runs", f"a/checkpoint-{step}/{MANIFEST}", manifest)

    class Other(transformers.TrainerCallback):
        def on_step_begin(self, args: Any, state: Any, *_: Any, **__: Any) -> None:
            if state.global_step == 2:
                for path, body in finished.items():
                    store.put("runs", path.removeprefix("runs/"), body)

    run = trainer(max_steps=4, save_total_limit=1)
    run.add_callback(Other())
    with pytest.raises(FileExistsError) if step == 4 else nullcontext():
        run.train()
    assert finished.items() <= store.objects.items()


def test_the_last_model_does_not_pass_for_a_lost_best_one(store: Store) -> None:
    options: dict[str, Any] = {"eval_strategy": "steps", "eval_steps": 2}
    trainer(max_steps=4, load_best_model_at_end=True, **options).train()
    del store.objects["runs/a/checkpoint-2/model.safetensors"]
    with pytest.raises(FileNotFoundError, match="best checkpoint s3://runs/a/checkpoint-2"):
        trainer(load_best_model_at_end=True, **options).train(True)
    assert trainer(**options).train(True).global_step == 8


@pytest.mark.parametrize(("length", "batch_size"), [(24, 4), (23, 2)])
def test_a_map_dataset_resumes_only_with_the_same_steps(length: int, batch_size: int) -> None:
    def train(length: int, batch_size: int, **options: Any) -> Any:
        run = trainer(per_device_train_batch_size=batch_size, **options)
        run.train_dataset = MapDataset(Numbers(length), as_input)
        return run.train(True).global_step

    assert train(23, 4, max_steps=2) == 2
    with pytest.raises(ValueError, match="would repeat or skip samples"):
        train(length, batch_size)
    assert train(23, 4, max_steps=4) == 4
    assert train(length, batch_size, ignore_data_skip=True) == 8
