"""Which checkpoint is the newest, and what a save has to find before it counts."""

from __future__ import annotations

import os
import pickle
import re
import subprocess
import sys
from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from checkpoints import RUN, begin, below, copy, finish, folders, put_golden, save, write
from fake import Store

from strongroom import Client, DamagedCheckpointError, MissingItemError
from strongroom.checkpoint import Location, latest, metadata_file

pytestmark = pytest.mark.filterwarnings("error::UserWarning")


@pytest.fixture(autouse=True)
def long_pages(store: Store) -> None:
    store.page = 1000


@pytest.mark.parametrize("batches", [True, False])
def test_the_one_just_saved_is_the_newest(store: Store, s3: Client, batches: bool) -> None:
    """Method: steps and dates both go back."""
    store.page, store.no_batches = 2, None if batches else (501, "NotImplemented")
    assert latest(RUN, client=s3) is None
    for name in ("step-900", "step-1000", "step-950", "best", "step-900"):
        store.now -= 10
        save(store, s3, name)
        assert latest(RUN, client=s3) == f"{RUN}/{name}"


@pytest.mark.parametrize(
    ("names", "ahead"),
    [
        ("step-100 step-300 best-100", "step-300"),
        ("epoch=2-step=300 best-100", "epoch=2-step=300"),
        ("step-300 best-epoch=1-step=100", "step-300"),
        ("epoch-3 best-epoch-1", "epoch-3"),
        ("300 best-100", "300"),
        ("best-300 step-300 step-250", "best-300"),
        ("lr-1-step-300 lr-2-step-100", "lr-1-step-300"),
        ("resnet50-300 resnet18-100", "resnet50-300"),
        ("step-300 best-300", None),
        ("run-1-save-300 run-1-save-250", None),
        ("best-100 epoch=2-step=300", None),
        ("step-300 step-50 best-100", None),
        ("step-300 last", None),
    ],
)
def test_a_series_with_a_higher_step_is_not_passed_over(
    store: Store, s3: Client, names: str, ahead: str | None
) -> None:
    """Method: it also follows both pieces of advice in the message."""
    for name in names.split():
        save(store, s3, name)
    last = f"{RUN}/{names.split()[-1]}"
    if ahead is None:
        assert latest(RUN, client=s3) == last
        return
    with pytest.raises(ValueError, match=f"run/{ahead} has a higher step") as refusal:
        latest(RUN, client=s3)
    advice = re.findall("series='(.*?)'", str(refusal.value))
    assert [latest(RUN, series=it, client=s3) for it in advice] == [f"{RUN}/{ahead}", last]


def test_a_chosen_series_keeps_the_order_of_its_saves(store: Store, s3: Client) -> None:
    assert latest(RUN, series="step", client=s3) is None
    for name in ("step-300", "step-250", "best-900"):
        save(store, s3, name)
    for series in ("step", "step-"):
        assert latest(RUN, series=series, client=s3) == f"{RUN}/step-250"
    with pytest.raises(ValueError, match="no checkpoint of the series 'steps'"):
        latest(RUN, series="steps", client=s3)


@pytest.mark.parametrize(
    ("series", "own", "other"),
    [
        ("lr-1-step", "lr-1-step-300", "lr-2-step-100"),
        ("lr=0.1_step=", "lr=0.1_step=100", "lr=0.01_step=300"),
        ("lr-1e-3-step", "lr-1e-3-step-100", "lr-1e3-step-100"),
        ("fold-1-epoch-step", "fold-1-epoch=2-step=300", "fold-2-epoch=2-step=300"),
        ("llama-8b", "llama-8b-100", "llama-70b-100"),
        ("resnet50", "resnet50-100", "resnet-100"),
    ],
)
def test_numbers_before_the_step_distinguish_series(
    store: Store, s3: Client, series: str, own: str, other: str
) -> None:
    for name in (own, other):
        save(store, s3, name, keep=1)
    assert latest(RUN, series=series, client=s3) == f"{RUN}/{own}"


@pytest.mark.parametrize(
    ("series", "other"),
    [
        ("lr-1-step", "lr-2-step-100"),
        ("step-seed-1", "step-100-seed-2"),
        ("run-1-save", "run-2-save-100"),
    ],
)
def test_no_number_of_a_series_is_ignored(
    store: Store, s3: Client, series: str, other: str
) -> None:
    save(store, s3, other)
    with pytest.raises(ValueError, match="no checkpoint of the series"):
        latest(RUN, series=series, client=s3)


def test_a_series_counts_with_its_whole_checkpoints(store: Store, s3: Client) -> None:
    data = [save(store, s3, name) for name in ("step-50", "step-300", "best-100")]
    del store.objects[data[1][0]]
    with pytest.warns(UserWarning, match="step-300 is passed over"):
        assert latest(RUN, client=s3) == f"{RUN}/best-100"


def test_a_copy_of_a_run_keeps_its_order(store: Store, s3: Client) -> None:
    for name in ("step-900", "step-1000"):
        save(store, s3, name)
    copy(store, "run", "copy")
    assert latest("s3://bucket/copy", client=s3) == "s3://bucket/copy/step-1000"


def test_a_slow_save_does_not_overtake_later_ones(store: Store, s3: Client) -> None:
    slow = begin(s3, "step-1")
    files = write(store, slow)
    save(store, s3, "step-2", keep=1)
    finish(s3, slow, files, keep=1)
    assert latest(RUN, client=s3) == f"{RUN}/step-2"
    assert folders(store) == {"step-1", "step-2"}


def test_checkpoints_without_a_sequence_come_first_by_their_numbers(
    store: Store, s3: Client
) -> None:
    for name in ("best", "step-900", "step-1000"):
        store.now += 1
        put_golden(store, name)
    assert latest(RUN, client=s3) == f"{RUN}/step-1000"
    copy(store, "run", "copy")
    with pytest.warns(UserWarning, match="copy/step-900 has no sequence"):
        assert latest("s3://bucket/copy", client=s3) == "s3://bucket/copy/step-1000"
    store.now += 1
    put_golden(store, "last")
    assert latest(RUN, client=s3) == f"{RUN}/last"
    save(store, s3, "step-950")
    with pytest.warns(UserWarning, match="step-1000 has no sequence"):
        assert latest(RUN, client=s3) == f"{RUN}/step-950"
    save(store, s3, "step-1050")
    assert latest(RUN, client=s3) == f"{RUN}/step-1050"
    store.now += 1
    put_golden(store, "step-2000")
    with pytest.raises(ValueError, match="step-2000 has no sequence, but a higher number"):
        latest(RUN, client=s3)


@pytest.mark.parametrize("old", [False, True])
@pytest.mark.parametrize("fault", ["is missing", "has 2 of", "is damaged"])
def test_a_checkpoint_that_is_not_whole_is_passed_over(
    store: Store, s3: Client, old: bool, fault: str
) -> None:
    for name in ("step-1", "step-2"):
        put_golden(store, name) if old else save(store, s3, name)
    metadata, _, data = sorted(below(store, "step-2"))
    if fault == "is missing":
        del store.objects[data]
    else:
        cut = data if fault == "has 2 of" else metadata
        store.objects[cut] = store.objects[cut][:2]
    with pytest.warns(UserWarning) as warned:
        assert latest(RUN, client=s3) == f"{RUN}/step-1"
    [message] = [str(each.message) for each in warned]
    assert "step-2 is passed over" in message and fault in message


def test_latest_looks_again_if_a_save_deletes_what_it_found(store: Store, s3: Client) -> None:
    save(store, s3, "step-1")
    waiting = ["step-2"]

    def save_meanwhile(method: str, target: str) -> None:
        if "step-1" in target and waiting:
            save(store, s3, waiting.pop(), keep=1)

    store.intercept = save_meanwhile
    assert latest(RUN, client=s3) == f"{RUN}/step-2"


def test_a_checkpoint_that_may_not_be_read_is_not_overlooked(store: Store, s3: Client) -> None:
    save(store, s3, "step-1")
    store.no_batches = 403, "AccessDenied"
    forbidden = "/bucket/run/step-1/.metadata"
    store.intercept = lambda _, target: store.no_batches if target == forbidden else None
    with pytest.raises(MissingItemError, match="step-1/.metadata cannot be read: AccessDenied"):
        latest(RUN, client=s3)
    store.now += 10**6
    with (
        pytest.warns(UserWarning, match="older data is kept"),
        pytest.warns(UserWarning, match="may take an older checkpoint for newer"),
    ):
        save(store, s3, "step-2", keep=1)
    assert len(below(store, "step-1")) == 3


def test_a_save_needs_no_right_to_list_the_folder_above(store: Store, s3: Client) -> None:
    store.intercept = lambda _, target: (403, "AccessDenied") if "delimiter" in target else None
    for _ in range(2):
        with pytest.warns(UserWarning, match="run may not be listed"):
            files = save(store, s3, "last")
    assert set(store.objects) == {"bucket/run/last/.metadata", *files}


def test_of_two_saves_in_one_place_the_later_to_finish_fails(store: Store, s3: Client) -> None:
    for early_data in (True, False):
        slow = begin(s3, "last")
        files = write(store, slow) if early_data else None
        winner = save(store, s3, "last")
        with pytest.raises(FileExistsError, match="somebody else"):
            finish(s3, slow, files or write(store, slow))
        assert set(winner) < store.objects.keys()
        assert latest(RUN, client=s3) == f"{RUN}/last"


def test_a_save_outlives_the_checkpoint_that_it_replaces(store: Store, s3: Client) -> None:
    save(store, s3, "step-2")
    again = begin(s3, "step-2")
    files = write(store, again)
    save(store, s3, "step-3", keep=1)
    assert "bucket/run/step-2/.metadata" not in store.objects
    finish(s3, again, files)
    assert "bucket/run/step-2/.metadata" in store.objects


@pytest.mark.parametrize("lost", ["data before", "data after", ".metadata"])
def test_a_save_that_is_not_whole_fails_and_deletes_nothing(
    store: Store, s3: Client, lost: str
) -> None:
    """Method: the store loses an object before or after the checkpoint is published."""
    save(store, s3, "step-1")
    before = below(store, "step-1")
    second = begin(s3, "step-2")
    files = write(store, second)
    victim = f"bucket/run/step-2/{lost if lost == '.metadata' else min(files)}"

    def lose(method: str, target: str) -> None:
        del store.objects[victim]

    if lost == "data before":
        lose("", "")
    else:
        store.replace_answer = lose
    with pytest.raises(DamagedCheckpointError, match="step-2 is not saved"):
        finish(s3, second, files, keep=1)
    assert below(store, "step-1") == before
    assert ("bucket/run/step-2/.metadata" in store.objects) == (lost == "data after")


def test_a_save_finds_its_own_effect_after_a_lost_answer(store: Store, s3: Client) -> None:
    answers = [(503, "SlowDown")]
    store.replace_answer = lambda *_: answers.pop() if answers else None
    save(store, s3, "step-1")
    assert not answers
    assert latest(RUN, client=s3) == f"{RUN}/step-1"


def test_every_flipped_bit_of_the_metadata_is_found() -> None:
    file, files = Location("bucket", ".metadata"), {"a/__0_0.distcp": 7}
    content = metadata_file.encode(3, files, pickle.dumps("metadata"))
    metadata_file.verify(file, content)
    assert pickle.loads(content) == "metadata"
    assert metadata_file.files(file, content) == files
    for bit in range(8 * len(content)):
        flipped = bytearray(content)
        flipped[bit // 8] ^= 1 << bit % 8
        with pytest.raises(DamagedCheckpointError, match="s3://bucket/.metadata is damaged"):
            metadata_file.verify(file, bytes(flipped))


def test_the_head_keeps_its_format() -> None:
    content = (
        b"Vstrongroom-1 00000000000000000003 00000000000000000011 "
        b"2491552419 2033757887 0401560186\n0"
        b'V{"a": 7}\n0\x80\x04N.'
    )
    assert metadata_file.encode(3, {"a": 7}, b"\x80\x04N.") == content


def test_looking_at_a_checkpoint_runs_none_of_its_code(
    store: Store, s3: Client, tmp_path: Path
) -> None:
    class MakesFolder:
        def __reduce__(self) -> tuple[object, ...]:
            return os.mkdir, (str(tmp_path / "made"),)

    store.put("bucket", "run/step-1/.metadata", pickle.dumps(MakesFolder()))
    with pytest.raises(DamagedCheckpointError, match="not the metadata of PyTorch"):
        latest(RUN, client=s3)
    assert not (tmp_path / "made").exists()


def test_latest_needs_no_pytorch() -> None:
    check = "import sys, strongroom.checkpoint; sys.exit('torch' in sys.modules)"
    subprocess.run([sys.executable, "-c", check], check=True)


@pytest.mark.parametrize("names", [["step-2"], ["step-1", "step-2"]])
def test_a_checkpoint_that_a_batch_calls_missing_is_not_overlooked(
    store: Store, s3: Client, names: list[str]
) -> None:
    for name in names:
        save(store, s3, name)
    store.withheld.add("bucket/run/step-2/.metadata")
    with pytest.raises(MissingItemError, match="Allow s3:GetObject for s3://bucket/run/step-2"):
        latest(RUN, client=s3)


def test_a_doubled_slash_hides_no_checkpoint(store: Store, s3: Client) -> None:
    for name in ("step-1", "/step-2", "/step-3", "step-4", "/step-5"):
        save(store, s3, name, keep=1)
        assert latest(f"{RUN}/", client=s3) == f"{RUN}/{name}"


@pytest.mark.parametrize("folder", [RUN, f"{RUN}/step-1/model"])
def test_latest_refuses_a_checkpoint_at_another_depth(
    store: Store, s3: Client, folder: str
) -> None:
    store.page = 2
    for number in range(5):
        store.put("bucket", f"run/logs/{number}", b"")
    save(store, s3, "step-1/model")
    with pytest.raises(ValueError, match=f"step-1/model is a checkpoint.*Pass {RUN}/step-1,"):
        latest(folder, client=s3)


def test_latest_refuses_to_pass_over_a_newer_nested_checkpoint(store: Store, s3: Client) -> None:
    for name in ("step-0", "ema/step-1"):
        save(store, s3, name)
    assert latest(RUN, client=s3) == f"{RUN}/step-0"
    save(store, s3, "step-1/model")
    with pytest.raises(ValueError, match="step-1/model is a checkpoint"):
        latest(RUN, client=s3)
    # Here the nested checkpoint is a part of each save, and the last save has not ended.
    for name in ("step-1", "step-2/model"):
        save(store, s3, name)
    assert latest(RUN, client=s3) == f"{RUN}/step-1"


@pytest.mark.parametrize("inner", ["stage-2", "llama-8b", "rank-0"])
def test_another_run_or_a_part_may_have_its_folder_inside(
    store: Store, s3: Client, inner: str
) -> None:
    for name in ("step-0", f"{inner}/step-1"):
        save(store, s3, name)
    with pytest.raises(ValueError, match=f"{inner}/step-1 is a checkpoint"):
        latest(RUN, client=s3)
    for name in ("step-2", f"{inner}/step-2"):
        save(store, s3, name)
    assert latest(RUN, client=s3) == f"{RUN}/step-2"


@pytest.mark.parametrize("lost", [0, 1])
def test_latest_fails_if_no_checkpoint_is_whole(store: Store, s3: Client, lost: int) -> None:
    """Method: the `.metadata` or a data file is empty."""
    write(store, begin(s3, "step-1"))
    assert latest(RUN, client=s3) is None
    save(store, s3, "step-2")
    store.objects[sorted(below(store, "step-2"))[lost]] = b""
    with pytest.raises(DamagedCheckpointError, match="has checkpoints, but none is complete"):
        latest(RUN, client=s3)


def test_latest_fails_if_the_folder_may_not_be_listed(store: Store, s3: Client) -> None:
    save(store, s3, "step-1")
    store.intercept = lambda _, target: (403, "AccessDenied") if "list-type" in target else None
    with pytest.raises(ClientError, match="AccessDenied"):
        latest(RUN, client=s3)
