//! Where a metadata server sends copies of its audit records: to a syslog server, and into a locked bucket.
//!
//! Both follow the trail after it is durable, so no request waits for them. Both go on where they were after a failure.
//! Finished files of the trail itself may move to another store (`s3_store.rs`).

mod archive;
mod parquet_file;
mod s3_store;
mod syslog;

pub(super) use archive::{ArchiveConfig, ArchiveSink};
pub(super) use s3_store::S3TrailStore;
pub(super) use syslog::{SyslogConfig, SyslogSink};

use anyhow::{Context, Result};
use host::files::{self, FileAccess};
use std::fs;
use std::path::PathBuf;

/// How many records have arrived for good, and the file that remembers it.
struct ArrivedCount {
    file: PathBuf,
    /// `None`: the sink is new.
    records: Option<u64>,
}

impl ArrivedCount {
    fn read(file: PathBuf) -> Result<Self> {
        let records = match fs::read_to_string(&file) {
            Ok(text) => Some(text.trim().parse().with_context(|| {
                let file = file.display();
                format!("{file} does not say how many audit records have arrived; remove it to begin anew")
            })?),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
            Err(error) => return Err(error).with_context(|| format!("reading {}", file.display())),
        };
        Ok(Self { file, records })
    }

    fn save(&mut self, records: u64) -> Result<()> {
        self.records = Some(records);
        let text = format!("{records}\n");
        files::write(&self.file, text.as_bytes(), FileAccess::Private)
    }
}
