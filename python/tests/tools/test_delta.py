# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Tables that `deltalake` writes."""

from operator import itemgetter

import deltalake
import pyarrow as pa
import pytest
from row_files import everything, upload

from strongroom import Rows


def test_a_table_is_refused_and_the_list_of_its_files_has_its_rows(store, s3, tmp_path):
    rows = pa.table({"id": range(6), "lang": ["de", "en"] * 3})
    deltalake.write_deltalake(tmp_path, rows, partition_by=["lang"])
    table = deltalake.DeltaTable(tmp_path)
    table.delete("id = 0")
    upload(store, tmp_path, "t/")
    for prefix in "", "t/", "t/lang=de/":
        with pytest.raises(ValueError, match="s3://corpus/t/ is a table of Delta Lake"):
            Rows("corpus", prefix, client=s3)
    keys = ["t" + uri.removeprefix(str(tmp_path)) for uri in table.file_uris()]
    found = everything(Rows("corpus", keys, partitions=True, client=s3))
    wanted = pa.table(table.scan()).to_pylist()
    assert sorted(found, key=itemgetter("id")) == sorted(wanted, key=itemgetter("id"))
