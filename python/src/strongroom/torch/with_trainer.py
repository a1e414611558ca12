"""Puts the loader's state into the checkpoints of Hugging Face's `Trainer`, and resumes from it.

`Trainer` itself saves only the number of optimizer steps. From that and `len(loader)`, it computes
the epoch and the batches to skip. That is right only while a step takes the same number of samples,
so any other resume is refused.

The loader imports this module when a `Trainer` asks for its length. The state is loaded before
that answer, because the length is that of the run's files, and the folder may have more by now.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from transformers import TrainerCallback

from strongroom.cursor import Place
from strongroom.torch.callers import call_of
from strongroom.torch.loader import DataLoader
from strongroom.torch.streaming import StreamingDataset
from strongroom.torch.with_accelerate import ranks_per_replica

KEY = "strongroom.torch.DataLoader"
"""In `stateful_callbacks` of `trainer_state.json`."""


def attach(trainer: Any, loader: DataLoader) -> None:
    follow_mesh(trainer, loader.dataset)
    callbacks = trainer.callback_handler.callbacks
    if not any(isinstance(each, LoaderCallback) for each in callbacks):
        # Another callback may save at the end of a step, and needs the state of that step.
        callbacks.insert(0, LoaderCallback())
    own = next(each for each in callbacks if isinstance(each, LoaderCallback))
    call = call_of("transformers", "_inner_training_loop")
    folder = call.f_locals["resume_from_checkpoint"] if call else None
    if folder and own.loaded is not loader and not trainer.args.ignore_data_skip:
        state = json.loads(Path(folder, "trainer_state.json").read_text())
        if saved := state.get("stateful_callbacks", {}).get(KEY):
            loader.load_state_dict(saved["state"])
            own.loaded = loader


def follow_mesh(trainer: Any, dataset: StreamingDataset[Any]) -> None:
    # DeepSpeed makes its mesh only after the loader.
    ranks = max(ranks_per_replica(trainer.accelerator), trainer.get_tp_size())
    dataset._peers.follow_framework(ranks)


class LoaderCallback(TrainerCallback):
    loaded: DataLoader | None = None
    """It has the state of the checkpoint from which training is about to resume."""

    def on_train_begin(self, args: Any, state: Any, control: Any, **others: Any) -> None:
        loader, loaded, self.loaded = others["train_dataloader"], self.loaded, None
        if isinstance(loader, DataLoader) and state.global_step and not args.ignore_data_skip:
            _resume(loader, args.gradient_accumulation_steps, state, is_loaded=loader is loaded)

    def on_step_end(self, args: Any, state: Any, control: Any, **others: Any) -> None:
        loader = others["train_dataloader"]
        if isinstance(loader, DataLoader):
            share = loader.dataset.share
            state.stateful_callbacks[KEY] = {
                "state": loader.state_dict(),
                "step": [share.batch_size, share.world_size, args.gradient_accumulation_steps],
            }


def _resume(loader: DataLoader, accumulation: int, state: Any, *, is_loaded: bool) -> None:
    dataset, share = loader.dataset, loader.dataset.share
    epoch, updates = divmod(state.global_step, -(-len(share) // accumulation))
    skipped = updates * accumulation
    saved = state.stateful_callbacks.get(KEY)
    if saved:
        if not is_loaded:
            loader.load_state_dict(saved["state"])
        place = dataset._place()
        fits = (place.epoch, share.steps(place.position)) == (epoch, len(share) - skipped)
        before = saved["state"]["samples"]
        if len(dataset.share) != len(share) or (not fits and before != share.length):
            raise ValueError(
                f"Trainer would repeat or skip samples after step {state.global_step}: it needs "
                f"epochs of one length, but an epoch had {before} samples and now has "
                f"{share.length}. Resume with the earlier files and without new_files_at_resume, "
                "or pass ignore_data_skip=True to begin an epoch anew"
            )
        step = " x ".join(map(str, saved["step"]))
    else:
        # The checkpoint was made with another loader or an earlier release.
        dataset._cursor.restore(Place(epoch, share.after(0, skipped)))
        fits = abs((state.epoch - epoch) * len(share) - skipped) < 1
        step = "another"
    if not fits:
        raise ValueError(
            f"Trainer would repeat or skip samples after step {state.global_step}: batch size x "
            f"ranks x gradient_accumulation_steps is {share.batch_size} x {share.world_size} x "
            f"{accumulation}, and was {step} in the checkpoint. Use the checkpoint's numbers, or "
            "others with the same product. With ignore_data_skip=True, Trainer begins an epoch "
            "anew instead"
        )
