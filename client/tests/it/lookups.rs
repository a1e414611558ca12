//! Many concurrent lookups share a few calls, and each gets its own answer.

use crate::fake::{World, noise};
use client::{Client, GetError, ObjectHead};
use futures::future::join_all;
use messages::metadata::{Bucket, LookupRange, Versioning};
use std::sync::Arc;

const OBJECTS: usize = 20;
const AT_ONCE: usize = 400;
/// The most calls in flight that are not full, and the most lookups in one call.
const CALLS: u64 = 2;
const LONGEST: u64 = 64;

fn name(number: usize) -> String {
    format!("object-{number}")
}

/// A cluster with objects of different lengths.
async fn world() -> World {
    let world = World::new("4+2");
    for number in 0..OBJECTS {
        let bytes = noise(1000 + number, 1);
        world.put(&name(number), &bytes, 5000).await.unwrap();
    }
    world
}

async fn head(client: Arc<Client>, bucket: Bucket, number: usize) -> Result<ObjectHead, GetError> {
    let key = crate::fake::key(&name(number));
    client.head(&bucket, &key, LookupRange::Nothing).await
}

/// Makes many lookups at once, half of them for objects that do not exist. Each must get its own answer.
async fn all_are_answered(world: &World) {
    let numbers: Vec<usize> = (0..AT_ONCE).map(|at| at % (2 * OBJECTS)).collect();
    let heads = numbers
        .iter()
        .map(|number| head(Arc::clone(&world.client), world.bucket.clone(), *number));
    let answers = join_all(heads).await;
    for (number, answer) in numbers.into_iter().zip(answers) {
        match answer {
            Ok(head) if number < OBJECTS => assert_eq!(head.length.get(), 1000 + number as u64),
            Err(GetError::NoSuchObject) if number >= OBJECTS => {}
            other => panic!("{number}: {other:?}"),
        }
    }
}

/// Concurrent lookups share calls. A single lookup has a call of its own.
#[tokio::test]
async fn many_share_few_calls() {
    let world = world().await;
    for _ in 0..3 {
        let found = head(Arc::clone(&world.client), world.bucket.clone(), 3).await;
        assert_eq!(found.unwrap().length.get(), 1003);
    }
    assert_eq!(
        (
            world.service.calls("lookup"),
            world.service.calls("lookups")
        ),
        (3, 0)
    );
    all_are_answered(&world).await;
    let (alone, together) = (
        world.service.calls("lookup") - 3,
        world.service.calls("lookups"),
    );
    assert_eq!(alone, CALLS, "and {together} together");
    let waited = AT_ONCE as u64 - CALLS;
    assert_eq!(together, waited.div_ceil(LONGEST));
}

#[tokio::test]
async fn a_bucket_with_versions_shares_calls() {
    let mut world = world().await;
    world.set_versioning(Versioning::Enabled).await;
    all_are_answered(&world).await;
    let calls = ["lookup_version", "lookup_versions"].map(|call| world.service.calls(call));
    assert_eq!(calls, [CALLS, (AT_ONCE as u64 - CALLS).div_ceil(LONGEST)]);
}

/// If a shared call fails, all its lookups are repeated.
#[tokio::test]
async fn failed_calls_fail_nobody() {
    let world = world().await;
    world.service.fail_next(3);
    all_are_answered(&world).await;
    assert!(world.service.calls("lookups") > 1);
}

/// A lookup that is given up does not stop others, whether it waits or its call is in flight.
/// Method: the first lookups hang, and are dropped one after the other. Those that wait for them must be answered.
#[tokio::test]
async fn a_lookup_that_is_given_up_stops_no_others() {
    let world = world().await;
    world.service.hold_lookups(true);
    let ask = |number| {
        tokio::spawn(head(
            Arc::clone(&world.client),
            world.bucket.clone(),
            number,
        ))
    };
    let hanging: Vec<_> = (0..CALLS).map(|_| ask(0)).collect();
    tokio::task::yield_now().await;
    let given_up: Vec<_> = (0..50).map(|_| ask(1)).collect();
    let waiting: Vec<_> = (0..10).map(ask).collect();
    while world.service.calls("lookup") < CALLS {
        tokio::task::yield_now().await;
    }
    for task in hanging.into_iter().chain(given_up) {
        task.abort();
    }
    world.service.hold_lookups(false);
    for (number, task) in waiting.into_iter().enumerate() {
        assert_eq!(
            task.await.unwrap().unwrap().length.get(),
            1000 + number as u64
        );
    }
    let asked: Vec<_> = world.service.lookups();
    let of_them = asked
        .iter()
        .filter(|one| one.key == crate::fake::key(&name(1)));
    assert_eq!(
        of_them.count(),
        1,
        "lookups that were given up are not sent"
    );
    all_are_answered(&world).await;
}
