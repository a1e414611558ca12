//! Short writes that share an exchange. Of the writes that begin together, the first two go by themselves.

use crate::face::{ClusterCertificates, Way};
use crate::wire::{Fake, say};
use crate::world::{CLUSTER, DISK, NODE, node, read_all, run, shard, stamped};
use ca::{PeerCertificate, Role};
use client::{RemoteStorageNode, Share};
use disk::sim::{CallOutcome, Operation};
use futures::FutureExt;
use futures::future::{BoxFuture, join_all, pending, ready};
use messages::ShardStore;
use messages::shard_batches::{MAX_WRITES_BYTES, encode_writes};
use messages::shard_store::{PutError, PutShard, ReadError};
use rpc::bulk::{BulkLimits, BulkListener, PoolLimits, read_body};
use rpc::{AddressBook, CallResponse, Method, Request, Service, StatusCode, make_response};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use strongroom_storage_node::{ServeLimits, VolumeLimits};
use types::{ByteCount, DiskId, Epoch, TenantId};

const LENGTH: usize = 10 << 10;
const HANGING: DiskId = DiskId::new(71);

fn shards(disk: DiskId, count: u64) -> Vec<PutShard> {
    (0..count).map(|it| shard(disk, it, LENGTH, 0)).collect()
}

async fn put_all(node: &dyn ShardStore, puts: Vec<PutShard>) -> Vec<Result<(), PutError>> {
    let puts: Vec<_> = puts.into_iter().map(|put| node.put(put)).collect();
    join_all(puts).await
}

/// Each write is checked by itself, the refused ones are not stored, and the others share a sync.
#[test]
fn refused_writes_among_good_ones() {
    run(async {
        let disk = stamped(1).await;
        let node = node(&disk, VolumeLimits::default()).await;
        let node = Way::Wire.to(node).await;
        let earlier = shard(DISK, 9, LENGTH, 1);
        node.put(earlier.clone()).await.unwrap();
        let syncs = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&syncs);
        disk.script(move |call| {
            counted.fetch_add(
                usize::from(matches!(call.operation, Operation::Sync)),
                SeqCst,
            );
            CallOutcome::Proceed
        });
        let (mut puts, mut expected) = (shards(DISK, 20), vec![Ok(()); 20]);
        puts[5].payload = puts[6].payload.clone();
        expected[5] = Err(PutError::Damaged { key: puts[5].key });
        puts[7].epoch = Epoch(0);
        expected[7] = Err(PutError::StaleEpoch {
            sent: Epoch(0),
            current: Epoch(1),
        });
        expected[9] = Err(PutError::Conflict { key: earlier.key });
        assert_eq!(put_all(&*node, puts.clone()).await, expected);
        assert!(syncs.load(SeqCst) <= 3, "{syncs:?}");
        for (at, put) in puts.iter().enumerate() {
            let stored = match at {
                5 | 7 => Err(ReadError::Missing { key: put.key }),
                9 => Ok(earlier.payload.clone()),
                _ => Ok(put.payload.clone()),
            };
            assert!(read_all(&*node, put).await == stored, "{at}");
        }
        node.shutdown().await;
    });
}

/// Writes share exchanges, are sent though those before them hang, and are answered only once they are stored. Method:
/// 64 writes are at the disk at once, over four connections.
#[test]
fn writes_share_exchanges() {
    run(async {
        let (certificates, fake) = (ClusterCertificates::new(), Fake::new());
        let server = certificates.serve(Arc::clone(&fake) as _, ServeLimits::default());
        let server = server.await;
        let limits = PoolLimits {
            connections: 4,
            ..PoolLimits::default()
        };
        let node = certificates.caller(&certificates.gateway(), &server, limits);
        let mut puts: Vec<_> = shards(DISK, 64)
            .into_iter()
            .map(|it| node.put(it))
            .collect();
        for put in &mut puts {
            assert!(put.now_or_never().is_none());
        }
        tokio::select! {
            _ = futures::future::select_all(&mut puts) => panic!("a write was answered early"),
            () = fake.under_way(64) => {}
        }
        fake.answers.add_permits(64);
        assert_eq!(join_all(puts).await, vec![Ok(()); 64]);
    });
}

/// An exchange takes memory as single writes do. Without it, each of its writes gets `Busy`.
#[test]
fn an_exchange_without_memory_is_busy() {
    run(async {
        let (certificates, fake) = (ClusterCertificates::new(), Fake::new());
        fake.answers.add_permits(100);
        let limits = ServeLimits {
            receive_memory: ByteCount::new(64 << 10),
            memory_wait: Duration::ZERO,
            ..ServeLimits::default()
        };
        let server = certificates.serve(fake, limits).await;
        let node = certificates.caller(&certificates.gateway(), &server, PoolLimits::default());
        let mut expected = vec![Ok(()); 2];
        expected.resize(20, Err(PutError::Busy { disk: DISK }));
        assert_eq!(put_all(&node, shards(DISK, 20)).await, expected);
    });
}

#[test]
fn only_gateways_send_short_lists_of_writes() {
    run(async {
        let (certificates, fake) = (ClusterCertificates::new(), Fake::new());
        fake.answers.add_permits(100);
        let server = certificates.serve(fake, ServeLimits::default()).await;
        let body = |count| encode_writes(&vec![shard(DISK, 1, 9, 0); count]).concat();
        for (role, body, length, status) in [
            (Role::Gateway, body(32), None, 200),
            (Role::Storage, body(1), None, 403),
            (Role::Gateway, body(33), None, 400),
            (Role::Gateway, b"writes".to_vec(), None, 400),
            (Role::Gateway, Vec::new(), Some(MAX_WRITES_BYTES + 1), 413),
        ] {
            let length = length.unwrap_or(body.len());
            let head =
                format!("POST /writes/70 HTTP/1.1\r\nhost: a\r\ncontent-length: {length}\r\n\r\n");
            let tls = certificates.of(CLUSTER, role, NODE).client().unwrap();
            let answer = say(&server, tls, &[head.as_bytes(), &body].concat()).await;
            assert_eq!(answer.unwrap(), status);
        }
    });
}

/// A server with a disk that hangs. It counts the shared exchanges for its other disks, and refuses them.
struct Counting(AtomicUsize);

impl Service for Counting {
    fn handle(
        self: Arc<Self>,
        _: Arc<PeerCertificate>,
        request: Request,
    ) -> BoxFuture<'static, CallResponse> {
        if request.uri().path().split('/').nth(2) == Some("71") {
            return pending().boxed();
        }
        if request.method() == Method::PUT {
            let body = read_body(request.into_body(), 2 * LENGTH);
            return body.map(|_| make_response(StatusCode::OK, "")).boxed();
        }
        self.0.fetch_add(1, SeqCst);
        let text = "there is no such resource";
        ready(make_response(StatusCode::NOT_FOUND, text)).boxed()
    }
}

async fn counting() -> (Arc<Counting>, BulkListener, RemoteStorageNode) {
    let certificates = ClusterCertificates::new();
    let own = certificates.of(CLUSTER, Role::Storage, NODE);
    let tls = own.mutual_tls_server(&[Role::Gateway]).unwrap();
    let (server, address) = (Arc::new(Counting(0.into())), ([127, 0, 0, 1], 0).into());
    let listener = BulkListener::bind(address, tls, server.clone(), BulkLimits::default());
    let (listener, book) = (listener.await.unwrap(), AddressBook::default());
    book.set(NODE, listener.address());
    let (gateway, limits) = (certificates.gateway(), PoolLimits::default());
    let node = RemoteStorageNode::new(&gateway, CLUSTER, NODE, Arc::new(book), limits).unwrap();
    (server, listener, node)
}

/// A write waits neither behind those of another user, nor behind those to a disk that hangs. Method: only a write that
/// has waited is sent in a shared exchange.
#[test]
fn other_disks_and_users_delay_no_write() {
    run(async {
        let (server, _listener, node) = counting().await;
        let mut hanging = put_all(&node, shards(HANGING, 9)).boxed();
        assert!((&mut hanging).now_or_never().is_none());
        let of_user = Share::new(TenantId::new(1)).scope(put_all(&node, shards(DISK, 2)));
        let (of_user, others) = futures::join!(of_user, put_all(&node, shards(DISK, 2)));
        assert_eq!([of_user, others].concat(), vec![Ok(()); 4]);
        assert_eq!(server.0.load(SeqCst), 0);
    });
}
