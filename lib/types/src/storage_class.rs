//! The storage classes of S3 that exist here, and the disks that each means.
//!
//! All of them can be read at once and have the same redundancy. S3's other classes promise what is not done here, or
//! make clients wait for a restore.

use crate::profile::DiskClass;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A storage class. Lifecycle rules move objects only to later ones in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StorageClass {
    /// On flash.
    #[serde(rename = "EXPRESS_ONEZONE")]
    ExpressOneZone,
    /// On the disks of the bucket's class.
    #[default]
    #[serde(rename = "STANDARD")]
    Standard,
    /// On spinning disks, like the following ones.
    #[serde(rename = "STANDARD_IA")]
    StandardIa,
    #[serde(rename = "ONEZONE_IA")]
    OneZoneIa,
    #[serde(rename = "GLACIER_IR")]
    GlacierIr,
}

impl StorageClass {
    pub const ALL: [Self; 5] = [
        Self::ExpressOneZone,
        Self::Standard,
        Self::StandardIa,
        Self::OneZoneIa,
        Self::GlacierIr,
    ];

    /// The class with this name in S3.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|class| class.name() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::ExpressOneZone => "EXPRESS_ONEZONE",
            Self::Standard => "STANDARD",
            Self::StandardIa => "STANDARD_IA",
            Self::OneZoneIa => "ONEZONE_IA",
            Self::GlacierIr => "GLACIER_IR",
        }
    }

    /// The disks of an object of this class, in a bucket of the class `bucket`.
    pub fn disks(self, bucket: DiskClass) -> DiskClass {
        match self {
            Self::ExpressOneZone => DiskClass::Flash,
            Self::Standard => bucket,
            Self::StandardIa | Self::OneZoneIa | Self::GlacierIr => DiskClass::Spinning,
        }
    }

    /// Whether it means spinning disks in every bucket.
    pub fn is_spinning(self) -> bool {
        self.disks(DiskClass::Flash) == DiskClass::Spinning
    }

    /// The class that keeps an object on the same disks, when it goes from a bucket of one class to one of another.
    #[must_use]
    pub fn carried(self, from: DiskClass, to: DiskClass) -> Self {
        match self.disks(from) {
            disks if disks == self.disks(to) => self,
            DiskClass::Flash => Self::ExpressOneZone,
            DiskClass::Spinning => Self::StandardIa,
        }
    }
}

impl fmt::Display for StorageClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_carried_class_means_the_same_disks() {
        for class in StorageClass::ALL {
            for (from, to) in DiskClass::ALL
                .into_iter()
                .flat_map(|a| DiskClass::ALL.map(|b| (a, b)))
            {
                let carried = class.carried(from, to);
                assert_eq!(carried.disks(to), class.disks(from));
                assert!(carried == class || from != to && class == StorageClass::Standard);
            }
        }
    }

    #[test]
    fn a_class_is_stored_under_its_name() {
        for class in StorageClass::ALL {
            assert_eq!(serde_json::json!(class), class.name());
        }
    }
}
