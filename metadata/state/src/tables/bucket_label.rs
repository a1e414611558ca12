//! The labels that a bucket had, for what was sealed under them.

use super::BucketRow;
use crate::tables::namespace::EarlierLabel;
use types::Label;

/// Digests of all labels of a bucket. The key of a piece is wrapped for the label that the bucket had then.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LabelDigests {
    present: [u8; 32],
    earlier: Vec<EarlierLabel>,
}

impl LabelDigests {
    /// The label that the bucket has now.
    pub fn present(&self) -> [u8; 32] {
        self.present
    }

    /// The label that the bucket had when this version of its key was in use.
    pub fn under(&self, kek_version: u32) -> [u8; 32] {
        let mut earlier = self.earlier.iter();
        let found = earlier.find(|label| kek_version <= label.last_kek);
        found.map_or(self.present, |label| label.digest)
    }

    /// Whether the bucket has this label, or had it.
    pub fn include(&self, label: &Label) -> bool {
        let digest = label.digest();
        self.present == digest || self.earlier.iter().any(|earlier| earlier.digest == digest)
    }
}

impl BucketRow {
    pub fn label_digests(&self) -> LabelDigests {
        LabelDigests {
            present: self.bucket.label.digest(),
            earlier: self.earlier_labels.clone(),
        }
    }
}
