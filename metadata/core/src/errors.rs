//! What callers are told when the log, a key or a row fails.

use crate::keyring::KeyError;
use messages::metadata::MetadataError;
use metadata_raft::replicated_log::LogError;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::BUCKETS;
use types::id::BucketId;

pub fn unavailable(error: LogError) -> MetadataError {
    MetadataError::Unavailable(error.to_string())
}

/// The error for a reply that does not fit its command. The command may have taken effect. The reply may contain names,
/// so the error does not show it.
pub fn unexpected_reply() -> MetadataError {
    let text = "the reply does not belong to the command";
    tracing::error!("{text}");
    MetadataError::Unavailable(text.to_owned())
}

/// The error for a sealed row that does not open.
pub fn unopened(error: KeyError) -> MetadataError {
    match error {
        // The leader sends this server the key within seconds, and other servers have it.
        KeyError::NoRingKey { .. } => MetadataError::Unavailable(error.to_string()),
        KeyError::Refused => MetadataError::RowDamaged,
    }
}

pub fn report_damaged(what: &str, bucket: BucketId, error: KeyError) -> MetadataError {
    if let KeyError::Refused = error {
        tracing::error!(%bucket, %error, "{what} does not open");
    }
    unopened(error)
}

/// Why a version of a bucket's key does not exist.
pub(crate) fn missing_key(
    store: &Store,
    bucket: BucketId,
    version: u32,
) -> Result<MetadataError, StoreError> {
    Ok(match BUCKETS.get(store, &bucket)? {
        None => MetadataError::NoSuchBucket,
        Some(row) if version < row.kek_version => {
            let text = "the row was sealed anew while it was looked at";
            MetadataError::Unavailable(text.to_owned())
        }
        Some(_) => MetadataError::RowDamaged,
    })
}
