//! Compares objects of one length by what is known of their bytes. No server reads an object for this.
//!
//! Clients choose part sizes, checksums and encryptions. So two uploads of one file may have no kind of digest in common,
//! and then nothing tells whether they are equal.

use super::Objects;
use messages::metadata::MetadataError;
use messages::takedown::ListedSum;
use metadata_core::keyring::sealed_values::PartFacts;
use metadata_state::tables::HeadRow;
use serde::{Deserialize, Serialize};
use sha2::Digest;
use std::collections::BTreeMap;
use types::attributes::ChecksumAlgorithm::{Md5, Sha1, Sha256, Sha512};
use types::attributes::{Attributes, Checksum, ChecksumKind, CrcCombiner, MarkCheck};
use types::{BucketId, ObjectKey};

/// Digests by their kinds. Equal bytes have equal digests of one kind.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Fingerprint {
    /// An equal one proves that the bytes are equal.
    pub(crate) hashes: BTreeMap<String, String>,
    /// An equal one does not. The hashes of the xxHash family are among these.
    pub(crate) crcs: BTreeMap<String, String>,
    /// Whether its first ETag is an MD5.
    has_md5: bool,
    /// The digests of a rewritten shard say nothing of the members that it once had.
    is_rewritten: bool,
}

impl Objects {
    pub(crate) async fn fingerprint(
        &self,
        object: (BucketId, &ObjectKey),
        head: &HeadRow,
        attributes: &Attributes,
    ) -> Result<Fingerprint, MetadataError> {
        let parts = match self.parts_of(object, head).await {
            // It is then compared with fewer objects, and shown beside the others.
            Err(MetadataError::RowDamaged) => Vec::new(),
            parts => parts?,
        };
        Ok(Fingerprint::of(attributes, &parts))
    }
}

impl Fingerprint {
    pub(crate) fn of(attributes: &Attributes, parts: &[PartFacts]) -> Self {
        let mut own = Self {
            has_md5: attributes.encryption.is_none() && attributes.first_etag().len() == 32,
            is_rewritten: attributes.erased.is_some(),
            ..Self::of_sums(&sums_of(attributes))
        };
        for (sum, layout) in comparable_checksums(&attributes.checksums, parts) {
            let mut kind = format!("{:?}", sum.algorithm);
            if !layout.is_empty() {
                kind += &hex::encode(&sha2::Sha256::digest(layout)[..16]);
            }
            match sum.algorithm {
                Md5 | Sha1 | Sha256 | Sha512 => own.hashes.insert(kind, hex::encode(&sum.value)),
                _ => own.crcs.insert(kind, hex::encode(&sum.value)),
            };
        }
        own
    }

    /// From an MD5 and a SHA-256.
    pub(crate) fn of_sums(sums: &[String]) -> Self {
        let kind = |sum: &String| format!("{:?}", if sum.len() == 32 { Md5 } else { Sha256 });
        Self {
            hashes: sums.iter().map(|it| (kind(it), it.clone())).collect(),
            ..Self::default()
        }
    }

    /// Without the values.
    pub(crate) fn kinds(&self) -> Self {
        let mut kinds = self.clone();
        for value in kinds.hashes.values_mut().chain(kinds.crcs.values_mut()) {
            value.clear();
        }
        kinds
    }

    pub(crate) fn can_be_compared(&self, other: &Self) -> bool {
        if self.is_rewritten || other.is_rewritten {
            return self.has_md5 && other.has_md5;
        }
        self.hashes.keys().any(|it| other.hashes.contains_key(it))
            || self.crcs.keys().any(|it| other.crcs.contains_key(it))
    }
}

/// The MD5 and the SHA-256 of all its bytes, as far as they are known.
pub(crate) fn sums_of(object: &Attributes) -> Vec<String> {
    let md5 = (object.encryption.is_none() && object.etag.len() == 32).then(|| object.etag.clone());
    let sha256 = object
        .checksums
        .iter()
        .find(|it| (it.algorithm, it.kind) == (Sha256, ChecksumKind::FullObject));
    let sha256 = sha256
        .map(|it| hex::encode(&it.value))
        .or_else(|| object.declared_sha256.clone());
    md5.into_iter()
        .chain(sha256)
        .filter(|it| ListedSum::is_sum(it))
        .collect()
}

/// An object's checksums, and the CRCs that follow from its parts. A checksum of checksums depends on where the parts end,
/// so it comes with their lengths.
pub(super) fn comparable_checksums(
    checksums: &[Checksum],
    parts: &[PartFacts],
) -> Vec<(Checksum, Vec<u8>)> {
    let mut all = Vec::new();
    for sum in checksums.iter().cloned().chain(combined_crcs(parts)) {
        if sum.kind == ChecksumKind::FullObject {
            all.push((sum, Vec::new()));
        } else if !parts.is_empty() {
            let lengths = parts.iter().flat_map(|it| it.length.get().to_be_bytes());
            all.push((sum, lengths.collect()));
        }
    }
    all
}

/// The CRCs of all bytes, of each algorithm that every part has.
fn combined_crcs(parts: &[PartFacts]) -> Vec<Checksum> {
    let combine = |algorithm| {
        let mut crc = CrcCombiner::new(algorithm).filter(|_| !parts.is_empty())?;
        for part in parts {
            let sum = part.checksums.iter().find(|it| it.algorithm == algorithm)?;
            crc.append(&sum.value, part.length.get());
        }
        Some(Checksum {
            algorithm,
            kind: ChecksumKind::FullObject,
            value: crc.finish(),
        })
    };
    MarkCheck::OF_PARTS
        .into_iter()
        .filter_map(combine)
        .collect()
}
