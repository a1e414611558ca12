"""finetune.py MODEL_FOLDER BUCKET RUN: fine-tunes a language model. See docs/training/README.md."""

import sys
from functools import partial
from typing import Any

import torch
import transformers

from strongroom import Lines
from strongroom.huggingface import Trainer
from strongroom.torch import StreamingDataset


def encode(tokenizer: Any, line: dict[str, str]) -> Any:
    return tokenizer(line["text"], truncation=True, max_length=64)


def main(folder: str, bucket: str, run: str) -> None:
    arguments = transformers.TrainingArguments(
        output_dir=run,
        max_steps=30,
        save_steps=10,
        save_total_limit=2,
        logging_steps=1,
        disable_tqdm=True,
        dataloader_num_workers=1,
        use_cpu=not torch.cuda.is_available(),
    )
    tokenizer = transformers.AutoTokenizer.from_pretrained(folder)
    tokenizer.pad_token = tokenizer.eos_token
    lines, batch_size = Lines(bucket, "train/"), 4 // arguments.world_size
    trainer = Trainer(
        transformers.AutoModelForCausalLM.from_pretrained(folder),
        arguments,
        train_dataset=StreamingDataset(lines, batch_size, partial(encode, tokenizer)),
        data_collator=transformers.DataCollatorForLanguageModeling(tokenizer, mlm=False),
        processing_class=tokenizer,
    )
    trainer.train(resume_from_checkpoint=True)
    trainer.save_model()


if __name__ == "__main__":
    main(*sys.argv[1:])
