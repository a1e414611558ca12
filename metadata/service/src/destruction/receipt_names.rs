//! The names that a receipt has beside its records: the copies that went, and what stays.

use super::equals::Match;
use messages::resolution::{Fate, ResolvedName};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{ERASED_NAMES, TableKey};
use std::collections::BTreeMap;
use types::codec;

/// Of the encoded names of one record. A command has its sealed row twice when it is sealed again.
const RECORD_BYTES: usize = 32 << 10;

/// What a search has found to stay, by the places of records. Each object version is named once.
#[derive(Default)]
pub(super) struct StayingNames(BTreeMap<u32, OfRecord>);

#[derive(Clone, Default)]
pub(super) struct OfRecord {
    pub(super) names: Vec<ResolvedName>,
    pub(super) has_more: bool,
    bytes: usize,
}

impl StayingNames {
    /// Names it with the first of these records that has room.
    pub(super) fn note(
        &mut self,
        found: &Match,
        fate: Fate,
        records: impl IntoIterator<Item = u32>,
    ) {
        let object = &found.object;
        let name = ResolvedName {
            bucket: Some(object.name.clone()),
            id: Some(object.bucket),
            key: Some(object.key.clone()),
            versions: vec![object.head.version],
            ..ResolvedName::new(fate)
        };
        let (bytes, mut last) = (codec::encode(&name).len(), None);
        for index in records {
            let record = self.0.entry(index).or_default();
            if record.bytes + bytes <= RECORD_BYTES {
                record.bytes += bytes;
                return record.names.push(name);
            }
            last = Some(index);
        }
        if let Some(index) = last {
            self.0.entry(index).or_default().has_more = true;
        }
    }

    pub(super) fn of(&self, index: u32) -> OfRecord {
        self.0.get(&index).cloned().unwrap_or_default()
    }
}

impl OfRecord {
    /// With the names that the erasure of the record has noted.
    pub(super) fn with_erased(mut self, store: &Store, at: (u64, u32)) -> Result<Self, StoreError> {
        for row in ERASED_NAMES.scan(store, &at.bytes()) {
            self.names.push(row?.1);
        }
        self.names
            .sort_by(|a, b| (a.fate, &a.bucket, &a.key).cmp(&(b.fate, &b.bucket, &b.key)));
        self.has_more |= keep_within(&mut self.names, &mut { RECORD_BYTES });
        Ok(self)
    }
}

/// Keeps the first names, as far as there is room for their encoded bytes. Returns whether any is left out.
pub(crate) fn keep_within(names: &mut Vec<ResolvedName>, room: &mut usize) -> bool {
    let first_left_out = names.iter().position(|name| {
        let left = room.checked_sub(codec::encode(name).len());
        *room = left.unwrap_or_default();
        left.is_none()
    });
    names.truncate(first_left_out.unwrap_or(names.len()));
    first_left_out.is_some()
}
