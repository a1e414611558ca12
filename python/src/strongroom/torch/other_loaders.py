"""The iterators that a `StreamingDataset` gives to loaders other than its own.

torchdata's `StatefulDataLoader` saves the state of each iterator, and loads it before the first
batch. So an iterator decides nothing until it is asked for that batch.
"""

from __future__ import annotations

import traceback
from collections.abc import Iterator
from typing import TYPE_CHECKING, Generic, NamedTuple, TypeVar

from torch.utils.data import default_collate

from strongroom.cursor import Cursor, Place
from strongroom.torch.callers import call_of
from strongroom.torch.mailbox import Slot
from strongroom.torch.reading import kept_random_numbers
from strongroom.torch.repeats import Begun, Repeat

if TYPE_CHECKING:
    from strongroom.torch.streaming import StreamingDataset

T = TypeVar("T")


def check_batching() -> None:
    """Objects if the calling loader takes the batches of the data set for single samples."""
    call = call_of("torch", "create_fetcher")
    if call is None or not call.f_locals.get("auto_collation"):
        return
    remedy = (
        "A StreamingDataset makes the batches itself. Write strongroom.torch.DataLoader(dataset), "
        "or pass batch_size=None to this loader"
    )
    if call.f_locals.get("drop_last"):
        raise TypeError(f"the drop_last of this loader would drop whole batches. {remedy}")
    if call.f_locals.get("collate_fn") is default_collate:
        raise TypeError(f"this loader would take each batch for one sample. {remedy}")


def check_in_order() -> None:
    """Refuses a `StatefulDataLoader` whose workers may overtake each other.

    It is on the stack while it pickles the data set for a worker, and in a worker that it forks.
    """
    for frame, _ in traceback.walk_stack(None):
        is_start = frame.f_code.co_name == "__init__"
        if is_start and frame.f_globals.get("__name__", "").startswith("torchdata."):
            if getattr(frame.f_locals.get("loader"), "in_order", True) is False:
                raise TypeError(
                    "with in_order=False, a run that resumes from the state of StatefulDataLoader "
                    "would skip samples: remove that option"
                )
            return


class _Progress(NamedTuple):
    epoch: int
    position: int
    """After the step of the iterator's last batch. At the end of an epoch, it stays there."""
    workers: int
    step: int


class _Batches(Iterator[list[T]], Generic[T]):
    def __init__(self, dataset: StreamingDataset[T], workers: int) -> None:
        self._dataset = dataset
        self._workers = workers
        self._place: Place | None = None
        """Known once a state is loaded or the loop has begun."""
        self._saved_step = 0
        self._running: Iterator[tuple[Place, list[T]]] | None = None

    def __next__(self) -> list[T]:
        if self._running is None:
            self._check_step()
            self._running = self._begin()
        self._place, batch = next(self._running)
        return batch

    def state_dict(self) -> tuple[int, ...]:
        # `torch.distributed.checkpoint` would make a key of each entry of a dictionary, and miss
        # those keys in checkpoints whose iterators had no state.
        share = self._dataset.share
        place = self._place or self._dataset._cursor.start(share)
        return tuple(_Progress(*place, self._workers, share.step))

    def load_state_dict(self, state: tuple[int, ...]) -> None:
        saved = _Progress(*state)
        if saved.workers != self._workers:
            raise ValueError(
                f"the state of StatefulDataLoader was saved with num_workers={saved.workers}: use "
                "that number again. With strongroom.torch.DataLoader, it may change"
            )
        self._place, self._saved_step = Place(saved.epoch, saved.position), saved.step

    def _check_step(self) -> None:
        # Not while the state is loaded: there, Lightning would hide the error behind its own.
        if self._dataset._is_in_lightning and self._saved_step not in (0, self._dataset.share.step):
            raise ValueError(
                "Lightning would end this epoch at the wrong batch: the state of "
                f"StatefulDataLoader was saved with batch size times ranks = {self._saved_step}. "
                "Keep that product. With strongroom.torch.DataLoader, it may change"
            )

    def _start_from(self, saved: Place) -> Place:
        # After an epoch's last batch, a loop resumes in that epoch, and Lightning in the next one.
        dataset = self._dataset
        return Cursor(saved).next_place(dataset.share) if dataset._is_in_lightning else saved

    def _begin(self) -> Iterator[tuple[Place, list[T]]]:
        """The batches, each with the place after it.

        They do not refer to this iterator, so its thread ends as soon as the loader drops it.
        """
        raise NotImplementedError


class CountedBatches(_Batches[T]):
    """The batches of a loader without workers."""

    def __init__(self, dataset: StreamingDataset[T]) -> None:
        super().__init__(dataset, workers=0)

    def _begin(self) -> Iterator[tuple[Place, list[T]]]:
        dataset = self._dataset
        if self._place:
            start = self._start_from(self._place)
            if dataset._cursor.is_restored and dataset._cursor.place == (start.epoch + 1, 0):
                # The epoch has ended, also if a changed mixture has longer ones.
                start = Place(start.epoch, dataset.share.length)
            dataset._cursor.restore(start)
            dataset._cursor.set_epoch(start.epoch, dataset.share)
        loop = dataset.begin()
        dataset._has_plan = False

        def batches() -> Iterator[tuple[Place, list[T]]]:
            planned = dataset._planned_batches()
            while True:
                with kept_random_numbers():
                    batch = next(planned, None)
                if batch is None:
                    return dataset.end_epoch(loop)
                dataset.count_batch(loop)
                yield loop.place, batch

        return batches()


class WorkerBatches(_Batches[T]):
    """The batches of one worker.

    A worker knows only its own last batch, and the run stopped after the latest batch of any
    worker. So workers that load states tell each other through the mailbox. `StatefulDataLoader`
    asks for no batch until all have done so, and then asks the worker after the latest one first.
    """

    def __init__(self, dataset: StreamingDataset[T], worker: int, workers: int) -> None:
        super().__init__(dataset, workers)
        self._worker = worker

    def load_state_dict(self, state: tuple[int, ...]) -> None:
        super().load_state_dict(state)
        self._dataset._mailbox.put(Slot.LOADED, self._place, self._worker)
        # If the saved loop had ended, the loader drops this iterator and begins another loop.
        self._dataset._mailbox.put(Slot.BEGUN, Begun(_Progress(*state).epoch), self._worker)

    def _begin(self) -> Iterator[tuple[Place, list[T]]]:
        dataset, worker, workers = self._dataset, self._worker, self._workers
        start, turn = dataset._cursor.start(dataset.share), worker
        if self._place:
            start, turn = self._resumed()
        begun = dataset._mailbox.get(Slot.BEGUN, worker)
        is_second = not self._place and isinstance(begun, Begun) and begun.epoch >= start.epoch
        if not (self._place or worker or dataset.restart):
            self._check_advance(start, begun if is_second else None)
        plan = dataset._plan(start, workers)
        dataset._loaded_order = None
        dataset._mailbox.put(Slot.BEGUN, Begun(start.epoch, is_second=is_second), worker)

        def batches() -> Iterator[tuple[Place, list[T]]]:
            for own, batch in enumerate(dataset._read(plan, turn, workers)):
                position = plan.share.after(start.position, turn + own * workers + 1)
                yield Place(start.epoch, position), batch
            # The rank may have set another epoch since.
            if dataset._mailbox.get(Slot.BEGUN, worker):
                dataset._mailbox.put(Slot.BEGUN, Begun(start.epoch, has_ended=True), worker)

        return batches()

    def _resumed(self) -> tuple[Place, int]:
        """Where the loop goes on, and this worker's turn."""
        mailbox = self._dataset._mailbox
        start, latest = max((mailbox.get(Slot.LOADED, each), each) for each in range(self._workers))
        return self._start_from(start), (self._worker - latest - 1) % self._workers

    def _check_advance(self, start: Place, begun: Begun | None) -> None:
        """For the first worker. Only it is sure to have begun the last loop before `set_epoch`."""
        dataset = self._dataset
        if dataset._cursor.is_rewound:
            dataset._check_repeat(Repeat.REWIND)
        # After it has asked for a loader anew, Lightning makes two iterators and drops the first.
        if begun is None or (dataset._follows_steps and not (begun.has_ended or begun.is_second)):
            return
        if start.position or dataset.shuffle:
            part = "only the rest of epoch" if start.position else "epoch"
            raise RuntimeError(
                f"this loop would read {part} {start.epoch} again: call dataset.set_epoch(epoch) "
                "before each loop, or use strongroom.torch.DataLoader. For evaluation, pass "
                "restart=True to StreamingDataset"
            )
        dataset._check_repeat(Repeat.WORKERS)
