"""Adapters of PEFT with a base model from the store are saved and loaded as with local folders."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import huggingface_hub
import peft
import pytest
import safetensors.torch
import tokenizers
import torch
import transformers
from fake import Store
from inputs import A, B, forget_inputs, noted, put_versions, record, saved
from peft import get_peft_model_state_dict

from strongroom import note_input
from strongroom.huggingface import Trainer, from_pretrained, save_pretrained, scratch

pytestmark = pytest.mark.filterwarnings("ignore")
Auto = transformers.AutoModelForCausalLM
BASE, ADAPTER = "s3://runs/base", "s3://runs/adapter"


@pytest.fixture(autouse=True)
def no_hub_and_no_scratch_path(store: Store, monkeypatch: pytest.MonkeyPatch) -> Any:
    store.page = 1000
    asked: list[str] = []

    def refuse(name: str) -> None:
        asked.append(str(name))
        raise huggingface_hub.errors.HFValidationError(name)

    monkeypatch.setattr(huggingface_hub.utils._validators, "validate_repo_id", refuse)
    monkeypatch.delenv("HF_HUB_OFFLINE", raising=False)
    yield
    assert not [name for name in asked if "://" in name]
    assert not [key for key, it in store.objects.items() if scratch.PREFIX.encode() in it]


def new_base(tied: bool = False) -> Any:
    torch.manual_seed(0)
    sizes = {"hidden_size": 8, "intermediate_size": 8, "num_attention_heads": 2}
    config = transformers.LlamaConfig(
        vocab_size=50, num_hidden_layers=1, tie_word_embeddings=tied, **sizes
    )
    model = transformers.LlamaForCausalLM(config)
    save_pretrained(model, BASE)
    return model


def adapt(model: Any, tokens: int, **options: Any) -> Any:
    """As if it were trained."""
    torch.manual_seed(1)
    model.resize_token_embeddings(tokens, mean_resizing=False)
    usual = {"r": 2, "target_modules": ["q_proj"], "task_type": "CAUSAL_LM"}
    model = peft.get_peft_model(model, peft.LoraConfig(**usual | options))
    for weight in model.parameters():
        if weight.requires_grad:
            torch.nn.init.normal_(weight)
    return model.eval()


def logits(model: Any) -> Any:
    return model(torch.arange(model.config.vocab_size)[None]).logits


def saved_weights(store: Store, folder: str = "adapter") -> Any:
    return safetensors.torch.load(store.objects[f"runs/{folder}/adapter_model.safetensors"])


def each_way() -> list[Any]:
    return [
        from_pretrained(Auto, ADAPTER),
        from_pretrained(peft.AutoPeftModelForCausalLM, ADAPTER),
        from_pretrained(peft.PeftModel, from_pretrained(Auto, BASE), ADAPTER),
    ]


@pytest.mark.parametrize("tied", [False, True])
@pytest.mark.parametrize(
    ("tokens", "options"),
    [
        (50, {}),
        (54, {}),
        (46, {}),
        (54, {"task_type": None}),
        (50, {"target_modules": ["q_proj", "embed_tokens"]}),
        (54, {"target_modules": ["lm_head", "embed_tokens"]}),
        (54, {"modules_to_save": ["embed_tokens", "lm_head"]}),
        (54, {"trainable_token_indices": [50, 53]}),
    ],
    ids=str,
)
def test_an_adapter_is_saved_as_with_a_folder_and_loads_in_each_way(
    store: Store, tmp_path: Path, tied: bool, tokens: int, options: dict[str, Any]
) -> None:
    new_base(tied).save_pretrained(tmp_path / "base")
    local = adapt(Auto.from_pretrained(tmp_path / "base"), tokens, **options)
    local.save_pretrained(tmp_path / "adapter")
    wanted = safetensors.torch.load_file(tmp_path / "adapter/adapter_model.safetensors")
    save_pretrained(adapt(from_pretrained(Auto, BASE), tokens, **options), ADAPTER)
    torch.testing.assert_close(saved_weights(store), wanted, rtol=0, atol=0)
    for way, model in enumerate(each_way()):
        assert torch.equal(logits(model), logits(local)), way
        # Transformers cannot save the other adapters, wherever they are from.
        if way or not options:
            save_pretrained(model, f"s3://runs/{way}")
            config = json.loads(store.objects[f"runs/{way}/adapter_config.json"])
            assert config["base_model_name_or_path"] == BASE
            assert torch.equal(logits(from_pretrained(Auto, f"s3://runs/{way}")), logits(local))


@pytest.mark.parametrize("kind", [Auto, peft.AutoPeftModelForCausalLM])
def test_options_have_the_same_effect_as_with_folders(tmp_path: Path, kind: Any) -> None:
    new_base().save_pretrained(tmp_path / "base")
    adapt(Auto.from_pretrained(tmp_path / "base"), 50).save_pretrained(tmp_path / "adapter")
    save_pretrained(adapt(from_pretrained(Auto, BASE), 50), ADAPTER)
    options = {"dtype": "bfloat16", "adapter_name": "own"}
    found = from_pretrained(kind, ADAPTER, **options)
    wanted = kind.from_pretrained(tmp_path / "adapter", **options)
    assert type(found) is type(wanted) and found.training == wanted.training
    torch.testing.assert_close(found.state_dict(), wanted.state_dict(), rtol=0, atol=0)


def test_every_kind_of_save_keeps_added_tokens(store: Store, tmp_path: Path) -> None:
    new_base()
    model = adapt(from_pretrained(Auto, BASE), 54)
    store.objects.clear()
    model.save_pretrained(tmp_path)
    arguments = transformers.TrainingArguments(ADAPTER, max_steps=1, use_cpu=True)
    trainer = Trainer(model, arguments, train_dataset=[{"input_ids": [53, 1], "labels": [53, 1]}])
    trainer.train()
    trainer.save_model()
    for weights in (
        get_peft_model_state_dict(model),
        safetensors.torch.load_file(tmp_path / "adapter_model.safetensors"),
        saved_weights(store),
        saved_weights(store, "adapter/checkpoint-1"),
    ):
        assert len(weights["base_model.model.model.embed_tokens.weight"]) == 54


def test_a_tokenizer_beside_an_adapter_loads_without_weights(store: Store) -> None:
    new_base()
    words = tokenizers.models.WordLevel({str(it): it for it in range(52)}, unk_token="0")
    tokenizer = transformers.PreTrainedTokenizerFast(tokenizer_object=tokenizers.Tokenizer(words))
    save_pretrained(tokenizer, ADAPTER)
    save_pretrained(adapt(from_pretrained(Auto, BASE), 50), ADAPTER)
    assert from_pretrained(peft.AutoPeftModelForCausalLM, ADAPTER).config.vocab_size == 52
    store.withheld = {key for key in store.objects if key.endswith(".safetensors")}
    found = from_pretrained(transformers.AutoTokenizer, ADAPTER)
    assert (len(found), found.name_or_path) == (52, ADAPTER)
    save_pretrained(found, "s3://runs/again")
    assert from_pretrained(peft.PeftConfig, ADAPTER).base_model_name_or_path == BASE
    assert from_pretrained(transformers.AutoConfig, BASE).name_or_path == BASE


def test_a_processor_saves_no_path_of_the_files_that_it_was_made_from(store: Store) -> None:
    store.put("runs", "base/vocab.json", json.dumps({"a": 0, "b": 1, "ab": 2}).encode())
    store.put("runs", "base/merges.txt", b"#version: 0.2\na b\n")
    store.put("runs", "base/tokenizer_config.json", b'{"tokenizer_class": "WhisperTokenizer"}')
    save_pretrained(transformers.WhisperFeatureExtractor(), BASE)
    processor = from_pretrained(transformers.WhisperProcessor, BASE)
    assert processor.tokenizer.name_or_path == BASE
    save_pretrained(processor, ADAPTER)
    assert from_pretrained(transformers.AutoProcessor, ADAPTER).tokenizer.tokenize("ab") == ["ab"]


def test_a_wrong_class_and_a_lost_base_are_refused(store: Store) -> None:
    new_base()
    save_pretrained(adapt(from_pretrained(Auto, BASE), 50), ADAPTER)
    with pytest.raises(ValueError, match="whose task is CAUSAL_LM"):
        from_pretrained(peft.AutoPeftModelForSequenceClassification, ADAPTER)
    store.objects = {key: it for key, it in store.objects.items() if "/base/" not in key}
    with pytest.raises(FileNotFoundError, match=f"{BASE} has no complete model"):
        from_pretrained(Auto, ADAPTER)


def test_an_adapter_names_the_inputs_of_its_base(store: Store, tmp_path: Path) -> None:
    put_versions(store)
    note_input("a--v1")
    new_base().save_pretrained(tmp_path)
    forget_inputs()
    note_input("b--v1")
    save_pretrained(adapt(from_pretrained(Auto, BASE), 50), ADAPTER)
    assert saved(store, "runs/adapter") == record(A, B)
    forget_inputs()
    from_pretrained(Auto, ADAPTER)
    assert noted() == record(A, B)
    from_pretrained(peft.PeftModel, Auto.from_pretrained(tmp_path), ADAPTER)
    assert noted() == record(A, B, unversioned=True), "this base is from elsewhere"


def test_a_merged_model_replaces_its_adapter() -> None:
    new_base()
    tuned = adapt(from_pretrained(Auto, BASE), 50)
    save_pretrained(tuned, ADAPTER)
    save_pretrained(merged := tuned.merge_and_unload(), ADAPTER)
    torch.testing.assert_close(logits(from_pretrained(Auto, ADAPTER)), logits(merged))


@pytest.mark.parametrize("tokens", [54, 58])
@pytest.mark.parametrize("by_trainer", [False, True])
def test_an_adapter_names_the_last_save_of_its_base(
    store: Store, by_trainer: bool, tokens: int
) -> None:
    new_base()
    merged, address = adapt(from_pretrained(Auto, BASE), 54).merge_and_unload(), "s3://runs/merged"
    if by_trainer:
        Trainer(merged, transformers.TrainingArguments(address, use_cpu=True)).save_model()
    else:
        save_pretrained(merged, address)
    save_pretrained(second := adapt(merged, tokens), ADAPTER)
    assert torch.equal(logits(from_pretrained(Auto, ADAPTER)), logits(second))
    assert any("embed_tokens" in name for name in saved_weights(store)) == (tokens > 54)


def test_an_adapter_of_an_unsaved_merge_does_not_load_on_the_first_base(store: Store) -> None:
    def merged() -> Any:
        return adapt(from_pretrained(Auto, BASE), 50).merge_and_unload()

    new_base()
    save_pretrained(second := adapt(merged(), 50), ADAPTER)
    assert not any("embed_tokens" in name for name in saved_weights(store))
    for kind in (Auto, peft.AutoPeftModelForCausalLM):
        with pytest.raises(FileNotFoundError, match=f"{BASE} with a merged adapter, which was not"):
            from_pretrained(kind, ADAPTER)
    assert torch.equal(logits(from_pretrained(peft.PeftModel, merged(), ADAPTER)), logits(second))


def test_an_adapter_beside_a_base_is_no_part_of_that_base() -> None:
    new_base()
    save_pretrained(tuned := adapt(from_pretrained(Auto, BASE), 50), BASE)
    save_pretrained(from_pretrained(Auto, BASE), ADAPTER)
    for kind in (Auto, peft.AutoPeftModelForCausalLM):
        assert torch.equal(logits(from_pretrained(kind, ADAPTER)), logits(tuned))


@pytest.mark.parametrize(("strategy", "earlier"), [("steps", 0), ("no", 0), ("steps", 1)])
def test_a_run_whose_adapter_would_be_refused_trains_no_step(strategy: str, earlier: int) -> None:
    def trainer(run: str, last: int) -> Trainer:
        arguments = transformers.TrainingArguments(
            run, max_steps=last, save_strategy=strategy, use_cpu=True
        )
        samples = [{"input_ids": [2, 1], "labels": [2, 1]}]
        return Trainer(adapt(from_pretrained(Auto, BASE), 50), arguments, train_dataset=samples)

    whole = new_base()
    if earlier:
        trainer(ADAPTER, earlier).train()
    save_pretrained(whole, ADAPTER)
    with pytest.raises(FileExistsError, match=f"{ADAPTER} has a whole model"):
        (refused := trainer(ADAPTER, 2)).train(True)
    assert refused.state.global_step == earlier
    assert trainer(BASE, 1).train().global_step == 1
