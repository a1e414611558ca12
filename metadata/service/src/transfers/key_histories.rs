//! What a bucket remembers about keys, for imports and transfers: marks and notes of erasure, equal contents, and in a
//! mirror, named keys.
//!
//! A record that was erased below feature level 11, or at the sender, has only its note. That goes with the last data set
//! version that has it.
//!
//! A sender sends everything again when the sites have no version in common. So what arrives with the length and first ETag
//! of a version that is approved for erasure counts as its copy. If the dates are equal too, this holds for any version of
//! the key, since operators may be about to approve it.

use super::Transfers;
use super::held_requests::ApprovedVersion;
use crate::objects::changes::completed;
use crate::objects::marks::KeyMarks;
use messages::metadata::{Arrival, KeyHistory, MetadataError, ObjectState, RecordIdentity};
use metadata_state::queries::datasets::{find_kept_or_head, find_shown, find_view};
use metadata_state::queries::erasure::heads_of;
use metadata_state::queries::erasure::key_timeline::KeyTimeline;
use metadata_state::queries::ring_seals::open_destruction;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{ERASED_VERSIONS, HeadRow, KeptHeadRow, MIRRORS};
use std::collections::BTreeMap;
use types::encryption::ObjectEncryption;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

const MAX_KEYS: usize = 1000;
/// The most contents of one key that are searched for a note. A mirror keeps thousands of a file that always changes.
const MAX_CONTENTS: usize = 500;
/// Keys that are read while no log entry is applied.
const KEYS_AT_ONCE: usize = 64;

/// The rows of a key.
struct KeyRows {
    arrival: Arrival,
    /// Those that may have a note or the content that arrives, the newest last.
    heads: Vec<HeadRow>,
    /// What a mirror shows, and whether that is still its own state.
    shown: Option<(HeadRow, bool)>,
    /// Its versions whose erasure waits. They may be gone already.
    approved: Vec<ApprovedVersion>,
}

impl Transfers {
    pub(crate) async fn key_histories(
        &self,
        bucket: BucketId,
        arrivals: Vec<Arrival>,
    ) -> Result<Vec<KeyHistory>, MetadataError> {
        if arrivals.len() > MAX_KEYS {
            return Err(MetadataError::Malformed(format!("at most {MAX_KEYS} keys")));
        }
        let mut named = BTreeMap::new();
        if arrivals.iter().any(|it| it.content.is_none()) {
            let records = self.named_records().await?;
            for Arrival { key, .. } in &arrivals {
                let last = records
                    .of(bucket, Some(key))
                    .into_iter()
                    .rfind(|it| it.has_deleted);
                named.extend(last.map(|it| (key.clone(), it.at.0)));
            }
        }
        let mut histories = Vec::new();
        for some in arrivals.chunks(KEYS_AT_ONCE).map(<[_]>::to_vec) {
            let keyring = self.core.keyring.clone();
            let read = move |store: &Store| {
                let marks = |it: &Arrival| KeyMarks::read(store, &keyring, (bucket, &it.key));
                let marks: Vec<_> = some.iter().map(marks).collect::<Result<_, _>>()?;
                Ok((key_rows(store, bucket, some)?, marks))
            };
            let (rows, marks) = self.core.read(read).await?;
            for (mut rows, marks) in rows.into_iter().zip(marks) {
                let digests = rows.arrival.digests.take();
                let erased_by = named.get(&rows.arrival.key).copied();
                let mut history = self.key_history(bucket, rows, erased_by).await?;
                if let Some(marks) = marks? {
                    history.marked_by = marks.destructions();
                    history.mark = digests.and_then(|it| marks.find(&it, &[]));
                }
                if !history.notes.is_empty()
                    || !history.marked_by.is_empty()
                    || erased_by.is_some()
                    || history.named_key.is_some()
                    || history.same_content.is_some()
                {
                    histories.push(history);
                }
            }
        }
        Ok(histories)
    }

    async fn key_history(
        &self,
        bucket: BucketId,
        KeyRows {
            arrival,
            heads,
            shown,
            approved,
        }: KeyRows,
        erased_by: Option<u64>,
    ) -> Result<KeyHistory, MetadataError> {
        let (mut notes, mut named_key, mut only_for) = (Vec::new(), None, None);
        let (Arrival { key, content, .. }, mut same_content) = (arrival, None);
        for head in heads {
            let attributes = self.objects.attributes(bucket, &key, &head).await?;
            // A later upload of the same bytes is an object of its own, unless they are about to be erased.
            if let Some((record, modified)) = &content
                && record.is_in(head.length.get(), &attributes)
                && (head.modified == *modified
                    || approved.iter().any(|it| it.version == head.version))
            {
                same_content = Some(head.version);
            }
            if attributes.erased.is_some() {
                notes.extend(self.note_with_version(bucket, &key, head).await?);
            }
        }
        if let Some((record, _)) = &content {
            same_content = self
                .approved_with(record, &approved)
                .await?
                .or(same_content);
        }
        if let Some((head, is_own)) = shown {
            let attributes = self.objects.attributes(bucket, &key, &head).await?;
            if let Some(ObjectEncryption::Named(used)) = attributes.encryption {
                (named_key, only_for) = (Some(used), (!is_own).then_some(attributes.etag));
            }
        }
        Ok(KeyHistory {
            key,
            notes,
            erased_by,
            named_key,
            only_for,
            same_content,
            marked_by: Vec::new(),
            mark: None,
        })
    }

    /// Also finds a version that has gone since its approval.
    async fn approved_with(
        &self,
        record: &RecordIdentity,
        approved: &[ApprovedVersion],
    ) -> Result<Option<VersionId>, MetadataError> {
        for it in approved {
            let held = self.held_record(it).await?;
            if held.is_some_and(|held| (held.length, &held.etag) == (record.length, &record.etag)) {
                return Ok(Some(it.version));
            }
        }
        Ok(None)
    }

    async fn note_with_version(
        &self,
        bucket: BucketId,
        key: &ObjectKey,
        head: HeadRow,
    ) -> Result<Option<(ObjectState, Option<u32>)>, MetadataError> {
        let object = (bucket, key.clone());
        let find = move |store: &Store| {
            let timeline = KeyTimeline::read(store, &object)?;
            if let Some(dataset) = timeline.datasets(store, head.version).next().transpose()? {
                let shown = find_kept_or_head(store, &dataset, &object.1)?;
                return Ok((
                    completed(store, bucket, &object.1, shown)?,
                    dataset.name.version_number(),
                ));
            }
            let (since, tags) = (head.shown_since(), None);
            Ok((Some(KeptHeadRow { since, head, tags }), None))
        };
        let (shown, number) = self.core.read(find).await?;
        Ok((self.objects.open_state(bucket, key, shown).await?).map(|state| (state, number)))
    }
}

fn key_rows(
    store: &Store,
    bucket: BucketId,
    arrivals: Vec<Arrival>,
) -> Result<Vec<KeyRows>, StoreError> {
    let view = match MIRRORS.get(store, &bucket)? {
        Some(mirror) => find_view(store, bucket)?.map(|view| (view.dataset, mirror.is_demoted)),
        None => None,
    };
    let open = open_destruction(store)?;
    let of_key = |arrival: Arrival| {
        let (key, length) = (
            &arrival.key,
            arrival.content.as_ref().map(|(it, _)| it.length),
        );
        let heads = heads_of(store, &(bucket, key.clone())).take(MAX_CONTENTS);
        let mut heads: Vec<HeadRow> = heads.collect::<Result<_, _>>()?;
        // A rewritten shard is one piece.
        heads.retain(|head| head.manifest.is_none() || Some(head.length.get()) == length);
        heads.sort_by_key(|head| head.born);
        let shown = match &view {
            Some((dataset, is_own)) => find_shown(store, dataset, key)?.map(|head| (head, *is_own)),
            None => None,
        };
        let mut approved = Vec::new();
        for it in ApprovedVersion::of_key(store, open.as_ref(), (bucket, key))? {
            // A copy of an erased version would be refused.
            if !ERASED_VERSIONS.contains(store, &it.version)? {
                approved.push(it);
            }
        }
        Ok(KeyRows {
            arrival,
            heads,
            shown,
            approved,
        })
    };
    arrivals.into_iter().map(of_key).collect()
}
