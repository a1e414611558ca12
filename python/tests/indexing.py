# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Writes indexes as users do."""

import sys
from unittest.mock import patch

from strongroom.__main__ import main


def index(address: str, kind: str, *options: str) -> None:
    with patch.object(sys, "argv", ["strongroom", "index", address, "--kind", kind, *options]):
        main()


def shuffled(samples, dice):
    """The numbers of all samples in a random order, some of them twice."""
    numbers = [*range(len(samples)), *dice.choices(range(len(samples)), k=3)]
    dice.shuffle(numbers)
    return numbers
