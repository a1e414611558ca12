//! The records that the destructions of this cluster name, by their keys.

use super::Transfers;
use messages::metadata::MetadataError;
use metadata_core::keyring::targets::DestroyedTarget;
use metadata_state::tables::{DESTRUCTIONS, DestructionRow};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::id::BucketId;
use types::name::ObjectKey;

/// Lists are too long to be opened for each question. By the destruction's number, and whether it has begun.
pub(super) type OpenedLists = BTreeMap<(u64, bool), Arc<[DestroyedTarget]>>;

/// All destructions, the oldest first.
pub(crate) struct NamedRecords(Vec<(u64, DestructionRow, Arc<[DestroyedTarget]>)>);

#[derive(Clone, Copy)]
pub(crate) struct NamedRecord<'a> {
    /// The number of the destruction, and the record's place there.
    pub(crate) at: (u64, u32),
    pub(crate) named: &'a DestroyedTarget,
    /// The destruction has got past this record.
    pub(crate) has_deleted: bool,
    pub(crate) is_done: bool,
}

impl Transfers {
    pub(crate) async fn named_records(&self) -> Result<NamedRecords, MetadataError> {
        let rows = self.core.read(|store| {
            DESTRUCTIONS
                .entries(store, &[])
                .collect::<Result<Vec<_>, _>>()
        });
        let (mut all, mut lists) = (Vec::new(), OpenedLists::new());
        for (number, row) in rows.await? {
            let key = (number, row.begun.is_some());
            let known = self.opened_lists.lock().get(&key).cloned();
            let targets = match known {
                Some(targets) => targets,
                None => self.core.named_targets(number).await?.targets.into(),
            };
            if row.list.is_some() {
                lists.insert(key, Arc::clone(&targets));
            }
            all.push((number, row, targets));
        }
        *self.opened_lists.lock() = lists;
        Ok(NamedRecords(all))
    }
}

impl NamedRecords {
    /// The oldest first. Without a key: all of the bucket.
    pub(crate) fn of(&self, bucket: BucketId, key: Option<&ObjectKey>) -> Vec<NamedRecord<'_>> {
        let mut records = Vec::new();
        for (number, row, targets) in &self.0 {
            let order =
                |it: &DestroyedTarget| key.map(|key| it.target.cmp_to_record((bucket, key)));
            let first = targets.partition_point(|it| order(it).is_some_and(|it| it.is_lt()));
            let end = targets.partition_point(|it| order(it).is_none_or(|it| it.is_le()));
            for (index, named) in (0..).skip(first).zip(&targets[first..end]) {
                if named.target.is_record() && named.target.bucket() == bucket {
                    records.push(NamedRecord {
                        at: (*number, index),
                        named,
                        has_deleted: row.begun.is_some() || index < row.gone,
                        is_done: row.ended.is_some(),
                    });
                }
            }
        }
        records
    }

    pub(crate) fn has_members_left(&self, bucket: BucketId) -> bool {
        let open = self.0.iter().filter(|it| it.1.begun.is_none());
        let mut left = open.flat_map(|(_, row, targets)| targets.iter().skip(row.gone as usize));
        left.any(|it| {
            it.target.bucket() == bucket && matches!(it.target.record(), Some((_, Some(_))))
        })
    }

    /// Those of destructions after the number `after` that name this record, or all of its shard.
    pub(super) fn taking(
        &self,
        bucket: BucketId,
        (key, member): (&ObjectKey, Option<&String>),
        after: u64,
    ) -> Vec<NamedRecord<'_>> {
        let mut records = self.of(bucket, Some(key));
        records.retain(|it| it.at.0 > after && (it.member().is_none() || it.member() == member));
        records
    }
}

impl NamedRecord<'_> {
    pub(crate) fn member(&self) -> Option<&String> {
        self.named.target.record()?.1
    }
}
