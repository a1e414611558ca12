//! The admin API: users, access keys, disks and quotas.

use crate::cluster::{World, service};
use crate::server::Tls;
use messages::MetadataService;
use messages::accounts::{AccessKeyInfo, AccessKeyState, User};
use messages::metadata::CreateBucket;
use messages::usage::{BucketUsage, Quota, TenantUsage, UsageCount};
use metadata::MetadataServer;
use std::net::SocketAddr;
use std::sync::Arc;
use strongroom_gateway::{AdminError, IssuedKey};
use types::id::RequestId;
use types::{BucketName, Label, NodeId, TenantId};

/// The admin API of a gateway.
struct AdminClient {
    tls: Tls,
    at: SocketAddr,
    service: Arc<MetadataServer>,
    node: NodeId,
    _world: World,
}

struct Answer {
    status: u16,
    head: String,
    body: String,
}

impl AdminClient {
    async fn new() -> Self {
        let tls = Tls::new();
        let (service, node) = service().await;
        let admin = tls.admin(Arc::clone(&service));
        let world = World::with(|config| config.admin = Some(admin)).await;
        let at = world.gateway.addresses().admin.expect("listens");
        Self {
            tls,
            at,
            service,
            node,
            _world: world,
        }
    }

    async fn ask(&self, method: &str, path: &str, body: &str) -> Answer {
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let answer = self.tls.exchange(self.at, true, &request).await;
        let answer = answer.expect("accepted");
        let (head, body) = answer.split_once("\r\n\r\n").expect("a head");
        Answer {
            status: head[9..12].parse().expect("a status"),
            head: head.to_ascii_lowercase(),
            body: body.to_owned(),
        }
    }

    async fn refusal(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let answer = self.ask(method, path, body).await;
        let refusal: AdminError = serde_json::from_str(&answer.body).expect("a refusal");
        assert!(!refusal.message.is_empty());
        (answer.status, refusal.error)
    }
}

/// Users and keys can be added, listed and removed. The secret is only in the response that creates the key, which must
/// not be cached.
#[tokio::test]
async fn users_and_keys_come_and_go() {
    let admin = AdminClient::new().await;
    let made = admin.ask("POST", "/users", r#"{"name":"alice"}"#).await;
    assert_eq!(made.status, 200);
    let alice: User = serde_json::from_str(&made.body).expect("a user");
    let made = admin.ask("POST", "/keys", r#"{"user":"alice"}"#).await;
    assert_eq!(made.status, 200);
    assert!(
        made.head.contains("cache-control: no-store"),
        "{}",
        made.head
    );
    let key: IssuedKey = serde_json::from_str(&made.body).expect("a key");
    let id = key.key.id.clone();

    let users = admin.ask("GET", "/users", "").await;
    let users: Vec<User> = serde_json::from_str(&users.body).expect("users");
    assert_eq!(users, [alice]);
    for path in ["/keys", "/keys?user=alice"] {
        let keys = admin.ask("GET", path, "").await;
        assert!(!keys.body.contains(key.secret.expose()));
        let keys: Vec<AccessKeyInfo> = serde_json::from_str(&keys.body).expect("keys");
        assert_eq!(keys, std::slice::from_ref(&key.key));
    }
    let state = format!("/keys/{id}/state");
    assert_eq!(admin.ask("PUT", &state, r#""Disabled""#).await.status, 204);
    let keys = admin.ask("GET", "/keys", "").await;
    let keys: Vec<AccessKeyInfo> = serde_json::from_str(&keys.body).expect("keys");
    assert_eq!(keys[0].state, AccessKeyState::Disabled);

    let in_use = admin.refusal("DELETE", "/users/alice", "").await;
    assert_eq!(in_use, (409, "UserInUse".to_owned()));
    assert_eq!(
        admin.ask("DELETE", &format!("/keys/{id}"), "").await.status,
        204
    );
    assert_eq!(admin.ask("DELETE", "/users/alice", "").await.status, 204);
    assert_eq!(admin.ask("GET", "/users", "").await.body, "[]");
}

/// A refusal has a word for programs and a message for people. The length of a body is limited.
/// Method: a table of requests.
#[tokio::test]
async fn refusals_have_a_reason() {
    let admin = AdminClient::new().await;
    admin.ask("POST", "/users", r#"{"name":"alice"}"#).await;
    let long = format!(r#"{{"name":"{}"}}"#, "x".repeat(17 << 10));
    for (method, path, body, status, error) in [
        ("POST", "/users", r#"{"name":"alice"}"#, 409, "UserExists"),
        ("POST", "/users", r#"{"name":"a b"}"#, 400, "Malformed"),
        ("POST", "/users", r#"{"name":"a","x":1}"#, 422, "Malformed"),
        ("POST", "/users", "{", 400, "Malformed"),
        ("POST", "/users", &long, 413, "Malformed"),
        ("DELETE", "/users/bob", "", 404, "NoSuchUser"),
        ("GET", "/keys?user=bob", "", 404, "NoSuchUser"),
        ("GET", "/keys?who=bob", "", 400, "Malformed"),
        ("POST", "/keys", r#"{"user":"bob"}"#, 404, "NoSuchUser"),
        ("DELETE", "/keys/AK", "", 404, "NoSuchKey"),
        ("PUT", "/keys/AK/state", r#""Active""#, 404, "NoSuchKey"),
        ("PUT", "/keys/AK/state", r#""Asleep""#, 422, "Malformed"),
    ] {
        let outcome = admin.refusal(method, path, body).await;
        assert_eq!(
            outcome,
            (status, error.to_owned()),
            "{method} {path} {body:.40}"
        );
    }
}

/// A disk can be replaced, and checks can be started and followed. A refusal has a reason.
#[tokio::test]
async fn disks_are_replaced_and_checked() {
    let admin = AdminClient::new().await;
    let replaced = admin.ask("POST", "/disks/4/replace", "").await;
    assert_eq!((replaced.status, &*replaced.body), (200, r#"{"disk":9}"#));
    let serves = admin.refusal("POST", "/disks/5/replace", "").await;
    assert_eq!(serves, (409, "NotReplaced".to_owned()));
    let needed = admin.refusal("POST", "/disks/6/replace", "null").await;
    assert_eq!(needed, (409, "NotReplaced".to_owned()));
    let lost = admin.ask("POST", "/disks/6/replace", r#"{"lost":true}"#);
    assert_eq!(lost.await.body, r#"{"disk":10}"#);
    let collect = "/disks/4/collect";
    let collected = admin.ask("POST", collect, r#"{"orphans":7000}"#).await;
    assert_eq!((collected.status, &*collected.body), (202, ""));
    let more = admin.refusal("POST", collect, r#"{"orphans":6}"#).await;
    assert_eq!(more, (409, "NotCollected".to_owned()));
    assert_eq!(admin.ask("POST", collect, "{}").await.status, 422);
    let began = admin.ask("POST", "/check", r#"{"deep":true}"#).await;
    assert_eq!((began.status, &*began.body), (202, ""));
    let runs = admin.refusal("POST", "/check", "{}").await;
    assert_eq!(runs, (409, "NotChecked".to_owned()));
    let unknown = admin.ask("POST", "/check", r#"{"shallow":true}"#).await;
    assert_eq!(unknown.status, 422);
    for body in ["{}", r#"{"disk":4}"#] {
        let began = admin.ask("POST", "/scrub", body).await;
        assert_eq!(began.status, 202, "{body}");
    }
    let unknown = admin.refusal("POST", "/scrub", r#"{"disk":5}"#).await;
    assert_eq!(unknown, (409, "NotScrubbed".to_owned()));
    let scrub = admin.ask("GET", "/scrub", "").await;
    assert_eq!((scrub.status, &*scrub.body), (200, r#"[{"disk":4}]"#));
    let check = admin.ask("GET", "/check", "").await;
    assert_eq!((check.status, &*check.body), (200, r#"{"done":true}"#));
}

/// A new process gets an id. Operations of another process are refused with a reason.
#[tokio::test]
async fn processes_get_ids() {
    let admin = AdminClient::new().await;
    let added = admin.ask("POST", "/nodes", "").await;
    assert_eq!((added.status, &*added.body), (200, r#"{"node":12}"#));
    let elsewhere = admin.refusal("POST", "/groups", "").await;
    assert_eq!(elsewhere, (409, "NotLaidOut".to_owned()));
}

impl AdminClient {
    /// Creates a bucket at a level, and returns its id.
    async fn make_bucket(&self, name: &str, level: u16) -> u64 {
        let session = self
            .service
            .open_session(self.node)
            .await
            .expect("opened")
            .id;
        let create = CreateBucket {
            request: RequestId {
                session,
                sequence: 1,
                answered_below: 1,
            },
            tenant: TenantId::new(1),
            owner: "owner".into(),
            name: BucketName::try_from(name.to_owned()).expect("a name"),
            label: Label {
                level,
                ..Label::default()
            },
            profile: None,
        };
        let made = self.service.create_bucket(create).await;
        made.expect("made").id.get()
    }

    async fn buckets(&self, query: &str) -> Vec<BucketUsage> {
        let answer = self.ask("GET", &format!("/buckets{query}"), "").await;
        assert!(
            answer.head.contains("cache-control: no-store"),
            "{}",
            answer.head
        );
        serde_json::from_str(&answer.body).expect("buckets")
    }
}

/// Buckets and tenants are listed with their usage. Quotas can be set and removed, and a quota that a request does not
/// name is kept. Unknown buckets and malformed requests are refused.
/// Method: two buckets with the same name; a table of requests.
#[tokio::test]
async fn usage_is_shown_and_quotas_are_set() {
    let admin = AdminClient::new().await;
    let (open, secret) = (
        admin.make_bucket("data", 0).await,
        admin.make_bucket("data", 3).await,
    );
    admin.make_bucket("more", 0).await;
    while admin
        .buckets("")
        .await
        .iter()
        .any(|of| of.usage == UsageCount::Counting)
    {
        tokio::task::yield_now().await;
    }
    assert_eq!(admin.buckets("").await.len(), 3);
    let named = admin.buckets("?name=data").await;
    let ids: Vec<u64> = named.iter().map(|of| of.bucket.id.get()).collect();
    assert_eq!(ids.len(), 2);
    assert!(ids.contains(&open) && ids.contains(&secret));
    assert_eq!(admin.buckets("?name=nothing").await, []);

    let path = format!("/buckets/{open}/quota");
    for (body, bytes, objects) in [
        (r#"{"bytes":{"AtMost":5}}"#, Some(5), None),
        (r#"{"objects":{"AtMost":7}}"#, Some(5), Some(7)),
        (r#"{"bytes":"Unlimited"}"#, None, Some(7)),
        (r#"{"bytes":"Keep","objects":"Keep"}"#, None, Some(7)),
    ] {
        let set = admin.ask("PUT", &path, body).await;
        assert_eq!(set.status, 200, "{}", set.body);
        let quota: Quota = serde_json::from_str(&set.body).expect("a quota");
        assert_eq!((quota.bytes, quota.objects), (bytes, objects), "{body}");
        let shown = admin.buckets("?name=data").await;
        let shown = shown.iter().find(|of| of.bucket.id.get() == open);
        assert_eq!(shown.expect("shown").quota, quota);
    }
    let set = admin
        .ask("PUT", "/tenants/1/quota", r#"{"bytes":{"AtMost":9}}"#)
        .await;
    assert_eq!(set.status, 200);
    let tenants = admin.ask("GET", "/tenants", "").await;
    let tenants: Vec<TenantUsage> = serde_json::from_str(&tenants.body).expect("tenants");
    let outcome = (
        tenants[0].tenant.get(),
        tenants[0].buckets,
        tenants[0].quota.bytes,
    );
    assert_eq!((tenants.len(), outcome), (1, (1, 3, Some(9))));

    for (method, path, body, status, error) in [
        ("PUT", "/buckets/999/quota", "{}", 404, "NoSuchBucket"),
        ("PUT", "/tenants/999/quota", "{}", 404, "NoSuchTenant"),
        ("PUT", &path, r#"{"byte":"Keep"}"#, 422, "Malformed"),
        ("PUT", &path, r#"{"bytes":-1}"#, 400, "Malformed"),
        ("PUT", &path, "{", 400, "Malformed"),
        ("GET", "/buckets?name=Bad_Name", "", 400, "Malformed"),
        ("GET", "/buckets?nom=data", "", 400, "Malformed"),
    ] {
        let outcome = admin.refusal(method, path, body).await;
        assert_eq!(
            outcome,
            (status, error.to_owned()),
            "{method} {path} {body}"
        );
    }
}
