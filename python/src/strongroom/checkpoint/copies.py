"""Finds values that have the same name on several ranks, and differ.

PyTorch takes plain tensors and all other values for copies, and saves that of any one rank. So each
rank sends the coordinator a summary: 16 bytes for each value, from a bounded sample of the value.
Sharded tensors say where their parts belong, and are not compared.

What becomes of a value that differs:

    a loader's position                 refused: the run would repeat or skip samples
    statistics of batch normalization   all ranks load those of rank 0, as DDP would send them
    random states, times, floats        each rank loads its own, or that of an earlier rank
    other small values                  each rank loads its own; refused on other numbers of ranks
    everything else                     refused

`rank_values` stores and loads them.
"""

from __future__ import annotations

import ctypes
import hashlib
import re
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, NamedTuple

import torch

from strongroom.checkpoint.rank_values import Differing, Packed, listed, pack

SAMPLE = 1024
"""Elements of a tensor, and parts of another value, that are compared."""
WHOLE_BYTES = 16 << 10
"""Smaller tensors and texts are compared in full. PyTorch's random state has 5056 bytes."""
DEPTH = 8
HASH_BYTES = 8
FEW = 16
"""Elements of a tensor that each rank sends. Weights are not sent: their copies are equal."""
STATISTICS = re.compile(r"(^|\.)(running_mean|running_var|num_batches_tracked)$")
RANDOM_OR_TIME = re.compile(r"(?<![a-z])(rng|random|seed|generator|time|elapsed)", re.IGNORECASE)
LOADER_KEYS = ("epoch", "position", "samples", "shuffle", "fingerprint", "seed")
DATASET_KEY, ITERATOR_KEY = "dataset_state.", "fetcher_state.dataset_iter_state"
"""Where `StatefulDataLoader` has the state of a data set, and the position of its worker."""


class Summary(NamedTuple):
    hashes: bytes
    """Of the name and of the value, for each value."""
    loaders: tuple[tuple[str, str, str], ...]
    """For each field of a loader's state: the saved value that has it, its name, and its text."""
    values: dict[str, Packed]
    """Those that are small."""
    portable: frozenset[str]
    """The values that any rank could go on with."""


def summarize(state: Mapping[str, Any], *, is_coordinator: bool) -> Summary:
    """`state` is that of a planner, which has usually flattened it."""
    copies = {str(name): value for name, value in state.items() if not _is_sharded(value)}
    hashes = b"".join(
        _hash(name) + _hash(repr(list(islice(_parts(value, DEPTH), 2 * SAMPLE))))
        for name, value in copies.items()
    )
    values = {
        name: packed
        for name, value in copies.items()
        if (_is_sent(value) or (is_coordinator and STATISTICS.search(name)))
        and (packed := pack(value))
    }
    portable = {name for name in values if _is_portable(name, copies[name])}
    loaders = tuple(_loader_fields(state))
    # Beside its position, a loader's state only says how a rank has found its files.
    folders = tuple({field.rpartition(".")[0] + "." for _, field, _ in loaders})
    portable |= {name for name in copies if name.startswith(folders)}
    portable |= {name for name, _, _ in loaders}
    if "." in folders:
        portable.add("fingerprint")
    return Summary(hashes, loaders, values, frozenset(portable))


def compare(place: object, summaries: Sequence[Summary], saved: Collection[str]) -> Differing:
    """Takes the summary of each rank. Only `saved` names count: a planner may have renamed some."""
    _check_loaders(place, summaries, saved)
    names = {_hash(str(name)): str(name) for name in saved}
    distinct = (dict(_pairs(hashes)) for hashes in {each.hashes for each in summaries})
    differing = {names[name] for name in _unequal(distinct) if name in names}
    shared = {name for name in differing if STATISTICS.search(name)}
    differing -= shared
    # A pickle also shows what the summary cannot look into. But equal values can differ in it.
    own = differing | (_unequal(each.values for each in summaries) & set(names.values()))
    own -= shared
    lost: set[str] = set()
    bound: set[str] = set()
    for each in summaries:
        has = {name for name in differing if name in each.values or _hash(name) in each.hashes}
        lost |= has - each.values.keys() - each.portable
        bound |= has - each.portable
    # PyTorch notes one dtype and one shape for each name.
    lost |= _unequal({name: s.values[name][0] for name in own & s.values.keys()} for s in summaries)
    if lost:
        raise ValueError(
            f"{place} is not saved: the ranks differ in {listed(sorted(lost))}, and PyTorch would "
            'keep only one copy. Put the rank into the name, such as f"buffer-{rank}", use a '
            "DTensor for the parts of a tensor, or put the value into the state of only one rank"
        )
    return Differing(sorted(own), sorted(differing - bound), sorted(bound), sorted(shared))


def _check_loaders(place: object, summaries: Sequence[Summary], saved: Collection[str]) -> None:
    first: dict[str, tuple[int, str]] = {}
    for rank, summary in enumerate(summaries):
        for value, name, text in summary.loaders:
            other_rank, other = first.setdefault(name, (rank, text))
            if other != text and value in saved:
                raise ValueError(
                    f"{place} is not saved: the loader's {name} is {other} on rank {other_rank} "
                    f"and {text} on rank {rank}, and PyTorch would keep only one. Put the loader "
                    "into the state only on the ranks that read from it. Give loaders that read "
                    'different data a name each, such as f"data-{rank}"'
                )


def _pairs(hashes: bytes) -> Iterator[tuple[bytes, bytes]]:
    for at in range(0, len(hashes), 2 * HASH_BYTES):
        yield hashes[at : at + HASH_BYTES], hashes[at + HASH_BYTES : at + 2 * HASH_BYTES]


def _unequal(ranks: Iterable[Mapping[Any, Any]]) -> set[Any]:
    """The names that do not have one value on all ranks that have them."""
    first: dict[Any, Any] = {}
    return {
        name
        for of_rank in ranks
        for name, value in of_rank.items()
        if first.setdefault(name, value) != value
    }


def _is_sent(value: Any) -> bool:
    return not isinstance(value, torch.Tensor) or value.numel() <= FEW or _is_random_state(value)


def _is_portable(name: str, value: Any) -> bool:
    """Whether it is a random state, or a measurement such as a time or a loss."""
    if RANDOM_OR_TIME.search(name) or _is_random_state(value):
        return True
    if isinstance(value, torch.Tensor):
        return bool(value.numel() == 1 and value.is_floating_point())
    each = value if isinstance(value, (list, tuple)) else [value]
    return all(isinstance(one, float) for one in each)


def _is_random_state(value: Any) -> bool:
    """Of PyTorch, of numpy, or of Python."""
    if isinstance(value, torch.Tensor):
        return bool(value.dtype == torch.uint8 and value.dim() == 1 and len(value) <= WHOLE_BYTES)
    if not isinstance(value, tuple) or len(value) < 2:
        return False
    is_numpy = isinstance(value[0], str) and value[0] == "MT19937"
    return is_numpy or (isinstance(value[1], tuple) and len(value[1]) == 625)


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
    elif isinstance(value, deque):
        yield from _parts(list(value), depth)
    elif isinstance(value, (set, frozenset)):
        # Equal sets can have different orders.
        yield len(value), _hash(repr(sorted(repr(one) for one in value if type(one) in (int, str))))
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
