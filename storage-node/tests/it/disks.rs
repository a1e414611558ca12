//! Admits, retires and replaces disks while the storage server runs, on real folders.

use crate::world::{CLUSTER, NODE, read_all, run, shard};
use disk::EngineChoice;
use messages::ShardStore;
use messages::shard_store::{DiskState, PutError};
use std::path::{Path, PathBuf};
use std::time::Duration;
use strongroom_storage_node::stamp::{self, FolderContent};
use strongroom_storage_node::{
    AdmitError, DiskFolder, Node, NodeConfig, Stamp, VolumeLimits, WatchConfig,
};
use tempfile::TempDir;
use types::placement::{Disk, GroupTable};
use types::profile::DiskClass;
use types::{DiskId, NodeId};

pub(crate) fn id(n: u64) -> DiskId {
    DiskId::new(100 + n)
}

pub(crate) fn temporary() -> TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap()
}

pub(crate) async fn stamp_folder(folder: &Path, disk: DiskId) {
    std::fs::create_dir_all(folder).unwrap();
    let stamp = Stamp {
        cluster: CLUSTER,
        node: NODE,
        disk,
    };
    stamp::format(folder, &stamp).await.unwrap();
}

/// Folders `0`, `1` … in `root`. In each, the disk of that number is expected.
pub(crate) fn config(root: &Path, count: u64) -> NodeConfig {
    let disks = (0..count).map(|n| DiskFolder {
        folder: root.join(n.to_string()),
        expected: Some(id(n)),
    });
    NodeConfig {
        cluster: CLUSTER,
        node: NODE,
        disks: disks.collect(),
        engine: EngineChoice::Threads,
        limits: VolumeLimits::default(),
        watch: WatchConfig {
            interval: Duration::from_millis(20),
            stall_timeout: Duration::from_secs(5),
        },
    }
}

pub(crate) async fn state(node: &Node, disk: DiskId) -> Option<DiskState> {
    let reports = node.report().await;
    let report = reports.into_iter().find(|report| report.disk == disk);
    report.map(|report| report.state)
}

/// A running storage server admits an empty or missing folder as a new disk, which is still there after a restart. It
/// refuses folders with content and ids that are already known, and leaves these folders unchanged.
#[test]
fn an_empty_folder_is_admitted() {
    let root = temporary();
    let path = |name: &str| -> PathBuf { root.path().join(name) };
    run(async {
        stamp_folder(&path("0"), id(0)).await;
        let mut config = config(root.path(), 1);
        let node = Node::open(config.clone(), &GroupTable::default()).await;
        let changes = node.changes();
        let before = *changes.borrow();
        std::fs::create_dir(path("empty")).unwrap();
        node.admit(path("empty"), id(1)).await.unwrap();
        node.admit(path("missing"), id(2)).await.unwrap();
        assert_eq!(*changes.borrow(), before + 2);
        for n in [1, 2] {
            assert_eq!(state(&node, id(n)).await, Some(DiskState::Serving));
            node.put(shard(id(n), n, 5000, 0)).await.unwrap();
        }

        std::fs::create_dir(path("full")).unwrap();
        std::fs::write(path("full").join("notes.txt"), b"mine").unwrap();
        stamp_folder(&path("stamped"), id(8)).await;
        for folder in ["full", "stamped", "empty", "0"] {
            let listed = std::fs::read_dir(path(folder)).unwrap().count();
            let refused = node.admit(path(folder), id(3)).await;
            assert!(
                matches!(refused, Err(AdmitError::Stamp { .. })),
                "{refused:?}"
            );
            assert_eq!(std::fs::read_dir(path(folder)).unwrap().count(), listed);
        }
        let refused = node.admit(path("no/parent"), id(3)).await;
        assert!(matches!(refused, Err(AdmitError::Folder { .. })));
        for known in [0, 1] {
            let refused = node.admit(path("other"), id(known)).await;
            assert!(matches!(refused, Err(AdmitError::Known(_))));
        }
        assert!(!path("other").exists());
        node.shutdown().await;
        drop(node);
        config.disks.push(DiskFolder {
            folder: path("empty"),
            expected: Some(id(1)),
        });
        let node = Node::open(config, &GroupTable::default()).await;
        assert_eq!(state(&node, id(1)).await, Some(DiskState::Serving));
        let put = shard(id(1), 1, 5000, 0);
        assert!(read_all(&node, &put).await.unwrap() == put.payload);
        node.shutdown().await;
    });
}

/// An adopted disk has the stamp of another server. It serves from the start, and is not reported absent first.
#[test]
fn an_adopted_disk_serves_from_the_start() {
    let root = temporary();
    run(async {
        for n in [0, 1] {
            stamp_folder(&root.path().join(n.to_string()), id(n)).await;
        }
        let mut config = config(root.path(), 2);
        config.node = NodeId::new(77);
        config.watch.interval = Duration::from_secs(3600);
        let adopted = Disk {
            id: id(0),
            node: config.node,
            class: DiskClass::Flash,
        };
        let table = GroupTable {
            disks: vec![adopted],
            ..GroupTable::default()
        };
        let node = Node::open(config, &table).await;
        assert_eq!(state(&node, id(0)).await, Some(DiskState::Serving));
        let foreign = state(&node, id(1)).await;
        assert!(matches!(foreign, Some(DiskState::Absent(_))), "{foreign:?}");
        node.shutdown().await;
    });
}

/// A folder that goes and comes back is served at the next check, however often that happens. Only a disk
/// that fails has to wait.
#[test]
fn a_folder_that_comes_back_is_served_at_the_next_look() {
    let root = temporary();
    let (there, aside) = (root.path().join("0"), root.path().join("aside"));
    run(async {
        stamp_folder(&there, id(0)).await;
        let mut config = config(root.path(), 1);
        config.watch.interval = Duration::from_secs(3600);
        let node = Node::open(config, &GroupTable::default()).await;
        let serves = async || state(&node, id(0)).await == Some(DiskState::Serving);
        for round in 0..4 {
            std::fs::rename(&there, &aside).unwrap();
            node.check_disks().await;
            assert!(!serves().await, "round {round}");
            std::fs::rename(&aside, &there).unwrap();
            // The old disk has to be closed first.
            for _ in 0..200 {
                if serves().await {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
                node.check_disks().await;
            }
            assert!(serves().await, "round {round}");
        }
        node.shutdown().await;
    });
}

/// A disk is replaced by one in the same folder. The old one is forgotten. If its stamp appears again, it is
/// not served, neither by this server nor after a restart.
#[test]
fn a_replaced_disk_is_forgotten() {
    let root = temporary();
    let path = |name: &str| -> PathBuf { root.path().join(name) };
    run(async {
        for n in [0, 1] {
            stamp_folder(&path(&n.to_string()), id(n)).await;
        }
        let node = Node::open(config(root.path(), 2), &GroupTable::default()).await;
        node.put(shard(id(1), 1, 5000, 0)).await.unwrap();
        let changes = node.changes();
        let before = *changes.borrow();
        node.retire(id(1)).await;
        assert_eq!(*changes.borrow(), before + 1);
        assert_eq!(state(&node, id(1)).await, None);
        let disk = id(1);
        let late = node.put(shard(disk, 2, 5000, 0)).await;
        assert_eq!(late, Err(PutError::DiskUnavailable { disk }));
        std::fs::rename(path("1"), path("aside")).unwrap();
        node.admit(path("1"), id(2)).await.unwrap();
        assert_eq!(state(&node, id(2)).await, Some(DiskState::Serving));
        let refused = node.admit(path("new"), id(1)).await;
        assert!(matches!(refused, Err(AdmitError::Known(_))));
        node.shutdown().await;
        drop(node);

        std::fs::remove_dir_all(path("1")).unwrap();
        std::fs::rename(path("aside"), path("1")).unwrap();
        let mut config = config(root.path(), 2);
        config.disks[1].expected = Some(id(2));
        let node = Node::open(config, &GroupTable::default()).await;
        let Some(DiskState::Absent(why)) = state(&node, id(2)).await else {
            panic!("not absent");
        };
        assert!(
            why.contains("holds disk101, which is not expected here"),
            "{why}"
        );
        assert_eq!(state(&node, id(1)).await, None);
        let found = stamp::read(&path("1")).await.unwrap();
        assert!(matches!(found, FolderContent::Stamp(stamp) if stamp.disk == id(1)));
        node.shutdown().await;
    });
}
