"""Requests and answers of the batch call, without a store."""

from __future__ import annotations

import io
import json
import random
from typing import Any

import pytest
from fake import to_tar

from strongroom import Item, Missing
from strongroom.batch import entries, request_line
from strongroom.errors import BrokenAnswerError


class Trickle(io.BytesIO):
    """Delivers at most so many bytes at a time."""

    def __init__(self, content: bytes, most: int) -> None:
        super().__init__(content)
        self.most = most

    def read1(self, most: Any = None) -> bytes:
        return super().read1(min(most, self.most))

    def readinto(self, target: Any) -> int:
        return super().readinto(target[: self.most])


@pytest.mark.parametrize(
    ("item", "document"),
    [
        ("a/b.jpg", {"key": "a/b.jpg"}),
        ('quote " and\nline', {"key": 'quote " and\nline'}),
        (Item("a", (5, 7)), {"key": "a", "range": [5, 7]}),
        (Item("a.tar", member="b.txt"), {"key": "a.tar", "member": "b.txt"}),
        (Item("a", bucket="other", version="v"), {"key": "a", "bucket": "other", "version": "v"}),
        (Item("a", etag="5f-2"), {"key": "a", "etag": "5f-2"}),
        # A short name saves a header in the answer.
        ("ä", {"key": "ä", "name": "item"}),
        ("k" * 101, {"key": "k" * 101, "name": "item"}),
    ],
)
def test_an_item_is_one_line(item: str | Item, document: dict[str, object]) -> None:
    line = request_line(item)
    assert "\n" not in line
    assert json.loads(line) == document


def test_a_member_whose_name_is_not_utf_8_is_refused() -> None:
    with pytest.raises(ValueError, match=r"'\\udcff.jpg' of a.tar has a name that is not UTF-8"):
        request_line(Item("a.tar", member="\udcff.jpg"))


@pytest.mark.parametrize("seed", range(50))
def test_answers_are_read_as_they_were_written(seed: int) -> None:
    """Method: a tar from Python's `tarfile`, which arrives in pieces of random length."""
    choose = random.Random(seed)
    wanted: list[bytes | Missing] = []
    for _ in range(choose.randrange(200)):
        length = choose.choice(
            [0, 1, 511, 512, 513, 10_000, 70_001, 300_000 if seed % 10 == 0 else 7]
        )
        missing = Missing(404, "NoSuchKey")
        wanted.append(missing if choose.random() < 0.1 else choose.randbytes(length))
    names = [choose.choice(["a", "b" * 200, "ö"]) for _ in wanted]
    most = choose.choice([1, 600, 100_000, 10_000_000]) if len(wanted) < 20 else 100_000
    answer = Trickle(to_tar(list(zip(names, wanted, strict=True))), most)
    assert list(entries(answer)) == wanted
    assert not answer.read()
    answer.seek(0)
    places: dict[int, memoryview] = {}
    found = entries(answer, lambda at, size: places.setdefault(at, memoryview(bytearray(size))))
    assert list(found) == wanted
    assert places == {at: body for at, body in enumerate(wanted) if isinstance(body, bytes)}


@pytest.mark.parametrize("length", [0, 100, 512, 700, 1024, 1536])
def test_an_answer_that_ends_early_is_an_error(length: int) -> None:
    answer = io.BytesIO(to_tar([("a", b"1"), ("b", b"2" * 600)])[:length])
    with pytest.raises(BrokenAnswerError):
        list(entries(answer))


def test_an_answer_that_is_no_tar_is_an_error() -> None:
    with pytest.raises(BrokenAnswerError):
        list(entries(io.BytesIO(b"<html>" * 200)))
