"""What a transfer does to the other site's bucket, whichever carrier brings it."""

from dataclasses import replace
from pathlib import Path

from .. import contents, ground
from ..findings import Promise
from ..judge import MISSING, BucketReader
from ..life import Life
from ..model import KEYS, Bucket, Dataset, Entry, Name, Naming, State
from ..s3 import Response
from ..site import Answer
from .datasets import check_return, differing

STAYS_DESTROYED = "what was destroyed is not received again"


def other(site: str) -> str:
    return "b" if site == "a" else "a"


def counterpart(life: Life, bucket: Bucket) -> Bucket | None:
    hall = life.halls.get(other(bucket.site))
    return hall.buckets.get(bucket.name) if hall else None


def receive(life: Life, source: Bucket, state: State, answer: Answer) -> Bucket | None:
    """Follows a transfer. The mirror shows one whole state: that one, if the command succeeded."""
    far = other(source.site)
    mirror = counterpart(life, source)
    if not mirror:
        if BucketReader(life, Bucket(far, source.name, 0, source.level)).datasets() is None:
            return None
        mirror = life.add_bucket(far, source.name, level=source.level)
    if not mirror.names:
        found = life.sites[far].ask(f"dataset transfers {mirror.url} --json", level=mirror.level)
        mirror.is_mirror = life.must(far, found, "`dataset transfers`").json()["mirror"] is not None
    if not mirror.is_mirror:
        # The judge checks that the bucket is as it was.
        return mirror
    if answer.ok:
        mirror.senders.add(source.made)
    reader, before = BucketReader(life, mirror), State(mirror.shows_moment, mirror.view())
    # A mirror of a bucket with object lock gets versioning.
    mirror.versioning = reader.call("get_bucket_versioning").fields.get("Status", "")
    is_older = state.moment < before.moment
    candidates = [state] if answer.ok and not is_older else [before, *source.offered[::-1]]
    shown = {key: reader.get(Name(key)) for key in KEYS}
    if not answer.ok:
        candidates += [without_left_out(it, candidates, shown) for it in candidates[1:]]
    # A state that lacks an erased record fits better than one that may lack it.
    fitting = (
        it
        for gone in (set(), erased_contents(life))
        for it in candidates
        if is_shown(it, shown, gone)
    )
    state = next(fitting, candidates[0])
    if state is not before:
        if source.made in life.hall(mirror).refused_senders:
            detail = f"{source} has filled {mirror} again, without an admission"
            life.report(Promise.TRUE, STAYS_DESTROYED, detail)
        check_direction(life, source, before, state)
        install(life, mirror, 0, state.objects, answer)
        mirror.forgotten -= {entry.number for entry in state.objects.values()}
        mirror.shows_moment = state.moment
        mirror.offered.append(state)
        mirror.kept |= {(key, entry.number) for key, entry in before.objects.items()}
    return mirror


def without_left_out(state: State, earlier: list[State], shown: dict[str, Response]) -> State:
    """The state, if objects with a further key stay behind. Their keys keep what they had."""
    objects = {}
    for key, entry in state.objects.items():
        number = contents.number_in(shown[key].fields.get("Body", b""))
        had = (it.objects.get(key) for it in earlier)
        kept = next((it for it in had if it and it.number == number and it.key != "client"), None)
        if now := kept if entry.key and (kept or shown[key].status in MISSING) else entry:
            objects[key] = now
    return State(state.moment, objects)


def erased_contents(life: Life) -> set[int]:
    """An erasure at one site leaves both free to have the record or not."""
    halls = life.halls.values()
    erasures = (it for hall in halls for it in (hall.destruction, *hall.erasures) if it)
    begun = (it for it in erasures if it.stage != "waiting" and not it.member)
    return {number for erasure in begun for number in erasure.contents} | life.lost


def is_shown(state: State, shown: dict[str, Response], gone: set[int]) -> bool:
    def matches(entry: Entry | None, response: Response) -> bool:
        if response.status in MISSING:
            return not entry or entry.number in gone
        if not response.ok:
            return bool(entry and entry.key)
        # The same bytes may have arrived earlier, without a client's key.
        if not entry or entry.key == "client":
            return False
        return entry.number == contents.number_in(response.fields["Body"])

    return all(matches(state.objects.get(key), shown[key]) for key in KEYS)


def check_direction(life: Life, source: Bucket, before: State, state: State) -> None:
    numbers = [{key: it.number for key, it in one.objects.items()} for one in (before, state)]
    replaced = {numbers[0][key] for key in differing(*numbers) if key in numbers[0]}
    if replaced & source.forgotten:
        detail = f"the mirror of {source} has dropped what only it had; the sender was restored"
        life.report(Promise.KEPT, "a mirror never goes back unasked", detail)
    elif replaced and state.moment < before.moment:
        detail = f"the mirror of {source} shows an older version than before"
        life.report(Promise.KEPT, "a mirror never goes back unasked", detail)


def install(
    life: Life, mirror: Bucket, dataset: int, objects: dict[str, Entry], answer: Answer | None
) -> None:
    noted = {(name.key, number) for name, number in mirror.notes.items()}
    noted |= {(key, entry.number) for (key, _), entry in mirror.marks.items()}
    for key in KEYS:
        name, sent = Name(key, dataset), objects.get(key)
        entry = sent and Entry(sent.number, sent.body, ("received", key, sent.write), key=sent.key)
        previous = mirror.names.get(name)
        if entry and previous and previous.number == entry.number:
            # An object that both sides have need not be sent again.
            entry = replace(entry, key=previous.key)
        elif entry and answer and (key, entry.number) in noted:
            check_return(life, mirror, key, entry, answer)
        mirror.show(name, entry)
        if entry:
            forms = life.rewrites.get(entry.number, ())
            mirror.allow(name, *(replace(entry, body=body) for body in forms))
            if entry.number in erased_contents(life) or (key, entry.body) in mirror.marks:
                mirror.allow(name, None)


def add_version(
    life: Life, mirror: Bucket, number: int, dataset: Dataset, objects: dict[str, Entry]
) -> None:
    if number not in mirror.datasets:
        if dataset.identity in life.hall(mirror).refused_versions:
            life.report(Promise.TRUE, STAYS_DESTROYED, f"v{number} of {mirror} is back")
        mirror.datasets[number] = dataset
        life.hall(mirror).namings[mirror.made, dataset.identity] = Naming(mirror.level)
        install(life, mirror, number, objects, None)
        # A difference does not carry an erasure, so the mirror may show its own copy of the record.
        source = counterpart(life, mirror)
        for name, erased in source.notes.items() if source else ():
            if source.datasets.get(name.dataset) == dataset:
                own = (it for it in mirror.past.get(name.key, ()) if it.number == erased)
                mirror.allow(Name(name.key, number), *own)


def check_requests(life: Life, source: Bucket, mirror: Bucket, sent: int) -> None:
    """A transfer asks the other site to follow each erasure of a record that it has."""
    for erasure in life.hall(source).erasures:
        is_due = erasure.names(source, Name(erasure.key)) and erasure.ended < sent
        if not is_due or erasure.is_answered or life.hall(mirror).destruction:
            continue
        has_it = any(
            not erasure.member or contents.member_mark(entry.number, erasure.member) in body
            for name, entry in mirror.names.items()
            if name.key == erasure.key
            and entry.number in set(erasure.named.values()) - life.lost
            and (body := BucketReader(life, mirror).get(name).fields.get("Body"))
        )
        if has_it and not any(f"/{erasure.key}" in it for it in requests(life, mirror)):
            detail = f"{mirror} has the erased {erasure.key}, and no request"
            life.report(Promise.TRUE, "the other site is asked to erase", detail)


def requests(life: Life, bucket: Bucket) -> dict[str, int]:
    """The commands that follow the other site's erasures, with the numbers of those."""
    answer = life.must(bucket.site, life.sites[bucket.site].run("site ls --json"), "`site ls`")
    listed = (it for it in answer.json()["erasures"] if f"{bucket.name}#" in it["to_follow"])
    return {it["to_follow"]: int(it["destruction"]) for it in listed}


def check_kept(life: Life, mirror: Bucket, circumstance: str = "") -> None:
    """A mirror keeps what a transfer has replaced."""
    found = {(name.key, entry.number) for name, entry in mirror.names.items()}
    for name, body in BucketReader(life, mirror).other_names():
        found.add((name.key, contents.number_in(body)))
    # A client's key, or a disabled named key, keeps an object from this search.
    unread = {entry.number for past in mirror.past.values() for entry in past if entry.key}
    lost = {it for it in mirror.kept - found if it[1] not in erased_contents(life) | unread}
    if lost:
        mirror.kept -= lost
        detail = f"{mirror} lacks {sorted(lost)}{circumstance}"
        life.report(Promise.KEPT, "a mirror keeps replaced states", detail)


def introduce(life: Life, name: str) -> None:
    """The other site adds this one again, with the key that it has now."""
    shown = life.must(name, life.sites[name].run("site show"), "`site show`")
    Path(f"{name}.json").write_text(shown.out)
    add_other_site(life, other(name))


def add_other_site(life: Life, name: str) -> None:
    life.must(name, life.sites[name].both(ground.introduction(other(name))), "`site add`")
