//! The versions that an entry touches, before and after it. A version moves between two tables: the objects that keys
//! show, and everything else that the bucket keeps.

use crate::chronicle::Entry;
use metadata::tables::{CLOCK, ClockRow, HEADS, HeadRow, KeptVersion, OLD_VERSIONS};
use std::collections::BTreeMap;
use types::VersionId;

/// A version in one of the two tables.
pub(super) struct Kept {
    /// The row key of its object.
    pub(super) key: Vec<u8>,
    pub(super) version: KeptVersion,
    /// Whether it is the current version.
    pub(super) current: bool,
}

impl Kept {
    /// Its row, if it has data.
    pub(super) fn object(&self) -> Option<&HeadRow> {
        match &self.version {
            KeptVersion::Object(head) => Some(head),
            KeptVersion::DeleteMarker(_) => None,
        }
    }
}

pub(super) type Versions = BTreeMap<VersionId, Kept>;

/// The versions in the rows that an entry changes: before it, and after it.
pub(super) fn touched(entry: &Entry<'_>) -> (Versions, Versions) {
    let (mut before, mut after) = (Versions::new(), Versions::new());
    for (key, now) in entry.rows_of(&HEADS) {
        let old = HEADS.scan(entry.before, key).next();
        let old = old.map(|row| row.expect("a row of ours").1);
        for (head, versions) in [(old, &mut before), (now, &mut after)] {
            if let Some(head) = head {
                let version = KeptVersion::Object(head);
                add(versions, key, version, true);
            }
        }
    }
    for (key, now) in entry.rows_of(&OLD_VERSIONS) {
        let old = OLD_VERSIONS.scan(entry.before, key).next();
        let old = old.map(|row| row.expect("a row of ours").1);
        // The last number is the revision of the version.
        let object = &key[..key.len() - 8];
        for (row, versions) in [(old, &mut before), (now, &mut after)] {
            if let Some(row) = row {
                add(versions, object, row.version, row.superseded.is_none());
            }
        }
    }
    (before, after)
}

fn add(versions: &mut Versions, key: &[u8], version: KeptVersion, current: bool) {
    let kept = Kept {
        key: key.to_vec(),
        version,
        current,
    };
    versions.insert(kept.version.id(), kept);
}

/// Cluster time before an entry.
pub(super) fn clock(entry: &Entry<'_>) -> ClockRow {
    let clock = CLOCK.get(entry.before, &()).expect("a row of ours");
    clock.unwrap_or_default()
}
