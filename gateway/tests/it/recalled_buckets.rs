//! Requests that are decided with a bucket as their gateway saw it last.

use crate::cluster::{ACCESS_KEY, HIGH_KEY, OTHER_KEY, World, gateway_config};
use crate::datasets::made;
use crate::label::by;
use crate::wire::{Ask, Reply, ask};
use client::{Client, ClientConfig};
use futures::future::BoxFuture;
use messages::calls::{Call, RemoteServices, Transport};
use messages::metadata::MetadataError;
use messages::metadata_calls::{self, PREFIX};
use metadata::MetadataServer;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use strongroom_gateway::{Authenticator, Gateway};

/// Calls that a gateway makes now and then, whatever its requests are.
const UPKEEP: [&str; 6] = [
    "open_session",
    "renew_session",
    "open_lease",
    "table_update",
    "issue_blobs",
    "feature_level",
];
const HIGH: &str = "level 1 compartments 7";
const SSE: &str = "x-amz-server-side-encryption";

/// Two gateways of one cluster. The world's makes the changes, and the other one is watched.
struct Pair {
    world: World,
    _watched: Gateway,
    at: SocketAddr,
    calls: Arc<Mutex<Vec<&'static str>>>,
}

/// The way from the watched gateway to the metadata service.
struct WatchedCalls {
    service: Arc<MetadataServer>,
    calls: Arc<Mutex<Vec<&'static str>>>,
}

impl Transport for WatchedCalls {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        Box::pin(async move {
            let name = call.path.strip_prefix(PREFIX).expect("about objects");
            if !UPKEEP.contains(&name) {
                self.calls.lock().expect("whole").push(name);
            }
            let answer = metadata_calls::answer(&*self.service, name, &call.body);
            Ok(answer.expect("a call").expect("its arguments").await)
        })
    }
}

impl Pair {
    /// `bucket/key` exists, and everybody in its tenant may do everything. The watched gateway has seen that.
    async fn new() -> Self {
        let world = World::new().await;
        let calls = Arc::<Mutex<_>>::default();
        let metadata = RemoteServices(WatchedCalls {
            service: world.service.clone(),
            calls: Arc::clone(&calls),
        });
        let node = world.service.fleet.admit_node().await.expect("admitted");
        let client = Client::start(
            ClientConfig::new(node),
            Arc::new(metadata),
            world.disks.clone(),
        );
        let identity = Authenticator::new(world.service.clone());
        let watched = Gateway::start(gateway_config(), client, identity)
            .await
            .expect("starts");
        let pair = Self {
            at: watched.addresses().s3.expect("listens"),
            _watched: watched,
            world,
            calls,
        };
        pair.change(ask("PUT", "/bucket")).await;
        pair.share().await;
        assert_eq!(pair.send(by(OTHER_KEY, put())).await.status, 200);
        pair
    }

    async fn change(&self, change: Ask) {
        let reply = made(self.world.address, change).await;
        assert!(reply.status < 300, "{}", reply.text());
    }

    async fn share(&self) {
        let user = self.world.user_id("neighbour").await;
        let policy = format!(
            r#"{{"Version": "2012-10-17", "Statement": {{"Effect": "Allow", "Principal": {{"CanonicalUser": "{user}"}},
                "Action": "s3:*", "Resource": ["arn:aws:s3:::bucket", "arn:aws:s3:::bucket/*"]}}}}"#
        );
        self.change(setting("policy", policy)).await;
    }

    async fn unshare(&self) {
        self.change(ask("DELETE", "/bucket").query("policy", ""))
            .await;
    }

    async fn keep_versions(&self) {
        let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
        self.change(setting("versioning", enabled)).await;
    }

    async fn send(&self, request: Ask) -> Reply {
        request.send(self.at).await
    }

    /// The calls that a successful request makes.
    async fn calls_of(&self, request: Ask) -> Vec<&'static str> {
        self.calls.lock().expect("whole").clear();
        let reply = self.send(request).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
        self.calls.lock().expect("whole").clone()
    }
}

fn setting(name: &str, document: impl Into<Vec<u8>>) -> Ask {
    ask("PUT", "/bucket").query(name, "").body(document)
}

/// Too long to travel in its commit, and to arrive in one piece.
fn body() -> Vec<u8> {
    (0..=250).cycle().take(100_000).collect()
}

fn put() -> Ask {
    ask("PUT", "/bucket/key").body(body())
}

fn get() -> Ask {
    ask("GET", "/bucket/key")
}

fn head() -> Ask {
    ask("HEAD", "/bucket/key")
}

fn batch() -> Ask {
    let lines = "{\"key\":\"key\"}\n".repeat(3);
    ask("POST", "/bucket").query("batch", "").body(lines)
}

/// A read or a small write in a bucket that the gateway has seen is one call, also under a policy.
#[tokio::test]
async fn a_request_makes_one_call() {
    let pair = Pair::new().await;
    for key in [ACCESS_KEY, OTHER_KEY] {
        assert_eq!(pair.calls_of(by(key, get())).await, ["lookup"]);
        assert_eq!(pair.calls_of(by(key, head())).await, ["lookup"]);
        assert_eq!(pair.calls_of(by(key, batch())).await, ["lookups"]);
        assert_eq!(pair.calls_of(by(key, put())).await, ["commit_object"]);
    }
    let long = ask("PUT", "/bucket/long").body(vec![0; 300_000]);
    assert_eq!(
        pair.calls_of(long).await,
        ["buckets_named", "commit_object"]
    );

    pair.keep_versions().await;
    let outdated = ["lookup", "buckets_named", "lookup_version"];
    assert_eq!(pair.calls_of(get()).await, outdated);
    assert_eq!(
        pair.calls_of(get().query("versionId", "null")).await,
        ["lookup_version"]
    );
    assert_eq!(pair.calls_of(head()).await, ["lookup_version"]);
    assert_eq!(pair.calls_of(put()).await, ["commit_object"]);

    pair.change(ask("PUT", "/bucket").query("dataset", "v1"))
        .await;
    let of_version = || ask("GET", "/bucket--v1/key");
    assert_eq!(pair.calls_of(of_version()).await[0], "buckets_named");
    assert_eq!(pair.calls_of(of_version()).await.len(), 1);
    pair.unshare().await;
    assert_eq!(pair.send(by(OTHER_KEY, of_version())).await.status, 403);
}

/// A policy holds for the very next request at another gateway, whether it closes or opens the bucket.
#[tokio::test]
async fn a_policy_holds_for_the_next_request() {
    let pair = Pair::new().await;
    let other_bytes = || ask("PUT", "/bucket/key").body("other");
    let requests: [(fn() -> Ask, u16); 4] =
        [(get, 403), (head, 403), (batch, 404), (other_bytes, 403)];
    for (request, refused) in requests {
        pair.unshare().await;
        assert_eq!(pair.send(by(OTHER_KEY, request())).await.status, refused);
        assert_eq!(pair.send(get()).await.body, body());
        pair.share().await;
        assert_eq!(pair.send(by(OTHER_KEY, request())).await.status, 200);
    }
}

/// A higher label hides a bucket from the very next request. A new bucket with the same name is found at once.
#[tokio::test]
async fn labels_hold_for_the_next_request() {
    for request in [get, head, batch, put] {
        let pair = Pair::new().await;
        pair.change(ask("PUT", "/bucket").query("label", HIGH))
            .await;
        assert_eq!(pair.send(request()).await.status, 404);
    }
    let pair = Pair::new().await;
    assert_eq!(pair.send(by(HIGH_KEY, get())).await.status, 200);
    pair.change(by(HIGH_KEY, ask("PUT", "/bucket"))).await;
    assert_eq!(pair.send(by(HIGH_KEY, get())).await.code(), "NoSuchKey");
}

/// A body that was received for an outdated bucket is stored as the present one demands, or not at all.
#[tokio::test]
async fn a_body_is_stored_under_the_present_bucket() {
    let pair = Pair::new().await;
    let stored = async || {
        let reply = pair.send(put()).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
        let read = get().send(pair.world.address).await;
        assert_eq!(read.body, body());
        (reply, read)
    };
    let recreate = async || {
        pair.change(ask("DELETE", "/bucket/key")).await;
        pair.change(ask("DELETE", "/bucket")).await;
        pair.change(ask("PUT", "/bucket")).await;
    };
    recreate().await;
    stored().await;

    let kms = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
               <SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>\
               </ServerSideEncryptionConfiguration>";
    pair.change(setting("encryption", kms)).await;
    assert_eq!(stored().await.1.header(SSE), Some("aws:kms"));
    recreate().await;
    assert_eq!(stored().await.1.header(SSE), Some("AES256"));

    pair.keep_versions().await;
    assert!(stored().await.0.header("x-amz-version-id").is_some());

    // The recalled bucket has no object lock, and would refuse this.
    let lock = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>";
    pair.change(setting("object-lock", lock)).await;
    let held = ask("PUT", "/bucket/held")
        .header("x-amz-object-lock-legal-hold", "ON")
        .header("content-md5", "1B2M2Y8AsgTpgAmY7PhCfg==");
    assert_eq!(pair.send(held).await.status, 200);
}

/// A body that contradicts its hash is not stored by a second attempt. The error rests on the present bucket.
#[tokio::test]
async fn a_wrong_body_stays_wrong() {
    let pair = Pair::new().await;
    let wrong = || {
        ask("PUT", "/bucket/key")
            .body("wrong")
            .payload(&"0".repeat(64))
    };
    pair.keep_versions().await;
    assert_eq!(pair.send(wrong()).await.code(), "XAmzContentSHA256Mismatch");
    pair.unshare().await;
    assert_eq!(
        pair.send(by(OTHER_KEY, wrong())).await.code(),
        "AccessDenied"
    );
    assert_eq!(pair.send(get()).await.body, body());
}
