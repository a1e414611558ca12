"""`examples/finetune/`, as docs/training/README.md runs it.

It needs the program in `STRONGROOM_BIN`, and FUSE. `STRONGROOM_MODEL` may name the folder of a real
model.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest
import torch
import transformers
from finetuning import EXAMPLE, add_file, import_folder, run_job, tiny_gpt2

from strongroom import Client
from strongroom.huggingface import from_pretrained


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
def test_a_preempted_job_ends_with_the_same_weights(bucket: str, tmp_path: Path) -> None:
    """Method: every process of the job gets SIGTERM in the second epoch, also the mount."""
    base = os.environ.get("STRONGROOM_MODEL") or tiny_gpt2(tmp_path / "base")
    import_folder(base, f"{bucket}-model", "v1")
    add_file(tmp_path / "corpus", bucket, 1)
    finetune(tmp_path / "whole", bucket, "v1", "whole")
    finetune(tmp_path / "first", bucket, "v1", "broken", preempted_at=12)
    keys = list(Client().keys(bucket, "broken/"))
    assert "broken/config.json" not in keys
    saved = max(int(key.split("/")[1].removeprefix("checkpoint-")) for key in keys)
    assert 12 <= saved < 30
    add_file(tmp_path / "corpus", bucket, 2)
    assert finetune(tmp_path / "second", bucket, "v2", "broken") == 30 - saved

    kind = transformers.AutoModelForCausalLM
    whole, broken = (from_pretrained(kind, f"s3://{bucket}/{run}") for run in ("whole", "broken"))
    torch.testing.assert_close(broken.state_dict(), whole.state_dict(), rtol=0, atol=0)
    assert not torch.equal(whole.lm_head.weight, kind.from_pretrained(base).lm_head.weight)
    assert len({key.split("/")[1] for key in Client().keys(bucket, "broken/checkpoint-")}) == 2


def finetune(home: Path, bucket: str, version: str, run: str, preempted_at: int = 0) -> int:
    places = [f"s3://{bucket}-model--v1", f"{bucket}-texts--{version}", f"s3://{bucket}/{run}"]
    return run_job(home, [str(EXAMPLE / "job.sh"), *places], preempted_at)
