//! Who uses what, and ceilings, as S3 clients and the metadata leader see them.

use crate::cluster::{FOREIGN_KEY, HIGH_KEY, OTHER_KEY, World};
use crate::label::by;
use crate::wire::{Ask, Reply, ask, exchange};
use futures::future::join_all;
use messages::metadata::{MetadataError, MetadataFuture};
use messages::shares::{
    Allotments, Measures, ShareChange, ShareHolder, TrafficCounts, TrafficRow, UserReport,
};
use messages::usage::LimitChange::{self, AtMost, Keep, Unlimited};
use messages::{UsageService, usage_calls};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use strongroom_gateway::LeaderConfig;
use tokio::time::{sleep, timeout};
use types::{NodeId, TenantId};

const TENANT: TenantId = TenantId::new(1);
const LENGTH: usize = 100_000;

/// A bucket that everybody may read, with one object.
async fn world() -> World {
    let world = World::with(|config| config.sharing.public_buckets = true).await;
    let policy = r#"{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::bucket/*"}}"#;
    for request in [
        ask("PUT", "/bucket"),
        ask("PUT", "/bucket/object").body(vec![7; LENGTH]),
        ask("PUT", "/bucket").query("policy", "").body(policy),
    ] {
        assert!(request.send(world.address).await.status < 300);
    }
    world
}

fn tester() -> ShareHolder {
    ShareHolder::User("tester".to_owned())
}

fn get() -> Ask {
    ask("GET", "/bucket/object")
}

fn batch(items: usize) -> Ask {
    let lines = "{\"key\":\"object\",\"range\":[0,1]}\n".repeat(items);
    ask("POST", "/bucket").query("batch", "").body(lines)
}

async fn unsigned(ask: Ask, at: SocketAddr) -> Reply {
    exchange(at, ask.unsigned(at).as_bytes(), &ask.body).await
}

async fn limit(world: &World, holder: ShareHolder, bytes: LimitChange, requests: LimitChange) {
    let change = ShareChange {
        weight: None,
        ceilings: Measures { bytes, requests },
    };
    world.service.set_share(holder, change).await.unwrap();
}

async fn until<T>(mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let found = async {
        loop {
            match attempt().await {
                Some(found) => return found,
                None => sleep(Duration::from_millis(5)).await,
            }
        }
    };
    let found = timeout(Duration::from_secs(30), found).await;
    found.expect("it happens in time")
}

/// The leader's row of a job, once it satisfies a condition.
async fn row(world: &World, job: &str, is_ready: impl Fn(&TrafficCounts) -> bool) -> TrafficRow {
    until(async || {
        let rows = world.service.shares(100).await.unwrap().rows;
        (rows.into_iter()).find(|row| row.job == job && is_ready(&row.total))
    })
    .await
}

/// Repeats a request until a ceiling refuses it. Returns the seconds of `Retry-After`.
async fn refused(send: impl AsyncFn() -> Reply) -> u64 {
    let reply = until(async || Some(send().await).filter(|reply| reply.status != 200)).await;
    assert_eq!((reply.status, &*reply.code()), (503, "SlowDown"));
    reply.header("retry-after").unwrap().parse().unwrap()
}

/// Each kind of request is counted for its user, bucket and job.
/// Method: a job for each kind. The copy changes the label, so its bytes pass through the gateway.
#[tokio::test]
async fn the_leader_knows_who_uses_what() {
    let world = world().await;
    let (at, length) = (world.address, LENGTH as u64);
    assert_eq!(by(HIGH_KEY, ask("PUT", "/high")).send(at).await.status, 200);
    let copy = ask("PUT", "/high/copy").header("x-amz-copy-source", "bucket/object");
    let put = ask("PUT", "/bucket/new").body(vec![1; LENGTH]);
    let keys = "<Delete><Object><Key>a</Key></Object><Object><Key>b</Key></Object></Delete>";
    let delete = ask("POST", "/bucket").query("delete", "").body(keys);
    let cases = [
        ("get", get(), (length, 0, 1)),
        ("head", ask("HEAD", "/bucket/object"), (0, 0, 1)),
        ("put", put, (0, length, 1)),
        ("copy", by(HIGH_KEY, copy), (length, length, 1)),
        // Each entry of the tar has two blocks, and so has its end.
        ("batch", batch(3), (4096, 0, 4)),
        ("delete", delete, (0, 0, 3)),
    ];
    for (job, request, _) in cases.clone() {
        let reply = request.header("x-strongroom-job", job).send(at).await;
        assert_eq!(reply.status, 200, "{job}");
    }
    let agent = "Boto3/1.40 app/public";
    unsigned(get().header("user-agent", agent), at).await;
    for (job, _, expected) in cases {
        let counted = |it: &TrafficCounts| (it.read_bytes, it.written_bytes, it.requests);
        let found = row(&world, job, |it| counted(it) == expected).await;
        assert_eq!(found.user, tester(), "{job}");
        assert_eq!(found.user_id, Some(world.user_id("tester").await));
        assert!(found.bucket_name.is_some(), "{job}");
    }
    let public = row(&world, "public", |it| it.read_bytes == length).await;
    assert_eq!(public.user, ShareHolder::Anonymous(TENANT));
    assert_eq!(public.bucket_name.unwrap().as_str(), "bucket");

    let long = get().header("x-strongroom-job", &"x".repeat(65));
    assert_eq!(long.send(at).await.code(), "InvalidArgument");
}

/// A ceiling refuses its holder alone, counts the items of a batch, and ends when it is lifted.
#[tokio::test]
async fn a_ceiling_of_requests_is_answered_by_slow_down() {
    let world = world().await;
    let at = world.address;
    limit(&world, tester(), Keep, AtMost(2)).await;
    let limited = || get().header("x-strongroom-job", "storm");
    assert!(refused(async || limited().send(at).await).await >= 1);
    until(async || (batch(100).send(at).await.status == 200).then_some(())).await;
    // The user's keys at all labels have one ceiling.
    let reply = by(HIGH_KEY, limited()).send(at).await;
    let seconds: u64 = reply.header("retry-after").unwrap().parse().unwrap();
    assert!(seconds > 20, "{seconds}");
    for _ in 0..10 {
        assert_eq!(by(OTHER_KEY, get()).send(at).await.status, 200);
    }
    row(&world, "storm", |it| it.refused >= 2).await;
    limit(&world, tester(), Keep, Unlimited).await;
    until(async || (get().send(at).await.status == 200).then_some(())).await;
}

/// The ceiling of a tenant holds for all of its users together, also those without a signature.
#[tokio::test]
async fn a_tenant_has_one_ceiling() {
    let world = world().await;
    let at = world.address;
    limit(&world, ShareHolder::Tenant(TENANT), Keep, AtMost(2)).await;
    refused(async || get().send(at).await).await;
    until(async || (batch(100).send(at).await.status == 200).then_some(())).await;
    assert_eq!(by(OTHER_KEY, get()).send(at).await.code(), "SlowDown");
    assert_eq!(unsigned(get(), at).await.code(), "SlowDown");
    for _ in 0..10 {
        assert_eq!(by(FOREIGN_KEY, ask("GET", "/")).send(at).await.status, 200);
    }
}

/// At a ceiling of bytes, a crowd of downloads is thinned out, and those that are admitted arrive whole.
#[tokio::test]
async fn a_ceiling_of_bytes_is_answered_by_slow_down() {
    let world = world().await;
    let at = world.address;
    limit(&world, tester(), AtMost(1 << 20), Keep).await;
    refused(async || {
        let staggered = (0..8).map(async |place| {
            sleep(Duration::from_millis(10 * place)).await;
            get().send(at).await
        });
        let replies = join_all(staggered).await;
        assert!((replies.iter()).all(|it| it.status != 200 || it.body == [7; LENGTH]));
        replies.into_iter().max_by_key(|it| it.status).unwrap()
    })
    .await;
}

/// Counts reports, and answers each with an error.
struct FailingLeader(MetadataError, AtomicUsize);

impl usage_calls::Fake for FailingLeader {
    fn report_traffic(&self, _: NodeId, _: Vec<UserReport>) -> MetadataFuture<'_, Allotments> {
        self.1.fetch_add(1, Relaxed);
        Box::pin(std::future::ready(Err(self.0.clone())))
    }
}

#[tokio::test]
async fn requests_do_not_depend_on_reports() {
    let no_leader = MetadataError::Unavailable("no leader".to_owned());
    for error in [MetadataError::Malformed("refused".to_owned()), no_leader] {
        let leader = Arc::new(FailingLeader(error, AtomicUsize::new(0)));
        let config = LeaderConfig {
            gateway: NodeId::new(1),
            usages: leader.clone(),
        };
        let world = World::with(|gateway| gateway.leader = Some(config)).await;
        assert_eq!(ask("PUT", "/bucket").send(world.address).await.status, 200);
        until(async || (leader.1.load(Relaxed) > 0).then_some(())).await;
        let put = ask("PUT", "/bucket/object").body(vec![7; LENGTH]);
        assert_eq!(put.send(world.address).await.status, 200);
        assert_eq!(get().send(world.address).await.body.len(), LENGTH);
    }
}
