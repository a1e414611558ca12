//! What a data set version says about itself: its identity, its card, and where it comes from.

use super::WallTime;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt;

/// The longest card.
pub const MAX_CARD_BYTES: usize = 96 << 10;
/// The longest text about a source.
pub const MAX_SOURCE_BYTES: usize = 4 << 10;

/// Tells a data set version from every other one, also from a later one with its name. It is random, because the id of a
/// bucket would say how many buckets there are at all labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatasetIdentity(#[serde(with = "serde_bytes")] pub [u8; 16]);

/// Frozen with a version, and sealed under the key of its bucket.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DatasetDescription {
    /// Licence, origin and purpose, as Markdown or Croissant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub card: Option<String>,
    /// What was imported or forked, in the words of whoever has named the version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The newest version of the same bucket and prefix when this one was named. The metadata server fills it in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<ParentDataset>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParentDataset {
    pub name: String,
    /// In hex.
    pub identity: String,
}

impl DatasetDescription {
    /// # Errors
    /// A part is too long. The text says which.
    pub fn check_lengths(&self) -> Result<(), String> {
        for (what, text, limit) in [
            ("card", &self.card, MAX_CARD_BYTES),
            ("source", &self.source, MAX_SOURCE_BYTES),
        ] {
            if text.as_ref().is_some_and(|text| text.len() > limit) {
                return Err(format!("the {what} is longer than {} KiB", limit >> 10));
            }
        }
        Ok(())
    }
}

impl DatasetIdentity {
    /// The identity of a version that was named below feature level 8. Its manifests have both arguments.
    pub fn derived(name: &str, created: WallTime) -> Self {
        let digest = Sha256::digest(format!("{name} {}", created.0));
        Self(*digest.first_chunk().expect("SHA-256 has 32 bytes"))
    }
}

impl fmt::Display for DatasetIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

/// A card may be classified, so it is never printed.
impl fmt::Debug for DatasetDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DatasetDescription(..)")
    }
}
