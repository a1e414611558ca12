//! Two operators approve what one may not do alone: to create an access key at a label, to end this very rule, to
//! change what names of labels mean that are in use, to let others read a bucket by giving it another label, to
//! replace the recovery key, to weaken a setting of the cluster, to give up lost objects, and to let a directory give
//! labels.
//!
//! ```text
//! requested --another operator approves--> approved --the key is created--> used
//!     `--a day--> expired                      `--a day--> expired
//! ```
//!
//! Invariant: one approval creates one key, for the user and the label that both operators named. That also holds
//! for a user who has such a key: whoever makes the next one learns its secret. Below level 8 it needs no approval.
//!
//! Access keys need no approval until [`TWO_OPERATORS`] has its row.

use crate::apply::cluster::{allocate_ids, revoked_operators};
use crate::apply::level_checks::require_cluster_level;
use crate::apply::{ApplyError, ApplyResult};
use crate::command::ApprovalCommand;
use crate::feature_level;
use crate::queries::time::cluster_time_ms;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    ACCESS_KEYS, APPROVALS, AccessKeyRow, ApprovalRow, ClusterIdKind, TWO_OPERATORS, TableKey,
    USER_KEYS, USERS,
};
use messages::accounts::{AccessKeyInfo, AccessKeyState};
use messages::approvals::ApprovalSubject;
use types::Label;

/// Cluster time after which a request expires, and an approval too: long enough for the next shift.
pub const APPROVAL_MS: u64 = 24 * 3_600_000;
/// Most requests that have not expired, used ones included. Each new key at a label may read them all.
pub const MAX_REQUESTS: usize = 1000;

pub(in crate::apply) fn apply(txn: &mut Txn<'_>, command: &ApprovalCommand) -> ApplyResult {
    require_cluster_level(txn, feature_level::APPROVALS)?;
    match command {
        ApprovalCommand::RequireTwo => {
            TWO_OPERATORS.put(txn, &(), &());
            Ok(Reply::Done)
        }
        ApprovalCommand::Request { by, subject } => request(txn, *by, subject, ""),
        ApprovalCommand::Approve { by, number } => approve(txn, *by, *number),
        ApprovalCommand::GiveUp { by, objects } => {
            revoked_operators::check(txn, *by)?;
            // A run that was interrupted goes on, but not with what was lost since.
            let covers = |(_, row): &(u64, ApprovalRow)| {
                (row.requested_by == *by || row.approved_by == Some(*by))
                    && matches!(row.subject, ApprovalSubject::GiveUp { objects: seen } if *objects <= seen)
            };
            if open_give_ups(txn)?.iter().any(covers) {
                return Ok(Reply::Done);
            }
            let subject = ApprovalSubject::GiveUp { objects: *objects };
            Ok(decide(txn, *by, &subject, "")?.unwrap_or(Reply::Done))
        }
        ApprovalCommand::EndGiveUp => {
            for (number, row) in open_give_ups(txn)? {
                APPROVALS.put(txn, &number, &ApprovalRow { used: true, ..row });
            }
            Ok(Reply::Done)
        }
    }
}

/// The approvals to give up objects that are not used up. That work takes many calls.
fn open_give_ups(txn: &mut Txn<'_>) -> Result<Vec<(u64, ApprovalRow)>, ApplyError> {
    require_cluster_level(txn, feature_level::GIVING_UP)?;
    let (now_ms, mut rows) = (cluster_time_ms(txn)?, all(txn)?);
    rows.retain(|(_, row)| {
        let is_open = row.approved_by.is_some() && !row.used && now_ms < row.expires_ms;
        is_open && matches!(row.subject, ApprovalSubject::GiveUp { .. })
    });
    Ok(rows)
}

/// The reply for a request that waits for another operator.
fn waits(number: u64) -> ApplyResult {
    Ok(Reply::Ids {
        first: number,
        count: 1,
    })
}

fn request(txn: &mut Txn<'_>, by: u64, subject: &ApprovalSubject, reason: &str) -> ApplyResult {
    revoked_operators::check(txn, by)?;
    let user_id = match subject {
        ApprovalSubject::AddKey { user, .. } => {
            let row = USERS.get(txn, user)?.ok_or(Refusal::NoSuchUser)?;
            Some(row.user.id)
        }
        _ => None,
    };
    let now_ms = cluster_time_ms(txn)?;
    let (open, over): (Vec<_>, Vec<_>) = all(txn)?
        .into_iter()
        .partition(|(_, row)| now_ms < row.expires_ms);
    let same = open
        .iter()
        .find(|(_, row)| !row.used && (&row.subject, &row.user_id) == (subject, &user_id));
    let number = match same {
        // A repeated request starts its day anew.
        Some((number, row)) if row.requested_by == by && row.approved_by.is_none() => *number,
        Some((number, _)) => return waits(*number),
        None if open.len() >= MAX_REQUESTS => return Err(Refusal::TooManyRequests.into()),
        None => allocate_ids(txn, ClusterIdKind::Approval, 1)?,
    };
    for (number, _) in over {
        APPROVALS.delete(txn, &number);
    }
    let row = ApprovalRow {
        subject: subject.clone(),
        user_id,
        requested_by: by,
        approved_by: None,
        reason: reason.to_owned(),
        used: false,
        expires_ms: now_ms.saturating_add(APPROVAL_MS),
    };
    APPROVALS.put(txn, &number, &row);
    waits(number)
}

fn approve(txn: &mut Txn<'_>, by: u64, number: u64) -> ApplyResult {
    revoked_operators::check(txn, by)?;
    let now_ms = cluster_time_ms(txn)?;
    let row = APPROVALS.get(txn, &number)?;
    let row = row.filter(|row| now_ms < row.expires_ms);
    let row = row.ok_or(Refusal::NoSuchRequest)?;
    if row.approved_by.is_some() {
        return Ok(Reply::Done);
    }
    if row.requested_by == by {
        return waits(number);
    }
    // What the approval allows happens at once, but for access keys and lost objects.
    let is_done = !matches!(
        row.subject,
        ApprovalSubject::AddKey { .. } | ApprovalSubject::GiveUp { .. }
    );
    if row.subject == ApprovalSubject::OneOperator {
        TWO_OPERATORS.delete(txn, &());
    }
    let approved = ApprovalRow {
        approved_by: Some(by),
        used: is_done,
        expires_ms: now_ms.saturating_add(APPROVAL_MS),
        ..row
    };
    APPROVALS.put(txn, &number, &approved);
    Ok(Reply::Done)
}

/// Whether the other operator can be shown this reason. A control character could move the terminal's cursor, and show
/// something else.
pub(in crate::apply) fn is_reason(reason: &str, longest: usize) -> bool {
    !reason.is_empty() && reason.len() <= longest && !reason.contains(char::is_control)
}

/// Asks for something as one of two operators. Returns `None` if another one has asked for the same: the caller does it
/// now. Otherwise, returns the reply.
pub(in crate::apply) fn decide(
    txn: &mut Txn<'_>,
    by: u64,
    subject: &ApprovalSubject,
    reason: &str,
) -> Result<Option<Reply>, ApplyError> {
    let requested = request(txn, by, subject, reason)?;
    let Reply::Ids { first: number, .. } = requested else {
        return Ok(Some(requested));
    };
    let approved = approve(txn, by, number)?;
    Ok(Some(approved).filter(|reply| *reply != Reply::Done))
}

/// The two operators of what [`decide`] has just let `by` do.
pub(in crate::apply) fn both(
    rows: &impl Rows,
    by: u64,
    subject: &ApprovalSubject,
) -> Result<[u64; 2], StoreError> {
    let request = just_approved(rows, by, subject)?;
    Ok([request.map_or(by, |row| row.requested_by), by])
}

/// The reason that the first of them has given.
pub(in crate::apply) fn first_reason(
    rows: &impl Rows,
    by: u64,
    subject: &ApprovalSubject,
) -> Result<Option<String>, StoreError> {
    let request = just_approved(rows, by, subject)?;
    Ok(request.map(|row| row.reason).filter(|it| !it.is_empty()))
}

fn just_approved(
    rows: &impl Rows,
    by: u64,
    subject: &ApprovalSubject,
) -> Result<Option<ApprovalRow>, StoreError> {
    let mut requests = all(rows)?.into_iter().map(|(_, row)| row);
    Ok(requests.rfind(|row| row.subject == *subject && row.approved_by == Some(by)))
}

/// Uses up the approval of a key that is about to be created, if the key needs one.
pub(in crate::apply) fn use_for_key(
    txn: &mut Txn<'_>,
    key: &AccessKeyInfo,
    user_id: &str,
) -> Result<(), ApplyError> {
    let is_free = key.label == Label::default() || !TWO_OPERATORS.contains(txn, &())?;
    let trusts_users = feature_level::of_cluster(txn)? < feature_level::OWN_KEYS;
    if is_free || trusts_users && has_as_much(txn, key)? {
        return Ok(());
    }
    let (user, label) = (key.user.clone(), key.label.clone());
    let subject = ApprovalSubject::AddKey { user, label };
    let now_ms = cluster_time_ms(txn)?;
    let approved = all(txn)?.into_iter().find(|(_, row)| {
        let counts = row.approved_by.is_some() && !row.used && now_ms < row.expires_ms;
        counts && row.subject == subject && row.user_id.as_deref() == Some(user_id)
    });
    let Some((number, row)) = approved else {
        let (user, label) = (key.user.clone(), key.label.clone());
        return Err(Refusal::NotApproved { user, label }.into());
    };
    APPROVALS.put(txn, &number, &ApprovalRow { used: true, ..row });
    Ok(())
}

/// Whether the user has an active key that opens everything that the new one would.
fn has_as_much(rows: &impl Rows, key: &AccessKeyInfo) -> Result<bool, StoreError> {
    for row in USER_KEYS.scan(rows, &key.user.bytes()) {
        let (_, id) = row?;
        if let Some(AccessKeyRow::Held { key: held, .. }) = ACCESS_KEYS.get(rows, &id)?
            && held.state == AccessKeyState::Active
            && held.label.dominates(&key.label)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn all(rows: &impl Rows) -> Result<Vec<(u64, ApprovalRow)>, StoreError> {
    APPROVALS.entries(rows, &[]).collect()
}
