"""A small training run, for the Python package of a release or of this build.

training.py train VERSION MODEL    reads the rows of a version, and saves their ids as a model
training.py load MODEL             prints those ids
training.py sides VERSION          prints the ids on both sides of a split
"""

import json
import sys
from pathlib import Path

from strongroom import Lines
from strongroom.huggingface import from_pretrained, save_pretrained


class Model:
    def __init__(self, ids: list[int]) -> None:
        self.ids = ids

    def save_pretrained(self, folder: str) -> None:
        Path(folder, "config.json").write_text(json.dumps({"ids": self.ids}))

    @classmethod
    def from_pretrained(cls, folder: str) -> "Model":
        return cls(**json.loads(Path(folder, "config.json").read_text()))


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["train", version, address]:
            save_pretrained(Model([row["id"] for row in Lines(version)]), address)
        case ["load", address]:
            print(json.dumps(from_pretrained(Model, address).ids))
        case ["sides", version]:
            print(json.dumps([[row["id"] for row in side] for side in Lines(version).split(0.3)]))
        case _:
            sys.exit(__doc__)
