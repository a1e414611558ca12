"""`examples/finetune/`, as docs/training/README.md runs it.

It needs the program in `STRONGROOM_BIN`, and FUSE. `STRONGROOM_MODEL` may name the folder of a real
model.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path

import pytest
import tokenizers
import torch
import transformers
from test_frameworks import DEADLINE, free_port

from strongroom import Client
from strongroom.huggingface import from_pretrained
from strongroom.huggingface.scratch import PREFIX

JOB = Path(__file__).parents[3] / "examples" / "finetune" / "job.sh"


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
def test_a_preempted_job_ends_with_the_same_weights(bucket: str, tmp_path: Path) -> None:
    """Method: every process of the job gets SIGTERM in the second epoch, also the mount."""
    base = os.environ.get("STRONGROOM_MODEL") or tiny_model(tmp_path / "base")
    import_folder(base, f"{bucket}-model", "v1")
    add_file(tmp_path / "corpus", bucket, 1)
    run_job(tmp_path / "whole", bucket, "v1", "whole")
    run_job(tmp_path / "first", bucket, "v1", "broken", preempted_at=12)
    keys = list(Client().keys(bucket, "broken/"))
    assert "broken/config.json" not in keys
    saved = max(int(key.split("/")[1].removeprefix("checkpoint-")) for key in keys)
    assert 12 <= saved < 30
    add_file(tmp_path / "corpus", bucket, 2)
    assert run_job(tmp_path / "second", bucket, "v2", "broken") == 30 - saved

    kind = transformers.AutoModelForCausalLM
    whole, broken = (from_pretrained(kind, f"s3://{bucket}/{run}") for run in ("whole", "broken"))
    torch.testing.assert_close(broken.state_dict(), whole.state_dict(), rtol=0, atol=0)
    assert not torch.equal(whole.lm_head.weight, kind.from_pretrained(base).lm_head.weight)
    assert len({key.split("/")[1] for key in Client().keys(bucket, "broken/checkpoint-")}) == 2


def run_job(home: Path, bucket: str, version: str, run: str, preempted_at: int = 0) -> int:
    """Returns the number of steps. The job must leave no file with any bytes."""
    home.mkdir()
    programs = [Path(it).parent for it in (os.environ["STRONGROOM_BIN"], sys.executable)]
    own = dict.fromkeys(("HOME", "TMPDIR", "HF_HOME"), str(home))
    own["PATH"] = os.pathsep.join([*map(str, programs), os.environ["PATH"]])
    own |= {"PET_MASTER_PORT": str(free_port()), "GLOO_SOCKET_IFNAME": "lo", "HF_HUB_OFFLINE": "1"}
    command = [
        str(JOB),
        f"s3://{bucket}-model--v1",
        f"{bucket}-texts--{version}",
        f"s3://{bucket}/{run}",
    ]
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
    assert not list(Path("/dev/shm").glob(PREFIX + "*"))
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


def tiny_model(folder: Path) -> str:
    words = {word: at for at, word in enumerate(["end", "plus", "is", *map(str, range(40))])}
    tokenizer = tokenizers.Tokenizer(tokenizers.models.WordLevel(words, "end"))
    tokenizer.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    wrapped = transformers.PreTrainedTokenizerFast(tokenizer_object=tokenizer, eos_token="end")
    wrapped.save_pretrained(folder)
    config = transformers.GPT2Config(vocab_size=len(words), n_embd=128, n_layer=2, n_head=2)
    transformers.GPT2LMHeadModel(config).save_pretrained(folder)
    return str(folder)
