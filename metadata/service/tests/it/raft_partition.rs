//! Three servers, one of which is cut off from the others.

use disk::sim::SimDisk;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::metadata::WallTime;
use seal::StorageKey;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use strongroom_metadata::command::{ClusterCommand, Command, Proposal};
use strongroom_metadata::raft::{MessageFaults, Network, NodeConfig, RaftNode};
use strongroom_metadata::tables::KEKS;
use strongroom_metadata::{LogError, Store, StoreError};
use tempfile::TempDir;
use tokio::time::Instant;
use types::{BucketId, NodeId};

/// Loses all messages from and to servers that are cut off.
#[derive(Default)]
struct Cut(Mutex<BTreeSet<NodeId>>);

impl MessageFaults for Cut {
    fn pass(&self, from: NodeId, to: NodeId) -> BoxFuture<'_, bool> {
        let cut = self.0.lock().unwrap();
        let passes = !cut.contains(&from) && !cut.contains(&to);
        std::future::ready(passes).boxed()
    }
}

struct Cluster {
    cut: Arc<Cut>,
    nodes: Vec<RaftNode>,
    _stores: Vec<TempDir>,
}

impl Cluster {
    async fn start() -> Self {
        let cut = Arc::new(Cut::default());
        let network = Network::with_faults(Arc::clone(&cut) as Arc<dyn MessageFaults>);
        let (mut nodes, mut stores) = (Vec::new(), Vec::new());
        for id in 1..=3_u8 {
            let config = NodeConfig {
                heartbeat: Duration::from_millis(50),
                election: Duration::from_millis(200),
                patience: Duration::from_secs(2),
                ..NodeConfig::new(NodeId::new(id.into()))
            };
            let folder = TempDir::new().unwrap();
            let (store, _) = Store::open(folder.path()).unwrap();
            let node = RaftNode::start(
                config,
                Arc::new(store),
                Arc::new(SimDisk::new(id.into())),
                seal::provider::default(),
                StorageKey::new([id; 32]),
                &network,
            );
            nodes.push(node.await.unwrap());
            stores.push(folder);
        }
        let voters = (1..=3).map(|id| (NodeId::new(id), "here".to_owned()));
        nodes[0].initialize(voters).await.unwrap();
        Self {
            cut,
            nodes,
            _stores: stores,
        }
    }

    /// Proposes on one server after another until one acknowledges it.
    async fn write(&self, among: &[usize], number: u64) {
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            for at in among {
                if self.nodes[*at].propose(keep(number)).await.is_ok() {
                    return;
                }
            }
            assert!(Instant::now() < deadline, "{number} is not acknowledged");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// The leader, and the others.
    async fn leader(&self) -> (usize, [usize; 2]) {
        let leader = self.nodes[0].leader().await.unwrap();
        let at = usize::try_from(leader.get()).unwrap() - 1;
        (at, [(at + 1) % 3, (at + 2) % 3])
    }

    fn isolate(&self, at: usize, isolated: bool) {
        let mut cut = self.cut.0.lock().unwrap();
        let server = self.nodes[at].id();
        if isolated {
            cut.insert(server);
        } else {
            cut.remove(&server);
        }
    }

    async fn shutdown(self) {
        for node in &self.nodes {
            node.shutdown().await;
        }
    }
}

fn keep(number: u64) -> Proposal {
    Proposal {
        wall: WallTime(0),
        command: Command::Cluster(ClusterCommand::InstallKek {
            bucket: BucketId::new(number),
            version: 1,
            wrapped: "a wrap".into(),
        }),
    }
}

/// Whether a server has the row, by a linearizable read.
async fn kept(node: &RaftNode, number: u64) -> Result<bool, LogError> {
    let row = (BucketId::new(number), 1);
    node.linearizable(move |store| KEKS.contains(store, &row).unwrap())
        .await
}

/// A server that was cut off does not replace the leader when it returns, because it asks before it raises its term
/// (pre-vote).
#[tokio::test(start_paused = true)]
async fn a_returning_server_unseats_nobody() {
    let cluster = Cluster::start().await;
    cluster.write(&[0, 1, 2], 0).await;
    let (leader, others) = cluster.leader().await;
    let before = cluster.nodes[leader].status();
    cluster.isolate(others[0], true);
    tokio::time::sleep(Duration::from_secs(10)).await;
    cluster.write(&[leader], 1).await;
    cluster.isolate(others[0], false);
    tokio::time::sleep(Duration::from_secs(5)).await;
    let after = cluster.nodes[leader].status();
    assert_eq!((after.term, after.leader), (before.term, before.leader));
    assert_eq!(cluster.nodes[others[0]].status().applied, after.applied);
    cluster.shutdown().await;
}

/// A leader that was cut off, and does not know that another has taken over, answers no read.
#[tokio::test(start_paused = true)]
async fn a_leader_that_was_cut_off_answers_no_read() {
    let cluster = Cluster::start().await;
    cluster.write(&[0, 1, 2], 0).await;
    let (old, others) = cluster.leader().await;
    cluster.isolate(old, true);
    cluster.write(&others, 1).await;
    assert!(kept(&cluster.nodes[old], 1).await.is_err());
    cluster.isolate(old, false);
    let deadline = Instant::now() + Duration::from_secs(30);
    while cluster.nodes[old].status().applied != cluster.nodes[others[0]].status().applied {
        assert!(Instant::now() < deadline, "it does not catch up");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    cluster.shutdown().await;
}

/// A follower that was cut off answers no read, and says so soon. Once it is back, it returns everything that was
/// acknowledged meanwhile.
#[tokio::test(start_paused = true)]
async fn a_follower_that_was_cut_off_answers_no_read() {
    let cluster = Cluster::start().await;
    cluster.write(&[0, 1, 2], 0).await;
    let (leader, [away, other]) = cluster.leader().await;
    cluster.isolate(away, true);
    cluster.write(&[leader, other], 1).await;
    let asked = Instant::now();
    assert!(kept(&cluster.nodes[away], 1).await.is_err());
    assert!(asked.elapsed() < Duration::from_secs(1));
    cluster.isolate(away, false);
    let deadline = Instant::now() + Duration::from_secs(30);
    let found = loop {
        if let Ok(found) = kept(&cluster.nodes[away], 1).await {
            break found;
        }
        assert!(Instant::now() < deadline, "it answers no more");
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    assert!(found);
    cluster.shutdown().await;
}

/// After an interrupted snapshot the store has only some of its rows. None of them is read.
#[tokio::test(start_paused = true)]
async fn rows_of_half_a_snapshot_are_not_read() {
    let cluster = Cluster::start().await;
    cluster.write(&[0, 1, 2], 0).await;
    let (_, [follower, _]) = cluster.leader().await;
    let follower = &cluster.nodes[follower];
    let breaks_off = [Err(StoreError::Damaged)];
    let replaced = follower.unconfirmed_rows().replace(breaks_off, b"a mark");
    assert!(replaced.is_err());
    assert_eq!(kept(follower, 0).await, Err(LogError::Stopped));
    cluster.shutdown().await;
}
