//! Archives the audit records of a metadata server as Parquet files in a locked bucket of its own cluster.
//!
//! ```text
//! records wait --an hour old, or many--> BUCKET/day=2026-12-24/server-1-000000048211.parquet --> the count is saved
//! ```
//!
//! What always holds:
//!
//! - Every record is in exactly one current file. A file is named after its first record, so one that is written again
//!   after a failure replaces the earlier one.
//! - A file names nothing that the archive's label does not cover.
//!
//! The server writes through a gateway, with the access key of a user, which it finds in its own rows.

use super::ArrivedCount;
use super::parquet_file::{self, ArchivedRecord};
use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::accounts::{AccessKeyState, Credential};
use messages::metadata::WallTime;
use messages::trail::{AuditKind, AuditRecord, AuditRow, shown_time};
use messages::{AccountService, MetadataService};
use metadata::raft::time::wall_now;
use metadata::{AuditSink, MetadataServer};
use reqwest::{Method, StatusCode, Url};
use s3_endpoint::{S3Endpoint, S3Refusal};
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use types::cluster_settings::Setting;
use types::lifecycle::DAY_MS;
use types::{BucketName, Label, LabelCatalogue, NodeId};

/// A file has at most so many records.
const FILE_RECORDS: usize = 100_000;
/// A command without an outcome waits so long for the next file, since its outcome may still come.
const OUTCOME_WAIT_MS: u64 = 60_000;
/// For how many days files are locked if records are kept for ever.
const DEFAULT_LOCK_DAYS: u64 = 365;
/// No lock lasts longer than a hundred years.
const MAX_LOCK_DAYS: u64 = 36_500;
/// Stands for what the archive's label does not cover.
const WITHHELD: &str = "(withheld)";

/// The keys `audit_archive` and `audit_archive_user` of a metadata server.
pub(crate) struct ArchiveConfig {
    gateway: Url,
    bucket: BucketName,
    user: String,
}

impl ArchiveConfig {
    /// `url` names a gateway and a bucket.
    pub(crate) fn new(url: &str, user: String) -> Result<Self> {
        let wrong =
            || format!("audit_archive is {url}; it must be like https://GATEWAY:9443/BUCKET");
        let gateway = Url::parse(url).with_context(wrong)?;
        let is_local = ["127.0.0.1", "[::1]"].contains(&gateway.host_str().unwrap_or_default());
        let is_private = gateway.scheme() == "https" || (gateway.scheme() == "http" && is_local);
        ensure!(is_private, wrong());
        let bucket = gateway.path().trim_matches('/').to_owned();
        Ok(Self {
            bucket: bucket.try_into().with_context(wrong)?,
            gateway,
            user,
        })
    }
}

/// The records that are not archived yet, and where they go.
pub(crate) struct ArchiveSink {
    config: ArchiveConfig,
    /// The cluster's authority, in PEM.
    ca: PathBuf,
    server: Arc<MetadataServer>,
    node: NodeId,
    arrived: ArrivedCount,
    /// With their numbers.
    waiting: Vec<(u64, AuditRecord)>,
    /// Whether the last of them are the newest of the trail. Until then they wait for more, however old they are.
    is_caught_up: bool,
}

impl ArchiveSink {
    /// The sink of one server, which remembers its state in `file`.
    pub(crate) fn new(
        config: ArchiveConfig,
        ca: PathBuf,
        server: Arc<MetadataServer>,
        node: NodeId,
        file: PathBuf,
    ) -> Result<Self> {
        Ok(Self {
            config,
            ca,
            server,
            node,
            arrived: ArrivedCount::read(file)?,
            waiting: Vec::new(),
            is_caught_up: false,
        })
    }

    /// Takes the next records. While a file cannot be written, it takes none.
    async fn add(&mut self, before: u64, records: &[AuditRecord]) -> Result<()> {
        let wait_ms = match self.is_caught_up {
            true => longest_wait_ms(),
            false => u64::MAX,
        };
        self.write_due(wall_now(), wait_ms).await?;
        self.waiting
            .extend((before + 1..).zip(records.iter().cloned()));
        let is_new = |record: &AuditRecord| wall_now().0.abs_diff(record.time.0) < OUTCOME_WAIT_MS;
        self.is_caught_up = records.last().is_none_or(is_new);
        Ok(())
    }

    /// Writes the files that are due, if records wait so long for others.
    async fn write_due(&mut self, now: WallTime, wait_ms: u64) -> Result<()> {
        while let count @ 1.. = due(&self.waiting, now, wait_ms) {
            self.write(count).await?;
            self.arrived.save(self.waiting[count - 1].0)?;
            self.waiting.drain(..count);
        }
        Ok(())
    }

    /// Writes the first records into a file.
    async fn write(&self, count: usize) -> Result<()> {
        let key = self.access_key().await?;
        let names = LabelCatalogue::of_checked(self.server.label_names().await?);
        let cover = self.cover(key.key.label.clone()).await?;
        let server = self.node.get();
        let rows = rows(server, &self.waiting, count, &cover, &names);
        if rows.is_empty() {
            return Ok(());
        }
        let file = tokio::task::spawn_blocking(|| parquet_file::encode(rows)).await??;
        let (number, first) = &self.waiting[0];
        let day: String = shown_time(first.time).chars().take(10).collect();
        let name = format!("day={day}/server-{server}-{number:012}.parquet");
        let gateway = S3Endpoint::of_cluster(self.config.gateway.clone(), &self.ca, &key)?;
        let stored = async {
            self.create_bucket(&gateway, &key.key.label).await?;
            self.store(&gateway, &name, file.into()).await
        };
        stored
            .await
            .with_context(|| format!("writing {name} as the user {}", self.config.user))
    }

    /// Creates the bucket, unless there is one at the archive's label. A gateway cannot tell: it would answer for a lower
    /// bucket with that name, which anybody can create.
    async fn create_bucket(&self, gateway: &S3Endpoint, label: &Label) -> Result<()> {
        let named = self
            .server
            .buckets_named(self.config.bucket.clone())
            .await?;
        if named.iter().all(|bucket| bucket.label != *label) {
            let bucket = self.config.bucket.as_str();
            let locked = [("x-amz-bucket-object-lock-enabled", "true")];
            let created = gateway.send_with(&Method::PUT, bucket, &[], &locked, Bytes::new());
            if let Err(error) = created.await {
                // Another metadata server may have been faster.
                let status = error.downcast_ref::<S3Refusal>().map(|it| it.status);
                ensure!(
                    status == Some(StatusCode::CONFLICT),
                    error.context("creating the bucket")
                );
            }
        }
        Ok(())
    }

    /// Stores a file, locked for as long as records are kept.
    async fn store(&self, gateway: &S3Endpoint, name: &str, file: Bytes) -> Result<()> {
        let bucket = self.config.bucket.as_str();
        let path = format!("{bucket}/{name}");
        let settings = self.server.core.current_settings().await?;
        let days = settings
            .number(Setting::AUDIT_DAYS)
            .unwrap_or(DEFAULT_LOCK_DAYS);
        let until = shown_time(WallTime(wall_now().0 + days.min(MAX_LOCK_DAYS) * DAY_MS));
        let checksum = STANDARD.encode(Sha256::digest(&file));
        let headers = [
            ("x-amz-checksum-sha256", checksum.as_str()),
            ("x-amz-object-lock-mode", "COMPLIANCE"),
            ("x-amz-object-lock-retain-until-date", &until),
        ];
        let put = gateway.send_with(&Method::PUT, &path, &[], &headers, file);
        put.await.map(drop)
    }

    /// An active access key of the user. It is looked up for each file, so it can be replaced at any time.
    async fn access_key(&self) -> Result<Credential> {
        let user = &self.config.user;
        let keys = self.server.keys(Some(user.clone()), None).await;
        let mut keys = keys.with_context(|| format!("looking for the user {user}"))?;
        keys.retain(|key| key.state == AccessKeyState::Active);
        let Some(key) = keys.pop() else {
            bail!("the user {user} has no active access key; make one with `strongroom key add`");
        };
        ensure!(
            keys.iter().all(|other| other.label == key.label),
            "the access keys of the user {user} have several labels, and the archive can have only one"
        );
        let found = self.server.credential(key.id).await?;
        found.context("the access key was just removed")
    }

    async fn cover(&self, label: Label) -> Result<LabelCover> {
        let (buckets, keys) = (
            self.server.buckets().await?,
            self.server.keys(None, None).await?,
        );
        let of_buckets = buckets.iter().map(|bucket| &bucket.label);
        let of_directories = self.server.accounts.directory_labels().await?;
        let of_keys = keys.iter().map(|key| &key.label);
        let mut in_use = of_buckets.chain(of_keys).chain(&of_directories);
        let is_highest = in_use.all(|other| label.dominates(other));
        Ok(LabelCover { label, is_highest })
    }
}

impl AuditSink for ArchiveSink {
    fn name(&self) -> &'static str {
        "archive"
    }

    fn resume(&mut self, written: u64) -> u64 {
        let taken = self.waiting.last().map(|(number, _)| *number);
        // A new archive gets all records that the trail has.
        taken.or(self.arrived.records).unwrap_or(0).min(written)
    }

    fn send<'s>(
        &'s mut self,
        before: u64,
        records: &'s [AuditRecord],
    ) -> BoxFuture<'s, Result<(), String>> {
        async move {
            let added = self.add(before, records).await;
            added.map_err(|error| format!("audit_archive, {}: {error:#}", self.config.gateway))
        }
        .boxed()
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<(), String>> {
        async move {
            // No outcome is to come any more.
            let later = WallTime(wall_now().0 + OUTCOME_WAIT_MS);
            let written = self.write_due(later, 0).await;
            written.map_err(|error| format!("audit_archive, {}: {error:#}", self.config.gateway))
        }
        .boxed()
    }
}

/// How long a record waits for others. Tests do not wait for an hour.
fn longest_wait_ms() -> u64 {
    #[cfg(debug_assertions)]
    if std::env::var_os("STRONGROOM_TEST_ARCHIVE").is_some() {
        return 1000;
    }
    3_600_000
}

/// How many of the waiting records go into a file now. A file has records of one day.
fn due(waiting: &[(u64, AuditRecord)], now: WallTime, longest_wait_ms: u64) -> usize {
    let age = |record: &AuditRecord| now.0.abs_diff(record.time.0);
    let Some((_, first)) = waiting.first() else {
        return 0;
    };
    let is_full = waiting.len() >= FILE_RECORDS;
    if !is_full && age(first) < longest_wait_ms {
        return 0;
    }
    let outcomes = outcomes(waiting);
    let belongs = |(at, (_, record)): &(usize, &(u64, AuditRecord))| {
        let is_open = record.command.is_some_and(|it| !outcomes.contains_key(&it));
        // Records that a trail has for long can still be ahead of their outcomes. Memory is bounded in any case.
        let waits = match is_full {
            true => *at >= FILE_RECORDS / 2,
            false => age(record) < OUTCOME_WAIT_MS,
        };
        record.time.0 / DAY_MS == first.time.0 / DAY_MS && !(is_open && waits)
    };
    let records = waiting.iter().take(FILE_RECORDS).enumerate();
    records.take_while(belongs).count()
}

/// By the number of each command: why it was refused, or an empty text.
fn outcomes(records: &[(u64, AuditRecord)]) -> HashMap<u64, &str> {
    let outcomes = records
        .iter()
        .filter(|(_, it)| it.kind == AuditKind::Outcome);
    outcomes
        .filter_map(|(_, outcome)| Some((outcome.command?, outcome.refused.as_str())))
        .collect()
}

/// What the archive may name.
struct LabelCover {
    label: Label,
    /// Whether it covers every bucket and access key of the cluster.
    is_highest: bool,
}

impl LabelCover {
    /// Records without a bucket's id may be about any label: a new bucket, a refused request, an operator's command.
    fn covers(&self, record: &AuditRecord) -> bool {
        match record.bucket_id {
            Some(_) => self.label.dominates(&record.label),
            None => self.is_highest,
        }
    }
}

/// Whether the details of a record may be above its bucket's label: a new label, or the reason of an operator.
fn may_name_more(record: &AuditRecord) -> bool {
    ["relabel", "raise_label", "destroy"].contains(&record.call.as_str())
}

/// The rows of the first records. A command's row has its outcome, which has no row of its own.
fn rows(
    server: u64,
    waiting: &[(u64, AuditRecord)],
    count: usize,
    cover: &LabelCover,
    names: &LabelCatalogue,
) -> Vec<ArchivedRecord> {
    let outcomes = outcomes(waiting);
    let records = waiting[..count].iter();
    let records = records.filter(|(_, record)| record.kind != AuditKind::Outcome);
    let archived = records.map(|(number, record)| {
        let result = match record.command {
            Some(command) => outcomes
                .get(&command)
                .copied()
                .unwrap_or(AuditRow::NOT_KNOWN),
            None => &record.refused,
        };
        let mut row = AuditRow::new(server, record, result, names);
        if !cover.covers(record) {
            let named = [
                &mut row.bucket,
                &mut row.object,
                &mut row.version,
                &mut row.label,
                &mut row.detail,
            ];
            for text in named.into_iter().filter(|text| !text.is_empty()) {
                WITHHELD.clone_into(text);
            }
            if !["", AuditRow::NOT_KNOWN, AuditRecord::WAITING].contains(&result) {
                "refused".clone_into(&mut row.result);
            }
        } else if !cover.is_highest && may_name_more(record) {
            WITHHELD.clone_into(&mut row.detail);
        }
        ArchivedRecord {
            number: *number,
            time: record.time,
            row,
        }
    });
    archived.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use AuditKind::{Command, Outcome, Read};
    use types::BucketId;

    const HOUR: u64 = 3_600_000;

    fn trail(records: &[(u64, AuditKind, u64)]) -> Vec<(u64, AuditRecord)> {
        let records = records.iter().map(|&(time, kind, command)| AuditRecord {
            time: WallTime(time),
            kind,
            command: (kind != Read).then_some(command),
            ..AuditRecord::default()
        });
        (1..).zip(records).collect()
    }

    /// A file is written when its first record is an hour old. It ends with its day, and before a command whose outcome
    /// may still come.
    #[test]
    fn files_are_due_by_age() {
        let soon = HOUR - 5;
        for (records, now, expected) in [
            (&[][..], HOUR, 0),
            (&[(1, Read, 0)], HOUR, 0),
            (&[(0, Read, 0), (soon, Read, 0)], HOUR, 2),
            (
                &[(0, Read, 0), (soon, Command, 7), (soon, Read, 0)],
                HOUR,
                1,
            ),
            (
                &[(0, Read, 0), (soon, Command, 7), (soon, Outcome, 7)],
                HOUR,
                3,
            ),
            (&[(0, Command, 7), (soon, Read, 0)], HOUR, 2),
            (&[(0, Read, 0), (DAY_MS, Read, 0)], DAY_MS, 1),
            // The clock was set back.
            (&[(2 * HOUR, Read, 0)], 0, 1),
        ] {
            assert_eq!(
                due(&trail(records), WallTime(now), HOUR),
                expected,
                "{records:?}"
            );
        }
    }

    /// Few records wait, whatever their commands do.
    #[test]
    fn many_records_are_due_at_once() {
        let count = |record, at: usize| {
            let mut records = vec![(0, Read, 0); FILE_RECORDS + 5];
            records[at] = record;
            due(&trail(&records), WallTime(0), HOUR)
        };
        assert_eq!(count((0, Command, 7), 0), FILE_RECORDS);
        assert_eq!(count((0, Command, 7), FILE_RECORDS - 9), FILE_RECORDS - 9);
    }

    /// A row has names only if the archive's label covers them, and a command has its outcome.
    #[test]
    fn names_above_the_archive_are_withheld() {
        let at = |level| Label {
            level,
            ..Label::default()
        };
        let mut waiting = trail(&[(0, Read, 0), (0, Read, 0), (0, Command, 7), (0, Outcome, 7)]);
        for ((_, record), level) in waiting.iter_mut().zip([Some(1), Some(2), None]) {
            record.bucket = "plans".into();
            record.bucket_id = level.map(|_| BucketId::new(1));
            record.label = at(level.unwrap_or(0));
        }
        waiting[3].1.refused = "the bucket plans exists".into();
        for (level, is_highest, expected) in [
            (
                1,
                false,
                ["plans: done", "(withheld): done", "(withheld): refused"],
            ),
            (
                2,
                true,
                [
                    "plans: done",
                    "plans: done",
                    "plans: the bucket plans exists",
                ],
            ),
        ] {
            let label = at(level);
            let cover = LabelCover { label, is_highest };
            let rows = rows(1, &waiting, 4, &cover, &LabelCatalogue::default());
            let rows = rows
                .iter()
                .map(|it| format!("{}: {}", it.row.bucket, it.row.result));
            assert_eq!(rows.collect::<Vec<_>>(), expected);
        }
    }

    /// The record of a higher label for a bucket does not tell a lower archive that label.
    #[test]
    fn new_labels_above_the_archive_are_withheld() {
        let mut waiting = trail(&[(0, Command, 7)]);
        waiting[0].1.call = "relabel".into();
        waiting[0].1.bucket_id = Some(BucketId::new(1));
        waiting[0].1.subject = "to SECRET".into();
        for (is_highest, expected) in [(false, WITHHELD), (true, "to SECRET")] {
            let label = Label::default();
            let cover = LabelCover { label, is_highest };
            let rows = rows(1, &waiting, 1, &cover, &LabelCatalogue::default());
            assert_eq!(rows[0].row.detail, expected);
        }
    }

    /// Records never cross a network in the clear.
    #[test]
    fn addresses_are_checked() {
        for (url, is_taken) in [
            ("https://node1:9443/audit", true),
            ("https://node1:9443/audit/", true),
            ("http://127.0.0.1:9000/audit", true),
            ("http://node1:9000/audit", false),
            ("https://node1:9443", false),
            ("https://node1:9443/audit/more", false),
            ("s3://audit", false),
        ] {
            let config = ArchiveConfig::new(url, "auditor".to_owned());
            assert_eq!(config.is_ok(), is_taken, "{url}");
        }
    }
}
