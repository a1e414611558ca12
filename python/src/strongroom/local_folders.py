"""Keeps an address of the store from becoming a local folder.

Accelerate, Transformers and many programs pass whatever they get to `os.makedirs`. They would write
the weights, unencrypted, to `./s3:/BUCKET/`, and report success.
"""

from __future__ import annotations

import os
import re
import sys
from typing import Any

ADDRESS = re.compile(r"(^|/)(s3|strongroom):(/|$)")


def refuse_addresses() -> None:
    """Lasts until the process ends."""
    sys.addaudithook(_check)


def _check(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "os.mkdir" and ADDRESS.search(path := os.fsdecode(arguments[0])):
        raise ValueError(
            f"an address would become the unencrypted local folder {path}. To save to the store, "
            "use strongroom.checkpoint.Writer, strongroom.huggingface.Trainer or "
            "strongroom.huggingface.save_pretrained(model, address). With that Trainer, write "
            "files of your own in an override of _save, which gets a local folder"
        )
