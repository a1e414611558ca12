"""Which files of a stored folder a class needs for its `from_pretrained`.

The names decide. A file that is not known to be needless is taken. This module does no I/O.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Mapping
from pathlib import PurePosixPath
from typing import Any

TRAINING = re.compile(
    r"(.*/)?("
    r"(checkpoint-|global_step)\d+/.*|\.git/.*|events\.out\.tfevents\..*|.*\.distcp"
    r"|([^/]*optimizer|scheduler|scaler|rng_state|training_args|pytorch_model_fsdp)"
    r"(_\d+)?\.(pt|pth|bin)"
    r")"
)
"""What only a run needs that resumes, and logs."""
EXPORTS = r"h5|msgpack|ot|onnx|onnx_data|gguf|tflite"
"""Formats of other frameworks."""
WEIGHTS = re.compile(rf".*\.(safetensors|pt|pth|ckpt|{EXPORTS})|.*model([.-].*)?\.bin")
MODEL = re.compile(r"(pytorch_|tf_|flax_|rust_|openvino_)?(?P<model>.*model)[.-].*")
SHARD = re.compile(r"-\d+-of-\d+")
RANK_SHARD = re.compile(r"shard-\d+-model-\d+-of-\d+\.safetensors")
"""What each rank writes with `distributed_checkpoint=True`."""
INDEX = re.compile(r"\.(safetensors|bin|h5|msgpack)\.index(\.\w+)?\.json$")
WITHOUT_WEIGHTS = re.compile(r".*(Tokenizer(Base)?|Config|Processor(Mixin)?|FeatureExtractor)")
"""Names of classes, or of their bases."""


def is_model(model_class: Any) -> bool:
    """Whether the class has weights. A tokenizer for images or sound has."""
    names = [it.__name__ for it in getattr(model_class, "__mro__", ())]
    return "Module" in names or not any(map(WITHOUT_WEIGHTS.fullmatch, names))


def needed(model_class: Any, names: Collection[str], options: Mapping[str, Any]) -> set[str]:
    top = PurePosixPath(options.get("subfolder") or "")
    files: set[PurePosixPath] = set()
    weights: set[PurePosixPath] = set()
    for name in names:
        path = PurePosixPath(name)
        if not TRAINING.fullmatch(str(path.relative_to(top) if top in path.parents else path)):
            (weights if WEIGHTS.fullmatch(unsharded(path.name)) else files).add(path)
    # A class of the program may read any file that it has saved.
    has_known_base = any(map(_is_of_hugging_face, getattr(model_class, "__mro__", ())))
    if options.get("gguf_file"):
        weights &= {top / options["gguf_file"]}
    elif has_known_base and not is_model(model_class):
        weights = set()
    elif _is_of_hugging_face(model_class) and not any(it.suffix == ".py" for it in files):
        weights = {it for it in weights if it.parent == top}
    else:
        # A pipeline has its models in subfolders, and so may a model that brings its own code.
        weights = {it for it in weights if top in it.parents}
    if variant := options.get("variant"):
        # The shards of ranks would be loaded in place of the variant.
        folders = {it.parent for it in weights if f".{variant}." in unsharded(it.name)}
        weights -= {it for it in weights if it.parent in folders and RANK_SHARD.fullmatch(it.name)}
    return set(map(str, files | _in_one_format(weights, options)))


def _in_one_format(weights: set[PurePosixPath], options: Mapping[str, Any]) -> set[PurePosixPath]:
    """Of each model in each folder, the files that Hugging Face prefers."""
    formats = ["safetensors", "bin"]
    if options.get("use_safetensors") is False:
        formats.reverse()
    models: defaultdict[Any, defaultdict[Any, set[PurePosixPath]]]
    models = defaultdict(lambda: defaultdict(set))
    for path in weights:
        name = unsharded(path.name)
        *variants, kind = name.split(".")[1:]
        if (found := MODEL.fullmatch(name)) and kind in formats:
            variant = next((it for it in variants if it not in formats), None)
            rank = 2 * (variant != options.get("variant")) + formats.index(kind)
            models[path.parent, found["model"]][rank].add(path)
        elif re.fullmatch(rf"consolidated\..*|.*\.({EXPORTS})", name):
            models[path.parent, "model"][2 * len(formats)].add(path)
        else:
            models[path][0].add(path)
    return {path for ranks in models.values() for path in ranks[min(ranks)]}


def unsharded(name: str) -> str:
    """The name that a shard or its index would have if the model were one file."""
    return INDEX.sub(r"\2.\1", SHARD.sub("", name))


def _is_of_hugging_face(model_class: Any) -> bool:
    return getattr(model_class, "__module__", "").startswith(("transformers.", "peft."))
