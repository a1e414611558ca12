//! The scrub of other storage servers: requests reach the right storage server, and one that does not answer is
//! reported in time.

use crate::face::ClusterCertificates;
use crate::router::{Tables, table};
use crate::world::{CLUSTER, DISK, NODE, run};
use client::{BeginScrubError, ScrubReport, StorageNodes, UnresponsiveNode};
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::calls::RemoteServices;
use messages::metadata::WallTime;
use messages::scrub::{DiskScrubStatus, ScrubError, ScrubState};
use messages::shard_store::{DiskReport, PutError, PutShard, ReadError, ReadShard};
use messages::{ScrubService, ShardStore};
use rpc::bulk::PoolLimits;
use rpc::{AddressBook, AddressResolver};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use types::{DiskId, NodeId, ShardKey};

/// A call to a storage server that does not answer ends after three seconds.
const BOUNDED: Duration = Duration::from_secs(8);

/// Reports some disks, of which the last does not serve, and records the requested rounds.
pub(crate) struct FakeScrubs {
    disks: Vec<DiskId>,
    begun: Mutex<Vec<Option<DiskId>>>,
}

impl FakeScrubs {
    pub(crate) fn of(disks: &[DiskId]) -> Arc<Self> {
        Arc::new(Self {
            disks: disks.to_vec(),
            begun: Mutex::default(),
        })
    }

    fn begun(&self) -> Vec<Option<DiskId>> {
        self.begun.lock().unwrap().clone()
    }
}

fn told(disk: DiskId) -> DiskScrubStatus {
    DiskScrubStatus {
        doing: ScrubState::Hurried,
        round: disk.get(),
        shards: 7,
        bytes_a_second: 1.5,
        seconds_left: Some(0.25),
        ended: Some(WallTime(1_800_000_000_123)),
        ..DiskScrubStatus::unavailable(disk)
    }
}

impl ScrubService for FakeScrubs {
    fn begin_scrub(&self, disk: Option<DiskId>) -> BoxFuture<'_, Result<(), ScrubError>> {
        let begun = match disk {
            Some(disk) if !self.disks.contains(&disk) => Err(ScrubError::Unknown(disk)),
            Some(disk) if self.disks.len() > 1 && self.disks.last() == Some(&disk) => {
                Err(ScrubError::Away(disk))
            }
            _ => {
                self.begun.lock().unwrap().push(disk);
                Ok(())
            }
        };
        std::future::ready(begun).boxed()
    }

    fn scrubbed(&self) -> BoxFuture<'_, Vec<DiskScrubStatus>> {
        let scrubs = self.disks.iter().copied().map(told).collect();
        std::future::ready(scrubs).boxed()
    }
}

/// A storage server that is only asked about its scrub.
pub(crate) struct NoShards;

impl ShardStore for NoShards {
    fn put(&self, put: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        std::future::ready(Err(PutError::DiskUnavailable { disk: put.disk })).boxed()
    }

    fn read(&self, read: ReadShard) -> BoxFuture<'_, Result<bytes::Bytes, ReadError>> {
        std::future::ready(Err(ReadError::DiskUnavailable { disk: read.disk })).boxed()
    }

    fn describe(
        &self,
        disk: DiskId,
        _: ShardKey,
    ) -> BoxFuture<'_, Result<types::shard::ChunkDescription, ReadError>> {
        std::future::ready(Err(ReadError::DiskUnavailable { disk })).boxed()
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        std::future::ready(Vec::new()).boxed()
    }
}

fn nodes(
    certificates: &ClusterCertificates,
    book: &AddressBook,
    disks: &[(DiskId, NodeId)],
) -> StorageNodes {
    let addresses: Arc<dyn AddressResolver> = Arc::new(book.clone());
    let tables = Tables::leaked(table(1, disks));
    let upkeep = Arc::new(RemoteServices(tables));
    let limits = PoolLimits::default();
    StorageNodes::new(certificates.gateway(), CLUSTER, addresses, limits, upkeep)
}

/// Each storage server reports its own disks only. A disk that its server does not know is absent. A round
/// begins on the storage server that has the disk. Method: two storage servers over the network, with disks 1 and 2,
/// and 3. One of them also claims disk 3, and does not know disk 4.
#[test]
fn every_node_tells_of_its_own_disks() {
    run(async {
        let certificates = ClusterCertificates::new();
        let [one, two, three, four] = [1, 2, 3, 4].map(DiskId::new);
        let far = NodeId::new(8);
        let (near_scrubs, far_scrubs) =
            (FakeScrubs::of(&[three, one, two]), FakeScrubs::of(&[three]));
        let near =
            certificates.serve_with_scrubs(NODE, Arc::new(NoShards), Arc::clone(&near_scrubs) as _);
        let distant =
            certificates.serve_with_scrubs(far, Arc::new(NoShards), Arc::clone(&far_scrubs) as _);
        let (near, distant) = (near.await, distant.await);
        let book = AddressBook::default();
        book.set(NODE, near.address());
        book.set(far, distant.address());
        let disks = [(one, NODE), (two, NODE), (three, far), (four, NODE)];
        let nodes = nodes(&certificates, &book, &disks);

        let expected = [
            told(one),
            told(two),
            told(three),
            DiskScrubStatus::unavailable(four),
        ];
        let expected = ScrubReport {
            disks: expected.to_vec(),
            silent: Vec::new(),
        };
        assert_eq!(nodes.scrub_status().await, expected);
        assert_eq!(nodes.begin_scrub(None).await, Ok(()));
        assert_eq!(nodes.begin_scrub(Some(three)).await, Ok(()));
        assert_eq!(near_scrubs.begun(), [None]);
        assert_eq!(far_scrubs.begun(), [None, Some(three)]);
        for (disk, refusal) in [
            (two, ScrubError::Away(two)),
            (four, ScrubError::Unknown(four)),
            (DiskId::new(5), ScrubError::Unknown(DiskId::new(5))),
        ] {
            let refused = nodes.begin_scrub(Some(disk)).await;
            assert_eq!(refused, Err(BeginScrubError::Refused(refusal)));
        }
        near.shutdown().await;
        distant.shutdown().await;
    });
}

/// A storage server that does not answer is reported, with its disks, and does not delay the others for long. They are
/// reported, and their rounds begin. Method: one storage server answers, one does not listen, one accepts connections
/// without answering, and one has no scrub.
#[test]
fn who_does_not_answer_is_named() {
    run(async {
        let certificates = ClusterCertificates::new();
        let scrubs = FakeScrubs::of(&[DISK]);
        let server =
            certificates.serve_with_scrubs(NODE, Arc::new(NoShards), Arc::clone(&scrubs) as _);
        let server = server.await;
        let mute = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let own = certificates.of(CLUSTER, ca::Role::Storage, NodeId::new(10));
        let without = strongroom_storage_node::ShardServer::start(
            "127.0.0.1:0".parse().unwrap(),
            &own,
            Arc::new(NoShards),
            strongroom_storage_node::ServeLimits::default(),
        );
        let without = without.await.unwrap();
        let book = AddressBook::default();
        book.set(NODE, server.address());
        book.set(NodeId::new(9), mute.local_addr().unwrap());
        book.set(NodeId::new(10), without.address());
        let at = |disk, node| (DiskId::new(disk), NodeId::new(node));
        let disks = [(DISK, NODE), at(80, 8), at(90, 9), at(91, 9), at(100, 10)];
        let nodes = nodes(&certificates, &book, &disks);

        let began = Instant::now();
        let silent = [(8, vec![80]), (9, vec![90, 91]), (10, vec![100])];
        let silent = silent.map(|(node, disks)| UnresponsiveNode {
            node: NodeId::new(node),
            disks: disks.into_iter().map(DiskId::new).collect(),
        });
        let expected = ScrubReport {
            disks: vec![told(DISK)],
            silent: silent.to_vec(),
        };
        assert_eq!(nodes.scrub_status().await, expected);
        let begun = nodes.begin_scrub(None).await.unwrap_err().to_string();
        assert!(
            begun.contains("no answer from server8, server9, server10"),
            "{begun}"
        );
        assert_eq!(scrubs.begun(), [None]);
        let one = nodes.begin_scrub(Some(DiskId::new(91))).await;
        assert_eq!(one, Err(BeginScrubError::Silent(vec![NodeId::new(9)])));
        assert!(began.elapsed() < 3 * BOUNDED, "{:?}", began.elapsed());
        server.shutdown().await;
        without.shutdown().await;
    });
}
