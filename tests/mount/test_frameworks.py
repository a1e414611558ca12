"""torchvision, transformers and numpy compute the same from a mount as from a local folder."""

import os
import subprocess
from pathlib import Path


def command(verb, folder):
    script = Path(__file__).with_name("frameworks.py")
    return [os.environ["STRONGROOM_FRAMEWORKS"], script, verb, folder]


def test_training_code_runs_unchanged_while_gateways_are_killed(hall, mount, gateways):
    subprocess.run(command("make", "training"), check=True)
    assert len([*Path("training/model").glob("*.safetensors")]) > 1
    expected = subprocess.check_output(command("use", "training"), text=True).splitlines()
    folder = mount(f"s3://{hall.imported('training')}--v1", "--close-within", "60").folder
    printed, living = [], list(gateways)
    with subprocess.Popen(command("use", folder), stdout=subprocess.PIPE, text=True) as job:
        for line in job.stdout:
            printed.append(line.strip())
            if line.startswith("reading"):
                hall.service("start", *gateways)
                hall.service("kill", living.pop())
    assert (job.returncode, printed, living) == (0, expected, [])
