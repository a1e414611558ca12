# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Folders of rows that describe themselves."""

import json

import pytest
from row_files import everything, index_as_before, to_parquet

from strongroom import Rows
from strongroom.index import opening

UUID = "8a14161c-65ad-45fc-b665-ec16dcbf647e"
MARKS = [
    ("Delta Lake", f"_delta_log/{0:020}.json"),
    ("Delta Lake", "_delta_log/_last_checkpoint"),
    ("Iceberg", f"metadata/00001-{UUID}.metadata.json"),
    ("Iceberg", "metadata/v3.gz.metadata.json"),
    ("Hudi", ".hoodie/hoodie.properties"),
]


@pytest.mark.parametrize(("name", "mark"), MARKS)
def test_a_table_is_refused_from_above_and_below_its_root(store, s3, name, mark):
    store.put("corpus", "lake/t/" + mark, b"{}")
    for key in "lake/t/data/a=1/0.parquet", "lake/t2/data/0.parquet", "z.parquet":
        store.put("corpus", key, to_parquet({"n": [1]}))
    for prefix in "", "lake/t", "lake/t/data/a=1/":
        with pytest.raises(ValueError, match=f"s3://corpus/lake/t/ is a table of {name}.* a list"):
            Rows("corpus", prefix, client=s3)
    for prefix in "lake/t2/", "lake/t/data/a=1/0.parquet":
        assert everything(Rows("corpus", prefix, client=s3)) == [{"n": 1}]


@pytest.mark.parametrize(("name", "mark"), MARKS)
def test_a_table_beyond_the_first_page_of_an_earlier_index_is_refused(
    store, s3, monkeypatch, name, mark
):
    monkeypatch.setattr(opening, "PAGE", 2)
    store.put("corpus", "t/" + mark, b"{}")
    for key in "0", "1", "2", "t/data/0", "z":
        store.put("corpus", key + ".parquet", to_parquet({"n": [1]}))
    index_as_before("s3://corpus", monkeypatch)
    with pytest.raises(ValueError, match=f"s3://corpus/t/ is a table of {name}"):
        Rows("corpus", client=s3)


def test_what_lies_above_the_folder_need_not_be_permitted(store, s3):
    store.put("corpus", "a/t/data/0.parquet", to_parquet({"n": [1]}))
    store.no_batches = 501, "NotImplemented"
    store.intercept = lambda _, target: (
        None if "t/data" in target.replace("%2F", "/") else (403, "AccessDenied")
    )
    assert everything(Rows("corpus", "a/t/data/", client=s3)) == [{"n": 1}]


def state(*names, **more):
    return json.dumps({"_data_files": [{"filename": name} for name in names], **more})


@pytest.mark.parametrize(
    ("name", "description", "fault"),
    [
        ("train/state.json", state("a.arrow"), "does not name b.arrow"),
        ("train/state.json", state("a.arrow", "b.arrow", "c.arrow"), "c.arrow, which is missing"),
        ("train/state.json", state("b.arrow", "a.arrow"), "in another order"),
        ("train/state.json", state("a.arrow", _indices_data_files=["b.arrow"]), "file of indices"),
        ("train/state.json", '{"_data_files": [', "is damaged"),
        ("dataset_dict.json", '{"splits": ["test", "train"]}', 'such as "ds/train/"'),
        ("dataset_dict.json", '{"splits": ["new"]}', 'such as "ds/new/"'),
    ],
)
def test_arrow_files_that_contradict_their_description_are_refused(
    store, s3, name, description, fault
):
    for key in "a.arrow", "b.arrow":
        store.put("corpus", "ds/train/" + key, b"not read")
    store.put("corpus", "ds/" + name, description.encode())
    with pytest.raises(ValueError, match=f"s3://corpus/ds/{name} .*{fault}"):
        Rows("corpus", "ds/", client=s3)
