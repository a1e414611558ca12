//! Deletes object versions whose data is lost, and aborts such uploads, once two operators have asked for that.
//!
//! The records of missing shards only say where to look. A version is deleted if all disks answer, and these say of one
//! of its chunks that more shards are missing or damaged than it has parity.

use super::unreadable_objects::{
    ANSWERED_WITHIN, DegradedGroups, RunJudge, SearchPosition, chunks_with, is_readable, page,
};
use super::unreadable_uploads::{self, UnreadableUpload};
use crate::disk_copy::disks::CopyDisks;
use crate::disk_copy::placement::Fleet;
use crate::registrar::Registrar;
use crate::server::lock;
use metadata_state::command::{ApprovalCommand, ClusterCommand, Command, NamespaceCommand};
use metadata_state::feature_level;
use metadata_state::queries::versions::VersionCursor;
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{GROUPS, REPLACEMENTS};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use tokio::time::Instant;
use types::id::BucketId;
use types::manifest::ChunkRun;
use types::name::ObjectKey;
use types::wire::disk_copy::{CopyCall, CopyError};
use types::wire::metadata::MetadataError;
use types::wire::recovery::GiveUpStep;
use types::{ByteCount, DiskId, Profile, ShardKey};

/// The stored shards of a chunk, of which `parity` may be lost.
struct SuspectChunk {
    shards: Vec<(DiskId, ShardKey)>,
    parity: usize,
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
            let chunks = chunks_with(blob, run, bytes).map(|(chunk, segments)| {
                let stored = group
                    .slots()
                    .filter(|(slot, _)| group.profile.has_bytes(segments, slot.0));
                let key = |index| ShardKey {
                    group: group.id,
                    chunk,
                    index,
                };
                SuspectChunk {
                    shards: stored
                        .map(|(slot, member)| (member.disk, key(slot.0)))
                        .collect(),
                    parity: group.profile.parity_shards(),
                }
            });
            lock(&self.1).extend(chunks);
        }
        Ok(true)
    }
}

impl Registrar {
    /// Gives up the lost objects after a key, for a few seconds.
    pub(crate) async fn give_up(
        &self,
        (by, objects): (u64, u64),
        after: Option<(BucketId, ObjectKey)>,
    ) -> Result<GiveUpStep, MetadataError> {
        let server = self.server();
        server.require_level(feature_level::GIVING_UP).await?;
        let (disks, fleet, all) = self.all_disks().await?;
        let approval =
            |command| server.propose(Command::Cluster(ClusterCommand::Approval(command)));
        if let Reply::Ids { first, .. } = approval(ApprovalCommand::GiveUp { by, objects }).await? {
            return Ok(GiveUpStep::Waiting { request: first });
        }
        let groups = Arc::new(server.find_degraded_groups(None).await?);
        let from = after.as_ref().map(VersionCursor::after_key);
        let mut from = from.unwrap_or_else(|| VersionCursor::at(Vec::new()));
        let (began, mut deleted) = (Instant::now(), Vec::new());
        loop {
            let judge = Arc::clone(&groups);
            let (found, next) = server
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
                // A locked version is refused, and stays.
                if self.is_lost((&disks, &fleet, &all), &groups, walk).await?
                    && server.propose_raw(Command::Namespace(give_up)).await? == Reply::Done
                {
                    deleted.push(version.object);
                }
                let ends_key = found.peek().is_some_and(|next| next.key != version.key);
                if ends_key && began.elapsed() >= ANSWERED_WITHIN {
                    let next = Some(version.key);
                    return Ok(GiveUpStep::Deleted { deleted, next });
                }
            }
            from = match next {
                Some(SearchPosition::After(key)) if began.elapsed() >= ANSWERED_WITHIN => {
                    return Ok(GiveUpStep::Deleted {
                        deleted,
                        next: Some(key),
                    });
                }
                Some(next) => next.cursor(),
                None => break,
            };
        }
        for UnreadableUpload {
            object,
            key: (bucket, key, _),
            id,
            parts,
        } in server.unreadable_uploads(&groups).await?
        {
            let give_up = NamespaceCommand::GiveUp {
                bucket,
                key,
                version: id,
                upload: Some(parts),
            };
            let walk = move |store: &Store, judge: &dyn RunJudge| {
                unreadable_uploads::is_readable(store, judge, id)
            };
            if self.is_lost((&disks, &fleet, &all), &groups, walk).await?
                && server.propose_raw(Command::Namespace(give_up)).await? == Reply::Done
            {
                deleted.push(object);
            }
        }
        approval(ApprovalCommand::EndGiveUp).await?;
        Ok(GiveUpStep::Deleted {
            deleted,
            next: None,
        })
    }

    /// The disks that answer. Fails unless every disk does that is not being replaced. Also one without slots may have the last shards.
    async fn all_disks(&self) -> Result<(CopyDisks, Fleet, Vec<DiskId>), MetadataError> {
        let (server, cluster) = (self.server(), self.require_config()?.cluster);
        let credentials = server
            .credentials
            .get()
            .ok_or_else(crate::server::unexpected_reply)?;
        let disks = CopyDisks::new(cluster, credentials.clone());
        disks.learn_addresses(self.storage());
        let fleet = server.read(Fleet::read).await?;
        let listing = disks.list(&fleet).await;
        let mut absent = Vec::new();
        for disk in fleet.all().filter(|disk| !listing.contains_key(disk)) {
            if !self.applied(|rows| REPLACEMENTS.contains(rows, &disk))? {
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

    /// `walk` shows a judge all runs of the version or the upload.
    async fn is_lost(
        &self,
        (disks, fleet, all): (&CopyDisks, &Fleet, &[DiskId]),
        groups: &Arc<DegradedGroups>,
        walk: impl FnOnce(&Store, &dyn RunJudge) -> Result<bool, StoreError> + Send + 'static,
    ) -> Result<bool, MetadataError> {
        let groups = Arc::clone(groups);
        let suspects = self.server().read(move |store| {
            let suspects = Suspects(&groups, Mutex::default());
            walk(store, &suspects)?;
            Ok(std::mem::take(&mut *lock(&suspects.1)))
        });
        for SuspectChunk { shards, parity } in suspects.await? {
            let mut lost = 0;
            for (member, key) in shards {
                let call = CopyCall::VerifyShard(key);
                if lost > parity
                    || disks.call(fleet, member, &call).await != Err(CopyError::Missing)
                {
                    continue;
                }
                // A disk that has lost the slot may still have the shard.
                let answers = disks.call_each(fleet, all, &call).await;
                lost += usize::from(answers.iter().all(|(_, it)| *it == Err(CopyError::Missing)));
            }
            if lost > parity {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
