//! Which certificates count: they are registered, and withdrawn.
//!
//! ```text
//! made by a metadata server, or renewed ------------> registered --withdrawn--> never again
//! from before level 7, used while its role is open -^
//! ```
//!
//! At first every role is open: whoever has the authority's key belongs to the cluster. The first metadata server that
//! is removed still knows that key. From then on an operator's certificate counts only if it was registered before, or
//! if a remaining metadata server makes it.

use super::revoked_operators;
use crate::apply::{ApplyResult, level_checks};
use crate::command::{CertificateCommand, CertificateEvidence};
use crate::feature_level;
use crate::queries::certificates::{CertificateHolder, certificates_of};
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{CERTIFICATE_TRUST, CERTIFICATES, CertificateRow, TableKey, TrustRow};
use messages::admin::ServerRole;
use messages::certificates::{CertificateRole as Role, KeyDigest};
use messages::metadata::WallTime;
use types::id::NodeId;

/// Most certificates of one holder that count because of renewals. A holder whose disk is full renews again and again.
pub const MAX_RENEWED_CERTIFICATES: usize = 4;
/// How long a server's certificate is valid.
const CERTIFICATE_LIFETIME_MS: u64 = 90 * 24 * 3_600_000;
/// No certificate has this key. A row under it says that the holder had no certificate when all of them were withdrawn.
const NO_KEY: KeyDigest = KeyDigest([0; 32]);

pub(in crate::apply) fn apply(
    txn: &mut Txn<'_>,
    wall: WallTime,
    command: &CertificateCommand,
) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::CERTIFICATES)?;
    let (CertificateCommand::Note { role, .. } | CertificateCommand::Withdraw { role, .. }) =
        *command;
    if role == Role::Auditor {
        level_checks::require_cluster_level(txn, feature_level::AUDITORS)?;
    }
    match *command {
        CertificateCommand::Note {
            role,
            number,
            key,
            expires,
            evidence,
        } => {
            let row = CertificateRow {
                noted: wall,
                expires,
                withdrawn: None,
            };
            note(txn, (role, number), key, row, evidence)
        }
        CertificateCommand::Withdraw { role, number } => withdraw(txn, wall, (role, number)),
    }
}

/// Whether a genuine certificate that its holder shows counts.
fn counts(
    txn: &Txn<'_>,
    holder: CertificateHolder,
    noted: &[(KeyDigest, CertificateRow)],
    shown: KeyDigest,
) -> Result<bool, StoreError> {
    if let Some((_, row)) = noted.iter().find(|(known, _)| *known == shown) {
        return Ok(row.withdrawn.is_none());
    }
    if !holder.0.is_person() {
        // The first one that the server shows is taken for the server's own.
        return Ok(noted.is_empty());
    }
    let any_withdrawn = noted.iter().any(|(_, row)| row.withdrawn.is_some());
    Ok(!any_withdrawn && !trust(txn)?.is_closed())
}

fn note(
    txn: &mut Txn<'_>,
    holder: CertificateHolder,
    key: KeyDigest,
    row: CertificateRow,
    evidence: CertificateEvidence,
) -> ApplyResult {
    let noted = certificates_of(txn, holder)?;
    if let Some((_, row)) = noted.iter().find(|(known, _)| *known == key) {
        return match row.withdrawn {
            Some(_) => Err(Refusal::NotAdmitted.into()),
            None => Ok(Reply::Done),
        };
    }
    let shown = match evidence {
        CertificateEvidence::Made => None,
        CertificateEvidence::Used => Some(key),
        CertificateEvidence::Renewed { shown } => Some(shown),
    };
    if let Some(shown) = shown
        && !counts(txn, holder, &noted, shown)?
    {
        return Err(Refusal::NotAdmitted.into());
    }
    if let CertificateEvidence::Renewed { shown } = evidence {
        let others = noted.iter();
        let others = others.filter(|(known, row)| *known != shown && row.withdrawn.is_none());
        let mut others: Vec<_> = others.map(|(known, row)| (row.expires, *known)).collect();
        others.sort_unstable();
        let too_many = (others.len() + 2).saturating_sub(MAX_RENEWED_CERTIFICATES);
        for (_, old) in &others[..too_many] {
            CERTIFICATES.delete(txn, &(holder, *old));
        }
    }
    CERTIFICATES.put(txn, &(holder, key), &row);
    raise_trust_version(txn)?;
    Ok(Reply::Done)
}

fn trust(rows: &impl Rows) -> Result<TrustRow, StoreError> {
    Ok(CERTIFICATE_TRUST.get(rows, &())?.unwrap_or_default())
}

/// Raises the version, so that every server fetches the list again. Before level 7 there is no list.
pub(in crate::apply) fn raise_trust_version(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    if feature_level::of_cluster(txn)? >= feature_level::CERTIFICATES {
        let row = trust(txn)?;
        let version = row.version + 1;
        CERTIFICATE_TRUST.put(txn, &(), &TrustRow { version, ..row });
    }
    Ok(())
}

fn withdraw(txn: &mut Txn<'_>, wall: WallTime, holder: CertificateHolder) -> ApplyResult {
    let mut noted = certificates_of(txn, holder)?;
    if noted.is_empty() {
        let row = CertificateRow {
            noted: wall,
            expires: wall,
            withdrawn: None,
        };
        noted.push((NO_KEY, row));
    }
    for (key, row) in noted {
        if row.withdrawn.is_none() {
            let withdrawn = Some(wall);
            CERTIFICATES.put(txn, &(holder, key), &CertificateRow { withdrawn, ..row });
        }
    }
    raise_trust_version(txn)?;
    revoked_operators::forget_requests(txn)?;
    Ok(Reply::Done)
}

/// Forgets the certificates that a removed token has made.
pub(in crate::apply) fn forget_token(txn: &mut Txn<'_>, token: u64) -> Result<(), StoreError> {
    let holder = (Role::Joiner, token);
    for (key, _) in certificates_of(txn, holder)? {
        CERTIFICATES.delete(txn, &(holder, key));
    }
    Ok(())
}

/// Closes the roles when a metadata server is removed, because its folder holds the authority's key.
pub(in crate::apply) fn close_trust(txn: &mut Txn<'_>, wall: WallTime) -> Result<(), StoreError> {
    let row = trust(txn)?;
    if feature_level::of_cluster(txn)? >= feature_level::CERTIFICATES && !row.is_closed() {
        let closed = Some(wall);
        CERTIFICATE_TRUST.put(txn, &(), &TrustRow { closed, ..row });
    }
    Ok(())
}

/// Forgets the servers' certificates after a restore, since they may have been renewed after the backup. The first key
/// that each server uses is registered again.
pub(crate) fn forget_server_certificates(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    for role in [Role::Storage, Role::Gateway, Role::Metadata] {
        let rows: Vec<_> = CERTIFICATES
            .entries(txn, &role.bytes())
            .collect::<Result<_, _>>()?;
        for (key, _) in rows {
            CERTIFICATES.delete(txn, &key);
        }
    }
    Ok(())
}

/// Registers the key with which a server has joined.
pub(in crate::apply) fn record_join(
    txn: &mut Txn<'_>,
    wall: WallTime,
    (role, node): (ServerRole, NodeId),
    key: [u8; 32],
) -> Result<(), StoreError> {
    let role = match role {
        ServerRole::Storage => Role::Storage,
        ServerRole::Gateway => Role::Gateway,
        ServerRole::Metadata => Role::Metadata,
    };
    if feature_level::of_cluster(txn)? >= feature_level::CERTIFICATES {
        let row = CertificateRow {
            noted: wall,
            // The certificate is signed after this, and is valid for this long.
            expires: WallTime(wall.0.saturating_add(CERTIFICATE_LIFETIME_MS)),
            withdrawn: None,
        };
        CERTIFICATES.put(txn, &((role, node.get()), KeyDigest(key)), &row);
        raise_trust_version(txn)?;
    }
    Ok(())
}
