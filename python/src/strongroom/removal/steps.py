"""Search, compare, write, name. Whatever can be refused is refused before the first write."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import TypeVar

from strongroom.ahead import in_order
from strongroom.batch import Missing
from strongroom.call import ERASED
from strongroom.index.build import catalog_name, listed
from strongroom.index.kind import SUFFIX, Folder, Kind, Listed, table_name
from strongroom.index.removed import Removed
from strongroom.index.renewal import renew_index
from strongroom.lines import LineKind
from strongroom.reads import Origin, run
from strongroom.removal import files, replacement
from strongroom.removal.report import Outcome, check_listable, some
from strongroom.removal.values import Findings, Values
from strongroom.removal.versions import Version
from strongroom.rows import RowKind
from strongroom.samples import ObjectKind

T = TypeVar("T")

FILES_AT_ONCE = 4
Listing = dict[str, Listed]


def remove_rows(version: Version, values: Values, leave: Sequence[str] = ()) -> Outcome:
    removal = _Removal(version, values, leave)
    if removal.outcome.matching:
        removal.carry_out()
    return removal.outcome


class _Removal:
    def __init__(self, version: Version, values: Values, leave: Sequence[str]) -> None:
        self._version = version
        self._old, self._bucket, self._next = (
            Folder(Origin(name, version.client), "")
            for name in (version.name, version.bucket, version.next_name)
        )
        self._files = self._listing(self._old)
        self.outcome = self._search(values, leave)
        self._matching = self.outcome.matching

    def carry_out(self) -> None:
        version = self._version
        check_listable(self._matching)
        records = self._records()
        target = self._next if version.has_next else self._bucket
        present = self._listing(target)
        pending = [key for key in self._matching if present.get(key) == self._files[key]]
        changed = self._changed(target, present, records)
        if version.has_next and (differing := changed or pending):
            raise ValueError(
                f"{version.next_name} follows {version.name}, and is not that version without "
                f"these rows. Name the newest version. It differs in:{some(differing)}"
            )
        if not version.has_next:
            changed = changed or self._with_other_metadata()
        if changed:
            raise ValueError(
                f"{version.bucket} has changed since {version.name}, so nothing was written. Make "
                f"a version of it with `strongroom dataset tag`, and name that:{some(changed)}"
            )
        self.outcome.contents = version.contents(list(self._matching))
        if not version.has_next:
            self._write(pending, present, records)
            self._name_next(present, pending, records)

    def _search(self, values: Values, leave: Sequence[str]) -> Outcome:
        outcome, faults = Outcome(self._version, values), []
        found = _each(
            lambda key: files.search(self._old, self._files[key], values, leave), self._files
        )
        for key, each in found.items():
            if isinstance(each, files.Unsearched):
                faults.append(f"{key}: {each}")
            elif isinstance(each, files.Left):
                outcome.left.append(f"{key} ({each})")
            elif isinstance(each, Findings):
                outcome.searched.append(key)
                if each.counts:
                    outcome.matching[key] = each
        if faults:
            raise ValueError(
                f"{self._version.name} has files that cannot be searched, so nothing was written. "
                f"If they have none of the rows, name them with --leave PATTERN:{some(faults)}"
            )
        return outcome

    def _records(self) -> dict[str, bytes]:
        """They follow from the old version alone, so a second run writes the same."""
        removed = Removed(self._old.origin, self._matching)
        for key, found in self._matching.items():
            removed.note(key, found.rows, found.matches)
        return {key: removed.encoded(key) for key in removed.records}

    def _changed(self, target: Folder, present: Listing, records: dict[str, bytes]) -> list[str]:
        """The keys that differ from the old version in other ways than by this removal."""

        def is_expected(key: str) -> bool:
            old, now = self._files.get(key), present.get(key)
            if now is None:
                [body] = run(self._old.origin.find([self._old.origin.item(key, (0, 1))]))
                return isinstance(body, Missing) and body.code == ERASED
            if key in records:
                return target.piece(now, 0, len(records[key]) + 1) == records[key]
            if old is None or key not in self._matching:
                return False
            return replacement.is_cleaned(self._old, old, self._matching[key], target, now)

        keys = [key for key in _differing(self._files, present) if not key.endswith(SUFFIX)]
        return [key for key, is_ours in _each(is_expected, keys).items() if not is_ours]

    def _with_other_metadata(self) -> list[str]:
        """Of the searched files only, since it takes four requests for each."""

        def differs(key: str) -> bool:
            old, now = (replacement.metadata_of(it.origin, key) for it in (self._old, self._bucket))
            return old != now

        return [key for key, is_other in _each(differs, self.outcome.searched).items() if is_other]

    def _write(self, pending: list[str], present: Listing, records: dict[str, bytes]) -> None:
        bucket = self._bucket.origin
        settings = _each(partial(replacement.settings_of, bucket), pending)

        def replace(key: str) -> None:
            file, found = self._files[key], self._matching[key]
            replacement.replace(self._old, file, found, bucket, settings[key])

        for key, body in records.items():
            now = present.get(key)
            condition = {"IfMatch": f'"{now.etag}"'} if now else {"IfNoneMatch": "*"}
            bucket.client.call("put_object", Bucket=bucket.bucket, Key=key, Body=body, **condition)
        _each(replace, pending)
        self._renew_indexes()

    def _renew_indexes(self) -> None:
        bucket = self._bucket.origin
        delete = partial(bucket.client.call, "delete_object", Bucket=bucket.bucket)
        # A table has length and CRC of each row, and an empty file gets no new table.
        for table in filter(self._files.__contains__, map(table_name, self._matching)):
            delete(Key=table)
        folders = {
            key[: at + 1]
            for key in self._matching
            for at in range(-1, len(key))
            if at < 0 or key[at] == "/"
        }
        for prefix in sorted(folders):
            objects = ObjectKind(prefix), ObjectKind(prefix, data_only=False)
            kinds: list[Kind] = [LineKind(), RowKind(), *objects]
            for kind in kinds:
                if (catalog := prefix + catalog_name(kind)) not in self._files:
                    continue
                try:
                    renew_index(kind, Folder(bucket, prefix))
                except FileNotFoundError as error:
                    if type(error) is not FileNotFoundError:
                        raise
                    # No row is left.
                    delete(Key=catalog)

    def _name_next(self, present: Listing, pending: list[str], records: dict[str, bytes]) -> None:
        """Others may have written meanwhile, so the new version is compared, too."""
        self._version.name_next()
        named = self._listing(self._next)
        unchanged = [key for key in pending if named.get(key) == present[key]]
        if changed := self._changed(self._next, named, records) or unchanged:
            version = self._version
            raise ValueError(
                f"{version.bucket} has changed during the command, so {version.next_name} has more "
                "changes than the removed rows, and no list was written. Remove that version with "
                f"`strongroom dataset rm`, undo the changes, and run this again:{some(changed)}"
            )

    def _listing(self, folder: Folder) -> Listing:
        found = folder.origin.listing(self._version.prefix)
        return {each.name: each for each in listed(folder, found)}


def _differing(one: Listing, other: Listing) -> list[str]:
    return sorted(key for key in one.keys() | other.keys() if one.get(key) != other.get(key))


def _each(work: Callable[[str], T], keys: Iterable[str]) -> dict[str, T]:
    keys = list(keys)
    files.load_libraries(keys)
    with ThreadPoolExecutor(FILES_AT_ONCE, "strongroom-removal") as threads:
        done = in_order(threads, (partial(work, key) for key in keys), 4 * FILES_AT_ONCE)
        return dict(zip(keys, done, strict=True))
