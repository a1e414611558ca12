"""TRL on two ranks: `examples/finetune/lora.py` as docs/training/README.md runs it, and DPO.

The ranks also run this file. It needs the program in `STRONGROOM_BIN`.
"""

from __future__ import annotations

import json
import os
import runpy
import sys
from pathlib import Path
from typing import Any

import datasets
import peft
import pytest
import torch
import transformers
import trl
from fake import Store
from finetuning import EXAMPLE, add_file, import_folder, run_job, tiny_llama

from strongroom import Client, Lines
from strongroom.huggingface import Trainer, from_pretrained
from strongroom.torch import StreamingDataset

KIND = transformers.AutoModelForCausalLM
TORCHRUN = ["torchrun", "--nproc-per-node=2"]


@pytest.fixture(autouse=True)
def ranks_find_the_helpers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[1]), prepend=os.pathsep)


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
def test_a_preempted_job_ends_with_the_adapter_of_a_run_from_local_folders(
    bucket: str, tmp_path: Path
) -> None:
    """Method: TRL's own trainer gets the same samples in the same order, from a local file."""
    base, run = tiny_llama(tmp_path / "base"), f"s3://{bucket}/run"
    import_folder(base, f"{bucket}-model", "v1")
    job = [*TORCHRUN, str(EXAMPLE / "lora.py"), f"s3://{bucket}-model--v1"]
    add_file(tmp_path / "corpus", bucket, 1)
    run_job(tmp_path / "first", [*job, f"{bucket}-texts--v1", run], preempted_at=12)
    assert "run/adapter_config.json" not in Client().keys(bucket, "run/")
    add_file(tmp_path / "corpus", bucket, 2)
    assert 0 < run_job(tmp_path / "second", [*job, f"{bucket}-texts--v2", run]) <= 30 - 12

    epochs: Any = StreamingDataset(Lines(f"{bucket}-texts--v1", "train/"), 4)
    samples = [sample for _ in range(4) for batch in epochs for sample in batch]
    (tmp_path / "samples.json").write_text(json.dumps(samples))
    assert run_job(tmp_path / "local", [*TORCHRUN, __file__, "locally", str(tmp_path)]) == 30

    found = from_pretrained(peft.AutoPeftModelForCausalLM, run).state_dict()
    wanted = peft.AutoPeftModelForCausalLM.from_pretrained(tmp_path / "run").state_dict()
    torch.testing.assert_close(found, wanted, rtol=0, atol=0)
    assert any(weights.any() for name, weights in found.items() if "lora_B" in name)


def locally(top: str) -> None:
    example = runpy.run_path(str(EXAMPLE / "lora.py"))
    arguments = example["configure"](f"{top}/run")
    arguments.per_device_train_batch_size, arguments.train_sampling_strategy = 2, "sequential"
    samples = datasets.Dataset.from_list(json.loads(Path(top, "samples.json").read_text()))
    model = KIND.from_pretrained(f"{top}/base")
    trainer = trl.SFTTrainer(model, arguments, None, samples, peft_config=example["ADAPTER"])
    trainer.train()
    trainer.save_model()


def test_dpo_takes_batches_that_differ_among_the_ranks(store: Store, tmp_path: Path) -> None:
    """The epoch's last step has three samples."""
    for file in Path(tiny_llama(tmp_path / "base")).iterdir():
        store.put("models", f"base/{file.name}", file.read_bytes())
    store.put("corpus", "0.jsonl", b'{"prompt": "1 is", "chosen": " 1", "rejected": " 2"}\n' * 7)
    assert run_job(tmp_path / "job", [*TORCHRUN, __file__, "dpo", "s3://runs/a"]) == 2
    last = json.loads(store.objects["runs/a/checkpoint-2/trainer_state.json"])["log_history"][-1]
    # The samples are equal, so padding would lower the mean.
    assert last["rewards/accuracies"] == 1


def dpo(run: str) -> None:
    class DPOTrainer(Trainer, trl.DPOTrainer):
        pass

    options = {"logging_steps": 1, "disable_tqdm": True, "use_cpu": True}
    arguments = trl.DPOConfig(run, num_train_epochs=1, learning_rate=0.01, **options)
    pairs: Any = StreamingDataset(Lines("corpus", "0.jsonl"), 2)
    DPOTrainer(from_pretrained(KIND, "s3://models/base"), None, arguments, None, pairs).train()


if __name__ == "__main__":
    {"locally": locally, "dpo": dpo}[sys.argv[1]](sys.argv[2])
