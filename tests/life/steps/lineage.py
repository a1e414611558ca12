"""Versions that are made from others, and the questions about them."""

import json
from collections.abc import Iterator

from .. import lineage
from ..life import Life
from ..model import Bucket, Naming, Origin
from ..site import PATIENCE
from . import datasets
from .access import relabel
from .table import accepted, each, step

# More would only make each look at the graph slower.
MOST_MODELS = 4


def derivations(life: Life) -> Iterator[tuple[Bucket, int, Bucket]]:
    return (it for it in datasets.forks(life) if it[2].view() and datasets.next_number(it[2]))


@step("lineage", 10, derivations)
def tag_from(life: Life, source: Bucket, number: int, target: Bucket) -> None:
    """Names the next version of the target."""
    (new,) = datasets.next_number(target)
    accepted(life.run(target, f"dataset tag {target.url} v{new} --from {source.s3_name(number)}"))
    datasets.note_version(life, target, new, source.datasets[number].identity)


@step("lineage", 3, lambda life: [it for it in datasets.forks(life) if it[0] is not it[2]])
def import_version(life: Life, source: Bucket, number: int, target: Bucket) -> None:
    # The model would not know the ids of the locked copies.
    line = f"dataset import s3://{source.s3_name(number)} {target.url} --leave-behind locks"
    answer = life.run(target, line)
    lineage.note_copy(life, source, number, target, answer.ok)
    datasets.upload(life, target, source.view(number), answer)


def trainings(life: Life) -> Iterator[tuple[Bucket, int, str, int]]:
    """A run may note any version, also one above its label."""
    for bucket, number in datasets.versions(life):
        if len(models := life.hall(bucket).models) < MOST_MODELS:
            yield from each([bucket], [number], ("new", *models), (0, 1))


@step("lineage", 6, trainings)
def train(life: Life, bucket: Bucket, number: int, base: str, level: int) -> None:
    """Two checkpoints have a record each. Their folder is in a bucket outside the model."""
    site, hall = life.sites[bucket.site], life.hall(bucket)
    client, models, run = site.s3(f"steward{level}"), f"models{level}", len(hall.models) + 1
    records = [[bucket.datasets[number].identity], [hall.models[base]] if base != "new" else []]
    # An earlier run may have made it.
    client.call("create_bucket", PATIENCE, Bucket=models)
    for at, inputs in enumerate(records):
        record = {"Key": f"run{run}/step{at}/.srinputs", "Body": json.dumps({"inputs": inputs})}
        written = client.call("put_object", PATIENCE, Bucket=models, **record)
        life.must(bucket.site, written, "writing the record of a run")
    tagged = site.run(f"dataset tag s3://{models}/run{run}/ v{run}", level=level)
    life.must(bucket.site, tagged, "naming a model")
    described = client.call("describe_dataset", PATIENCE, Bucket=models, Version=run)
    identity = life.must(bucket.site, described, "reading a description").fields["identity"]
    life.origins[identity] = Origin(frozenset(it for inputs in records for it in inputs))
    hall.models[f"{models}--v{run}"] = identity
    hall.namings[0, identity] = Naming(level, frozenset())


def intermediates(life: Life) -> Iterator[tuple[Bucket, int, str]]:
    inputs = {identity for it in life.origins.values() for identity in it.inputs}
    for bucket, number in datasets.versions(life):
        identity = bucket.datasets[number].identity
        if identity in inputs and life.origins[identity].inputs:
            yield from each([bucket], [number], ("removed", "raised")[: 2 - bucket.level])


@step("lineage", 4, intermediates)
def hide_intermediate(life: Life, bucket: Bucket, number: int, how: str) -> None:
    if how == "removed":
        datasets.remove_version(life, bucket, number)
    else:
        relabel(life, bucket, "owner")
    life.judge()
    show_lineage(life, bucket.site)


@step("lineage", 5, lambda life: [it for it in life.working() if life.halls[it].namings])
def show_lineage(life: Life, name: str) -> None:
    lineage.check_relatives(life, name)


def records(life: Life) -> Iterator[tuple[Bucket, str]]:
    for bucket in life.buckets():
        if life.hall(bucket).namings:
            yield from each([bucket], sorted({name.key for name in bucket.names}))


@step("lineage", 6, records)
def where(life: Life, bucket: Bucket, key: str) -> None:
    answer = life.run(bucket, f"dataset where {bucket.name}/{key} --json")
    places = life.must(bucket.site, answer, "`dataset where`").json()["places"]
    writes = {entry.write for name, entry in bucket.names.items() if name.key == key}
    roots = {identity for _, identity in lineage.holders(life.hall(bucket), bucket, key, writes)}
    shown = (it["place"] for it in places if it["kind"] == "derived")
    lineage.check_derived(life, bucket, key, roots, shown)
