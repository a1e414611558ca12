//! `strongroom dataset import --carry-over`: what a bucket of another store has beside its current objects.
//!
//! ```text
//! settings.rs   versioning and object lock before the objects, all other settings after them
//! versions.rs   lists the versions of each key, at either store
//! ```
//!
//! Versions have new ids here, so they are known by ETag and date. A key gets its versions in their order, and only those
//! after the last one that it has.

mod settings;
mod versions;

use super::locks;
use super::round::Import;
use super::transfer::{Job, Totals, Transfer};
use crate::findings::Findings;
use crate::source::bucket::SourceBucket;
use crate::workers::run_all;
use anyhow::{Context, Result, ensure};
use cli::client::location::Location;
use cli::client::s3_client::S3Client;
use s3_endpoint::is_addressable;
use settings::Settings;
use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use versions::{Histories, History, ListedVersion};

pub(super) struct CarryOver<'a> {
    import: &'a Import<'a>,
    source: &'a SourceBucket,
    /// `None`: a version that was named before is only compared.
    settings: Option<Settings<'a>>,
    /// Old versions that the bucket lacks, although it has a later one of their key.
    passed_over: AtomicU64,
    /// Old versions that the present pass has sent.
    sent_old: AtomicU64,
}

impl<'a> CarryOver<'a> {
    /// A new bucket would lack the operator's consent.
    pub(super) fn require_bucket(client: &S3Client, location: &Location) -> Result<()> {
        let name = &location.bucket;
        ensure!(
            location.exists(client)?,
            "make the bucket {name} first, or use a key with its label, and have an operator run `strongroom bucket carry-over {name} --for 30d`"
        );
        Ok(())
    }

    pub(super) fn begin(import: &'a Import<'a>, only_compares: bool) -> Result<Self> {
        let source = import
            .source
            .bucket()
            .context("--carry-over is for a bucket; write it as s3://BUCKET")?;
        let target = &import.target;
        ensure!(
            source.location.prefix.is_empty() && target.location.prefix.is_empty(),
            "--carry-over takes a whole bucket into a whole bucket"
        );
        let settings = (!only_compares)
            .then(|| Settings::begin(source, target, import.is_dry))
            .transpose()?;
        Ok(Self {
            import,
            source,
            settings,
            passed_over: AtomicU64::new(0),
            sent_old: AtomicU64::new(0),
        })
    }

    /// Sends the keys that have more than one version, and locks. The round that follows sends the others.
    pub(super) fn copy_history(&self, findings: &Findings) -> Result<Totals> {
        let Some(settings) = self.settings.as_ref().filter(|it| it.has_versions) else {
            return Ok(Totals::default());
        };
        let import = self.import;
        let transfer = Transfer::new(import.source, &import.target, findings, import.is_dry)?;
        self.passed_over.store(0, Relaxed);
        let histories = Histories::of(&self.source.client, &self.source.location.bucket, "");
        run_all(histories, import.jobs, |theirs| {
            let is_plain = !settings.has_locks && theirs.versions.len() == 1;
            if is_plain || !is_addressable(&theirs.key) {
                return Ok(());
            }
            self.copy_versions(&theirs, &transfer)?;
            if settings.has_locks && !import.is_dry {
                let paired = pairs(&theirs, &self.stored(&theirs.key)?);
                for (theirs, ours) in paired.filter_map(|(theirs, ours)| Some((theirs, ours?))) {
                    let versions = Some((&*theirs.version_id, &*ours.version_id));
                    let copied = locks::copy(self.source, &import.target, &theirs.key, versions);
                    findings.catch(&theirs.key, copied)?;
                }
            }
            Ok(())
        })
        .with_context(|| format!("copying the versions of {}", self.source.location))?;
        Ok(Totals {
            old_versions: self.sent_old.swap(0, Relaxed),
            ..transfer.finish()?.0
        })
    }

    /// Copies the remaining settings, and says what was left behind.
    pub(super) fn finish(self) -> Result<Vec<String>> {
        let surplus = self.surplus_versions()?;
        let mut left = self
            .settings
            .map(Settings::finish)
            .transpose()?
            .unwrap_or_default();
        let count = self.passed_over.into_inner();
        if count > 0 {
            left.push(format!(
                "old versions whose key has a later one here already: {count}"
            ));
        }
        if surplus > 0 {
            left.push(format!(
                "deletions of versions; the bucket keeps {surplus} more than the source has"
            ));
        }
        Ok(left)
    }

    /// An import deletes no version for good.
    fn surplus_versions(&self) -> Result<u64> {
        if !self.settings.as_ref().is_some_and(|it| it.has_versions) {
            return Ok(0);
        }
        let count = |client, bucket| -> Result<u64> {
            let of_key = |history: History| {
                history.versions.iter().filter(|it| !it.is_marker()).count() as u64
            };
            Histories::of(client, bucket, "")
                .map(|history| history.map(of_key))
                .sum()
        };
        let (source, target) = (self.source, &self.import.target);
        let ours = count(target.client, &target.location.bucket)? + self.passed_over.load(Relaxed);
        Ok(ours.saturating_sub(count(&source.client, &source.location.bucket)?))
    }

    fn stored(&self, key: &str) -> Result<History> {
        let target = &self.import.target;
        let first = Histories::of(target.client, &target.location.bucket, key)
            .next()
            .transpose()?;
        Ok(first.filter(|it| it.key == key).unwrap_or_default())
    }

    fn copy_versions(&self, theirs: &History, transfer: &Transfer<'_>) -> Result<()> {
        let ours = self.stored(&theirs.key)?;
        let paired: Vec<_> = pairs(theirs, &ours).collect();
        let (done, due) = paired.split_at(
            paired
                .iter()
                .rposition(|(_, ours)| ours.is_some())
                .map_or(0, |at| at + 1),
        );
        let lacking = done
            .iter()
            .filter(|(theirs, ours)| !theirs.is_marker() && ours.is_none());
        self.passed_over.fetch_add(lacking.count() as u64, Relaxed);
        let mut has_object = ours.versions.last().is_some_and(|it| !it.is_marker());
        for (version, _) in due {
            match version.file() {
                // A dry run's round counts the current one.
                Some(_) if self.import.is_dry && version.is_latest => {}
                Some(file) => transfer.take(vec![Job {
                    file,
                    sums: Vec::new(),
                    stored: None,
                }])?,
                None if has_object && !self.import.is_dry => {
                    self.import.target.delete(&theirs.key)?
                }
                None => {}
            }
            if self.source.has_broken_history(&theirs.key) {
                break;
            }
            self.sent_old
                .fetch_add((!version.is_latest && !version.is_marker()).into(), Relaxed);
            has_object = !version.is_marker();
        }
        Ok(())
    }
}

/// Each version at the source, with the object version here that is its copy.
fn pairs<'h>(
    theirs: &'h History,
    ours: &History,
) -> impl Iterator<Item = (&'h ListedVersion, Option<ListedVersion>)> + use<'h> {
    let mut copies: HashMap<_, VecDeque<_>> = HashMap::new();
    for version in ours.versions.iter().filter(|it| !it.is_marker()) {
        copies
            .entry(version.likeness())
            .or_default()
            .push_back(version.clone());
    }
    theirs.versions.iter().map(move |version| {
        (
            version,
            copies
                .get_mut(&version.likeness())
                .and_then(VecDeque::pop_front),
        )
    })
}
