//! Commands that give stored blobs another profile.

use messages::recoding::{RecodeFailure, RecodeGoal, RecodedBlob};
use serde::{Deserialize, Serialize};
use types::id::{BlobId, BucketId};

/// Needs level 8. No list may be longer than [`crate::apply::recoding::ITEMS_PER_COMMAND`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RecodeCommand {
    /// Begins to recode buckets or data set versions. Those that are gone are left out, unless all are.
    Start {
        buckets: Vec<BucketId>,
        goal: RecodeGoal,
    },
    /// Forgets recodings. Their blobs leave the queue by [`Self::Prune`].
    Stop { buckets: Vec<BucketId> },
    /// Queues the next blobs of a recoding. Forgets the recoding if its bucket is gone, or it has ended long ago.
    Walk { bucket: BucketId },
    /// Queues the next parts of object versions that were asked for.
    QueueParts,
    /// Takes those of these blobs out of the queue that are dead, or that nobody asks for any more.
    Prune { blobs: Vec<BlobId> },
    /// Sets queued blobs aside, so that they hold back no others.
    Fail { blobs: Vec<(BlobId, RecodeFailure)> },
    /// Gives a blob its new location, and retires the old one. If the blob no longer needs the new runs, they die.
    Switch(RecodedBlob),
    /// Lets retired blobs die, because no kept backup names them.
    Release { retired: Vec<BlobId> },
}
