"""lora.py MODEL BUCKET RUN: trains a LoRA adapter with TRL. See docs/training/README.md."""

import sys

import peft
import torch
import transformers
import trl

from strongroom import Lines
from strongroom.huggingface import Trainer, from_pretrained
from strongroom.torch import StreamingDataset

ADAPTER = peft.LoraConfig(task_type="CAUSAL_LM")


class SFTTrainer(Trainer, trl.SFTTrainer):
    pass


def configure(run: str) -> trl.SFTConfig:
    return trl.SFTConfig(
        output_dir=run,
        max_steps=30,
        save_steps=10,
        save_total_limit=2,
        learning_rate=1e-3,
        logging_steps=1,
        disable_tqdm=True,
        dataloader_num_workers=1,
        use_cpu=not torch.cuda.is_available(),
    )


def main(model: str, bucket: str, run: str) -> None:
    arguments = configure(run)
    trainer = SFTTrainer(
        from_pretrained(transformers.AutoModelForCausalLM, model),
        arguments,
        train_dataset=StreamingDataset(Lines(bucket, "train/"), 4 // arguments.world_size),
        peft_config=ADAPTER,
    )
    trainer.train(resume_from_checkpoint=True)
    trainer.save_model()


if __name__ == "__main__":
    main(*sys.argv[1:])
