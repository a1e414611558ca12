"""What a save deletes, what it never deletes, and what that costs."""

from __future__ import annotations

import uuid

import pytest
from botocore.exceptions import ClientError
from checkpoints import RUN, below, copy, folders, load, put_foreign, put_golden, save
from fake import Store

from strongroom import Client
from strongroom.checkpoint import latest

pytestmark = pytest.mark.filterwarnings("error::UserWarning")
TWO_DAYS = 2 * 24 * 3600


@pytest.fixture(autouse=True)
def long_pages(store: Store) -> None:
    store.page = 1000


def test_the_newest_are_kept_also_after_a_rollback(store: Store, s3: Client) -> None:
    store.page = 2
    for step, kept in ((900, [900]), (1000, [900, 1000]), (950, [1000, 950]), (960, [950, 960])):
        if step == 950:
            load(store, "step-900")
        save(store, s3, f"step-{step}", keep=2)
        assert folders(store) == {f"step-{each}" for each in kept}


def test_only_files_of_writers_in_the_same_series_are_deleted(store: Store, s3: Client) -> None:
    data = save(store, s3, "step-1")
    for name in ("best", "best-1", "step-1-best", "step-1/ema"):
        save(store, s3, name, keep=1)
    copy(store, "run/best", "run/pinned")
    put_golden(store, "old")
    put_foreign(store, "step-0", "__0_0.distcp")
    nested = f"step-1/{uuid.uuid4()}"
    put_foreign(store, nested, "__0_0.distcp")
    others = ("step-0/__0_0.distcp", f"{nested}/__0_0.distcp", "step-1/config.json", "step-1.log")
    for key in others:
        store.put("bucket", f"run/{key}", b"data")
    before = set(store.objects)
    store.now += TWO_DAYS
    save(store, s3, "step-2", keep=1)
    assert before - store.objects.keys() == {"bucket/run/step-1/.metadata", *data}


def test_a_checkpoint_without_a_sequence_goes_when_its_run_has_passed_it(
    store: Store, s3: Client
) -> None:
    for step in (1000, 900, 800):
        store.now += 1
        put_golden(store, f"step-{step}")
    load(store, "step-900")
    for step, keep, kept in ((950, 2, [800, 900, 1000, 950]), (960, 1, [800, 1000, 960])):
        save(store, s3, f"step-{step}", keep)
        assert folders(store) == {f"step-{each}" for each in kept}


def test_a_checkpoint_that_is_not_whole_does_not_count(store: Store, s3: Client) -> None:
    save(store, s3, "step-1")
    del store.objects[save(store, s3, "step-2")[0]]
    save(store, s3, "step-3", keep=2)
    assert len(below(store, "step-1")) == 3
    save(store, s3, "step-4", keep=2)
    assert folders(store) == {"step-3", "step-4"}


def test_nothing_is_deleted_beside_damaged_metadata(store: Store, s3: Client) -> None:
    save(store, s3, "step-1")
    store.put("bucket", "run/step-1/.metadata", b"")
    before = below(store, "step-1")
    store.now += TWO_DAYS
    with pytest.warns(UserWarning, match="step-1/.metadata cannot be read"):
        save(store, s3, "step-2", keep=1)
    assert below(store, "step-1") == before


@pytest.mark.parametrize("borrower", ["best", "step-0"])
@pytest.mark.parametrize("next_save", ["step-1", "step-2"])
@pytest.mark.parametrize("fault", ["empty", "cut", "withheld"])
def test_files_stay_while_an_unreadable_checkpoint_may_name_them(
    store: Store, s3: Client, borrower: str, next_save: str, fault: str
) -> None:
    borrowed, _ = save(store, s3, "step-1")
    put_foreign(store, borrower, borrowed.replace("bucket/run", ".."))
    metadata = f"bucket/run/{borrower}/.metadata"
    if fault == "withheld":
        store.withheld.add(metadata)
    else:
        store.objects[metadata] = store.objects[metadata][: 2 if fault == "cut" else 0]
    store.now += TWO_DAYS
    with pytest.warns(UserWarning, match=f"older data is kept: s3://{metadata} cannot be read"):
        save(store, s3, next_save, keep=1)
    assert borrowed in store.objects
    del store.objects[metadata]
    save(store, s3, "step-3", keep=1)
    assert folders(store) == {"step-3"}


@pytest.mark.parametrize("fault", ["empty", "withheld"])
def test_saves_beside_unreadable_heads_stay_the_newer_ones(
    store: Store, s3: Client, fault: str
) -> None:
    for step in (1, 2, 3):
        save(store, s3, f"step-{step}")
    heads = {path: body for path, body in store.objects.items() if path.endswith(".metadata")}
    if fault == "withheld":
        store.withheld.update(heads)
    else:
        store.objects.update(dict.fromkeys(heads, b""))
    save(store, s3, "step-4")
    store.withheld.clear()
    store.objects.update(heads)
    assert latest(RUN, client=s3) == f"{RUN}/step-4"
    save(store, s3, "step-5", keep=2)
    assert folders(store) == {"step-4", "step-5"}


@pytest.mark.parametrize("borrower", ["best", "step-0"])
@pytest.mark.parametrize("next_save", ["step-1", "step-2"])
def test_files_stay_while_another_checkpoint_names_them(
    store: Store, s3: Client, borrower: str, next_save: str
) -> None:
    borrowed, other = save(store, s3, "step-1")
    put_foreign(store, borrower, borrowed.replace("bucket/run", ".."))
    store.now += TWO_DAYS
    save(store, s3, next_save, keep=1)
    assert borrowed in store.objects and other not in store.objects
    del store.objects[f"bucket/run/{borrower}/.metadata"]
    save(store, s3, "step-3", keep=1)
    assert folders(store) == {"step-3"}


def test_data_of_a_failed_save_goes_after_a_day(store: Store, s3: Client) -> None:
    save(store, s3, "step-2")
    left = {f"run/{name}/{uuid.uuid4()}/__0_0.distcp" for name in ("step-1", "step-2")}
    for key in left:
        store.put("bucket", key, b"data")
    save(store, s3, "step-3", keep=3)
    assert left < set(s3.keys("bucket"))
    store.now += TWO_DAYS
    save(store, s3, "step-4", keep=3)
    assert not left & set(s3.keys("bucket"))
    assert len(store.objects) == 9


def test_a_refused_delete_keeps_that_checkpoint_whole(store: Store, s3: Client) -> None:
    for name in ("step-1", "step-2"):
        save(store, s3, name)
    before = below(store, "step-1")
    locked = ("DELETE", "/bucket/run/step-1/.metadata")
    store.intercept = lambda *request: (403, "AccessDenied") if request == locked else None
    store.now += TWO_DAYS
    with pytest.warns(UserWarning, match="step-3 is saved, but.*step-1/.metadata"):
        save(store, s3, "step-3", keep=1)
    assert folders(store) == {"step-1", "step-3"}
    assert below(store, "step-1") == before


def test_a_checkpoint_that_is_saved_again_during_its_deletion_stays(
    store: Store, s3: Client
) -> None:
    save(store, s3, "step-1")
    waiting = ["step-1"]

    def save_meanwhile(method: str, target: str) -> None:
        if method == "DELETE" and waiting:
            save(store, s3, waiting.pop())

    store.intercept = save_meanwhile
    save(store, s3, "step-2", keep=1)
    assert latest(RUN, client=s3) == f"{RUN}/step-1"


def test_a_store_without_conditional_deletes_is_cleaned_up(store: Store, s3: Client) -> None:
    save(store, s3, "step-1")
    answers = [(501, "NotImplemented")]
    store.intercept = lambda method, _: answers.pop() if method == "DELETE" and answers else None
    save(store, s3, "step-2", keep=1)
    assert not answers and folders(store) == {"step-2"}


@pytest.mark.parametrize("name", ["step-1", "step-2"])
def test_a_save_that_ends_at_any_request_leaves_whole_checkpoints(
    store: Store, s3: Client, name: str, recwarn: pytest.WarningsRecorder
) -> None:
    """Method: from each request on in turn, the store refuses everything."""
    save(store, s3, "step-1")
    before, metadata = dict(store.objects), f"bucket/run/{name}/.metadata"
    allowed = left = 0

    def refuse(method: str, target: str) -> tuple[int, str] | None:
        nonlocal left
        left -= 1
        return (422, "Killed") if left < 0 else None

    while left <= 0:
        store.objects, left, store.intercept = dict(before), allowed, refuse
        allowed += 1
        try:
            save(store, s3, name, keep=1)
            returned = True
        except ClientError:
            returned = False
        store.intercept = lambda *_: None
        recwarn.clear()
        newest = latest(RUN, client=s3)
        assert not recwarn.list
        changed = store.objects.get(metadata) != before.get(metadata)
        assert newest == f"{RUN}/{name if changed else 'step-1'}"
        assert changed or not returned
        if "bucket/run/step-1/.metadata" in store.objects:
            assert len(below(store, "step-1")) >= 3
    assert allowed > 10 and len(store.objects) == 3


def test_the_cost_of_a_save_does_not_depend_on_what_lies_below(store: Store, s3: Client) -> None:
    store.page = 20
    requests: list[str] = []
    store.intercept = lambda method, target: requests.append(target)
    counts = []
    for objects in (40, 400):
        store.objects.clear()
        for folder in ("images", "step-1/images", "step-1-images", "step-2/images"):
            for number in range(objects):
                store.put("bucket", f"run/{folder}/{number}", b"")
        save(store, s3, "step-1")
        requests.clear()
        save(store, s3, "step-2", keep=1)
        counts.append(len(requests))
        assert len(below(store, "step-1")) == objects
    assert counts[0] == counts[1]


def test_metadata_of_other_series_is_read_whole_only_once(store: Store, s3: Client) -> None:
    save(store, s3, "step-1")
    put_foreign(store, "best", str(uuid.uuid4()))
    batches = []
    for _ in range(3):
        store.requests.clear()
        save(store, s3, "step-1", keep=1)
        batches.append(store.requests["batch"])
    assert batches[0] - 1 == batches[1] == batches[2]


def test_a_checkpoint_that_a_batch_calls_missing_keeps_its_data(store: Store, s3: Client) -> None:
    save(store, s3, "step-1")
    before = below(store, "step-1")
    store.withheld.add("bucket/run/step-1/.metadata")
    store.now += TWO_DAYS
    with pytest.warns(UserWarning, match="step-1/.metadata cannot be read"):
        save(store, s3, "step-2", keep=2)
    assert below(store, "step-1") == before


def test_old_checkpoints_go_without_the_right_to_list_uploads(store: Store, s3: Client) -> None:
    save(store, s3, "step-1")
    store.intercept = lambda _, target: (403, "AccessDenied") if "uploads" in target else None
    with pytest.warns(UserWarning, match="takes s3:ListBucketMultipartUploads"):
        save(store, s3, "step-2", keep=1)
    assert folders(store) == {"step-2"}
