"""Saves and loads whatever has `save_pretrained` and `from_pretrained`."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from strongroom.checkpoint.location import locate
from strongroom.client import default_client
from strongroom.huggingface import adapters
from strongroom.huggingface.folder import Alone, StoredFolder, save
from strongroom.huggingface.scratch import scratch_folder, shared_folder
from strongroom.huggingface.selection import is_model, needed
from strongroom.inputs import process
from strongroom.inputs.told import note_local_model


def save_pretrained(model: Any, address: str, **options: Any) -> None:
    """`model.save_pretrained(address, **options)`, for an address such as `s3://BUCKET/FOLDER`.

    As in Transformers, only rank 0 of a process group saves, and no other rank waits for it.
    """
    place, ranks = locate(address), sys.modules.get("torch.distributed")
    process.share()
    with scratch_folder() as local:
        model.save_pretrained(str(local), **options)
        if not (ranks and ranks.is_available() and ranks.is_initialized() and ranks.get_rank()):
            save(default_client(), local, place, Alone())


def from_pretrained(model_class: Any, *arguments: Any, **options: Any) -> Any:
    """`model_class.from_pretrained(*arguments, **options)`, with such an address for the folder.

    The processes of a node that load the same files at the same time share one download.
    """
    address = next((it for it in arguments if isinstance(it, str)), None)
    if address is None:
        raise TypeError("from_pretrained needs an address such as s3://BUCKET/FOLDER")
    with _downloaded(model_class, address, options) as local:
        folder = local / (options.get("subfolder") or "")
        place = address + str(folder).removeprefix(str(local))
        if arguments[0] is not address:
            # `PeftModel` takes its base model first.
            if (folder / adapters.CONFIG).exists():
                _note_other_base(getattr(arguments[0], "name_or_path", None))
                adapters.fit_embeddings(arguments[0], folder)
                adapters.note_adapter(arguments[0], place, folder)
        elif is_model(model_class) and (base := adapters.stored_base(model_class, folder)):

            def load_base(base_class: Any, **options: Any) -> Any:
                with _downloaded(base_class, base, options) as files:
                    loaded = _load(base_class, base, files, (base, *arguments[1:]), options)
                adapters.note_adapter(
                    loaded[0] if isinstance(loaded, tuple) else loaded, place, folder
                )
                return loaded

            return adapters.load_with_base(model_class, folder, load_base, options)
        elif is_model(model_class):
            _note_other_base(adapters.named_base(model_class, folder))
        return _load(model_class, address, local, arguments, options)


def download_model(address: str, local: Path) -> None:
    folder = _stored(address)
    folder.download(local, folder.files.keys() - {"optimizer.pt"})


def _note_other_base(name: str | None) -> None:
    """The base model of an adapter may come from a hub, a local folder or a mount."""
    if name and not adapters.ADDRESS.match(name):
        note_local_model(name)


def _stored(address: str) -> StoredFolder:
    folder = StoredFolder(default_client(), locate(address))
    if not folder.files:
        raise FileNotFoundError(f"{folder.place} has no complete model")
    return folder


def _downloaded(
    model_class: Any, address: str, options: dict[str, Any]
) -> AbstractContextManager[Path]:
    folder = _stored(address)
    folder.note_loaded(options.get("subfolder") or "")
    names = sorted(needed(model_class, folder.files, options))
    return shared_folder(folder.identity(names), lambda local: folder.download(local, names))


def _load(
    model_class: Any, address: str, local: Path, arguments: Iterable[Any], options: dict[str, Any]
) -> Any:
    given = (str(local) if it is address else it for it in arguments)
    loaded = model_class.from_pretrained(*given, **options)
    # Some options add a report.
    model = loaded[0] if isinstance(loaded, tuple) else loaded
    adapters.note_base(model, address, local / (options.get("subfolder") or ""))
    _rename(model, str(local), address)
    return loaded


def _rename(model: Any, local: str, address: str) -> None:
    """A model and its parts note where they are from. Adapters and model cards save that."""
    waiting, seen = [model], set()
    while waiting:
        part = waiting.pop()
        if id(part) in seen:
            continue
        seen.add(id(part))
        own = getattr(part, "__dict__", {})
        for fields in (own, own.get("init_kwargs", {}), own.get("_modules", {})):
            for name, value in fields.items():
                if isinstance(value, str) and value.startswith(local):
                    fields[name] = address + value.removeprefix(local)
                elif hasattr(type(value), "save_pretrained") or hasattr(type(value), "modules"):
                    waiting.append(value)
