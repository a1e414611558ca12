# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""A sample's side depends on its own file alone."""

import json
import random

import pytest
from indexing import index

from strongroom import ChangedDataError, Lines, Objects, course
from strongroom.sides import sides_by_file


@pytest.fixture(autouse=True)
def whole_listings(store):
    store.page = 1000


def put(store, key, count=40, bucket="corpus"):
    name = key.partition("/")[2]
    store.now += 1
    store.put(bucket, key, "".join(f'"{name} {at}"\n' for at in range(count)).encode())


def test_both_sides_are_sorted_and_have_each_sample_once():
    dice = random.Random(1)
    for seed in range(200):
        files = [(str(at), dice.choice([0, 1, 1, 2, 30])) for at in range(dice.randint(1, 12))]
        share, length = dice.choice([0.01, 0.1, 0.37, 0.5, 0.9]), sum(it[1] for it in files)
        sides = sides_by_file(files, share, seed)
        training, held = ([side[at] for at in range(len(side))] for side in sides)
        assert sorted(training + held) == list(range(length))
        for side, indices in zip(sides, (training, held), strict=True):
            assert [side.before(it) for it in (*indices, length)] == list(range(len(side) + 1))
        assert all(
            abs(len(sides_by_file([it], share, seed)[1]) - share * it[1]) < 1 for it in files
        )


def test_files_of_one_sample_give_their_share():
    _, held = sides_by_file(((f"{at}/image.jpg", 1) for at in range(10_000)), 0.1, 0)
    assert 900 < len(held) < 1100


def test_a_split_never_changes(store):
    put(store, "web/0.jsonl")
    numbers = [it.split()[1] for it in Lines("corpus", "web").split(0.1, seed=1)[1][:]]
    assert numbers == ["2", "12", "23", "31"]
    assert (
        Lines("corpus", "web").split(0.1, seed=2)[1][:] != Lines("corpus", "web").split(0.1)[1][:]
    )


def test_a_file_has_the_same_sides_however_it_is_named(store):
    for key in ("web/a.jsonl", "web/b.jsonl", "web/sub/a.jsonl", "moved/a.jsonl", "other/c.jsonl"):
        put(store, key)

    def held(names):
        return [it for it in Lines("corpus", names).split(0.2)[1][:] if it.startswith("a.")]

    expected = held("web")
    ways = ["web/a.jsonl", "web/*.jsonl", "web/**/*.jsonl", "moved", ["web/a.jsonl"]]
    ways += [["web/a.jsonl", "other/c.jsonl"], ["web/[ab].jsonl", "other/*"]]
    assert len(expected) == 8 and all(held(it) == expected for it in ways)
    for names in ("web", "web/sub", ["web/b.jsonl", "web/sub/a.jsonl"], "**/sub/*"):
        inner = [it for it in Lines("corpus", names).split(0.2)[1][:] if it.startswith("sub/")]
        assert [it.removeprefix("sub/") for it in inner] == expected
    index("s3://corpus/web", "lines")
    assert held("web") == expected


def test_objects_have_the_same_sides_with_an_index_and_by_a_pattern(store):
    for at in range(60):
        put(store, f"web/{at}/image.jpg", 1)

    def held(name):
        return [it.key for it in Objects("corpus", name).split(0.2)[1][:]]

    expected = held("web")
    assert 4 < len(expected) < 20 and held("web/") == held("web/*/*.jpg") == expected
    index("s3://corpus/web/", "objects")
    assert held("web/") == expected


def test_a_second_split_divides_what_the_first_has_left(store):
    for at in range(100):
        put(store, f"web/{at}.jsonl", 1)
    rest, test = Lines("corpus", "web").split(0.2)
    training, validation = rest.split(0.2)
    assert sorted(training[:] + validation[:] + test[:]) == sorted(Lines("corpus", "web")[:])
    assert 8 < len(validation) < 25


def test_a_number_of_samples_needs_a_version(store):
    for bucket in ("corpus", "corpus--v1", "corpus--v2"):
        put(store, "web/a.jsonl", bucket=bucket)
    put(store, "web/b.jsonl", bucket="corpus--v2")
    for part in Lines("corpus", "web").split(3):
        with pytest.raises(ValueError, match="Split it by a share.*or read a data set version"):
            part.read([0])
    training, held = Lines("corpus--v1", "web").split(3)
    assert held[:] == Lines("corpus", "web").split(3, by_file=False)[1][:] and len(held) == 3
    with pytest.raises(ChangedDataError, match="validation would get samples of training"):
        course.restored(Lines("corpus--v2", "web").split(3)[0], course.record_of(training))


def test_each_part_needs_a_sample(store):
    put(store, "web/0.jsonl", 100)
    for validation in (0, 1e-9, 1.0, 100, -1):
        with pytest.raises(ValueError, match="each part needs at least one"):
            Lines("corpus", "web").split(validation)


def test_a_state_of_the_other_kind_of_split_is_refused(store):
    put(store, "web/0.jsonl")
    record = json.loads(json.dumps(course.record_of(Lines("corpus", "web").split(0.1)[0])))
    assert course.restored(Lines("corpus", "web").split(0.1, by_file=False)[0], record) is None


@pytest.mark.parametrize("source", [Lines, Objects])
def test_a_run_cannot_resume_with_names_that_give_other_sides(store, source):
    keys = [f"web/{folder}/{at}.jsonl" for folder in "ab" for at in range(10)]
    for key in keys:
        put(store, key, 2)
    training, _ = source("corpus", "web").split(0.25)
    record = json.loads(json.dumps(course.record_of(training)))
    assert course.restored(source("corpus", "web/*/*").split(0.25)[0], record)[:] == training[:]
    with pytest.raises(ChangedDataError, match="Name the same folder"):
        course.restored(source("corpus", keys).split(0.25)[0], record)


def test_an_earlier_run_resumes_although_no_file_gives_a_sample(store):
    for at in range(20):
        put(store, f"web/{at}.jsonl", 1)
    files = list(Lines("corpus", "web").files())
    seed = next(it for it in range(100) if not sides_by_file(files, 0.05, it)[1])
    earlier = Lines("corpus", "web").split(0.05, seed, by_file=False)
    training, held = Lines("corpus", "web").split(0.05, seed)
    with pytest.raises(ValueError, match="each part needs at least one"):
        training.read([0])
    assert course.restored(training, course.record_of(earlier[0]))[:] == earlier[0][:]
    assert held[:] == earlier[1][:]


def test_a_part_that_release_0_5_has_pickled_resumes_with_fewer_files(store):
    put(store, "web/0.jsonl")
    earlier, _ = Lines("corpus", "web").split(0.1, by_file=False)
    put(store, "web/1.jsonl")
    training, _ = Lines("corpus", "web").split(0.1, by_file=False)
    training._splits = ()
    assert course.restored(training, course.record_of(earlier))[:] == earlier[:]
