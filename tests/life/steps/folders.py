"""A takedown list that names a folder. The model's keys have none, so it lies outside the model."""

from pathlib import Path
from typing import Any

from ..findings import Promise
from ..ground import PROBES
from ..life import Life
from ..model import Bucket, Destruction
from ..site import PATIENCE
from . import destruction
from .chains import own_records
from .previews import GOES, RULE
from .table import step


@step("erasure", 2, own_records)
def erase_folder(life: Life, bucket: Bucket, key: str) -> None:
    """The list has a key of the model too. One file of the folder has a copy outside it."""
    name, prefix = bucket.site, f"folder{life.moment}/"

    def request(operation: str, **parameters: Any) -> Any:
        client = life.sites[name].s3("steward0")
        response = client.call(operation, PATIENCE, Bucket=PROBES, **parameters)
        return life.must(name, response, operation).fields

    going = {prefix + it for it in ("author/", "author/a", "author/deep/b")}
    staying = {prefix + it for it in ("author-2/a", "Author/a")}
    for it in sorted(going | staying):
        request("put_object", Key=it, Body=b"" if it.endswith("/") else it.encode())
    going.add(copy := f"{prefix}copy")
    request("copy_object", Key=copy, CopySource=f"{PROBES}/{prefix}author/a")
    Path("order.txt").write_text(f"{bucket.name}/{key}\n{PROBES}/{prefix}author/\n")
    erasure = Destruction("erase", key=key)
    destruction.begin(life, bucket, erasure, "--erase-list order.txt")
    destruction.end_waiting_time(life, name)
    left = {it["Key"] for it in request("list_objects_v2", Prefix=prefix).get("Contents", ())}
    if left != staying:
        life.report(Promise.TRUE, "a list erases exactly its records", f"{sorted(left)} are left")
    shown = {it["key"] for it in erasure.shown if it["bucket"] == PROBES and it["fate"] in GOES}
    if shown != going:
        life.report(Promise.TRUE, RULE, f"{sorted(going)} went, and {sorted(shown)} were shown")
