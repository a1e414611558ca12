//! Servers with disks are removed or revoked.

use crate::fixture::{OverMemoryLog, chunk_bytes, key};
use crate::multipart::checksums;
use crate::service::Gateway;
use crate::upkeep::gateway;
use messages::admin::UnreadableObject;
use messages::metadata::{CommitPart, MetadataError, WrittenLocation};
use messages::{MetadataService, UpkeepService};
use std::time::Duration;
use strongroom_metadata::command::{ClusterCommand, Command};
use strongroom_metadata::{Refusal, Reply};
use types::placement::{Disk, Slot};
use types::profile::DiskClass;
use types::{DiskId, NodeId};

/// Waits until the feature level has risen.
const ROUND: Duration = Duration::from_millis(1100);

impl Gateway {
    /// Moves this many of the six disks to other servers, so that every group has disks in both.
    async fn second_server(&self, disks: usize) -> (NodeId, Vec<DiskId>) {
        tokio::time::sleep(ROUND).await;
        let node = self.server.fleet.admit_node().await.unwrap();
        let mut there = Vec::new();
        for lost in &self.table().await.disks[..disks] {
            let id = self.server.reserve_disk_id().await.unwrap();
            let class = DiskClass::Flash;
            let new = Disk { id, node, class };
            self.server.replace_disk(lost.id, new).await.unwrap();
            there.push(id);
        }
        (node, there)
    }

    /// Another server with an empty disk, which can take over the slots of the second one.
    async fn third_server(&self) {
        let node = self.server.fleet.admit_node().await.unwrap();
        let id = self.server.reserve_disk_id().await.unwrap();
        let class = DiskClass::Flash;
        let disk = Disk { id, node, class };
        self.server.admit_disk(disk).await.unwrap();
    }

    /// Writes an object into the first group, with a shard on each disk except in these slots.
    async fn write_lacking(&mut self, name: &str, missing: &[u8]) {
        let epoch = self.table().await.groups[0].epoch;
        let (mut commit, _) = self.chunked(name, chunk_bytes()).await;
        let WrittenLocation::Runs { runs, .. } = &mut commit.place else {
            panic!("{name} is chunked")
        };
        runs[0].epoch = epoch;
        runs[0].missing = missing.iter().copied().map(Slot).collect();
        self.server.commit_object(commit).await.unwrap();
    }

    async fn unreadable(&self, without: Option<NodeId>) -> Vec<UnreadableObject> {
        let found = self.server.fleet.unreadable(without, None).await.unwrap();
        assert_eq!(found.next, None);
        found.objects
    }

    async fn tolerates(&self) -> Option<i32> {
        // The tally from before is outdated.
        tokio::time::sleep(Duration::from_secs(60)).await;
        self.server.health(Vec::new()).await.unwrap().tolerates
    }
}

/// A server cannot be removed while objects are stored on its disks, and the operator is told what to do first. Once
/// the disks are empty, they are removed with the server.
#[tokio::test(start_paused = true)]
async fn a_server_that_has_objects_is_not_removed() {
    let gateway = gateway().await;
    let (node, disks) = gateway.second_server(1).await;
    let refused = gateway.server.fleet.remove_server(node).await;
    let Err(MetadataError::MembersUnchanged(why)) = refused else {
        panic!("{refused:?}")
    };
    let drain = format!("strongroom disk drain {}\n", disks[0]);
    assert!(why.contains(&drain), "{why}");
    // The log does not allow it either, whatever the server has checked before.
    let remove = |revoked| Command::Cluster(ClusterCommand::RemoveNode { node, revoked });
    let refused = Reply::Refused(Refusal::ServerInUse);
    assert_eq!(gateway.server.memory_log().0.apply(remove(false)), refused);

    gateway.third_server().await;
    gateway.drain(disks[0], true).await.unwrap();
    gateway.settle().await;
    gateway.server.fleet.remove_server(node).await.unwrap();
    gateway.server.fleet.remove_server(node).await.unwrap();
    let left = gateway.table().await.disks;
    assert!(left.iter().all(|disk| disk.node != node), "{left:?}");
}

/// The disks of a revoked server count as out of reach at once. Exactly the objects that cannot be read are named. The
/// server gets nothing any more. Once another server has adopted its disks, they count again.
#[tokio::test(start_paused = true)]
async fn the_disks_of_a_revoked_server_are_out_of_reach() {
    let mut gateway = gateway().await;
    let (node, disks) = gateway.second_server(2).await;
    gateway.write_lacking("whole", &[]).await;
    let group = &gateway.table().await.groups[0];
    let mut others = group.slots().filter(|(_, of)| !disks.contains(&of.disk));
    let (Slot(other), _) = others.next().unwrap();
    gateway.write_lacking("short", &[other]).await;
    let short = UnreadableObject {
        bucket: gateway.bucket.name.clone(),
        key: key("short"),
        upload: false,
    };
    assert_eq!(gateway.tolerates().await, Some(1));
    gateway.pass().await;
    assert_eq!(gateway.unreadable(None).await, []);
    assert_eq!(
        gateway.unreadable(Some(node)).await,
        std::slice::from_ref(&short)
    );

    gateway.server.fleet.revoke_server(node).await.unwrap();
    gateway.server.fleet.revoke_server(node).await.unwrap();
    assert_eq!(gateway.tolerates().await, Some(-1));
    gateway.pass().await;
    assert_eq!(gateway.unreadable(None).await, [short]);
    let (id, class) = (gateway.new_disk().await.id, DiskClass::Flash);
    let refused = gateway.server.admit_disk(Disk { id, node, class }).await;
    assert!(refused.is_err(), "it takes no part any more");

    let first = gateway.table().await.disks;
    let first = first.iter().find(|disk| disk.node != node).unwrap();
    let (home, lives) = (first.node, first.id);
    let other = gateway.server.fleet.admit_node().await.unwrap();
    for (disk, into) in [(lives, other), (disks[0], node), (DiskId::new(999), home)] {
        let refused = gateway.server.fleet.adopt_disk(disk, into).await;
        assert!(refused.is_err(), "{disk} into {into}");
    }
    for disk in [disks[0], disks[0], disks[1]] {
        gateway.server.fleet.adopt_disk(disk, home).await.unwrap();
    }
    assert_eq!(gateway.tolerates().await, Some(1));
    gateway.pass().await;
    assert_eq!(gateway.unreadable(None).await, []);
}

/// Unfinished uploads with a lost part are named once each, also if they need several answers and share names.
#[tokio::test(start_paused = true)]
async fn all_unreadable_uploads_are_named() {
    let mut gateway = gateway().await;
    let (node, _) = gateway.second_server(3).await;
    let epoch = gateway.table().await.groups[0].epoch;
    let names: Vec<String> = (0..1200).map(|it| format!("{:03}", it / 3)).collect();
    for name in &names {
        let upload = gateway.begin_upload(name).await;
        let (mut commit, _) = gateway.chunked(name, chunk_bytes()).await;
        if let WrittenLocation::Runs { runs, .. } = &mut commit.place {
            runs[0].epoch = epoch;
        }
        let part = CommitPart {
            request: commit.request,
            bucket: commit.bucket,
            key: commit.key,
            upload,
            number: 1,
            etag: String::new(),
            checksums: checksums(1),
            blob: commit.blob,
            wrap: commit.wrap,
            wrap_expires_ms: commit.wrap_expires_ms,
            length: commit.length,
            place: commit.place,
            copied_from: None,
        };
        gateway.server.commit_part(part).await.unwrap();
    }
    gateway.pass().await;
    let first = gateway
        .server
        .fleet
        .unreadable(Some(node), None)
        .await
        .unwrap();
    assert!(first.next.is_some());
    let rest = gateway
        .server
        .fleet
        .unreadable(Some(node), first.next)
        .await;
    let rest = rest.unwrap();
    assert_eq!(rest.next, None);
    let found = first.objects.iter().chain(&rest.objects);
    assert!(found.map(|it| it.key.as_str()).eq(&names));
}

/// Slots move away from a revoked server's disks as from any other.
#[tokio::test(start_paused = true)]
async fn the_disks_of_a_revoked_server_are_drained() {
    let gateway = gateway().await;
    let (node, disks) = gateway.second_server(1).await;
    gateway.server.fleet.revoke_server(node).await.unwrap();
    gateway.third_server().await;
    gateway.drain(disks[0], true).await.unwrap();
    gateway.settle().await;
    gateway.server.fleet.remove_disk(disks[0]).await.unwrap();
    let left = gateway.table().await.disks;
    assert!(left.iter().all(|disk| disk.node != node), "{left:?}");
}
