"""What a data set reads: any `Samples`, and the `Source`s of this package, which share requests."""

from __future__ import annotations

import hashlib
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Generic, NamedTuple, Protocol, TypeVar, overload

from strongroom.earlier.split_files import SplitFiles
from strongroom.errors import ErasedError
from strongroom.guard import Guard
from strongroom.order import Permutation
from strongroom.part import Part
from strongroom.reads import Reads, run, together

S = TypeVar("S")
Order = Callable[[int], Any]
"""From a position in an epoch to what `reads` takes for the sample there."""


class Samples(Protocol[S]):
    """What a data set reads."""

    def __len__(self) -> int: ...
    def read(self, indices: Sequence[int]) -> list[S]:
        """These samples, in this order, from one request."""
        ...

    @property
    def fingerprint(self) -> str:
        """Differs if there are other samples or if their order is another."""
        ...


class Undecodable(NamedTuple):
    """Stands for a sample that is erased, or whose bytes are not what its format needs."""

    error: Exception


class Draw(NamedTuple):
    """A sample of one of several sources."""

    source: int
    sample: Any
    """What the source takes to read it."""


class Ordering(NamedTuple):
    """What decides the order of a run beside seed and epoch. A state has it."""

    version: int = 1
    """The `order` of `StreamingDataset`."""
    batch_size: int = 1
    readers: int = 1
    """Ranks times workers at the beginning of the epoch. Each reads a batch in turn."""


class Source(ABC, Generic[S]):
    """Samples whose reads can be combined with others."""

    follows_readers = False
    """Whether its order depends on `Ordering.batch_size` and `Ordering.readers`."""
    _is_earlier = False
    """Its patterns select as release 0.4 did, for a run that has begun with it."""
    _was_refused = False
    """A state has let its run go on where a new run was refused."""
    _splits: Sequence[SplitFiles] = ()
    """The state of another data set can change the files of these splits in it."""

    @abstractmethod
    def __len__(self) -> int: ...

    @abstractmethod
    def reads(self, indices: Sequence[Any]) -> Reads[list[S | Undecodable]]: ...

    @property
    @abstractmethod
    def fingerprint(self) -> str:
        """Differs if there are other samples or if their order is another."""

    @property
    def sample_bytes(self) -> int | None:
        """The most memory that a sample takes, if that is known before it is read. Several batches
        of such samples may share a request.
        """
        return None

    @property
    def contents(self) -> str:
        """Tells sources apart that have the same fingerprint: they have the same bytes if their
        `contents` have a word in common.
        """
        return ""

    def versions(self) -> dict[str, str]:
        """The identities of the data set versions that it reads, by their names."""
        return {}

    def read(self, indices: Sequence[int]) -> list[S]:
        """These samples, in this order."""
        samples = []
        for sample in run(self._guarded_reads(indices)):
            if isinstance(sample, Undecodable):
                raise sample.error
            samples.append(sample)
        return samples

    @property
    def _guard(self) -> Guard | None:
        return None

    def _guarded_reads(self, indices: Sequence[Any]) -> Reads[list[S | Undecodable]]:
        if guard := self._guard:
            guard.check(indices, len(self))
        return (yield from self.reads(indices))

    @overload
    def __getitem__(self, index: int) -> S: ...
    @overload
    def __getitem__(self, index: slice) -> list[S]: ...
    def __getitem__(self, index: int | slice) -> S | list[S]:
        indices = range(len(self))[index]
        return self.read(indices) if isinstance(indices, range) else self.read([indices])[0]

    def __getitems__(self, indices: Sequence[int]) -> list[S]:
        """How PyTorch's loader asks for a batch, and Grain if it pushes batches down."""
        return self.read([range(len(self))[each] for each in indices])

    _getitems = __getitems__

    def __repr__(self) -> str:
        """The same in every process, because Grain compares it at a resume."""
        return f"{type(self).__name__}({len(self)} samples, {self.fingerprint})"

    def split(
        self, validation: float | int, seed: int = 0, *, by_file: bool = True
    ) -> tuple[Source[S], Source[S]]:
        """The samples for training, and a share of them for validation. A data set version can also
        be split by a number of samples.

        `by_file=False` is the split of releases up to 0.5, for the evaluation of their runs.
        """
        from strongroom.subset import Rule, split

        return split(self, Rule(validation, seed, by_file))

    def files(self) -> Iterable[tuple[str, int]]:
        """Of each file in order: its key below the folder that the program has named, and the
        number of its samples. It is asked of `within_files()`.
        """
        return [("", len(self))]

    def removed(self) -> dict[int, list[int]]:
        """By the number of a file in `files()`: the positions that it had for rows that were
        removed from it.
        """
        return {}

    def within_files(self) -> Source[S]:
        """The source with samples that lie in one file each."""
        return self

    @property
    def address(self) -> str:
        """Where its files are. It stays the same when files are added."""
        return ""

    def pin(self) -> Any:
        """A little JSON by which `pinned` finds the present files again, or `None`."""
        return None

    def pinned(self, pin: Any) -> Source[S] | None:
        """The source with exactly the files of a pin, if they are all there and unchanged."""
        return None

    def unpinned(self, is_recorded: Callable[[Source[S]], bool]) -> Source[S] | None:
        """The source as an earlier release has made it, for a state without a pin."""
        return None

    def reopened(self) -> Source[S] | None:
        """The source with the files that are there now, if it can get further ones."""
        return None

    def _as_earlier(self) -> Source[S] | None:
        """The source with the files that its patterns select by the rules of release 0.4."""
        return None

    def file_marks(self, count: int | None) -> Iterable[str]:
        """Words that the same files have in any source: of `count` files far apart, or of all."""
        return ()

    def as_indexed(self) -> Source[S]:
        """The source without the files that its stored index lacks."""
        return self

    def added_since(self, earlier: Source[S]) -> Part:
        """The samples that an earlier state of this source lacks."""
        raise NotImplementedError

    def name_of(self, index: Any) -> str:
        """Where a sample is, for a message. It may take a request."""
        return f"number {index}"

    def order(self, seed: int | None, epoch: int) -> Order:
        """The order of an epoch. Without a seed, it is not shuffled."""
        return _plain_order(len(self), seed, epoch)

    def order_of_part(self, part: Part, seed: int | None, epoch: int) -> Callable[[int], int]:
        """From a position to a number in the part. It keeps neighbours together as `order` does."""
        return _plain_order(len(part), seed, epoch)

    def in_order(self, ordering: Ordering) -> Source[S]:
        """A source with the same samples and fingerprint, and this kind of order."""
        return self

    def poor_order(self, ordering: Ordering) -> str | None:
        """A warning for a shuffled run that has this `ordering` now. It says what to do."""
        return None


def order_of(samples: Samples[Any], seed: int | None, epoch: int) -> Order:
    if isinstance(samples, Source):
        return samples.order(seed, epoch)
    return _plain_order(len(samples), seed, epoch)


def in_order(samples: Samples[Any], ordering: Ordering) -> Samples[Any]:
    return samples.in_order(ordering) if isinstance(samples, Source) else samples


def poor_order_of(samples: Samples[Any], ordering: Ordering) -> str | None:
    return samples.poor_order(ordering) if isinstance(samples, Source) else None


def address_of(samples: Samples[Any]) -> str:
    return samples.address if isinstance(samples, Source) else ""


def splits_of(samples: Samples[Any]) -> Sequence[SplitFiles]:
    return samples._splits if isinstance(samples, Source) else ()


def changed_splits(samples: Samples[Any]) -> int:
    """When this number grows, a cached length or fingerprint is out of date."""
    return sum(files.are_earlier for files in splits_of(samples))


def short_digest(text: str) -> str:
    return hashlib.blake2b(text.encode(errors="backslashreplace"), digest_size=8).hexdigest()


def name_of(samples: Samples[Any], index: Any) -> str:
    return samples.name_of(index) if isinstance(samples, Source) else f"number {index}"


def reads_of(samples: Samples[Any], indices: Sequence[Any]) -> Reads[list[Any]]:
    if isinstance(samples, Source) and shares_requests(samples):
        return (yield from samples._guarded_reads(indices))
    return _own_read(samples, indices)


def reads_of_draws(sources: Sequence[Samples[Any]], draws: Sequence[Draw]) -> Reads[list[Any]]:
    wanted: dict[int, list[Any]] = {}
    for source, sample in draws:
        wanted.setdefault(source, []).append(sample)
    found = yield from together([reads_of(sources[each], wanted[each]) for each in wanted])
    rest = dict(zip(wanted, map(iter, found), strict=True))
    return [next(rest[source]) for source, _ in draws]


def shares_requests(samples: Samples[Any]) -> bool:
    """A class with a `read` of its own makes its own requests, also if it is a subclass."""
    return getattr(samples.read, "__func__", None) is Source.read


def sample_bytes_of(all_samples: Iterable[Samples[Any]]) -> int | None:
    """The largest `sample_bytes`, if all have one and share requests."""
    most = 0
    for samples in all_samples:
        is_shared = isinstance(samples, Source) and shares_requests(samples)
        size = getattr(samples, "sample_bytes", None) if is_shared else None
        if size is None:
            return None
        most = max(most, size)
    return most or None


def contents_of(samples: Samples[Any]) -> list[str]:
    return samples.contents.split() if isinstance(samples, Source) else []


def versions_of(samples: Samples[Any]) -> dict[str, str]:
    return samples.versions() if isinstance(samples, Source) else {}


def _own_read(samples: Samples[Any], indices: Sequence[Any]) -> list[Any]:
    """A `read` fails as a whole, so its erased samples are found by halving."""
    try:
        return samples.read(indices)
    except ErasedError as error:
        if len(indices) <= 1:
            return [Undecodable(error)]
    half = len(indices) // 2
    return _own_read(samples, indices[:half]) + _own_read(samples, indices[half:])


def _plain_order(length: int, seed: int | None, epoch: int) -> Order:
    order = range(length) if seed is None else Permutation(length, seed, epoch)
    return order.__getitem__
