//! A cluster whose first start was interrupted.

use crate::fixture::{Machine, MemoryLog, Outage, OverMemoryLog, planned_groups, profile};
use messages::metadata::MetadataError;
use std::collections::BTreeMap;
use std::sync::Arc;
use strongroom_metadata::BootstrapError;
use strongroom_metadata::tables::{DISKS, GROUP_EPOCHS, GROUPS};
use strongroom_metadata::{Keyring, MetadataServer, ServerConfig};
use types::placement::{Disk, Group};
use types::profile::DiskClass;

async fn server(disks: usize) -> Arc<MetadataServer> {
    let keys = Keyring::new(seal::provider::default(), vec![seal::RingKey::random(1)]);
    let config = ServerConfig::new(profile());
    let server = MetadataServer::start(MemoryLog(Machine::new(), Outage::default()), keys, config);
    let node = server.fleet.admit_node().await.unwrap();
    for _ in 0..disks {
        admit(&server, node).await;
    }
    server
}

async fn admit(server: &MetadataServer, node: types::NodeId) {
    let id = server.fleet.reserve_disk_id().await.unwrap();
    let class = DiskClass::Flash;
    server
        .fleet
        .admit_disk(Disk { id, node, class })
        .await
        .unwrap();
}

/// How often each list of members occurs in groups and in the plan. Every group is known to commits.
fn made_and_planned(server: &MetadataServer) -> [BTreeMap<String, usize>; 2] {
    let store = &server.memory_log().0.store;
    let groups: Vec<Group> = GROUPS.scan(store, &[]).map(|row| row.unwrap().1).collect();
    for group in &groups {
        assert!(GROUP_EPOCHS.contains(store, &group.id).unwrap());
    }
    let disks: Vec<Disk> = DISKS.scan(store, &[]).map(|row| row.unwrap().1).collect();
    let planned = planned_groups(&disks);
    let made = groups.into_iter().map(|group| group.members).collect();
    [made, planned].map(|all: Vec<Vec<_>>| {
        let mut counts = BTreeMap::new();
        for members in all {
            *counts.entry(format!("{members:?}")).or_default() += 1;
        }
        counts
    })
}

/// Wherever the creation of groups stops, repeating it creates the missing ones, none of them twice, and announces all
/// of them to commits.
/// Method: a layout of two commands, and an outage after each proposal in turn.
#[tokio::test(start_paused = true)]
async fn a_layout_that_was_cut_short_is_completed() {
    // Reserve, create, reserve, create, and announce in two commands.
    for proposals in 0..6 {
        let server = server(40).await;
        server.memory_log().1.after(proposals);
        let cut = server.fleet.create_groups(profile()).await;
        let unavailable = matches!(
            cut,
            Err(BootstrapError::Service(MetadataError::Unavailable(_)))
        );
        assert!(unavailable, "{proposals}: {cut:?}");
        server.memory_log().1.ends();
        server.fleet.create_groups(profile()).await.unwrap();
        let [made, planned] = made_and_planned(&server);
        assert_eq!(made, planned, "{proposals}");
        server.shutdown().await;
    }
}

/// Groups are laid out once. A start after another disk was admitted creates none.
#[tokio::test(start_paused = true)]
async fn a_disk_that_comes_later_changes_no_layout() {
    let server = server(7).await;
    server.fleet.create_groups(profile()).await.unwrap();
    let [made, planned] = made_and_planned(&server);
    assert_eq!(made, planned);
    admit(&server, types::NodeId::new(1)).await;
    let before = server.memory_log().0.store.running_digest();
    server.fleet.create_groups(profile()).await.unwrap();
    assert_eq!(server.memory_log().0.store.running_digest(), before);
    server.shutdown().await;
}
