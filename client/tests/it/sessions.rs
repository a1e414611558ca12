//! Sessions, leases and issued blobs, and a metadata service that is away for a while.

use crate::fake::{World, config, eventually, finish, key, noise};
use bytes::Bytes;
use client::{Client, GetError, PutError, SlowDownCause};
use messages::metadata::{LookupRange, MetadataError, WriteCondition};
use std::time::Duration;

/// If a session expires, the upload that began in it fails with `SlowDown`. The next one gets a new session.
#[tokio::test]
async fn an_expired_session_is_replaced() {
    let world = World::new("4+2");
    let bytes = noise(100_000, 1);
    world.put("before", &bytes, 1 << 20).await.unwrap();
    let mut upload = world
        .client
        .put(&world.bucket, key("during"), None)
        .await
        .unwrap();
    upload.write(Bytes::from(bytes.clone())).await.unwrap();
    world.service.expire_sessions();
    let failed = finish(upload).await;
    let expected = PutError::SlowDown(SlowDownCause::Metadata(MetadataError::SessionExpired));
    assert_eq!(failed, Err(expected));
    world.put("after", &bytes, 1 << 20).await.unwrap();
    assert!(world.get("after", LookupRange::All).await.unwrap() == bytes);
    assert!(world.service.committed("during").is_none());
    assert_eq!(world.service.calls("open_session"), 2);
}

/// A deletion in an expired session is repeated in a new one.
#[tokio::test]
async fn a_deletion_survives_an_expired_session() {
    let world = World::new("4+2");
    world.put("object", b"small", 1 << 20).await.unwrap();
    world.service.expire_sessions();
    world
        .delete("object", WriteCondition::default())
        .await
        .unwrap();
    let gone = world.get("object", LookupRange::All).await;
    assert_eq!(gone, Err(GetError::NoSuchObject));
}

/// If an answer is lost, the request is repeated with the same number: there is one commit and one version.
#[tokio::test(start_paused = true)]
async fn a_lost_answer_commits_once() {
    let world = World::new("4+2");
    let bytes = noise(100_000, 1);
    world.service.lose_answers(2);
    let stored = world.put("object", &bytes, 1 << 20).await.unwrap();
    assert_eq!(world.service.calls("commit_object"), 3);
    let committed = world.service.committed("object").unwrap();
    assert_eq!(committed.version, stored.version);
    assert!(world.get("object", LookupRange::All).await.unwrap() == bytes);
}

/// A commit whose answer is lost and whose session then expires may have been executed: it is never reported as
/// refused. Method: the session expires between the first attempt and the second.
#[tokio::test(start_paused = true)]
async fn a_lost_answer_and_an_expired_session_leave_the_outcome_unknown() {
    let world = World::new("4+2");
    let upload = world
        .client
        .put(&world.bucket, key("object"), None)
        .await
        .unwrap();
    world.service.lose_answers(1);
    let expiry = async {
        eventually(|| world.service.calls("commit_object") == 1).await;
        world.service.expire_sessions();
    };
    let (stored, ()) = tokio::join!(finish(upload), expiry);
    assert!(
        matches!(stored, Err(PutError::OutcomeUnknown(_))),
        "{stored:?}"
    );
    assert_eq!(world.service.calls("commit_object"), 2);
    assert!(world.service.committed("object").is_some());
}

/// One layer repeats calls: a service that does so itself gets each call once.
#[tokio::test(start_paused = true)]
async fn a_service_that_repeats_calls_gets_each_once() {
    let world = World::new("4+2");
    world.put("object", b"small", 1 << 20).await.unwrap();
    // The client's own first call must not take the failure.
    eventually(|| world.service.calls("table_update") > 0).await;
    world.service.claim_to_repeat_calls();
    world.service.fail_next(1);
    let away = world.get("object", LookupRange::All).await;
    assert!(matches!(away, Err(GetError::SlowDown(_))), "{away:?}");
    assert_eq!(world.service.calls("lookup"), 1);
    assert_eq!(
        world.get("object", LookupRange::All).await.unwrap(),
        b"small"
    );
}

/// Operations that need a session while none can be opened fail in time, however many wait.
#[tokio::test(start_paused = true)]
async fn many_operations_wait_no_longer_than_one() {
    let world = World::new("4+2");
    world.service.fail_next(u64::MAX);
    let began = tokio::time::Instant::now();
    let deletions = (0..50).map(|_| world.delete("object", WriteCondition::default()));
    for answer in futures::future::join_all(deletions).await {
        assert!(answer.is_err());
    }
    let waited = began.elapsed();
    assert!(waited <= 3 * config().metadata_timeout, "{waited:?}");
}

/// A short outage of the metadata service is not noticed. A long one makes the outcome of a commit unknown.
#[tokio::test(start_paused = true)]
async fn calls_wait_for_the_service_but_not_for_ever() {
    let world = World::new("4+2");
    world.put("object", b"small", 1 << 20).await.unwrap();
    world.service.fail_next(4);
    assert_eq!(
        world.get("object", LookupRange::All).await.unwrap(),
        b"small"
    );

    let upload = world
        .client
        .put(&world.bucket, key("other"), None)
        .await
        .unwrap();
    world.service.fail_next(1_000_000);
    let before = tokio::time::Instant::now();
    let unknown = finish(upload).await;
    assert!(
        matches!(unknown, Err(PutError::OutcomeUnknown(_))),
        "{unknown:?}"
    );
    let away = world.get("object", LookupRange::All).await;
    assert!(matches!(away, Err(GetError::SlowDown(_))), "{away:?}");
    assert!(before.elapsed() <= Duration::from_secs(5));
}

/// Small uploads do not each wait for a call to get a key, because many keys are fetched at once.
#[tokio::test]
async fn blobs_and_leases_are_taken_ahead() {
    let world = World::new("4+2");
    for i in 0..200 {
        let bytes = noise(5_000, i);
        world.put(&i.to_string(), &bytes, 1 << 20).await.unwrap();
    }
    let issued = world.service.calls("issue_blobs");
    assert!((3..=6).contains(&issued), "{issued}");
    let leases = world.service.calls("open_lease");
    assert!((2..=4).contains(&leases), "{leases}");
}

/// An expired wrap fails one upload. The other wraps from the same call are not tried.
#[tokio::test]
async fn an_expired_wrap_is_not_used_twice() {
    let world = World::new("4+2");
    world.put("before", b"small", 1 << 20).await.unwrap();
    world.service.expire_wraps(true);
    let failed = world.put("object", b"small", 1 << 20).await;
    let expected = PutError::SlowDown(SlowDownCause::Metadata(MetadataError::WrapInvalid));
    assert_eq!(failed, Err(expected));
    world.service.expire_wraps(false);
    let issued = world.service.calls("issue_blobs");
    world.put("object", b"small", 1 << 20).await.unwrap();
    assert_eq!(world.service.calls("issue_blobs"), issued + 1);
}

/// Sessions are renewed as long as the client lives, and leases are returned when it shuts down.
#[tokio::test(start_paused = true)]
async fn sessions_are_renewed_and_leases_returned() {
    let world = World::new("4+2");
    world
        .put("object", &noise(100_000, 1), 1 << 20)
        .await
        .unwrap();
    tokio::time::sleep(Duration::from_secs(300)).await;
    assert_eq!(world.service.calls("open_session"), 1);
    assert!(world.service.calls("renew_session") >= 14);
    assert_eq!(world.service.leases(), 1);
    world.client.shutdown().await;
    assert_eq!(world.service.leases(), 0);
    let renewals = world.service.calls("renew_session");
    tokio::time::sleep(Duration::from_secs(300)).await;
    assert_eq!(world.service.calls("renew_session"), renewals);
}

/// If a lease could not be returned, the client tries again later. Otherwise it would live as long as its session.
#[tokio::test(start_paused = true)]
async fn a_lease_is_returned_later_if_the_first_attempt_fails() {
    let world = World::new("4+2");
    let bytes = noise(100_000, 1);
    world.put("before", &bytes, 1 << 20).await.unwrap();
    world.service.keep_leases(true);
    // After this time, the lease accepts no more uploads.
    tokio::time::sleep(Duration::from_secs(600)).await;
    world.put("after", &bytes, 1 << 20).await.unwrap();
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(world.service.leases(), 2);
    world.service.keep_leases(false);
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(world.service.leases(), 1);
}

/// A client may start before the service does.
#[tokio::test(start_paused = true)]
async fn a_client_waits_for_its_service() {
    let world = World::new("4+2");
    world.service.fail_next(8);
    world.put("object", b"small", 1 << 20).await.unwrap();
    let second: std::sync::Arc<Client> =
        Client::start(config(), world.service.clone(), world.disks.clone());
    eventually(|| world.service.calls("open_session") > 1).await;
    drop(second);
}
