"""`Writer` and `Reader` against PyTorch's own on a local folder.

Method: a random run saves a few times, to the fake store and to the folder. Each save has its own
shards, planner, writer and failure. After each, every checkpoint in the store is loaded with other
shards, and must equal the local one of the last save that was published there.
"""

from __future__ import annotations

import itertools
import uuid
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import pytest
import torch
import torch.distributed.checkpoint as dcp
from checkpoints import restart
from fake import Store
from hypothesis import HealthCheck, Phase, event, given, settings
from hypothesis import strategies as st
from thread_ranks import Box, Group, Shards, ShardsPlanner, cut, load_only, on_ranks, use_threads

from strongroom import Client, checkpoint
from strongroom.checkpoint import Reader, Writer, latest, lineage

RUN = "s3://bucket/run"
SHAPES = {"matrix": (6, 4), "vector": (8,)}
NOTES = "bucket/run/step-1/notes.txt"
FAILURES = {
    "one request": 24,
    "all later requests": 24,
    "answer": 8,
    "create_local_plan": 3,
    "create_global_plan": 1,
    "resolve_data": 3,
}
"""What can fail: the store, or a step of the planner. Each at one of so many requests or ranks."""


class Layout(NamedTuple):
    ranks: int
    boxes: dict[str, list[tuple[Box, frozenset[int]]]]
    """The shards of each tensor, with the ranks that have them."""

    def of(self, rank: int, name: str) -> list[Box]:
        return [box for box, ranks in self.boxes[name] if rank in ranks]


class Failure(NamedTuple):
    kind: str
    at: int
    """The number of a request, or a rank."""


class Save(NamedTuple):
    name: str
    saved_as: Layout
    loaded_as: Layout
    writer: str
    asynchronous: bool
    failure: Failure | None


class Scenario(NamedTuple):
    saves: list[Save]
    planner: dict[str, bool]
    options: dict[str, Any]
    """Of the writers on both sides."""
    keep: int | None
    request_bytes: int


def random_layout(choose: Random) -> Layout:
    """Cuts each tensor into a grid, and gives each cell to one rank or to two."""
    ranks = choose.randint(1, 3)
    boxes = {}
    for name, shape in SHAPES.items():
        sides = []
        for length in shape:
            cuts = choose.sample(range(1, length), choose.randint(0, 3 // len(shape) + 1))
            edges = itertools.pairwise([0, *sorted(cuts), length])
            sides.append([(begin, end - begin) for begin, end in edges])
        cells: list[Any] = [tuple(zip(*cell, strict=True)) for cell in itertools.product(*sides)]
        boxes[name] = [
            (cell, frozenset(choose.choices(range(ranks), k=choose.randint(1, 2))))
            for cell in cells
        ]
    return Layout(ranks, boxes)


def random_scenario(choose: Random) -> Scenario:
    def either() -> bool:
        return choose.random() < 0.5

    # Few layouts, so that cached plans are used again.
    layouts = [random_layout(choose) for _ in range(2)]
    saves: list[Save] = []
    for _ in range(5):
        kind, places = choose.choice(list(FAILURES.items()))
        save = Save(
            name=choose.choice(["step-1", "step-2", "step-10", "best"]),
            saved_as=choose.choice(layouts),
            loaded_as=random_layout(choose),
            writer=choose.choice(["as it is", "with checkpoint_id", "new"]),
            asynchronous=either(),
            failure=Failure(kind, choose.randrange(places)) if either() else None,
        )
        if saves and save.writer == "as it is":
            save = save._replace(name=saves[-1].name, saved_as=saves[-1].saved_as)
        saves.append(save)
    flags = ("enable_plan_caching", "dedup_save_to_lowest_rank", "flatten_state_dict")
    return Scenario(
        saves,
        planner={flag: either() for flag in flags},
        options={"thread_count": choose.randint(1, 3), "single_file_per_rank": either()},
        keep=choose.choice([1, 2, None]),
        request_bytes=choose.choice([700, 4000, 1 << 20]),
    )


def tensors(number: int) -> dict[str, torch.Tensor]:
    """No two elements are equal, in one save or in several."""
    return {
        "matrix": torch.arange(24.0).reshape(6, 4) + 100 * number,
        "vector": torch.arange(8) + 100 * number + 50,
    }


class Run:
    """Saves and loads on both sides, and knows what the store should have."""

    def __init__(self, store: Store, client: Client, folder: Path, scenario: Scenario) -> None:
        self.store, self.client, self.folder = store, client, folder
        self.planner, self.options, self.keep = scenario.planner, scenario.options, scenario.keep
        self.writers: dict[int, Writer] = {}
        self.published: dict[str, int] = {}
        """The number of the save in each place, oldest first."""
        self.line: list[str] = []
        """The steps since the run has last gone back."""

    def save(self, number: int, save: Save) -> None:
        layout = save.saved_as

        def locally(group: Group) -> None:
            writer = dcp.FileSystemWriter(
                self.folder / str(number), sync_files=False, **self.options
            )
            planner = self._planner("local", layout, group.rank, None)
            state = self._state(number, layout, group.rank)
            dcp.save(state, storage_writer=writer, planner=planner, process_group=group)

        def to_store(group: Group) -> None:
            planner = self._planner("store", layout, group.rank, save.failure)
            arguments = {"planner": planner, "process_group": group, **self._writer(save, group)}
            state = self._state(number, layout, group.rank)
            if save.asynchronous:
                dcp.async_save(state, **arguments).result()
            else:
                dcp.save(state, **arguments)

        on_ranks(layout.ranks, locally)
        metadata = f"bucket/run/{save.name}/.metadata"
        before = self.store.objects.get(metadata)
        self._break_store(save.failure)
        try:
            on_ranks(layout.ranks, to_store)
            returned = True
        except dcp.CheckpointException as error:
            assert "Injected" in str(error) or "(422)" in str(error)
            returned = False
        self._break_store(None)
        event(f"{save.failure and save.failure.kind}: {'returned' if returned else 'raised'}")
        if returned or self.store.objects.get(metadata) != before:
            self.published.pop(save.name, None)
            self.published[save.name] = number
            self._expire(save)

    def check(self, layout: Layout) -> None:
        newest = next((f"{RUN}/{name}" for name in reversed(self.published)), None)
        assert latest(RUN, client=self.client) == newest
        assert self._visible() == self.published.keys()
        assert NOTES in self.store.objects
        # Another process loads, so the run does not resume.
        saving = lineage.this_process()
        restart()
        for name, number in self.published.items():
            ours = self._load(layout, Reader, f"{RUN}/{name}", client=self.client)
            assert ours == self._load(layout, dcp.FileSystemReader, self.folder / str(number))
            for rank, found in enumerate(ours):
                assert found["other"] == {"number": number}
                for key, whole in tensors(number).items():
                    assert found[key] == [cut(whole, box).tolist() for box in layout.of(rank, key)]
        restart(saving)

    def _expire(self, save: Save) -> None:
        """After a failure, what has expired may still be there."""
        if save.name == "best":
            return
        if self.line and int(save.name[5:]) < int(self.line[-1][5:]):
            self.line = []
        self.line = [name for name in self.line if name != save.name and name in self.published]
        self.line.append(save.name)
        if self.keep:
            for name in self.line[: -self.keep]:
                if not save.failure or name not in self._visible():
                    del self.published[name]

    def _visible(self) -> set[str]:
        paths = list(self.store.objects)
        return {path.split("/")[2] for path in paths if path.endswith("/.metadata")}

    def _state(self, number: int, layout: Layout, rank: int) -> dict[str, Any]:
        shards = {key: Shards(each, layout.of(rank, key)) for key, each in tensors(number).items()}
        return {**shards, "other": {"number": number}}

    def _writer(self, save: Save, group: Group) -> dict[str, Any]:
        place, used = f"{RUN}/{save.name}", self.writers.get(group.rank)
        if used is None or save.writer == "new":
            used = Writer(place, keep=self.keep, client=self.client, **self.options)
            self.writers[group.rank] = used
        elif save.writer == "with checkpoint_id" or used.checkpoint_id != place:
            return {"storage_writer": used, "checkpoint_id": place}
        return {"storage_writer": used}

    def _planner(self, side: str, layout: Layout, rank: int, failure: Failure | None) -> Any:
        def fail(*arguments: object) -> None:
            raise RuntimeError("Injected")

        broken = {failure.kind: fail} if failure and failure.at % layout.ranks == rank else {}
        # PyTorch has a cache of plans for each name of a class, as if each were a process.
        name = f"{self.folder.name} {side} {rank} of {layout.ranks}"
        return type(name, (ShardsPlanner,), broken)(**self.planner)

    def _break_store(self, failure: Failure | None) -> None:
        def refuse(kind: str, holds: Callable[[int, int], bool]) -> Any:
            numbers = itertools.count()
            if failure and failure.kind == kind:
                return lambda *_: (422, "Injected") if holds(next(numbers), failure.at) else None
            return lambda *_: None

        one, later = refuse("one request", int.__eq__), refuse("all later requests", int.__ge__)
        self.store.intercept = lambda *request: one(*request) or later(*request)
        self.store.replace_answer = refuse("answer", int.__eq__)

    def _load(self, layout: Layout, reader: Any, path: Any, **options: Any) -> list[Any]:
        def load(group: Group) -> dict[str, Any]:
            boxes = {key: layout.of(group.rank, key) for key in SHAPES}
            state = {key: load_only(each, boxes[key]) for key, each in tensors(-1).items()}
            state["other"] = {"number": None}
            planner = dcp.DefaultLoadPlanner(self.planner["flatten_state_dict"], False)
            dcp.load(
                state, storage_reader=reader(path, **options), planner=planner, process_group=group
            )
            found = {key: [cut(state[key], box).tolist() for box in boxes[key]] for key in SHAPES}
            return {**found, "other": state["other"]}

        return on_ranks(layout.ranks, load)


@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
@settings(
    max_examples=40,
    derandomize=True,
    database=None,
    deadline=None,
    # A seed cannot be shrunk.
    phases=[Phase.generate],
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
)
# Hypothesis's own draws favour simple values, and so few examples would be too much alike.
@given(scenario=st.randoms(use_true_random=True).map(random_scenario))
def test_checkpoints_equal_those_of_pytorch(
    store: Store, s3: Client, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, scenario: Scenario
) -> None:
    use_threads(monkeypatch)
    monkeypatch.setattr(checkpoint, "REQUEST_BYTES", scenario.request_bytes)
    store.objects, store.page = {NOTES: b"notes"}, 20
    run = Run(store, s3, tmp_path / str(uuid.uuid4()), scenario)
    for number, save in enumerate(scenario.saves):
        run.save(number, save)
        run.check(save.loaded_as)
