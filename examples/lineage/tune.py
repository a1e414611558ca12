"""tune.py MODEL VERSION BUCKET: fine-tunes a model of bytes into `run-1/` of a new bucket."""

import sys
from typing import Any

import transformers

from strongroom import Client, Lines
from strongroom.huggingface import Trainer, from_pretrained
from strongroom.torch import StreamingDataset


def encode(row: dict[str, Any]) -> dict[str, list[int]]:
    tokens = list(row["text"].encode().ljust(24))
    return {"input_ids": tokens, "labels": tokens}


def main(base: str, version: str, bucket: str) -> None:
    Client().s3.create_bucket(Bucket=bucket)
    # The package notes both versions that it reads: the base model and the texts.
    trainer = Trainer(
        from_pretrained(transformers.AutoModelForCausalLM, base),
        transformers.TrainingArguments(f"s3://{bucket}/run-1", max_steps=6, use_cpu=True),
        train_dataset=StreamingDataset(Lines(version, "train/"), batch_size=5, transform=encode),
    )
    trainer.train()
    trainer.save_model()  # also writes the run's record, `.srinputs`


if __name__ == "__main__":
    main(*sys.argv[1:])
