"""Replication, and what its lag and `compare` claim."""

import time
from collections.abc import Iterator

from ..findings import Promise
from ..judge import BucketReader
from ..life import Life
from ..model import AUTOMATIC, Bucket, State
from ..site import Answer
from .datasets import differing
from .mirrors import (
    add_other_site,
    add_version,
    check_kept,
    check_requests,
    counterpart,
    erased_contents,
    other,
    receive,
)
from .table import Refused, accepted, each, step


def connected(life: Life, buckets: Iterator[Bucket]) -> list[Bucket]:
    return list(buckets) if len(list(life.working())) == len(life.halls) else []


def senders(life: Life) -> list[Bucket]:
    return [it for it in connected(life, life.writable()) if it.names or it.offered]


def far_side(life: Life, bucket: Bucket) -> str:
    site, level = life.sites[other(bucket.site)], (counterpart(life, bucket) or bucket).level
    profile = f"{site.name}-steward{level}"
    return f"--target-endpoint {site.url} --target-profile {profile} --target-ca {site.ca}"


@step("replication", 12, senders)
def replicate(life: Life, bucket: Bucket, options: str = "") -> None:
    answer = life.run(bucket, offer(life, bucket) + options)
    mirror = receive_replication(life, bucket, answer)
    has_keys = any(entry.key for entry in bucket.names.values())
    is_partial = has_keys and ("INCOMPLETE" in answer.text or "is not sent" in answer.text)
    if answer.ok:
        bucket.last_confirmed = bucket.offered[-1]
        check_requests(life, bucket, mirror, life.moment)
    elif "site admit" in answer.text:
        if not life.halls[other(bucket.site)].may_refuse_transfers:
            life.report(Promise.ENDS, "replication goes on", answer.text[-400:])
        # Only a destroyed version may have stayed behind.
        bucket.last_confirmed = None
        raise Refused
    elif has_no_obstacle(life, bucket, mirror) and not waits_for_named_key(mirror, answer):
        plain = {key for key, it in bucket.view().items() if not it.key}
        if not is_partial or plain & set(differing_keys(life, bucket, mirror)):
            life.report(Promise.ENDS, "replication goes on", answer.text[-400:])
    if answer.ok or is_partial or "refuses the transfer" in answer.text:
        bucket.last_contact = life.moment
        check_lag(life, bucket)
    if is_partial:
        bucket.last_confirmed = None
    accepted(answer)


@step("replication", 2, lambda life: [it for it in senders(life) if it.forgotten])
def replicate_going_back(life: Life, bucket: Bucket) -> None:
    """The operators give up what only the mirror has."""
    forgotten, bucket.forgotten = bucket.forgotten, set()
    try:
        replicate(life, bucket, " --go-back")
    except Refused:
        bucket.forgotten = forgotten
        raise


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


def misdirected(life: Life) -> Iterator[tuple[Bucket, Bucket]]:
    for bucket, target in each(senders(life), life.buckets()):
        # A key does not see a bucket above its label, and may make another one of that name.
        is_seen = target.level <= bucket.level
        # A demoted bucket waits for a first transfer, which may be that of any bucket.
        is_taken = target.names and not (target.demoted_as and not target.shows_moment)
        if target.site != bucket.site and target.name != bucket.name and is_taken and is_seen:
            yield bucket, target


@step("replication", 1, misdirected)
def replicate_to_wrong_bucket(life: Life, bucket: Bucket, target: Bucket) -> None:
    """A slip. The judge sees it if the other bucket changes."""
    accepted(life.run(bucket, f"{offer(life, bucket)} --target {target.url}"))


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


def receive_replication(life: Life, source: Bucket, answer: Answer) -> Bucket | None:
    mirror = receive(life, source, source.offered[-1], answer)
    arrived = BucketReader(life, mirror).datasets() if mirror and mirror.is_mirror else {}
    for (number, identity), (original, dataset) in each(arrived.items(), source.datasets.items()):
        if dataset.identity == identity and number < AUTOMATIC:
            earlier = mirror.datasets.get(number, dataset).identity
            # A version that the sender has removed stays, and gives up its number.
            if earlier != identity and earlier in arrived.values():
                mirror.remove_dataset(number)
            add_version(life, mirror, number, dataset, source.view(original))
    return mirror


def has_no_obstacle(life: Life, bucket: Bucket, mirror: Bucket | None) -> bool:
    """None of the reasons for a refusal that the manual gives."""
    if mirror and (not mirror.is_mirror or mirror.level != bucket.level or mirror.locked):
        return False
    if any(
        hall.destruction and hall.destruction.stage == "deleting" for hall in life.halls.values()
    ):
        return False
    is_behind = mirror and (mirror.made < bucket.made or "restored" in life.hall(bucket).past)
    return not bucket.locked and not is_behind


def waits_for_named_key(mirror: Bucket | None, answer: Answer) -> bool:
    """The first transfer into a demoted bucket does not leave such objects out."""
    is_demoted = bool(mirror and mirror.demoted_as and not mirror.shows_moment)
    return is_demoted and "give this bucket a default named key" in answer.text


def approved(life: Life) -> list[Bucket]:
    return [bucket for bucket in life.buckets() if bucket.approved_at_level is not None]


@step("replication", 2, approved)
def withdraw(life: Life, bucket: Bucket) -> None:
    accepted(life.run(bucket, f"site withdraw {other(bucket.site)} {bucket.name}"))
    bucket.approved_at_level = None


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


def keeping(life: Life) -> list[Bucket]:
    return [bucket for bucket in life.buckets() if bucket.is_mirror and bucket.kept]


@step("replication", 1, keeping)
def remove_kept_state(life: Life, mirror: Bucket) -> None:
    """A slip, with the key that the carrier has."""
    states = [it for it in BucketReader(life, mirror).datasets() if it != mirror.demoted_as]
    for number in [it for it in states if it > AUTOMATIC][:1]:
        accepted(life.run(mirror, f"dataset rm {mirror.url} v{number}"))
    check_kept(life, mirror, "; the carrier's key has removed a state")


@step("replication", 1, lambda life: [it for it in keeping(life) if not it.has_role_since])
def recall(life: Life, mirror: Bucket) -> None:
    """The state of this moment is the one that the mirror shows."""
    answer = life.run(mirror, f"dataset recall {mirror.url} 0m --json")
    recalled = life.must(mirror.site, answer, "`dataset recall`").json()["name"]
    if not mirror.view().keys() <= BucketReader(life, mirror).keys(int(recalled.rsplit("--v")[-1])):
        life.report(Promise.KEPT, "a recalled state is whole", f"{recalled} lacks objects")


@step("replication", 3, lambda life: connected(life, iter(approved(life))))
def ask_lag(life: Life, bucket: Bucket) -> None:
    """The lag is as of the last contact. `failover-check` asks both sites."""
    mirror = counterpart(life, bucket)
    line = f"dataset failover-check {bucket.url} {far_side(life, bucket)}"
    if life.run(bucket, line).ok and (differs := difference(life, bucket, mirror)):
        life.report(Promise.TRUE, "ready means equal", differs)
    is_known = mirror and max(mirror.made, mirror.has_role_since) <= bucket.last_contact
    if is_known and not any("restored" in hall.past for hall in life.halls.values()):
        check_lag(life, bucket)


def check_lag(life: Life, bucket: Bucket) -> None:
    differs = difference(life, bucket, counterpart(life, bucket))
    if differs and not bucket.is_mirror and lag(life, bucket) == 0:
        life.report(Promise.TRUE, "no lag means equal", differs)


def comparable(life: Life) -> Iterator[tuple[Bucket, int]]:
    for bucket in senders(life):
        if mirror := counterpart(life, bucket):
            yield from each([bucket], [0, *(it for it in bucket.datasets if it in mirror.datasets)])


@step("transfers", 3, comparable)
def compare(life: Life, bucket: Bucket, number: int) -> None:
    version = f" v{number}" if number else ""
    line = f"dataset compare {bucket.url}{version} {far_side(life, bucket)} --json"
    claim = accepted(life.run(bucket, line)).json()
    if differs := difference(life, bucket, counterpart(life, bucket), number):
        if number:
            life.report(Promise.TRUE, "equal versions are equal", f"v{number} of {differs}")
        elif claim["buckets_equal"] or not counterpart(life, bucket).is_mirror:
            life.report(Promise.TRUE, "equal buckets are equal", differs)


def lag(life: Life, bucket: Bucket) -> int | None:
    answer = life.run(bucket, f"dataset transfers {bucket.url} --json")
    lags = life.must(bucket.site, answer, "`dataset transfers`").json()["replications"]
    return lags[0]["lag_seconds"] + lags[0]["lag_bytes"] if lags else None


def differing_keys(life: Life, one: Bucket, two: Bucket | None, dataset: int = 0) -> list[str]:
    """Apart from erased objects."""
    erased = erased_contents(life)
    ours, theirs = one.numbers(dataset), two.numbers(dataset) if two else {}
    keys = sorted(differing(ours, theirs))
    return [key for key in keys if erased.isdisjoint((ours.get(key), theirs.get(key)))]


def difference(life: Life, one: Bucket, two: Bucket | None, dataset: int = 0) -> str:
    """How the objects of both sites differ. Empty if they do not."""
    keys = differing_keys(life, one, two, dataset)
    role = "missing" if not two else "a mirror" if two.is_mirror else "writable"
    return f"{one} differs in {keys} from the other site's bucket, which is {role}" if keys else ""
