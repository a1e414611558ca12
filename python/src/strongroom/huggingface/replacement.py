"""Which stored files a save replaces, beside those of the same names.

Hugging Face loads whatever it finds in a folder. Left there, these files would be loaded in place
of the new ones, or on top of them. The names decide. This module does no I/O.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from pathlib import PurePosixPath

from strongroom.huggingface.adapters import CONFIG
from strongroom.huggingface.selection import RANK_SHARD, unsharded

WEIGHTS = re.compile(r"(?P<model>.*model)(\.safetensors)?(?P<variant>\.\w+)?\.(safetensors|bin)")
WHOLE = re.compile(r"(pytorch_model|model(?!\.bin))\..*")
"""The model that Transformers loads, in any variant."""
ADAPTER = {CONFIG, "adapter_model.safetensors", "adapter_model.bin"}
TOKENIZER = {"tokenizer.json", "added_tokens.json", "special_tokens_map.json"}
PROCESSOR = {"processor_config.json", "preprocessor_config.json"}
TEMPLATE = "chat_template.jinja"


def outdated(stored: Iterable[str], saved: Collection[str]) -> set[str]:
    old, found = _by_folder(stored), set()
    for folder, new in _by_folder(saved).items():
        found |= {str(folder / name) for name in _outdated_beside(old[folder], new)}
    return found


def has_whole_model(names: Iterable[str]) -> bool:
    """Whether the top folder has weights that are no adapter."""
    return any(RANK_SHARD.fullmatch(it) or _is_whole(it) for it in names if "/" not in it)


def _outdated_beside(old: set[str], new: set[str]) -> set[str]:
    """The names are those of one folder."""
    # The same weights in another number of shards. Transformers prefers safetensors to bin.
    same = set()
    for name in new:
        if weights := WEIGHTS.fullmatch(unsharded(name)):
            model, variant = weights["model"], weights["variant"] or ""
            same.add(weights[0])
            # Transformers does not know this name, so it stands for no other weights.
            if name != "model.bin":
                same.add(f"{model.removeprefix('pytorch_')}{variant}.safetensors")
    found = {name for name in old if unsharded(name) in same}
    if has_whole_model(new):
        found |= old & ADAPTER
    # The shards of ranks have no variant, so they stay beside one, as `model.safetensors` does.
    if any(RANK_SHARD.fullmatch(it) or _is_without_variant(it) for it in new):
        found |= set(filter(RANK_SHARD.fullmatch, old))
    if any(map(RANK_SHARD.fullmatch, new)):
        found |= set(filter(_is_without_variant, old))
    if "tokenizer_config.json" in new:
        found |= old & TOKENIZER
        # The template may be the processor's.
        if old.isdisjoint(PROCESSOR):
            found |= old & {TEMPLATE}
    return found


def _is_whole(name: str) -> bool:
    return bool(WEIGHTS.fullmatch(unsharded(name)) and WHOLE.fullmatch(unsharded(name)))


def _is_without_variant(name: str) -> bool:
    return unsharded(name) in ("model.safetensors", "pytorch_model.bin")


def _by_folder(names: Iterable[str]) -> defaultdict[PurePosixPath, set[str]]:
    folders = defaultdict(set)
    for path in map(PurePosixPath, names):
        folders[path.parent].add(path.name)
    return folders
