//! Checks the fence of a commit before its record is written, so that the answer `BucketChanged` leaves no record.

use crate::state::Audit;
use messages::metadata::{BucketFence, MetadataError};
use messages::metadata_calls::commit_object;
use serde::Deserialize;
use types::{BucketId, Label, codec};

/// As much of the arguments of a commit as its fence needs.
#[derive(Deserialize)]
struct CommitArguments {
    request: FencedCommit,
}

#[derive(Deserialize)]
struct FencedCommit {
    bucket: BucketId,
    #[serde(default)]
    fence: Option<BucketFence>,
}

impl Audit {
    /// Checks the fence of an encoded call, if it is a commit. `label` is that of the caller.
    pub(crate) async fn check_encoded_fence(
        &self,
        path: &str,
        body: &[u8],
        label: Option<&Label>,
    ) -> Result<(), MetadataError> {
        if path != commit_object::PATH {
            return Ok(());
        }
        let decoded = codec::decode::<CommitArguments>(body);
        let decoded = decoded.map_err(|error| MetadataError::Malformed(error.to_string()))?;
        let FencedCommit { bucket, mut fence } = decoded.request;
        if let Some(fence) = &mut fence {
            fence.up_to = label.cloned().map(Box::new);
        }
        self.core.check_fence(bucket, fence).await
    }
}
