"""Lets TRL's `SFTTrainer` and `DPOTrainer` take the package's data sets and models.

Only a subclass of those two imports `trl_samples`, which needs TRL.
"""

from __future__ import annotations

import copy
import inspect
import sys
from functools import cache, partial, wraps
from typing import Any

import torch
import transformers
from transformers.integrations import is_deepspeed_zero3_enabled

from strongroom.huggingface.pretrained import from_pretrained
from strongroom.torch import MapDataset, StreamingDataset

REFUSED = {
    "packing": "it would join samples before their order is known. Use padding_free=True",
    "eval_packing": "it would join samples before their order is known. Use padding_free=True",
    "precompute_ref_log_probs": "it would keep its results in a local file",
    "shuffle_dataset": "the samples are shuffled without it",
}
"""With the package's data sets."""


class WithTrl(transformers.Trainer):
    """The part of `strongroom.huggingface.Trainer` that comes before TRL's class."""

    def __init__(self, *more: Any, **options: Any) -> None:
        if kind := self._trl_class():
            _wrap_init(kind)
        super().__init__(*more, **options)

    def _init_trl(self, init: Any, options: dict[str, Any], *, takes_reference: bool) -> None:
        from strongroom.huggingface.trl_samples import StandIn

        _add_stored_parts(options, takes_reference=takes_reference)
        _check_evaluation(options.get("eval_dataset"))
        for name in options.keys() & {"train_dataset", "eval_dataset"}:
            if _has_ours(options[name]):
                _check_options(options["args"])
                options[name] = _each(StandIn.of, options[name])
        init(self, **options)
        # TRL does not prepare images, or samples that the program has prepared.
        self.train_dataset: Any = StandIn.original(self.train_dataset)
        self.eval_dataset: Any = _each(StandIn.original, self.eval_dataset)
        if isinstance(self.train_dataset, StreamingDataset) and self.args.world_size > 1:
            self.accelerator.gather = partial(_gather_uneven, self.accelerator.gather)

    def _trl_class(self) -> Any:
        """`SFTTrainer` or `DPOTrainer`, if this is one."""
        kinds = (
            getattr(sys.modules.get(f"trl.trainer.{name.lower()}_trainer"), f"{name}Trainer", None)
            for name in ("SFT", "DPO")
        )
        return next((it for it in kinds if it and isinstance(self, it)), None)

    def _prepare_dataset(self, dataset: Any, *more: Any, **options: Any) -> Any:
        """TRL calls this in `__init__`, and for a data set that is passed to `evaluate`."""
        if not self._trl_class():
            return super()._prepare_dataset(dataset, *more, **options)
        from strongroom.huggingface.trl_samples import StandIn

        if _has_ours(dataset):
            _check_evaluation(dataset)
            _check_options(self.args)
        prepared = super()._prepare_dataset(StandIn.of(dataset), *more, **options)
        return prepared.dataset_with_steps() if isinstance(prepared, StandIn) else prepared

    def _reject_skip_prepare_without_labels(self, datasets: Any, *more: Any) -> None:
        """TRL asks the data sets for their columns."""
        from strongroom.huggingface.trl_samples import StandIn

        super()._reject_skip_prepare_without_labels(_each(StandIn.of, datasets), *more)


@cache
def _wrap_init(kind: Any) -> None:
    """A subclass between ours and TRL's may take any parameters. Only TRL's own have known names,
    so they are changed where TRL gets them.
    """
    init = kind.__init__
    names = list(inspect.signature(init).parameters)[1:]

    @wraps(init)
    def wrapper(self: Any, *more: Any, **options: Any) -> None:
        if isinstance(self, WithTrl):
            options = dict(**dict(zip(names[: len(more)], more, strict=True)), **options)
            self._init_trl(init, options, takes_reference="ref_model" in names)
        else:
            init(self, *more, **options)

    kind.__init__ = wrapper


def _add_stored_parts(options: dict[str, Any], *, takes_reference: bool) -> None:
    """TRL would look for the tokenizer and the reference model at the Hub, by the model's name."""
    model, args = options["model"], options["args"]
    address = model if isinstance(model, str) else model.config.name_or_path
    if not address.startswith(("s3://", "strongroom://")):
        return
    if isinstance(model, str):
        raise ValueError(
            f"TRL cannot load {address}. Pass the model that "
            "strongroom.huggingface.from_pretrained(AutoModelForCausalLM, address) returns"
        )
    trust = {"trust_remote_code": getattr(args, "trust_remote_code", False)}
    stored = getattr(model, "_stored_adapter", None)
    if options.get("processing_class") is None:
        has_images = "vision_config" in model.config.sub_configs
        kind = transformers.AutoProcessor if has_images else transformers.AutoTokenizer
        place = stored.address if stored and stored.has_tokenizer else address
        options["processing_class"] = from_pretrained(kind, place, **trust)
    # With an adapter, the model without it is the reference.
    has_adapter = options.get("peft_config") is not None or hasattr(model, "peft_config")
    needs_reference = takes_reference and not (has_adapter or args.precompute_ref_log_probs)
    if not needs_reference or options.get("ref_model") is not None:
        return
    # The address has other weights if the model was merged or trained since. ZeRO-3 shards a model
    # while it loads, and TRL does not copy such a model either.
    if stored or not is_deepspeed_zero3_enabled():
        options["ref_model"] = copy.deepcopy(model)
    else:
        alike = {"dtype": model.dtype, "attn_implementation": model.config._attn_implementation}
        loading = trust | alike | (args.model_init_kwargs or {})
        options["ref_model"] = from_pretrained(type(model), address, **loading)


def _check_options(args: Any) -> None:
    for option, reason in REFUSED.items():
        if getattr(args, option, False):
            raise ValueError(f"remove {option}=True for a StreamingDataset or MapDataset: {reason}")


def _check_evaluation(datasets: Any) -> None:
    if any(isinstance(it, StreamingDataset) for it in _all(datasets)):
        raise TypeError("Trainer divides an evaluation among the ranks itself: pass a MapDataset")


def _gather_uneven(gather: Any, tensor: Any) -> Any:
    """DPO gathers a number for each sample, and an epoch's last batches differ among the ranks."""
    if not (torch.is_tensor(tensor) and tensor.ndim == 1):
        return gather(tensor)
    sizes = gather(torch.tensor([len(tensor)], device=tensor.device))
    longest = int(sizes.max())
    rows = gather(torch.nn.functional.pad(tensor, (0, longest - len(tensor))))
    is_sample = torch.arange(longest, device=tensor.device) < sizes[:, None]
    return rows[is_sample.flatten()]


def _has_ours(datasets: Any) -> bool:
    return any(isinstance(it, (StreamingDataset, MapDataset)) for it in _all(datasets))


def _all(datasets: Any) -> list[Any]:
    """An evaluation may have several data sets, by their names."""
    return list(datasets.values()) if isinstance(datasets, dict) else [datasets]


def _each(change: Any, datasets: Any) -> Any:
    if isinstance(datasets, dict):
        return {name: change(it) for name, it in datasets.items()}
    return change(datasets)
