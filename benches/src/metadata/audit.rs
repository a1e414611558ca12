//! Disk space for a read in the audit trail, and the time of a report on one object.
//!
//! Estimates: a read in a batch takes 16 bytes for the version, 3 for the length, 4 in the index, and 8 to 21 for its name.
//! A report reads 100 KB of each finished file, one segment for each hit, and all of the file that is being written.
//!
//! The trail has ten records for each name of `--names`. It is read in this process, so no network is measured.

use crate::Options;
use anyhow::{Context, Result, ensure};
use bench_report::Report;
use messages::metadata::WallTime;
use messages::origin::RequestOrigin;
use messages::trail::{AuditFilter, AuditRecord, WantedRecords};
use metadata::trail::AuditTrail;
use metadata::{RecordSelection, TrailReading};
use seal::StorageKey;
use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::Instant;
use strongroom_benches::run::runtime;
use types::{BucketId, ByteCount, Label, NodeId, VersionId, codec};

const SERVER: NodeId = NodeId::new(1);
const FILE: ByteCount = ByteCount::new(64 << 20);
/// Lookups of one call, which are one frame. Each call here is of another request.
const BATCH: u64 = 64;
/// Records between two waits for the packer. Unpacked files would otherwise fill the disk.
const RUN: u64 = 2_000_000;
/// Records of the trails that are only weighed.
const WEIGHED: u64 = 64_000;
/// Records that fill most of a file.
const OPEN: u64 = 128_000;
/// How often each object is read.
const EPOCHS: u64 = 10;

/// A training job on 256 machines, through 64 gateways.
struct Job {
    title: &'static str,
    name: fn(&[u8]) -> String,
    /// How many sessions with an access key of their own it has.
    sessions: u64,
}

const JOBS: [Job; 4] = [
    Job::new("numbered names", numbered, 1),
    Job::new("numbered names, a session for each machine", numbered, 256),
    Job::new("UUIDs as names", uuid, 1),
    Job::new(
        "SHA-256 as names",
        |random| format!("train/{}.jpg", hex::encode(random)),
        1,
    ),
];

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let folder = options.folder.join("audit");
    runtime()?.block_on(async {
        for job in &JOBS {
            let bytes = job.fill(&folder, WEIGHED, WEIGHED).await?;
            let case = format!("audit: a read in a batch, {}", job.title);
            report.figure(&case, "bytes", vec![bytes], Some(50.0));
        }
        let (job, records) = (&JOBS[0], options.names * EPOCHS);
        let began = Instant::now();
        let bytes = job.fill(&folder, records, options.names).await?;
        let rate = records as f64 / began.elapsed().as_secs_f64();
        report.figure(
            "audit: records written and made compact",
            "a second",
            vec![rate],
            None,
        );
        let case = format!("audit: a read among {records}");
        report.figure(&case, "bytes", vec![bytes], Some(50.0));
        let object = |number| job.record(number, u64::MAX).object;
        let case = format!("audit: {records} records, report on an object that was");
        search(options, report, &format!("{case} never read"), "unknown").await?;
        search(
            options,
            report,
            &format!("{case} read {EPOCHS} times"),
            &object(7),
        )
        .await?;
        job.append(&folder, records..records + OPEN, u64::MAX)
            .await?;
        let case = format!("audit: the same with {OPEN} records in the open file");
        search(options, report, &case, &object(7)).await
    })?;
    Ok(fs::remove_dir_all(folder)?)
}

/// Measures the report on one object.
async fn search(options: &Options, report: &mut Report, case: &str, object: &str) -> Result<()> {
    let trail = open(&options.folder.join("audit")).await?;
    let filter = AuditFilter {
        buckets: vec!["corpus".into()],
        object: Some(object.into()),
        ..AuditFilter::default()
    };
    let (mut seconds, mut megabytes, mut counts) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..options.rounds {
        let (began, before) = (Instant::now(), disk_bytes()?);
        let (rows, read) = find(&trail, &filter).await?;
        seconds.push(began.elapsed().as_secs_f64());
        megabytes.push((disk_bytes()? - before) as f64 / 1e6);
        counts.push(read as f64);
        ensure!(
            object == "unknown" || rows as u64 >= EPOCHS,
            "the report has {rows} rows"
        );
    }
    report.figure(case, "s", seconds, Some(2.0));
    report.figure(case, "MB from the disk", megabytes, None);
    report.figure(case, "records read", counts, None);
    trail.close().await;
    Ok(())
}

/// Returns the number of rows, and how many records were read for them.
async fn find(trail: &AuditTrail, filter: &AuditFilter) -> Result<(usize, u64)> {
    let mut reading = TrailReading::new(&[SERVER], &[], &[], &BTreeMap::new());
    let (mut found, mut next) = (RecordSelection::default(), Some(None));
    while let Some(from) = next {
        let (wanted, label) = (filter.clone(), None);
        let wanted = WantedRecords::Matching {
            filter: wanted,
            label,
        };
        let query = reading.query(SERVER, wanted, found.awaited());
        let page = trail.search(SERVER, from, query).await?;
        let mut take = |server, record| found.add(server, record, |it| filter.wants(it));
        for piece in &page.pieces {
            reading.read(SERVER, piece, &mut take)?;
        }
        next = page.next.map(Some);
    }
    let check = reading.into_checks().remove(0);
    ensure!(
        check.broken.is_none() && check.records == trail.head().records,
        "the trail is not whole"
    );
    Ok((
        found.into_rows(&Default::default()).len(),
        check.records - check.skipped,
    ))
}

impl Job {
    const fn new(title: &'static str, name: fn(&[u8]) -> String, sessions: u64) -> Self {
        Self {
            title,
            name,
            sessions,
        }
    }

    /// Writes a new trail whose records are in compact files. Returns the bytes for each.
    async fn fill(&self, folder: &Path, records: u64, objects: u64) -> Result<f64> {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        fs::create_dir_all(folder)?;
        for first in (0..records).step_by(usize::try_from(RUN)?) {
            self.append(folder, first..records.min(first + RUN), objects)
                .await?;
        }
        // The next run finishes the last file.
        self.append(folder, records..records + 1, u64::MAX).await?;
        let mut bytes = 0;
        for file in fs::read_dir(folder)? {
            bytes += file?.metadata()?.len();
        }
        Ok(bytes as f64 / records as f64)
    }

    async fn append(&self, folder: &Path, numbers: Range<u64>, objects: u64) -> Result<()> {
        let trail = open(folder).await?;
        for first in numbers.clone().step_by(usize::try_from(BATCH)?) {
            let batch = first..numbers.end.min(first + BATCH);
            let batch = batch.map(|number| codec::encode(&self.record(number, objects)));
            trail.append(batch.collect()).await?;
        }
        trail.close().await;
        Ok(())
    }

    /// A read of one of so many objects, whose names are in random order.
    fn record(&self, number: u64, objects: u64) -> AuditRecord {
        let (object, request) = (random(0, number % objects), random(1, number / BATCH));
        let session = u64::from(request[8]) % self.sessions;
        let label = Label {
            level: 3,
            compartments: [1, 2].into(),
            releasability: [250, 276].into(),
        };
        AuditRecord {
            time: WallTime(1_800_000_000_000 + number / 100),
            call: "lookups".into(),
            caller: format!("gateway {}", request[9] % 64),
            origin: RequestOrigin {
                request: hex::encode_upper(&request[..8]),
                operation: "BatchGetObjects".into(),
                key: hex::encode_upper(&random(2, session)[..10]),
                user: format!("trainer/job-{session}"),
                address: format!("10.0.1.{}", request[8]),
                via: "ada".into(),
                label: Some(label.clone()),
            },
            bucket: "corpus--v3".into(),
            bucket_id: Some(BucketId::new(9)),
            dataset_of: Some(BucketId::new(3)),
            label,
            object: (self.name)(&object[..32]),
            version: object.last_chunk().copied().map(VersionId::new),
            range: Some((
                0,
                u64::from(u32::from_be_bytes([
                    0,
                    object[32] % 4,
                    object[33],
                    object[34],
                ])),
            )),
            ..AuditRecord::default()
        }
    }
}

async fn open(folder: &Path) -> Result<AuditTrail> {
    let (disk, key) = (
        disk::open(folder, disk::EngineChoice::Auto)?,
        StorageKey::new([3; 32]),
    );
    Ok(AuditTrail::open(disk, seal::provider::default(), key, FILE).await?)
}

/// One of a billion samples, in folders of ten thousand.
fn numbered(random: &[u8]) -> String {
    let sample = u32::from_be_bytes([random[0], random[1], random[2], random[3]]) % 1_000_000_000;
    format!("train/{:05}/{sample:09}.jpg", sample / 10_000)
}

fn uuid(random: &[u8]) -> String {
    let parts = [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex::encode(&random[part]));
    format!("train/{}.jpg", parts.join("-"))
}

/// Bytes that look random, and are the same in each run.
fn random(stream: u8, number: u64) -> [u8; 64] {
    let (mut hasher, mut bytes) = (blake3::Hasher::new(), [0; 64]);
    hasher.update(&[stream]).update(&number.to_be_bytes());
    hasher.finalize_xof().fill(&mut bytes);
    bytes
}

/// What this process has read from disks. The trail bypasses the page cache.
fn disk_bytes() -> Result<u64> {
    let counts = fs::read_to_string("/proc/self/io")?;
    let bytes = counts
        .lines()
        .find_map(|line| line.strip_prefix("read_bytes: "));
    Ok(bytes.context("/proc/self/io has no read_bytes")?.parse()?)
}
