"""PEFT adapters whose base model is in the store.

An adapter names its base model. PEFT and Transformers look for that name on the local disk and at
a model hub, both to load the adapter and to decide whether a save needs the embeddings. This module
answers in their place if the name is an address. It imports PEFT only when it is called.
"""

from __future__ import annotations

import functools
import inspect
import json
import re
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

CONFIG = "adapter_config.json"
ADDRESS = re.compile(r"(s3|strongroom)://")
MERGED = " with a merged adapter"
"""Follows the address in the name of a model whose weights no folder has."""

_vocabularies: dict[str, int | None] = {}
"""By address, the number of tokens of each stored model that this process has loaded or saved."""


class StoredAdapter(NamedTuple):
    address: str
    has_tokenizer: bool


def stored_base(model_class: Any, folder: Path) -> str | None:
    """The base model, if it is in the store."""
    base = named_base(model_class, folder)
    if base and base.endswith(MERGED):
        raise FileNotFoundError(
            f"the adapter's base model is {base}, which was not saved. Merge that model again, "
            "and then call from_pretrained(peft.PeftModel, model, address)"
        )
    return base if base and ADDRESS.match(base) else None


def named_base(model_class: Any, folder: Path) -> str | None:
    """The name of the base model, if the class would look for one to load this folder."""
    if not (folder / CONFIG).exists():
        return None
    # Transformers prefers a whole model beside the adapter.
    if not hasattr(model_class, "_target_peft_class") and (folder / "config.json").exists():
        return None
    return str(base_name(folder))


def base_name(folder: Path) -> str | None:
    name: str | None = json.loads((folder / CONFIG).read_text()).get("base_model_name_or_path")
    return name


def base_to_save(model: Any) -> str | None:
    """What `base_name` will find in a folder to which the model is saved."""
    for name, config in getattr(model, "peft_config", {}).items():
        # A class of PEFT saves its other adapters to subfolders.
        if name == "default" or not hasattr(model, "get_base_model"):
            base: str | None = config.base_model_name_or_path
            return base or getattr(model, "name_or_path", None)
    return None


def load_with_base(
    model_class: Any, folder: Path, load_base: Callable[..., Any], options: dict[str, Any]
) -> Any:
    """What a class of Transformers, or an automatic class of PEFT, does with an adapter."""
    options = {name: it for name, it in options.items() if name != "subfolder"}
    if hasattr(model_class, "_target_peft_class"):
        return _load_peft_model(model_class, folder, load_base, options)
    own = _take(options, "adapter_name", "adapter_kwargs")
    loaded = load_base(model_class, **options)
    _attach(loaded[0] if isinstance(loaded, tuple) else loaded, folder, **own)
    return loaded


def fit_embeddings(model: Any, folder: Path) -> bool:
    """Returns whether the adapter brings embeddings, and gives the base model their size."""
    import peft

    try:
        table = model.get_input_embeddings()
    except (AttributeError, NotImplementedError):
        return False
    names = "|".join(re.escape(name) for name, it in model.named_modules() if it is table)
    saved = re.compile(rf"base_model\.(model\.)?({names})(\.token_adapter)?(\.base_layer)?\.weight")
    for key, weight in peft.load_peft_weights(str(folder), device="cpu").items():
        if saved.fullmatch(key):
            if len(weight) != getattr(table, "num_embeddings", len(weight)):
                model.resize_token_embeddings(len(weight), mean_resizing=False)
            return True
    return False


def note_base(model: Any, address: str, folder: Path) -> None:
    """From now on, each save of an adapter of this model knows whether tokens were added."""
    if hasattr(model, "resize_token_embeddings") and (folder / "config.json").exists():
        _vocabularies[address] = _vocabulary(type(model.config).from_pretrained(str(folder)))
        _wrap_peft_state_dict()
        _wrap_peft_merge()


def rename_base(model: Any, address: str, folder: Path) -> None:
    """Later adapters of this model name the address, where the whole model has just been saved.

    The config keeps its name. TRL finds the tokenizer by it, and the new folder may have none.
    """
    if (folder / "config.json").exists() and (parts := _named_parts(model)):
        for part in parts:
            part.name_or_path = address
        note_base(parts[0], address, folder)


def note_adapter(model: Any, address: str, folder: Path) -> None:
    """A config keeps the name of its base, also once its adapter is merged. TRL goes by it."""
    has_tokenizer = (folder / "tokenizer_config.json").exists()
    model._stored_adapter = StoredAdapter(address, has_tokenizer)


def _attach(model: Any, folder: Path, adapter_name: str = "default", **options: Any) -> None:
    import peft

    config = json.loads((folder / CONFIG).read_text())
    has_embeddings = fit_embeddings(model, folder)
    if not (
        has_embeddings or config.get("modules_to_save") or config.get("trainable_token_indices")
    ):
        model.load_adapter(str(folder), adapter_name, **options)
        return
    # `load_adapter` would skip whole layers and trained tokens, and untie the embeddings.
    peft.PeftModel.from_pretrained(model, str(folder), adapter_name, autocast_adapter_dtype=False)
    if adapter_name not in getattr(model, "peft_config", ()):
        raise ValueError(
            f"a {config['peft_type']} adapter needs a class of PEFT, such as PeftModel"
        )
    model._hf_peft_config_loaded = True


def _load_peft_model(
    auto_class: Any, folder: Path, load_base: Callable[..., Any], options: dict[str, Any]
) -> Any:
    import peft
    import transformers

    config, peft_class = peft.PeftConfig.from_pretrained(str(folder)), auto_class._target_peft_class
    base_class = None
    if config.task_type is None and config.auto_mapping:
        base_class = getattr(transformers, config.auto_mapping["base_model_class"], None)
    elif peft.MODEL_TYPE_TO_PEFT_MODEL_MAPPING.get(config.task_type) is peft_class:
        base_class = auto_class._target_class
    if base_class is None:
        raise ValueError(
            f"{auto_class.__name__} does not load this adapter of {config.base_model_name_or_path}"
            f", whose task is {config.task_type}. Load that model, and then call "
            "from_pretrained(peft.PeftModel, model, address)"
        )
    own = _take(options, "adapter_name", "is_trainable", "config", "autocast_adapter_dtype")
    model = load_base(base_class, **options)
    if (folder / "tokenizer_config.json").exists():
        trust = options.get("trust_remote_code", False)
        tokens = len(transformers.AutoTokenizer.from_pretrained(folder, trust_remote_code=trust))
        if tokens > len(model.get_input_embeddings().weight):
            model.resize_token_embeddings(tokens)
    fit_embeddings(model, folder)
    return peft_class.from_pretrained(model, str(folder), **own, **options)


@functools.cache
def _wrap_peft_state_dict() -> None:
    """Every save of an adapter calls `get_peft_model_state_dict`, also one to a local folder. If it
    cannot read the base model, it leaves out the embeddings. PEFT has no hook for that.
    """
    try:
        from peft import get_peft_model_state_dict as original
    except ImportError:
        return

    @functools.wraps(original)
    def wrapper(*arguments: Any, **options: Any) -> Any:
        call = inspect.signature(original).bind(*arguments, **options)
        call.apply_defaults()
        given = call.arguments
        config = given["model"].peft_config[given["adapter_name"]]
        base = config.base_model_name_or_path
        if given["save_embedding_layers"] != "auto" or not ADDRESS.match(str(base)):
            return original(*arguments, **options)
        # Embeddings of a base model that is not known may have changed too.
        if _vocabulary(getattr(given["model"], "config", None)) != _vocabularies.get(base):
            given["save_embedding_layers"] = True
        config.base_model_name_or_path = None
        try:
            return original(*call.args, **call.kwargs)
        finally:
            config.base_model_name_or_path = base

    for module in list(sys.modules.values()):
        if inspect.getattr_static(module, original.__name__, None) is original:
            setattr(module, original.__name__, wrapper)


@functools.cache
def _wrap_peft_merge() -> None:
    """PEFT leaves a merged model its name, so the next adapter would load without the merge."""
    try:
        from peft.tuners.tuners_utils import BaseTuner
    except ImportError:
        return
    original = BaseTuner.merge_and_unload

    @functools.wraps(original)
    def wrapper(*arguments: Any, **options: Any) -> Any:
        model = original(*arguments, **options)
        for part in _named_parts(model):
            if ADDRESS.match(base := str(part.name_or_path)):
                part.name_or_path = base.removesuffix(MERGED) + MERGED
                _vocabularies[part.name_or_path] = _vocabularies.get(base)
        return model

    BaseTuner.merge_and_unload = wrapper


def _named_parts(model: Any) -> list[Any]:
    """The modules whose name PEFT would record, outermost first. A wrapper has no name."""
    modules = model.modules() if hasattr(model, "named_modules") else ()
    return [it for it in modules if "name_or_path" in vars(it)]


def _vocabulary(config: Any) -> int | None:
    text = config.get_text_config() if hasattr(config, "get_text_config") else config
    return getattr(text, "vocab_size", None)


def _take(options: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: options.pop(name) for name in names if name in options}
