# mypy: allow-untyped-calls, disable-error-code="var-annotated, dict-item, arg-type"
"""TRL and TensorBoard with `strongroom.huggingface.Trainer`. `test_lora.py` has two ranks."""

from __future__ import annotations

import json
import pickle
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import datasets
import peft
import pytest
import torch
import transformers
import trl
from accelerate.state import AcceleratorState, GradientState
from fake import Store, serve
from finetuning import tiny_llama
from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

from strongroom import Lines
from strongroom.huggingface import Trainer, from_pretrained, save_pretrained
from strongroom.torch import MapDataset, StreamingDataset

pytestmark = pytest.mark.filterwarnings("ignore")
KIND = transformers.AutoModelForCausalLM


class SFT(Trainer, trl.SFTTrainer):
    pass


class DPO(Trainer, trl.DPOTrainer):
    pass


def says(role: str, text: str) -> list[dict[str, str]]:
    return [{"role": role, "content": text}]


FORMATS = {
    "text": lambda q, a, _: {"text": q + a},
    "messages": lambda q, a, _: {"messages": says("user", q) + says("assistant", a)},
    "from and value": lambda q, a, _: {
        "conversations": [{"from": "user", "value": q}, {"from": "assistant", "value": a}]
    },
    "completion": lambda q, a, _: {"prompt": q, "completion": a},
    "chat completion": lambda q, a, _: {
        "prompt": says("user", q),
        "completion": says("assistant", a),
    },
    "pairs": lambda q, a, b: {"prompt": q, "chosen": a, "rejected": b},
    "chat pairs": lambda q, a, b: {
        "chosen": says("user", q) + says("assistant", a),
        "rejected": says("user", q) + says("assistant", b),
    },
}


@pytest.fixture(autouse=True)
def base(store: Store, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """A model, in a folder and in `s3://models/base`. The working folder must stay empty."""
    store.page = 1000
    folder = tiny_llama(tmp_path / "base")
    for file in Path(folder).iterdir():
        store.put("models", f"base/{file.name}", file.read_bytes())
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")
    yield folder
    AcceleratorState._reset_state(reset_partial_state=True)
    GradientState._reset_state()
    assert not list((tmp_path / "work").iterdir())


def rows_of(format: str) -> list[dict[str, Any]]:
    return [FORMATS[format](f"{n} plus " * (n % 3) + "1 is", f" {n + 1}", " 0") for n in range(7)]


def lines(store: Store, rows: list[Any]) -> Lines:
    store.put("corpus", "train/0.jsonl", "".join(json.dumps(it) + "\n" for it in rows).encode())
    return Lines("corpus", "train/")


def config(format: str, run: str, **options: Any) -> Any:
    usual = {"max_steps": 4, "per_device_train_batch_size": 2, "learning_rate": 0.01}
    usual |= {"use_cpu": True, "train_sampling_strategy": "sequential"}
    return (trl.DPOConfig if "pairs" in format else trl.SFTConfig)(run, **usual | options)


def stored(format: str, train: Any, run: str = "a", model: Any = None, **options: Any) -> Any:
    own = {name: options.pop(name) for name in ("peft_config", "eval_dataset") if name in options}
    return (DPO if "pairs" in format else SFT)(
        model or from_pretrained(KIND, "s3://models/base"),
        args=config(format, f"s3://runs/{run}", **options),
        train_dataset=train,
        **own,
    )


def assert_same_weights(found: Any, wanted: Any) -> None:
    torch.testing.assert_close(found.state_dict(), wanted.state_dict(), rtol=0, atol=0)


def test_a_subclass_of_trl_may_take_other_parameters(store: Store, base: str) -> None:
    class Distilling(trl.SFTTrainer):
        def __init__(self, teacher: str, student: Any, settings: Any, texts: Any) -> None:
            super().__init__(student, settings, train_dataset=texts)
            self.teacher = teacher

    class Own(Trainer, Distilling):
        pass

    texts = StreamingDataset(lines(store, rows_of("text")), 2)
    usual = stored("text", texts, "a")
    run = Own("teacher", usual.model, usual.args, texts)
    assert run.train().global_step and run.teacher == "teacher"


class Preempt(transformers.TrainerCallback):
    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if state.global_step == 2:
            signal.raise_signal(signal.SIGTERM)


@pytest.mark.parametrize("format", FORMATS)
def test_both_data_sets_train_and_evaluate_as_trl_does_from_local_folders(
    store: Store, base: str, tmp_path: Path, format: str
) -> None:
    rows = datasets.Dataset.from_list(rows_of(format))
    local = (trl.DPOTrainer if "pairs" in format else trl.SFTTrainer)(
        KIND.from_pretrained(base),
        args=config(format, str(tmp_path / "run"), save_strategy="no"),
        train_dataset=rows,
    )
    local.train()
    assert not torch.equal(local.model.lm_head.weight, KIND.from_pretrained(base).lm_head.weight)
    loss, samples = local.evaluate(rows)["eval_loss"], lines(store, rows_of(format))
    held_out = MapDataset(samples)
    for name, train in {"a": StreamingDataset(samples, 2, shuffle=False), "b": held_out}.items():
        run = stored(format, train, name, eval_dataset={"own": held_out})
        run.train()
        assert_same_weights(run.model, local.model)
        assert run.evaluate()["eval_own_loss"] == run.evaluate(held_out)["eval_loss"] == loss
    assert held_out[0] == rows_of(format)[0]
    # As for a spawned worker.
    transform = pickle.loads(pickle.dumps(run.train_dataset.transform))
    assert transform(samples[1]) == run.train_dataset[1]


@pytest.mark.parametrize("adapter", ["none", "new", "trained"])
def test_dpo_resumes_with_its_policy_and_its_reference(store: Store, adapter: str) -> None:
    """TRL copies a trained adapter, so that a checkpoint has two adapters."""

    def dpo(run: str) -> Any:
        torch.manual_seed(0)
        model = from_pretrained(KIND, "s3://models/base")
        if adapter == "trained":
            model = peft.get_peft_model(model, peft.LoraConfig(init_lora_weights=False))
        train = StreamingDataset(lines(store, rows_of("pairs")), 2)
        new = peft.LoraConfig() if adapter == "new" else None
        return stored("pairs", train, run, model, peft_config=new)

    (whole := dpo("a")).train()
    (stopped := dpo("b")).add_callback(Preempt())
    with pytest.raises(SystemExit, match="143"):
        stopped.train()
    (resumed := dpo("b")).train(True)
    assert_same_weights(resumed.model, whole.model)


@pytest.mark.parametrize("format", ["completion", "pairs"])
def test_a_sample_that_trl_would_drop_has_no_gradient(store: Store, base: str, format: str) -> None:
    samples = lines(store, [FORMATS[format]("1 plus " * 9, " 2", " 3")] * 2)
    run = stored(format, StreamingDataset(samples, 1), max_length=8)
    run.train()
    assert_same_weights(run.model, KIND.from_pretrained(base))


def test_prepared_samples_and_plain_arguments_are_taken(store: Store) -> None:
    samples = lines(store, [{"input_ids": [3, 4, 5], "labels": [3, 4, 5]}] * 4)
    skip = {"dataset_kwargs": {"skip_prepare_dataset": True}}
    run = stored("text", StreamingDataset(samples, 2), **skip)
    assert run.train().global_step == 4
    assert run.evaluate(MapDataset(samples))["eval_loss"] > 0
    plain = transformers.TrainingArguments("s3://runs/b", max_steps=1, use_cpu=True)
    SFT(from_pretrained(KIND, "s3://models/base"), plain, None, MapDataset(samples)).train()
    assert "runs/b/checkpoint-1/model.safetensors" in store.objects


def test_what_cannot_work_is_refused(store: Store) -> None:
    samples = lines(store, rows_of("text") + rows_of("completion"))
    train = StreamingDataset(samples, 4, shuffle=False)
    for format, option in [("text", "packing"), ("pairs", "precompute_ref_log_probs")]:
        with pytest.raises(ValueError, match=f"remove {option}=True"):
            stored(format, train, **{option: True})
    with pytest.raises(ValueError, match="remove sync_ref_model=True"):
        stored("pairs", train, sync_ref_model=True)
    with pytest.raises(TypeError, match="pass a MapDataset"):
        stored("text", train, eval_dataset=train)
    with pytest.raises(TypeError, match="not a str"):
        stored("text", MapDataset(samples, str))
    with pytest.raises(ValueError, match="Pass the model that"):
        stored("text", train, model="s3://models/base")
    with pytest.raises(ValueError, match="samples of one format"):
        stored("text", train).train()


def test_all_of_an_output_dir_goes_to_one_store(
    store: Store, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def sft() -> Any:
        train = StreamingDataset(lines(store, rows_of("text")), 2)
        options = {"report_to": "tensorboard", "logging_steps": 1, "peft_config": peft.LoraConfig()}
        return stored("text", train, **options)

    with serve() as other:
        monkeypatch.setenv("STRONGROOM_ENDPOINTS", store.url)
        monkeypatch.setenv("AWS_ENDPOINT_URL", other.url)
        (stopped := sft()).add_callback(Preempt())
        with pytest.raises(SystemExit, match="143"):
            stopped.train()
        (resumed := sft()).train(True)
        resumed.evaluate(MapDataset(Lines("corpus", "train/")))
        resumed.save_model()
        assert not (other.requests or other.objects)
    (tmp_path / "logs").mkdir()
    for key, content in store.objects.items():
        if key.startswith("runs/a/runs/"):
            (tmp_path / "logs" / Path(key).name).write_bytes(content)
    logs = EventAccumulator(str(tmp_path / "logs")).Reload()
    assert [it.step for it in logs.Scalars("train/loss")] == [1, 2, 3, 4]
    assert [it.step for it in logs.Scalars("eval/loss")] == [4]
    card = store.objects["runs/a/README.md"].decode()
    assert "Model Card for a\n" in card and "library_name: peft" in card


def test_completions_and_averaged_weights_go_to_the_store(store: Store, base: str) -> None:
    class GRPO(Trainer, trl.GRPOTrainer):
        pass

    def reward(completions: list[str], **_: Any) -> list[float]:
        return [float(len(it)) for it in completions]

    arguments = trl.GRPOConfig(
        "strongroom://runs/a",
        max_steps=2,
        logging_steps=1,
        log_completions=True,
        per_device_train_batch_size=2,
        num_generations=2,
        max_completion_length=2,
        use_cpu=True,
    )
    prompts = datasets.Dataset.from_dict({"prompt": ["1 plus 1 is"] * 2})
    model, callbacks = KIND.from_pretrained(base), [trl.BEMACallback()]
    GRPO(model, reward, arguments, prompts, callbacks=callbacks).train()
    wanted = {f"runs/a/completions/completions_0000{step}.parquet" for step in (1, 2)}
    assert wanted | {"runs/a/bema/model.safetensors"} < set(store.objects)


@pytest.mark.parametrize("is_merged", [False, True])
def test_dpo_begins_from_an_adapter_and_its_tokenizer(store: Store, is_merged: bool) -> None:
    tokenizer = from_pretrained(transformers.AutoTokenizer, "s3://models/base")
    tokenizer.add_tokens(["<tool>"])
    model = from_pretrained(KIND, "s3://models/base")
    model.resize_token_embeddings(len(tokenizer), mean_resizing=False)
    config = peft.LoraConfig(r=2, task_type="CAUSAL_LM", init_lora_weights=False)
    for part in (peft.get_peft_model(model, config), tokenizer):
        save_pretrained(part, "s3://runs/sft")
    model = from_pretrained(peft.AutoPeftModelForCausalLM, "s3://runs/sft", is_trainable=True)
    model = model.merge_and_unload() if is_merged else model
    store.put("corpus", "0.jsonl", json.dumps(FORMATS["pairs"]("a", "<tool>", "b")).encode())
    arguments = trl.DPOConfig("s3://runs/dpo", use_cpu=True, bf16=False)
    trainer = DPO(model, args=arguments, train_dataset=MapDataset(Lines("corpus")))
    assert len(trainer.processing_class) == len(tokenizer)
    if is_merged:
        torch.testing.assert_close(trainer.ref_model.state_dict(), model.state_dict())


def test_dpo_refers_to_a_model_that_was_merged_and_saved_without_a_tokenizer(store: Store) -> None:
    adapter = peft.LoraConfig(r=2, task_type="CAUSAL_LM", init_lora_weights=False)
    tuned = peft.get_peft_model(from_pretrained(KIND, "s3://models/base"), adapter)
    save_pretrained(merged := tuned.merge_and_unload(), "s3://runs/merged")
    trainer = stored("pairs", MapDataset(lines(store, rows_of("pairs"))), model=merged)
    assert_same_weights(trainer.ref_model, merged)
