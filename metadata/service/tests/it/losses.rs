//! A destruction replaces the keys of buckets that have lost something, and leaves the rows of all others alone.

use crate::destruction::{ask_for, kek_under, number};
use crate::fixture::{Machine, OverMemoryLog, World, key};
use crate::rotation::{SHORT, gateway};
use crate::service::Gateway;
use bytes::Bytes;
use messages::MetadataService;
use messages::admin::ServerRole;
use messages::metadata::{BucketSetting, Versioning};
use std::collections::BTreeMap;
use strongroom_metadata::command::{
    ClusterCommand, NamespaceCommand, RingCommand, SealedTags, SetAttributes, SetBucketSetting,
    SetBucketTags, SetTags,
};
use strongroom_metadata::tables::{DESTRUCTIONS, HEADS, KEKS, NODES, NodeRow, RING_KEY};
use strongroom_metadata::{Refusal, Reply, ring_seals};
use types::Label;
use types::id::{BucketId, NodeId, VersionId};

const SEALED: Bytes = Bytes::from_static(b"sealed");

fn is_intact(world: &World, version: u32) -> bool {
    ring_seals::has_lost_nothing(&world.machine.store, (world.bucket, version)).unwrap()
}

fn succeeds(world: &World, command: NamespaceCommand) {
    let reply = world.namespace(command);
    assert!(!matches!(reply, Reply::Refused(_)), "{reply:?}");
}

fn put(world: &mut World) {
    let commit = world.inline("object", 1);
    // A repeated request replaces nothing.
    for _ in 0..2 {
        succeeds(world, NamespaceCommand::Commit(commit.clone()));
    }
}

fn put_refused(world: &mut World) {
    let mut commit = world.inline("another", 1);
    commit.wrap_expires_ms = 0;
    assert_eq!(world.commit(&commit), Reply::Refused(Refusal::WrapExpired));
}

fn delete(world: &mut World) {
    assert_eq!(world.delete("object"), Reply::Done);
}

fn version(world: &World) -> VersionId {
    let head = HEADS.get(&world.machine.store, &(world.bucket, key("object")));
    head.unwrap().unwrap().version
}

fn tag(world: &mut World) {
    let (count, sealed) = (1, SEALED);
    let set = SetTags {
        request: world.request(),
        bucket: world.bucket,
        key: key("object"),
        version: version(world),
        kek_version: 1,
        tags: Some(SealedTags { count, sealed }),
    };
    succeeds(world, NamespaceCommand::SetTags(set));
}

fn set_attributes(world: &mut World) {
    let set = SetAttributes {
        request: world.request(),
        bucket: world.bucket,
        key: key("object"),
        version: version(world),
        kek_version: 1,
        attributes: SEALED,
    };
    succeeds(world, NamespaceCommand::SetAttributes(set));
}

fn tag_bucket(world: &mut World) {
    let set = SetBucketTags {
        request: world.request(),
        bucket: world.bucket,
        kek_version: 1,
        sealed: Some(SEALED),
    };
    succeeds(world, NamespaceCommand::SetBucketTags(set));
}

fn set_policy(world: &mut World) {
    let set = SetBucketSetting {
        request: world.request(),
        bucket: world.bucket,
        kind: BucketSetting::Policy,
        kek_version: 1,
        sealed: Some(SEALED),
        if_policy: None,
        with: None,
    };
    succeeds(world, NamespaceCommand::SetBucketSetting(set));
}

/// Sends parts with these numbers, and completes the upload with the last of them.
fn upload(world: &mut World, numbers: &[u32]) {
    let upload = world.begin("upload");
    let mut last = Vec::new();
    for number in numbers {
        last = vec![(*number, world.put_part("upload", upload, *number, 1))];
    }
    let reply = world.complete("upload", upload, last);
    assert!(matches!(reply, Reply::Committed { .. }), "{reply:?}");
}

fn abort(world: &mut World) {
    let upload = world.begin("upload");
    assert_eq!(world.abort("upload", upload), Reply::Done);
}

fn keep_versions(world: &mut World) {
    assert_eq!(world.set_versioning(Versioning::Enabled), Reply::Done);
}

fn name_dataset(world: &mut World) -> BucketId {
    match world.name_dataset(1) {
        Reply::Dataset(dataset) => dataset.id,
        other => panic!("{other:?}"),
    }
}

fn drop_unchanged_dataset(world: &mut World) {
    let dataset = name_dataset(world);
    assert_eq!(world.drop_dataset(dataset), Reply::Done);
    world.clear_datasets();
}

fn rotate(world: &World) {
    let (bucket, from, to) = (world.bucket, 1, 2);
    succeeds(world, NamespaceCommand::RotateKek { bucket, from, to });
}

type Steps<'a> = &'a [fn(&mut World)];

fn is_intact_after(steps: Steps<'_>) -> bool {
    let mut world = World::new();
    put(&mut world);
    steps.iter().for_each(|step| step(&mut world));
    is_intact(&world, 1)
}

#[test]
fn adding_loses_nothing() {
    assert!(is_intact_after(&[tag, tag_bucket, set_policy]));
    assert!(is_intact_after(&[|world| upload(world, &[1])]));
    assert!(is_intact_after(&[keep_versions, put]));
    assert!(is_intact_after(&[drop_unchanged_dataset]));
}

#[test]
fn whatever_is_dropped_is_a_loss() {
    let cases: [(&str, Steps<'_>); 10] = [
        ("an overwritten object", &[put]),
        ("a deleted object", &[delete]),
        ("a refused commit", &[put_refused]),
        ("replaced tags", &[tag, tag]),
        ("replaced attributes", &[set_attributes]),
        ("replaced tags of the bucket", &[tag_bucket, tag_bucket]),
        ("a replaced policy", &[set_policy, set_policy]),
        ("an aborted upload", &[abort]),
        ("a replaced part", &[|world| upload(world, &[1, 1])]),
        ("an unused part", &[|world| upload(world, &[1, 2])]),
    ];
    for (what, steps) in cases {
        assert!(!is_intact_after(steps), "{what}");
    }
}

/// A rotation seals again what data set versions keep. So dropping one is a loss under the new key, from the first moment.
#[test]
fn a_dropped_data_set_version_loses_what_it_kept() {
    let mut world = World::new();
    put(&mut world);
    let dataset = name_dataset(&mut world);
    delete(&mut world);
    rotate(&world);
    assert!(is_intact(&world, 2) && !is_intact(&world, 1));
    assert_eq!(world.drop_dataset(dataset), Reply::Done);
    assert!(!is_intact(&world, 2));
    world.clear_datasets();
    assert!(!is_intact(&world, 2));
}

#[test]
fn keys_of_earlier_levels_are_not_intact() {
    assert!(!is_intact(&World::of_level(7), 1));
}

#[test]
fn a_key_that_a_removed_server_knows_is_not_kept() {
    let machine = Machine::raised();
    let (bucket, version, node) = (BucketId::new(5), 1, NodeId::new(9));
    let rewrap = |ring| {
        let wrapped = kek_under(ring).wrapped;
        machine.cluster(ClusterCommand::RewrapKek {
            bucket,
            version,
            wrapped,
        })
    };
    let refused = Reply::Refused(Refusal::KekRetired);
    assert_eq!(rewrap(1), refused, "no key comes back");
    let row = NodeRow {
        role: Some(ServerRole::Metadata),
        admitted: Default::default(),
        removed: None,
        address: None,
        held: false,
        label: None,
        rack: None,
        reader: false,
    };
    machine.write(|txn| {
        KEKS.put(txn, &(bucket, version), &kek_under(1));
        NODES.put(txn, &node, &row);
    });
    assert_eq!(rewrap(1), Reply::Done);
    let revoked = true;
    let removed = machine.cluster(ClusterCommand::RemoveNode { node, revoked });
    assert_eq!(removed, Reply::Done);
    assert_eq!(rewrap(2), refused);
}

const OBJECTS: usize = 200;

async fn fill(gateway: &mut Gateway) {
    for number in 0..OBJECTS {
        let (object, _) = gateway.inline(&number.to_string(), 1).await;
        gateway.server.commit_object(object).await.unwrap();
    }
}

/// Destroys one object of a bucket, up to the moment when the old ring key may go. Returns how many rows were written.
async fn rows_rewritten(other_buckets: usize) -> usize {
    let mut gateway = gateway(SHORT).await;
    fill(&mut gateway).await;
    let concerned = gateway.bucket.id;
    gateway.delete(concerned, "0").await;
    for number in 0..other_buckets {
        let name = format!("other-{number}");
        gateway.bucket.id = gateway.bucket_of(&name, Label::default()).await;
        fill(&mut gateway).await;
    }
    let rows = || BTreeMap::from_iter(gateway.store().rows().map(Result::unwrap));
    let (before, told) = (rows(), gateway.told(&["1"]).await);
    let machine = &gateway.server.memory_log().0;
    for by in [1, 2] {
        ask_for(machine, by, "ended", 0, &[]);
    }
    let destruction = || DESTRUCTIONS.get(&machine.store, &number(machine)).unwrap();
    while destruction().unwrap().begun.is_none() {
        gateway.passes(1).await;
    }
    let (version, removed) = (2, 1);
    let keys = gateway.server.keyring();
    keys.add(seal::RingKey::random(version));
    keys.use_version(version);
    for command in [RingCommand::Reserve, RingCommand::Use { version, removed }] {
        machine.cluster(ClusterCommand::Ring(command));
    }
    gateway.passes(120).await;
    let ring = RING_KEY.get(&machine.store, &()).unwrap().unwrap();
    assert!(
        ring_seals::is_ready_to_remove_keys(&machine.store, &destruction().unwrap(), &ring)
            .unwrap()
    );
    for row in KEKS.entries(&machine.store, &[]) {
        let ((bucket, version), _) = row.unwrap();
        assert_eq!(version, 1 + u32::from(bucket == concerned));
    }
    keys.forget_all();
    assert_eq!(gateway.told(&["1"]).await, told);
    let is_new = |(key, value): &(Vec<u8>, Vec<u8>)| before.get(key) != Some(value);
    rows().into_iter().filter(is_new).count()
}

/// Method: 200 objects in each bucket. `--nocapture` shows the counts.
#[tokio::test(start_paused = true)]
async fn a_destruction_rewrites_only_the_buckets_that_it_concerns() {
    let (alone, beside) = (rows_rewritten(0).await, rows_rewritten(99).await);
    eprintln!("{alone} rows alone, {beside} beside 99 other buckets");
    assert!(
        alone >= OBJECTS - 1 && beside <= 2 * alone,
        "{alone}, {beside}"
    );
}
