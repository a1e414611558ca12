//! What the chunks of one blob share while they are written, and how much redundancy they need.

use crate::context::ClientContext;
use crate::nodes::placement::FailedPlacements;
use crate::session::gateway_session::Session;
use erasure::{ChunkLayout, ErasureCoder};
use std::sync::Arc;
use types::id::BlobId;
use types::placement::Group;
use types::profile::Profile;

/// What all chunks of an upload have in common.
pub(crate) struct UploadContext {
    pub(crate) context: Arc<ClientContext>,
    pub(crate) session: Arc<Session>,
    pub(crate) blob: BlobId,
    pub(crate) coder: Arc<ErasureCoder>,
    pub(crate) redundancy: Redundancy,
}

/// How many shards of each chunk have to be durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Redundancy {
    /// The write quorum, or the minimum if no group does better. A fallback profile may be used.
    Quorum,
    /// All of them, in the blob's own profile: the chunk replaces bytes that are stored already.
    Full,
}

impl UploadContext {
    /// A group for a chunk of the blob's profile.
    pub(crate) fn choose_group(
        &self,
        chunk: &ChunkLayout,
        tried: &FailedPlacements,
    ) -> Option<Group> {
        let (groups, random) = (&self.context.groups, || self.context.random());
        match self.redundancy {
            Redundancy::Quorum => groups.choose_group(chunk, tried, random),
            Redundancy::Full => {
                let uses = |slot| chunk.blocks(slot) > 0;
                groups.choose_group_of_profile(chunk.profile(), uses, tried, 0, random)
            }
        }
    }

    /// How many durable shards end the search for a group, and how many will do if no group has more.
    pub(super) fn quorums(&self, profile: Profile) -> (usize, usize) {
        match self.redundancy {
            Redundancy::Quorum => (profile.write_quorum(), profile.min_write_quorum()),
            Redundancy::Full => (profile.total_shards(), profile.total_shards()),
        }
    }
}
