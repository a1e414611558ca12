//! Short reads that share an exchange.

use crate::face::ClusterCertificates;
use crate::wire::{blocks, say};
use crate::world::run;
use bytes::Bytes;
use futures::future::{BoxFuture, pending, ready};
use futures::{FutureExt, StreamExt};
use messages::ShardStore;
use messages::shard_store::{DiskReport, PutError, PutShard, ReadError, ReadShard};
use rpc::bulk::PoolLimits;
use std::sync::Arc;
use strongroom_storage_node::ServeLimits;
use types::shard::ChunkDescription;
use types::{DiskId, ShardKey, codec};

/// Block 0 never comes, block 1 is missing, and each other one is its number.
struct Disks;

fn expected(read: ReadShard) -> Result<Bytes, ReadError> {
    match read.first_block {
        1 => Err(ReadError::Missing { key: read.key }),
        block => Ok(block.to_string().repeat(9000).into()),
    }
}

impl ShardStore for Disks {
    fn put(&self, _: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        unreachable!("nothing is written")
    }

    fn read(&self, read: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        match read.first_block {
            0 => pending().boxed(),
            _ => ready(expected(read)).boxed(),
        }
    }

    fn describe(
        &self,
        _: DiskId,
        _: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        unreachable!("nothing is described")
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        ready(Vec::new()).boxed()
    }
}

/// Each read gets its own result, though another one hangs. Method: there is one connection, so the reads can pass the
/// first one only if they share its exchange.
#[test]
fn reads_share_exchanges_and_pass_one_that_hangs() {
    run(async {
        let certificates = ClusterCertificates::new();
        let server = certificates
            .serve(Arc::new(Disks), ServeLimits::default())
            .await;
        let limits = PoolLimits {
            connections: 1,
            ..PoolLimits::default()
        };
        let node = certificates.caller(&certificates.gateway(), &server, limits);
        let read = |block| {
            node.read(blocks(block, 1))
                .map(move |result| (block, result))
        };
        let all: futures::stream::FuturesUnordered<_> = (0..32).map(read).collect();
        for (block, result) in all.take(31).collect::<Vec<_>>().await {
            assert_eq!(result, expected(blocks(block, 1)), "{block}");
        }
    });
}

/// Too many reads, too long ones, and other bodies are refused.
#[test]
fn only_short_lists_of_short_reads_are_served() {
    run(async {
        let certificates = ClusterCertificates::new();
        let server = certificates
            .serve(Arc::new(Disks), ServeLimits::default())
            .await;
        for (body, status) in [
            (codec::encode(&vec![blocks(2, 2); 32]), 200),
            (codec::encode(&vec![blocks(2, 2); 33]), 400),
            (codec::encode(&vec![blocks(2, 3)]), 400),
            (b"reads".to_vec(), 400),
        ] {
            let head = format!(
                "POST /reads HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n",
                body.len()
            );
            let tls = certificates.gateway().client().unwrap();
            let answer = say(&server, tls, &[head.as_bytes(), &body].concat()).await;
            assert_eq!(answer.unwrap(), status);
        }
    });
}
