//! Events as a way to learn names.

use super::SOON;
use super::closing::Closing;
use super::scene::Scene;
use super::site::Site;
use super::way::step;
use super::ways::{NOTIFICATION, TAGS};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use strongroom_tests::wait_until;
use strongroom_wire::next_reply;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, block_in_place};

/// A webhook that accepts every event.
pub(super) struct Webhook {
    pub(super) address: SocketAddr,
    received: Arc<Mutex<String>>,
    task: JoinHandle<()>,
}

impl Webhook {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let received = Arc::<Mutex<String>>::default();
        let kept = Arc::clone(&received);
        let task = tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                // After a status line, the request reads like a response with one more header.
                let mut request = (&b"HTTP/1.1 200 OK\r\nrequest: "[..]).chain(&mut stream);
                if let Some(event) = next_reply(&mut request).await {
                    kept.lock().unwrap().push_str(event.text());
                }
                let accepted = b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n";
                let _gone = stream.write_all(accepted).await;
            }
        });
        Self {
            address,
            received,
            task,
        }
    }

    fn has(&self, text: &str) -> bool {
        self.received.lock().unwrap().contains(text)
    }

    fn wait_for(&self, text: &str) {
        block_in_place(|| wait_until(&format!("{text} arrives"), SOON, || self.has(text)));
    }
}

impl Drop for Webhook {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A target without a label gets events of a bucket until the bucket has a label, and those of other buckets after that.
/// Returns the changes whose names it has got although it must not.
pub(super) async fn leaks(site: &Site, webhook: &Webhook) -> Vec<String> {
    let scene = Scene::bare(site, Closing::Label, "events");
    for request in [
        step("PUT /{b}"),
        step("PUT /{b}?notification").body(NOTIFICATION),
        step("PUT /{b}-open"),
        step("PUT /{b}-open?notification").body(NOTIFICATION),
        step("PUT /{b}-open/source"),
        step("PUT /{b}/before-the-label"),
    ] {
        scene.prepare(request).await;
    }
    webhook.wait_for("before-the-label");
    site.command(&["bucket", "relabel", "events", "level 1"]);
    for request in [
        step("PUT /{b}/secret-put"),
        step("POST /{b}").form("secret-form"),
        step("PUT /{b}/secret-copy").header("x-amz-copy-source", "{b}-open/source"),
        step("PUT /{b}/secret-put?tagging").body(TAGS),
        step("DELETE /{b}/secret-put"),
    ] {
        scene.prepare_as(&site.witness, request).await;
    }
    // A gateway sends its events in order, so the earlier ones would arrive first.
    scene.prepare(step("PUT /{b}-open/after-the-label")).await;
    webhook.wait_for("after-the-label");
    let names = ["secret-put", "secret-form", "secret-copy"].into_iter();
    let leaked = names.filter(|name| webhook.has(name));
    leaked
        .map(|name| format!("event: a target without a label gets the name {name}"))
        .collect()
}
