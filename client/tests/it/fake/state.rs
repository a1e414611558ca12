//! The state of the service in memory. It refuses expired sessions, and wraps and chunk ids that it did not issue. A
//! request number that was answered gets the same answer again.

use super::multipart::Pending;
use super::objects::{Blob, Version};
use super::versions::NamedVersion;
use messages::metadata::{
    CommitObject, DeletedObject, Lookup, MetadataError, Tags, Versioning, WallTime, WriteLease,
    WrittenLocation,
};
use messages::usage::ExceededQuota;
use std::collections::{BTreeMap, HashMap, HashSet};
use types::id::{BlobId, ChunkId, GroupId, LeaseId, RequestId, SessionId, VersionId};
use types::name::ObjectKey;
use types::placement::GroupTable;
use types::secret::DataKey;
use types::size::ByteCount;

/// How the answers to later lookups of an object are wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lie {
    /// They are about another version.
    OtherVersion,
    /// An extent is missing.
    Gap,
    /// They have no extents.
    Nothing,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) table: GroupTable,
    last: u64,
    pub(super) sessions: HashSet<SessionId>,
    pub(super) leases: HashMap<LeaseId, (SessionId, WriteLease)>,
    pub(super) issued: HashMap<BlobId, (SessionId, DataKey)>,
    pub(super) versioning: Versioning,
    /// Current versions. Deleted objects have none.
    pub(super) heads: BTreeMap<ObjectKey, VersionId>,
    /// The versions of each object that have a name, the newest one last.
    pub(super) names: BTreeMap<ObjectKey, Vec<NamedVersion>>,
    /// The answers to deletions of versions, by the id for their delete marker.
    pub(super) deleted: HashMap<VersionId, DeletedObject>,
    /// All versions, including replaced ones until they are reclaimed.
    pub(super) versions: HashMap<VersionId, Version>,
    pub(super) blobs: HashMap<BlobId, Blob>,
    pub(super) uploads: BTreeMap<VersionId, Pending>,
    pub(super) bucket_tags: Option<Tags>,
    /// The commands that committed objects.
    pub(super) commits: HashMap<VersionId, CommitObject>,
    /// All lookups.
    pub(super) lookups: Vec<Lookup>,
    /// For how many milliseconds their extents may be read. 0: without a limit.
    pub(super) valid_for_ms: u64,
    covered: HashSet<(GroupId, ChunkId)>,
    answers: HashMap<RequestId, Result<WallTime, MetadataError>>,
    pub(super) calls: HashMap<&'static str, u64>,
    /// This many calls fail without an effect.
    pub(super) unavailable: u64,
    /// The answers to this many commands are lost after they took effect.
    pub(super) lost_answers: u64,
    pub(super) wraps_expired: bool,
    pub(super) refuse_leases: bool,
    pub(super) keep_leases: bool,
    pub(super) lie: Option<Lie>,
    /// Longer objects exceed a quota.
    pub(super) room: Option<u64>,
}

pub(super) fn unavailable() -> MetadataError {
    MetadataError::Unavailable("no leader".into())
}

impl State {
    pub(super) fn new(table: GroupTable) -> Self {
        Self {
            table,
            ..Self::default()
        }
    }

    /// Checks the quota.
    pub(super) fn fits(&self, length: ByteCount) -> Result<(), MetadataError> {
        match self.room {
            Some(room) if length.get() > room => {
                Err(MetadataError::QuotaExceeded(ExceededQuota::BucketBytes))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn next(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    pub(super) fn session(&self, id: SessionId) -> Result<(), MetadataError> {
        let known = self.sessions.contains(&id);
        known.then_some(()).ok_or(MetadataError::SessionExpired)
    }

    /// Executes a command, unless its request number was used before.
    pub(super) fn once(
        &mut self,
        request: RequestId,
        work: impl FnOnce(&mut Self) -> Result<(), MetadataError>,
    ) -> Result<WallTime, MetadataError> {
        self.session(request.session)?;
        let number = RequestId {
            answered_below: 0,
            ..request
        };
        let answer = match self.answers.get(&number) {
            Some(answer) => answer.clone(),
            None => work(self).map(|()| WallTime(self.last)),
        };
        self.answers.insert(number, answer.clone());
        if self.lost_answers > 0 {
            self.lost_answers -= 1;
            return Err(unavailable());
        }
        answer
    }

    /// Records an issued blob, and where it was written.
    pub(super) fn store(
        &mut self,
        session: SessionId,
        blob: BlobId,
        length: ByteCount,
        place: &WrittenLocation,
    ) -> Result<(), MetadataError> {
        let issued = self.issued.remove(&blob);
        let (issued_to, key) = issued.ok_or(MetadataError::WrapInvalid)?;
        if issued_to != session || self.wraps_expired {
            return Err(MetadataError::WrapInvalid);
        }
        if let WrittenLocation::Runs { runs, .. } = place {
            let mut next = 0;
            for run in runs {
                let lease = self.leases.get(&run.lease);
                let (holder, lease) = lease.ok_or(MetadataError::LeaseInvalid)?;
                let (first, end) = (run.first_chunk.get(), lease.first.get() + lease.count);
                let inside = first >= lease.first.get() && first + u64::from(run.chunks) <= end;
                if *holder != session || !inside {
                    return Err(MetadataError::LeaseInvalid);
                }
                if run.first_index != next {
                    return Err(MetadataError::Malformed("a gap between runs".into()));
                }
                next += u64::from(run.chunks);
                for i in 0..u64::from(run.chunks) {
                    if !self.covered.insert((run.group, run.first_chunk.plus(i))) {
                        return Err(MetadataError::RunOverlaps);
                    }
                }
            }
        }
        let place = place.clone();
        self.blobs.insert(blob, Blob { key, length, place });
        Ok(())
    }
}
