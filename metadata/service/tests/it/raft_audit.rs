//! Servers compare their rows. One that differs from most stops, and gets the right rows back.

use crate::raft_members::{grown, leads, servers, stop};
use crate::raft_support::{Server, keep, kept};
use messages::admin::AuditFinding;
use messages::metadata::WallTime;
use std::time::Duration;
use strongroom_metadata::command::RaiseLevel;
use strongroom_metadata::feature_level::{self, KNOWN};
use strongroom_metadata::raft::{RaftNode, StartError};
use strongroom_metadata::{Command, LogError, Proposal, Store, StoreError};
use types::NodeId;

/// Longer than a server takes to notice the result of an audit.
const NOTICED: Duration = Duration::from_secs(60);

pub(crate) fn raise(level: u32) -> Proposal {
    let command = Command::Raise(RaiseLevel { level });
    Proposal {
        wall: WallTime(0),
        command,
    }
}

/// Three servers at this build's level.
async fn three() -> (Vec<Server>, Vec<RaftNode>) {
    let servers = servers(3);
    let nodes = grown(&servers).await;
    leads(&nodes).await.propose(raise(KNOWN)).await.unwrap();
    (servers, nodes)
}

/// The result of an audit for each server, in order of their ids.
async fn audit(leader: &RaftNode) -> Vec<(NodeId, AuditFinding)> {
    let report = leader.audit().await.unwrap();
    let servers = report.servers.into_iter();
    servers
        .map(|server| (server.node, server.finding))
        .collect()
}

/// Adds a row that no log entry has made.
fn plant(node: &RaftNode) {
    let store = node.unconfirmed_rows();
    let mut txn = store.begin();
    txn.put(vec![0x7e, 1], b"planted".to_vec());
    let mark = store.mark().unwrap();
    store.commit(txn.into_changes(), &mark).unwrap();
}

/// Waits until a condemned server has stopped by itself, and starts it again.
async fn restarted(
    server: &Server,
    node: RaftNode,
    leader: &RaftNode,
) -> Result<RaftNode, StartError> {
    // A server notices it when it has an entry to apply.
    leader.propose(keep(900)).await.unwrap();
    let why = tokio::time::timeout(NOTICED, node.stopped()).await;
    let why = why.expect("it stops");
    assert!(why.contains("the rows are condemned"), "{why}");
    node.shutdown().await;
    drop(node);
    server.closed().await;
    server.start().await
}

/// Equal rows are reported as equal. Below the feature level nobody compares.
#[tokio::test(start_paused = true)]
async fn equal_rows_are_found_equal() {
    let servers = servers(3);
    let nodes = grown(&servers).await;
    let leader = leads(&nodes).await;
    let refused = leader.audit().await;
    assert!(
        matches!(refused, Err(LogError::Unavailable(why)) if why.contains("LevelTooLow")),
        "level 1 knows no audit"
    );
    leader.propose(raise(KNOWN)).await.unwrap();
    let equal: Vec<_> = (1..=3)
        .map(|id| (NodeId::new(id), AuditFinding::Equal))
        .collect();
    for number in 100..140 {
        leader.propose(keep(number)).await.unwrap();
        if number % 10 == 0 {
            assert_eq!(audit(leader).await, equal);
        }
    }
    for node in &nodes {
        node.examine().await;
    }
    let report = leader.audit().await.unwrap();
    assert!(
        report
            .servers
            .iter()
            .all(|server| server.examined_ms.is_some()),
        "{report:?}"
    );
    stop(nodes).await;
}

/// A follower with an additional row stops. After a restart it has the others' rows. If it is condemned again before an
/// audit has found it right, it does not start any more, since its own snapshot and log cannot be trusted.
#[tokio::test(start_paused = true)]
async fn an_odd_server_is_made_anew_once() {
    let (servers, mut nodes) = three().await;
    plant(&nodes[2]);
    let found = audit(&nodes[0]).await;
    let of = |id, finding| (NodeId::new(id), finding);
    let odd = [
        of(1, AuditFinding::Equal),
        of(2, AuditFinding::Equal),
        of(3, AuditFinding::Odd),
    ];
    assert_eq!(found, odd);

    let third = nodes.remove(2);
    let third = restarted(&servers[2], third, &nodes[0]).await.unwrap();
    plant(&third);
    assert_eq!(audit(&nodes[0]).await, odd);
    let again = third;
    nodes[0].propose(keep(901)).await.unwrap();
    let stopped = tokio::time::timeout(NOTICED, again.stopped()).await;
    stopped.expect("it stops again");
    again.shutdown().await;
    drop(again);
    servers[2].closed().await;
    let lost = Store::open(servers[2].store()).err();
    assert!(matches!(lost, Some(StoreError::CondemnedAgain)), "{lost:?}");
    stop(nodes).await;
}

/// If an audit has found the rows right between two condemnations, they are rebuilt again.
#[tokio::test(start_paused = true)]
async fn a_server_that_was_right_since_is_made_anew_again() {
    let (servers, mut nodes) = three().await;
    for _ in 0..2 {
        let third = nodes.remove(2);
        plant(&third);
        audit(&nodes[0]).await;
        let third = restarted(&servers[2], third, &nodes[0]).await.unwrap();
        nodes.push(third);
        let found = audit(&nodes[0]).await;
        assert!(
            found
                .iter()
                .all(|(_, finding)| *finding == AuditFinding::Equal),
            "{found:?}"
        );
    }
    stop(nodes).await;
}

/// A leader with different rows stops like any other server, and answers nothing meanwhile.
#[tokio::test(start_paused = true)]
async fn an_odd_leader_stops() {
    let (servers, mut nodes) = three().await;
    let leader = leads(&nodes).await.id();
    let at = nodes.iter().position(|node| node.id() == leader).unwrap();
    let odd = nodes.remove(at);
    plant(&odd);
    let found = audit(&odd).await;
    assert!(found.contains(&(leader, AuditFinding::Odd)), "{found:?}");
    let read = odd.linearizable(feature_level::of_cluster).await;
    assert!(
        !matches!(read, Ok(Ok(_))),
        "it still reads its rows: {read:?}"
    );
    // It stops when it applies its own next entry.
    drop(odd.propose(keep(900)).await);
    let stopped = tokio::time::timeout(NOTICED, odd.stopped()).await;
    stopped.expect("it stops");
    odd.shutdown().await;
    drop(odd);
    servers[at].closed().await;
    nodes.insert(at, servers[at].start().await.unwrap());
    let leader = leads(&nodes).await;
    assert!(kept(leader, 7).await.unwrap());
    let found = audit(leader).await;
    assert!(
        found
            .iter()
            .all(|(_, finding)| *finding == AuditFinding::Equal),
        "{found:?}"
    );
    stop(nodes).await;
}

/// A server that is away is reported as such, and not as different. Without a majority of the voters nobody is
/// condemned.
#[tokio::test(start_paused = true)]
async fn a_silent_server_is_not_odd() {
    let (servers, mut nodes) = three().await;
    let third = nodes.remove(2);
    third.shutdown().await;
    drop(third);
    let found = audit(&nodes[0]).await;
    let silent = (NodeId::new(3), AuditFinding::Silent);
    assert_eq!(found[2], silent);
    assert_eq!(found[0].1, AuditFinding::Equal);
    plant(&nodes[1]);
    let found = audit(&nodes[0]).await;
    let undecided = |id| (NodeId::new(id), AuditFinding::Undecided);
    assert_eq!(found, [undecided(1), undecided(2), silent]);
    assert!(nodes[0].propose(keep(900)).await.is_ok());
    servers[2].closed().await;
    nodes.push(servers[2].start().await.unwrap());
    stop(nodes).await;
}
