"""Saves and loads whatever has `save_pretrained` and `from_pretrained`."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path
from typing import Any

from strongroom.checkpoint.location import Location, locate
from strongroom.client import Client, default_client
from strongroom.huggingface import adapters, paths, replacement
from strongroom.huggingface.folder import StoredFolder, save
from strongroom.huggingface.ranks import ALONE, Ranks
from strongroom.huggingface.scratch import scratch_folder, shared_folder
from strongroom.huggingface.selection import is_model, needed
from strongroom.inputs import process
from strongroom.inputs.told import note_local_model


def save_pretrained(model: Any, address: str, **options: Any) -> None:
    """`model.save_pretrained(address, **options)`, for an address such as `s3://BUCKET/FOLDER`.

    As in Transformers, only rank 0 of a process group saves, and no other rank waits for it. With
    `distributed_checkpoint=True`, every rank calls this and uploads its own shard.
    """
    place, ranks = locate(address), _all_ranks()
    process.share()
    with scratch_folder() as local:
        model.save_pretrained(str(local), **options)
        if options.get("distributed_checkpoint"):
            # Transformers 5.17 writes the shards there, and joins those that rank 0 can see.
            if ranks.size > 1 and (local / "sharded").exists():
                raise ValueError(
                    f"{place} is not saved: this release of Transformers needs a folder that all "
                    "ranks share. Upgrade Transformers, or remove distributed_checkpoint=True"
                )
            store_model(default_client(), model, local, place, ranks)
        elif ranks.rank == 0:
            store_model(default_client(), model, local, place, ALONE)


def from_pretrained(model_class: Any, *arguments: Any, **options: Any) -> Any:
    """`model_class.from_pretrained(*arguments, **options)`, with such an address for the folder.

    The processes of a node that load the same files at the same time share one download.
    """
    address = next((it for it in arguments if isinstance(it, str)), None)
    if address is None:
        raise TypeError("from_pretrained needs an address such as s3://BUCKET/FOLDER")
    with ExitStack() as download:
        local = download.enter_context(_downloaded(model_class, address, options))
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
                loaded = _load_base(base_class, base, arguments[1:], options)
                adapters.note_adapter(
                    loaded[0] if isinstance(loaded, tuple) else loaded, place, folder
                )
                return loaded

            return adapters.load_with_base(model_class, folder, load_base, options)
        elif is_model(model_class):
            _note_other_base(adapters.named_base(model_class, folder))
        return _load(model_class, address, local, arguments, options, download)


def store_model(client: Client, model: Any, local: Path, place: Location, ranks: Ranks) -> None:
    """Stores the folder that the model has written. A whole model is the base of later adapters."""
    save(client, local, place, ranks)
    if replacement.has_whole_model(it.name for it in local.iterdir()):
        adapters.rename_base(model, str(place), local)


def download_model(address: str, local: Path) -> None:
    folder = _stored(address)
    folder.download(local, folder.files.keys() - {"optimizer.pt"})


def _all_ranks() -> Ranks:
    dist = sys.modules.get("torch.distributed")
    if dist and dist.is_available() and dist.is_initialized():
        return Ranks(dist.get_rank(), dist.get_world_size())
    return ALONE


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
    model_class: Any, address: str, options: dict[str, Any], without: Iterable[str] = ()
) -> AbstractContextManager[Path]:
    folder = _stored(address)
    folder.note_loaded(options.get("subfolder") or "")
    names = sorted(needed(model_class, folder.files.keys() - without, options))
    return shared_folder(folder.identity(names), lambda local: folder.download(local, names))


def _load_base(model_class: Any, address: str, more: Iterable[Any], options: dict[str, Any]) -> Any:
    """Transformers would also attach an adapter that lies beside the base model."""
    with ExitStack() as download:
        files = _downloaded(model_class, address, options, without=replacement.ADAPTER)
        local = download.enter_context(files)
        return _load(model_class, address, local, (address, *more), options, download)


def _load(
    model_class: Any,
    address: str,
    local: Path,
    arguments: Iterable[Any],
    options: dict[str, Any],
    download: ExitStack,
) -> Any:
    given = (str(local) if it is address else it for it in arguments)
    loaded = model_class.from_pretrained(*given, **options)
    # Some options add a report.
    model = loaded[0] if isinstance(loaded, tuple) else loaded
    adapters.note_base(model, address, local / (options.get("subfolder") or ""))
    paths.settle(model, str(local), address, download)
    return loaded
