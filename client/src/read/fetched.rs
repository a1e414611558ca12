//! A read of a download from its start to its plaintext: fetches its blocks, and decrypts them.
//!
//! A read is decrypted as soon as it has its blocks. So a damaged block is read again while the lookup still holds, however
//! long the client pauses.

use crate::budget::Reservation;
use crate::context::ClientContext;
use crate::error::{GetError, SlowDownCause};
use crate::read::blocks::{Blocks, Segments};
use crate::read::extent::{Extent, ExtentSource};
use crate::read::fetch::{ReadPath, fetch_blocks};
use crate::read::plan::ShardRead;
use crate::read::stripe::Stripe;
use crate::task::OwnedTask;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::time::Instant;

/// A finished read, and the memory that its bytes use.
pub(super) struct FetchedRead {
    pub(super) extent: Arc<Extent>,
    /// What was not returned yet.
    pub(super) read: ShardRead,
    segments: VecDeque<Bytes>,
    /// Why the segment after them cannot be read.
    failure: Option<GetError>,
    pub(super) memory: Reservation,
    /// When the read ended.
    pub(super) since: Instant,
}

/// Consecutive blocks of a shard that are still encrypted, and that may not have been checked yet.
pub(super) struct SealedSegments {
    blocks: VecDeque<Bytes>,
    was_read_again: bool,
}

pub(super) async fn execute_read(
    context: Arc<ClientContext>,
    extent: Arc<Extent>,
    read: ShardRead,
    memory: Reservation,
) -> Result<FetchedRead, GetError> {
    let blocks = fetch_blocks(&context, &extent, &read, ReadPath::DirectOrRebuilt).await?;
    Ok(FetchedRead::decrypt(context, extent, read, blocks, memory).await)
}

/// The same for each read of a stripe, with its part of the memory.
pub(super) async fn execute_stripe(
    context: Arc<ClientContext>,
    extent: Arc<Extent>,
    stripe: Stripe,
    mut memory: Reservation,
) -> Vec<Result<FetchedRead, GetError>> {
    let fetched = stripe.fetch(&context, &extent).await;
    let mut reads = Vec::with_capacity(stripe.reads().len());
    for (read, blocks) in stripe.reads().iter().zip(fetched) {
        let (context, extent) = (Arc::clone(&context), Arc::clone(&extent));
        let memory = memory.split(read.bytes());
        reads.push(match blocks {
            Ok(blocks) => Ok(FetchedRead::decrypt(context, extent, *read, blocks, memory).await),
            Err(error) => Err(error),
        });
    }
    reads
}

impl FetchedRead {
    pub(super) fn new(
        extent: Arc<Extent>,
        read: ShardRead,
        segments: VecDeque<Bytes>,
        memory: Reservation,
    ) -> Self {
        Self {
            extent,
            read,
            segments,
            failure: None,
            memory,
            since: Instant::now(),
        }
    }

    /// Decrypts the blocks, up to one that cannot be read in any way.
    pub(super) async fn decrypt(
        context: Arc<ClientContext>,
        extent: Arc<Extent>,
        read: ShardRead,
        blocks: Blocks,
        memory: Reservation,
    ) -> Self {
        let Segments {
            mut decrypted,
            encrypted,
        } = blocks.open_in_place(&extent, read.first_segment);
        let mut sealed = SealedSegments::new(encrypted);
        let failure = loop {
            let rest = read.after(decrypted.len());
            match sealed.open_next(&context, &extent, rest).await {
                Ok(Some(plain)) => decrypted.push_back(plain),
                end => break end.err(),
            }
        };
        Self {
            failure,
            ..Self::new(extent, read, decrypted, memory)
        }
    }

    /// The plaintext of its first segment. `None` if all were returned.
    pub(super) fn next_segment(&mut self) -> Result<Option<Bytes>, GetError> {
        match self.segments.pop_front() {
            None => self.failure.take().map_or(Ok(None), Err),
            plain => Ok(plain),
        }
    }
}

impl SealedSegments {
    pub(super) fn new(blocks: VecDeque<Bytes>) -> Self {
        Self {
            blocks,
            was_read_again: false,
        }
    }

    /// Decrypts the next segment, with which `read` begins. `None` if none is left. If it does not open, all blocks that are
    /// left are read again with their checksums. If it still does not open, it is rebuilt from other shards.
    pub(super) async fn open_next(
        &mut self,
        context: &Arc<ClientContext>,
        extent: &Arc<Extent>,
        read: ShardRead,
    ) -> Result<Option<Bytes>, GetError> {
        let segment = read.first_segment;
        while let Some(sealed) = self.blocks.pop_front() {
            if let Ok(plain) = extent.open(segment, &sealed) {
                return Ok(Some(plain));
            }
            drop(sealed);
            let is_inline = matches!(extent.source(), ExtentSource::Inline(_));
            let (context, extent) = (Arc::clone(context), Arc::clone(extent));
            if is_inline || self.was_read_again {
                tracing::warn!(
                    segment,
                    "a stored segment cannot be decrypted; it was damaged or forged"
                );
                if is_inline {
                    return Err(GetError::Damaged { segment });
                }
                let read = ShardRead { blocks: 1, ..read };
                return in_task(recover_segment(context, extent, read).boxed())
                    .await
                    .map(Some);
            }
            // The new blocks take the memory of the old ones.
            let blocks = 1 + std::mem::take(&mut self.blocks).len();
            let read = ShardRead { blocks, ..read };
            let checked =
                async move { fetch_blocks(&context, &extent, &read, ReadPath::Again).await };
            self.blocks = in_task(checked.boxed()).await?.separate();
            self.was_read_again = true;
        }
        Ok(None)
    }
}

/// A read in a task of its own continues while the client takes no bytes.
async fn in_task<T: Send + 'static>(
    read: BoxFuture<'static, Result<T, GetError>>,
) -> Result<T, GetError> {
    let result = OwnedTask::spawn(read).join().await;
    result.ok_or(SlowDownCause::Stopping)?
}

/// Leaves out one shard after the other, its own first, until the segment opens. The block may have been rebuilt, so any
/// shard can be the wrong one.
async fn recover_segment(
    context: Arc<ClientContext>,
    extent: Arc<Extent>,
    read: ShardRead,
) -> Result<Bytes, GetError> {
    let segment = read.first_segment;
    let shards = extent.chunk(read.chunk)?.layout.profile().total_shards();
    let mut first_error = None;
    for suspect in (read.shard..shards).chain(0..read.shard) {
        let error = match fetch_blocks(&context, &extent, &read, ReadPath::Without(suspect)).await {
            Ok(blocks) => match blocks
                .separate()
                .front()
                .map(|sealed| extent.open(segment, sealed))
            {
                Some(Ok(plain)) => return Ok(plain),
                _ => GetError::Damaged { segment },
            },
            Err(error @ GetError::Unavailable { .. }) => error,
            Err(error) => return Err(error),
        };
        first_error.get_or_insert(error);
    }
    Err(first_error.unwrap_or(GetError::Damaged { segment }))
}
