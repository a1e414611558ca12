"""Every command has a step, the judge finds lies, and stories get shorter."""

import ast
import os
import re
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import story
from .findings import Promise, expected_failures, mended_stories, suite_stories
from .model import BUCKETS
from .runs import Runs
from .steps import KINDS, STEPS

HERE = Path(__file__).parent
# Generated from `--help`, and compared with it by a test of the program.
REFERENCE = HERE.parents[1] / "docs/reference/commands.md"


def commands():
    return {it.strip() for it in re.findall(r"(?m)^\| \*\*`([a-z0-9 -]+)", REFERENCE.read_text())}


def commands_in_steps():
    """Those with which a text in the code begins."""
    found, longest_first = set(), sorted(commands(), key=len, reverse=True)
    for file in set(HERE.glob("**/*.py")) - {Path(__file__)}:
        for text in command_lines(ast.parse(file.read_text())):
            found.add(next((it for it in longest_first if f"{text} ".startswith(f"{it} ")), None))
    return found


def command_lines(tree):
    """A word such as "metadata" is no command line, unless it is run."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and getattr(node.func, "attr", "") in ("run", "ask"):
            parts = ast.walk(node.args[0])
            yield from (it.value for it in parts if isinstance(it, ast.Constant))
        elif isinstance(node, ast.Constant) and " " in str(node.value).strip():
            yield node.value


def test_each_command_has_a_step_or_a_reason():
    groups = tomllib.loads((HERE / "without_step.toml").read_text())["commands"]
    explained = sorted(name for group in groups if group["reason"] for name in group["names"])
    assert len(commands()) > 100
    assert sorted(commands() - commands_in_steps()) == explained


def test_each_step_can_be_turned_on():
    kinds = story.with_their_needs(KINDS)
    for name, kind in KINDS.items():
        if kind.parts:
            turns = {kind.parts_of(n * kind.every) for n in range(len(kind.parts) + 1)}
            assert turns == {kind.parts, *((it,) for it in kind.parts)}
            kinds = kinds - {name} | set(kind.parts)
    assert {step.kind for step in STEPS.values()} == kinds


def test_each_stored_story_has_known_steps():
    stored = mended_stories() | suite_stories()
    for text in (*(it.story for it in expected_failures()), *stored.values()):
        assert story.parse(text)


def test_a_story_is_shortened_to_what_its_failure_needs():
    names = ["put", "tag", "restore", "kill", "replicate", "copy"]
    lines = [
        f"{name} a/{bucket} {at}" for at in range(5) for bucket in BUCKETS[::-1] for name in names
    ]
    needed, tried = ["put a/corpus 1", "tag a/corpus 3", "copy a/corpus 4"], []

    def fails(part):
        tried.append(part)
        return set(needed) <= set(part)

    assert story.shorten(lines, fails) == needed
    # Each try is a life of its own, so most must be short.
    assert sum(map(len, tried)) < 15 * len(lines)


# For each promise: a command that exits with this code and does nothing, and a story with it.
LIES = {
    Promise.KEPT: (
        "dataset fork",
        0,
        ["tag a/corpus 1", "delete a/corpus x", "fork a/corpus 1 a/corpus"],
    ),
    Promise.TRUE: (
        "dataset diff",
        0,
        ["tag a/corpus 1", "put a/corpus x large", "tag a/corpus 2", "diff a/corpus 1 2"],
    ),
    Promise.CLOSED: ("key disable", 0, ["toggle_sharing a/corpus", "toggle_reader_key a"]),
    Promise.ENDS: ("metadata backup", 1, ["back_up a"]),
}


def test_the_judge_finds_a_lie_against_each_promise(tmp_path):
    """Method: a script stands before the program, and answers some commands by itself."""
    cases = "".join(f'"{command}") exit {code};;\n' for command, code, _ in LIES.values())
    liar = tmp_path / "liar"
    liar.write_text(
        f'#!/bin/sh\ncase "$1 $2" in\n{cases}esac\nexec "{os.environ["STRONGROOM_BIN"]}" "$@"\n'
    )
    liar.chmod(0o755)
    (tmp_path / "ground").mkdir()
    runs = Runs(liar, tmp_path)

    def broken(promise):
        lines = ["make_bucket a corpus plain", "put a/corpus x small", *LIES[promise][2]]
        outcome = runs.story(promise.name, "\n".join(lines))
        assert (outcome.error, outcome.lines, outcome.has_failed) == ("", lines, True)
        return [found.finding.promise for found in outcome.findings]

    with ThreadPoolExecutor() as pool:
        assert list(pool.map(broken, LIES)) == [[promise] for promise in LIES]
