"""`strongroom.huggingface.Trainer` in one process. `test_finetune.py` has two ranks."""

from __future__ import annotations

import json
import signal
from pathlib import Path
from typing import Any

import pytest
import torch
import transformers
from counting import numbers, order
from fake import Store
from test_hugging_face import Model, as_input, fresh_accelerate  # noqa: F401

from strongroom.huggingface import Trainer, from_pretrained, save_pretrained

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
    Path("strongroom:").rmdir()


def test_a_model_replaces_one_with_other_shards() -> None:
    config = transformers.GPT2Config(vocab_size=50, n_positions=8, n_embd=8, n_layer=1, n_head=1)
    for size in ("1GB", "2KB", "1GB"):
        model = transformers.GPT2LMHeadModel(config)
        save_pretrained(model, "s3://runs/a", max_shard_size=size)
        found = from_pretrained(transformers.AutoModelForCausalLM, "s3://runs/a")
        torch.testing.assert_close(found.state_dict(), model.state_dict(), rtol=0, atol=0)
        assert found.name_or_path == "s3://runs/a"


def test_a_checkpoint_that_fewer_ranks_save_again_is_complete(store: Store) -> None:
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
