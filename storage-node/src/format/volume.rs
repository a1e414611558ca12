//! Volumes: append-only files of shard records.
//!
//! ```text
//! open:   records … zeros that were allocated ahead
//! sealed: records … footer
//! ```
//!
//! Only the newest volume is open. It is sealed durably before the next one is created. Ids count up from 1, and
//! name the files.

use std::fmt;

/// Id of a volume. Each disk counts its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VolumeId(pub u32);

impl VolumeId {
    /// The first volume of a disk.
    pub const FIRST: Self = Self(1);

    /// The id of the next volume.
    ///
    /// # Panics
    /// After four billion volumes.
    #[must_use]
    pub fn next(self) -> Self {
        Self(
            self.0
                .checked_add(1)
                .expect("no disk has four billion volumes"),
        )
    }

    pub fn file_name(self) -> String {
        format!("volume-{:08x}", self.0)
    }

    /// The volume that has this file. `None` for any other file.
    pub fn of_file(name: &str) -> Option<Self> {
        let digits = name.strip_prefix("volume-")?;
        let id = Self(u32::from_str_radix(digits, 16).ok()?);
        (id.file_name() == name).then_some(id)
    }
}

impl fmt::Display for VolumeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file_name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_ids_are_one_to_one() {
        let id = VolumeId(0xab);
        assert_eq!(id.file_name(), "volume-000000ab");
        assert_eq!(VolumeId::of_file("volume-000000ab"), Some(id));
        for other in ["stamp", "volume-ab", "volume-000000AB", "volume-+00000ab"] {
            assert_eq!(VolumeId::of_file(other), None, "{other}");
        }
    }
}
