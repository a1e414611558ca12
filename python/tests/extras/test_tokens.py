# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Windows of token files, against numpy and Megatron's layout."""

import io
import random
import struct
from pathlib import Path

import numpy as np
import pytest
from indexing import index, shuffled

from strongroom import StaleIndexError, Tokens
from strongroom.part import Ranges

CODES = {"u1": 1, "i2": 3, "i4": 4, "i8": 5, "u2": 8}
EOS = 0


def megatron_index(documents, order, dtype):
    """Each document is a list of sequences."""
    lengths = [len(sequence) for document in documents for sequence in document]
    pointers = np.cumsum([0, *lengths])[:-1] * np.dtype(dtype).itemsize
    ends = np.cumsum([0, *map(len, documents)])
    header = b"MMIDIDX\0\0" + struct.pack("<QBQQ", 1, CODES[dtype], len(lengths), len(ends))
    arrays = (np.array(lengths, order + "i4"), pointers.astype(order + "i8"))
    return header + b"".join(each.tobytes() for each in (*arrays, ends.astype(order + "i8")))


def npy(array):
    file = io.BytesIO()
    np.save(file, array)
    return file.getvalue()


def put_files(store, dice, forms, order, dtype):
    """Returns all tokens, and whether each one begins a document."""
    all_tokens, begins = [], []
    for number in range(5):
        documents = []
        for _ in range(dice.choice([0, 1, 30]) if number else 30):
            sizes = dice.choices([0, 1, 50, 700], k=dice.randint(1, 2))
            documents.append([dice.choices(range(1, 256), k=size) for size in sizes])
            documents[-1][-1].append(EOS)
        flat = [sum(document, []) for document in documents]
        begins += [not at for document in flat for at in range(len(document))]
        form = dice.choice(forms)
        own_order = order if form == "raw" else dice.choice("<>")
        tokens = np.array(sum(flat, []), own_order + dtype)
        if form == "npy":
            body = npy(tokens.reshape(dice.choice([(-1,), (1, -1)])))
            store.put("corpus", f"web/{number}.npy", body)
            all_tokens += np.load(io.BytesIO(body)).ravel().tolist()
            continue
        store.put("corpus", f"web/{number}.bin", tokens.tobytes())
        all_tokens += tokens.tolist()
        if form == "megatron":
            store.put("corpus", f"web/{number}.idx", megatron_index(documents, own_order, dtype))
    return all_tokens, begins


@pytest.mark.parametrize("seed", range(24))
def test_windows_are_slices_of_all_tokens(store, s3, seed):
    dice = random.Random(seed)
    forms = [["megatron"], ["npy"], ["raw", "npy", "megatron"]][seed % 3]
    order, dtype = dice.choice("<>"), dice.choice(list(CODES))
    tokens, begins = put_files(store, dice, forms, order, dtype)
    named = order + dtype if "raw" in forms else None
    if seed % 2:
        index("s3://corpus/web/", "tokens", *(["--dtype", named] if named else []))
    length = dice.choice([100, 513, 4097])
    stride = dice.choice([length, length - 1, 2 * length])
    options = {"length": length, "stride": stride, "dtype": named, "client": s3}
    firsts = range(0, len(tokens) - length + 1, stride)
    plain = Tokens("corpus", "web/", **options)
    eos = None if forms == ["megatron"] else EOS
    packed = Tokens("corpus", "web/", documents=True, eos=eos, **options)
    assert len(plain) == len(packed) == len(firsts)
    numbers = shuffled(firsts, dice)
    for number, window, sample in zip(
        numbers, plain.read(numbers), packed.read(numbers), strict=True
    ):
        first, positions = firsts[number], [0]
        for is_begin in begins[first + 1 : first + length]:
            positions.append(0 if is_begin else positions[-1] + 1)
        assert window.dtype == np.dtype(dtype) and window.flags.writeable
        assert window.tolist() == sample["tokens"].tolist() == tokens[first : first + length]
        assert sample["positions"].tolist() == positions


IDX = megatron_index([[[1, 2]], [[3]]], "<", "u2")


@pytest.mark.parametrize(
    ("files", "options", "reason"),
    [
        ({"0.bin": bytes(6)}, {}, "0.bin: nothing says which type"),
        ({"0.bin": bytes(7)}, {"dtype": "uint16"}, "0.bin: its 7 bytes are no whole tokens"),
        ({"0.bin": bytes(6)}, {"dtype": "uint16", "documents": True}, "0.bin has no .idx"),
        ({"0.bin": bytes(2)}, {"dtype": "uint16"}, "has 1 tokens, and a window takes 2"),
        ({"0.bin": bytes(4), "0.idx": IDX}, {}, "0.bin: 0.idx describes another file"),
        ({"0.bin": bytes(6), "0.idx": IDX[:-1]}, {}, "0.bin: 0.idx is cut short"),
        ({"0.bin": bytes(6), "0.idx": b"other"}, {}, "0.bin: 0.idx is no index of Megatron"),
        ({"0.bin": bytes(6), "0.idx": IDX}, {"dtype": "int32"}, "has tokens of u2"),
        ({"0.bin": bytes(6), "0.idx": IDX}, {"documents": True, "eos": 70000}, "no token of"),
        ({"0.npy": npy(np.zeros(4))}, {}, "0.npy: tokens are whole numbers"),
        ({"0.npy": npy(np.arange(4))[:-8]}, {}, "0.npy: its .* not an array of shape"),
        ({"0.npy": npy(np.ones((2, 3), "u2").T)}, {}, "0.npy: its array is in Fortran order"),
        ({"0.npy": npy(np.ones(3, "u2")), "1.npy": npy(np.ones(3, "i4"))}, {}, "1.npy of <i4"),
    ],
)
def test_what_could_be_misread_is_refused(store, s3, files, options, reason):
    for name, body in files.items():
        store.put("corpus", name, body)
    with pytest.raises(ValueError, match=reason):
        Tokens("corpus", length=2, client=s3, **options)


def test_an_index_keeps_the_byte_order_of_raw_files(store, s3):
    store.put("corpus", "0.bin", b"\0\1\0\2")
    index("s3://corpus", "tokens", "--dtype", ">u2")
    assert Tokens("corpus", length=2, client=s3).read([0])[0].tolist() == [1, 2]
    with pytest.raises(ValueError, match="has tokens of >u2"):
        Tokens("corpus", length=2, dtype="<u2", client=s3)


@pytest.mark.parametrize("name", ["0.bin", "0.idx"])
def test_the_golden_index_is_read_until_a_file_is_replaced(store, s3, name):
    for file in (Path(__file__).parents[1] / "golden/index").iterdir():
        store.put("corpus", file.name, file.read_bytes())
    samples = Tokens("corpus", length=5, documents=True, client=s3)
    assert samples.read([0])[0]["positions"].tolist() == [0, 1, 2, 0, 1]
    store.put("corpus", name, store.objects[f"corpus/{name}"][::-1])
    with pytest.raises(StaleIndexError, match=f"s3://corpus/{name} has changed"):
        Tokens("corpus", length=5, client=s3)
    if name == "0.bin":
        with pytest.raises(StaleIndexError, match="s3://corpus/0.bin has changed"):
            samples.read([1])


def test_a_header_is_never_read_as_tokens(store, s3):
    saved = io.BytesIO()
    np.save(saved, np.arange(4, dtype="uint16"))
    store.put("corpus", "npy/0.bin", saved.getvalue())
    [window] = Tokens("corpus", "npy/0", length=4, dtype="uint16", client=s3).read([0])
    assert window.tolist() == [0, 1, 2, 3]
    for start, what in [(b"PK\3\4", "zip"), ((20240522).to_bytes(4, "little"), "llm.c")]:
        store.put("corpus", "other/0.bin", start + bytes(2000))
        with pytest.raises(ValueError, match=what):
            Tokens("corpus", "other/", length=4, dtype="uint16", client=s3)


@pytest.mark.parametrize("run", [2, 7, 16, 500])
@pytest.mark.parametrize("stride", [3, 4, 6])
def test_runs_have_each_window_once_and_keep_neighbours_together(store, s3, run, stride):
    tokens = np.arange(610, dtype="uint16")
    for number, part in enumerate(np.split(tokens, [101, 102])):
        store.put("corpus", f"{number}.bin", part.tobytes())
    samples = Tokens("corpus", length=4, stride=stride, run=run, dtype="uint16", client=s3)
    epochs = [list(map(samples.order(1, epoch), range(len(samples)))) for epoch in (0, 1)]
    assert epochs[0] != epochs[1]
    for order in epochs:
        assert sorted(order) == list(range(len(samples)))
        jumps = sum((b - a) % len(samples) != 1 for a, b in zip(order, order[1:], strict=False))
        assert jumps <= len(samples) // run
        wanted = [tokens[each * stride :][:4].tolist() for each in order]
        assert [window.tolist() for window in samples.read(order)] == wanted


def test_a_part_keeps_runs_together(store, s3):
    store.put("corpus", "0.bin", bytes(2000))
    samples = Tokens("corpus", length=2, run=8, dtype="uint16", client=s3)
    part = Ranges([range(10, 90), range(200, 323)])
    order = list(map(samples.order_of_part(part, 1, 0), range(len(part))))
    assert order != sorted(order) == list(range(len(part)))
    jumps = sum((b - a) % len(part) != 1 for a, b in zip(order, order[1:], strict=False))
    assert jumps <= len(part) // 8
