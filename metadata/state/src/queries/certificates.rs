//! The certificates that the cluster has registered.

use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{CERTIFICATES, CertificateRow, TableKey};
use messages::certificates::{CertificateRole as Role, KeyDigest};

/// A role, and the number of a server or a person in it.
pub type CertificateHolder = (Role, u64);

/// The registered certificates of a holder, with their keys.
pub fn certificates_of(
    rows: &impl Rows,
    holder: CertificateHolder,
) -> Result<Vec<(KeyDigest, CertificateRow)>, StoreError> {
    CERTIFICATES
        .entries(rows, &holder.bytes())
        .map(|row| row.map(|((_, key), row)| (key, row)))
        .collect()
}
