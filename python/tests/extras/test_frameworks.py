"""The programs of docs/training/frameworks.md: each is killed, resumed on another number of
ranks, and compared with a local run.
"""

from __future__ import annotations

import json
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import torch
from indexing import index
from local_disk import confined, files_with

from strongroom import Client, Mixture
from strongroom.order import Permutation
from strongroom.source import Ordering

MANUAL = Path(__file__).parents[3] / "docs" / "training" / "frameworks.md"
LENGTH = 97
"""One sample is left over with steps of 4, 8, 12 and 16."""
CHECKPOINT_STEPS = 5
DEADLINE = 900
SAMPLES = rb"text \d|\d\d\n\d\d\n|" + re.escape(bytes(range(50)))
"""The plaintext of the objects, the lines and the tokens."""

RECORDER = """
import json, os, signal

_forward, _steps = Model.forward, []

def _recorded(self, x):
    if self.training:
        _steps.append(None)
        if len(_steps) == int(os.environ["KILLED_AT"]):
            if torch.distributed.is_initialized():
                torch.distributed.barrier()
            os.kill(os.getpid(), signal.SIGKILL)
    result = _forward(self, x)
    rank = torch.distributed.get_rank() if torch.distributed.is_initialized() else 0
    numbers = [round(each * 100) for each in x.flatten().tolist()]
    with open(f"{os.environ['RECORDS']}-{rank}", "a") as file:
        print(json.dumps([self.training, numbers, result["loss"].item()]), file=file)
    return result

Model.forward = _recorded
"""
"""Appended to `task.py`. It writes down what the model is given, and kills the process."""

MIXTURE = """
from strongroom import Lines, Mixture, Tokens

tokens = Tokens("corpus", "tokens/", length=1, dtype="uint8")
samples = Mixture([(tokens, 2), (Lines("corpus", "lines/"), 1)])

def decode(sample):
    return {"x": torch.tensor([(sample if isinstance(sample, int) else int(sample[0])) / 100])}
"""
"""Appended to `task.py`: the same numbers from two kinds of samples."""

Commands = list[tuple[list[str], dict[str, str]]]


def python(ranks: int) -> Commands:
    return [([sys.executable, "train.py", str(ranks)], {})]


def torchrun(ranks: int) -> Commands:
    options = ["--master-addr=127.0.0.1", f"--master-port={free_port()}"]
    launcher = [sys.executable, "-m", "torch.distributed.run", f"--nproc-per-node={ranks}"]
    return [([*launcher, *options, "train.py"], {})]


def as_torchrun(ranks: int) -> Commands:
    """The processes that torchrun would start. That saves one import of PyTorch."""
    group = {"MASTER_ADDR": "127.0.0.1", "MASTER_PORT": str(free_port())}
    group |= dict.fromkeys(("WORLD_SIZE", "LOCAL_WORLD_SIZE"), str(ranks))
    return [
        ([sys.executable, "train.py"], group | dict.fromkeys(("RANK", "LOCAL_RANK"), str(rank)))
        for rank in range(ranks)
    ]


class Launch(NamedTuple):
    section: str
    launcher: Callable[[int], Commands]
    ranks: int


CASES = {
    # The first run, the step in which it is killed, and the run that resumes.
    "plain": (Launch("Plain loop", python, 1), 32, Launch("torchrun", as_torchrun, 2)),
    "torchrun": (Launch("torchrun", torchrun, 2), 22, Launch("torchrun", torchrun, 3)),
    "fsdp2": (Launch("FSDP2", as_torchrun, 3), 12, Launch("FSDP2", as_torchrun, 2)),
    "stateful": (
        Launch("StatefulDataLoader", as_torchrun, 1),
        32,
        Launch("StatefulDataLoader", as_torchrun, 2),
    ),
    "lightning": (Launch("Lightning", python, 2), 22, Launch("Lightning", python, 3)),
    "accelerate": (Launch("Accelerate", python, 1), 32, Launch("Accelerate", as_torchrun, 2)),
    "trainer": (
        Launch("Hugging Face Trainer", python, 1),
        12,
        Launch("Hugging Face Trainer", as_torchrun, 2),
    ),
}


class Batch(NamedTuple):
    is_training: bool
    numbers: list[int]
    loss: float


Step = tuple[Batch, ...]
"""A batch of each rank."""


@pytest.mark.parametrize("bucket", ["http"], indirect=True)
@pytest.mark.parametrize("data", ["objects", "mixture"])
@pytest.mark.parametrize("case", CASES)
def test_a_killed_run_resumes_on_other_ranks(
    case: str, data: str, bucket: str, tmp_path: Path
) -> None:
    """Method: the run is killed in its second epoch, two steps after a checkpoint. The local run
    trains one model in this process, with the same steps and without a store or a checkpoint.
    """
    first, killed_at, second = CASES[case]
    s3 = Client().s3
    for number in range(LENGTH):
        s3.put_object(Bucket=bucket, Key=f"train/{number:03}.txt", Body=f"text {number}")
    task = code_of("Training frameworks")
    if data == "mixture":
        lines = "\n".join(map(str, range(50, LENGTH)))
        s3.put_object(Bucket=bucket, Key="tokens/0.bin", Body=bytes(range(50)))
        s3.put_object(Bucket=bucket, Key="lines/0.jsonl", Body=lines)
        index(f"s3://{bucket}/lines/", "lines")
        task += MIXTURE
        if case == "lightning":
            # Its program also validates, so one epoch needs all samples.
            task += "samples = Mixture([(source, len(source)) for source in samples.sources])\n"
    task = task.replace("corpus", bucket)
    (tmp_path / "task.py").write_text(task + RECORDER)

    before = run(first, tmp_path, "first", killed_at)
    after = run(second, tmp_path, "second")
    # A comment of the program shows a sample.
    assert files_with(tmp_path, SAMPLES) == [tmp_path / "task.py"]

    lost = [step for step in before if step[0].is_training]
    assert len(lost) == killed_at - 1
    steps = lost[: len(lost) - len(lost) % CHECKPOINT_STEPS]
    steps += [step for step in after if step[0].is_training]
    local: dict[str, Any] = {}
    exec(task, local)
    orders = [order_of(local["samples"], 1, epoch) for epoch in range(local["EPOCHS"])]
    assert numbers_in(steps) == [number for order in orders for number in order]
    losses = [batch.loss for step in steps for batch in step]
    assert losses == pytest.approx(list(local_losses(local["Model"](), steps)), rel=1e-3)
    if case == "lightning":
        # The sanity check takes two batches of 8 on each rank. Then each epoch is validated.
        validated = numbers_in([step for step in before + after if not step[0].is_training])
        plain = order_of(local["samples"], None, 0)
        assert validated == [*plain[:32], *plain * local["EPOCHS"]]


def test_every_program_of_the_manual_is_tested() -> None:
    sections = set(re.findall(r"^## (.*)", MANUAL.read_text(), re.MULTILINE))
    assert sections == {first.section for first, _, _ in CASES.values()}


def order_of(samples: Any, seed: int | None, epoch: int) -> list[int]:
    if not isinstance(samples, Mixture):
        return list(range(LENGTH) if seed is None else Permutation(LENGTH, seed, epoch))
    samples = samples.in_order(Ordering(2))
    draws = map(samples.order(seed, epoch), range(LENGTH))
    return [50 * source + sample for source, sample in draws]


def code_of(heading: str) -> str:
    section = MANUAL.read_text().split(f"# {heading}\n")[1].split("\n## ")[0]
    (code,) = re.findall(r"```python\n(.*?)```", section, re.DOTALL)
    return str(code)


def run(launch: Launch, folder: Path, name: str, killed_at: int = 0) -> list[Step]:
    """The steps that a program took. All ranks must have taken the same number."""
    (folder / "train.py").write_text(code_of(launch.section))
    common = {
        **confined(folder),
        "RECORDS": name,
        "KILLED_AT": str(killed_at),
        "ACCELERATE_USE_CPU": "true",
        "HF_HUB_OFFLINE": "1",
        "OMP_NUM_THREADS": "1",
        "GLOO_SOCKET_IFNAME": "lo",
    }
    with ExitStack() as stack:
        processes = []
        for command, own in launch.launcher(launch.ranks):
            process = subprocess.Popen(
                command, cwd=folder, env=common | own, start_new_session=True
            )
            stack.callback(stop, process)
            processes.append(process)
        for process in processes:
            assert bool(process.wait(DEADLINE)) == bool(killed_at)
    ranks = [(folder / f"{name}-{rank}").read_text().splitlines() for rank in range(launch.ranks)]
    return [tuple(Batch(*json.loads(line)) for line in step) for step in zip(*ranks, strict=True)]


def stop(process: subprocess.Popen[bytes]) -> None:
    """Ends a process with its workers."""
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def numbers_in(steps: list[Step]) -> list[int]:
    return [number for step in steps for batch in step for number in batch.numbers]


def local_losses(model: torch.nn.Module, steps: list[Step]) -> Iterator[float]:
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    for step in steps:
        losses = [model(torch.tensor(batch.numbers)[:, None] / 100)["loss"] for batch in step]
        optimizer.zero_grad()
        torch.stack(losses).mean().backward()
        optimizer.step()
        yield from (loss.item() for loss in losses)


def free_port() -> int:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return int(listener.getsockname()[1])
