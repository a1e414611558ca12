//! Resolves a takedown list to exact object versions, shows it, and sends it for approval.

use super::list_file::{self, Line, Names};
use super::plans::count_one;
use super::targets::{BucketArg, ObjectArg};
use super::versions::{check_member, chosen, in_place_of_nothing};
use crate::whereabouts::search;
use anyhow::{Context, Result, bail, ensure};
use cli::output::display::table;
use client::RemoteMetadata;
use futures::{StreamExt, TryStreamExt, stream};
use messages::copies::UNKNOWN_COPIES;
use messages::destruction::{DestructionRequest, DestructionTarget};
use messages::metadata::Bucket;
use messages::records::{ELSEWHERE, MAX_RECORD_VERSIONS};
use messages::takedown::{ListEntry, ListSummary, ListedSum, MAX_LIST_BYTES, pages};
use messages::{Destructions, Sites};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use types::{BucketId, ObjectKey, VersionId};

const MAX_FILE_BYTES: u64 = 64 << 20;
const HOW_TO_NAME: &str = "it is read as BUCKET/KEY; plain keys need --in BUCKET, and a table needs headings such as bucket, key, member or sha256";
const CALLS_AT_ONCE: usize = 32;
/// Of each kind. JSON has all.
const MAX_SHOWN: usize = 10;

pub(super) struct ResolvedList {
    entries: Vec<ListEntry>,
    pub(super) summary: ListSummary,
    /// What operators should know before they approve, by kind.
    notes: BTreeMap<Note, BTreeSet<String>>,
    not_checked: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "snake_case")]
enum Note {
    Found,
    Members,
    ErasedBefore,
    NotFound,
    OtherSum,
    Copies,
    Locked,
    Equal,
}

/// What is named. Records may have no versions yet.
#[derive(Default)]
pub(super) struct AskedList {
    pub(super) entries: BTreeSet<ListEntry>,
    /// The keys that stand beside sums.
    expected: Vec<ListEntry>,
}

impl AskedList {
    /// `within` is the bucket of the lines that name none.
    pub(super) fn read(
        &mut self,
        path: &Path,
        within: Option<&BucketArg>,
        buckets: &[Bucket],
    ) -> Result<()> {
        within
            .map(|it| it.id_among(buckets))
            .transpose()
            .context("--in takes a bucket; its data set versions are included")?;
        let text = host::files::read_text_up_to(path, MAX_FILE_BYTES)?;
        for line in
            list_file::parse(&text).with_context(|| format!("reading {}", path.display()))?
        {
            let number = line.number;
            self.add(line, within, buckets)
                .with_context(|| format!("line {number} of {}", path.display()))?;
        }
        Ok(())
    }

    fn add(&mut self, line: Line, within: Option<&BucketArg>, buckets: &[Bucket]) -> Result<()> {
        let bucket = line
            .bucket
            .map(|it| it.parse())
            .transpose()?
            .map(|it: BucketArg| it.told_apart_by(within))
            .or_else(|| within.cloned());
        let record = |key: String, member| match bucket
            .clone()
            .filter(|_| !key.trim_start().starts_with("s3://"))
        {
            Some(bucket) => ObjectArg {
                bucket,
                key: key.try_into()?,
            }
            .record(buckets, member),
            None => key
                .trim_start()
                .parse()
                .and_then(|ObjectArg { bucket, key }| {
                    let bucket = bucket.told_apart_by(within);
                    ObjectArg { bucket, key }.record(buckets, member)
                })
                .context(HOW_TO_NAME),
        };
        match line.names {
            Names::Key(key, member) => self
                .entries
                .extend([ListEntry::Record(record(key, member)?)]),
            Names::Sums(sums, key) => {
                // It may be the name of a file somewhere else.
                self.expected.extend(
                    key.and_then(|key| record(key, None).ok())
                        .map(ListEntry::Record),
                );
                let bucket = bucket.map(|it| it.id_among(buckets)).transpose()?;
                self.entries.extend(
                    sums.into_iter()
                        .map(|sum| ListEntry::Sum(ListedSum { sum, bucket })),
                );
            }
        }
        Ok(())
    }
}

/// All that other sites ask to erase in a bucket.
pub(super) async fn requested(
    servers: &RemoteMetadata,
    bucket: BucketId,
) -> Result<Vec<ListEntry>> {
    let (mut all, mut from) = (Vec::new(), None);
    loop {
        let (page, next) = servers.requested_erasures(bucket, from).await?;
        all.extend(page.into_iter().map(|it| ListEntry::Record(it.target)));
        let Some(next) = next else { break };
        from = Some(next);
    }
    ensure!(
        !all.is_empty(),
        "no request to erase waits for this bucket; see `strongroom site ls`"
    );
    Ok(all)
}

impl ResolvedList {
    pub(super) async fn of(servers: &RemoteMetadata, asked: AskedList) -> Result<Self> {
        let (mut records, sums): (Vec<_>, Vec<_>) = asked
            .entries
            .into_iter()
            .partition(|it| matches!(it, ListEntry::Record(_)));
        let summed = search(servers, &sums, None, |_| true)
            .await
            .context("searching for the sums")?;
        ensure!(
            summed.next.is_none(),
            "too many objects have these sums; split the list up"
        );
        records.extend(summed.objects.into_iter().map(ListEntry::Record));
        let mut list = Self {
            entries: Vec::new(),
            summary: ListSummary::default(),
            notes: BTreeMap::new(),
            not_checked: summed.not_checked,
        };
        let found = BTreeSet::from_iter(summed.sums);
        for entry in &sums {
            if let ListEntry::Sum(it) = entry
                && !found.contains(it)
            {
                list.note(Note::NotFound, &format!("sum {}", it.sum));
            }
        }
        // Several lines may lead to the same record.
        let mut merged = BTreeMap::<_, BTreeSet<_>>::new();
        for (note, record, versions) in each_record(&records, |it| resolve(servers, it)).await? {
            let is_member = note == Note::Found && matches!(record.record(), Some((_, Some(_))));
            list.note(if is_member { Note::Members } else { note }, &record);
            merged.entry(record).or_default().extend(versions);
        }
        for (note, record, _) in each_record(&asked.expected, |it| resolve(servers, it)).await? {
            if note == Note::Found && !merged.contains_key(&record) {
                list.note(Note::OtherSum, &record);
            }
        }
        for (record, versions) in merged {
            ensure!(
                versions.len() <= MAX_RECORD_VERSIONS,
                "{record} has more than {MAX_RECORD_VERSIONS} object versions"
            );
            list.entries.push(ListEntry::Record(changed(
                &record,
                None,
                versions.into_iter().collect(),
            )));
        }
        list.entries.extend(sums);
        list.summary = ListSummary::default().and(&list.entries);
        ensure!(
            list.summary.bytes <= MAX_LIST_BYTES,
            "its names and versions take more than {} MiB; split the list up",
            MAX_LIST_BYTES >> 20
        );
        Ok(list)
    }

    /// A list of keys that finds nothing was probably misread, and its receipt would say that the cluster has none of them.
    pub(super) fn check(&self) -> Result<()> {
        if let Some(first) = self.notes.get(&Note::OtherSum).and_then(BTreeSet::first) {
            bail!(
                "{first} is named, but has another or no known sum, so it would stay. List only keys, under the heading `key`, or only sums, under `hash`"
            );
        }
        let is_misread = self.summary.sums == 0 && self.notes.keys().eq([&Note::NotFound]);
        ensure!(
            !is_misread,
            "no key of the list is found; --dry-run shows how they are read. With --in, keys do not begin with the bucket, and a table needs headings"
        );
        Ok(())
    }

    /// Adds what only a dry run looks for: locks, copies and equal objects.
    pub(super) async fn rehearse(&mut self, servers: &RemoteMetadata, after_ms: u64) -> Result<()> {
        let records = self.entries[..self.summary.records as usize].to_vec();
        let looked = each_record(&records, |record| async move {
            let mut copies = vec![servers.find_copies(record.clone(), None).await?];
            while let Some(next) = copies.last().and_then(|it| it.next.clone()) {
                copies.push(servers.find_copies(record.clone(), Some(next)).await?);
            }
            Ok((
                record,
                count_one(servers, record, after_ms).await?.locked,
                copies,
            ))
        });
        let mut taken = BTreeSet::new();
        for (record, locked, copies) in looked.await? {
            if locked > 0 {
                self.note(Note::Locked, record);
            }
            taken.extend(record.versions().iter().copied());
            for page in copies {
                taken.extend(page.versions.iter().map(|it| it.1));
                page.buckets
                    .iter()
                    .for_each(|it| self.note(Note::Copies, it));
            }
        }
        let equal = search(servers, &records, None, |it| {
            !it.versions().iter().all(|id| taken.contains(id))
        })
        .await;
        let equal = equal.context("searching for equal objects")?;
        if equal.next.is_some() {
            eprintln!("strongroom: the list of equal objects is not complete");
        }
        equal
            .objects
            .iter()
            .for_each(|it| self.note(Note::Equal, it));
        Ok(())
    }

    pub(super) async fn ask(
        &self,
        servers: &RemoteMetadata,
        reason: &str,
        after_ms: u64,
    ) -> Result<DestructionRequest> {
        let mut sent = ListSummary::default();
        for page in pages(&self.entries) {
            servers
                .add_to_list(sent.clone(), page.to_vec())
                .await
                .context("sending the list")?;
            sent = sent.and(page);
        }
        servers
            .destroy_list(reason.to_owned(), after_ms, sent)
            .await
            .context("asking for a destruction")
    }

    pub(super) fn to_json(&self) -> Value {
        json!({ "list": self.summary, "entries": self.entries, "notes": self.notes, "not_checked": self.not_checked, "unknown_copies": UNKNOWN_COPIES })
    }

    pub(super) fn to_text(&self) -> String {
        let mut rows = Vec::new();
        for (note, all) in &self.notes {
            let heading = match note {
                Note::Found => "to be erased",
                Note::Members => "to be erased if the shard has them",
                Note::ErasedBefore => "erased before",
                Note::NotFound => "NOT FOUND here",
                Note::OtherSum => "with another or no known sum",
                Note::Copies => "buckets whose copies are erased, too",
                Note::Locked => "locked; they STAY",
                Note::Equal => "equal, and not listed; they STAY",
            };
            let more = (all.len() > MAX_SHOWN).then(|| "… --dry-run --json lists all".to_owned());
            let mut first = format!("{heading}: {}", all.len());
            rows.extend(
                all.iter()
                    .take(MAX_SHOWN)
                    .cloned()
                    .chain(more)
                    .map(|it| vec![std::mem::take(&mut first), it]),
            );
        }
        if self.not_checked > 0 {
            rows.push(vec![
                format!("NOT CHECKED: {}", self.not_checked),
                "object versions whose sums are not known".to_owned(),
            ]);
        }
        format!("{}\n\n{}", table(&rows), self.summary)
    }

    fn note(&mut self, note: Note, about: &impl ToString) {
        self.notes
            .entry(note)
            .or_default()
            .insert(about.to_string());
    }
}

async fn each_record<'e, T, F: Future<Output = Result<T>>>(
    entries: &'e [ListEntry],
    ask: impl Fn(&'e DestructionTarget) -> F,
) -> Result<Vec<T>> {
    let calls = entries.iter().filter_map(|entry| match entry {
        ListEntry::Record(record) => {
            let answer = ask(record);
            Some(async move { answer.await.with_context(|| record.to_string()) })
        }
        ListEntry::Sum(_) => None,
    });
    stream::iter(calls)
        .buffered(CALLS_AT_ONCE)
        .try_collect()
        .await
}

/// The record under the first form of its key that exists, and its versions.
async fn resolve(
    servers: &RemoteMetadata,
    asked: &DestructionTarget,
) -> Result<(Note, DestructionTarget, Vec<VersionId>)> {
    let ((key, _), wanted) = (asked.record().context("it is no record")?, asked.versions());
    let known =
        |key: &ObjectKey| servers.record_versions(asked.bucket(), key.clone(), wanted.to_vec());
    if !wanted.is_empty() {
        return Ok((
            Note::Found,
            changed(asked, None, Vec::new()),
            chosen(&known(key).await?, wanted)?,
        ));
    }
    check_member(asked)?;
    let trimmed = key.as_str().trim();
    for key in list_file::forms(key.as_str())
        .into_iter()
        .filter_map(|it| ObjectKey::try_from(it).ok())
    {
        let (known, record) = (known(&key).await?, changed(asked, Some(key), Vec::new()));
        match in_place_of_nothing(&known) {
            Some(nothing) if nothing == [ELSEWHERE] => {}
            Some(notes) => return Ok((Note::ErasedBefore, record, notes)),
            None => return Ok((Note::Found, record, chosen(&known, &[])?)),
        }
    }
    Ok((
        Note::NotFound,
        changed(asked, trimmed.to_owned().try_into().ok(), Vec::new()),
        vec![ELSEWHERE],
    ))
}

fn changed(
    record: &DestructionTarget,
    other_key: Option<ObjectKey>,
    exact: Vec<VersionId>,
) -> DestructionTarget {
    let mut record = record.clone();
    if let DestructionTarget::Record { key, versions, .. } = &mut record {
        (*key, *versions) = (other_key.unwrap_or_else(|| key.clone()), exact);
    }
    record
}
