"""Checks what removed data set versions and forks leave behind."""

import re
from typing import Any

from ..findings import Promise
from ..judge import BucketReader
from ..life import Life
from ..model import Bucket, Destruction
from ..site import until
from .mirrors import other


def check_nothing_is_kept(life: Life, bucket: Bucket) -> None:
    """Without a data set version, no object is kept for one, whatever the reclaim delay is."""
    if bucket.is_mirror or BucketReader(life, bucket).datasets() != {}:
        return

    def kept() -> list[str]:
        answer = life.sites[bucket.site].ask(f"bucket stat {bucket.name} --json")
        return re.findall(r'"kept_versions": ?([1-9]\d*)', answer.out)

    if not until(lambda: not kept(), 40):
        detail = f"{bucket} has no version, and keeps {kept()} objects for them"
        life.report(Promise.TRUE, "a removed version keeps nothing", detail)


def check_exported_copies(
    life: Life, site: str, destruction: Destruction, finding: Any, receipt: dict[str, Any]
) -> None:
    """The site that has got a copy in a fork is named, and asked if the record is erased."""
    far, hall = other(site), life.halls[site]
    for medium in life.media.values():
        fork = medium.source
        if fork is not hall.buckets.get(fork.name) or fork.made == destruction.made:
            continue
        for key, entry in medium.objects.items():
            is_copy = isinstance(entry.write, int) and entry.originals & destruction.named.keys()
            if not is_copy or medium.exported > destruction.deleted_at or destruction.dataset:
                continue
            is_named = any(it["site"] == far for it in receipt.get("exports", ()))
            is_asked = any(it["site"] == far for it in finding.get("sites", ()))
            # A site is not asked for what it has asked for itself.
            has_asked = far in life.halls and (
                life.halls[far].erasures or life.halls[far].destruction
            )
            if not is_named or (destruction.kind == "erase" and not (is_asked or has_asked)):
                detail = f"{fork}/{key} has left for {far}: {finding}, {receipt.get('exports')}"
                life.report(Promise.TRUE, "a receipt names the site that has a copy", detail)
