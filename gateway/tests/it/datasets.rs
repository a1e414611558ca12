//! Versions of data sets: read-only buckets that show another bucket as it was.

use crate::cluster::{OTHER_KEY, World};
use crate::wire::{Ask, Reply, ask};
use std::net::SocketAddr;
use std::time::Duration;

const READ: &str = r#"{"Version": "2012-10-17", "Statement": [{"Effect": "Allow",
    "Principal": {"AWS": "arn:aws:iam::000000000001:user/neighbour"}, "Action": ["s3:GetObject", "s3:ListBucket"],
    "Resource": ["arn:aws:s3:::bucket/open/*", "arn:aws:s3:::bucket"]}]}"#;

fn name(version: &str) -> Ask {
    ask("PUT", "/bucket").query("dataset", version)
}

/// Makes a version, once the usage of the bucket is kept.
pub(crate) async fn made(at: SocketAddr, version: Ask) -> Reply {
    for _ in 0..100 {
        let reply = version.clone().send(at).await;
        if reply.status != 503 {
            return reply;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    panic!("the usage of the bucket is never counted")
}

async fn put(at: SocketAddr, path: &str, body: &str) {
    let reply = ask("PUT", path).body(body).send(at).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
}

/// A bucket with three objects and a version of it. Two objects have changed since.
async fn world() -> World {
    let world = World::new().await;
    let at = world.address;
    assert_eq!(ask("PUT", "/bucket").send(at).await.status, 200);
    for path in ["/bucket/open/a", "/bucket/open/b", "/bucket/shut/a"] {
        put(at, path, "old").await;
    }
    let reply = made(at, name("v1")).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
    assert!(reply.text().contains(r#""name":"bucket--v1""#));
    put(at, "/bucket/open/a", "newer").await;
    let deleted = ask("DELETE", "/bucket/open/b").send(at).await;
    assert_eq!(deleted.status, 204);
    world
}

fn outcome(reply: &Reply) -> (u16, String) {
    let code = match reply.body.starts_with(b"<") && reply.status >= 400 {
        true => reply.code(),
        false => String::new(),
    };
    (reply.status, code)
}

/// A version is read and listed as a bucket, and shows what the bucket showed. Nothing changes it.
/// Method: read, list and copy from a version whose bucket has changed; then each kind of change.
#[tokio::test]
async fn a_version_is_a_bucket_that_never_changes() {
    let world = world().await;
    let at = world.address;
    for (path, body) in [("open/a", "old"), ("open/b", "old"), ("shut/a", "old")] {
        let path = format!("/bucket--v1/{path}");
        assert_eq!(ask("GET", path.clone()).send(at).await.text(), body);
        let head = ask("HEAD", path).send(at).await;
        assert_eq!(head.header("content-length"), Some("3"));
    }
    let listed = ask("GET", "/bucket--v1").query("list-type", "2");
    let listed = listed.send(at).await;
    assert_eq!(listed.all("Key"), ["open/a", "open/b", "shut/a"]);
    let grouped = ask("GET", "/bucket--v1").query("delimiter", "/");
    assert_eq!(grouped.send(at).await.all("Prefix"), ["", "open/", "shut/"]);
    let buckets = ask("GET", "/").send(at).await;
    assert_eq!(buckets.all("Name"), ["bucket"]);
    let copy = ask("PUT", "/bucket/back").header("x-amz-copy-source", "/bucket--v1/open/b");
    assert_eq!(copy.send(at).await.status, 200);
    assert_eq!(ask("GET", "/bucket/back").send(at).await.text(), "old");

    let changes = [
        ask("PUT", "/bucket--v1/new").body("x"),
        ask("DELETE", "/bucket--v1/open/a"),
        ask("DELETE", "/bucket--v1"),
        ask("POST", "/bucket--v1/new").query("uploads", ""),
        ask("PUT", "/bucket--v1").query("policy", "").body(READ),
        ask("PUT", "/bucket--v1").query("dataset", "v1"),
    ];
    for change in changes {
        let reply = change.clone().send(at).await;
        let refused = (405, "MethodNotAllowed".to_owned());
        assert_eq!(
            outcome(&reply),
            refused,
            "{} {}",
            change.method,
            change.path
        );
    }
}

/// A version is copied into a bucket as it is. Who may not read all of it copies nothing that is closed to him.
/// Method: a copy by the owner; one into a missing bucket; one by a neighbour with a policy for some keys.
#[tokio::test]
async fn a_version_is_forked() {
    let world = world().await;
    let at = world.address;
    let fork = |target| {
        ask("POST", "/bucket")
            .query("dataset", "v1")
            .query("fork", target)
    };
    assert_eq!(fork("fork").send(at).await.status, 404);
    assert_eq!(ask("PUT", "/fork").send(at).await.status, 200);
    let forked = fork("fork").send(at).await;
    assert_eq!(forked.text(), r#"{"copied":3,"erased":0,"next":null}"#);
    for path in ["open/a", "open/b", "shut/a"] {
        let copy = ask("GET", format!("/fork/{path}")).send(at).await;
        assert_eq!(copy.text(), "old");
    }
    put(at, "/fork/open/a", "changed").await;
    let kept = ask("GET", "/bucket--v1/open/a").send(at).await;
    assert_eq!(kept.text(), "old");
    let policy = ask("PUT", "/bucket").query("policy", "").body(READ);
    assert_eq!(policy.send(at).await.status, 204);
    let mut by_other = fork("others");
    by_other.access_key = OTHER_KEY.into();
    let mut bucket = ask("PUT", "/others");
    bucket.access_key = OTHER_KEY.into();
    assert_eq!(bucket.send(at).await.status, 200);
    let denied = by_other.send(at).await;
    assert_eq!(outcome(&denied), (403, "AccessDenied".to_owned()));
    let mut closed = ask("GET", "/others/shut/a");
    closed.access_key = OTHER_KEY.into();
    assert_eq!(closed.send(at).await.status, 404);
}

/// Who may read an object in a bucket may read it in the versions, as the bucket's policy is now. Others learn nothing.
/// Method: a neighbour with a policy for some keys, and after it was removed.
#[tokio::test]
async fn access_is_that_of_the_bucket() {
    let world = world().await;
    let at = world.address;
    let by_other = |mut ask: Ask| {
        ask.access_key = OTHER_KEY.into();
        ask
    };
    let policy = ask("PUT", "/bucket").query("policy", "").body(READ);
    assert_eq!(policy.send(at).await.status, 204);
    let denied = || (403, "AccessDenied".to_owned());
    let ok = || (200, String::new());
    for (request, expected) in [
        (ask("GET", "/bucket--v1/open/b"), ok()),
        (ask("GET", "/bucket--v1/shut/a"), denied()),
        (ask("GET", "/bucket--v1"), ok()),
        (name("v2"), denied()),
        (ask("DELETE", "/bucket").query("dataset", "v1"), denied()),
    ] {
        let reply = by_other(request.clone()).send(at).await;
        assert_eq!(
            outcome(&reply),
            expected,
            "{} {}",
            request.method,
            request.path
        );
    }
    let removed = ask("DELETE", "/bucket").query("policy", "").send(at).await;
    assert_eq!(removed.status, 204);
    let reply = by_other(ask("GET", "/bucket--v1/open/b")).send(at).await;
    assert_eq!(outcome(&reply), denied());
}

/// Versions are listed, compared and removed, and wrong requests say what is wrong.
/// Method: two versions and a table of requests.
#[tokio::test]
async fn versions_are_listed_compared_and_removed() {
    let world = world().await;
    let at = world.address;
    put(at, "/bucket/zebra", "new").await;
    let second = name("v2").query("prefix", "").send(at).await;
    assert_eq!(second.status, 200, "{}", second.text());
    let of_prefix = name("3").query("prefix", "open/").send(at).await;
    assert!(of_prefix.text().contains(r#""prefix":"open/""#));
    let list = ask("GET", "/bucket").query("dataset", "").send(at).await;
    assert_eq!(list.text().matches(r#""name":"bucket--v"#).count(), 3);
    assert!(list.text().contains(r#""own_bytes":6"#), "{}", list.text());
    let compare = ask("GET", "/bucket")
        .query("dataset", "v2")
        .query("since", "v1");
    let answer = compare.send(at).await;
    let changes = answer.text();
    for change in [
        r#"{"bytes":5,"change":"changed","key":"open/a","what":["bytes"]}"#,
        r#"{"bytes":3,"change":"removed","key":"open/b"}"#,
        r#"{"bytes":3,"change":"added","key":"zebra"}"#,
    ] {
        assert!(changes.contains(change), "{changes}");
    }
    assert!(!changes.contains("shut/a") && changes.contains(r#""next":null"#));

    let is = |status, code: &str| (status, code.to_owned());
    let remove = |version| ask("DELETE", "/bucket").query("dataset", version);
    for (request, expected) in [
        (name("v1"), is(409, "BucketAlreadyExists")),
        (name("latest"), is(400, "InvalidArgument")),
        (name(""), is(400, "InvalidArgument")),
        (
            ask("PUT", "/missing").query("dataset", "v1"),
            is(404, "NoSuchBucket"),
        ),
        (ask("PUT", "/corpus--v7"), is(400, "InvalidBucketName")),
        (
            ask("POST", "/bucket").query("dataset", "v1"),
            is(400, "InvalidArgument"),
        ),
        (remove("v9"), is(404, "NoSuchBucket")),
        (remove("v1"), is(204, "")),
        (remove("v1"), is(404, "NoSuchBucket")),
        (ask("GET", "/bucket--v1/open/a"), is(404, "NoSuchBucket")),
        (ask("GET", "/bucket--v2/zebra"), is(200, "")),
    ] {
        let reply = request.clone().send(at).await;
        assert_eq!(
            outcome(&reply),
            expected,
            "{} {}",
            request.method,
            request.path
        );
    }
}
