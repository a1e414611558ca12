"""What a loader's state says about its samples, and whether other samples are the same.

It is one text, because a state cannot get new keys. Its lines are the fingerprint, the words of
`Source.contents`, and `NAME=IDENTITY` for each data set version. `torch/state.py` adds two more.
"""

from __future__ import annotations

from typing import Any

from strongroom.source import Samples, contents_of

VERSION = "version "


def describe(samples: Samples[Any], versions: dict[str, str]) -> str:
    named = (f"{VERSION}{name}={identity}" for name, identity in sorted(versions.items()))
    return "\n".join([samples.fingerprint, *contents_of(samples), *named])


def replaced_version(saved: Any, versions: dict[str, str]) -> str | None:
    """A version that was removed and named again since the state was saved."""
    for line in str(saved).split("\n"):
        name, _, identity = line.removeprefix(VERSION).partition("=")
        if line.startswith(VERSION) and versions.get(name, identity) != identity:
            return f"{name} had the identity {identity}, and now has {versions[name]}"
    return None


def has_samples(saved: Any, samples: Samples[Any]) -> bool:
    """A copy of a version has the same samples, so identities do not count here."""
    own = samples.fingerprint
    if saved == own:
        return True
    text = saved.partition(f"\n{VERSION}")[0]
    fingerprint, *contents = text.split("\n")
    is_same = fingerprint == own and not set(contents).isdisjoint(contents_of(samples))
    return text == own or is_same
