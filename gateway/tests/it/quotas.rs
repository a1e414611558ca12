//! Quotas as S3 clients see them.

use crate::cluster::World;
use crate::wire::{Reply, ask};
use messages::UsageService;
use messages::usage::{LimitChange, QuotaChange, QuotaHolder, UsageCount};
use std::time::{Duration, Instant};
use types::TenantId;

const MIB: usize = 1 << 20;

async fn limit(world: &World, holder: QuotaHolder, bytes: LimitChange, objects: LimitChange) {
    let change = QuotaChange { bytes, objects };
    world.service.set_quota(holder, change).await.expect("set");
}

/// A world with a bucket. No quota applies before the leader's first rounds have counted it.
async fn world() -> (World, QuotaHolder) {
    let world = World::new().await;
    ask("PUT", "/bucket").send(world.address).await;
    let began = Instant::now();
    while world.service.tenant_usages(None).await.expect("listed")[0].usage == UsageCount::Counting
    {
        assert!(began.elapsed() < Duration::from_secs(10), "it is counting");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let buckets = world.service.bucket_usages(None).await.expect("listed");
    let holder = QuotaHolder::Bucket(buckets[0].bucket.id);
    (world, holder)
}

fn refused(reply: &Reply, what: &str) {
    let outcome = (reply.status, reply.code());
    assert_eq!(
        outcome,
        (403, "QuotaExceeded".to_owned()),
        "{}",
        reply.text()
    );
    let message = reply.all("Message").remove(0).replace("&apos;", "'");
    assert!(message.contains(what), "{message}");
    assert!(
        !message.bytes().any(|byte| byte.is_ascii_digit()),
        "{message}"
    );
}

/// A write that would exceed a quota is refused, if it is long before its body is read. A write that makes an object
/// smaller, and a deletion, are accepted, and make room.
#[tokio::test]
async fn full_buckets_refuse_writes() {
    let (world, bucket) = world().await;
    let at = world.address;
    let bytes = LimitChange::AtMost(3 * MIB as u64);
    limit(&world, bucket, bytes, LimitChange::Keep).await;
    let put = |key: &str, length: usize| {
        let put = ask("PUT", format!("/bucket/{key}")).body(vec![7; length]);
        put.header("expect", "100-continue")
    };
    let first = put("first", 2 * MIB).send(at).await;
    assert_eq!((first.status, first.continued), (200, true));

    let long = put("second", 2 * MIB).send(at).await;
    refused(&long, "the bucket's quota of bytes");
    assert!(!long.continued, "its body was asked for");
    let larger = put("first", 4 * MIB).send(at).await;
    refused(&larger, "bytes");
    assert!(!larger.continued);
    for key in ["filler", "filler-2"] {
        let filler = put(key, MIB / 2).send(at).await;
        assert_eq!(filler.status, 200, "{}", filler.text());
    }
    refused(&put("short", 10).send(at).await, "bytes");
    assert_eq!(ask("HEAD", "/bucket/short").send(at).await.status, 404);
    let copy = ask("PUT", "/bucket/copy").header("x-amz-copy-source", "/bucket/first");
    refused(&copy.send(at).await, "bytes");

    // An empty object, and a smaller one.
    assert_eq!(put("empty", 0).send(at).await.status, 200);
    assert_eq!(put("first", MIB).send(at).await.status, 200);
    assert_eq!(put("short", 10).send(at).await.status, 200);
    assert_eq!(ask("DELETE", "/bucket/first").send(at).await.status, 204);
    assert_eq!(put("second", MIB).send(at).await.status, 200);
}

/// Parts count while they are uploaded, and no longer after the upload was aborted. An upload that could not become an
/// object is refused at the start. Completing an upload never fails because of its bytes.
#[tokio::test]
async fn quotas_limit_uploads() {
    let (world, bucket) = world().await;
    let at = world.address;
    let (bytes, objects) = (LimitChange::AtMost(7 * MIB as u64), LimitChange::AtMost(1));
    limit(&world, bucket, bytes, objects).await;
    let begin = async || {
        ask("POST", "/bucket/key")
            .query("uploads", "")
            .send(at)
            .await
    };
    let part = async |id: &str, number: u32, length: usize| {
        ask("PUT", "/bucket/key")
            .query("uploadId", id)
            .query("partNumber", &number.to_string())
            .body(vec![7; length])
            .send(at)
            .await
    };
    let (one, other) = (begin().await, begin().await);
    let (one, other) = (
        one.all("UploadId").remove(0),
        other.all("UploadId").remove(0),
    );
    let first = part(&one, 1, 5 * MIB).await;
    assert_eq!(first.status, 200);
    refused(&part(&other, 1, 3 * MIB).await, "bytes");
    let last = part(&one, 2, 2 * MIB).await;
    assert_eq!(last.status, 200);
    refused(&part(&other, 1, 1).await, "bytes");

    let named = |number: u32, reply: &Reply| {
        let etag = reply.header("etag").expect("an ETag");
        format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
    };
    let parts = named(1, &first) + &named(2, &last);
    let complete = ask("POST", "/bucket/key")
        .query("uploadId", &one)
        .body(format!(
            "<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
        ));
    assert_eq!(complete.send(at).await.status, 200);
    let another = ask("POST", "/bucket/another")
        .query("uploads", "")
        .send(at)
        .await;
    refused(&another, "the bucket's quota of objects");
    // An upload may replace an existing object.
    assert_eq!(begin().await.status, 200);
    assert_eq!(ask("DELETE", "/bucket/key").send(at).await.status, 204);
    assert_eq!(part(&other, 1, 5 * MIB).await.status, 200);
    let abort = ask("DELETE", "/bucket/key").query("uploadId", &other);
    assert_eq!(abort.send(at).await.status, 204);
    let put = ask("PUT", "/bucket/key").body(vec![7; 7 * MIB]);
    assert_eq!(put.send(at).await.status, 200);
}

/// The quota of a tenant limits all of its buckets, and no other tenant.
#[tokio::test]
async fn quotas_limit_tenants() {
    let (world, _) = world().await;
    let at = world.address;
    let tenant = QuotaHolder::Tenant(TenantId::new(1));
    limit(&world, tenant, LimitChange::AtMost(100), LimitChange::Keep).await;
    ask("PUT", "/other").send(at).await;
    let put = async |path: &str, length| ask("PUT", path).body(vec![7; length]).send(at).await;
    assert_eq!(put("/bucket/key", 60).await.status, 200);
    refused(&put("/other/key", 41).await, "the tenant's quota of bytes");
    assert_eq!(put("/other/key", 40).await.status, 200);
    let mut foreign = ask("PUT", "/theirs");
    foreign.access_key = crate::cluster::FOREIGN_KEY.into();
    assert_eq!(foreign.send(at).await.status, 200);
    let mut foreign = ask("PUT", "/theirs/key").body(vec![7; 5000]);
    foreign.access_key = crate::cluster::FOREIGN_KEY.into();
    assert_eq!(foreign.send(at).await.status, 200);
}
