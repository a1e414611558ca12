"""Samples that are windows of token files.

The files are one sequence of tokens, in the order of their keys. Documents are packed: a window
goes on across the end of a document and of a file, and nothing is padded. The index counts tokens,
so one index serves windows of any length.
"""

from __future__ import annotations

import copy
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, lru_cache
from typing import Any, NamedTuple
from zlib import crc32

from strongroom.client import Client
from strongroom.errors import ErasedError
from strongroom.index.kind import Entry
from strongroom.index.opening import open_index
from strongroom.index.pins import added_units
from strongroom.index.source import IndexedSource
from strongroom.index.table import SPAN, row_offset
from strongroom.order import Permutation
from strongroom.part import Part, Ranges
from strongroom.reads import Reads, together
from strongroom.source import Order, Source, Undecodable
from strongroom.token_files import BLOCK_TOKENS, TokenKind, check_stored, token_type


class _Piece(NamedTuple):
    """The part of a window that lies in one file."""

    window: int
    at: int
    """In the window."""
    file: Entry
    first: int
    """In the file."""
    tokens: int


class Tokens(IndexedSource[Any]):
    """Windows of `length` tokens as arrays of numpy. One begins every `stride` tokens.

    `prefix` is a folder, or one file. `dtype` is needed for files that have only tokens.

    With `documents`, a sample is `{"tokens": …, "positions": …}`. Positions count from 0 in each
    document and in each window. A document ends with the token `eos`; without it, the files of
    Megatron, LitData and datatrove say where.

    With `run`, a shuffled epoch keeps so many neighbouring windows together. A run is one read.

    Files of only tokens end in .bin, .raw, .tok, .tokens, .ds, .dat or .npy; `dtype=">u2"` reads
    big-endian files. Arrays of several dimensions are read row by row. Megatron's prefix needs no
    `.bin`. The readers of LitData and datatrove drop the end of each chunk or file, so their
    windows begin at other positions.
    """

    _files: tuple[array[int], array[int]] | None = None
    """In a split, whose windows stay within a file."""

    def __init__(
        self,
        bucket: str,
        prefix: str | Sequence[str] = "",
        *,
        length: int,
        dtype: Any = None,
        stride: int | None = None,
        documents: bool = False,
        eos: int | None = None,
        run: int = 1,
        client: Client | None = None,
        index: bool = True,
    ) -> None:
        self.length, self.stride = length, length if stride is None else stride
        if self.length < 1 or self.stride < 1:
            raise ValueError(f"length={length}, stride={stride}: both are at least 1")
        if run < 1:
            raise ValueError(f"run={run}: at least 1")
        self.run = run
        if eos is not None and not documents:
            raise ValueError("eos divides documents: pass documents=True with it")
        self.documents, self.eos = documents, eos
        self._reads_starts = documents and eos is None
        kind = TokenKind(dtype, with_documents=self._reads_starts)
        try:
            self._index = open_index(kind, bucket, prefix, client, use_stored=index)
        except FileNotFoundError as error:
            if not isinstance(prefix, str):
                raise
            # Megatron names its two files by what they begin with.
            try:
                self._index = open_index(kind, bucket, prefix + ".bin", client)
            except FileNotFoundError:
                raise error from None
        check_stored(self._index)
        self._prepare()
        address = f"s3://{bucket}/{prefix}" if isinstance(prefix, str) else "the list of files"
        self._check(address, None if dtype is None else token_type(dtype))

    def _prepare(self) -> None:
        vars(self).pop("_windows_of_files", None)
        facts = self._index.head.facts
        self.dtype: str = facts["dtype"]
        """Of the arrays, such as `u2`. They have the byte order of this machine."""
        if self._reads_starts and facts["undivided"]:
            raise ValueError(
                f"{self._index.folder.address(facts['undivided'])} has no .idx that says where "
                "documents begin. Pass the token that ends them as eos=. If it has a .ds.index, "
                "write the index of the folder again"
            )

    def __len__(self) -> int:
        return self._files[0][-1] if self._files else self._samples_in(len(self._index))

    def _samples_in(self, units: int) -> int:
        return max((units - self.length) // self.stride + 1, 0)

    def split(
        self, validation: float | int, seed: int = 0, *, by_file: bool = True
    ) -> tuple[Source[Any], Source[Any]]:
        # Programs take one more token than the stride, as the target of the last one.
        if self.length > self.stride + 1:
            raise ValueError(
                f"windows of {self.length} tokens overlap at stride={self.stride}, so validation "
                "would have the tokens of training. Name other files for validation"
            )
        return super().split(validation, seed, by_file=by_file)

    def within_files(self) -> Tokens:
        other = copy.copy(self)
        other._files = self._windows_of_files
        return other

    @cached_property
    def _windows_of_files(self) -> tuple[array[int], array[int]]:
        """Before each file, and then in all: the windows that lie within a file, and the tokens."""
        windows, tokens = array("Q", [0]), array("Q", [0])
        for entry in self._index.entries():
            windows.append(windows[-1] + self._samples_in(entry.units))
            tokens.append(tokens[-1] + entry.units)
        return windows, tokens

    def added_since(self, earlier: Source[Any]) -> Part:
        if self._files is None:
            return super().added_since(earlier)
        assert isinstance(earlier, Tokens)
        windows, tokens = self._files
        return Ranges(
            range(windows[bisect_left(tokens, it.start)], windows[bisect_left(tokens, it.stop)])
            for it in added_units(self._index, earlier._index)
        )

    def _first_token(self, window: int) -> int:
        window = range(len(self))[window]
        if self._files is None:
            return window * self.stride
        windows, tokens = self._files
        file = bisect_right(windows, window) - 1
        return tokens[file] + (window - windows[file]) * self.stride

    @property
    def fingerprint(self) -> str:
        run = f"/{self.run}" if self.run > 1 else ""
        return f"{self._index.head.fingerprint}/{self.length}/{self.stride}{run}"

    @property
    def sample_bytes(self) -> int:
        # A position has 8 bytes.
        return self.length * (int(self.dtype[1:]) + (8 if self.documents else 0))

    def order(self, seed: int | None, epoch: int) -> Order:
        return self._order(len(self), seed, epoch)

    def order_of_part(self, part: Part, seed: int | None, epoch: int) -> Callable[[int], int]:
        return self._order(len(part), seed, epoch)

    def _order(self, windows: int, seed: int | None, epoch: int) -> Callable[[int], int]:
        """Runs begin at a random window, so each epoch cuts them elsewhere. The rest comes last."""
        if seed is None:
            return range(windows).__getitem__
        if (run := min(self.run, windows)) <= 1:
            return Permutation(windows, seed, epoch).__getitem__
        first = Permutation(windows, seed, epoch)[0]
        runs = lru_cache(2)(Permutation(windows // run, seed, epoch).__getitem__)

        def window(position: int) -> int:
            number, within = divmod(position, run)
            shuffled = runs(number) * run + within if number < windows // run else position
            return int(first + shuffled) % windows

        return window

    def name_of(self, index: Any) -> str:
        return self._index.name_of(self._first_token(index), "at token")

    def reads(self, indices: Sequence[int]) -> Reads[list[Any]]:
        import numpy

        pieces = yield from self._pieces(indices)
        windows = numpy.empty((len(indices), self.length), self.dtype)
        erased: dict[int, Undecodable] = {}
        fill = self._fill(windows, pieces, erased)
        if not self.documents:
            yield from fill
            return [erased.get(window, tokens) for window, tokens in enumerate(windows)]
        begins = numpy.zeros(windows.shape, bool)
        if self._reads_starts:
            yield from together([fill, self._mark(begins, pieces)])
        else:
            yield from fill
            begins[:, 1:] = windows[:, :-1] == self.eos
        counted = numpy.arange(self.length)
        positions = counted - numpy.maximum.accumulate(begins * counted, axis=1)
        return [
            erased.get(window, {"tokens": tokens, "positions": own})
            for window, (tokens, own) in enumerate(zip(windows, positions, strict=True))
        ]

    def _pieces(self, indices: Sequence[int]) -> Reads[list[_Piece]]:
        rest = [(window, 0, self._first_token(index)) for window, index in enumerate(indices)]
        pieces = []
        while rest:
            places = yield from self._index.locate([token for _, _, token in rest])
            located, rest = rest, []
            for (window, at, token), (file, first) in zip(located, places, strict=True):
                tokens = min(self.length - at, file.units - first)
                pieces.append(_Piece(window, at, file, first, tokens))
                if at + tokens < self.length:
                    rest.append((window, at + tokens, token + tokens))
        return pieces

    def _fill(
        self, windows: Any, pieces: list[_Piece], erased: dict[int, Undecodable]
    ) -> Reads[None]:
        """A window with a piece of an erased file stays unfilled, and is added to `erased`."""
        import numpy

        (origin, prefix), width = self._index.folder, windows.itemsize
        stretches = list(_stretches(pieces))
        items = []
        for file, first, end, _ in stretches:
            span = file.details[1] + first * width, (end - first) * width
            items.append(origin.item(prefix + file.name, span, file.etag))
        bodies = yield from origin.read_unless_erased(items)
        # numpy takes longer to make a view than to copy a window.
        target, own = memoryview(windows.reshape(-1).view("u1")), windows.dtype.str
        for (file, first, _, of_stretch), body in zip(stretches, bodies, strict=True):
            if isinstance(body, ErasedError):
                erased.update((piece.window, Undecodable(body)) for piece in of_stretch)
                continue
            is_swapped = file.details[0] != own
            found = numpy.frombuffer(body, own).byteswap().tobytes() if is_swapped else body
            for window, at, _, begin, tokens in of_stretch:
                to, offset = (window * self.length + at) * width, (begin - first) * width
                target[to : to + tokens * width] = found[offset : offset + tokens * width]

    def _mark(self, begins: Any, pieces: list[_Piece]) -> Reads[None]:
        """Marks the tokens with which a document begins."""
        import numpy

        blocks = [
            (piece, block)
            for piece in pieces
            for block in range(
                piece.first // BLOCK_TOKENS, (piece.first + piece.tokens - 1) // BLOCK_TOKENS + 1
            )
        ]
        stored = yield from self._index.rows([(piece.file, block) for piece, block in blocks])
        rows = list(map(SPAN.unpack, stored))
        spans = [
            (piece.file, row_offset(piece.file.rows) + offset, length)
            for (piece, _), (offset, length, _) in zip(blocks, rows, strict=True)
        ]
        bodies = yield from self._index.spans(spans)
        for (piece, block), (_, _, check), body in zip(blocks, rows, bodies, strict=True):
            if crc32(body) != check:
                raise self._index.wrong_table(piece.file)
            starts = numpy.frombuffer(body, ">u2").astype("i8") + block * BLOCK_TOKENS - piece.first
            begins[piece.window, piece.at + starts[(starts >= 0) & (starts < piece.tokens)]] = True

    def _check(self, address: str, dtype: str | None) -> None:
        import numpy

        facts, tokens = self._index.head.facts, len(self._index)
        if dtype and (dtype[1:] != self.dtype or facts["raw"] not in (None, dtype)):
            raise ValueError(
                f"{address} has tokens of {facts['raw'] or self.dtype}, as its headers, its "
                f"description or its index say, and not of {dtype}"
            )
        if tokens < self.length:
            raise ValueError(f"{address} has {tokens} tokens, and a window takes {self.length}")
        limits = numpy.iinfo(self.dtype)
        if self.eos is not None and not limits.min <= self.eos <= limits.max:
            raise ValueError(f"eos={self.eos} is no token of {limits.dtype}, which {address} has")


def _stretches(pieces: list[_Piece]) -> Iterator[tuple[Entry, int, int, list[_Piece]]]:
    """Groups pieces that follow or overlap each other in a file, so that one range has them.

    Yields the file, the first token and the end of the range, and its pieces.
    """
    rest = iter(pieces)
    piece = next(rest, None)
    while piece:
        file, first, end, own = piece.file, piece.first, piece.first + piece.tokens, [piece]
        while (piece := next(rest, None)) and first <= piece.first <= end and piece.file == file:
            end = max(end, piece.first + piece.tokens)
            own.append(piece)
        yield file, first, end, own
