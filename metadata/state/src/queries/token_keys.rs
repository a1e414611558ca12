//! Which keys seal and open the tokens of sessions.
//!
//! A destruction erases the ring key, and sessions have to outlive it. So tokens have keys of their own, one for each
//! ring key. An earlier token key counts until its longest session is over. Whoever has a token key can make tokens, so
//! all of them are removed when the ring key is replaced to shut somebody out (`apply/cluster/ring_key.rs`).

use crate::feature_level;
use crate::queries::time::cluster_time_ms;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{INCARNATION, RING_KEY, TOKEN_KEYS, TokenKeyRow};

/// The token key with this version, if its tokens count.
///
/// # Errors
/// When the store is broken.
pub fn valid_key(rows: &impl Rows, version: u32) -> Result<Option<TokenKeyRow>, StoreError> {
    let Some(row) = TOKEN_KEYS.get(rows, &version)? else {
        return Ok(None);
    };
    let now_ms = cluster_time_ms(rows)?;
    // A backup does not say why the ring key was replaced after it.
    let is_trusted = row.incarnation == INCARNATION.get(rows, &())?.unwrap_or(0)
        || version == RING_KEY.get(rows, &())?.unwrap_or_default().used;
    let has_ended = row.ends_ms.is_some_and(|ends_ms| ends_ms <= now_ms);
    Ok((is_trusted && !has_ended).then_some(row))
}

/// The key for new tokens, with its version. `None`: they are sealed under the ring key.
///
/// # Errors
/// When the store is broken.
pub fn newest_key(rows: &impl Rows) -> Result<Option<(u32, TokenKeyRow)>, StoreError> {
    let Some((version, _)) = TOKEN_KEYS.entries(rows, &[]).last().transpose()? else {
        return Ok(None);
    };
    Ok(valid_key(rows, version)?.map(|row| (version, row)))
}

/// The version of the token key that has to be made, or taken over after a restore. None is made under a ring key that
/// is about to be replaced.
///
/// # Errors
/// When the store is broken.
pub fn due_version(rows: &impl Rows) -> Result<Option<u32>, StoreError> {
    let ring = RING_KEY.get(rows, &())?.unwrap_or_default();
    let incarnation = INCARNATION.get(rows, &())?.unwrap_or(0);
    let present = TOKEN_KEYS.get(rows, &ring.used)?;
    let is_due = feature_level::of_cluster(rows)? >= feature_level::TOKEN_KEYS
        && !ring.is_due()
        && present.is_none_or(|row| row.incarnation != incarnation);
    Ok(is_due.then_some(ring.used))
}
