//! Short reads that share an exchange.

use crate::face::ClusterCertificates;
use crate::wire::{blocks, say};
use crate::world::{CLUSTER, NODE, run};
use bytes::Bytes;
use ca::{PeerCertificate, Role};
use client::RemoteStorageNode;
use futures::future::{BoxFuture, join_all, pending, ready};
use futures::{FutureExt, StreamExt};
use messages::ShardStore;
use messages::shard_store::{DiskReport, PutError, PutShard, ReadError, ReadShard};
use rpc::bulk::{BulkLimits, BulkListener, PoolLimits};
use rpc::{AddressBook, CallResponse, Method, Request, Service, StatusCode, make_response};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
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

/// A server of an earlier build. It counts the requests that it does not know.
struct Earlier(AtomicUsize);

impl Service for Earlier {
    fn handle(
        self: Arc<Self>,
        _: Arc<PeerCertificate>,
        request: Request,
    ) -> BoxFuture<'static, CallResponse> {
        if request.method() == Method::GET {
            return ready(make_response(StatusCode::OK, "blocks")).boxed();
        }
        self.0.fetch_add(1, SeqCst);
        ready(make_response(
            StatusCode::NOT_FOUND,
            "there is no such resource",
        ))
        .boxed()
    }
}

/// A server of an earlier build gets its reads one by one, after one try.
#[test]
fn earlier_builds_get_single_reads() {
    run(async {
        let certificates = ClusterCertificates::new();
        let own = certificates.of(CLUSTER, Role::Storage, NODE);
        let tls = own.mutual_tls_server(&[Role::Gateway]).unwrap();
        let (earlier, address) = (Arc::new(Earlier(0.into())), ([127, 0, 0, 1], 0).into());
        let listener = BulkListener::bind(address, tls, earlier.clone(), BulkLimits::default());
        let (listener, book) = (listener.await.unwrap(), AddressBook::default());
        book.set(NODE, listener.address());
        let (gateway, limits) = (certificates.gateway(), PoolLimits::default());
        let node = RemoteStorageNode::new(&gateway, CLUSTER, NODE, Arc::new(book), limits).unwrap();
        for _ in 0..3 {
            for result in join_all((0..5).map(|block| node.read(blocks(block, 1)))).await {
                assert_eq!(result.unwrap(), "blocks");
            }
        }
        assert_eq!(earlier.0.load(SeqCst), 1);
    });
}
