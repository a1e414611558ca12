"""Puts the loader's state into the checkpoints of Hugging Face's `Trainer`, and resumes from it.

`Trainer` itself saves only the number of optimizer steps. From that and `len(loader)`, it computes
the epoch and the batches to skip. That is right only while a step takes the same number of samples,
so any other resume is refused.

The loader imports this module when a `Trainer` asks for its length.
"""

from __future__ import annotations

from typing import Any

from transformers import TrainerCallback

from strongroom.cursor import Place
from strongroom.torch.loader import DataLoader

KEY = "strongroom.torch.DataLoader"
"""In `stateful_callbacks` of `trainer_state.json`."""


def attach(trainer: Any) -> None:
    if not any(isinstance(each, LoaderCallback) for each in trainer.callback_handler.callbacks):
        trainer.add_callback(LoaderCallback())


class LoaderCallback(TrainerCallback):
    def on_train_begin(self, args: Any, state: Any, control: Any, **others: Any) -> None:
        loader = others["train_dataloader"]
        if isinstance(loader, DataLoader) and state.global_step and not args.ignore_data_skip:
            _resume(loader, args.gradient_accumulation_steps, state)

    def on_step_end(self, args: Any, state: Any, control: Any, **others: Any) -> None:
        loader = others["train_dataloader"]
        if isinstance(loader, DataLoader):
            share = loader.dataset.share
            state.stateful_callbacks[KEY] = {
                "state": loader.state_dict(),
                "step": [share.batch_size, share.world_size, args.gradient_accumulation_steps],
            }


def _resume(loader: DataLoader, accumulation: int, state: Any) -> None:
    dataset, share = loader.dataset, loader.dataset.share
    epoch, updates = divmod(state.global_step, -(-len(share) // accumulation))
    skipped = updates * accumulation
    saved = state.stateful_callbacks.get(KEY)
    if saved:
        loader.load_state_dict(saved["state"])
        place = dataset._place()
        fits = (place.epoch, share.steps(place.position)) == (epoch, len(share) - skipped)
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
