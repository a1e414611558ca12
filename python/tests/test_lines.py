# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Lines of JSONL, against Python's text files and `json`."""

import gzip
import io
import json
import random

import pytest
from indexing import index, shuffled

from strongroom import Lines
from strongroom.lines import kind, text


def saved(values, dice):
    """As people save them: with a byte order mark, any line ends, blank lines, no last end."""
    end = dice.choice(["\n", "\r\n", "\r"])
    texts = [json.dumps(value, ensure_ascii=dice.random() < 0.5) for value in values]
    text = "".join(dice.choice(["", "", end, " \t" + end, " "]) + each + end for each in texts)
    return (dice.choice(["", "\ufeff"]) + text.removesuffix(dice.choice(["", end]))).encode()


@pytest.mark.parametrize("seed", range(12))
def test_lines_are_those_of_json(store, s3, monkeypatch, seed):
    dice = random.Random(seed)
    monkeypatch.setattr(kind, "PIECE_BYTES", dice.choice([1, 7, 1 << 20]))
    wanted = []
    for number, count in enumerate([dice.randrange(1, 400), 0, dice.randrange(5)]):
        texts = ("".join(dice.choices('aä\n\r "\u2028\x85😀', k=each % 9)) for each in range(count))
        values = [dice.choice([{"text": text}, [text], text, 7, None]) for text in texts]
        clean, body = "".join(json.dumps(each) + "\n" for each in values), saved(values, dice)
        store.put("corpus", f"a/{number}.jsonl", body)
        file = io.TextIOWrapper(io.BytesIO(body), "utf-8-sig")
        wanted += [json.loads(line) for line in file if line.strip()]
        store.put("corpus", f"packed/{number}.jsonl.gz", gzip.compress(body))
        store.put("corpus", f"clean/{number}.jsonl", clean.encode())
    if seed % 2:
        index("s3://corpus/a", "lines")
        index("s3://corpus/packed", "lines")
    samples = Lines("corpus", "a", client=s3)
    numbers = shuffled(wanted, dice)
    assert samples.read(numbers) == [wanted[each] for each in numbers]
    packed = Lines("corpus", "packed", client=s3)
    assert packed.read(numbers) == [wanted[each] for each in numbers]
    assert len(samples) == len(packed) == len(wanted)
    assert samples.fingerprint == Lines("corpus", "clean/", client=s3).fingerprint


def test_one_file_is_a_data_set(store, s3):
    for name in ("train.jsonl", "train.2.jsonl", "test.jsonl"):
        store.put("corpus", name, json.dumps(name).encode())
    samples = Lines("corpus", "train.jsonl", client=s3)
    assert samples.read(range(len(samples))) == ["train.jsonl"]


@pytest.mark.parametrize(
    ("name", "body", "reason"),
    [
        ("0.jsonl", "{}\n".encode("utf-16"), "0.jsonl: it is in UTF-16"),
        ("0.jsonl", "{}\n".encode("utf-16-be"), "0.jsonl: it is in UTF-16"),
        ("0.jsonl.gz", gzip.compress("{}".encode("utf-16")), "0.jsonl.gz: it is in UTF-16"),
        ("0.jsonl.xz", b"", "0.jsonl.xz is compressed"),
        ("0.jsonl.zst", b"", "0.jsonl.zst: it is empty"),
        ("0.jsonl.gz", b"{}\n", "0.jsonl.gz: it is compressed with neither gzip nor zstd"),
        ("0.jsonl.gz", gzip.compress(b"1" * 200), "0.jsonl.gz: the line at byte 0 has more than"),
        ("0.jsonl.gz", gzip.compress(b"{}\n\n{"), "0.jsonl.gz: record 1 is no JSON"),
        ("0.json", b'[{"a": 1}, {"a": 2}]\n', "0.json: it is one JSON array, not"),
        ("0.json", b'[{"a": 1},\n{"a": 2}]', "0.json: it is one JSON array over several lines"),
        ("0.json.gz", gzip.compress(b'{\n"a": 1\n}'), "0.json.gz: it is one JSON document over"),
        ("0.json", b'{"a": "cut\n{}\n', "0.json: the line at byte 0 is no JSON"),
        ("run.json", b'{"a": 1}', "run.json: it is one JSON document without a line end"),
        ("0.jsonl", b"{}\n" + b"1" * 200, "0.jsonl: the line at byte 3 has more than 100 bytes"),
        ("0.jsonl", b'{}\n{"a":\n', "0.jsonl: the line at byte 3 is no JSON"),
        ("0.jsonl", '{}\n"ä"'.encode("cp1252"), "0.jsonl: the line at byte 3 is no JSON in UTF-8"),
    ],
    ids=lambda each: "body" if isinstance(each, bytes) else None,
)
def test_other_files_are_refused_with_the_cause(store, s3, monkeypatch, name, body, reason):
    monkeypatch.setattr(text, "MOST_LINE_BYTES", 100)
    store.put("corpus", name, body)
    with pytest.raises(ValueError, match=f"s3://corpus/{reason}"):
        Lines("corpus", client=s3).read([0, 1])
