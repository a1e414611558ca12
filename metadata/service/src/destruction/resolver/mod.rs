//! Resolves a takedown: the object versions that operators approve, and every name that then goes or stays.
//!
//! ```text
//! keys and folders --> sums --> copies --> equal objects and similar keys --> derived versions
//!                                 ^                 |
//!                                 `--- if added ----'
//! ```
//!
//! A steward's preview, a dry run and an approval are this one function. It follows the records of copies that the erasure
//! follows, and its last walk is the one that the receipt repeats. It changes nothing.
//!
//! Invariant: nothing that a steward is told depends on a bucket above the steward's label.

mod buckets;
mod contents;
mod copies;
mod lines;
mod related;
pub(super) mod searches;

use super::Destructions;
use super::equals::Sought;
use buckets::{KnownBuckets, Steward};
use messages::destruction::DestructionTarget;
use messages::metadata::MetadataError;
use messages::resolution::{Fate, ListLine, Purpose, Resolved, ResolvedName, ResolvedOutcome};
use messages::takedown::{ListEntry, ListSummary, ListedSum, MAX_LIST_BYTES};
use metadata_state::queries::erasure::key_timeline::NumberedDatasets;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;
use types::{BucketId, ObjectKey, VersionId};

/// Further object versions are not named. It bounds the leader's memory.
const MAX_NAMES: usize = 500_000;

struct Resolution {
    items: Vec<Resolved>,
    outcome: ResolvedOutcome,
}

struct Resolver {
    destructions: Arc<Destructions>,
    buckets: KnownBuckets,
    /// Of each bucket, as they were before its first key was read.
    datasets: Mutex<BTreeMap<BucketId, Arc<NumberedDatasets>>>,
    purpose: Purpose,
    until: Option<Instant>,
    /// What operators approve.
    records: BTreeMap<Record, BTreeSet<VersionId>>,
    sums: BTreeMap<ListedSum, u32>,
    origins: Vec<Origin>,
    /// By object version and member.
    names: BTreeMap<VersionId, BTreeMap<Option<String>, ResolvedName>>,
    /// The lines that have led to no object version, and derived versions.
    unfound: Vec<ResolvedName>,
    unfollowed: Vec<copies::Unfollowed>,
    /// Object versions whose equals are not sought yet, each with its origin.
    unsought: Vec<(usize, BucketId, ObjectKey, VersionId)>,
    /// The origins with a deleted version. Only its copies tell which bytes it had.
    known_by_copies: BTreeSet<usize>,
    /// The records that the present walk has added.
    just_added: BTreeSet<Record>,
    /// How many object versions are selected, and how many names are noted.
    selected: usize,
    noted: usize,
    classes: related::Classes,
    sought: Sought,
    /// The list that a steward hands on.
    saved: Vec<ListLine>,
    outcome: ResolvedOutcome,
}

/// Sorted as its [`DestructionTarget`] is.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Record {
    bucket: BucketId,
    key: ObjectKey,
    member: Option<String>,
}

/// A record, and the line that has led to it.
#[derive(Clone)]
struct Origin {
    record: Record,
    line: u32,
}

async fn resolve(
    destructions: Arc<Destructions>,
    steward: Option<Steward>,
    purpose: Purpose,
    lines: Vec<ListLine>,
) -> Result<Resolution, MetadataError> {
    let patience_ms = match purpose {
        Purpose::Locate { patience_ms } => patience_ms,
        Purpose::Select { .. } | Purpose::Review { .. } => None,
    };
    let buckets = KnownBuckets::read(&destructions.core, steward).await?;
    let mut resolver = Resolver {
        sought: Sought::within(buckets.listable()),
        destructions,
        buckets,
        datasets: Mutex::default(),
        purpose,
        until: patience_ms.and_then(|it| Instant::now().checked_add(Duration::from_millis(it))),
        records: BTreeMap::new(),
        sums: BTreeMap::new(),
        origins: Vec::new(),
        names: BTreeMap::new(),
        unfound: Vec::new(),
        unfollowed: Vec::new(),
        unsought: Vec::new(),
        known_by_copies: BTreeSet::new(),
        just_added: BTreeSet::new(),
        selected: 0,
        noted: 0,
        classes: related::Classes::default(),
        saved: Vec::new(),
        outcome: ResolvedOutcome::default(),
    };
    let is_from_file = lines.iter().any(|it| it.number > 0);
    resolver.select_lines(lines).await?;
    let mut is_first_round = true;
    loop {
        resolver.follow_copies().await?;
        if !resolver.add_related(is_first_round).await? {
            resolver.name_derived().await?;
            return Ok(resolver.finish(is_from_file));
        }
        is_first_round = false;
    }
}

impl Resolver {
    /// Only the first refusal is told.
    fn refuse(&mut self, why: String) {
        self.outcome.refusal.get_or_insert(why);
    }

    /// Ends the work once no list could hold it.
    fn check_size(&self) -> Result<(), MetadataError> {
        match self.selected > MAX_NAMES {
            true => Err(MetadataError::TransferRefused(format!(
                "the list comes to more than {MAX_NAMES} object versions; split it up"
            ))),
            false => Ok(()),
        }
    }

    fn has_time(&mut self) -> bool {
        let has_time = self.until.is_none_or(|it| Instant::now() < it);
        self.outcome.is_cut_short |= !has_time;
        has_time
    }

    fn after_ms(&self) -> u64 {
        match self.purpose {
            Purpose::Select { after_ms, .. } | Purpose::Review { after_ms, .. } => after_ms,
            Purpose::Locate { .. } => 0,
        }
    }

    fn target(&self, record: &Record, versions: Vec<VersionId>) -> DestructionTarget {
        DestructionTarget::Record {
            bucket: record.bucket,
            name: self.buckets.name(record.bucket).clone(),
            key: record.key.clone(),
            member: record.member.clone(),
            versions,
        }
    }

    /// A name that this origin has led to. Until the end, its `entry` is the origin.
    fn name(&self, fate: Fate, origin: usize, bucket: BucketId, key: &ObjectKey) -> ResolvedName {
        let Origin { record, line } = &self.origins[origin];
        ResolvedName {
            line: *line,
            entry: u32::try_from(origin).ok(),
            bucket: Some(self.buckets.name(bucket).clone()),
            id: Some(bucket),
            key: Some(key.clone()),
            member: record.member.clone(),
            ..ResolvedName::new(fate)
        }
    }

    /// Of several ways to one object version, the one by which it goes counts.
    fn note(&mut self, version: VersionId, mut name: ResolvedName) {
        let members = self.names.get(&version);
        if !members.is_some_and(|it| it.contains_key(&name.member)) {
            if self.noted == MAX_NAMES {
                self.outcome.is_cut_short = true;
                return;
            }
            self.noted += 1;
        }
        if name.id.is_some_and(|it| self.buckets.may_list(it)) {
            name.versions = vec![version];
        }
        let members = self.names.entry(version).or_default();
        if members
            .get(&name.member)
            .is_none_or(|it| name.fate < it.fate)
        {
            members.insert(name.member.clone(), name);
        }
    }

    /// Whether the erasure will try to take this, or all of the object version.
    fn is_taken(&self, version: VersionId, member: Option<&String>) -> bool {
        let members = self.names.get(&version);
        let has = |member| members?.get(&member).filter(|it| it.fate <= Fate::Locked);
        has(None).or_else(|| has(member.cloned())).is_some()
    }

    /// A steward learns only that there is one in a bucket of somebody else.
    async fn name_derived(&mut self) -> Result<(), MetadataError> {
        let mut stored = BTreeSet::new();
        for (record, versions) in &self.records {
            let key = (record.bucket, record.key.clone());
            stored.extend(versions.iter().map(|it| (key.clone(), *it)));
        }
        for (version, members) in &self.names {
            for it in members.values().filter(|it| it.fate <= Fate::Locked) {
                stored.extend(it.id.zip(it.key.clone()).map(|key| (key, *version)));
            }
        }
        let reader = self.buckets.reader.clone();
        for it in self
            .destructions
            .derived(reader, stored, Vec::new())
            .await?
        {
            self.unfound.push(ResolvedName {
                bucket: self.buckets.may_list(it.bucket).then_some(it.name),
                id: Some(it.bucket),
                ..ResolvedName::new(Fate::Derived)
            });
        }
        Ok(())
    }

    fn finish(mut self, is_from_file: bool) -> Resolution {
        let mut names = std::mem::take(&mut self.unfound);
        for (version, members) in &self.names {
            let loses_any = members.values().any(|it| it.fate <= Fate::Locked);
            let is_told = |it: &&ResolvedName| match it.fate {
                Fate::OtherContent | Fate::OtherCopy => !loses_any,
                fate => fate <= Fate::Locked || !self.is_taken(*version, it.member.as_ref()),
            };
            names.extend(members.values().filter(is_told).cloned());
        }
        names.sort_by(|a, b| {
            let order = |it: &ResolvedName| (it.fate, it.line);
            (order(a), &a.bucket, &a.key, &a.member).cmp(&(order(b), &b.bucket, &b.key, &b.member))
        });
        self.check_found(&names, is_from_file);

        let records = self.records.iter();
        let records = records.map(|(it, ids)| self.target(it, Vec::from_iter(ids.iter().copied())));
        let mut entries = Vec::from_iter(records.map(ListEntry::Record));
        entries.extend(self.sums.keys().cloned().map(ListEntry::Sum));
        if ListSummary::default().and(&entries).bytes > MAX_LIST_BYTES {
            self.refuse(format!(
                "its names and versions take more than {} MiB; split the list up",
                MAX_LIST_BYTES >> 20
            ));
        }
        let places = BTreeMap::from_iter(self.records.keys().zip(0..));
        let is_operator = self.buckets.steward.is_none();
        for name in &mut names {
            let origin = name.entry.filter(|_| is_operator);
            name.entry =
                origin.and_then(|at| places.get(&self.origins[at as usize].record).copied());
            name.id = name.id.filter(|_| is_operator);
        }
        let mut items = Vec::from_iter(names.into_iter().map(Resolved::Name));
        match is_operator {
            true => items.extend(entries.into_iter().map(Resolved::Entry)),
            false => items.extend(self.saved.into_iter().map(Resolved::Line)),
        }
        Resolution {
            items,
            outcome: self.outcome,
        }
    }

    /// A list of keys that finds nothing was probably misread, and its receipt would say that the cluster has none of them.
    fn check_found(&mut self, names: &[ResolvedName], is_from_file: bool) {
        let has = |fate| names.iter().any(|it| it.fate == fate);
        if !self.sums.is_empty()
            || has(Fate::Deleted)
            || names.iter().any(|it| it.fate <= Fate::Locked)
        {
            return;
        }
        match (is_from_file, has(Fate::ErasedBefore), has(Fate::Elsewhere)) {
            (true, true, _) | (false, _, true) => {}
            (true, false, _) => self.refuse("no key of the list is found; see how they were read. A key does not begin with the bucket if that is given, and a table needs headings".to_owned()),
            (false, true, false) => self.refuse("it is erased already".to_owned()),
            (false, false, false) => self.refuse("there is no record with this key".to_owned()),
        }
    }
}
