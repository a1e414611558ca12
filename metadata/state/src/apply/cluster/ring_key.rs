//! Which ring key is in use, and the keys for tokens of sessions that go with it.
//!
//! ```text
//! a metadata server is removed -> due --Reserve--> a version; the remaining servers get its key --Use--> in use
//! ```

use crate::apply::{ApplyResult, level_checks};
use crate::command::RingCommand;
use crate::feature_level;
use crate::queries::time::cluster_time_ms;
use crate::queries::token_keys;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{DIRECTORIES, RING_KEY, RingRow, TOKEN_KEYS, TokenKeyRow};
use bytes::Bytes;
use messages::directories::MAX_LOGIN_SECONDS;
use messages::roles::MAX_USER_SESSION_SECONDS;

/// How long a token key counts after the next one was added: the longest session, and an hour for clocks that differ.
const TOKEN_KEY_LASTS_MS: u64 = (MAX_USER_SESSION_SECONDS as u64 + 3600) * 1000;

pub(in crate::apply) fn apply(txn: &mut Txn<'_>, command: RingCommand) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::RING_KEY_ROTATION)?;
    let row = RING_KEY.get(txn, &())?.unwrap_or_default();
    match command {
        RingCommand::Reserve => {
            let last = row.last.checked_add(1).ok_or(Refusal::IdsExhausted)?;
            RING_KEY.put(txn, &(), &RingRow { last, ..row });
            let first = last.into();
            Ok(Reply::Ids { first, count: 1 })
        }
        RingCommand::Use { version, removed } => {
            if version > row.used && version <= row.last {
                let renewed = removed.min(row.removed);
                let used = version;
                let row = RingRow {
                    used,
                    renewed,
                    ..row
                };
                RING_KEY.put(txn, &(), &row);
            }
            Ok(Reply::Done)
        }
    }
}

/// Does nothing unless this version is due. A key of this version from before a restore stays in use.
pub(super) fn add_token_key(txn: &mut Txn<'_>, version: u32, secret: &Bytes) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::TOKEN_KEYS)?;
    if token_keys::due_version(txn)? != Some(version) {
        return Ok(Reply::Done);
    }
    let mut lasts_ms = TOKEN_KEY_LASTS_MS;
    // A job in a queue does not renew its login.
    for row in DIRECTORIES.scan(txn, &[]) {
        if row?.1.mapping.offer.login.is_some()
            && feature_level::of_cluster(txn)? >= feature_level::LASTING_JOBS
        {
            lasts_ms = 1000 * u64::from(MAX_LOGIN_SECONDS);
        }
    }
    let ends_ms = cluster_time_ms(txn)?.saturating_add(lasts_ms);
    let restored = TOKEN_KEYS.get(txn, &version)?;
    let earlier: Vec<_> = TOKEN_KEYS.entries(txn, &[]).collect::<Result<_, _>>()?;
    for (earlier, _) in earlier {
        match token_keys::valid_key(txn, earlier)? {
            Some(mut row) => {
                row.ends_ms.get_or_insert(ends_ms);
                TOKEN_KEYS.put(txn, &earlier, &row);
            }
            None => TOKEN_KEYS.delete(txn, &earlier),
        }
    }
    let row = TokenKeyRow {
        secret: restored.map_or_else(|| secret.clone(), |row| row.secret),
        incarnation: super::incarnation(txn)?,
        ends_ms: None,
    };
    TOKEN_KEYS.put(txn, &version, &row);
    Ok(Reply::Done)
}

/// Counts a removed metadata server, since it knows the key in use. It also knows the token keys, so all sessions end.
pub(in crate::apply) fn count_removed_server(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    TOKEN_KEYS.clear(txn)?;
    if feature_level::of_cluster(txn)? >= feature_level::INTACT_KEYS {
        let row = RING_KEY.get(txn, &())?.unwrap_or_default();
        let exposed = row.last;
        RING_KEY.put(txn, &(), &RingRow { exposed, ..row });
    }
    make_due(txn)
}

/// Makes a new ring key due. Sessions go on.
pub(super) fn make_due(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    if feature_level::of_cluster(txn)? >= feature_level::RING_KEY_ROTATION {
        let row = RING_KEY.get(txn, &())?.unwrap_or_default();
        let removed = row.removed.saturating_add(1);
        RING_KEY.put(txn, &(), &RingRow { removed, ..row });
    }
    Ok(())
}
