//! The admin API: operations on disks, and ids for server processes.

use crate::cluster::World;
use crate::server::Tls;
use std::net::SocketAddr;
use strongroom_gateway::AdminError;

/// The admin API of a gateway.
struct AdminClient {
    tls: Tls,
    at: SocketAddr,
    _world: World,
}

struct Answer {
    status: u16,
    body: String,
}

impl AdminClient {
    async fn new() -> Self {
        let tls = Tls::new();
        let world = World::with(|config| config.admin = Some(tls.admin())).await;
        let at = world.gateway.addresses().admin.expect("listens");
        Self {
            tls,
            at,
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

/// A disk can be replaced, and checks can be started and followed. A refusal has a reason. The length of a body is
/// limited.
#[tokio::test]
async fn disks_are_replaced_and_checked() {
    let admin = AdminClient::new().await;
    let replaced = admin.ask("POST", "/disks/4/replace", "{}").await;
    assert_eq!((replaced.status, &*replaced.body), (200, r#"{"disk":9}"#));
    let serves = admin.refusal("POST", "/disks/5/replace", "{}").await;
    assert_eq!(serves, (409, "NotReplaced".to_owned()));
    let needed = admin.refusal("POST", "/disks/6/replace", "{}").await;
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
    let long = format!("{{{}}}", " ".repeat(17 << 10));
    assert_eq!(admin.ask("POST", "/check", &long).await.status, 413);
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

/// A new process gets an id.
#[tokio::test]
async fn processes_get_ids() {
    let admin = AdminClient::new().await;
    let added = admin.ask("POST", "/nodes", "").await;
    assert_eq!((added.status, &*added.body), (200, r#"{"node":12}"#));
}
