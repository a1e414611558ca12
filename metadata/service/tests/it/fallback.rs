//! Chunks with a fallback profile, for which no group of their blob's profile had room.

use crate::fixture::{Machine, MemoryLog, Outage, OverMemoryLog, World, profile, run_of};
use crate::reclaim::pending_deletions;
use messages::MetadataService;
use std::collections::BTreeSet;
use strongroom_metadata::command::{GroupSummary, NamespaceCommand};
use strongroom_metadata::tables::{BLOBS, BlobRowLocation, GROUPS, RECODE_QUEUE, REPAIRS};
use strongroom_metadata::{
    Command, Keyring, MetadataServer, Refusal, Reply, ServerConfig, feature_level,
};
use types::id::{DiskId, GroupId};
use types::placement::{Disk, Epoch, Group, Slot};
use types::profile::{DiskClass, Profile};

const GROUP: GroupId = GroupId::new(9000);

fn fallback() -> Profile {
    profile().with_shard_counts(2, 2).unwrap()
}

/// Once every server knows fallback profiles, a commit may have runs in groups of one. It says so for each run, and all
/// slots of these runs are repaired and removed, and no others.
#[test]
fn a_run_may_be_coded_otherwise_than_its_blob() {
    for earlier in [true, false] {
        let mut world = match earlier {
            true => World::of_level(feature_level::FALLBACK_PROFILES - 1),
            false => World::new(),
        };
        let learnt = |group, profile| GroupSummary {
            group,
            epoch: Epoch(1),
            profile,
        };
        // With the same chunk length as the rest of the blob, or with another.
        let other = GroupId::new(9001);
        let groups = vec![
            learnt(GROUP, fallback()),
            learnt(other, "2+2".parse().unwrap()),
        ];
        let learn = NamespaceCommand::LearnGroups { groups };
        assert_eq!(world.machine.namespace(learn), Reply::Done);
        let mut wrong = world.chunked("wrong", 1);
        run_of(&mut wrong).group = other;
        assert_eq!(world.commit(&wrong), Reply::Refused(Refusal::UnknownGroup));

        let mut commit = world.chunked("object", 3);
        run_of(&mut commit).group = GROUP;
        run_of(&mut commit).missing = vec![Slot(3)];
        let reply = world.commit(&commit);
        if earlier {
            assert_eq!(reply, Reply::Refused(Refusal::UnknownGroup));
            continue;
        }
        assert!(matches!(reply, Reply::Committed { .. }), "{reply:?}");
        let store = &world.machine.store;
        let queued = RECODE_QUEUE.get(store, &commit.blob).unwrap();
        assert_eq!(queued.map(|row| row.wanted), Some(profile()));
        let row = BLOBS.get(store, &commit.blob).unwrap().unwrap();
        let BlobRowLocation::Runs {
            profile: of_blob,
            runs,
        } = row.place
        else {
            panic!("it is in runs");
        };
        assert_eq!((of_blob, runs[0].profile), (profile(), Some(fallback())));
        assert_eq!(REPAIRS.scan(store, &[]).count(), 1);

        assert_eq!(world.delete("object"), Reply::Done);
        let died_before_ms = u64::MAX;
        let condemn = NamespaceCommand::Condemn { died_before_ms };
        assert_eq!(world.machine.namespace(condemn), Reply::Done);
        let store = &world.machine.store;
        assert_eq!(pending_deletions(store).len(), fallback().total_shards());
        assert_eq!(REPAIRS.scan(store, &[]).count(), 0);
    }
}

/// A service with so many disks on each server, and no groups.
pub(crate) async fn server(servers: &[u32]) -> std::sync::Arc<MetadataServer> {
    let machine = Machine::raised();
    let keys = Keyring::new(seal::provider::default(), vec![seal::RingKey::random(1)]);
    let config = ServerConfig::new(profile());
    let server = MetadataServer::start(MemoryLog(machine, Outage::default()), keys, config);
    for disks in servers {
        add_server(&server, *disks).await;
    }
    server
}

pub(crate) async fn add_server(server: &MetadataServer, disks: u32) -> Vec<DiskId> {
    let (node, class) = (server.fleet.admit_node().await.unwrap(), DiskClass::Flash);
    let mut ids = Vec::new();
    for _ in 0..disks {
        let id = server.fleet.reserve_disk_id().await.unwrap();
        server
            .fleet
            .admit_disk(Disk { id, node, class })
            .await
            .unwrap();
        ids.push(id);
    }
    ids
}

async fn profiles(server: &MetadataServer) -> Vec<String> {
    let table = server.group_table(0).await.unwrap().unwrap();
    let profile = |group: &Group| (group.profile.data_shards(), group.profile.to_string());
    let profiles: BTreeSet<_> = table.groups.iter().map(profile).collect();
    profiles.into_iter().rev().map(|(_, text)| text).collect()
}

/// Groups get a profile that fits the servers, and more groups for when one is away. A cluster without the latter gets
/// them when groups are created again.
#[tokio::test(start_paused = true)]
async fn groups_are_made_for_when_a_server_is_away() {
    // disks of each server, existing groups, expected groups, profile of new buckets
    let cases: [(&[u32], &[&str]); 4] = [
        (&[2, 2, 2], &["4+2", "2+2"]),
        (&[1, 1, 1, 1, 1, 1], &["4+2"]),
        (&[3, 3], &["2+2", "1+1"]),
        (&[1, 1, 1], &["2+1", "1+1"]),
    ];
    for (servers, expected) in cases {
        let server = server(servers).await;
        let chosen = server.fleet.fitting_profiles().await.unwrap()[0];
        assert_eq!(chosen.to_string(), expected[0], "{servers:?}");
        server.fleet.create_groups(chosen).await.unwrap();
        assert_eq!(profiles(&server).await, expected, "{servers:?}");
        let before = server.memory_log().0.store.running_digest();
        let again = server.fleet.fitting_profiles().await.unwrap()[0];
        server.fleet.create_groups(again).await.unwrap();
        assert_eq!(server.memory_log().0.store.running_digest(), before);
        server.shutdown().await;
    }

    let server = server(&[2, 2, 2]).await;
    server.fleet.create_groups(profile()).await.unwrap();
    let groups = server.group_table(0).await.unwrap().unwrap().groups;
    for group in groups.iter().filter(|it| it.profile != profile()) {
        let remove = Command::RemoveGroups(vec![group.id]);
        assert_eq!(server.memory_log().0.apply(remove), Reply::Done);
    }
    assert_eq!(profiles(&server).await, ["4+2"]);
    server.fleet.create_groups(profile()).await.unwrap();
    assert_eq!(profiles(&server).await, ["4+2", "2+2"]);
    server.shutdown().await;
}

#[test]
fn a_group_is_removed_only_while_it_is_empty() {
    for is_used in [true, false] {
        let mut world = World::new();
        let mut commit = world.chunked("object", 1);
        let group = run_of(&mut commit).group;
        if is_used {
            world.commit(&commit);
        }
        assert_eq!(
            world.machine.apply(Command::RemoveGroups(vec![group])),
            Reply::Done
        );
        assert_eq!(
            GROUPS.contains(&world.machine.store, &group).unwrap(),
            is_used
        );
        if !is_used {
            assert_eq!(world.commit(&commit), Reply::Refused(Refusal::UnknownGroup));
        }
    }
}
