"""Several runs in one folder: `keep=` trims the run that saves, and no other."""

from __future__ import annotations

import itertools
import os
import pickle
from dataclasses import dataclass, field
from random import Random

import pytest
from checkpoints import RUN, begin, copy, finish, folders, load, put_golden, restart, save, write
from fake import Store

from strongroom import Client
from strongroom.checkpoint import latest, lineage, locate, metadata_file

pytestmark = pytest.mark.filterwarnings("error::UserWarning")


@pytest.fixture(autouse=True)
def long_pages(store: Store) -> None:
    store.page = 1000


HISTORIES = {
    # A name is a save with `keep=1`, `+` a save without it, `<` a load, and `|` a new process.
    "other model": ("m-70b-step-9 | m-8b-step-10 m-8b-step-20", "m-70b-step-9 m-8b-step-20"),
    "no resume": ("step-90 | step-10 step-20 step-100", "step-90 step-100"),
    "no resume in one process": ("step-90 step-10 step-20 step-100", "step-90 step-100"),
    "sweep": ("lr-1-step-5 lr-2-step-6 lr-1-step-7 lr-2-step-8", "lr-1-step-7 lr-2-step-8"),
    "sweep without a word": ("m-8b-10 m-8b-20 m-70b-30 m-70b-40", "m-8b-20 m-70b-40"),
    "a model's number": ("gpt2-1 gpt2-2 gpt3-3", "gpt2-2 gpt3-3"),
    "either number": ("m-1-fold-1 m-2-fold-1 m-2-fold-2", "m-1-fold-1 m-2-fold-1 m-2-fold-2"),
    "steps as a setting": (
        "timestep-5-step-1 timestep-5-step-2 timestep-9-step-1 timestep-9-step-2",
        "timestep-5-step-2 timestep-9-step-2",
    ),
    "epoch behind the step": ("step-1-epoch-0 step-2-epoch-1", "step-2-epoch-1"),
    "seeds": ("step-1-s1 step-2-s1 step-1-s2 step-2-s2", "step-2-s1 step-2-s2"),
    "epochs": ("epoch-1-step-9 epoch-2-step-1 epoch-2-step-2", "epoch-2-step-2"),
    "losses": ("step-1-loss-0.9 step-2-loss-0.4 best-0.9 best-0.4", "step-2-loss-0.4 best-0.4"),
    "dates": ("2026-01-31_23-59 2026-02-01_00-01", "2026-02-01_00-01"),
    "ancestors": ("+step-1 | <step-1 +step-2 +step-3 | <step-3 step-4", "step-4"),
    "resume from another series": ("step-1 best-1 | <best-1 step-2 best-2", "step-2 best-2"),
    "through another series": ("step-1 | <step-1 +last | <last step-2", "last step-2"),
    "roll back": ("+step-1 +step-5 <step-1 step-2", "step-2"),
    "roll back later": ("+step-1 +step-5 | <step-1 step-2 step-6", "step-5 step-6"),
    "fork": ("a1-step-1 | <a1-step-1 a2-step-2 a2-step-3", "a1-step-1 a2-step-3"),
    "only the weights": ("step-50 | <step-50 step-1 step-49 step-51", "step-50 step-51"),
    "a look at another run": ("step-1 | step-5 <step-1 step-6", "step-1 step-6"),
    "back to the first run": ("step-9 step-1 <step-9 step-10", "step-1 step-10"),
}


@pytest.mark.parametrize("case", HISTORIES)
def test_a_save_deletes_only_its_own_line(store: Store, s3: Client, case: str) -> None:
    history, left = HISTORIES[case]
    for event in history.split():
        if event == "|":
            restart()
        elif event[0] == "<":
            load(store, event[1:])
        else:
            save(store, s3, event.removeprefix("+"), None if event[0] == "+" else 1)
    assert folders(store) == set(left.split())


def test_a_run_from_another_folder_deletes_nothing_of_its_source(store: Store, s3: Client) -> None:
    save(store, s3, "step-1")
    copy(store, "run", "other")
    restart()
    load(store, "step-1", "s3://bucket/other")
    for step in (2, 3):
        save(store, s3, f"step-{step}", keep=1)
    assert folders(store) == {"step-1", "step-3"}
    assert latest("s3://bucket/other", client=s3) == "s3://bucket/other/step-1"


@pytest.mark.parametrize("has_head", [False, True])
def test_without_ancestry_only_the_resumed_checkpoint_goes(
    store: Store, s3: Client, has_head: bool
) -> None:
    for step in (1, 2):
        if has_head:
            files = write(store, begin(s3, f"step-{step}"))
            content = metadata_file.encode(step, files, pickle.dumps("metadata"))
            store.put("bucket", f"run/step-{step}/.metadata", content)
        else:
            put_golden(store, f"step-{step}")
    load(store, "step-2")
    save(store, s3, "step-3", keep=2)
    assert folders(store) == {"step-1", "step-2", "step-3"}
    restart()
    load(store, "step-3")
    save(store, s3, "step-4", keep=2)
    assert folders(store) == {"step-1", "step-3", "step-4"}


def test_saves_that_overlap_are_one_line(store: Store, s3: Client) -> None:
    for begun in [begin(s3, f"step-{step}") for step in (1, 2, 3)]:
        finish(s3, begun, write(store, begun), keep=1)
    assert folders(store) == {"step-3"}


@pytest.mark.filterwarnings("ignore:.*use of fork")
def test_a_forked_process_is_another_run() -> None:
    parent = lineage.this_process().name
    if not (child := os.fork()):
        os._exit(lineage.this_process().name == parent)
    assert os.waitpid(child, 0)[1] == 0


def test_the_origin_keeps_its_format() -> None:
    origin = metadata_file.Origin(metadata_file.Stamp("a" * 32, 2, "b" * 32), {"c" * 32: 7})
    stored = b'Vorigin %s 00000000000000000002 %s\n0V{"%s": 7}\n0' % (
        b"a" * 32,
        b"b" * 32,
        b"c" * 32,
    )
    assert metadata_file.encode_origin(origin) == stored
    content = metadata_file.encode(9, {}, stored + pickle.dumps("metadata"))
    assert pickle.loads(content) == "metadata"
    inherited = metadata_file.origin(locate(f"{RUN}/step-1/.metadata"), content)
    assert inherited == (origin.stamp, {"c" * 32: 7, "a" * 32: 9})


@dataclass
class Job:
    """A process, and what a reader of the manual knows of it."""

    name: str
    keep: int | None
    step: int = 0
    own: set[int] = field(default_factory=set)
    """The saves that it has made or resumed from, and their ancestors."""
    process: lineage.Process = field(default_factory=lineage.Process)


@pytest.mark.parametrize("seed", range(12))
def test_no_history_loses_a_checkpoint_of_another_run(store: Store, s3: Client, seed: int) -> None:
    """Method: three jobs take turns. The model has the whole set of ancestors of each save, and
    says exactly which checkpoints remain. Jobs may share a name, but no two saves do.
    """
    choose, numbers = Random(seed), itertools.count(1)
    names = ["llama-8b-step-", "llama-8b-step-", "llama-70b-step-"]
    jobs = [Job(name, choose.choice([1, 2, 3])) for name in names]
    exists: dict[int, tuple[str, int]] = {}
    ancestors: dict[int, set[int]] = {}
    used: set[tuple[str, int]] = set()

    def name_of(number: int) -> str:
        return "{}{}".format(*exists[number])

    for _ in range(30):
        at = choose.randrange(len(jobs))
        job = jobs[at]
        event = choose.choice(["save", "save", "crash", "resume", "fork", "roll back", "again"])
        sources = [each for each in exists if event == "fork" or each in job.own]
        if event in ("resume", "fork", "again"):
            job = jobs[at] = Job(job.name, choose.choice([1, 2, 3, None]))
        restart(job.process)
        if event in ("resume", "fork", "roll back") and sources:
            source = max(sources) if event == "resume" else choose.choice(sources)
            load(store, name_of(source))
            name, job.step = exists[source]
            job.own |= ancestors[source] if name == job.name else set()
        job.step += choose.randint(1, 20)
        while (job.name, job.step) in used:
            job.step += 1
        used.add((job.name, job.step))
        if event == "crash":
            write(store, begin(s3, f"{job.name}{job.step}"))
        else:
            save(store, s3, f"{job.name}{job.step}", job.keep)
            number = next(numbers)
            exists[number] = job.name, job.step
            job.own.add(number)
            ancestors[number] = set(job.own)
            if job.keep:
                for expired in sorted(job.own & exists.keys())[: -job.keep]:
                    del exists[expired]
        visible = {path.split("/")[2] for path in store.objects if path.endswith("/.metadata")}
        assert visible == set(map(name_of, exists))
        own = [number for number, (name, _) in exists.items() if name == job.name]
        if own:
            assert latest(RUN, series=job.name, client=s3) == f"{RUN}/{name_of(max(own))}"
