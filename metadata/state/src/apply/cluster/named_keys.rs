//! Named keys: commands of the cluster half.
//!
//! ```text
//! Add -> active <--Change--> disabled         Change: Remove -> pending removal --due--> Destroy -> removed
//! ```
//!
//! Invariants: the name of a removed key is never used again. The sealed key goes with `Destroy`, and not before its
//! waiting period is over.

use crate::apply::level_checks::require_cluster_level;
use crate::apply::{ApplyError, ApplyResult};
use crate::command::NamedKeyCommand;
use crate::feature_level;
use crate::queries::time::cluster_time_ms;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::{NAMED_KEYS, NamedKeyRow};
use bytes::Bytes;
use messages::metadata::WallTime;
use messages::named_keys::{NamedKeyChange, NamedKeyInfo, NamedKeyState, NewNamedKey};
use types::lifecycle::DAY_MS;

pub(in crate::apply) fn apply(
    txn: &mut Txn<'_>,
    wall: WallTime,
    command: &NamedKeyCommand,
) -> ApplyResult {
    require_cluster_level(txn, feature_level::OTHER_KEYS)?;
    match command {
        NamedKeyCommand::Add { new, secret } => add(txn, wall, new, secret),
        NamedKeyCommand::Change { name, change } => {
            let (mut key, secret) = held(txn, name)?;
            key.state = changed(txn, wall, *change)?;
            NAMED_KEYS.put(txn, name, &NamedKeyRow::Held { key, secret });
            Ok(Reply::Done)
        }
        NamedKeyCommand::Reseal { name, from, to } => {
            let (key, secret) = held(txn, name)?;
            if secret == *from {
                let secret = to.clone();
                NAMED_KEYS.put(txn, name, &NamedKeyRow::Held { key, secret });
            }
            Ok(Reply::Done)
        }
        NamedKeyCommand::Destroy { name } => {
            let (key, _) = held(txn, name)?;
            let now_ms = cluster_time_ms(txn)?;
            match key.state {
                NamedKeyState::PendingRemoval { due_ms, .. } if due_ms <= now_ms => {
                    NAMED_KEYS.put(txn, name, &NamedKeyRow::Removed { at: wall });
                    Ok(Reply::Done)
                }
                _ => Err(Refusal::NamedKeyNotDue.into()),
            }
        }
    }
}

fn add(txn: &mut Txn<'_>, wall: WallTime, new: &NewNamedKey, secret: &Bytes) -> ApplyResult {
    if NAMED_KEYS.contains(txn, &new.name)? {
        return Err(Refusal::NamedKeyExists.into());
    }
    let key = NamedKeyInfo {
        name: new.name.clone(),
        tenant: new.tenant,
        label: new.label.clone(),
        state: NamedKeyState::Active,
        created: wall,
    };
    let secret = secret.clone();
    NAMED_KEYS.put(txn, &new.name, &NamedKeyRow::Held { key, secret });
    Ok(Reply::Done)
}

fn changed(
    txn: &Txn<'_>,
    wall: WallTime,
    change: NamedKeyChange,
) -> Result<NamedKeyState, ApplyError> {
    Ok(match change {
        NamedKeyChange::Enable => NamedKeyState::Active,
        NamedKeyChange::Disable => NamedKeyState::Disabled,
        NamedKeyChange::Remove { days } => {
            let waits_ms = u64::from(days) * DAY_MS;
            NamedKeyState::PendingRemoval {
                due_ms: cluster_time_ms(txn)?.saturating_add(waits_ms),
                due: WallTime(wall.0.saturating_add(waits_ms)),
            }
        }
        _ => return Err(Refusal::LevelTooLow.into()),
    })
}

fn held(txn: &Txn<'_>, name: &String) -> Result<(NamedKeyInfo, Bytes), ApplyError> {
    match NAMED_KEYS.get(txn, name)? {
        Some(NamedKeyRow::Held { key, secret }) => Ok((key, secret)),
        Some(NamedKeyRow::Removed { .. }) | None => Err(Refusal::NoSuchNamedKey.into()),
    }
}
