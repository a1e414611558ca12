"""Hugging Face's `Trainer` with its output in the store.

`Trainer` writes and reads its own files, in a folder in memory. Ranks share no file system: each
uploads what it has written. No stored checkpoint is ahead of the run, so the newest checkpoint is
the one with the highest step.
"""

from __future__ import annotations

import json
import logging
import re
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import cache
from pathlib import Path
from typing import Any, TypeVar

import torch
import transformers
from accelerate.utils import gather_object
from botocore.exceptions import ClientError

from strongroom.checkpoint.location import Location, locate
from strongroom.client import default_client
from strongroom.huggingface.folder import CHECKPOINT, Alone, Ranks, StoredFolder, save
from strongroom.huggingface.preemption import on_sigterm, shield_workers
from strongroom.huggingface.pretrained import download_model
from strongroom.huggingface.scratch import scratch_folder
from strongroom.torch import DataLoader, StreamingDataset

T = TypeVar("T")
STATE = "trainer_state.json"
REFUSED = {
    "push_to_hub": "it needs a local folder",
    "enable_jit_checkpoint": "this Trainer saves at SIGTERM without it",
}

_log = logging.getLogger(__name__)

# On several ranks without GPUs, `Trainer` loads the optimizer to "cpu:0", which PyTorch refuses.
torch.serialization.register_package(
    1009, lambda _: None, lambda storage, device: storage if device == "cpu:0" else None
)


class Trainer(transformers.Trainer):
    """Its `output_dir` is an address such as `s3://BUCKET/RUN`.

    After SIGTERM to any rank, all ranks finish the step, save a checkpoint and exit with 143.
    `train_dataset` may be a `StreamingDataset`.
    """

    saves_to_store = True
    _local_run: Path | None = None
    """Stands for `output_dir` while a checkpoint is written."""
    _saved_step = 0
    _best_at_resume: str | None = None
    _is_preempted = False

    def __init__(self, model: Any = None, args: Any = None, *more: Any, **options: Any) -> None:
        if args is None:
            raise ValueError("pass TrainingArguments with an output_dir such as s3://BUCKET/RUN")
        locate(args.output_dir)  # Refuses what is no address.
        _refuse_local_folders()
        for option, reason in REFUSED.items():
            if getattr(args, option, False):
                raise ValueError(f"remove {option}=True: {reason}")
        with scratch_folder() as local, _replaced(args, "output_dir", str(local)):
            super().__init__(model, args, *more, **options)
        self._ranks, self._client = _Group(args.process_index), default_client()
        self._downloads = ExitStack()

    def train(
        self, resume_from_checkpoint: Any = None, trial: Any = None, *more: Any, **options: Any
    ) -> Any:
        """With `resume_from_checkpoint=True`, a run without a checkpoint begins at step 0."""
        if trial is not None:
            raise ValueError("hyperparameter_search needs a local folder: use transformers.Trainer")
        self._is_preempted, self._best_at_resume = False, None
        start, newest = resume_from_checkpoint, self._ranks.first(self._newest)
        if start is True:
            start = newest and str(self._place(newest))
            if self.is_world_process_zero():
                _log.warning("%s: training begins at step %d", self.args.output_dir, newest)
        with self._downloads, on_sigterm(lambda: setattr(self, "_is_preempted", True)):
            if "://" in str(start):
                start = self._download(locate(start))
            self._saved_step = (
                json.loads(Path(start, STATE).read_text())["global_step"] if start else 0
            )
            if newest > self._saved_step:
                raise FileExistsError(
                    f"{self._place(newest)} is ahead of this run, and the next resume would take "
                    "it. Pass resume_from_checkpoint=True, or use another output_dir"
                )
            return super().train(start or None, None, *more, **options)

    def get_train_dataloader(self) -> Any:
        if not isinstance(self.train_dataset, StreamingDataset):
            return super().get_train_dataloader()
        names = ("num_workers", "pin_memory", "persistent_workers", "prefetch_factor")
        options = {name: getattr(self.args, f"dataloader_{name}") for name in names}
        return DataLoader(self.train_dataset, collate_fn=self.data_collator, **options)

    def evaluation_loop(self, dataloader: Any, *more: Any, **options: Any) -> Any:
        shield_workers(dataloader)
        return super().evaluation_loop(dataloader, *more, **options)

    def save_model(self, output_dir: Any = None, _internal_call: bool = False) -> None:
        address = str(output_dir or self.args.output_dir)
        if not address.startswith(("s3:", "strongroom:")):
            super().save_model(output_dir, _internal_call)
            return
        place = locate(address)
        with scratch_folder() as local:
            super().save_model(str(local), _internal_call)
            # Only with DeepSpeed do other ranks write. Many programs call this on rank 0 alone.
            if self.is_deepspeed_enabled:
                save(self._client, local, place, self._ranks)
            elif self.is_world_process_zero():
                save(self._client, local, place, Alone())

    def save_state(self) -> None:
        self._write_notes(super().save_state)

    def save_metrics(self, *more: Any, **options: Any) -> None:
        self._write_notes(super().save_metrics, *more, **options)

    def create_model_card(self, *more: Any, **options: Any) -> None:
        self._write_notes(super().create_model_card, *more, **options)

    def _write_notes(self, write: Callable[..., None], *more: Any, **options: Any) -> None:
        if self.is_world_process_zero():
            run = StoredFolder(self._client, locate(self.args.output_dir))
            with scratch_folder() as local, _replaced(self.args, "output_dir", str(local)):
                run.download(local, run.files.keys() & {"all_results.json"})
                write(*more, **options)
                save(self._client, local, run.place, Alone())

    def _init_training_state(self, *more: Any, **options: Any) -> Any:
        progress = super()._init_training_state(*more, **options)
        if self._best_at_resume:
            self.state.best_model_checkpoint = self._best_at_resume
        return progress

    def _run_epoch(self, **options: Any) -> None:
        shield_workers(options["train_dataloader"])
        # `Trainer` would add a step to a run that resumes from its last step.
        if self.state.global_step < self.state.max_steps:
            super()._run_epoch(**options)

    def _maybe_log_save_evaluate(self, *more: Any, **options: Any) -> None:
        """Follows each step. The ranks may have got the signal in different steps."""
        own = torch.tensor(int(self._is_preempted), device=self.args.device)
        stops = self.accelerator.reduce(own, "sum").item()
        # All ranks have loaded by now.
        self._downloads.close()
        super()._maybe_log_save_evaluate(*more, **options)
        if stops and self._saved_step != self.state.global_step:
            self._save_checkpoint(self.model_wrapped, None)
        if stops and not self.control.should_training_stop:
            _log.warning("SIGTERM: stopping after %s", self._place(self._saved_step))
            # After a return, the program would save these weights as its final model.
            raise SystemExit(128 + signal.SIGTERM)

    def _get_output_dir(self, trial: Any) -> str:
        return str(self._local_run or self.args.output_dir)

    def _save_checkpoint(self, model: Any, trial: Any) -> None:
        state, place = self.state, self._place(self.state.global_step)
        with scratch_folder() as local, _replaced(self, "_local_run", local):
            (local / place.name).mkdir()
            super()._save_checkpoint(model, trial)
            if state.best_model_checkpoint == str(local / place.name):
                state.best_model_checkpoint = str(place)
                state.save_to_json(str(local / place.name / STATE))
            save(self._client, local / place.name, place, self._ranks)
        self._saved_step = state.global_step
        self._ranks.first(self._rotate)

    def _load_best_model(self) -> None:
        if "://" not in self.state.best_model_checkpoint:
            super()._load_best_model()
            return
        local = self._on_each_node(lambda to: download_model(self.state.best_model_checkpoint, to))
        with _replaced(self.state, "best_model_checkpoint", local):
            self._ranks.each(super()._load_best_model)

    def _download(self, place: Location) -> str:
        def download(local: Path) -> None:
            folder = StoredFolder(self._client, place)
            if STATE not in folder.files:
                raise FileNotFoundError(f"{place} is no complete checkpoint")
            folder.download(local, folder.files)
            # `Trainer` forgets a best checkpoint that is no local folder.
            state = json.loads((local / STATE).read_text())
            if best := state.get("best_model_checkpoint"):
                self._best_at_resume = self._find_best(best, place.parent)
                if self._best_at_resume:
                    (local / STATE).write_text(json.dumps(state | {"best_model_checkpoint": None}))

        local = self._on_each_node(download)
        self._best_at_resume = self._ranks.first(lambda: self._best_at_resume)
        return local

    def _find_best(self, recorded: str, run: Location) -> str | None:
        """The run may have been copied, or may have begun with another run's checkpoint."""
        beside = run / Path(recorded).name
        if _is_complete(StoredFolder(self._client, beside)):
            return str(beside)
        try:
            if "://" in recorded and _is_complete(StoredFolder(self._client, locate(recorded))):
                return recorded
        except ClientError as error:
            _log.warning("the best checkpoint %s cannot be read: %s", recorded, error)
        return None

    def _on_each_node(self, download: Callable[[Path], None]) -> str:
        """Ranks that see the same memory share one copy."""
        own = self._downloads.enter_context(scratch_folder())
        shared = next(it for it in self._ranks.each(lambda: own) if it.is_dir())
        self._ranks.each(lambda: download(own) if shared == own else None)
        return str(shared)

    def _place(self, step: int) -> Location:
        return locate(self.args.output_dir) / f"checkpoint-{step}"

    def _checkpoints(self) -> Iterator[tuple[int, StoredFolder]]:
        """The newest first, complete or not."""
        run = locate(self.args.output_dir)
        self._client.expect_store()
        keys = self._client.keys(run.bucket, run.prefix + "checkpoint-")
        steps = {int(found[1]) for key in keys if (found := CHECKPOINT.match(key, len(run.prefix)))}
        for step in sorted(steps, reverse=True):
            yield step, StoredFolder(self._client, self._place(step))

    def _newest(self) -> int:
        return next((step for step, folder in self._checkpoints() if _is_complete(folder)), 0)

    def _rotate(self) -> None:
        """As in `Trainer`, the newest and the best checkpoint stay, and count against the limit."""
        if (limit := self.args.save_total_limit or 0) < 1:
            return
        kept = {str(self._place(self._saved_step)), self.state.best_model_checkpoint} - {None}
        try:
            for step, folder in self._checkpoints():
                if step > self._saved_step or str(folder.place) in kept:
                    continue
                if _is_complete(folder) and len(kept) < limit:
                    kept.add(str(folder.place))
                elif folder.has_manifest or STATE in folder.files:
                    folder.remove()
        except ClientError as error:
            _log.warning("old checkpoints stay until a later save: %s", error)


class _Group(Ranks):
    def __init__(self, rank: int) -> None:
        self.rank = rank

    def each(self, task: Callable[[], T]) -> list[T]:
        try:
            result = task()
        except Exception as error:
            gather_object([(None, f"rank {self.rank} has failed: {error}")])
            raise
        results, faults = zip(*gather_object([(result, "")]), strict=True)
        if any(faults):
            raise RuntimeError(next(filter(None, faults)))
        return list(results)


@cache
def _refuse_local_folders() -> None:
    """Programs and callbacks pass `output_dir` to `model.save_pretrained` and the like."""
    address = re.compile(r"(^|/)(s3|strongroom):/+[^/]")

    def check(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "os.mkdir" and address.search(str(arguments[0])):
            raise ValueError(
                f"{arguments[0]} would become an unencrypted local folder. Save with "
                "strongroom.huggingface.Trainer.save_model() or "
                "strongroom.huggingface.save_pretrained(model, address)"
            )

    sys.addaudithook(check)


def _is_complete(folder: StoredFolder) -> bool:
    if folder.lacking:
        _log.warning("%s is skipped: it lacks %s", folder.place, folder.lacking[0])
    return STATE in folder.files and not folder.lacking


@contextmanager
def _replaced(owner: Any, name: str, value: Any) -> Iterator[None]:
    before = getattr(owner, name)
    setattr(owner, name, value)
    try:
        yield
    finally:
        setattr(owner, name, before)
