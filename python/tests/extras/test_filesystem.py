"""strongroom:// for programs that use fsspec."""

from __future__ import annotations

import fsspec
import pandas
import pyarrow.dataset
import pytest
from datasets import load_dataset
from indexing import index


@pytest.fixture
def table(bucket: str) -> str:
    """A Parquet file that pandas has written there."""
    address = f"strongroom://{bucket}/table/part-0.parquet"
    pandas.DataFrame({"text": ["one", "two"], "label": [1, 2]}).to_parquet(address)
    return address


def test_files_are_written_and_read(bucket: str) -> None:
    with fsspec.open(f"strongroom://{bucket}/a/b.txt", "w") as file:
        file.write("text")
    files = fsspec.filesystem("strongroom")
    assert files.ls(f"strongroom://{bucket}/a") == [f"{bucket}/a/b.txt"]
    assert files.cat(f"{bucket}/a/b.txt") == b"text"


def test_pandas_and_pyarrow_read_tables(table: str) -> None:
    assert pandas.read_parquet(table).label.sum() == 3
    files, path = fsspec.url_to_fs(table)
    assert pyarrow.dataset.dataset(path, filesystem=files).count_rows() == 2


def test_hugging_face_datasets_reads_tables(table: str, tmp_path: object) -> None:
    for streaming in (False, True):
        found = load_dataset(
            "parquet",
            data_files=table,
            split="train",
            streaming=streaming,
            cache_dir=str(tmp_path),
        )
        assert [row["text"] for row in found] == ["one", "two"]


def test_patterns_skip_the_index_and_a_removal_does_not(bucket: str, tmp_path: object) -> None:
    files, folder = fsspec.filesystem("strongroom"), f"strongroom://{bucket}/lines"
    files.pipe(f"{folder}/0.jsonl", b'{"text": "one"}\n')
    index(f"s3://{bucket}/lines/", "lines")
    found = load_dataset("json", data_files=f"{folder}/*", split="train", cache_dir=str(tmp_path))
    assert list(found) == [{"text": "one"}]
    assert len(files.glob(f"{folder}/*.srindex")) == 2
    files.rm(folder, recursive=True)
    assert not files.find(bucket)
