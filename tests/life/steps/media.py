"""Transfers on removable media."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from ..findings import Promise
from ..life import Life
from ..model import AUTOMATIC, Bucket, Dataset, Entry, State
from .datasets import versions
from .mirrors import add_version, check_requests, counterpart, introduce, other, receive
from .table import Refused, accepted, each, step


@dataclass
class Medium:
    source: Bucket
    folder: str
    dataset: Dataset
    objects: dict[str, Entry]
    exported: int
    was_tried: bool = False


def exports(life: Life) -> Iterator[tuple[Bucket, int, str]]:
    for bucket, number in versions(life):
        if not bucket.is_mirror:
            yield bucket, number, "whole"
            mirror = counterpart(life, bucket)
            if mirror and number - 1 in bucket.datasets and number - 1 in mirror.datasets:
                yield bucket, number, "difference"


@step("media", 7, exports)
def export(life: Life, bucket: Bucket, number: int, how: str) -> None:
    """Each version has its medium, which is used again if the export is repeated."""
    name, far = f"medium-{bucket.site}-{bucket.name}-{number}", other(bucket.site)
    Path(name).mkdir(exist_ok=True)
    if bucket.level:
        accepted(life.sites[bucket.site].both(f"site approve {far} {bucket.name} v{number}"))
    since = f" --since v{number - 1}" if how == "difference" else ""
    line = f"dataset export {bucket.url} v{number} {name} --to {far}{since} --json"
    folder = f"{name}/{accepted(life.run(bucket, line)).json()['transfer']['id'][:8].upper()}.SRT"
    life.must(bucket.site, life.run(bucket, f"dataset check {folder}"), "checking a new medium")
    medium = Medium(bucket, folder, bucket.datasets[number], bucket.view(number), life.moment)
    if (earlier := life.media.get(name)) and earlier.folder == folder:
        medium = replace(medium, objects=earlier.objects)
    life.media[name] = medium
    bucket.offered.append(State(medium.dataset.moment, medium.objects))


def media(life: Life, were_tried: bool) -> list[str]:
    is_open = len(list(life.working())) == len(life.halls)
    return [name for name, it in life.media.items() if is_open and it.was_tried == were_tried]


@step("media", 6, lambda life: each(media(life, were_tried=False), ("confirmed", "unconfirmed")))
def import_medium(life: Life, folder: str, how: str) -> None:
    """In any order, so also an older version after a newer one."""
    medium = life.media[folder]
    medium.was_tried = True
    source, far = medium.source, other(medium.source.site)
    life.open(far)
    level = (counterpart(life, source) or source).level
    line = f"dataset import {medium.folder} {source.url} --receipt receipt.json --json"
    line += life.sites[far].option("dataset import", "--create")
    answer = life.sites[far].run(line, level=level)
    mirror = receive(life, source, State(medium.dataset.moment, medium.objects), answer)
    number = int(accepted(answer).json()["named"].rsplit("--v")[-1])
    if not mirror or not mirror.is_mirror:
        raise Refused
    if number < AUTOMATIC:
        add_version(life, mirror, number, medium.dataset, medium.objects)
    if source is life.hall(source).buckets.get(source.name):
        check_requests(life, source, mirror, medium.exported)
        if how == "confirmed":
            life.run(source, f"dataset confirm {source.url} receipt.json")
            source.last_confirmed = None


@step("media", 1, lambda life: media(life, were_tried=True))
def import_medium_again(life: Life, folder: str) -> None:
    import_medium(life, folder, "confirmed")


@step("media", 1, lambda life: life.working() if len(list(life.working())) == 2 else ())
def replace_site_key(life: Life, name: str) -> None:
    """Media that were made for the old key no longer open."""
    site = life.sites[name]
    life.must(name, site.run("site new-key"), "`site new-key`")
    introduce(life, name)
    for medium in [key for key, it in life.media.items() if it.source.site != name]:
        old = life.media.pop(medium)
        level = (counterpart(life, old.source) or old.source).level
        line = f"dataset import {old.folder} {old.source.url}"
        if site.run(line + site.option("dataset import", "--create"), level=level).ok:
            life.end(Promise.CLOSED, "old media do not open", f"{medium} is imported", name)
