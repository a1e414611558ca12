//! A revoked operator is not one of two. A certificate is revoked because somebody else may have used it.
//!
//! ```text
//! a request that the operator has made                   is removed
//! an approval by two operators that is not used yet      waits for a second operator again
//! what two operators have done                           stays
//! ```

use crate::apply::ApplyError;
use crate::feature_level;
use crate::queries::certificates::certificates_of;
use crate::reply::Refusal;
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{APPROVALS, ApprovalRow, DOWNTIME, DowntimeRow};
use messages::certificates::CertificateRole;

/// Refuses a revoked operator, whose call may have been accepted just before the revocation.
pub(in crate::apply) fn check(rows: &impl Rows, operator: u64) -> Result<(), ApplyError> {
    match is_revoked(rows, operator)? {
        true => Err(Refusal::NotAdmitted.into()),
        false => Ok(()),
    }
}

/// Takes the revoked operators out of everything that is not done yet. A new certificate with the same number does not
/// bring it back.
pub(in crate::apply) fn forget_requests(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    let requests: Vec<_> = APPROVALS.entries(txn, &[]).collect::<Result<_, _>>()?;
    for (number, row) in requests.into_iter().filter(|(_, row)| !row.used) {
        let operators = [Some(row.requested_by), row.approved_by];
        let mut left = Vec::new();
        for operator in operators.into_iter().flatten() {
            if !is_revoked(txn, operator)? {
                left.push(operator);
            }
        }
        match left[..] {
            [] => APPROVALS.delete(txn, &number),
            [requested_by] if row.approved_by.is_some() => {
                let waiting = ApprovalRow {
                    requested_by,
                    approved_by: None,
                    ..row
                };
                APPROVALS.put(txn, &number, &waiting);
            }
            _ => {}
        }
    }
    // The row stays, so that its number is not used again.
    if let Some(row) = DOWNTIME.get(txn, &())?
        && row.approved_by.is_none()
        && is_revoked(txn, row.proposed_by)?
    {
        let expired = DowntimeRow {
            expires_ms: 0,
            ..row
        };
        DOWNTIME.put(txn, &(), &expired);
    }
    Ok(())
}

fn is_revoked(rows: &impl Rows, operator: u64) -> Result<bool, StoreError> {
    if feature_level::of_cluster(rows)? < feature_level::REVOKED_REQUESTS {
        return Ok(false);
    }
    let noted = certificates_of(rows, (CertificateRole::Operator, operator))?;
    Ok(!noted.is_empty() && noted.iter().all(|(_, row)| row.withdrawn.is_some()))
}
