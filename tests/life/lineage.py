"""The model's graph of data set versions, and the claims about lineage that are held against it.

Versions that the cluster names by itself are not in the graph.
"""

from collections.abc import Hashable, Iterable
from typing import TYPE_CHECKING, Any

from .findings import Promise
from .judge import BucketReader
from .model import Bucket, Destruction, Hall, Naming, Origin

if TYPE_CHECKING:
    from .life import Life

# The name and the level of each version that a site has, by identity.
Versions = dict[str, dict[str, int]]


def note_copy(life: "Life", source: Bucket, number: int, target: Bucket, has_ended: bool) -> None:
    """A fork or an import of a version. One that has failed may have copied something."""
    identity = source.datasets[number].identity
    if life.keeps_lineage:
        target.perhaps_copied.add(identity)
        if has_ended and source.view(number):
            target.copied.add(identity)


def note_inputs(life: "Life", bucket: Bucket, number: int, declared: set[str]) -> str:
    """Judges the inputs of a new version, and adds it to the graph. Returns its identity."""
    response = BucketReader(life, bucket).call("describe_dataset", Version=number)
    description = life.must(bucket.site, response, "reading a description").fields
    identity, inputs = description["identity"], description.get("inputs") or ()
    shown = {it["identity"] for it in inputs}
    parent = next((it.identity for it in reversed(bucket.datasets.values())), None)
    if bucket.has_role_since:
        # The model does not know in which order a mirror has received its versions.
        parent = (description.get("parent") or {}).get("identity")
    earlier = life.origins.get(parent, Origin())
    expected = declared | bucket.copied | (earlier.copied if declared else earlier.inputs)
    if not expected <= shown <= expected | bucket.perhaps_copied:
        detail = f"v{number} of {bucket} has {sorted(shown)}, and should have {sorted(expected)}"
        life.report(Promise.TRUE, "a version names its inputs", detail)
    copied = {it["identity"] for it in inputs if it["how"] == "copied"}
    life.origins[identity] = Origin(frozenset(shown), frozenset(copied))
    naming = Naming(bucket.level, frozenset(bucket.view().values()))
    life.hall(bucket).namings[bucket.made, identity] = naming
    return identity


def check_relatives(life: "Life", site: str) -> None:
    """Each version shows its ancestors and its descendants, to each label that covers it."""
    versions = existing(life, site)
    for identity, names in versions.items():
        for name, lowest in names.items():
            for level in range(lowest, 2):
                line = f"dataset show s3://{name.replace('--v', ' v')} --json"
                answer = life.must(site, life.sites[site].run(line, level=level), "`dataset show`")
                for direction, expected in (
                    ("ancestors", ancestors(life, versions, identity, level)),
                    ("descendants", descendants(life, site, versions, {identity}, level)),
                ):
                    listed = answer.json()[direction]
                    shown = {(it["name"] or it["identity"], it["distance"]) for it in listed}
                    if shown != set(expected.items()):
                        detail = f"{direction} of {site}/{name} at level {level}: {sorted(shown)}"
                        detail += f", and the model has {expected}"
                        life.report(Promise.TRUE, "lineage is complete, up to a label", detail)


def check_derived(
    life: "Life", bucket: Bucket, key: str, roots: set[str], shown: Iterable[str], level: int = 1
) -> None:
    """All that was made from `roots` is shown, and nothing that has no origin in the record."""
    if not life.keeps_lineage:
        return
    versions, names = existing(life, bucket.site), set(shown)
    least, most = (
        descendants(life, bucket.site, versions, it, level).keys()
        for it in (roots, roots | possible_holders(life.hall(bucket), bucket, key))
    )
    if not least <= names <= most:
        detail = f"{bucket}/{key} at level {level}: {sorted(least - names)} are missing"
        detail += f", and {sorted(names - most)} are too many"
        life.report(Promise.TRUE, "what was made from a record is named", detail)


def derived_in(names: Iterable[dict[str, Any]]) -> list[str]:
    """Of the names of a dry run or a preview."""
    return [it["bucket"] for it in names if it["fate"] == "derived"]


def check_receipt(life: "Life", site: str, erasure: Destruction, receipt: dict[str, Any]) -> None:
    """A bucket that was deleted since has forgotten which versions it had."""
    hall = life.halls[site]
    left = {it.made for it in hall.buckets.values()}
    is_erased = any(it["outcome"] == "erased" for it in receipt["findings"])
    roots = {identity for made, identity in erasure.holders if is_erased and made in left}
    shown = (it["name"] for it in receipt.get("derived", ()))
    check_derived(life, hall.all_buckets[erasure.made], erasure.key, roots, shown)


def holders(hall: Hall, bucket: Bucket, key: str, writes: set[Hashable]) -> set[tuple[int, str]]:
    """The versions that have or had these writes of a key, or a copy that is still stored.

    Each comes with the step that made its bucket.
    """
    found = set()
    for holder, name, entry in hall.entries():
        is_named = holder is bucket and name.key == key and entry.write in writes
        # What a transfer has brought is no recorded copy.
        if is_named or (isinstance(entry.write, int) and not entry.originals.isdisjoint(writes)):
            if name.dataset:
                found.add((holder.made, holder.datasets[name.dataset].identity))
            for at, naming in hall.namings.items():
                had = {it.write for it in naming.entries or () if isinstance(it.write, int)}
                if at[0] == holder.made and entry.write in had:
                    found.add(at)
    return found


def possible_holders(hall: Hall, bucket: Bucket, key: str) -> set[str]:
    """The versions with any content that the key has had. A received one may have anything."""
    numbers = {it.number for it in bucket.past.get(key, ())}
    return {
        identity
        for (_, identity), naming in hall.namings.items()
        if naming.entries is None or any(it.number in numbers for it in naming.entries)
    }


def existing(life: "Life", site: str) -> Versions:
    """A received version may have a number that the cluster has given it."""
    hall, versions = life.halls[site], {}
    for bucket in hall.buckets.values():
        for number, identity in (BucketReader(life, bucket).datasets() or {}).items():
            if identity in life.origins:
                versions.setdefault(identity, {})[bucket.s3_name(number)] = bucket.level
    for name, identity in hall.models.items():
        versions[identity] = {name: hall.namings[0, identity].level}
    return versions


def visible(versions: Versions, identity: str, level: int) -> list[str]:
    return [name for name, its in versions.get(identity, {}).items() if its <= level]


def ancestors(life: "Life", versions: Versions, of: str, level: int) -> dict[str, int]:
    """Names with their distances. The way ends at an unknown version, which has its identity."""
    found, seen, distance, reached = {}, set(), 0, {of}
    while reached:
        reached = {it for child in reached for it in life.origins[child].inputs} - seen
        seen, distance = seen | reached, distance + 1
        for identity in reached:
            found |= dict.fromkeys(visible(versions, identity, level) or [identity], distance)
        reached = {it for it in reached if visible(versions, it, level)}
    return found


def descendants(
    life: "Life", site: str, versions: Versions, roots: set[str], level: int
) -> dict[str, int]:
    """The way passes through removed and raised versions, but through none named above `level`."""
    named = {at[1] for at, it in life.halls[site].namings.items() if it.level <= level}
    found, distance, reached = {}, 0, roots
    while reached:
        reached = {it for it in named if life.origins[it].inputs & reached}
        named, distance = named - reached, distance + 1
        found |= {name: distance for it in reached for name in visible(versions, it, level)}
    return found
