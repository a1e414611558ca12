//! A storage server's own shards as its repairs read them, either real or forged. A forged shard has other bytes and a
//! matching description. A repair that uses it writes unverified data, which stands for a repair that skips the
//! verification.
//!
//! Only chunks with one segment are forged, because each of their shards determines all others.

use bytes::Bytes;
use erasure::ErasureCoder;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::ShardStore;
use messages::shard_store::{DiskCheck, DiskReport, PutError, PutShard, ReadError, ReadShard};
use std::sync::Arc;
use storage_node::Node;
use storage_node::upkeep::BackgroundShardStore;
use types::block::{self, SEALED_SEGMENT_BYTES};
use types::shard::{ChunkDescription, ShardDigest};
use types::{DiskId, ShardKey};

/// The shards of a storage server, partly forged.
pub(crate) struct Forged(BackgroundShardStore);

impl Forged {
    pub(crate) fn of(node: Arc<Node>) -> Self {
        Self(BackgroundShardStore(node))
    }

    /// The description and the bytes of a shard from a chunk that was never written.
    async fn forge(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> Result<Option<(ChunkDescription, Bytes)>, ReadError> {
        let mut chunk = self.0.describe(disk, key).await?;
        let length = chunk.data_lengths[0] as usize;
        if length > SEALED_SEGMENT_BYTES || chunk.data_lengths[1..].iter().any(|length| *length > 0)
        {
            return Ok(None);
        }
        let read = ReadShard {
            disk,
            key,
            first_block: 0,
            blocks: 1,
            check: DiskCheck::Checksums,
        };
        let framed = self.0.read(read).await?;
        let corrupt = |_| ReadError::Corrupt { key, block: 0 };
        let own = block::verify_and_strip(key, 0, &framed).map_err(corrupt)?[0].clone();
        let profile = chunk.profile;
        let coder = ErasureCoder::new(profile);
        let mut present = vec![None; profile.total_shards()];
        present[1..profile.data_shards()].fill(Some(&[][..]));
        present[usize::from(key.index)] = Some(&own[..]);
        let mut data = own.to_vec();
        if key.index > 0 {
            let rebuilt = coder.rebuild_row(&present, 0, &mut data);
            rebuilt.expect("all others are empty");
        }
        data[0] ^= 1;
        let mut shards = vec![Vec::new(); profile.total_shards()];
        let mut parity = vec![vec![0; length]; profile.parity_shards()];
        let mut row: Vec<&[u8]> = vec![&[]; profile.data_shards()];
        row[0] = &data;
        let mut out: Vec<&mut [u8]> = parity.iter_mut().map(|block| &mut block[..]).collect();
        coder.encode_row(&row, &mut out);
        shards[0] = data;
        shards.splice(profile.data_shards().., parity);
        for (digest, shard) in chunk.digests.iter_mut().zip(&shards) {
            *digest = ShardDigest(*blake3::hash(shard).as_bytes());
        }
        let mut forged = Vec::new();
        block::frame(key, 0, &shards[usize::from(key.index)], &mut forged);
        Ok(Some((chunk, forged.into())))
    }
}

impl ShardStore for Forged {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        self.0.put(request)
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        async move {
            match self.forge(request.disk, request.key).await? {
                Some((_, forged)) => Ok(forged),
                None => self.0.read(request).await,
            }
        }
        .boxed()
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        async move {
            match self.forge(disk, key).await? {
                Some((chunk, _)) => Ok(chunk),
                None => self.0.describe(disk, key).await,
            }
        }
        .boxed()
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        self.0.report()
    }
}
