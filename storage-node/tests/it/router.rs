//! Several storage servers as one service: each disk is called at the one that the group table names.

use crate::face::{ClusterCertificates, Way};
use crate::world::{CLUSTER, DISK, NODE, node, read_all, run, shard, stamped};
use client::StorageNodes;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::ShardStore;
use messages::calls::{Call, RemoteServices, Transport};
use messages::metadata::MetadataError;
use messages::shard_store::{DiskState, PutError, ReadError};
use messages::upkeep_news::{UpkeepNews, WaitingTasks};
use rpc::bulk::PoolLimits;
use rpc::{AddressBook, AddressResolver};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use strongroom_storage_node::{ServeLimits, VolumeLimits};
use types::placement::{Disk, GroupTable, TableUpdate};
use types::profile::DiskClass;
use types::{DiskId, NodeId, codec};

const FAR: NodeId = NodeId::new(8);
const FAR_DISK: DiskId = DiskId::new(80);

/// A metadata service that only knows group tables.
pub(crate) struct Tables {
    table: Mutex<GroupTable>,
    asked: AtomicUsize,
}

impl Tables {
    /// Creates one that lives as long as the test.
    pub(crate) fn leaked(table: GroupTable) -> &'static Self {
        Box::leak(Box::new(Self {
            table: Mutex::new(table),
            asked: AtomicUsize::new(0),
        }))
    }
}

impl Transport for &'static Tables {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        assert_eq!(call.path, "/upkeep/news");
        self.asked.fetch_add(1, Ordering::SeqCst);
        let news: Result<_, MetadataError> = Ok(UpkeepNews {
            table: Some(TableUpdate::Whole(self.table.lock().unwrap().clone())),
            waiting: WaitingTasks {
                deletes: false,
                repairs: false,
            },
        });
        std::future::ready(Ok(codec::encode(&news))).boxed()
    }
}

pub(crate) fn table(version: u64, disks: &[(DiskId, NodeId)]) -> GroupTable {
    let disk = |(id, node): &(DiskId, NodeId)| Disk {
        id: *id,
        node: *node,
        class: DiskClass::Flash,
    };
    GroupTable {
        version,
        disks: disks.iter().map(disk).collect(),
        groups: Vec::new(),
    }
}

/// A disk is called where it is, also one that was just admitted. An unknown disk, and one whose storage server is
/// down, is not available. The report says why, and includes the other disks. Method: one storage server over the
/// network, and one that does not listen.
#[test]
fn disks_are_asked_where_they_are() {
    run(async {
        let disk = stamped(1).await;
        let face = Way::Direct
            .to(node(&disk, VolumeLimits::default()).await)
            .await;
        let certificates = ClusterCertificates::new();
        let server = certificates
            .serve(face.shards(), ServeLimits::default())
            .await;
        let tables = Tables::leaked(table(1, &[]));
        let book = AddressBook::default();
        book.set(NODE, server.address());
        let addresses: Arc<dyn AddressResolver> = Arc::new(book.clone());
        let upkeep = Arc::new(RemoteServices(tables));
        let limits = PoolLimits::default();
        let nodes = StorageNodes::new(certificates.gateway(), CLUSTER, addresses, limits, upkeep);
        let put = shard(DISK, 1, 70_000, 0);
        let away = Err(PutError::DiskUnavailable { disk: DISK });
        for _ in 0..20 {
            assert_eq!(nodes.put(put.clone()).await, away);
        }
        let asked = tables.asked.load(Ordering::SeqCst);
        assert_eq!(asked, 1, "not for each request");

        *tables.table.lock().unwrap() = table(2, &[(DISK, NODE), (FAR_DISK, FAR)]);
        let admitted = async {
            while nodes.put(put.clone()).await == away {
                tokio::time::sleep(std::time::Duration::from_millis(50)).await;
            }
        };
        let soon = std::time::Duration::from_secs(20);
        tokio::time::timeout(soon, admitted).await.expect("soon");
        assert!(read_all(&nodes, &put).await.unwrap() == put.payload);
        assert_eq!(nodes.describe(DISK, put.key).await, Ok(put.chunk.clone()));
        let far = shard(FAR_DISK, 1, 1, 0);
        let unavailable = ReadError::DiskUnavailable { disk: FAR_DISK };
        assert_eq!(read_all(&nodes, &far).await, Err(unavailable));

        let absent = |why: &str| DiskState::Absent(why.to_owned());
        let states = async |nodes: &StorageNodes| {
            let reports = nodes.report().await;
            let states = reports
                .into_iter()
                .map(|report| (report.disk, report.state));
            states.collect::<Vec<_>>()
        };
        let expected = [
            (DISK, DiskState::Serving),
            (FAR_DISK, absent("server8 does not answer")),
        ];
        assert_eq!(states(&nodes).await, expected);

        // The other storage server starts, without that disk.
        let certificate = certificates.of(CLUSTER, ca::Role::Storage, FAR);
        let anywhere = "127.0.0.1:0".parse().unwrap();
        let limits = ServeLimits::default();
        let other = strongroom_storage_node::ShardServer::start(
            anywhere,
            &certificate,
            face.shards(),
            limits,
        );
        let other = other.await.unwrap();
        book.set(FAR, other.address());
        // Nor does it report a disk that belongs to another server.
        let expected = [
            (DISK, DiskState::Serving),
            (FAR_DISK, absent("server8 does not have it")),
        ];
        assert_eq!(states(&nodes).await, expected);
        server.shutdown().await;
        other.shutdown().await;
        face.shutdown().await;
    });
}

/// A removed storage server is not called any more, although it answers. When its disk is in another server,
/// that one is called. Method: two storage servers over the network that serve the same disk.
#[test]
fn a_removed_node_is_not_asked() {
    run(async {
        let disk = stamped(1).await;
        let face = Way::Direct
            .to(node(&disk, VolumeLimits::default()).await)
            .await;
        let certificates = ClusterCertificates::new();
        let server = certificates
            .serve(face.shards(), ServeLimits::default())
            .await;
        let certificate = certificates.of(CLUSTER, ca::Role::Storage, FAR);
        let (anywhere, limits) = ("127.0.0.1:0".parse().unwrap(), ServeLimits::default());
        let shards = face.shards();
        let other =
            strongroom_storage_node::ShardServer::start(anywhere, &certificate, shards, limits);
        let other = other.await.unwrap();
        let tables = Tables::leaked(table(1, &[(DISK, NODE)]));
        let book = AddressBook::default();
        book.set(NODE, server.address());
        book.set(FAR, other.address());
        let addresses: Arc<dyn AddressResolver> = Arc::new(book);
        let own = certificates.gateway();
        let trust = own.trust().clone();
        let upkeep = Arc::new(RemoteServices(tables));
        let nodes = StorageNodes::new(own, CLUSTER, addresses, PoolLimits::default(), upkeep);
        let put = shard(DISK, 1, 70_000, 0);
        nodes.put(put.clone()).await.unwrap();

        trust.remove([NODE]);
        let away = Err(PutError::DiskUnavailable { disk: DISK });
        assert_eq!(nodes.put(put.clone()).await, away);
        let unavailable = ReadError::DiskUnavailable { disk: DISK };
        assert_eq!(read_all(&nodes, &put).await, Err(unavailable.clone()));
        let [report] = &nodes.report().await[..] else {
            panic!("one disk")
        };
        let DiskState::Absent(why) = &report.state else {
            panic!("{report:?}")
        };
        assert!(why.contains("removed"), "{why}");

        *tables.table.lock().unwrap() = table(2, &[(DISK, FAR)]);
        let adopted = async {
            while read_all(&nodes, &put).await == Err(unavailable.clone()) {
                tokio::time::sleep(std::time::Duration::from_millis(50)).await;
            }
        };
        let soon = std::time::Duration::from_secs(20);
        tokio::time::timeout(soon, adopted).await.expect("soon");
        assert!(read_all(&nodes, &put).await.unwrap() == put.payload);
        server.shutdown().await;
        other.shutdown().await;
        face.shutdown().await;
    });
}

/// A storage server's own disks are called without a socket.
#[test]
fn own_disks_are_asked_directly() {
    run(async {
        let disk = stamped(1).await;
        let face = Way::Direct
            .to(node(&disk, VolumeLimits::default()).await)
            .await;
        let certificates = ClusterCertificates::new();
        let tables = Tables::leaked(table(1, &[(DISK, NODE)]));
        let addresses: Arc<dyn AddressResolver> = Arc::new(AddressBook::default());
        let upkeep = Arc::new(RemoteServices(tables));
        let own = certificates.of(CLUSTER, ca::Role::Storage, NODE);
        let nodes = StorageNodes::new(own, CLUSTER, addresses, PoolLimits::default(), upkeep);
        let nodes = nodes.with_own(NODE, face.shards());
        let put = shard(DISK, 1, 70_000, 0);
        assert_eq!(nodes.put(put.clone()).await, Ok(()));
        assert!(read_all(&nodes, &put).await.unwrap() == put.payload);
        assert_eq!(nodes.report().await, face.report().await);
        face.shutdown().await;
    });
}
