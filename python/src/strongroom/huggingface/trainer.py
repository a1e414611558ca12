"""Hugging Face's `Trainer` with its output in the store.

`Trainer` writes and reads its own files, in a folder in memory. Ranks share no file system: each
uploads what it has written.

An evaluation may take longer than a scheduler waits after SIGTERM. So a run that is stopped in an
epoch's last step saves at once, and the run that resumes ends that epoch.
"""

from __future__ import annotations

import json
import logging
import signal
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

import torch
import transformers
from transformers.integrations import TensorBoardCallback
from transformers.integrations.integration_utils import default_logdir

from strongroom.checkpoint.location import Location, locate
from strongroom.client import default_client
from strongroom.errors import DamagedCheckpointError
from strongroom.huggingface import rehearsal
from strongroom.huggingface.folder import DamagedFileError, StoredFolder, save
from strongroom.huggingface.logs import Logs
from strongroom.huggingface.overrides import Call, replaced
from strongroom.huggingface.preemption import on_sigterm, shield_workers
from strongroom.huggingface.pretrained import download_model, store_model
from strongroom.huggingface.ranks import ALONE, Ranks
from strongroom.huggingface.run_folder import STATE, RunFolder, is_complete
from strongroom.huggingface.scratch import scratch_folder
from strongroom.huggingface.with_trl import WithTrl
from strongroom.inputs import process
from strongroom.inputs.record import NAME, encode
from strongroom.inputs.told import note_local_model
from strongroom.torch import DataLoader, MapDataset, StreamingDataset, with_trainer

KEY = "strongroom.huggingface.Trainer"
"""Of a checkpoint's record, in `stateful_callbacks` of `trainer_state.json`."""
REFUSED = {
    "push_to_hub": "it needs a local folder",
    "enable_jit_checkpoint": "this Trainer saves at SIGTERM without it",
    "sync_ref_model": "no checkpoint has the reference model, so a resume would reset it",
}

_log = logging.getLogger(__name__)

# On several ranks without GPUs, `Trainer` loads the optimizer to "cpu:0", which PyTorch refuses.
torch.serialization.register_package(
    1009, lambda _: None, lambda storage, device: storage if device == "cpu:0" else None
)


class Trainer(WithTrl):
    """Its `output_dir` is an address such as `s3://BUCKET/RUN`.

    After SIGTERM to any rank, all ranks finish the step, save a checkpoint and exit with 143.
    `train_dataset` may be a `StreamingDataset`. For TRL, write `class Own(Trainer, SFTTrainer)`.
    """

    _start: str | None = None
    """The run's newest checkpoint, or the one from which it has begun."""
    _fetched: str | None = None
    """The local folder of that checkpoint, until a step has ended."""
    _best: str | None = None
    _attempts = 0
    _is_rehearsed = False
    _local_run: Path | None = None
    """Stands for `output_dir` while a checkpoint is written."""
    _saved_step = 0
    _is_preempted = False
    _epoch_is_open = False
    """The epoch of the last step has not had its `on_epoch_end`, with its evaluation."""
    _begins_open = False
    """The same, in the checkpoint that the run resumes from."""
    _random_state: str | None = None
    """The folder that has the random state, if that has changed since the checkpoint."""

    def __init__(self, *more: Any, **options: Any) -> None:
        # The subclasses of TRL have `args` at different positions.
        given = (*more, *options.values())
        args = next((it for it in given if isinstance(it, transformers.TrainingArguments)), None)
        if args is None:
            raise ValueError("pass TrainingArguments with an output_dir such as s3://BUCKET/RUN")
        address, place = args.output_dir, locate(args.output_dir)
        for option, reason in REFUSED.items():
            if getattr(args, option, False):
                raise ValueError(f"remove {option}=True: {reason}")
        self._ranks, self._client = Ranks(args.process_index, args.world_size), default_client()
        self._run, self._log_files = RunFolder(self._client, place), Logs(self._client, place)
        self._downloads = ExitStack()
        with replaced(args, "output_dir", str(self._log_files.local)):
            super().__init__(*more, **options)
        # TRL may have made a copy of the arguments.
        self.args.output_dir = address

    def train(self, *more: Any, **options: Any) -> Any:
        """With `resume_from_checkpoint=True`, a run without a checkpoint begins at step 0."""
        call = Call(super(), "train", more, options)
        if call["trial"] is not None:
            raise ValueError("hyperparameter_search needs a local folder: use transformers.Trainer")
        self._is_preempted, self._attempts = False, 0
        with on_sigterm(lambda: setattr(self, "_is_preempted", True)), ExitStack() as stack:
            stack.enter_context(self._downloads)
            stack.callback(self._upload_logs)
            self._run = RunFolder(self._client, locate(self.args.output_dir))
            self._begin(call["resume_from_checkpoint"])
            call["resume_from_checkpoint"] = self._fetched
            # The ranks of a node have the same access key.
            writes = self.is_local_process_zero()
            rehearsal.try_store(self._client, self._run.place, self._ranks, writes=writes)
            # A stored checkpoint shows that the model can be saved, and it fills the memory now.
            self._is_rehearsed = "://" in (self._start or "")
            self._redirect_logs()
            # A subclass's override looks for its own files in the best checkpoint.
            load_best = partial(self._with_local_best, self._load_best_model)
            stack.enter_context(replaced(self, "_load_best_model", load_best))
            for callback in self.callback_handler.callbacks:
                # TRL's callback saves a model below `output_dir`.
                if any(kind.__name__ == "BEMACallback" for kind in type(callback).__mro__):
                    end = partial(self._write_notes, callback.on_train_end)
                    stack.enter_context(replaced(callback, "on_train_end", end))
            result = call.run()
            # Rank 0 may save the model alone.
            for record in set(self._ranks.each(process.current)):
                process.note(record)
            return result

    def log(self, *more: Any, **options: Any) -> None:
        self._redirect_logs()
        has_completions = getattr(self, "log_completions", False)
        folder = str(self._log_files.local) if has_completions else self.args.output_dir
        with replaced(self.args, "output_dir", folder):
            super().log(*more, **options)
        if not self.is_in_train:
            self._upload_logs()
        elif self.is_world_process_zero():
            self._log_files.upload_if_due()

    def get_train_dataloader(self, *more: Any, **options: Any) -> Any:
        if not isinstance(self.train_dataset, StreamingDataset):
            return super().get_train_dataloader(*more, **options)
        names = ("num_workers", "pin_memory", "persistent_workers", "prefetch_factor")
        settings = {name: getattr(self.args, f"dataloader_{name}") for name in names}
        collate = self.data_collator
        if self._trl_class():
            # TRL leaves the text beside its tokens.
            collate = self._get_collator_with_removed_columns(collate)
        with_trainer.follow_mesh(self, self.train_dataset)
        return DataLoader(self.train_dataset, collate_fn=collate, **settings)

    def evaluation_loop(self, *more: Any, **options: Any) -> Any:
        call = Call(super(), "evaluation_loop", more, options)
        shield_workers(call[call.first])
        return call.run()

    def save_model(self, *more: Any, **options: Any) -> None:
        call = Call(super(), "save_model", more, options)
        address = str(call[call.first] or self.args.output_dir)
        if not address.startswith(("s3:", "strongroom:")):
            call.run()
            # A checkpoint gets its record when it is stored.
            if self.args.should_save and not self._local_run:
                Path(address, NAME).write_bytes(encode(process.of_all_ranks()))
            return
        place = locate(address)
        with scratch_folder() as local:
            if self.is_world_process_zero() and hasattr(self.model, "peft_config"):
                self._download_notes(place, local, "README.md")
            call[call.first] = str(local)
            call.run()
            # Only with DeepSpeed do other ranks write. Many programs call this on rank 0 alone.
            if self.is_deepspeed_enabled:
                store_model(self._client, self.model, local, place, self._ranks)
            elif self.is_world_process_zero():
                store_model(self._client, self.model, local, place, ALONE)

    def save_state(self, *more: Any, **options: Any) -> None:
        self._write_notes(super().save_state, *more, **options)

    def save_metrics(self, *more: Any, **options: Any) -> None:
        self._write_notes(super().save_metrics, *more, **options)

    def create_model_card(self, *more: Any, **options: Any) -> None:
        self._write_notes(super().create_model_card, *more, **options)

    def _write_notes(self, write: Callable[..., None], /, *more: Any, **options: Any) -> None:
        if self.is_world_process_zero():
            run = locate(self.args.output_dir)
            with scratch_folder() as scratch:
                # A model card takes its title from the folder's name.
                (local := scratch / (run.name or run.bucket)).mkdir()
                self._download_notes(run, local, "all_results.json")
                with replaced(self.args, "output_dir", str(local)):
                    write(*more, **options)
                save(self._client, local, run, ALONE)

    def _download_notes(self, place: Location, local: Path, name: str) -> None:
        """The libraries add to this file if it exists. Somebody may have edited it."""
        folder = StoredFolder(self._client, place)
        with suppress(DamagedCheckpointError):
            folder.download(local, folder.files.keys() & {name})

    def _redirect_logs(self) -> None:
        for callback in self.callback_handler.callbacks:
            if isinstance(callback, TensorBoardCallback):
                usual = str(self._log_files.local / default_logdir())
                callback.logging_dir = self._log_files.local_for(callback.logging_dir or usual)

    def _upload_logs(self) -> None:
        if self.is_world_process_zero():
            self._log_files.upload()

    def _begin(self, wanted: Any) -> None:
        """Fetches the checkpoint to resume from, and finds the best checkpoint so far."""
        run = self._run
        start, folder = self._fetch_newest() if wanted is True else self._fetch(wanted)
        state = json.loads(Path(folder, STATE).read_text()) if folder else {}
        step, record = state.get("global_step", 0), state.get("stateful_callbacks", {}).get(KEY, {})
        self._ranks.first(lambda: run.begin(start, step, record))
        self._check_shape(record.get("shape"))
        self._saved_step, self._begins_open = step, record.get("epoch_is_open", False)
        if self.is_world_process_zero():
            _log.warning("%s: training begins at step %d", run.place, step)
        self._start, self._fetched, self._best = start, folder, None
        if start and (best := record.get("best") or state.get("best_model_checkpoint")):
            self._best = self._ranks.first(lambda: run.find_best(best, start, record))

    def _fetch(self, wanted: Any) -> tuple[str | None, str | None]:
        """The checkpoint that the program has chosen, if any, and its local folder."""
        self._ranks.first(self._run.find_newest)
        start = folder = str(wanted) if wanted else None
        if start and "://" in start:
            folder = self._on_each_node(partial(self._download, locate(start)))
        elif start:
            note_local_model(start)
        return start, folder

    def _fetch_newest(self) -> tuple[str | None, str | None]:
        """The newest intact checkpoint and its local folder. Only a download checks the bytes."""
        run = self._run
        faults: list[str] = []

        def download(place: Location, local: Path) -> None:
            try:
                self._download(place, local)
            except DamagedFileError as error:
                faults.append(error.fault)

        while step := self._ranks.first(run.find_newest):
            folder = self._on_each_node(partial(download, run.checkpoint(step)))
            fault = max(self._ranks.each(lambda: faults.pop() if faults else ""))
            if not fault:
                return str(run.checkpoint(step)), folder
            self._downloads.close()
            self._ranks.first(partial(run.reject, step, fault))
        return None, None

    def _download(self, place: Location, local: Path) -> None:
        folder = StoredFolder(self._client, place)
        if STATE not in folder.files:
            raise FileNotFoundError(f"{place} is no complete checkpoint")
        folder.download(local, folder.files)
        folder.note_loaded()
        # `Trainer` would report that it ignores a best checkpoint that is no local folder.
        state = json.loads((local / STATE).read_text())
        record = state.setdefault("stateful_callbacks", {}).setdefault(KEY, {})
        record["best"] = state.pop("best_model_checkpoint", None)
        (local / STATE).write_text(json.dumps(state))

    def _shape(self) -> list[int] | None:
        """From these, `Trainer` computes what to skip. A `StreamingDataset` has its own state."""
        if not isinstance(self.train_dataset, MapDataset):
            return None
        return [len(self.train_dataset.samples), self.get_total_train_batch_size(self.args)]

    def _check_shape(self, saved: list[int] | None) -> None:
        now, args = self._shape(), self.args
        if (
            saved
            and now
            and saved != now
            and not (args.ignore_data_skip or args.auto_find_batch_size)
        ):
            raise ValueError(
                f"Trainer would repeat or skip samples: the MapDataset has {now[0]} samples in "
                f"steps of {now[1]}, and had {saved[0]} in steps of {saved[1]} in the checkpoint. "
                "Use the earlier files and numbers, or pass ignore_data_skip=True to begin an "
                "epoch anew"
            )

    def _inner_training_loop(self, *more: Any, **options: Any) -> Any:
        """With `auto_find_batch_size`, `Trainer` calls this again when a GPU's memory is full."""
        call = Call(super(), "_inner_training_loop", more, options)
        if self._attempts and isinstance(self.train_dataset, StreamingDataset):
            raise ValueError(
                f"a batch of {self.train_dataset.share.batch_size} samples does not fit in memory, "
                "and auto_find_batch_size cannot shrink the batches of a StreamingDataset. Lower "
                "its batch_size, and raise gradient_accumulation_steps by the same factor"
            )
        if self._attempts and self._start:
            if not self._fetched:
                self._begin(self._start)
            call["resume_from_checkpoint"] = self._fetched
            # `Trainer` would keep the weights of later steps. The other two load them later.
            if not (self.is_deepspeed_enabled or self.is_fsdp_enabled):
                self._load_from_checkpoint(self._fetched)
        self._attempts += 1
        self._epoch_is_open, self._random_state = self._begins_open, None
        handler = self.callback_handler
        begin = partial(self._resume, handler.on_train_begin, call["ignore_keys_for_eval"])
        with replaced(handler, "on_train_begin", begin):
            return call.run()

    def _rehearse(self) -> None:
        args, save_model = self.args, None
        further = rehearsal.trained_bytes(self.model.parameters())
        if args.save_strategy != "no":
            save_model = partial(self.save_model, _internal_call=True)
            further = 0 if args.save_only_model else rehearsal.optimizer_bytes(self.optimizer)
        self._ranks.each(lambda: rehearsal.try_memory(save_model, further * args.should_save))

    def _resume(self, begin: Any, ignored_keys: Any, /, *more: Any, **options: Any) -> Any:
        """Stands for `on_train_begin` of the callbacks. Then it ends an epoch that is left over."""
        self.state.best_model_checkpoint = self._best
        self.control = begin(*more, **options)
        self._ranks.first(
            partial(rehearsal.check_adapter, self._client, self._run.place, self.model)
        )
        if not self._is_rehearsed:
            self._rehearse()
            self._is_rehearsed = True
        if self._epoch_is_open and self._ends_epoch():
            self._epoch_is_open = False
            self._load_rng_state(self._fetched)
            self.control = self.callback_handler.on_epoch_end(self.args, self.state, self.control)
            usual = (self._tr_loss, None, self.model_wrapped, None, self.state.epoch, ignored_keys)
            self._maybe_log_save_evaluate(*usual, None, learning_rate=None)
            self._random_state = str(self._downloads.enter_context(scratch_folder()))
            self._save_rng_state(self._random_state)
        return self.control

    def _ends_epoch(self) -> bool:
        return (
            float(self.state.epoch).is_integer() or self.state.global_step >= self.state.max_steps
        )

    def _run_epoch(self, *more: Any, **options: Any) -> None:
        call = Call(super(), "_run_epoch", more, options)
        shield_workers(call["train_dataloader"])
        # `Trainer` would add a step to a run that has ended.
        if self.state.global_step >= self.state.max_steps or self.control.should_training_stop:
            return
        if self._random_state:
            call["resume_from_checkpoint"] = self._random_state
        handler, end = self.callback_handler, self.callback_handler.on_epoch_end

        def end_epoch(*more: Any, **options: Any) -> Any:
            self._epoch_is_open = False
            return end(*more, **options)

        self._epoch_is_open = True
        with replaced(handler, "on_epoch_end", end_epoch):
            call.run()

    def _maybe_log_save_evaluate(self, *more: Any, **options: Any) -> None:
        """Follows each step and each epoch. Ranks may have got the signal in different steps."""
        own = torch.tensor(int(self._is_preempted), device=self.args.device)
        stops = self.accelerator.reduce(own, "sum").item()
        # All ranks have loaded by now, and a save needs the memory. A further attempt fetches anew.
        self._downloads.close()
        self._fetched = None
        if stops and self.args.logging_strategy == "epoch" and self._ends_epoch():
            # No checkpoint has the epoch's loss.
            self.control.should_log = True
        super()._maybe_log_save_evaluate(*more, **options)
        if stops and self._saved_step != self.state.global_step:
            self._save_checkpoint(self.model_wrapped, None)
        if stops and not self.control.should_training_stop:
            _log.warning("SIGTERM: stopping after %s", self._run.checkpoint(self._saved_step))
            # After a return, the program would save these weights as its final model.
            raise SystemExit(128 + signal.SIGTERM)

    def _get_output_dir(self, *_: Any, **__: Any) -> str:
        return str(self._local_run or self.args.output_dir)

    def _save_checkpoint(self, *more: Any, **options: Any) -> None:
        state, step = self.state, self.state.global_step
        place, record = self._run.checkpoint(step), self._ranks.first(lambda: self._run.claim(step))
        record |= {"epoch_is_open": self._epoch_is_open, "shape": self._shape()}
        state.stateful_callbacks[KEY] = record
        with scratch_folder() as local, replaced(self, "_local_run", local):
            (local / place.name).mkdir()
            super()._save_checkpoint(*more, **options)
            if state.best_model_checkpoint == str(local / place.name):
                state.best_model_checkpoint = str(place)
                state.save_to_json(str(local / place.name / STATE))
            save(self._client, local / place.name, place, self._ranks)
        self._saved_step, self._start, self._fetched = step, str(place), None
        if (limit := self.args.save_total_limit or 0) > 0:
            self._ranks.first(lambda: self._run.rotate(step, state.best_model_checkpoint, limit))
        self._ranks.first(self._upload_logs)

    def _load_from_checkpoint(self, *more: Any, **options: Any) -> None:
        call = Call(super(), "_load_from_checkpoint", more, options)
        call.run()
        # With a further adapter, such as DPO's reference, `Trainer` loads all but the default one.
        adapters = getattr(self.model, "peft_config", {})
        folder = call[call.first]
        has_default = Path(folder, "adapter_config.json").exists()
        if has_default and len(adapters) > 1 and not self.is_fsdp_enabled:
            is_active = "default" in self.model.active_adapters
            self.model.load_adapter(folder, "default", is_trainable=is_active)

    def _load_best_model(self, *more: Any, **options: Any) -> None:
        self._with_local_best(super()._load_best_model, *more, **options)

    def _with_local_best(self, method: Callable[..., None], /, *more: Any, **options: Any) -> None:
        best, load = self.state.best_model_checkpoint, partial(method, *more, **options)
        if Path(best).is_dir():
            load()
            return
        if "://" not in best or not self._ranks.first(
            lambda: is_complete(StoredFolder(self._client, locate(best)))
        ):
            raise FileNotFoundError(
                f"the best checkpoint {best} is missing or damaged. Restore it, or resume with "
                "load_best_model_at_end=False to get the last model"
            )
        local = self._on_each_node(lambda to: download_model(best, to))
        with replaced(self.state, "best_model_checkpoint", local):
            self._ranks.each(load)

    def _on_each_node(self, download: Callable[[Path], None]) -> str:
        """Ranks that see the same memory share one copy."""
        own = self._downloads.enter_context(scratch_folder())
        shared = next(it for it in self._ranks.each(lambda: own) if it.is_dir())
        self._ranks.each(lambda: download(own) if shared == own else None)
        return str(shared)
