"""Ordinary training code. `make FOLDER` writes its data; `use FOLDER` prints what it computes."""

import hashlib
import sys
from pathlib import Path

import numpy
import torch
from PIL import Image
from torchvision import datasets, transforms
from transformers import AutoModelForCausalLM, GPT2Config, GPT2LMHeadModel


def make(folder):
    pixels = numpy.random.default_rng(0)
    for number in range(3000):
        path = folder / f"images/class{number % 10}/{number}.png"
        path.parent.mkdir(parents=True, exist_ok=True)
        Image.fromarray(pixels.integers(0, 256, (32, 32, 3), "uint8")).save(path)
    config = GPT2Config(n_layer=4, n_embd=256, n_head=4)
    GPT2LMHeadModel(config).save_pretrained(folder / "model", max_shard_size="20MB")
    pixels.integers(0, 50_000, 5_000_000, "uint16").tofile(folder / "tokens.bin")


def use(folder):
    torch.manual_seed(0)
    images = datasets.ImageFolder(folder / "images", transforms.ToTensor())
    digest = hashlib.sha256()
    for shuffle in (True, False):
        loader = torch.utils.data.DataLoader(images, 32, shuffle=shuffle, num_workers=4)
        for number, batch in enumerate(loader):
            digest.update(b"".join(it.numpy().tobytes() for it in batch))
            if shuffle and number == 5:
                print("reading images", flush=True)
    print(len(images), images.classes, digest.hexdigest())
    print("reading the model", flush=True)
    model = AutoModelForCausalLM.from_pretrained(folder / "model")
    tokens = numpy.memmap(folder / "tokens.bin", "uint16", "r")[::100_000].astype("int64")
    logits = model(torch.from_numpy(tokens)[None]).logits
    print(hashlib.sha256(logits.detach().numpy().tobytes()).hexdigest())


if __name__ == "__main__":
    {"make": make, "use": use}[sys.argv[1]](Path(sys.argv[2]))
