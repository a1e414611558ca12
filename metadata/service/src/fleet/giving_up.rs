//! Deletes object versions whose data is lost, and aborts such uploads, once two operators have asked for that.
//!
//! The records of missing shards only say where to look. A version is deleted if all disks answer, and these say of one
//! of its chunks that more shards are missing than it has parity, among them one with its bytes. A damaged shard is not
//! missing: the rest of it may still serve.

use super::unreadable_objects::{
    ANSWERED_WITHIN, DegradedGroups, RunJudge, SearchPosition, is_readable, page,
};
use super::wanted_chunks::chunks_with;
use super::{Fleet, unreadable_uploads};
use crate::recovery::disk_copy::disks::CopyDisks;
use crate::recovery::disk_copy::placement::DiskMap;
use messages::admin::UnreadableObject;
use messages::disk_copy::{CopyCall, CopyError};
use messages::metadata::MetadataError;
use messages::recovery::GiveUpStep;
use metadata_core::Core;
use metadata_state::command::{ApprovalCommand, ClusterCommand, Command, NamespaceCommand};
use metadata_state::queries::versions::VersionCursor;
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{GROUPS, REPLACEMENTS, UploadKey};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;
use types::id::BucketId;
use types::manifest::ChunkRun;
use types::name::ObjectKey;
use types::placement::Slot;
use types::{ByteCount, DiskId, Profile, ShardKey};

/// The stored shards of a chunk, of which `parity` may be lost.
struct SuspectChunk {
    shards: Vec<SuspectShard>,
    parity: usize,
}

struct SuspectShard {
    disk: DiskId,
    key: ShardKey,
    /// It has bytes of the version itself. A copied range may need only some shards of a chunk.
    is_read: bool,
}

/// Collects the chunks of the runs that are recorded as unreadable.
struct Suspects<'a>(&'a DegradedGroups, Mutex<Vec<SuspectChunk>>);

impl RunJudge for Suspects<'_> {
    fn is_readable(
        &self,
        store: &Store,
        blob: (Profile, ByteCount),
        run: &ChunkRun,
        bytes: &Range<u64>,
    ) -> Result<bool, StoreError> {
        let group = GROUPS.get(store, &run.group)?.ok_or(StoreError::Damaged)?;
        if !self.0.is_readable(store, blob, run, bytes)? {
            let chunks = chunks_with(blob, run, bytes).map(|chunk| {
                let shard = |(slot, disk): (Slot, DiskId)| SuspectShard {
                    disk,
                    key: ShardKey {
                        group: group.id,
                        chunk: chunk.id,
                        index: slot.0,
                    },
                    is_read: chunk.is_read_from(slot),
                };
                SuspectChunk {
                    shards: chunk.slots(&group).map(shard).collect(),
                    parity: group.profile.parity_shards(),
                }
            });
            self.1.lock().extend(chunks);
        }
        Ok(true)
    }
}

impl Fleet {
    /// Gives up the lost objects after a key, for a few seconds.
    pub(crate) async fn give_up(
        &self,
        disks: CopyDisks,
        (by, objects): (u64, u64),
        after: Option<(BucketId, ObjectKey)>,
    ) -> Result<GiveUpStep, MetadataError> {
        let disks = self.all_disks(disks).await?;
        let approval = |command| {
            self.core
                .propose(Command::Cluster(ClusterCommand::Approval(command)))
        };
        if let Reply::Ids { first, .. } = approval(ApprovalCommand::GiveUp { by, objects }).await? {
            return Ok(GiveUpStep::Waiting { request: first });
        }
        let mut search = Search {
            core: &self.core,
            groups: Arc::new(self.find_degraded_groups(None).await?),
            disks,
            began: Instant::now(),
            deleted: Vec::new(),
        };
        let among_uploads = after.as_ref().and_then(unreadable_uploads::position);
        let mut next = None;
        if among_uploads.is_none() {
            next = search.objects(after.as_ref()).await?;
        }
        if next.is_none() {
            next = search.uploads(among_uploads).await?;
        }
        if next.is_none() {
            approval(ApprovalCommand::EndGiveUp).await?;
        }
        let deleted = search.deleted;
        Ok(GiveUpStep::Deleted { deleted, next })
    }

    /// The disks that answer. Fails unless every disk does that is not being replaced. Also one without slots may have the last shards.
    async fn all_disks(
        &self,
        disks: CopyDisks,
    ) -> Result<(CopyDisks, DiskMap, Vec<DiskId>), MetadataError> {
        let fleet = self.core.read(DiskMap::read).await?;
        let listing = disks.list(&fleet).await;
        let mut absent = Vec::new();
        for disk in fleet.all().filter(|disk| !listing.contains_key(disk)) {
            if !self
                .core
                .read_few(move |rows| REPLACEMENTS.contains(rows, &disk))
                .await?
            {
                absent.push(disk.to_string());
            }
        }
        match absent.is_empty() {
            true => Ok((disks, fleet, listing.into_keys().collect())),
            false => Err(MetadataError::DisksUnchanged(format!(
                "{} may have the missing shards. Bring them back; or, if they are lost for good, replace or remove them",
                absent.join(", ")
            ))),
        }
    }
}

/// The work of one call. Its searches return the cursor of the next call if their time runs out.
struct Search<'r> {
    core: &'r Core,
    groups: Arc<DegradedGroups>,
    disks: (CopyDisks, DiskMap, Vec<DiskId>),
    began: Instant,
    deleted: Vec<UnreadableObject>,
}

impl Search<'_> {
    async fn objects(
        &mut self,
        after: Option<&(BucketId, ObjectKey)>,
    ) -> Result<Option<(BucketId, ObjectKey)>, MetadataError> {
        let from = after.map(VersionCursor::after_key);
        let mut from = from.unwrap_or_else(|| VersionCursor::at(Vec::new()));
        loop {
            let judge = Arc::clone(&self.groups);
            let (found, next) = self
                .core
                .read(move |store| page(store, &*judge, &from))
                .await?;
            let mut found = found.into_iter().peekable();
            while let Some(version) = found.next() {
                let (bucket, key) = version.key.clone();
                let give_up = NamespaceCommand::GiveUp {
                    bucket,
                    key,
                    version: version.head.version,
                    upload: None,
                };
                let walk = move |store: &Store, judge: &dyn RunJudge| {
                    is_readable(store, judge, &version.head)
                };
                if self.is_lost(walk).await? {
                    self.delete(give_up, version.object).await?;
                }
                let ends_key = found.peek().is_some_and(|next| next.key != version.key);
                if ends_key && self.is_late() {
                    return Ok(Some(version.key));
                }
            }
            from = match next {
                Some(SearchPosition::After(key)) if self.is_late() => return Ok(Some(key)),
                Some(next) => next.cursor(),
                None => return Ok(None),
            };
        }
    }

    async fn uploads(
        &mut self,
        mut from: Option<UploadKey>,
    ) -> Result<Option<(BucketId, ObjectKey)>, MetadataError> {
        loop {
            let judge = Arc::clone(&self.groups);
            let (found, next) = self
                .core
                .read(move |store| unreadable_uploads::page(store, &*judge, from.as_ref()))
                .await?;
            for upload in found {
                let ((bucket, key, _), id) = (upload.key, upload.id);
                let give_up = NamespaceCommand::GiveUp {
                    bucket,
                    key,
                    version: id,
                    upload: Some(upload.parts),
                };
                let walk = move |store: &Store, judge: &dyn RunJudge| {
                    unreadable_uploads::is_readable(store, judge, id)
                };
                if self.is_lost(walk).await? {
                    self.delete(give_up, upload.object).await?;
                }
            }
            let cursor = next.as_ref().and_then(unreadable_uploads::cursor);
            if next.is_none() || (self.is_late() && cursor.is_some()) {
                return Ok(cursor);
            }
            from = next;
        }
    }

    fn is_late(&self) -> bool {
        self.began.elapsed() >= ANSWERED_WITHIN
    }

    /// A locked version is refused, and stays.
    async fn delete(
        &mut self,
        give_up: NamespaceCommand,
        object: UnreadableObject,
    ) -> Result<(), MetadataError> {
        if self.core.propose_raw(Command::Namespace(give_up)).await? == Reply::Done {
            self.deleted.push(object);
        }
        Ok(())
    }

    /// `walk` shows a judge all runs of the version or the upload.
    async fn is_lost(
        &self,
        walk: impl FnOnce(&Store, &dyn RunJudge) -> Result<bool, StoreError> + Send + 'static,
    ) -> Result<bool, MetadataError> {
        let (disks, fleet, all) = &self.disks;
        let groups = Arc::clone(&self.groups);
        let suspects = self.core.read(move |store| {
            let suspects = Suspects(&groups, Mutex::default());
            walk(store, &suspects)?;
            Ok(std::mem::take(&mut *suspects.1.lock()))
        });
        for SuspectChunk { shards, parity } in suspects.await? {
            let (mut lost, mut is_needed) = (0, false);
            for SuspectShard { disk, key, is_read } in shards {
                let call = CopyCall::VerifyShard(key);
                if disks.call(fleet, disk, &call).await != Err(CopyError::Missing) {
                    continue;
                }
                // A disk that has lost the slot may still have the shard.
                let answers = disks.call_each(fleet, all, &call).await;
                if answers.iter().all(|(_, it)| *it == Err(CopyError::Missing)) {
                    lost += 1;
                    is_needed |= is_read;
                }
                if lost > parity && is_needed {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
