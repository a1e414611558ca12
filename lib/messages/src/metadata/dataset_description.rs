//! What a data set version says about itself: its identity, its card, and where it comes from.

use super::{DescriptionDigest, Input, MAX_INPUTS, WallTime};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt;
use std::str::FromStr;
use types::codec::is_default;

/// The longest card.
pub const MAX_CARD_BYTES: usize = 96 << 10;
/// The longest text about a source.
pub const MAX_SOURCE_BYTES: usize = 4 << 10;

/// Tells a data set version from every other one, also from a later one with its name. It is random, because the id of a
/// bucket would say how many buckets there are at all labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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
    /// The versions that it was made from. This field and the following ones need feature level 11.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub inputs: Vec<Input>,
    /// Who has named the version with these inputs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub declared_by: Option<String>,
    /// A run has also read data that was no version.
    #[serde(skip_serializing_if = "is_default")]
    pub unversioned: bool,
    /// The record of a run could not be read, or there were more inputs than fit.
    #[serde(skip_serializing_if = "is_default")]
    pub incomplete: bool,
    /// Random hex digits. Once they are gone with the version, its digest confirms no guess about its card or source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub salt: Option<String>,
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
            ("name of the person", &self.declared_by, 1 << 10),
            ("salt", &self.salt, 1 << 10),
        ] {
            if text.as_ref().is_some_and(|text| text.len() > limit) {
                return Err(format!("the {what} is longer than {} KiB", limit >> 10));
            }
        }
        match self.inputs.len() > MAX_INPUTS {
            true => Err(format!("there are more than {MAX_INPUTS} inputs")),
            false => Ok(()),
        }
    }

    /// Whether it says anything about what the version was made from.
    pub fn has_lineage(&self) -> bool {
        !self.inputs.is_empty() || self.unversioned || self.incomplete
    }

    pub fn input_identities(&self) -> Vec<DatasetIdentity> {
        self.inputs.iter().map(|it| it.identity).collect()
    }

    /// What a version that is made from this one keeps of it. It covers the digests of the inputs, and so all ancestors. It
    /// has no name and no label, which differ between sites, and no object, which an erasure may change. Manifests are
    /// checked against it, so it never changes.
    pub fn digest(&self, identity: DatasetIdentity) -> DescriptionDigest {
        let inputs = self.inputs.iter();
        let covered = (
            identity.to_string(),
            (&self.salt, &self.card, &self.source, &self.declared_by),
            self.parent.as_ref().map(|it| &it.identity),
            Vec::from_iter(inputs.map(|it| (it.identity.to_string(), it.digest, it.how))),
            (self.unversioned, self.incomplete),
        );
        let text = serde_json::to_vec(&covered).expect("text and numbers have a form in JSON");
        DescriptionDigest(Sha256::digest(text).into())
    }
}

impl DatasetIdentity {
    /// The identity of a version that was named below feature level 8. Its manifests have both arguments.
    pub fn derived(name: &str, created: WallTime) -> Self {
        let digest = Sha256::digest(format!("{name} {}", created.0));
        Self(*digest.first_chunk().expect("SHA-256 has 32 bytes"))
    }
}

impl AsRef<[u8]> for DatasetIdentity {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl FromStr for DatasetIdentity {
    type Err = hex::FromHexError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        hex::FromHex::from_hex(text).map(Self)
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
