//! Conditions and tags: the caller gets the right error.

use crate::fake::{World, key, noise};
use client::{BucketError, DeleteError, GetError, PutError, StoredObject};
use futures::future::join_all;
use messages::metadata::{EtagMatch, LookupRange, Tags, WriteCondition};
use types::Attributes;
use types::size::ByteCount;

fn matches(etag: EtagMatch) -> WriteCondition {
    WriteCondition {
        matches: Some(etag),
        ..WriteCondition::default()
    }
}

fn absent() -> WriteCondition {
    WriteCondition {
        differs: Some(EtagMatch::Any),
        ..WriteCondition::default()
    }
}

fn one(etag: &str) -> EtagMatch {
    EtagMatch::OneOf(vec![etag.into()])
}

async fn put(
    world: &World,
    etag: &str,
    condition: WriteCondition,
) -> Result<StoredObject, PutError> {
    let upload = world.client.put(&world.bucket, key("object"), None);
    let mut upload = upload.await.unwrap();
    upload.write(noise(5_000, 1).into()).await.unwrap();
    let attributes = Attributes {
        etag: etag.into(),
        ..Attributes::default()
    };
    upload.finish(attributes, Tags::default(), condition).await
}

/// Each kind of write distinguishes a condition that is not met from an object that does not exist.
#[tokio::test]
async fn conditions_by_cases() {
    let world = World::new("4+2");
    let delete = |condition| world.delete("object", condition);
    let nothing = put(&world, "a", matches(EtagMatch::Any)).await;
    assert_eq!(nothing, Err(PutError::NoSuchObject));
    let nothing = delete(matches(one("a"))).await;
    assert_eq!(nothing, Err(DeleteError::NoSuchObject));
    put(&world, "a", absent()).await.unwrap();
    let there = put(&world, "b", absent()).await;
    assert_eq!(there, Err(PutError::ConditionFailed));
    let other = put(&world, "b", matches(one("b"))).await;
    assert_eq!(other, Err(PutError::ConditionFailed));
    put(&world, "b", matches(one("a"))).await.unwrap();

    let upload = world.begin("object").await;
    world.put_part("object", upload, 1, b"small").await.unwrap();
    let there = world.complete("object", upload, absent()).await;
    assert_eq!(there, Err(PutError::ConditionFailed));
    world
        .complete("object", upload, matches(one("b")))
        .await
        .unwrap();
    assert_eq!(
        world.get("object", LookupRange::All).await.unwrap(),
        b"small"
    );

    let other = delete(matches(one("b"))).await;
    assert_eq!(other, Err(DeleteError::ConditionFailed));
    let length = WriteCondition {
        length: Some(ByteCount::new(5)),
        ..WriteCondition::default()
    };
    delete(length).await.unwrap();
    delete(WriteCondition::default()).await.unwrap();
}

/// Of several concurrent writers that require the same version, one succeeds. The others get `ConditionFailed`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_many_wins() {
    let world = World::new("4+2");
    let etags: Vec<String> = (0..20).map(|i| i.to_string()).collect();
    let puts = etags.iter().map(|etag| put(&world, etag, absent()));
    let (won, lost): (Vec<_>, Vec<_>) = join_all(puts).await.into_iter().partition(Result::is_ok);
    assert_eq!((won.len(), lost.len()), (1, 19));
    assert!(
        lost.iter()
            .all(|lost| *lost == Err(PutError::ConditionFailed))
    );
    let head = world.head("object", LookupRange::Nothing);
    assert_eq!(
        Ok(head.await.unwrap().version),
        won[0].clone().map(|won| won.version)
    );
}

/// If the answer to a write with a condition is lost, the repeated request does not fail its condition, although the
/// object exists by then: the same number gets the same answer.
#[tokio::test(start_paused = true)]
async fn a_lost_answer_is_no_failed_condition() {
    let world = World::new("4+2");
    world.service.lose_answers(2);
    put(&world, "a", absent()).await.unwrap();
    assert_eq!(world.service.calls("commit_object"), 3);
}

/// Tags of objects and buckets are set as a whole, and disappear with their object or bucket.
#[tokio::test]
async fn tags_are_set_as_a_whole() {
    let world = World::new("4+2");
    let (client, bucket) = (&world.client, &world.bucket);
    let object = key("object");
    let tags = |count: usize| Tags((0..count).map(|i| (i.to_string(), "v".into())).collect());
    let nothing = client.set_tags(bucket, object.clone(), tags(1)).await;
    assert_eq!(nothing, Err(PutError::NoSuchObject));
    assert_eq!(
        client.tags(bucket, &object).await,
        Err(GetError::NoSuchObject)
    );

    put(&world, "a", WriteCondition::default()).await.unwrap();
    assert_eq!(client.tags(bucket, &object).await, Ok(tags(0)));
    for count in [10, 2] {
        client
            .set_tags(bucket, object.clone(), tags(count))
            .await
            .unwrap();
        assert_eq!(client.tags(bucket, &object).await, Ok(tags(count)));
    }
    put(&world, "b", WriteCondition::default()).await.unwrap();
    assert_eq!(client.tags(bucket, &object).await, Ok(tags(0)));

    assert_eq!(client.bucket_tags(bucket).await, Ok(None));
    for set in [Some(tags(3)), None] {
        client.set_bucket_tags(bucket, set.clone()).await.unwrap();
        assert_eq!(client.bucket_tags(bucket).await, Ok(set));
    }
}

/// If the service does not answer, the tags may be set or not, and the caller gets `OutcomeUnknown`.
#[tokio::test(start_paused = true)]
async fn unanswered_tags_have_an_unknown_outcome() {
    let world = World::new("4+2");
    let object = key("object");
    put(&world, "a", WriteCondition::default()).await.unwrap();
    world.service.fail_next(1_000_000);
    let unknown = world
        .client
        .set_tags(&world.bucket, object, Tags::default())
        .await;
    assert!(
        matches!(unknown, Err(PutError::OutcomeUnknown(_))),
        "{unknown:?}"
    );
    let away = world.client.set_bucket_tags(&world.bucket, None).await;
    assert!(matches!(away, Err(BucketError::SlowDown(_))), "{away:?}");
}
