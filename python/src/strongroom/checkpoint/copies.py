"""Finds values that have the same name on several ranks, and differ.

PyTorch takes plain tensors and all other values for copies, and saves that of any one rank. So each
rank sends the coordinator a summary: 16 bytes for each value, from a bounded sample of the value.
Sharded tensors say where their parts belong, and are not compared.

A loader's state is compared in full, and refused if it differs: the run would repeat or skip
samples. Other values get a warning. Random states, timers and the statistics of batch
normalization differ in many sound programs, and a refusal would end those runs.
"""

from __future__ import annotations

import ctypes
import hashlib
import warnings
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, NamedTuple

import torch

SAMPLE = 1024
"""Elements of a tensor, and parts of another value, that are compared."""
WHOLE_BYTES = 16 << 10
"""Smaller tensors and texts are compared in full. PyTorch's random state has 5056 bytes."""
DEPTH = 8
HASH_BYTES = 8
NAMED = 5
"""Values that a warning names."""
LOADER_KEYS = ("epoch", "position", "samples", "shuffle", "fingerprint", "seed")
DATASET_KEY, ITERATOR_KEY = "dataset_state.", "fetcher_state.dataset_iter_state"
"""Where `StatefulDataLoader` has the state of a data set, and the position of its worker."""


class Summary(NamedTuple):
    hashes: bytes
    """Of the name and of the value, for each value."""
    loaders: tuple[tuple[str, str, str], ...]
    """For each field of a loader's state: the saved value that has it, its name, and its text."""


def summarize(state: Mapping[str, Any]) -> Summary:
    """`state` is that of a planner, which has usually flattened it."""
    hashes = b"".join(
        _hash(str(name)) + _hash(repr(list(islice(_parts(value, DEPTH), 2 * SAMPLE))))
        for name, value in state.items()
        if not _is_sharded(value)
    )
    return Summary(hashes, tuple(_loader_fields(state)))


def compare(place: object, summaries: Sequence[Summary | None], saved: Collection[str]) -> None:
    """Takes the summary of each rank. Only `saved` names count: a planner may have renamed some."""
    ranks: dict[Summary, int] = {}
    for rank, summary in enumerate(summaries):
        if summary is not None:
            ranks.setdefault(summary, rank)
    if len(ranks) > 1:
        _check_loaders(place, ranks, saved)
        _warn_of_others(ranks, saved)


def _check_loaders(place: object, ranks: Mapping[Summary, int], saved: Collection[str]) -> None:
    first: dict[str, tuple[int, str]] = {}
    for summary, rank in ranks.items():
        for value, name, text in summary.loaders:
            other_rank, other = first.setdefault(name, (rank, text))
            if other != text and value in saved:
                raise ValueError(
                    f"{place} is not saved: the loader's {name} is {other} on rank {other_rank} "
                    f"and {text} on rank {rank}, and PyTorch would keep only one. Put the loader "
                    "into the state only on the ranks that read from it. Give loaders that read "
                    'different data a name each, such as f"data-{rank}"'
                )


def _warn_of_others(summaries: Collection[Summary], saved: Collection[str]) -> None:
    first: dict[bytes, bytes] = {}
    differing = set()
    for hashes, _ in summaries:
        for at in range(0, len(hashes), 2 * HASH_BYTES):
            pair = hashes[at : at + 2 * HASH_BYTES]
            if first.setdefault(pair[:HASH_BYTES], pair) != pair:
                differing.add(pair[:HASH_BYTES])
    if names := sorted(name for name in saved if _hash(str(name)) in differing):
        more = f" and {len(names) - NAMED} more" if len(names) > NAMED else ""
        warnings.warn(
            f"values differ between ranks, and the checkpoint has those of only one rank: "
            f"{', '.join(names[:NAMED])}{more}. To keep all, put the rank into the name, such as "
            'f"random-{rank}", or use a DTensor for the parts of a tensor',
            stacklevel=2,
        )


def _loader_fields(state: Mapping[str, Any]) -> Iterator[tuple[str, str, str]]:
    leaves = {
        path: (name, leaf)
        for name, value in state.items()
        for path, leaf in _leaves(str(name), value, DEPTH)
    }
    for path in leaves:
        prefix = path.removesuffix("fingerprint")
        if prefix == path or not all(prefix + key in leaves for key in LOADER_KEYS):
            continue
        # Without shuffling, ranks may have different seeds.
        keys = LOADER_KEYS[:-1] if leaves[prefix + "shuffle"][1] is False else LOADER_KEYS
        # The fingerprint also says how a rank has found its files, which may differ.
        fields = [prefix + key for key in keys if key != "fingerprint"]
        if (iterator := prefix.removesuffix(DATASET_KEY) + ITERATOR_KEY) in leaves:
            fields.append(iterator)
        for field in fields:
            name, text = leaves[field][0], repr(leaves[field][1])
            yield name, field, text if len(text) <= 60 else f"{text[:40]}… ({_hash(text).hex()})"


def _leaves(path: str, value: Any, depth: int) -> Iterator[tuple[str, Any]]:
    """Flattens what the planner has not: tuples, and everything if it was told so."""
    if depth and isinstance(value, Mapping):
        for key, each in value.items():
            yield from _leaves(f"{path}.{key}", each, depth - 1)
    elif depth and isinstance(value, (list, tuple)):
        for number, each in enumerate(islice(value, SAMPLE)):
            if isinstance(each, (Mapping, list, tuple)):
                yield from _leaves(f"{path}.{number}", each, depth - 1)
        yield path, value
    else:
        yield path, value


def _parts(value: Any, depth: int) -> Iterator[Any]:
    """Small things that are equal for equal values. A pickle is not: it shows which objects are
    shared, and the device of a tensor.
    """
    if value is None or isinstance(value, (int, float, complex)):
        yield value
    elif isinstance(value, (str, bytes, bytearray)):
        yield len(value), _hash(repr(value[:: len(value) // WHOLE_BYTES + 1]))
    elif isinstance(value, torch.Tensor):
        yield None if _is_sharded(value) else _tensor_sample(value)
    elif hasattr(value, "__array_interface__") and hasattr(value, "flat"):
        sample = value.flat[:: value.size // SAMPLE + 1]
        yield value.shape, None if value.dtype.hasobject else _hash(repr(sample.tolist()))
    elif not depth:
        yield None
    elif isinstance(value, (list, tuple)):
        yield len(value)
        for each in value[:: len(value) // SAMPLE + 1]:
            yield from _parts(each, depth - 1)
    elif isinstance(value, Mapping):
        yield len(value)
        for key in sorted(islice(value, SAMPLE), key=str):
            yield from _parts(value[key], depth - 1)
    else:
        yield type(value).__name__
        yield from _parts(getattr(value, "__dict__", None), depth - 1)


def _tensor_sample(tensor: Any) -> tuple[Any, ...]:
    if tensor.is_nested:
        return (tensor.dtype,)
    described, count = (tuple(tensor.shape), tensor.dtype), tensor.numel()
    if tensor.layout != torch.strided or tensor.is_meta or tensor.is_quantized or not count:
        return described
    sample = tensor.detach()
    if count * tensor.element_size() > WHOLE_BYTES:
        # Slices are views, so nothing but the sample is copied, however the tensor is laid out.
        for axis in sorted(range(sample.dim()), key=lambda axis: -sample.shape[axis]):
            step = max(1, min(sample.numel() // SAMPLE, sample.shape[axis] // 4))
            sample = sample[(slice(None),) * axis + (slice(None, None, step),)]
    sample = torch.empty(sample.shape, dtype=sample.dtype, device="cpu").copy_(sample)
    return *described, _hash(ctypes.string_at(sample.data_ptr(), sample.nbytes).hex())


def _is_sharded(value: Any) -> bool:
    """Also true of other subclasses of tensors, whose operations may be collective or missing."""
    if isinstance(value, torch.Tensor):
        return type(value) not in (torch.Tensor, torch.nn.Parameter)
    return hasattr(value, "__create_write_items__")


def _hash(text: str) -> bytes:
    return hashlib.blake2b(text.encode(errors="replace"), digest_size=HASH_BYTES).digest()
