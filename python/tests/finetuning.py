"""Tiny models, and jobs that are preempted as by a scheduler. It needs Transformers."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path

import tokenizers
import torch
import transformers

from strongroom.huggingface.scratch import PREFIX

EXAMPLE = Path(__file__).parents[2] / "examples" / "finetune"
DEADLINE = 900
WORDS = ["end", "plus", "is", *map(str, range(40)), "user", "assistant"]
CHAT = (
    "{% for it in messages %}{{ it.role }} {{ it.content }} end {% endfor %}"
    "{% if add_generation_prompt %}assistant {% endif %}"
)


def run_job(home: Path, command: list[str], preempted_at: int = 0) -> int:
    """Returns the number of steps. The job must leave no file with any bytes."""
    home.mkdir()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    earlier = set(Path("/dev/shm").glob(PREFIX + "*"))
    programs = [Path(it).parent for it in (os.environ["STRONGROOM_BIN"], sys.executable)]
    own = dict.fromkeys(("HOME", "TMPDIR", "HF_HOME"), str(home))
    own["PATH"] = os.pathsep.join([*map(str, programs), os.environ["PATH"]])
    own |= {"PET_MASTER_PORT": str(port), "GLOO_SOCKET_IFNAME": "lo", "HF_HUB_OFFLINE": "1"}
    job = subprocess.Popen(command, cwd=home, env=os.environ | own, stdout=subprocess.PIPE)
    deadline, steps = threading.Timer(DEADLINE, signal_job, (home, signal.SIGKILL)), 0
    deadline.start()
    try:
        for line in job.stdout or ():
            if b"'loss'" in line and (steps := steps + 1) == preempted_at:
                signal_job(home, signal.SIGTERM)
        assert bool(job.wait()) == bool(preempted_at)
    finally:
        deadline.cancel()
        signal_job(home, signal.SIGKILL)
    assert not [file for file in home.rglob("*") if file.is_file() and file.stat().st_size]
    assert set(Path("/dev/shm").glob(PREFIX + "*")) <= earlier
    return steps


def signal_job(home: Path, number: int) -> None:
    """As a scheduler does. Ranks and the mount have sessions of their own."""
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            words = (process / "cmdline").read_bytes()
            if (process / "cwd").readlink() == home or bytes(home) + b"/" in words:
                os.kill(int(process.name), number)


def add_file(corpus: Path, bucket: str, number: int) -> None:
    (corpus / "train").mkdir(parents=True, exist_ok=True)
    lines = (f'{{"text": "{it} plus {number} is {it + number}"}}\n' for it in range(36))
    (corpus / "train" / f"{number}.jsonl").write_text("".join(lines))
    import_folder(str(corpus), f"{bucket}-texts", f"v{number}")


def import_folder(folder: str, bucket: str, version: str) -> None:
    command = ["dataset", "import", folder, f"s3://{bucket}", "--tag", version, "--create"]
    subprocess.run([os.environ["STRONGROOM_BIN"], *command], check=True)


def tiny_gpt2(folder: Path) -> str:
    """It has dropout."""
    config = transformers.GPT2Config(vocab_size=len(WORDS), n_embd=128, n_layer=2, n_head=2)
    return _with_tokenizer(transformers.GPT2LMHeadModel(config), folder)


def tiny_llama(folder: Path) -> str:
    torch.manual_seed(0)
    sizes = {"hidden_size": 16, "intermediate_size": 16, "num_attention_heads": 2}
    config = transformers.LlamaConfig(vocab_size=len(WORDS), num_hidden_layers=1, **sizes)
    return _with_tokenizer(transformers.LlamaForCausalLM(config), folder)


def _with_tokenizer(model: transformers.PreTrainedModel, folder: Path) -> str:
    words = {word: at for at, word in enumerate(WORDS)}
    tokenizer = tokenizers.Tokenizer(tokenizers.models.WordLevel(words, "end"))
    tokenizer.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    transformers.PreTrainedTokenizerFast(
        tokenizer_object=tokenizer, eos_token="end", chat_template=CHAT
    ).save_pretrained(folder)
    model.save_pretrained(folder)
    return str(folder)
