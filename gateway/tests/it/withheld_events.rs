//! Events that the label of their target does not cover.

use crate::cluster::{ACCESS_KEY, HIGH_KEY, World};
use crate::notifications::{PATIENCE, Target};
use crate::wire::{Ask, ask};
use std::path::Path;
use std::time::{Duration, Instant};
use strongroom_gateway::{EventConfig, EventStatus, WithheldEvents};

/// The label of [`HIGH_KEY`].
const HIGH: &str = "level 1 compartments 7";
const NOTIFICATION: &str = "<NotificationConfiguration><QueueConfiguration>\
    <Queue>arn:strongroom:sqs::indexer:webhook</Queue><Event>s3:ObjectCreated:*</Event>\
    </QueueConfiguration></NotificationConfiguration>";

/// A gateway whose target has this label and room for two events. The buckets `low` and `high` report to it.
async fn world(target: &Target, folder: &Path, label: &str) -> (World, EventStatus) {
    let events = EventConfig {
        labels: [("indexer".to_owned(), label.parse().expect("a label"))].into(),
        ..target.config(folder, 2)
    };
    let status = events.status.clone();
    let world = World::with(|config| config.events = Some(events)).await;
    for (key, bucket) in [(ACCESS_KEY, "/low"), (HIGH_KEY, "/high")] {
        send(&world, key, ask("PUT", bucket)).await;
        send(
            &world,
            key,
            ask("PUT", bucket)
                .query("notification", "")
                .body(NOTIFICATION),
        )
        .await;
    }
    (world, status)
}

async fn send(world: &World, key: &str, mut request: Ask) {
    request.access_key = key.to_owned();
    let reply = request.send(world.address).await;
    assert!(reply.status < 300, "{}", reply.text());
}

async fn wait_until(status: &EventStatus, waiting: usize) {
    let began = Instant::now();
    while status
        .withheld()
        .iter()
        .map(|one| one.waiting)
        .sum::<usize>()
        != waiting
    {
        assert!(began.elapsed() < PATIENCE, "{:?}", status.withheld());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn created<const N: usize>(keys: [&str; N]) -> [String; N] {
    keys.map(|key| format!("ObjectCreated:Put {key}"))
}

/// Events above a target's label wait apart, and hold up neither writes nor other events. They are sent once the target
/// has a label that covers them.
/// Method: more of them than there is room for; then gateways on the same folder with other labels for the target.
#[tokio::test]
async fn events_above_the_label_wait_apart() {
    let folder = tempfile::tempdir().expect("a folder");
    let target = Target::start().await;
    let (first, status) = world(&target, folder.path(), "level 0").await;
    assert_eq!(status.withheld(), []);
    for path in ["/high/1", "/high/2", "/high/3"] {
        send(&first, HIGH_KEY, ask("PUT", path)).await;
    }
    send(&first, ACCESS_KEY, ask("PUT", "/low/a")).await;
    assert_eq!(target.events(1).await, created(["a"]));
    let expected = WithheldEvents {
        target: "indexer".to_owned(),
        waiting: 2,
        full: true,
        dropped: 1,
    };
    assert_eq!(status.withheld(), [expected]);
    first.gateway.shutdown().await;

    // A higher level does not replace the compartment. After a restart an event can arrive again.
    let (second, status) = world(&target, folder.path(), "level 9").await;
    wait_until(&status, 2).await;
    second.gateway.shutdown().await;
    assert!(
        target
            .events(1)
            .await
            .iter()
            .all(|event| event.ends_with(" a"))
    );

    let (_third, status) = world(&target, folder.path(), HIGH).await;
    wait_until(&status, 0).await;
    let mut events = target.events(3).await;
    events.retain(|event| !event.ends_with(" a"));
    assert_eq!(events, created(["1", "2"]));
}

/// An event that waits for its target is withheld if the label of its bucket is raised meanwhile.
#[tokio::test]
async fn a_raised_label_withholds_waiting_events() {
    let folder = tempfile::tempdir().expect("a folder");
    let target = Target::start().await;
    target.set_away(true);
    let (world, status) = world(&target, folder.path(), "level 0").await;
    send(&world, ACCESS_KEY, ask("PUT", "/low/before")).await;
    send(&world, ACCESS_KEY, ask("PUT", "/low").query("label", HIGH)).await;
    wait_until(&status, 1).await;
    target.set_away(false);
    send(&world, HIGH_KEY, ask("PUT", "/low/after")).await;
    wait_until(&status, 2).await;
    assert_eq!(target.events(0).await, created([]));
}

/// An event that waits for its target is withheld if the target's label is lowered meanwhile. It keeps the label of its
/// time, whatever became of its bucket.
/// Method: the second gateway belongs to a cluster without that bucket.
#[tokio::test]
async fn a_lowered_target_gets_no_waiting_events() {
    let folder = tempfile::tempdir().expect("a folder");
    let target = Target::start().await;
    target.set_away(true);
    let (first, _) = world(&target, folder.path(), HIGH).await;
    send(&first, HIGH_KEY, ask("PUT", "/high/1")).await;
    first.gateway.shutdown().await;

    let events = target.config(folder.path(), 2);
    let status = events.status.clone();
    let _second = World::with(|config| config.events = Some(events)).await;
    wait_until(&status, 1).await;
    assert_eq!(target.events(0).await, created([]));
}
