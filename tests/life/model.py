"""What each name should show, and to whom. It knows the manual, and nothing of the code.

Where the manual allows several outcomes, a step lists them in `Bucket.also`. The judge then reads
which one it is, and from then on only that one is right.
"""

from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from .people import People

# Few names, so that steps collide.
BUCKETS = ("corpus", "team")
KEYS = ("x", "y", "z")
DATASETS = (1, 2, 3)
# Higher numbers of data set versions are given by the cluster.
AUTOMATIC = 4_000_000_000


@dataclass(frozen=True)
class Entry:
    """What one write has stored."""

    number: int
    body: bytes = field(repr=False)
    write: Hashable
    # The writes of which it is a copy that the cluster has made.
    originals: frozenset[Hashable] = frozenset()
    # The further key that reading takes: none (""), "named" or "client".
    key: str = ""
    # An equal object that an import may have left alone instead.
    perhaps: "Entry | None" = field(default=None, repr=False)

    def copy(self, write: Hashable, key: str) -> "Entry":
        return replace(self, write=write, originals=self.originals | {self.write}, key=key)


class Name(NamedTuple):
    """A current object, an object of a data set version, or a version of an object."""

    key: str
    dataset: int = 0
    version_id: str = ""


class Dataset(NamedTuple):
    identity: str
    # The step at which the writer's bucket was in this state.
    moment: int


class Origin(NamedTuple):
    """The identities of the versions that a version was made from. They are equal at all sites."""

    inputs: frozenset[str] = frozenset()
    # Those of them that were forked or imported.
    copied: frozenset[str] = frozenset()


class Naming(NamedTuple):
    """A version's bucket, when the version was named or received."""

    level: int
    # `None`: it was received.
    entries: frozenset[Entry] | None = None


class State(NamedTuple):
    """What a bucket has offered to the other site."""

    moment: int
    objects: dict[str, Entry]


@dataclass(eq=False)
class Bucket:
    site: str
    name: str
    # The step that made it. Its name can be used again.
    made: int
    level: int = 0
    # The last write before two operators lowered its label.
    lowered_at: int = 0
    versioning: str = ""
    has_lock: bool = False
    is_shared: bool = False
    names: dict[Name, Entry] = field(default_factory=dict)
    # What else a name may show when it is read next. `None`: nothing.
    also: dict[Name, set[Entry | None]] = field(default_factory=dict)
    # Ids of each key's versions and delete markers, the newest last.
    history: dict[str, list[str]] = field(default_factory=dict)
    # A transfer or a repeated request may have added versions that `history` lacks.
    has_unknown_versions: bool = False
    # Versions under a legal hold, and those with a retention that outlasts the life.
    held: set[Name] = field(default_factory=set)
    retained: set[Name] = field(default_factory=set)
    datasets: dict[int, Dataset] = field(default_factory=dict)
    # The identities of the versions that were forked or imported into it, and that may have been.
    copied: set[str] = field(default_factory=set)
    perhaps_copied: set[str] = field(default_factory=set)
    past: dict[str, set[Entry]] = field(default_factory=dict)
    etags: dict[tuple[str, str], bytes] = field(default_factory=dict)
    # Erased objects of data set versions, of which a note stays. 0: it has arrived as a note.
    notes: dict[Name, int] = field(default_factory=dict)
    # The keys and bytes that it refuses, since they were erased from it.
    marks: dict[tuple[str, bytes], Entry] = field(default_factory=dict, repr=False)
    upload: tuple[str, str, str, Entry] | None = None

    is_mirror: bool = False
    # The buckets that have sent to it, by the steps that made them.
    senders: set[int] = field(default_factory=set)
    shows_moment: int = 0
    # The steps of its last promotion or demotion, and of its last contact with its mirror.
    has_role_since: int = 0
    # The version that `demote` has made. It is its owner's, who may remove it.
    demoted_as: int = 0
    # What each `demote` has kept, under its names in those versions.
    demoted: dict[Name, Entry] = field(default_factory=dict)
    last_contact: int = 0
    # Keys and contents that a mirror has shown, and must keep.
    kept: set[tuple[str, int]] = field(default_factory=set)
    approved_at_level: int | None = None
    offered: list[State] = field(default_factory=list)
    last_confirmed: State | None = None
    # Contents that were written after the backup from which it was restored, and did not come back.
    forgotten: set[int] = field(default_factory=set)

    def __str__(self) -> str:
        return f"{self.site}/{self.name}"

    @property
    def url(self) -> str:
        return f"s3://{self.name}"

    @property
    def locked(self) -> set[Name]:
        return self.held | self.retained

    def view(self, dataset: int = 0) -> dict[str, Entry]:
        return {
            name.key: entry
            for name, entry in sorted(self.names.items())
            if name.dataset == dataset and not name.version_id
        }

    def numbers(self, dataset: int = 0) -> dict[str, int]:
        return {key: entry.number for key, entry in self.view(dataset).items()}

    def show(self, name: Name, entry: Entry | None) -> None:
        if entry:
            self.names[name] = entry
            self.past.setdefault(name.key, set()).add(entry)
        else:
            self.names.pop(name, None)
            self.held.discard(name)
            self.retained.discard(name)

    def allow(self, name: Name, *outcomes: Entry | None) -> None:
        self.also.setdefault(name, set()).update(outcomes)

    def write(self, key: str, entry: Entry | None, version_id: str | None) -> None:
        """An upload, or with `None` a deletion. Without an id, a new version stays unknown."""
        self.show(Name(key), entry)
        if self.versioning == "Suspended":
            version_id = "null"
        if self.versioning and version_id:
            earlier = [it for it in self.history.get(key, []) if it != version_id]
            self.history[key] = [*earlier, version_id]
            self.show(Name(key, version_id=version_id), entry)
        elif self.versioning:
            self.has_unknown_versions = True

    def remove_dataset(self, number: int) -> None:
        self.kept -= set(self.numbers(number).items())
        del self.datasets[number]
        self.names = {name: it for name, it in self.names.items() if name.dataset != number}
        self.notes = {name: it for name, it in self.notes.items() if name.dataset != number}

    def s3_name(self, dataset: int) -> str:
        return f"{self.name}--v{dataset}" if dataset else self.name

    def describe(self, name: Name) -> str:
        version = f" (version {name.version_id})" if name.version_id else ""
        return f"{self.site}/{self.s3_name(name.dataset)}/{name.key}{version}"


@dataclass
class Destruction:
    """What two operators have approved: `kind` is an option of `destroy begin`, or empty."""

    kind: str
    bucket: str = ""
    made: int = 0
    key: str = ""
    member: str = ""
    dataset: Dataset | None = None
    number: int = 0
    # What was under the name at the approval.
    named: dict[Hashable, int] = field(default_factory=dict)
    # Contents that an erasure may take wherever they are.
    contents: set[int] = field(default_factory=set)
    # If it follows requests of the other site: the contents of the erasures that have asked.
    requested: set[int] | None = None
    # Uploads after this one came after the approval.
    last_write: int = 0
    # "waiting", "deleting", or "deleted" while keys are replaced.
    stage: str = "waiting"
    # The step at which the deletion ended.
    deleted_at: int = 0
    # The writes, and the names outside the model, that were left after the deletion.
    left: set[Hashable] = field(default_factory=set)
    # Of an erasure that is done: when, and whether the other site has decided about it.
    ended: int = 0
    is_answered: bool = False
    # Of an erasure: the names of its dry run, and the write that each name had then, by the step
    # that made its bucket. The same when its waiting time ended, and the keys that it then took.
    shown: list[dict[str, Any]] = field(default_factory=list)
    stored: dict[tuple[int, Name], Hashable] = field(default_factory=dict)
    before: dict[int, dict[Name, Hashable]] = field(default_factory=dict)
    went: set[tuple[str, str]] = field(default_factory=set)
    # Of an erasure: the versions that had its record when its waiting time ended, as in `namings`.
    holders: set[tuple[int, str]] = field(default_factory=set)

    @property
    def is_erasure(self) -> bool:
        return self.kind.startswith("erase")

    def names(self, bucket: Bucket, name: Name) -> bool:
        """Whether the operators have named this."""
        if (bucket.name, bucket.made) != (self.bucket, self.made):
            return False
        if self.kind == "dataset":
            # Its number can be given again.
            return bucket.datasets.get(name.dataset) == self.dataset
        if self.kind == "object":
            return name.key == self.key and not name.dataset
        return self.kind == "bucket" or name.key == self.key

    def may_remove(self, bucket: Bucket, name: Name, entry: Entry) -> bool:
        if self.stage != "deleting" or name in bucket.locked or self.member:
            return False
        return self.takes(entry) if self.is_erasure else self.names(bucket, name)

    def may_rewrite(self, entry: Entry) -> bool:
        return self.stage == "deleting" and bool(self.member) and self.takes(entry)

    def takes(self, entry: Entry) -> bool:
        """What is uploaded in the waiting time stays, even with the same content."""
        if entry.perhaps and self.takes(entry.perhaps):
            return True
        uploads = [it for it in (entry.write, *entry.originals) if isinstance(it, int)]
        is_received = len(uploads) <= len(entry.originals)
        return entry.number in self.contents and (is_received or min(uploads) <= self.last_write)


@dataclass
class Holdings:
    """All of a site that a backup has."""

    buckets: dict[str, Bucket] = field(default_factory=dict)
    destruction: Destruction | None = None
    erasures: list[Destruction] = field(default_factory=list)
    # All versions that the site has had, by the step that made their bucket and their identity.
    namings: dict[tuple[int, str], Naming] = field(default_factory=dict)
    # The identities of versions in buckets outside the model, by name. Their step is 0.
    models: dict[str, str] = field(default_factory=dict)

    def entries(self) -> Iterator[tuple[Bucket, Name, Entry]]:
        for bucket in self.buckets.values():
            yield from ((bucket, name, entry) for name, entry in bucket.names.items())

    def writes(self) -> set[Hashable]:
        return {entry.write for _, _, entry in self.entries()}


@dataclass
class Backup:
    holdings: Holdings
    # "restorable", "doubtful" once a destruction deletes, "void" once that is done.
    # "unknown": the manual promises nothing for it.
    state: str
    # What is deleted after it leaves the disks within seconds.
    outlasts_shards: bool
    # As in `People`.
    rules: tuple[str, ...]
    directory_changes: int


class Trouble(NamedTuple):
    # A site tolerates one trouble of each sort.
    sort: str
    mend: Callable[[], object]
    # "outage": the site need not serve. "full": it need not store.
    effect: str = ""


@dataclass
class Hall(Holdings):
    """The model of one site."""

    # By the step that made them, also those that were deleted since.
    all_buckets: dict[int, Bucket] = field(default_factory=dict)
    # What no transfer brings again: buckets whose mirror was destroyed, and destroyed identities.
    refused_senders: set[int] = field(default_factory=set)
    refused_versions: set[str] = field(default_factory=set)
    # A restore may undo an admission, and the cluster's own versions are destroyed with a bucket.
    may_refuse_transfers: bool = False
    named_key_works: bool = True
    reader_key_works: bool = True
    is_denied: bool = False
    # Until then, a change of access need not have reached the gateway.
    access_settles: float = 0
    people: People = field(default_factory=People)
    # Who has read which key of which bucket.
    readings: set[tuple[str, str, str]] = field(default_factory=set)
    # A folder that goes back in time cuts its server's trail for good.
    has_cut_trail: bool = False
    backups: dict[str, Backup] = field(default_factory=dict)
    recovery_keys: int = 1
    reclaims: bool = True
    # In seconds, while it reclaims.
    reclaim_delay: int = 2
    is_recoding: bool = False
    # When time was last added, until the orphans that it may leave are collected.
    time_added_at: float | None = None
    # The one disk that is drained, or was removed afterwards.
    drained: str = ""
    is_draining: bool = False
    folder_copies: set[str] = field(default_factory=set)
    # What is broken on purpose, such as "node2/storage is down".
    troubles: dict[str, Trouble] = field(default_factory=dict)
    asked_about: set[str] = field(default_factory=set)
    # Since the last repair, `status` has not yet said "good".
    is_recovering: bool = False
    # What has happened here. It explains findings, and decides nothing.
    past: set[str] = field(default_factory=set)

    def may_have_erased(self, number: int) -> bool:
        erasures = (it for it in (self.destruction, *self.erasures) if it)
        return any(it.stage != "waiting" and number in it.contents for it in erasures)

    @property
    def is_serving(self) -> bool:
        return all(trouble.effect != "outage" for trouble in self.troubles.values())

    @property
    def is_working(self) -> bool:
        return not any(trouble.effect for trouble in self.troubles.values())
