//! A bucket's key exists as long as the bucket.

use crate::fixture::OverMemoryLog;
use crate::service::Gateway;
use messages::MetadataService;
use messages::metadata::{DeleteBucket, MetadataError};
use std::time::Duration;
use strongroom_metadata::tables::{BUCKET_IDS, KEKS};
use types::id::{BucketId, NodeId, SessionId};

/// The buckets with a key, and the number of ids without a bucket.
fn keys_and_idle_ids(gateway: &Gateway) -> (Vec<u64>, usize) {
    let store = &gateway.server.memory_log().0.store;
    let number = |row: Vec<u8>| u64::from_be_bytes(row[..8].try_into().unwrap());
    let keys = KEKS.scan(store, &[]).map(|row| number(row.unwrap().0));
    (keys.collect(), BUCKET_IDS.scan(store, &[]).count())
}

async fn delete(gateway: &mut Gateway, bucket: BucketId) -> Result<(), MetadataError> {
    let request = gateway.request();
    let delete = DeleteBucket { request, bucket };
    gateway.server.delete_bucket(delete).await
}

/// Waits until every abandoned id has expired. Ends between two ticks.
async fn wait() {
    tokio::time::sleep(Duration::from_millis(620_500)).await;
}

/// A request that is refused because of its session or number leaves no key, and not even an id.
#[tokio::test]
async fn a_request_without_a_session_makes_no_key() {
    let mut gateway = Gateway::new().await;
    let before = gateway.server.memory_log().0.store.running_digest();
    let good = gateway.create("another");
    let mut invented = good.clone();
    invented.request.session = SessionId::new(999);
    let mut answered = good.clone();
    answered.request.sequence = 0;
    let mut ahead = good;
    (ahead.request.sequence, ahead.request.answered_below) = (u64::MAX, 0);
    let refused = gateway.server.create_bucket(invented).await;
    assert_eq!(refused, Err(MetadataError::SessionExpired));
    for request in [answered, ahead] {
        let refused = gateway.server.create_bucket(request).await;
        assert!(matches!(refused, Err(MetadataError::Malformed(_))));
    }
    assert_eq!(gateway.server.memory_log().0.store.running_digest(), before);
}

/// Of two simultaneous requests for one name, one gets the bucket, and the other's key is destroyed. The same holds for
/// one request that was sent twice.
#[tokio::test]
async fn who_comes_second_leaves_no_key() {
    let mut gateway = Gateway::new().await;
    let (one, mut other) = (gateway.create("another"), gateway.create("another"));
    other.request.answered_below = one.request.sequence;
    let server = &gateway.server;
    let answers = tokio::join!(server.create_bucket(one), server.create_bucket(other));
    let (made, refused) = match answers {
        (Ok(made), refused) | (refused, Ok(made)) => (made, refused),
        neither => panic!("{neither:?}"),
    };
    assert!(matches!(refused, Err(MetadataError::BucketExists { .. })));
    let expected = vec![gateway.bucket.id.get(), made.id.get()];
    assert_eq!(keys_and_idle_ids(&gateway), (expected.clone(), 0));

    let twice = gateway.create("third");
    let server = &gateway.server;
    let (made, again) = tokio::join!(
        server.create_bucket(twice.clone()),
        server.create_bucket(twice)
    );
    let made = made.unwrap();
    assert_eq!(again, Ok(made.clone()));
    let expected = [expected, vec![made.id.get()]].concat();
    assert_eq!(keys_and_idle_ids(&gateway), (expected, 0));
}

/// A bucket's key is destroyed before its deletion is answered. Deleting the bucket again is answered as well.
#[tokio::test]
async fn a_deleted_bucket_has_no_key() {
    let mut gateway = Gateway::new().await;
    let request = gateway.request();
    let bucket = gateway.bucket.id;
    for _ in 0..2 {
        let delete = DeleteBucket { request, bucket };
        gateway.server.delete_bucket(delete).await.unwrap();
        assert_eq!(keys_and_idle_ids(&gateway), (vec![], 0));
    }
}

/// Wherever a creation or a deletion is interrupted, a key without a bucket is destroyed later, and a bucket is never
/// without its key.
/// Method: an outage after each proposal in turn. Then time passes.
#[tokio::test(start_paused = true)]
async fn keys_that_were_left_are_destroyed() {
    for proposals in 0..4 {
        let mut gateway = Gateway::new().await;
        let create = gateway.create("another");
        gateway.server.memory_log().1.after(proposals);
        let made = gateway.server.create_bucket(create.clone()).await;
        assert_eq!(made.is_ok(), proposals >= 3);
        gateway.server.memory_log().1.ends();
        let made = gateway.server.create_bucket(create).await.unwrap();
        wait().await;
        let expected = vec![gateway.bucket.id.get(), made.id.get()];
        assert_eq!(keys_and_idle_ids(&gateway), (expected, 0), "{proposals}");

        let server = &gateway.server;
        gateway.session = server.open_session(NodeId::new(1)).await.unwrap().id;
        server.memory_log().1.after(proposals);
        let deleted = delete(&mut gateway, made.id).await;
        assert_eq!(deleted.is_ok(), proposals >= 1);
        gateway.server.memory_log().1.ends();
        wait().await;
        let mut expected = vec![gateway.bucket.id.get()];
        expected.extend((proposals == 0).then_some(made.id.get()));
        assert_eq!(keys_and_idle_ids(&gateway), (expected, 0), "{proposals}");
        gateway.server.shutdown().await;
    }
}
