# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""What Hugging Face's `save_to_disk` writes, against `load_from_disk`."""

from itertools import islice

import datasets
import pytest
from row_files import everything, upload

from strongroom import Rows
from strongroom.torch import StreamingDataset


def dataset(count):
    features = {
        "id": datasets.Value("int64"),
        "text": datasets.Value("string"),
        "label": datasets.ClassLabel(names=["no", "yes"]),
        "ids": datasets.Sequence(datasets.Value("uint16")),
        "grid": datasets.Array2D((1, 2), "int32"),
    }
    rows = [
        {"id": n, "text": "ä" * (n % 90), "label": n % 2, "ids": [n] * (n % 3), "grid": [[n, 1]]}
        for n in range(count)
    ]
    return datasets.Dataset.from_list(rows, datasets.Features(features))


def test_a_saved_data_set_is_read_without_its_caches(store, s3, tmp_path, caplog):
    dataset(4500).shuffle(seed=0).save_to_disk(tmp_path, num_shards=2)
    saved = datasets.load_from_disk(tmp_path)
    saved.shuffle(seed=1)
    saved.select(range(9)).map(lambda row: {"id": 0})
    assert len(list(tmp_path.glob("cache-*.arrow"))) == 2
    upload(store, tmp_path, "ds/")
    assert everything(Rows("corpus", "ds/", client=s3)) == list(saved)
    assert not caplog.records

    def loader():
        return StreamingDataset(Rows("corpus", "ds/", columns=["id"], client=s3), 64)

    whole, first, second = list(loader()), loader(), loader()
    assert sorted(row["id"] for batch in whole for row in batch) == list(range(4500))
    begun = list(islice(first, 9))
    second.load_state_dict(first.state_dict())
    assert begun + list(second) == whole


def test_splits_and_the_files_of_an_earlier_save_are_not_mixed_in(store, s3, tmp_path):
    datasets.DatasetDict(train=dataset(5), test=dataset(3)).save_to_disk(tmp_path)
    dataset(4).save_to_disk(tmp_path / "test", num_shards=2)
    upload(store, tmp_path, "ds/")
    wanted = list(datasets.load_from_disk(tmp_path)["train"])
    assert everything(Rows("corpus", "ds/train/", client=s3)) == wanted
    with pytest.raises(ValueError, match="does not name data-00000-of-00001.arrow"):
        Rows("corpus", "ds/test/", client=s3)
    del store.objects["corpus/ds/test/data-00000-of-00001.arrow"]
    with pytest.raises(ValueError, match='Pass the folder of one split, such as "ds/train/"'):
        Rows("corpus", "ds/", client=s3)
