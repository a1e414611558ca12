"""The other site: media, replication, promotion and the way back."""

import re
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from .. import contents, ground
from ..findings import Promise
from ..judge import BucketReader
from ..life import Life
from ..model import AUTOMATIC, KEYS, Bucket, Dataset, Entry, Name, State
from ..site import Answer
from .datasets import check_return, differing, listed, versions
from .table import Refused, accepted, each, step


def other(site: str) -> str:
    return "b" if site == "a" else "a"


def counterpart(life: Life, bucket: Bucket) -> Bucket | None:
    hall = life.halls.get(other(bucket.site))
    return hall.buckets.get(bucket.name) if hall else None


def connected(life: Life, buckets: Iterator[Bucket]) -> list[Bucket]:
    return list(buckets) if len(list(life.working())) == len(life.halls) else []


def senders(life: Life) -> list[Bucket]:
    return [it for it in connected(life, life.writable()) if it.names or it.offered]


def far_side(life: Life, bucket: Bucket) -> str:
    site, level = life.sites[other(bucket.site)], (counterpart(life, bucket) or bucket).level
    profile = f"{site.name}-steward{level}"
    return f"--target-endpoint {site.url} --target-profile {profile} --target-ca {site.ca}"


@step("replication", 12, senders)
def replicate(life: Life, bucket: Bucket) -> None:
    answer = life.run(bucket, offer(life, bucket))
    mirror = receive_replication(life, bucket, answer)
    if answer.ok:
        bucket.last_confirmed = bucket.offered[-1]
        check_requests(life, bucket, mirror, life.moment)
    elif has_no_obstacle(life, bucket, mirror):
        past = (entry for entries in bucket.past.values() for entry in entries)
        fact = "; an object had a named or a client's key" * any(entry.key for entry in past)
        life.report(Promise.ENDS, "replication goes on", f"{answer.text[-400:]}{fact}")
    accepted(answer)


@step("replication", 2, senders)
def interrupt_replication(life: Life, bucket: Bucket) -> None:
    line = f"{offer(life, bucket)} --bandwidth 100KiB"
    carrier = life.sites[bucket.site].begin(line, level=bucket.level)
    time.sleep(1)
    carrier.kill()
    life.record(f"{bucket.site}: strongroom {line}; killed after a second")
    answer = Answer(1, *carrier.communicate())
    # The gateway finishes the request that it has.
    time.sleep(2)
    receive_replication(life, bucket, answer)
    bucket.last_confirmed = None


def offer(life: Life, bucket: Bucket) -> str:
    """Has the replication approved, notes what it may send, and returns its command."""
    far = other(bucket.site)
    life.open(far)
    if bucket.approved_at_level != bucket.level:
        approval = life.sites[bucket.site].both(f"site approve {far} {bucket.name} --replicate")
        life.must(bucket.site, approval, "an approval")
        bucket.approved_at_level = bucket.level
    bucket.offered += [State(it.moment, bucket.view(n)) for n, it in bucket.datasets.items()]
    bucket.offered += [State(life.moment, bucket.view())]
    return f"dataset replicate {bucket.url} --to {far} --once {far_side(life, bucket)}"


def has_no_obstacle(life: Life, bucket: Bucket, mirror: Bucket | None) -> bool:
    """None of the reasons for a refusal that the manual gives."""
    if mirror and (not mirror.is_mirror or mirror.level != bucket.level or mirror.held):
        return False
    if any(
        hall.destruction and hall.destruction.stage == "deleting" for hall in life.halls.values()
    ):
        return False
    is_plain = not bucket.held and not any(entry.key for entry in bucket.names.values())
    is_behind = mirror and (mirror.made < bucket.made or "restored" in life.hall(bucket).past)
    return is_plain and not is_behind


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
    reader, before = BucketReader(life, mirror), State(mirror.shows_moment, mirror.view())
    is_older = state.moment < before.moment
    candidates = [state] if answer.ok and not is_older else [before, *source.offered[::-1]]
    shown = {key: reader.get(Name(key)).fields.get("Body") for key in KEYS}
    state = next((it for it in candidates if is_shown(life, it, shown)), candidates[0])
    if state is not before:
        check_direction(life, source, before, state)
        install(life, mirror, 0, state.objects, answer)
        mirror.shows_moment = state.moment
        mirror.offered.append(state)
        mirror.kept |= {(key, entry.number) for key, entry in before.objects.items()}
    return mirror


def receive_replication(life: Life, source: Bucket, answer: Answer) -> Bucket | None:
    mirror = receive(life, source, source.offered[-1], answer)
    arrived = BucketReader(life, mirror).datasets() if mirror and mirror.is_mirror else {}
    for (number, identity), (original, dataset) in each(arrived.items(), source.datasets.items()):
        if dataset.identity == identity and number < AUTOMATIC:
            add_version(life, mirror, number, dataset, source.view(original))
    return mirror


def erased_contents(life: Life) -> set[int]:
    """An erasure at one site leaves both free to have the record or not."""
    halls = life.halls.values()
    erasures = (it for hall in halls for it in (hall.destruction, *hall.erasures) if it)
    begun = (it for it in erasures if it.stage != "waiting" and not it.member)
    return {number for erasure in begun for number in erasure.contents} | life.lost


def is_shown(life: Life, state: State, shown: dict[str, bytes | None]) -> bool:
    def matches(entry: Entry | None, body: bytes | None) -> bool:
        if body is None:
            return not entry or bool(entry.key) or entry.number in erased_contents(life)
        return entry is not None and entry.number == contents.number_in(body)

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
    for key in KEYS:
        name, sent = Name(key, dataset), objects.get(key)
        entry = sent and Entry(sent.number, sent.body, ("received", key, sent.write), key=sent.key)
        previous = mirror.names.get(name)
        if entry and previous and previous.number == entry.number:
            # An object that both sides have need not be sent again.
            entry = replace(entry, key=previous.key)
        elif entry and answer and (key, entry.number) in noted:
            check_return(life, mirror, key, entry, answer)
        mirror.set(name, entry)
        if entry:
            forms = life.rewrites.get(entry.number, ())
            mirror.allow(name, *(replace(entry, body=body) for body in forms))
            mirror.allow(name, *[None] * (entry.number in erased_contents(life)))


def add_version(
    life: Life, mirror: Bucket, number: int, dataset: Dataset, objects: dict[str, Entry]
) -> None:
    if number not in mirror.datasets:
        mirror.datasets[number] = dataset
        install(life, mirror, number, objects, None)


def check_requests(life: Life, source: Bucket, mirror: Bucket, sent: int) -> None:
    """A transfer asks the other site to follow each erasure of a record that it has."""
    for erasure in life.hall(source).erasures:
        is_due = erasure.names(source, Name(erasure.key)) and erasure.ended < sent
        if not is_due or erasure.is_answered or life.hall(mirror).destruction:
            continue
        has_it = any(
            name.key == erasure.key
            and entry.number in erasure.named.values()
            and (not erasure.member or contents.member_mark(entry.number, erasure.member) in body)
            for name, entry in mirror.names.items()
            if (body := BucketReader(life, mirror).get(name).fields.get("Body"))
        )
        if has_it and not any(f"/{erasure.key}" in it for it in requests(life, mirror)):
            erasure.is_answered = True
            facts = "; the sender was a mirror" * ("promoted" in life.hall(source).past)
            facts += "; on a medium that was exported to twice" * any(
                medium.was_repeated for medium in life.media.values()
            )
            same_key = (it for it in life.hall(source).erasures if it.key == erasure.key)
            facts += "; the key was erased twice" * (len(list(same_key)) > 1)
            detail = f"{mirror} has the erased {erasure.key}, and no request{facts}"
            life.report(Promise.TRUE, "the other site is asked to erase", detail)


def requests(life: Life, bucket: Bucket) -> list[str]:
    """The commands that follow the other site's erasures."""
    answer = life.must(bucket.site, life.sites[bucket.site].run("site ls --json"), "`site ls`")
    commands = (it["to_follow"] for it in answer.json()["erasures"])
    return [it for it in commands if f"{bucket.name}#" in it]


def approved(life: Life) -> list[Bucket]:
    return [bucket for bucket in life.buckets() if bucket.approved_at_level is not None]


@step("replication", 2, approved)
def withdraw(life: Life, bucket: Bucket) -> None:
    accepted(life.run(bucket, f"site withdraw {other(bucket.site)} {bucket.name}"))
    bucket.approved_at_level = None
    life.hall(bucket).past.add("an approval was withdrawn")


def lag(life: Life, bucket: Bucket) -> int | None:
    answer = life.run(bucket, f"dataset transfers {bucket.url} --json")
    lags = life.must(bucket.site, answer, "`dataset transfers`").json()["replications"]
    return lags[0]["lag_seconds"] + lags[0]["lag_bytes"] if lags else None


def difference(life: Life, one: Bucket, two: Bucket | None, dataset: int = 0) -> str:
    """How the objects of both sites differ, apart from erased ones. Empty if they do not."""
    erased = erased_contents(life)
    ours, theirs = one.numbers(dataset), two.numbers(dataset) if two else {}
    keys = [key for key in sorted(differing(ours, theirs)) if ours.get(key) not in erased]
    keys = [key for key in keys if theirs.get(key) not in erased]
    if not keys:
        return ""
    role = "missing" if not two else "a mirror" if two.is_mirror else "writable"
    older = "; it shows an older version" * bool(two and two.is_mirror and went_back(life))
    return f"{one} differs in {keys} from the other site's bucket, which is {role}{older}"


def went_back(life: Life) -> bool:
    return any(it.rule == "a mirror never goes back unasked" for it, _ in life.findings)


@step("replication", 3, lambda life: connected(life, iter(approved(life))))
def ask_lag(life: Life, bucket: Bucket) -> None:
    # The lag is in whole seconds, and a deletion has no bytes.
    time.sleep(1.2)
    differs = difference(life, bucket, counterpart(life, bucket))
    if lag(life, bucket) == 0 and differs and not bucket.is_mirror:
        life.report(Promise.TRUE, "no lag means equal", differs)


def comparable(life: Life) -> Iterator[tuple[Bucket, int]]:
    for bucket in senders(life):
        if mirror := counterpart(life, bucket):
            yield from each([bucket], [0, *(it for it in bucket.datasets if it in mirror.datasets)])


@step("transfers", 3, comparable)
def compare(life: Life, bucket: Bucket, number: int) -> None:
    """Without a version, "equal" is about the buckets, unless the sender shows a lag."""
    version = f" v{number}" if number else ""
    accepted(life.run(bucket, f"dataset compare {bucket.url}{version} {far_side(life, bucket)}"))
    time.sleep(1.2)
    if differs := difference(life, bucket, counterpart(life, bucket), number):
        if number:
            life.report(Promise.TRUE, "equal versions are equal", f"v{number} of {differs}")
        elif lag(life, bucket) == 0:
            life.report(Promise.TRUE, "equal buckets are equal", differs)


@step("failover", 3, lambda life: [it for it in life.buckets() if it.is_mirror])
def promote(life: Life, bucket: Bucket) -> None:
    accepted(life.run(bucket, f"dataset promote {bucket.url}"))
    bucket.is_mirror, bucket.has_unknown_versions, bucket.kept = False, True, set()
    life.hall(bucket).past.add("promoted")


@step("failover", 1, lambda life: [()] * len(life.halls))
def wait(life: Life) -> None:
    """The leaders look for work every ten seconds."""
    time.sleep(11)


def demotable(life: Life) -> Iterator[Bucket]:
    return (it for it in life.writable() if (far := counterpart(life, it)) and not far.is_mirror)


@step("failover", 5, demotable)
def demote(life: Life, bucket: Bucket) -> None:
    answer = accepted(life.run(bucket, f"dataset demote {bucket.url}"))
    bucket.is_mirror, bucket.shows_moment, bucket.upload = True, 0, None
    bucket.kept = set(bucket.numbers().items())
    # If the bucket becomes the sender again, the versions that it has now may travel.
    bucket.offered.append(State(life.moment, bucket.view()))
    for key in KEYS:
        # A transfer replaces this version.
        bucket.set(Name(key, version_id="null"), None)
        bucket.history[key] = [it for it in bucket.history.get(key, []) if it != "null"]
    sent, bucket.last_confirmed = bucket.last_confirmed, None
    if sent and (command := re.search(r"strongroom (dataset diff.*)", answer.out)):
        numbers = {key: entry.number for key, entry in sent.objects.items()}
        erased = {key for key, number in numbers.items() if number in erased_contents(life)}
        written = differing(numbers, bucket.numbers()) - erased
        if unlisted := written - listed(life.run(bucket, command[1])):
            fact = "; an approval was withdrawn" * (bucket.approved_at_level is None)
            detail = f"the diff lacks {sorted(unlisted)}{fact}"
            life.report(Promise.TRUE, "demote lists what was not sent", detail)


@dataclass
class Medium:
    source: Bucket
    folder: str
    dataset: Dataset
    objects: dict[str, Entry]
    exported: int
    was_repeated: bool = False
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
    since = f" --since v{number - 1}" * (how == "difference")
    line = f"dataset export {bucket.url} v{number} {name} --to {far}{since} --json"
    folder = f"{name}/{accepted(life.run(bucket, line)).json()['transfer']['id'][:8].upper()}.SRT"
    life.must(bucket.site, life.run(bucket, f"dataset check {folder}"), "checking a new medium")
    medium = Medium(bucket, folder, bucket.datasets[number], bucket.view(number), life.moment)
    if (earlier := life.media.get(name)) and earlier.folder == folder:
        medium = replace(medium, objects=earlier.objects, was_repeated=True)
    life.media[name] = medium
    bucket.offered.append(State(medium.dataset.moment, medium.objects))


def media(life: Life, were_tried: bool) -> list[str]:
    is_open = len(list(life.working())) == len(life.halls)
    return [name for name, it in life.media.items() if is_open and it.was_tried == were_tried]


@step("media", 1, lambda life: media(life, were_tried=True))
def import_medium_again(life: Life, name: str) -> None:
    import_medium(life, name, "confirmed")


@step("media", 6, lambda life: each(media(life, were_tried=False), ("confirmed", "unconfirmed")))
def import_medium(life: Life, name: str, how: str) -> None:
    """In any order, so also an older version after a newer one."""
    medium = life.media[name]
    medium.was_tried = True
    source, far = medium.source, other(medium.source.site)
    life.open(far)
    level = (counterpart(life, source) or source).level
    line = f"dataset import {medium.folder} {source.url} --receipt receipt.json --json"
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


@step("media", 1, lambda life: life.working() if len(list(life.working())) == 2 else ())
def replace_site_key(life: Life, name: str) -> None:
    """Media that were made for the old key no longer open."""
    site = life.sites[name]
    life.must(name, site.run("site new-key"), "`site new-key`")
    introduce(life, name)
    for medium in [key for key, it in life.media.items() if it.source.site != name]:
        old = life.media.pop(medium)
        level = (counterpart(life, old.source) or old.source).level
        if site.run(f"dataset import {old.folder} {old.source.url}", level=level).ok:
            life.end(Promise.CLOSED, "old media do not open", f"{medium} is imported", name)


@step("replication", 1, lambda life: [it for it in senders(life) if counterpart(life, it)])
def remove_site(life: Life, bucket: Bucket) -> None:
    """Nothing leaves for a removed site. Then it is added again, without its approvals."""
    far, line = other(bucket.site), offer(life, bucket)
    life.must(bucket.site, life.run(bucket, f"site rm {far}"), "`site rm`")
    # The judge sees it if anything arrives.
    life.run(bucket, line)
    add_other_site(life, bucket.site)
    for its in life.hall(bucket).buckets.values():
        its.approved_at_level = None


def introduce(life: Life, name: str) -> None:
    """The other site adds this one again, with the key that it has now."""
    shown = life.must(name, life.sites[name].run("site show"), "`site show`")
    Path(f"{name}.json").write_text(shown.out)
    add_other_site(life, other(name))


def add_other_site(life: Life, name: str) -> None:
    life.must(name, life.sites[name].both(ground.introduction(other(name))), "`site add`")


def keeping(life: Life) -> list[Bucket]:
    return [bucket for bucket in life.buckets() if bucket.is_mirror and bucket.kept]


@step("replication", 1, keeping)
def remove_kept_state(life: Life, mirror: Bucket) -> None:
    """A slip, with the key that the carrier has."""
    for number in [it for it in BucketReader(life, mirror).datasets() if it > AUTOMATIC][:1]:
        accepted(life.run(mirror, f"dataset rm {mirror.url} v{number}"))
    check_kept(life, mirror, "; the carrier's key has removed a state")


def check_kept(life: Life, mirror: Bucket, circumstance: str = "") -> None:
    """A mirror keeps what a transfer has replaced."""
    found = {(name.key, entry.number) for name, entry in mirror.names.items()}
    for name, body in BucketReader(life, mirror).automatic_versions():
        found.add((name.key, contents.number_in(body)))
    # A client's key, or a disabled named key, keeps an object from this search.
    unread = {entry.number for past in mirror.past.values() for entry in past if entry.key}
    lost = {it for it in mirror.kept - found if it[1] not in erased_contents(life) | unread}
    if lost:
        mirror.kept -= lost
        detail = f"{mirror} lacks {sorted(lost)}{circumstance}"
        life.report(Promise.KEPT, "a mirror keeps replaced states", detail)
