//! Compares objects of one length by what is known of their bytes. No server reads an object for this.
//!
//! Clients choose part sizes, checksums and encryptions. So two uploads of one file may have no kind of digest in common,
//! and then nothing tells whether they are equal.

use super::Objects;
use crate::transfers::held_requests::sums_of;
use messages::metadata::MetadataError;
use metadata_core::keyring::sealed_values::PartFacts;
use metadata_state::tables::HeadRow;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use types::attributes::{Attributes, Checksum, ChecksumKind, CrcCombiner, MarkCheck};
use types::{BucketId, ObjectKey};

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fingerprint {
    /// By their kinds. Equal bytes have equal digests of one kind.
    pub(crate) digests: BTreeMap<String, String>,
    /// The parts of its first ETag, if that depends on the bytes.
    parts: Option<u32>,
    /// The digests of a rewritten shard say nothing of the members that it once had.
    is_rewritten: bool,
}

/// All that decides whether two objects can be compared.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DigestKinds {
    kinds: BTreeSet<String>,
    parts: Option<u32>,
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
    fn of(attributes: &Attributes, parts: &[PartFacts]) -> Self {
        let mut digests = BTreeMap::new();
        let short = |bytes: &[u8]| hex::encode(&Sha256::digest(bytes)[..16]);
        for (sum, layout) in comparable_checksums(&attributes.checksums, parts) {
            let kind = match layout.is_empty() {
                true => format!("{:?}", sum.algorithm),
                false => format!("{:?} of {}", sum.algorithm, short(&layout)),
            };
            digests.insert(kind, hex::encode(&sum.value));
        }
        for sum in sums_of(attributes) {
            let kind = if sum.len() == 32 { "Md5" } else { "Sha256" };
            digests.insert(kind.to_owned(), sum);
        }
        let has_md5 = attributes.encryption.is_none();
        // The object's own ETag may be carried over from another store, with other parts.
        if has_md5 && !parts.is_empty() {
            let etags = String::from_iter(parts.iter().map(|it| it.etag.as_str()));
            let kind = format!("ETags of {}", short(&layout_of(parts)));
            digests.insert(kind, short(etags.as_bytes()));
        }
        let count = attributes.first_etag().split_once('-');
        Self {
            digests,
            parts: (count.map_or(Some(0), |it| it.1.parse().ok())).filter(|_| has_md5),
            is_rewritten: attributes.erased.is_some(),
        }
    }

    /// Whether a digest differs. That counts for more than an equal one, which may be a CRC.
    pub(crate) fn contradicts(&self, other: &Self) -> bool {
        let mut all = self.digests.iter();
        all.any(|(kind, own)| other.digests.get(kind).is_some_and(|it| it != own))
    }

    pub(crate) fn kinds(&self) -> DigestKinds {
        DigestKinds {
            kinds: self.digests.keys().cloned().collect(),
            parts: self.parts,
            is_rewritten: self.is_rewritten,
        }
    }
}

impl DigestKinds {
    /// Of a rewritten shard only the first ETag counts. Its parts are gone, so their number has to do for their lengths.
    pub(crate) fn can_be_compared(&self, other: &Self) -> bool {
        match self.is_rewritten || other.is_rewritten {
            true => self.parts.is_some() && self.parts == other.parts,
            false => !self.kinds.is_disjoint(&other.kinds),
        }
    }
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
            all.push((sum, layout_of(parts)));
        }
    }
    all
}

fn layout_of(parts: &[PartFacts]) -> Vec<u8> {
    let lengths = parts.iter().map(|it| it.length.get());
    lengths.flat_map(u64::to_be_bytes).collect()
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
