//! Servers with the engine for large clusters: beside sled, after a change of engine, and after a crash.

use crate::fixture::{Machine, profile};
use crate::raft_audit::raise;
use crate::raft_members::{grown, servers, stop};
use crate::raft_support::{Server, eventually, keep, kept};
use crate::service::Gateway;
use crate::upkeep::DELAY;
use messages::admin::AuditFinding;
use messages::row_cache::RowEngine::{self, Lsm, Sled};
use messages::{MetadataService, UpkeepService};
use std::path::Path;
use strongroom_metadata::feature_level::KNOWN;
use strongroom_metadata::raft::{Network, RaftNode};
use strongroom_metadata::store::{ReplacementPart, RowCacheConfig, VerificationStep};
use strongroom_metadata::tables::{BLOBS, KEKS, TableKey};
use strongroom_metadata::{OpenOutcome, ServerConfig, Store, StoreError};
use types::{ByteCount, ChunkId};

/// With so little memory, even a few rows are not verified at a start.
const SMALL: RowCacheConfig = RowCacheConfig {
    engine: Lsm,
    cache: ByteCount::new(128),
};

/// Waits until the leader knows these engines of its members, and has them compare their rows.
async fn agree(leader: &RaftNode, engines: [RowEngine; 3]) {
    eventually("the leader knows the engines", || {
        let members = leader.members().into_iter();
        members
            .map(|it| Some(it.row_cache?.engine))
            .eq(engines.map(Some))
    })
    .await;
    let report = leader.audit().await.unwrap();
    let findings = Vec::from_iter(report.servers.iter().map(|server| server.finding));
    assert_eq!(findings, [AuditFinding::Equal; 3]);
}

/// Servers with different engines have equal rows. They change their engine one at a time, there and back.
#[tokio::test(start_paused = true)]
async fn engines_share_a_cluster_and_change_one_at_a_time() {
    let mut servers = servers(3);
    servers[0].rows.engine = Lsm;
    let mut nodes = grown(&servers).await;
    nodes[0].propose(raise(KNOWN)).await.unwrap();
    agree(&nodes[0], [Lsm, Sled, Sled]).await;
    for (number, engine) in [(100, Lsm), (101, Sled)] {
        nodes.pop().unwrap().shutdown().await;
        servers[2].closed().await;
        nodes[0].propose(keep(number)).await.unwrap();
        servers[2].rows.engine = engine;
        nodes.push(servers[2].start().await.unwrap());
        agree(&nodes[0], [Lsm, Sled, engine]).await;
        assert!(kept(&nodes[2], number).await.unwrap());
    }
    stop(nodes).await;
}

/// After a crash the rows reach at least to the snapshot, so they need no rebuild. The server applies the rest of its log,
/// serves, and verifies the rows by itself.
/// Method: the files of the running store are copied, and put back after it has stopped.
#[tokio::test(start_paused = true)]
async fn a_crashed_server_serves_and_then_verifies() {
    let mut server = Server::new(7, &Network::new(), 1);
    server.rows.engine = Lsm;
    let node = server.alone().await.unwrap();
    for number in 0..40 {
        node.propose(keep(number)).await.unwrap();
        if number == 29 {
            node.snapshot_now().await.unwrap();
        }
    }
    let left = tempfile::tempdir().unwrap();
    // The first table moves to the last level, which may replace the list of tables meanwhile.
    eventually("the files stand still", || {
        copy_folder(server.store(), left.path())
    })
    .await;
    node.shutdown().await;
    drop(node);
    server.closed().await;
    assert!(copy_folder(left.path(), server.store()));
    server.rows = SMALL;
    let (store, opened) = Store::open_with(&SMALL, server.store()).unwrap();
    assert_eq!((opened, store.is_verified()), (OpenOutcome::Intact, false));
    assert_eq!(KEKS.scan(&store, &[]).count(), 30);
    drop(store);

    server.after_kill();
    let node = server.alone().await.unwrap();
    assert!(kept(&node, 39).await.unwrap());
    eventually("it has verified its rows", || {
        node.applied_rows().is_verified()
    })
    .await;
    node.shutdown().await;
}

/// Replaces a folder by a copy of another. Returns whether that one has not changed meanwhile.
fn copy_folder(from: &Path, to: &Path) -> bool {
    let run = |program: &str, arguments: &[&str]| {
        let mut command = std::process::Command::new(program);
        let output = command.args(arguments).args([from, to]).output();
        output.unwrap().status.success()
    };
    std::fs::remove_dir_all(to).unwrap();
    run("cp", &["-aT"]) && run("diff", &["-r"])
}

/// Until its rows are verified, a server calls no chunk an orphan, condemns no blob, and destroys no key of a deleted
/// bucket. Afterwards it does all of that.
#[tokio::test(start_paused = true)]
async fn nothing_is_removed_by_unverified_rows() {
    let (mut machine, folder) = (Machine::raised(), tempfile::tempdir().unwrap());
    let rows = machine.store.rows().collect::<Result<_, StoreError>>();
    let (crashed, _) = Store::open_with(&SMALL, folder.path()).unwrap();
    crashed
        .replace([rows.map(ReplacementPart::Rows)], b"mark")
        .unwrap();
    drop(crashed);
    machine.store = Store::open_with(&SMALL, folder.path()).unwrap().0;
    let config = ServerConfig {
        reclaim_after: DELAY,
        ..ServerConfig::new(profile())
    };
    let mut gateway = Gateway::over(machine, config).await;
    gateway.write("object", 1, &[]).await;
    let bucket = gateway.bucket.id;
    gateway.delete(bucket, "object").await;
    let delete = messages::metadata::DeleteBucket {
        request: gateway.request(),
        bucket,
    };
    gateway.server.delete_bucket(delete).await.unwrap();
    let group = gateway.table().await.groups[0].id;
    for is_verified in [false, true] {
        tokio::time::sleep(2 * DELAY).await;
        let store = gateway.store();
        let is_condemned = BLOBS
            .scan(store, &[])
            .all(|row| row.unwrap().1.condemned.is_some());
        let is_key_gone = KEKS.scan(store, &bucket.bytes()).count() == 0;
        let covered = gateway
            .server
            .covered(group, ChunkId::new(0))
            .await
            .unwrap();
        let has_orphans = covered.leased.iter().all(|it| it.last.get() < u64::MAX);
        assert_eq!([is_condemned, is_key_gone, has_orphans], [is_verified; 3]);
        store.begin_verification();
        while store.verify_next_slice().unwrap() == VerificationStep::Slice {}
    }
    gateway.server.shutdown().await;
}
