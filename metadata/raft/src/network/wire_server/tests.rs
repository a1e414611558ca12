//! A server that has lost its state, and a slow leader.

use super::RaftCallHandler;
use crate::network::{LogRestart, LostData, Network, PeerLink};
use crate::storage::frame_file::FrameSealer;
use crate::storage::snapshot::{SnapshotFile, SnapshotStore, encode_rows};
use crate::type_config::{AppliedMark, LogPosition, StoredMembership, StoredVote, Vote};
use ca::{Authority, Credentials, Identity, PeerCertificate, Role};
use disk::sim::SimDisk;
use futures::FutureExt;
use futures::future::BoxFuture;
use rpc::{AddressBook, AddressResolver, CallResponse, Channel, Listener, Request, Service};
use seal::StorageKey;
use std::sync::Arc;
use std::time::Duration;
use types::{ClusterId, NodeId};

const CLUSTER: ClusterId = ClusterId::new([0x5e; 16]);
const LOST: NodeId = NodeId::new(1);
const LEADER: NodeId = NodeId::new(2);
/// How long the server waits without a sign of a leader.
const LIMIT: Duration = Duration::from_secs(1);
const BETWEEN: Duration = Duration::from_millis(200);
/// Number of signs. Together they take twice as long as the limit.
const SIGNS: usize = 10;

/// A service that only answers Raft's calls.
struct RaftCalls(RaftCallHandler);

impl Service for RaftCalls {
    fn handle(
        self: Arc<Self>,
        _caller: Arc<PeerCertificate>,
        request: Request,
    ) -> BoxFuture<'static, CallResponse> {
        let (head, body) = request.into_parts();
        async move { self.0.answer(head.uri.path(), body).await }.boxed()
    }
}

async fn snapshots(seed: u64) -> Arc<SnapshotStore> {
    let sealing = FrameSealer::new(seal::provider::default(), StorageKey::random());
    let disk = Arc::new(SimDisk::new(seed));
    let snapshots = SnapshotStore::open(disk, sealing, Arc::default()).await;
    Arc::new(snapshots.unwrap())
}

/// A snapshot at an entry, with one part for each sign.
async fn snapshot(index: u64) -> Arc<SnapshotFile> {
    let at = LogPosition {
        term: 1,
        leader: LEADER.get(),
        index,
    };
    let label = AppliedMark::new(Some(at.into()), &StoredMembership::default());
    let snapshots = snapshots(2).await;
    let mut writer = snapshots.begin(&label).await.unwrap();
    for row in 0..SIGNS {
        let row = (row.to_be_bytes().to_vec(), b"row".to_vec());
        writer.add(&encode_rows(&[row])).await.unwrap();
    }
    snapshots.finish(writer).await.unwrap()
}

/// A waiting server and its leader, over a real socket.
struct World {
    lost: Network,
    link: PeerLink,
    channel: Channel,
    _listener: Listener,
}

impl World {
    async fn new() -> Self {
        let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
        let credentials = |node| -> Credentials {
            let identity = Identity::server(CLUSTER, Role::Metadata, node);
            authority.credentials(&identity, &[]).unwrap()
        };
        let book = AddressBook::default();
        let addresses: Arc<dyn AddressResolver> = Arc::new(book.clone());
        let network = |own: &Credentials| Network::wire(own, CLUSTER, &addresses, &book).unwrap();
        let (own, others) = (credentials(LOST), credentials(LEADER));
        let lost = network(&own);
        let service = Arc::new(RaftCalls(lost.calls().unwrap()));
        let tls = own.mutual_tls_server(&[Role::Metadata]).unwrap();
        let listener = Listener::bind("127.0.0.1:0".parse().unwrap(), tls, service);
        let listener = listener.await.unwrap();
        book.set(LOST, listener.address());
        let identity = Identity::server(CLUSTER, Role::Metadata, LOST);
        Self {
            lost,
            link: network(&others).links_of(LEADER.get()).to(LOST.get(), ""),
            channel: Channel::new(&others, identity, addresses).unwrap(),
            _listener: listener,
        }
    }

    /// Asks for the server's condition again and again.
    async fn ask(&self, needs: u64) {
        for _ in 0..SIGNS {
            tokio::time::sleep(BETWEEN).await;
            let condition = self.link.condition(LIMIT).await.unwrap();
            assert_eq!(condition.needs, Some(needs), "it waits no longer");
        }
    }

    /// Sends a snapshot slowly, without other calls.
    async fn send(&self, file: &SnapshotFile) {
        let (parts, body) = rpc::part_channel();
        let fed = async {
            let mut pieces = file.pieces().await.unwrap();
            while let Some(piece) = pieces.next().await.unwrap() {
                tokio::time::sleep(BETWEEN).await;
                parts.send(&piece).await.unwrap();
            }
            parts.finish().await.unwrap();
        };
        let (called, ()) = futures::join!(self.channel.call("/raft/restore", body), fed);
        let (status, answer) = called.unwrap();
        assert!(status.is_success(), "{answer:?}");
    }
}

/// A server waits for a snapshot as long as questions or parts show that a leader exists, and no longer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_may_take_its_time() {
    let world = World::new().await;
    let (snapshots, file) = (snapshots(1).await, snapshot(5).await);
    let heard = async {
        world.ask(5).await;
        world.send(&file).await;
    };
    let waiting = world.lost.wait_for_state(&snapshots, 5, LIMIT);
    let (restored, ()) = futures::join!(waiting, heard);
    assert!(restored);
    let current = snapshots.current().await.unwrap();
    assert_eq!(current.label, file.label);
    assert!(!world.lost.wait_for_state(&snapshots, 6, LIMIT).await);
}

/// A server without a log only accepts a snapshot and a vote that a leader has sent for exactly this wait.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_begins_with_what_was_asked_for() {
    let world = World::new().await;
    let (snapshots, file) = (snapshots(1).await, snapshot(5).await);
    let vote = StoredVote::from(&Vote::new_committed(7, LEADER.get()));
    let sent = async {
        tokio::time::sleep(BETWEEN).await;
        let condition = world.link.condition(LIMIT).await.unwrap();
        let Some(LostData::All { wait }) = condition.lost() else {
            panic!("{condition:?}");
        };
        let earlier = LogRestart {
            wait: wait ^ 1,
            vote,
        };
        for other in [None, Some(earlier)] {
            let refused = world.link.restore(&file, other).await;
            refused.unwrap_err();
        }
        let anew = Some(LogRestart { wait, vote });
        world.link.restore(&file, anew).await.unwrap();
    };
    let waiting = world.lost.wait_for_state_and_log(&snapshots, LIMIT);
    let (begins, ()) = futures::join!(waiting, sent);
    assert_eq!(begins, Some(vote));
    assert_eq!(snapshots.current().await.unwrap().label, file.label);
}
