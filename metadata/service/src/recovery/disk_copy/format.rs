//! What the files of the copy contain. Each is encoded by `types::codec`. All but the anchor are sealed blocks.
//!
//! Names have the digest of their file. So a tip that opens under the anchor's ring key vouches for everything that it
//! names, also for what is sealed under an earlier ring key that a removed server knows.

use bytes::Bytes;
use ca::{Credentials, Role, TextSignature};
use messages::disk_copy::{CopyEpoch, CopyFileName};
use messages::metadata::WallTime;
use messages::recovery::RecoveryKeyId;
use metadata_raft::{LogEntries, LogPosition};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};
use types::{ClusterId, DiskId, codec};

/// Keeps the signature of an anchor apart from those of receipts and lists.
const SIGNED_AS: &[u8] = b"anchor of the metadata's copy\n";

/// What a restore needs first. It changes only with the leader, the keys or the disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Anchor {
    pub(super) cluster: ClusterId,
    /// As in its name, so that it cannot be given a later one.
    pub(super) epoch: CopyEpoch,
    pub(super) serial: u64,
    pub(super) written: WallTime,
    /// The certificate of the authority, in PEM.
    pub(super) ca: String,
    pub(super) terms: AnchorTerms,
    /// [`crate::ClusterKeys`], sealed for the recovery key.
    pub(super) keys: Bytes,
    /// The leader's settings, wrapped as in a backup.
    pub(super) settings: Bytes,
}

/// An anchor is replaced when any of this changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AnchorTerms {
    /// The version of the ring key that seals its tips.
    pub(super) ring: u32,
    /// The oldest ring key among its keys.
    pub(super) oldest_ring: u32,
    pub(super) recovery_key: RecoveryKeyId,
    /// It counts once most of these disks have it.
    pub(super) disks: Vec<DiskId>,
    /// A tip counts once all of these have it.
    pub(super) tip_disks: Vec<DiskId>,
}

#[derive(Serialize, Deserialize)]
struct SignedAnchor {
    anchor: Bytes,
    certificate: Bytes,
    signature: Bytes,
}

impl Anchor {
    pub(super) fn sign(&self, credentials: &Credentials) -> Result<Vec<u8>, rustls::Error> {
        let anchor = codec::encode(self);
        let signed = credentials.sign(&[SIGNED_AS, &anchor].concat())?;
        Ok(codec::encode(&SignedAnchor {
            anchor: anchor.into(),
            certificate: signed.certificate.to_vec().into(),
            signature: signed.signature.into(),
        }))
    }

    /// The anchor in a file, and the fingerprint of its authority. `None` unless a metadata server of that authority has
    /// signed it under this name.
    pub(super) fn verify(name: &CopyFileName, file: &[u8]) -> Option<(Self, String)> {
        let signed: SignedAnchor = codec::decode(file).ok()?;
        let anchor: Self = codec::decode(&signed.anchor).ok()?;
        let authority = CertificateDer::from_pem_slice(anchor.ca.as_bytes()).ok()?;
        let signature = TextSignature {
            certificate: signed.certificate.to_vec().into(),
            signature: signed.signature.to_vec(),
        };
        let text = [SIGNED_AS, &signed.anchor].concat();
        let signer = signature.verify(&authority, &text, anchor.written.0 / 1000);
        let signer = signer.ok()?;
        let is_right = (signer.role, signer.cluster) == (Role::Metadata, anchor.cluster)
            && (anchor.epoch, anchor.serial) == (name.epoch, name.serial);
        is_right.then(|| (anchor, ca::fingerprint(&authority)))
    }
}

/// The end of the log. The newest tip describes the whole copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tip {
    pub(super) epoch: CopyEpoch,
    pub(super) serial: u64,
    /// The copy has everything that was acknowledged until then. `None` while it catches up.
    pub(super) complete_at: Option<WallTime>,
    /// The entry that a restore began from, while deletions are held since.
    pub(super) held_since: Option<u64>,
    pub(super) catalogue: CopyFileName,
    /// The earlier tips that have entries after the snapshot, in order.
    pub(super) pieces: Vec<Piece>,
    pub(super) entries: LogEntries,
    /// The last entry of the copy.
    pub(super) last: LogPosition,
}

/// A tip, as far as its entries are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Piece {
    pub(super) name: CopyFileName,
    pub(super) first: u64,
    pub(super) last: u64,
    /// Of the whole file.
    pub(super) bytes: u64,
}

impl Tip {
    /// The pieces of the next tip, given this one's name and length.
    pub(super) fn into_pieces(mut self, name: CopyFileName, bytes: usize) -> Vec<Piece> {
        self.pieces.extend(self.entries.first().map(|first| Piece {
            name,
            first: first.index,
            last: self.last.index,
            bytes: bytes as u64,
        }));
        self.pieces
    }
}

/// The blocks of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Catalogue {
    /// The last entry in the snapshot.
    pub(super) last: LogPosition,
    /// The oldest ring key that a recovery key got when it was taken. Each destruction raises it.
    pub(super) oldest_ring: u32,
    /// The files of rows, and then the manifest.
    pub(super) files: Vec<CataloguedFile>,
    /// The files from which it was joined.
    #[serde(skip)]
    pub(super) parts: Vec<CopyFileName>,
}

/// Stands in the place of a catalogue that is too long for one file. These files have its encoding, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CatalogueParts {
    pub(super) parts: Vec<CopyFileName>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CataloguedFile {
    pub(super) name: String,
    pub(super) blocks: Vec<CopyFileName>,
}

impl Catalogue {
    /// The further files of the catalogue whose own file has this content.
    pub(super) fn parts_of(content: &[u8]) -> Vec<CopyFileName> {
        codec::decode(content).map_or_else(|_| Vec::new(), |it: CatalogueParts| it.parts)
    }

    /// From the content of its own file, and those of its [parts](Self::parts_of).
    pub(super) fn join(content: &[u8], contents: &[Vec<u8>]) -> Option<Self> {
        let catalogue = match contents {
            [] => codec::decode(content),
            _ => codec::decode(&contents.concat()),
        };
        Some(Self {
            parts: Self::parts_of(content),
            ..catalogue.ok()?
        })
    }

    /// All files that a restore needs of the snapshot, besides the one that the tip names.
    pub(super) fn blocks(&self) -> impl Iterator<Item = CopyFileName> + '_ {
        self.files
            .iter()
            .flat_map(|file| &file.blocks)
            .chain(&self.parts)
            .copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::disk_copy::CopyFileKind;
    use serde::de::DeserializeOwned;

    fn check<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(name: &str, value: &T) {
        let stored = golden::check(env!("CARGO_MANIFEST_DIR"), name, &codec::encode(value));
        assert_eq!(codec::decode::<T>(&stored).unwrap(), *value);
    }

    /// Every later build must restore what lies on the disks.
    #[test]
    fn files_stay_the_same() {
        let (incarnation, entry, serial) = (1, 20, 3);
        let epoch = CopyEpoch { incarnation, entry };
        let name = CopyFileName::of(epoch, serial, CopyFileKind::Block, b"abc");
        let (term, leader, index) = (2, 1, 40);
        let last = LogPosition {
            term,
            leader,
            index,
        };
        let anchor = Anchor {
            cluster: ClusterId::new([7; 16]),
            epoch,
            serial,
            written: WallTime(2000),
            ca: "certificate".to_owned(),
            terms: AnchorTerms {
                ring: 2,
                oldest_ring: 1,
                recovery_key: RecoveryKeyId([9; 8]),
                disks: vec![DiskId::new(1), DiskId::new(2)],
                tip_disks: vec![DiskId::new(2)],
            },
            keys: "keys".into(),
            settings: "settings".into(),
        };
        check("disk-copy-anchor", &anchor);
        let tip = Tip {
            epoch,
            serial,
            complete_at: Some(WallTime(3000)),
            held_since: Some(10),
            catalogue: name,
            pieces: vec![Piece {
                name,
                first: 30,
                last: 40,
                bytes: 500,
            }],
            entries: LogEntries::default(),
            last,
        };
        check("disk-copy-tip", &tip);
        let files = vec![CataloguedFile {
            name: "snapshot".to_owned(),
            blocks: vec![name],
        }];
        check(
            "disk-copy-catalogue",
            &Catalogue {
                last,
                oldest_ring: 1,
                files,
                parts: Vec::new(),
            },
        );
        check(
            "disk-copy-catalogue-parts",
            &CatalogueParts { parts: vec![name] },
        );
    }
}
