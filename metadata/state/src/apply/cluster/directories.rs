//! Directories, and the sign-outs of their people.
//!
//! Invariants: two operators have approved each rule in force, together with the settings beside it. A directory has its
//! row exactly while it has its sealed settings. No two directories have the same issuer.

use super::policy_rows::refused;
use super::{approvals, revoked_operators};
use crate::apply::level_checks::require_cluster_level;
use crate::apply::{ApplyError, ApplyResult};
use crate::command::DirectoryCommand;
use crate::feature_level;
use crate::queries::time::cluster_time_ms;
use crate::reply::Reply;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    DIRECTORIES, DirectoryRow, JOB_LABELS, JobLabelRow, LAST_SIGN_OUTS, Mapping, SIGN_OUTS,
    SITE_SECRETS, SignOutRow, SiteSecret, TableKey,
};
use bytes::Bytes;
use messages::approvals::ApprovalSubject;
use messages::directories::{MAX_DIRECTORIES, MAX_LOGIN_SECONDS, MAX_SIGN_OUTS};
use messages::metadata::WallTime;
use messages::policies::PolicyRefusal;
use types::lifecycle::DAY_MS;

/// The longest login, and a day for its last session. Cluster time is never faster than the wall clock.
const SIGN_OUT_MS: u64 = MAX_LOGIN_SECONDS as u64 * 1000 + DAY_MS;

pub(super) fn apply(txn: &mut Txn<'_>, wall: WallTime, command: &DirectoryCommand) -> ApplyResult {
    require_cluster_level(txn, feature_level::DIRECTORIES)?;
    let (DirectoryCommand::Set { by, .. }
    | DirectoryCommand::Remove { by, .. }
    | DirectoryCommand::SignOut { by, .. }
    | DirectoryCommand::SignOutAll { by, .. }) = command;
    revoked_operators::check(txn, *by)?;
    match command {
        DirectoryCommand::Set {
            mapping,
            sealed,
            epoch,
            ..
        } => set(txn, wall, *by, (mapping, sealed), *epoch),
        DirectoryCommand::Remove { name, .. } => {
            existing(txn, name)?;
            forget_directory(txn, name)?;
            Ok(Reply::Done)
        }
        DirectoryCommand::SignOut { name, person, .. } => sign_out(txn, wall, name, person),
        DirectoryCommand::SignOutAll { name, epoch, .. } => {
            let mut row = existing(txn, name)?;
            row.epoch = *epoch;
            row.last_sign_out = row.last_sign_out.max(Some(wall));
            row.tokens_after = row.last_sign_out;
            DIRECTORIES.put(txn, name, &row);
            forget_sign_outs(txn, name)?;
            Ok(Reply::Done)
        }
    }
}

pub(super) fn keep_job_label(
    txn: &mut Txn<'_>,
    key: &String,
    label: &types::Label,
    lasts_ms: u64,
) -> ApplyResult {
    require_cluster_level(txn, feature_level::LASTING_JOBS)?;
    let now_ms = cluster_time_ms(txn)?;
    // Keys are digests, so these are a random sample, and expired rows stay a small share.
    let near = JOB_LABELS
        .entries_between(txn, &key.bytes(), &[u8::MAX])
        .take(8);
    for (other, row) in near.collect::<Result<Vec<_>, _>>()? {
        if row.until_ms <= now_ms {
            JOB_LABELS.delete(txn, &other);
        }
    }
    if JOB_LABELS
        .get(txn, key)?
        .is_none_or(|row| row.label == *label)
    {
        let (label, until_ms) = (label.clone(), now_ms.saturating_add(lasts_ms));
        JOB_LABELS.put(txn, key, &JobLabelRow { label, until_ms });
    }
    Ok(Reply::Done)
}

/// Removes a directory. Its sessions and logins end with its epoch.
pub(crate) fn forget_directory(txn: &mut Txn<'_>, name: &String) -> Result<(), StoreError> {
    if let Some(at) = DIRECTORIES
        .get(txn, name)?
        .and_then(|row| row.last_sign_out)
    {
        LAST_SIGN_OUTS.put(txn, name, &at);
    }
    DIRECTORIES.delete(txn, name);
    SITE_SECRETS.delete(txn, &SiteSecret::directory(name));
    forget_sign_outs(txn, name)
}

fn set(
    txn: &mut Txn<'_>,
    wall: WallTime,
    by: u64,
    (mapping, sealed): (&Mapping, &Bytes),
    epoch: u64,
) -> ApplyResult {
    let name = &mapping.offer.name;
    check_room(txn, mapping)?;
    let present = DIRECTORIES.get(txn, name)?;
    let approved_by = match &present {
        Some(present) if mapping.is_within(&present.mapping) => present.approved_by,
        _ => {
            let subject = ApprovalSubject::Directory {
                name: name.clone(),
                labels: mapping.labels.clone(),
                digest: mapping.digest().0,
            };
            if let Some(waits) = approvals::decide(txn, by, &subject, "")? {
                return Ok(waits);
            }
            approvals::both(txn, by, &subject)?
        }
    };
    let last_sign_out = LAST_SIGN_OUTS.get(txn, name)?;
    let new = DirectoryRow {
        mapping: mapping.clone(),
        approved_by,
        changed: wall,
        epoch,
        sign_outs: 0,
        last_sign_out,
        tokens_after: last_sign_out,
    };
    let row = match present {
        None => new,
        Some(present) => DirectoryRow {
            // What another provider has said about a name is about somebody else.
            epoch: match present.mapping.offer.issuer == mapping.offer.issuer {
                true => present.epoch,
                false => epoch,
            },
            sign_outs: present.sign_outs,
            last_sign_out: present.last_sign_out,
            tokens_after: present.tokens_after,
            ..new
        },
    };
    if last_sign_out.is_some() {
        LAST_SIGN_OUTS.delete(txn, name);
    }
    DIRECTORIES.put(txn, name, &row);
    SITE_SECRETS.put(txn, &SiteSecret::directory(name), sealed);
    Ok(Reply::Done)
}

fn check_room(txn: &Txn<'_>, mapping: &Mapping) -> Result<(), ApplyError> {
    let (new, mut others) = (&mapping.offer, 0);
    for row in DIRECTORIES.scan(txn, &[]) {
        let other = row?.1.mapping.offer;
        if other.name == new.name {
            continue;
        }
        if other.issuer.is_some() && other.issuer == new.issuer {
            return Err(refused(PolicyRefusal::IssuerTaken));
        }
        others += 1;
    }
    match others < MAX_DIRECTORIES {
        true => Ok(()),
        false => Err(refused(PolicyRefusal::TooManyDirectories)),
    }
}

fn sign_out(txn: &mut Txn<'_>, wall: WallTime, name: &String, person: &str) -> ApplyResult {
    let mut row = existing(txn, name)?;
    let now_ms = cluster_time_ms(txn)?;
    let key = (name.clone(), person.to_owned());
    let (needed, over): (Vec<_>, Vec<_>) = sign_outs(txn, name)?
        .into_iter()
        .partition(|(other, row)| *other != key && now_ms < row.needed_until_ms);
    if needed.len() >= MAX_SIGN_OUTS {
        return Err(refused(PolicyRefusal::TooManySignOuts));
    }
    let earlier = SIGN_OUTS.get(txn, &key)?;
    for (key, _) in over {
        SIGN_OUTS.delete(txn, &key);
    }
    row.sign_outs += 1;
    row.last_sign_out = row.last_sign_out.max(Some(wall));
    let sign_out = SignOutRow {
        number: row.sign_outs,
        at: earlier.map_or(wall, |earlier| earlier.at.max(wall)),
        needed_until_ms: now_ms.saturating_add(SIGN_OUT_MS),
    };
    SIGN_OUTS.put(txn, &key, &sign_out);
    DIRECTORIES.put(txn, name, &row);
    Ok(Reply::Done)
}

type SignOut = ((String, String), SignOutRow);

fn sign_outs(txn: &Txn<'_>, name: &String) -> Result<Vec<SignOut>, StoreError> {
    let mut prefix = Vec::new();
    name.write(&mut prefix);
    SIGN_OUTS.entries(txn, &prefix).collect()
}

fn forget_sign_outs(txn: &mut Txn<'_>, name: &String) -> Result<(), StoreError> {
    for (key, _) in sign_outs(txn, name)? {
        SIGN_OUTS.delete(txn, &key);
    }
    Ok(())
}

fn existing(txn: &Txn<'_>, name: &String) -> Result<DirectoryRow, ApplyError> {
    let row = DIRECTORIES.get(txn, name)?;
    row.ok_or_else(|| refused(PolicyRefusal::NoSuchDirectory))
}
