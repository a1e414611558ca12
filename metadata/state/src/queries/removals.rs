//! Whether a server may have anything removed for good because of what its rows say: orphans, blobs, keys.

use crate::store::{Store, StoreError};
use crate::tables::DELETION_HOLD;

/// True while the rows may lack something that still needs the data: after a restore until operators release the
/// deletions, and after a crash until this server has verified its rows.
///
/// # Errors
/// When the store is broken.
pub fn removals_are_held(store: &Store) -> Result<bool, StoreError> {
    Ok(!store.is_verified() || DELETION_HOLD.contains(store, &())?)
}
