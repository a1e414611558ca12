"""The data set that knows where a run is.

The cursor lives in the process that trains, and moves only past batches that the training has
received. Workers read ahead, so they never move it. A loop is counted in one of three ways:

    strongroom.torch.DataLoader     counts what it returns; its workers follow its plan
    another loader, no workers      the iterator counts what it returns
    another loader with workers     nobody counts; each worker reports to `StatefulDataLoader`
"""

from __future__ import annotations

import json
import logging
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any, Generic, TypeVar, get_args

import torch
import torch.utils.data
from torch.utils.data import get_worker_info

from strongroom import course
from strongroom.cursor import Cursor, Loop, Place, check_share
from strongroom.epoch import Plan
from strongroom.errors import ChangedDataError
from strongroom.inputs import process
from strongroom.share import Share
from strongroom.source import Ordering, Samples, in_order, poor_order_of, versions_of
from strongroom.torch import with_accelerate, with_lightning
from strongroom.torch.agreement import settings_of
from strongroom.torch.callers import call_of, calls_from
from strongroom.torch.decoding import Decoder, OnError
from strongroom.torch.mailbox import Mailbox, Slot
from strongroom.torch.other_loaders import (
    CountedBatches,
    WorkerBatches,
    check_batching,
    check_in_order,
)
from strongroom.torch.peers import Peers
from strongroom.torch.reading import READ_AHEAD, as_it_is, read_batches
from strongroom.torch.repeats import Repeat, check_new_run, ended_epoch
from strongroom.torch.run_samples import RunSamples
from strongroom.torch.state import RunOrder, SavedRun, encode

T = TypeVar("T")

_log = logging.getLogger(__name__)


class StreamingDataset(torch.utils.data.IterableDataset[list[T]], Generic[T]):
    """Batches of samples in an order that depends on the seed and the epoch only.

    A loop goes on where the last one stopped, and ends with the epoch. With `restart`, which is for
    evaluation, every loop reads the same epoch from its beginning.

    Every sample comes once in an epoch, on one rank. All ranks get the same number of batches: the
    last one or two are smaller, or `drop_last` leaves out the step that is not full. If there are
    too few samples for that, the ranks of a process group raise a `ValueError`, unless `uneven`
    says that they do not wait for each other.

    Rank and number of ranks are by default those of `torch.distributed`, of `torchrun` or of
    `srun`, at the time when a loop begins. Under tensor or pipeline parallelism, the ranks of one
    replica need the same samples: pass the data-parallel `group`, or `ranks_per_replica`.

    A loaded state keeps its own order. `order=1` was the default up to release 0.5, and mixes rows
    and the sources of a mixture worse. It is for runs of that time that resume without a state.

    `on_error` says what becomes of a sample that fails to decode: "raise", "skip" it in its batch,
    or "replace" it with a random one. All other samples keep their positions. `on_erased` says the
    same of a sample that operators have erased, and `erased` counts those samples.

    No policy hides errors of the store, a damaged Parquet file, `MemoryError`, `ConnectionError`,
    `TimeoutError`, or 16 substitutes that fail in a row. In a mixture, a substitute may come from
    another source.
    """

    on_erased: OnError = "raise"
    """For a data set that an earlier release has pickled."""
    _own_readers: tuple[int, int] | None = None
    """In a worker of another loader: the batch size and the readers that its loop has chosen."""
    _has_warned = new_files_at_resume = False
    _is_new_run = False
    """It has loaded no state, and no earlier release has pickled it."""
    _follows_steps = False
    """Lightning had trained before it asked for the length."""
    _earlier_steps = 0
    """Of an epoch, before files last joined."""

    def __init__(
        self,
        samples: Samples[Any],
        batch_size: int,
        transform: Callable[[Any], T] | None = None,
        *,
        seed: int = 0,
        shuffle: bool = True,
        order: int = 2,
        drop_last: bool = False,
        restart: bool = False,
        uneven: bool = False,
        rank: int | None = None,
        world_size: int | None = None,
        group: Any = None,
        ranks_per_replica: int = 1,
        on_error: OnError = "raise",
        on_erased: OnError = "raise",
        read_ahead: int = READ_AHEAD,
        new_files_at_resume: bool = False,
    ) -> None:
        counts = {"batch_size": batch_size, "read_ahead": read_ahead}
        for name, count in (counts | {"ranks_per_replica": ranks_per_replica}).items():
            if count < 1:
                raise ValueError(f"{name}={count}: at least 1")
        for name, policy in {"on_error": on_error, "on_erased": on_erased}.items():
            if policy not in get_args(OnError):
                raise ValueError(f"{name}={policy!r}: it is one of {get_args(OnError)}")
        if order not in (1, 2):
            raise ValueError(f"order={order!r}: it is 1 or 2")
        self._peers = Peers.of(rank, world_size, group, ranks_per_replica)
        rank, world_size = self._peers.finder.rank, self._peers.finder.world_size
        self.on_error, self.on_erased, self.read_ahead = on_error, on_erased, read_ahead
        self.samples = samples
        self._versions = versions_of(samples)
        self.transform = transform or as_it_is
        self.restart = restart
        self.uneven, self.new_files_at_resume = uneven, new_files_at_resume
        self._run = RunSamples(samples)
        self._whole = Share(len(self._run.get(order, "")), batch_size, drop_last=drop_last)
        self._cursor = Cursor()
        self._loop: Loop | None = None
        """The loop that began last."""
        self._has_plan = False
        """Iterators and workers that start now follow the plan in the mailbox."""
        self._is_read_ahead = False
        """A loader of Accelerate takes each batch before the training needs it."""
        self._is_in_lightning = False
        self._is_new_run = True
        self._loaded_order: RunOrder | None = None
        """In a worker, between loading a state and reading the first batch."""
        self._mailbox = Mailbox()
        self._mailbox.put(Slot.ORDER, RunOrder(seed, shuffle, order))
        self._publish()
        # The number of ranks may still grow, so each loop checks again.
        is_named = rank is not None and world_size is not None
        known = self.share if is_named else replace(self._whole, world_size=world_size or 1)
        check_share(known, 0, needs_even_steps=False)

    @property
    def seed(self) -> int:
        return self._order().seed

    @seed.setter
    def seed(self, seed: int) -> None:
        self._mailbox.put(Slot.ORDER, self._order()._replace(seed=seed))
        self._peers.agreement.revise()

    @property
    def shuffle(self) -> bool:
        return self._order().shuffle

    @shuffle.setter
    def shuffle(self, shuffle: bool) -> None:
        self._mailbox.put(Slot.ORDER, self._order()._replace(shuffle=shuffle))
        self._peers.agreement.revise()

    @property
    def share(self) -> Share:
        """The part of this rank, as far as the ranks are known by now."""
        rank, world_size = self._peers.ranks()
        length = len(self._samples())
        return replace(self._whole, length=length, rank=rank or 0, world_size=world_size)

    @property
    def epoch(self) -> int:
        """The epoch that the next batch belongs to."""
        return self._place().epoch

    @property
    def erased(self) -> int:
        """How many erased samples this rank has skipped or replaced since the data set was made.

        It includes the batches that workers have read ahead, and is no part of the state.
        """
        return self._mailbox.erased()

    def set_epoch(self, epoch: int) -> None:
        """Goes to the beginning of an epoch. After `load_state_dict`, it keeps the loaded position.

        Only other loaders with workers need this call.
        """
        if self._mailbox.has_any(Slot.BEGUN):
            self._cursor.is_restored = False
        self._peers.look_for_replicas()
        self._is_read_ahead = with_accelerate.wraps(self.share)
        self._compare_ranks()
        ended = ended_epoch(self._cursor, self._loop, self._mailbox.get(Slot.BEGUN))
        # Accelerate counts epochs from 0 again after a resume.
        if self._is_read_ahead and call_of("accelerate", "__iter__"):
            epoch = max(epoch, self.epoch if ended is None else ended + 1)
        if not (self._is_read_ahead and self._cursor.is_restored):
            self._cursor.set_epoch(epoch, self.share)
        # Each `Trainer.train` is a run of its own, as in a search for hyperparameters.
        self._cursor.is_rewound = epoch == ended and not any(calls_from("transformers"))
        self._publish()

    def state_dict(self) -> dict[str, Any]:
        """Where the run is: small, and the same on every rank."""
        if get_worker_info() is None:
            self._check_counted()
        place, samples = self._place(), self._samples()
        return encode(place, self._order(), samples, self._versions, self._run.record())

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Continues there, with any number of workers, any number of ranks and any batch size.

        The run keeps the files that it had, unless the data set has `new_files_at_resume`.
        """
        saved, worker = SavedRun(state), get_worker_info()
        if worker and self.new_files_at_resume:
            raise ValueError("with workers, new_files_at_resume needs strongroom.torch.DataLoader")
        version = saved.order.version
        given = self._run.given(version)
        # `StatefulDataLoader` loads states in its workers. `WorkerBatches` gets the position.
        samples, place = saved.samples(given, self._versions, knows_place=worker is None)
        is_first, self._is_new_run = worker is None or worker.id == 0, False
        order = saved.order._replace(samples=self._run.set(version, samples, tells_others=is_first))
        if is_first:
            self._mailbox.put(Slot.ORDER, order)
        if worker:
            self._loaded_order, self._own_readers = order, None
            return
        self._peers.agreement.revise()
        if self.restart:
            self._cursor.go_to(Place(place.epoch, 0))
        else:
            self._cursor.restore(place)
        self._publish()
        if self.new_files_at_resume:
            self.take_new_files()

    def take_new_files(self) -> None:
        """Adds the files that the sources' folders have got, to the rest of this epoch and to all
        later ones. Every rank calls it at the same step, outside a loop.

        It raises `ChangedDataError` if a file of the run was changed or removed. In this epoch,
        token windows at the border of a new file may be cut differently than in later epochs.
        """
        self._check_counted()
        order, before, steps = self._order(), self._samples(), len(self.share)
        place = Place(self.epoch, 0) if self.restart else self._place()
        samples: Samples[Any] | None = course.with_new_files(before, order.shuffling_seed, place)
        assert samples is not None
        # Each rank has listed the folders at another time.
        own = json.loads(json.dumps(course.record_of(samples)))
        if (first := self._peers.agreed("files", own, own)) != own:
            samples = course.restored(self._run.given(order.version), first)
        self._peers.agreement.revise()
        if samples is None:
            raise ChangedDataError("a new file was changed or removed while the ranks looked at it")
        if samples is not before:
            self._earlier_steps = steps
            name = self._run.set(order.version, samples, tells_others=True)
            self._mailbox.put(Slot.ORDER, order._replace(samples=name))
            # A loop that is still running keeps the earlier cursor, and notices.
            running, self._cursor = self._cursor, replace(self._cursor, place=place)
            running.go_to(Place(-1, 0))
            self._publish()

    def __len__(self) -> int:
        """The number of batches of a whole epoch."""
        self._peers.look_for_replicas()
        if (trainer := with_lightning.calling_trainer()) is not None:
            self._is_in_lightning = True
            self._follows_steps = trainer.training and trainer.global_step > 0
            with_lightning.check_resume(self)
        return len(self.share)

    def __iter__(self) -> Iterator[list[T]]:
        process.share()
        if self._has_plan:
            return self._planned_batches()
        self._peers.look_for_replicas()
        self._own_readers = None
        check_batching()
        if worker := get_worker_info():
            check_in_order()
            self._cursor = self._mailbox.get(Slot.CURSOR)
            return WorkerBatches(self, worker.id, worker.num_workers)
        return CountedBatches(self)

    def __getstate__(self) -> dict[str, Any]:
        if call_of("torch", "transform_object"):
            raise TypeError(
                "torch.distributed.checkpoint would save a copy of this loader, and a load would "
                "leave the loader itself at its beginning. Put a strongroom.torch.DataLoader at "
                "the top level of the state, or save loader.state_dict() and pass that to "
                "loader.load_state_dict after the load"
            )
        check_in_order()
        # A spawned worker has no process group to ask.
        self._peers.look_for_group()
        return dict(vars(self))

    def __setstate__(self, state: dict[str, Any]) -> None:
        self.__dict__.update(state)
        if "_run" not in state:
            # An earlier release has pickled it.
            self._run = RunSamples(self.samples)
            self._peers = Peers(state["_finder"], state["_has_replicas"], state["_agreement"])

    def begin(self, workers: int = 0) -> Loop:
        """A loader begins a loop, and will count the batches that it returns."""
        self._peers.look_for_replicas()
        self._compare_ranks()
        with_lightning.check_resume(self)
        with_lightning.check_length(self, self._earlier_steps)
        share, cursor = self.share, self._cursor
        if self.restart:
            cursor = replace(cursor)
            self._cursor.go_to(Place(cursor.place.epoch, 0))
        elif with_lightning.evaluates():
            self._check_repeat(Repeat.EVALUATION)
            cursor = Cursor()
        elif cursor.is_rewound:
            self._check_repeat(Repeat.REWIND)
        plan, start = self._plan(cursor.start(share), workers), None
        # An evaluation has no position, and may run on some ranks only.
        if cursor is self._cursor and self._peers.can_compare():
            start = plan.start._asdict() | settings_of(share, self._order(), self._samples())
        self._peers.agreement.begin_loop(start)
        self._loop = Loop.begin(cursor, share)
        self._mailbox.put(Slot.PLAN, plan)
        self._publish()
        self._has_plan = True
        return self._loop

    def count_batch(self, loop: Loop | None = None) -> None:
        """The loader returns a batch of this loop, or of the last one that began."""
        self._has_plan = False
        if loop := loop or self._loop:
            loop.count()
            self._peers.agreement.count_batch()
        self._publish()

    def end_epoch(self, loop: Loop | None = None) -> None:
        self._has_plan = False
        if loop := loop or self._loop:
            loop.end()
            self._peers.agreement.check_loop()
        self._publish()

    def _planned_batches(self) -> Iterator[list[T]]:
        worker = get_worker_info()
        turn, workers = (worker.id, worker.num_workers) if worker else (0, 1)
        plan = self._mailbox.get(Slot.PLAN)
        yield from self._read(plan, turn, workers)

    def _read(self, plan: Plan, turn: int, workers: int) -> Iterator[list[T]]:
        decoder = Decoder(self.transform, self.on_error, self.on_erased, self._mailbox.count_erased)
        samples = in_order(self._samples(), plan.ordering)
        return read_batches(samples, decoder, plan, turn, workers, self.read_ahead)

    def _plan(self, start: Place, workers: int) -> Plan:
        rank, world_size = self._peers.ranks()
        if rank is None:
            raise RuntimeError(
                f"this process is one of {world_size} ranks, and nothing says which: call "
                "torch.distributed.init_process_group before the loop, set RANK, or pass rank= to "
                "StreamingDataset"
            )
        needs_even_steps = self._peers.finder.group is not None and not self.uneven
        check_share(self.share, start.position, needs_even_steps=needs_even_steps)
        samples, order = self._samples(), self._order()
        if self._is_new_run:
            check_new_run(samples, self.share)
            if self.restart:
                self._check_repeat(Repeat.RESTART)
            elif self._follows_steps and start == (0, 0):
                self._check_repeat(Repeat.LIGHTNING)
        readers = world_size
        if getattr(samples, "follows_readers", False):
            order = self._with_readers(order, start, workers)
            readers = order.readers
        worker = get_worker_info()
        if order.shuffle and not (self._has_warned or rank or (worker and worker.id)):
            self._has_warned = True
            ordering = Ordering(order.version, self._whole.batch_size, readers)
            if advice := poor_order_of(samples, ordering):
                _log.warning("%s", advice)
        return Plan(self.share, start, order.seed, order.shuffle, order.ordering)

    def _with_readers(self, order: RunOrder, start: Place, workers: int) -> RunOrder:
        """An epoch keeps the readers with which it has begun. All ranks need the same number."""
        share, workers = self.share, max(workers, 1)
        if start.position and order.readers:
            fits = order.batch_size == share.batch_size
            fits = fits and not order.readers % (share.world_size * workers)
            if not (fits or self._has_warned or share.rank):
                text = "this epoch began with batches of %d for %d processes. Until it ends, "
                text += "each process reads many more files. To avoid that, keep those numbers"
                _log.warning(text, order.batch_size, order.readers)
        else:
            readers = self._peers.readers(start.epoch, workers)
            order = order._replace(batch_size=share.batch_size, readers=readers)
        if get_worker_info():
            self._own_readers = order.batch_size, order.readers
        else:
            self._mailbox.put(Slot.ORDER, order)
        return order

    def _compare_ranks(self) -> None:
        if self._peers.can_compare() and self._peers.agreement.is_due:
            self._peers.agreement.check(settings_of(self.share, self._order(), self._samples()))

    def _check_repeat(self, repeat: Repeat) -> None:
        repeat.check(self._samples(), self._order().shuffling_seed)

    def _publish(self) -> None:
        self._mailbox.put(Slot.CURSOR, self._cursor)
        self._mailbox.clear(Slot.BEGUN)

    def _place(self) -> Place:
        return self._cursor.next_place(self.share)

    def _order(self) -> RunOrder:
        order = self._loaded_order or RunOrder(*self._mailbox.get(Slot.ORDER))
        if self._own_readers:
            return order._replace(batch_size=self._own_readers[0], readers=self._own_readers[1])
        return order

    def _samples(self) -> Samples[Any]:
        order = self._order()
        return self._run.get(order.version, order.samples)

    def _has_samples_of(self, state: dict[str, Any]) -> bool:
        saved = SavedRun(state)
        try:
            saved.samples(self._run.given(saved.order.version), self._versions)
        except ChangedDataError:
            return False
        return True

    def _check_counted(self) -> None:
        if self._mailbox.has_any(Slot.BEGUN) and not self.restart:
            raise RuntimeError(
                "workers of another loader read these batches, and the data set does not know how "
                "many it has returned: use strongroom.torch.DataLoader, or save the state_dict() "
                "of torchdata's StatefulDataLoader"
            )
        is_ahead = self._is_read_ahead and self._cursor.place.position
        # Accelerate asks a `StatefulDataLoader` before it reads ahead.
        if is_ahead and not any(calls_from("torchdata")):
            raise RuntimeError(
                "Accelerate has read a batch ahead, which a resumed run would skip: pass a "
                "strongroom.torch.DataLoader to accelerator.prepare"
            )
