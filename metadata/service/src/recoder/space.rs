//! What a bucket takes on disks. No row keeps this sum: buckets share blobs, and a recoding changes a blob for all of them.

use super::Recoder;
use erasure::BlobLayout;
use messages::metadata::MetadataError;
use messages::recoding::BucketSpace;
use metadata_state::queries::recoding_walk::next_blobs;
use metadata_state::store::Store;
use metadata_state::tables::{BLOBS, BlobRowLocation, RecodingPosition};
use std::collections::HashSet;
use std::time::Duration;
use tokio::time::Instant;
use types::{BucketId, ByteCount};

const COUNTING: Duration = Duration::from_secs(1);

impl Recoder {
    /// Counts each blob once, also those of old versions and uploads.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn bucket_space(&self, bucket: BucketId) -> Result<BucketSpace, MetadataError> {
        let (mut space, mut seen, began) = (BucketSpace::default(), HashSet::new(), Instant::now());
        let mut at = Some((RecodingPosition::Start, None));
        while let Some((position, part)) = at.take_if(|_| began.elapsed() < COUNTING) {
            let read = move |store: &Store| {
                let (page, next) = next_blobs(store, bucket, &position, part)?;
                let mut blobs = Vec::new();
                for id in page.blobs.iter().chain(&page.classed) {
                    blobs.extend(BLOBS.get(store, id)?.map(|blob| (*id, blob)));
                }
                Ok((blobs, next.map(|next| (next, page.part))))
            };
            let (blobs, next) = self.core.read(read).await?;
            at = next;
            for (id, blob) in blobs {
                if let BlobRowLocation::Runs { profile, runs } = blob.place
                    && seen.insert(id)
                {
                    let layout = BlobLayout::new(profile, blob.length);
                    let stored = runs
                        .iter()
                        .map(|run| layout.stored_bytes(run.indexes(), run.profile_in(profile)));
                    space.stored = space.stored + ByteCount::new(stored.sum());
                    space.counted.add(blob.length);
                }
            }
        }
        space.is_complete = at.is_none();
        Ok(space)
    }
}
