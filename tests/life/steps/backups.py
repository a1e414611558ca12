"""Backups of the metadata, rehearsals and restores."""

import copy
import re
import time
from collections.abc import Hashable, Iterator

from ..findings import Inconclusive, Promise
from ..judge import BucketReader
from ..life import Life
from ..model import Backup, Hall, Holdings, Name
from ..people import DIRECTORY
from ..site import NAMED_KEY, Answer, until
from .access import share
from .directories import check_listing
from .faults import empty
from .mirrors import add_other_site, introduce, other
from .table import Refused, each, step

# Storage servers note a change of access within ten seconds.
NOTED_SECONDS = 11
NEEDS_ATTENTION = 3


def with_folder(life: Life) -> Iterator[str]:
    return (it for it in life.working() if "backups is away" not in life.halls[it].troubles)


def unsaved(life: Life) -> Iterator[str]:
    for name in with_folder(life):
        hall = life.halls[name]
        useful = [it for it in hall.backups.values() if it.state == "restorable"]
        if not useful and any(hall.entries()):
            yield name


def must_back_up(life: Life, name: str, backup: str) -> None:
    """A cluster writes one backup at a time, so this waits for that of the schedule."""
    answers = []

    def has_its_turn() -> bool:
        answers.append(life.sites[name].run(f"metadata backup {backup}"))
        return "another backup is being written: scheduled-" not in answers[-1].text

    until(has_its_turn)
    life.must(name, answers[-1], "a backup")


@step("backups", 5, unsaved)
def back_up(life: Life, name: str) -> None:
    hall, people = life.halls[name], life.halls[name].people
    backup = f"day{len(hall.backups) + 1}"
    must_back_up(life, name, backup)
    holdings = copy.deepcopy(
        Holdings(hall.buckets, hall.destruction, hall.erasures, hall.namings, hall.models)
    )
    is_destroying = hall.destruction and hall.destruction.stage != "waiting"
    state = "unknown" if is_destroying else "restorable"
    hall.backups[backup] = Backup(holdings, state, hall.reclaims, people.rules, people.changes)


@step("undo", 20, lambda life: [it for it in life.working() if life.halls[it].reclaims])
def delay_reclaim(life: Life, name: str) -> None:
    """What is deleted stays on the disks from now on, so that a restore brings it back."""
    answer = life.sites[name].run("settings set reclaim_after_seconds 86400")
    life.must(name, answer, "a longer reclaim delay")
    life.halls[name].reclaims = False


def backups(life: Life) -> Iterator[tuple[str, str]]:
    for name in with_folder(life):
        yield from each([name], life.halls[name].backups)


def recovery_key(life: Life, name: str) -> str:
    return f"--recovery-key {name}/recovery-{life.halls[name].recovery_keys - 1}.key"


def keys_and(life: Life, name: str, backup: str) -> str:
    return f"--backup {name}/backups/{backup} {recovery_key(life, name)}"


def named_objects(answer: Answer) -> set[str]:
    """The objects that a rehearsal or a restore lists as unreadable."""
    return set(re.findall(r"^  (\S+/\S+)$", answer.out, re.MULTILINE))


@step("backups", 1, backups)
def rehearse(life: Life, name: str, backup: str) -> Answer:
    site, state = life.sites[name], life.halls[name].backups[backup].state
    # It stands for the scheduled backup, which lets the newest key open the earlier ones.
    must_back_up(life, name, f"step{life.moment}")
    answer = site.run(f"metadata rehearse {keys_and(life, name, backup)}")
    has_opened = answer.code in (0, NEEDS_ATTENTION)
    if has_opened and state == "void":
        detail = f"{backup} at {name} is from before a destruction"
        life.report(Promise.CLOSED, "new keys open no earlier backup", detail)
    if state == "restorable" and not has_opened:
        life.must(name, answer, "a rehearsal")
    return answer


def is_at_rest(life: Life, name: str) -> bool:
    return not life.halls[name].troubles and len(list(life.working())) == len(life.halls)


def restorable(life: Life) -> Iterator[tuple[str, str]]:
    for name, backup in backups(life):
        hall = life.halls[name]
        if hall.backups[backup].state == "restorable" and is_at_rest(life, name):
            # The model does not follow a drained disk back to the backup.
            # A restore takes long, so it waits until there is something to undo.
            has_changed = hall.writes() != hall.backups[backup].holdings.writes()
            has_changed |= hall.people.changes != hall.backups[backup].directory_changes
            if has_changed and not hall.drained:
                yield name, backup


def must_restore(life: Life, name: str, line: str) -> Answer:
    """A restore needs attention if, and only if, it leaves objects unreadable."""
    answer = life.sites[name].run(line)
    if answer.code != NEEDS_ATTENTION:
        life.must(name, answer, "a restore")
    if answer.ok == bool(re.search("objects (cannot|could NOT) be read", answer.out)):
        life.report(Promise.TRUE, "a restore that loses objects exits with 3", answer.text[-500:])
    return answer


@step("backups", 5, restorable)
def restore(life: Life, name: str, backup: str) -> None:
    """All metadata servers are lost. The backup must read, but for what the dry run lists."""
    site, hall = life.sites[name], life.halls[name]
    life.await_good(name)
    time.sleep(NOTED_SECONDS)
    rehearsed = named_objects(rehearse(life, name, backup))
    servers = [it for it in site.servers if "metadata" in it]
    site.service("kill", *servers)
    for server in servers:
        empty(site.folder / server)
    line = f"deploy restore {name}/cluster.toml {keys_and(life, name, backup)} --minutes 2"
    dry_run = must_restore(life, name, f"{line} --dry-run")
    answer = must_restore(life, name, line)
    lost = named_objects(answer)
    # Storage servers may delete some more until they are restarted.
    if not rehearsed <= named_objects(dry_run) <= lost:
        detail = f"{rehearsed}; {dry_run.out[-300:]} {answer.text[-500:]}"
        life.end(Promise.TRUE, "a restore does what its dry run said", detail, name)
    if lost and not hall.backups[backup].outlasts_shards:
        life.end(Promise.KEPT, "a long reclaim delay keeps what is deleted", str(lost), name)

    saved = copy.deepcopy(hall.backups[backup].holdings)
    deleted = saved.writes() - hall.writes()
    go_back(hall, saved)
    restore_directory(life, name, hall.backups[backup], answer)
    life.must(name, site.add_second_operator(100 + life.moment), "a second operator")
    if lost or "(an unfinished upload)" in answer.out:
        give_up(life, name, lost, deleted)
    listed = life.must(name, site.run("bucket ls --json"), "`bucket ls`").json()
    levels = [row["bucket"] for row in listed]
    for bucket in hall.buckets.values():
        # A label that was changed twice may come back higher. The judge notices a lower one.
        shown = (it["label"]["level"] for it in levels if it["name"] == bucket.name)
        bucket.level = max([bucket.level, *shown])
    check_closed(life, name)
    life.judge()
    reopen(life, name)


def restore_directory(life: Life, name: str, backup: Backup, answer: Answer) -> None:
    """No withdrawn rule comes back, and the restore names the directory that it removes."""
    people = life.halls[name].people
    people.restore(backup.rules)
    people.changes = backup.directory_changes
    if (f"{DIRECTORY} is removed" in answer.out) != (people.rules != backup.rules):
        detail = f"the rules {backup.rules} become {people.rules}: {answer.out[-500:]}"
        life.report(Promise.TRUE, "a restore names the directories that it removes", detail)
    check_listing(life, name)


def give_up(life: Life, name: str, lost: set[str], deleted: set[Hashable]) -> None:
    """Only what was deleted since the backup is lost, and only that is given up."""
    site, hall = life.sites[name], life.halls[name]
    if named_objects(site.run("unreadable ls")) != lost:
        life.report(Promise.TRUE, "a restore lists what cannot be read", str(lost))
    for listed in sorted(lost):
        bucket_name, key = listed.split("/", 1)
        bucket = hall.buckets.get(bucket_name)
        if not bucket or bucket.versioning or bucket.datasets or bucket.offered or bucket.is_mirror:
            raise Inconclusive(f"the model does not know which version of {listed} is lost")
        entry = bucket.names.pop(Name(key), None)
        if not entry or entry.write not in deleted:
            life.end(Promise.KEPT, "a backup loses only what was deleted since", listed, name)
    life.must(name, site.run("unreadable give-up"), "`unreadable give-up`")
    if named_objects(site.run("unreadable ls")) != lost:
        life.report(Promise.KEPT, "one operator gives up nothing", str(lost))
    life.must(name, site.run("unreadable give-up", operator=2), "`unreadable give-up`")
    until(lambda: site.ask("unreadable ls").ok)


def reopen(life: Life, name: str) -> None:
    """What operators do once a restore has turned out well."""
    site = life.sites[name]
    life.must(name, site.run("metadata release"), "`metadata release`")
    life.must(name, site.add_second_operator(200 + life.moment), "a second operator")
    add_other_site(life, name)
    if other(name) in life.halls:
        # The site key is that of the backup.
        introduce(life, name)


def go_back(hall: Hall, saved: Holdings) -> None:
    """Contents are as in the backup. What was closed since stays closed."""
    for bucket in saved.buckets.values():
        latest = hall.all_buckets[bucket.made]
        had = {entry.number for entry in bucket.names.values()}
        bucket.forgotten = {entry.number for entry in latest.names.values()} - had
        bucket.level, bucket.is_shared = max(bucket.level, latest.level), latest.is_shared
        bucket.held |= latest.held & set(bucket.names)
        bucket.retained |= latest.retained & set(bucket.names)
        bucket.approved_at_level, bucket.offered = None, latest.offered
        bucket.last_confirmed, bucket.upload = None, None
        hall.all_buckets[bucket.made] = bucket
    hall.buckets, hall.destruction, hall.erasures = saved.buckets, saved.destruction, saved.erasures
    hall.namings, hall.models = saved.namings, saved.models
    hall.readings.clear()
    hall.folder_copies.clear()
    hall.past.add("restored")
    # What is not in the backup now leaves the disks.
    for backup in hall.backups.values():
        if not backup.holdings.writes() <= saved.writes():
            backup.state = "unknown"


def check_closed(life: Life, name: str) -> None:
    """Nobody has gained access. Then the owners repeat their changes, and release the buckets."""
    hall, site = life.halls[name], life.sites[name]
    for bucket in hall.buckets.values():
        BucketReader(life, bucket).check_access(grants_work=False)
        try:
            share(life, bucket, bucket.is_shared)
        except Refused:
            life.end(Promise.ENDS, "what is allowed works", f"{bucket} takes no policy", name)
    life.must(name, site.run("bucket release --all"), "`bucket release`")
    # The reader's policies are as in the backup, and keys may be disabled for that.
    lines = [
        "user policy set reader no deny.json" if hall.is_denied else "user policy rm reader no"
    ]
    if hall.named_key_works:
        lines.append(f"kms-key enable {NAMED_KEY}")
    if hall.reader_key_works:
        lines.append(f"key enable {site.s3('reader').key_id}")
    for line in lines:
        site.run(line)
    life.settle_access(name, 3)
