//! Selects what the lines of a list name: keys in each Unicode form, folders, and the objects with a sum.

use super::contents::Contents;
use super::{Origin, Record, Resolver};
use crate::destruction::findings::check_member;
use crate::side_by_side::side_by_side;
use messages::destruction::DestructionTarget;
use messages::metadata::MetadataError;
use messages::records::ELSEWHERE;
use messages::resolution::{Fate, ListLine, MAX_LINES, NamedBucket, Names, Purpose, ResolvedName};
use messages::takedown::{ListEntry, ListSummary, ListedSum, PAGE_ENTRIES};
use metadata_state::queries::erasure::keys_under;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{LIST, LIST_ENTRIES};
use std::collections::BTreeSet;
use types::folded_name::fold;
use types::spelling::{composed, unicode_forms};
use types::{BucketId, ObjectKey, VersionId};

/// A record that a line names, with the versions that it names.
type Asked = (Origin, Vec<VersionId>);

impl Resolver {
    pub(super) async fn select_lines(
        &mut self,
        mut lines: Vec<ListLine>,
    ) -> Result<(), MetadataError> {
        if let Purpose::Review {
            list: Some(list), ..
        } = self.purpose.clone()
        {
            lines = self.stored_lines(list).await?;
        }
        let (mut keys, mut folders, mut beside) = (Vec::new(), Vec::new(), Vec::new());
        let has_folders = matches!(self.purpose, Purpose::Select { .. });
        for line in lines {
            let number = line.number;
            match self.read_line(line, &mut beside) {
                Ok(Some((it, wanted)))
                    if has_folders && wanted.is_empty() && it.record.key.is_folder() =>
                {
                    folders.push(it);
                }
                Ok(asked) => keys.extend(asked),
                Err(why) => self.refuse(in_line(number, &why)),
            }
        }
        // A line may be there many times.
        let mut seen = BTreeSet::new();
        keys.retain(|(it, wanted)| seen.insert((it.record.clone(), wanted.clone())));
        self.select_keys(&keys).await?;
        self.select_folders(folders).await?;
        self.select_sums().await?;
        self.check_beside(&beside).await
    }

    /// The error is for people.
    fn read_line(
        &mut self,
        mut line: ListLine,
        besides: &mut Vec<Asked>,
    ) -> Result<Option<Asked>, String> {
        let origin = |bucket, key: &ObjectKey, member| Origin {
            record: Record {
                bucket,
                key: key.clone(),
                member,
            },
            line: line.number,
        };
        let mut asked = None;
        match &mut line.names {
            Names::Key {
                bucket,
                key,
                member,
                versions,
            } => {
                let id = self.name_exactly(bucket)?;
                if key.is_folder() && versions.is_empty() && fold(key.as_str()).is_empty() {
                    return Err(
                        "it names the root of the bucket. To destroy all of it, use --bucket"
                            .to_owned(),
                    );
                }
                if let Some(member) = member {
                    check_member(member)?;
                    if key.is_folder() || has_rows(key.as_str()) {
                        return Err("only a tar has members. To erase a row, upload the corrected file, and erase the old one with --erase and --object-version".to_owned());
                    }
                }
                asked = Some((origin(id, key, member.clone()), versions.clone()));
            }
            Names::Sums {
                bucket,
                sums,
                beside,
            } => {
                let bucket = bucket
                    .as_mut()
                    .map(|it| self.name_exactly(it))
                    .transpose()?;
                for sum in sums.iter().cloned() {
                    if !ListedSum::is_sum(&sum) {
                        return Err("it has no SHA-256 or MD5".to_owned());
                    }
                    self.sums
                        .entry(ListedSum { sum, bucket })
                        .or_insert(line.number);
                }
                if let Some((bucket, key)) = beside {
                    match self.name_exactly(bucket) {
                        Ok(id) => besides.push((origin(id, key, None), Vec::new())),
                        Err(_) => *beside = None,
                    }
                }
            }
        }
        if self.buckets.steward.is_some() {
            self.saved.push(line);
        }
        Ok(asked)
    }

    fn name_exactly(&self, bucket: &mut NamedBucket) -> Result<BucketId, String> {
        let id = self.buckets.find(bucket)?;
        *bucket = self.buckets.with_label(id);
        Ok(id)
    }

    async fn select_keys(&mut self, all: &[Asked]) -> Result<(), MetadataError> {
        let mut absent = Vec::new();
        for some in all.chunks(PAGE_ENTRIES) {
            self.check_size()?;
            let found = side_by_side(some, |it| self.in_each_form(it)).await?;
            for ((origin, wanted), forms) in some.iter().zip(found) {
                let mut is_found = false;
                for (form, contents) in &forms {
                    is_found |= self
                        .select(form.clone(), Fate::Listed, contents, wanted)
                        .is_some();
                }
                if is_found {
                    continue;
                }
                if !wanted.is_empty() && !wanted.contains(&ELSEWHERE) {
                    let record = self.target(&origin.record, Vec::new());
                    let why = format!(
                        "{record} has none of the named object versions; `strongroom dataset where` lists its own"
                    );
                    self.refuse(in_line(origin.line, &why));
                }
                absent.push((origin.clone(), forms.iter().any(|it| it.1.is_elsewhere())));
            }
        }
        for (origin, is_elsewhere) in absent {
            self.add_absent(origin, is_elsewhere);
        }
        Ok(())
    }

    async fn in_each_form(
        &self,
        (origin, wanted): &Asked,
    ) -> Result<Vec<(Origin, Contents)>, MetadataError> {
        let mut all = Vec::new();
        for key in forms(&origin.record.key) {
            let contents = self.contents(origin.record.bucket, &key, wanted).await?;
            all.push((origin.with_key(key), contents));
        }
        Ok(all)
    }

    /// The receipt names it too, and other sites are asked for it.
    fn add_absent(&mut self, origin: Origin, is_elsewhere: bool) {
        let Record { bucket, key, .. } = origin.record.clone();
        if self.records.contains_key(&origin.record) {
            return;
        }
        let at = self.add_record(origin, &BTreeSet::from([ELSEWHERE]));

        // A folder without a marker is found if a key in it is.
        let has_keys = |folder: ObjectKey| {
            let first = Record {
                bucket,
                key: folder.clone(),
                member: None,
            };
            let mut later = self
                .records
                .range(first..)
                .map(|it| it.0)
                .filter(|it| it.key != key);
            later.next().is_some_and(|it| {
                it.bucket == bucket && it.key.as_str().starts_with(folder.as_str())
            })
        };
        if key.is_folder() && forms(&key).into_iter().any(has_keys) {
            return;
        }
        let fate = if is_elsewhere {
            Fate::Elsewhere
        } else {
            Fate::NotFound
        };
        self.unfound.push(self.name(fate, at, bucket, &key));
    }

    async fn select_folders(&mut self, mut folders: Vec<Origin>) -> Result<(), MetadataError> {
        // A folder inside another one adds nothing.
        folders.sort_by_cached_key(|it| (it.record.bucket, composed(it.record.key.as_str())));
        folders.dedup_by(|inner, outer| {
            let [inner_key, outer_key] =
                [&inner, &outer].map(|it| composed(it.record.key.as_str()));
            inner.record.bucket == outer.record.bucket && inner_key.starts_with(&outer_key)
        });
        let mut holders = Vec::new();
        for folder in folders {
            let bucket = folder.record.bucket;
            if holders.first() != Some(&bucket) {
                holders = self.with_its_forks(bucket).await?;
            }
            // A key that is deleted here is known only from its copies.
            for &holder in &holders {
                for form in forms(&folder.record.key) {
                    if !self.select_folder(&folder.with_key(form), holder).await? {
                        let why = format!(
                            "with this folder, the list has more than {MAX_LINES} records; split it up, by folders inside it"
                        );
                        self.refuse(in_line(folder.line, &why));
                        return Ok(());
                    }
                }
            }
            // The folder is a record too, with or without a marker. So the receipt and the other sites know of it.
            if !self.records.contains_key(&folder.record) {
                let key = folder.record.key.clone();
                let is_elsewhere = self.contents(bucket, &key, &[]).await?.is_elsewhere();
                self.add_absent(folder, is_elsewhere);
            }
        }
        Ok(())
    }

    /// Selects those keys of the folder that `holder` has too. Returns whether they fit into the list.
    async fn select_folder(
        &mut self,
        folder: &Origin,
        holder: BucketId,
    ) -> Result<bool, MetadataError> {
        let (bucket, mut after) = (folder.record.bucket, None);
        loop {
            self.check_size()?;
            let prefix = folder.record.key.clone();
            let read = move |store: &Store| keys_under(store, holder, &prefix, after);
            let (keys, next) = self.destructions.core.read(read).await?;
            let origins = keys.into_iter().map(|key| folder.with_key(key));
            let origins = Vec::from_iter(
                origins.filter(|it| holder == bucket || !self.records.contains_key(&it.record)),
            );
            let found =
                side_by_side(&origins, |it| self.contents(bucket, &it.record.key, &[])).await?;
            for (origin, contents) in origins.into_iter().zip(found) {
                self.select(origin, Fate::InFolder, &contents, &[]);
            }
            let fits = self.records.len() <= MAX_LINES;
            if next.is_none() || !fits {
                return Ok(fits);
            }
            after = next;
        }
    }

    /// The bucket, and then the known buckets that have copies of its objects.
    async fn with_its_forks(&self, id: BucketId) -> Result<Vec<BucketId>, MetadataError> {
        let name = self.buckets.name(id).clone();
        let whole = DestructionTarget::Bucket { id, name };
        let search = self.destructions.all_copies(&whole).await?;
        let forks = search.found().into_iter().map(|it| it.id);
        let forks = forks.filter(|it| self.buckets.get(*it).is_some());
        Ok([id].into_iter().chain(forks).collect())
    }

    async fn select_sums(&mut self) -> Result<(), MetadataError> {
        if self.sums.is_empty() {
            return Ok(());
        }
        let mut sought = crate::destruction::equals::Sought::within(self.buckets.listable());
        sought.add(Vec::new(), self.sums.keys().cloned());
        let (mut unfound, mut next) = (self.sums.clone(), Some(Default::default()));
        // Whatever has got a sum since the request is not in it.
        let is_review = matches!(self.purpose, Purpose::Review { .. });
        while next.is_some() {
            self.check_size()?;
            let not_checked = &mut self.outcome.not_checked;
            let found = self
                .destructions
                .next_matches(&sought, &mut next, not_checked)
                .await?;
            let contents = side_by_side(&found, |it| self.contents_of(it)).await?;
            for (it, contents) in found.into_iter().zip(contents) {
                let line = it
                    .sums
                    .iter()
                    .map(|sum| self.sums[sum])
                    .min()
                    .unwrap_or_default();
                for sum in &it.sums {
                    unfound.remove(sum);
                }
                let (bucket, key, version) =
                    (it.object.bucket, it.object.key, it.object.head.version);
                let record = Record {
                    bucket,
                    key: key.clone(),
                    member: None,
                };
                if is_review {
                    self.origins.push(Origin { record, line });
                    let name = self.name(Fate::Equal, self.origins.len() - 1, bucket, &key);
                    self.note(version, contents.describe(version, name));
                } else {
                    self.select(Origin { record, line }, Fate::HasSum, &contents, &[version]);
                }
            }
        }

        for (ListedSum { sum, bucket }, line) in unfound {
            self.unfound.push(ResolvedName {
                line,
                bucket: bucket.map(|it| self.buckets.name(it).clone()),
                id: bucket,
                sum: Some(sum),
                ..ResolvedName::new(Fate::NotFound)
            });
        }
        Ok(())
    }

    /// A sum goes before the key that stands beside it. If the key then stays, the line does not do what it seems to.
    async fn check_beside(&mut self, all: &[Asked]) -> Result<(), MetadataError> {
        for some in all.chunks(PAGE_ENTRIES) {
            let found = side_by_side(some, |it| self.in_each_form(it)).await?;
            for (origin, contents) in found.into_iter().flatten() {
                if self.records.contains_key(&origin.record) || contents.stored().next().is_none() {
                    continue;
                }
                let why = format!(
                    "{} is named, but has another or no known sum, so it would stay. List only keys, under the heading `key`, or only sums, under `hash`",
                    self.target(&origin.record, Vec::new())
                );
                self.refuse(in_line(origin.line, &why));
                let Record { bucket, key, .. } = origin.record.clone();
                self.origins.push(origin);
                for version in contents.stored() {
                    let name = self.name(Fate::OtherSum, self.origins.len() - 1, bucket, &key);
                    self.note(version, contents.describe(version, name));
                }
            }
        }
        Ok(())
    }

    /// The list that an operator has sent with a request.
    async fn stored_lines(&self, list: ListSummary) -> Result<Vec<ListLine>, MetadataError> {
        let named = |id| NamedBucket {
            id: Some(id),
            ..self.buckets.with_label(id)
        };
        let mut lines = Vec::new();
        for first in (0..list.entries()).step_by(PAGE_ENTRIES) {
            let list = list.clone();
            let page = self
                .destructions
                .core
                .read(move |store| stored_page(store, &list, first));
            let replaced = "its list is no longer stored, as after another list was sent. The first operator asks again";
            let page = page
                .await?
                .ok_or_else(|| MetadataError::TransferRefused(replaced.to_owned()))?;
            for entry in page {
                let names = match entry {
                    ListEntry::Record(DestructionTarget::Record {
                        bucket,
                        name,
                        key,
                        member,
                        versions,
                    }) => {
                        let bucket = NamedBucket {
                            name,
                            id: Some(bucket),
                            label: None,
                        };
                        Names::Key {
                            bucket,
                            key,
                            member,
                            versions,
                        }
                    }
                    ListEntry::Sum(ListedSum { sum, bucket })
                        if bucket.is_none_or(|it| self.buckets.may_list(it)) =>
                    {
                        Names::Sums {
                            bucket: bucket.map(named),
                            sums: vec![sum],
                            beside: None,
                        }
                    }
                    // The bucket of the sum is deleted.
                    _ => continue,
                };
                lines.push(ListLine { number: 0, names });
            }
        }
        Ok(lines)
    }
}

impl Origin {
    fn with_key(&self, key: ObjectKey) -> Self {
        let record = Record {
            key,
            ..self.record.clone()
        };
        Self {
            record,
            line: self.line,
        }
    }
}

/// `None`: another list is stored, or none.
fn stored_page(
    store: &Store,
    list: &ListSummary,
    first: u32,
) -> Result<Option<Vec<ListEntry>>, StoreError> {
    if LIST.get(store, &())?.is_none_or(|it| it.summary != *list) {
        return Ok(None);
    }
    let places = (first..list.entries()).take(PAGE_ENTRIES);
    places.map(|at| LIST_ENTRIES.get(store, &at)).collect()
}

fn forms(key: &ObjectKey) -> Vec<ObjectKey> {
    let forms = unicode_forms(key.as_str()).into_iter();
    forms.filter_map(|it| it.try_into().ok()).collect()
}

/// By its name, since metadata servers do not read data.
fn has_rows(key: &str) -> bool {
    let key = key.to_lowercase();
    let mut endings = key
        .rsplit('.')
        .skip_while(|it| ["gz", "zst", "bz2", "xz"].contains(it));
    endings
        .next()
        .is_some_and(|it| ["jsonl", "ndjson", "json", "parquet", "csv", "tsv"].contains(&it))
}

fn in_line(number: u32, why: &str) -> String {
    match number {
        0 => why.to_owned(),
        _ => format!("line {number}: {why}"),
    }
}
