//! CompleteMultipartUpload, as clients repeat it when its response is slow or lost.

use crate::cluster::{OTHER_KEY, World};
use crate::multipart::Lab;
use crate::notifications::{Target, configure};
use crate::wire::{Ask, Reply, ask};
use futures::future::join_all;
use serde_json::json;

const VERSIONED: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

/// The completion of a new upload with one part.
async fn completion(lab: &Lab, key: &str, headers: &[(&str, &str)]) -> Ask {
    let id = lab.begin(key, headers).await;
    let etag = lab.put(key, &id, 1, b"text").await;
    lab.complete(key, &id, &[(1, &etag)])
}

fn answer(reply: &Reply) -> (u16, &str, Option<&str>) {
    (reply.status, reply.text(), reply.header("x-amz-version-id"))
}

/// An attempt does not fail on the object of an overlapping attempt, but on that of another writer.
/// Method: under each condition, four attempts at once, some rounds; then a second upload of the same key.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overlapping_attempts_get_one_answer() {
    let lab = Lab::new().await;
    for round in 0..20 {
        let key = format!("key-{round}");
        let mut condition = ("if-none-match", "*".to_owned());
        if round % 2 == 1 {
            let put = ask("PUT", format!("/bucket/{key}")).body("old");
            let put = put.send(lab.at).await;
            condition = ("if-match", put.header("etag").expect("an ETag").to_owned());
        }
        let conditional = async || {
            let complete = completion(&lab, &key, &[]).await;
            complete.header(condition.0, &condition.1)
        };
        let complete = conditional().await;
        let replies = join_all((0..4).map(|_| complete.send(lab.at))).await;
        assert_eq!(replies[0].status, 200, "{}", replies[0].text());
        for reply in &replies {
            assert_eq!(answer(reply), answer(&replies[0]));
        }
        assert_eq!(conditional().await.send(lab.at).await.status, 412);
    }
}

/// Conditions on what an upload began with, or on the tags under its key, do not refuse a repetition. They still refuse
/// an open upload, and a caller who may no longer write gets no answer.
/// Method: a guest under each policy completes a fitting upload and an unfitting one; then loses the grant.
#[tokio::test]
async fn policies_do_not_refuse_a_repetition() {
    let tagged = json!({ "StringEquals": { "s3:RequestObjectTag/team": "a" } });
    let untagged = json!({ "Null": { "s3:RequestObjectTag/team": "true" } });
    let taken = json!({ "Null": { "s3:ExistingObjectTag/team": "false" } });
    for (allowed, denied) in [
        (Some(tagged), None),
        (None, Some(untagged)),
        (None, Some(taken)),
    ] {
        let lab = Lab::new().await;
        let by_guest = |mut request: Ask| {
            request.access_key = OTHER_KEY.into();
            request
        };
        let fitting = by_guest(completion(&lab, "key", &[("x-amz-tagging", "team=a")]).await);
        let unfitting = by_guest(completion(&lab, "key", &[]).await);
        let guest = lab.world.user_id("neighbour").await;
        let statement = |effect, condition: Option<_>| {
            let mut statement = json!({
                "Effect": effect, "Principal": { "CanonicalUser": guest },
                "Action": "s3:PutObject", "Resource": "arn:aws:s3:::bucket/*",
            });
            if let Some(condition) = condition {
                statement["Condition"] = condition;
            }
            statement
        };
        let mut statements = vec![statement("Allow", allowed)];
        statements.extend(denied.map(|condition| statement("Deny", Some(condition))));
        let policy = json!({ "Statement": statements }).to_string();
        let set = ask("PUT", "/bucket")
            .query("policy", "")
            .body(policy.clone());
        let set = set.send(lab.at).await;
        assert_eq!(set.status, 204, "{}", set.text());

        let first = fitting.send(lab.at).await;
        assert_eq!(first.status, 200, "{policy}: {}", first.text());
        assert_eq!(
            answer(&fitting.send(lab.at).await),
            answer(&first),
            "{policy}"
        );
        assert_eq!(unfitting.send(lab.at).await.status, 403, "{policy}");
        ask("DELETE", "/bucket/key").send(lab.at).await;
        assert_eq!(
            fitting.send(lab.at).await.code(),
            "NoSuchUpload",
            "{policy}"
        );
        ask("DELETE", "/bucket")
            .query("policy", "")
            .send(lab.at)
            .await;
        assert_eq!(fitting.send(lab.at).await.status, 403, "{policy}");
    }
}

/// An object that only a data set version still has is gone for its uploader.
#[tokio::test]
async fn a_deleted_object_has_no_upload() {
    let lab = Lab::new().await;
    let complete = completion(&lab, "key", &[]).await;
    assert_eq!(complete.send(lab.at).await.status, 200);
    let named = ask("PUT", "/bucket").query("dataset", "v1");
    assert_eq!(named.send(lab.at).await.status, 200);
    ask("DELETE", "/bucket/key").send(lab.at).await;
    assert_eq!(complete.send(lab.at).await.code(), "NoSuchUpload");
}

/// No event tells a subscriber that a hidden object is back.
/// Method: complete, delete and repeat in a bucket with versions. A last PUT shows that all events have arrived.
#[tokio::test]
async fn a_repetition_revives_nothing() {
    let folder = tempfile::tempdir().expect("a folder");
    let target = Target::start().await;
    let events = target.config(folder.path(), 100);
    let lab = Lab::on(World::with(|config| config.events = Some(events)).await).await;
    configure(lab.at, &["s3:ObjectCreated:*", "s3:ObjectRemoved:*"], "").await;
    let enable = ask("PUT", "/bucket").query("versioning", "");
    assert_eq!(enable.body(VERSIONED).send(lab.at).await.status, 200);

    let complete = completion(&lab, "key", &[]).await;
    let first = complete.send(lab.at).await;
    ask("DELETE", "/bucket/key").send(lab.at).await;
    assert_eq!(answer(&complete.send(lab.at).await), answer(&first));
    ask("PUT", "/bucket/last").send(lab.at).await;
    let wanted = [
        "ObjectCreated:CompleteMultipartUpload key",
        "ObjectRemoved:DeleteMarkerCreated key",
        "ObjectCreated:Put last",
    ];
    assert_eq!(target.events(3).await, wanted);
}
