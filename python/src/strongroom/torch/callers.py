"""Finds the framework that is calling the loader.

Lightning, Accelerate and Hugging Face's Trainer count batches themselves, and none of them tells a
loader what it has counted. They have no interface for that, and a program that forgot an adapter
would lose samples without an error. So the loader looks at the call stack, at a few fixed points.
It imports no framework that the program does not use, and replaces no code of any framework.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from types import FrameType

_PASSING_PACKAGES = ("strongroom", "torch", "torchdata")
_PASSING_METHODS = ("__iter__", "__next__", "__len__", "set_epoch")
"""Subclasses and wrappers pass these calls on."""


def calls_from(*packages: str) -> Iterator[FrameType]:
    """The calls within these packages that led here, the innermost first.

    They end at the program's own code: a loop within a hook of a framework is the program's.
    """
    frame: FrameType | None = sys._getframe()
    while frame:
        package = frame.f_globals.get("__name__", "").partition(".")[0]
        if package in packages:
            yield frame
        elif package not in _PASSING_PACKAGES and frame.f_code.co_name not in _PASSING_METHODS:
            return
        frame = frame.f_back


def call_of(package: str, function: str) -> FrameType | None:
    """The call of this function, if it led here."""
    return next((call for call in calls_from(package) if call.f_code.co_name == function), None)
