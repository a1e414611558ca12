//! Keeps an unfinished verification over a clean stop. It takes hours for a billion objects.
//!
//! The file is read once, and removed before any row can change. So after a crash a verification begins again, as it
//! must: the crash may have damaged rows that were read before. A file that is lost or damaged has the same effect.

use super::digest::RowsDigest;
use super::error::{StoreError, at};
use super::key_range::KeyRange;
use super::row_format::{add_frame, strip_frame};
use super::verification::VerificationScan;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::path::Path;
use types::codec;

const NAME: &str = "verification";

#[derive(Serialize, Deserialize)]
pub(super) struct SavedVerification {
    /// Of the rows at the stop.
    digest: [u8; 32],
    sum: [u8; 32],
    bytes: u64,
    unread: Vec<KeyRange>,
}

impl SavedVerification {
    /// The rows must be durable, and must not change any more.
    pub(super) fn write(
        rows: &Path,
        digest: RowsDigest,
        scan: &VerificationScan,
    ) -> Result<(), StoreError> {
        let saved = Self {
            digest: digest.to_bytes(),
            sum: scan.sum.to_bytes(),
            bytes: scan.bytes,
            unread: scan.unread.clone(),
        };
        let path = rows.join(NAME);
        let framed = add_frame(NAME.as_bytes(), &[&codec::encode(&saved)]);
        fs::write(&path, framed).map_err(|source| at(&path, source))
    }

    /// Reads the file, and removes it durably.
    pub(super) fn take(rows: &Path) -> Option<Self> {
        let path = rows.join(NAME);
        let framed = fs::read(&path).ok()?;
        let removed = fs::remove_file(&path).and_then(|()| File::open(rows)?.sync_all());
        removed.ok()?;
        codec::decode(strip_frame(NAME.as_bytes(), &framed).ok()?).ok()
    }

    /// `None` if it is about other rows.
    pub(super) fn resume(self, digest: RowsDigest) -> Option<VerificationScan> {
        (self.digest == digest.to_bytes()).then(|| VerificationScan {
            unread: self.unread,
            sum: RowsDigest::from_bytes(self.sum),
            bytes: self.bytes,
        })
    }
}
