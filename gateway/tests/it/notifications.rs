//! Event notifications, with a target on loopback that the tests start.

use crate::cluster::World;
use crate::wire::{Reply, ask};
use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use strongroom_gateway::{EventConfig, EventStatus, EventTarget, Nats, Webhook};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
const SECRET: &str = "secret of the target";

/// Accepts events, unless it is away.
pub(crate) struct Target {
    address: SocketAddr,
    received: Arc<Mutex<Vec<Value>>>,
    refused: Arc<AtomicUsize>,
    is_away: Arc<AtomicBool>,
    _server: JoinSet<()>,
}

impl Target {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("listens");
        let address = listener.local_addr().expect("an address");
        let received: Arc<Mutex<Vec<Value>>> = Arc::default();
        let refused: Arc<AtomicUsize> = Arc::default();
        let is_away: Arc<AtomicBool> = Arc::default();
        let (into, count, away) = (received.clone(), refused.clone(), is_away.clone());
        let accept = move |headers: axum::http::HeaderMap, body: String| async move {
            assert_eq!(headers["authorization"], format!("Bearer {SECRET}"));
            if away.load(Ordering::SeqCst) {
                count.fetch_add(1, Ordering::SeqCst);
                return StatusCode::SERVICE_UNAVAILABLE;
            }
            let mut document: Value = serde_json::from_str(&body).expect("JSON");
            let records = document["Records"].as_array_mut().expect("records");
            into.lock().expect("whole").append(records);
            StatusCode::NO_CONTENT
        };
        let routes = Router::new().route("/events", post(accept));
        let mut server = JoinSet::new();
        server.spawn(async move { axum::serve(listener, routes).await.expect("serves") });
        Self {
            address,
            received,
            refused,
            is_away,
            _server: server,
        }
    }

    /// With this target as `indexer`, at the default label.
    pub(crate) fn config(&self, folder: &Path, max_waiting: usize) -> EventConfig {
        let address = format!("http://{}/events", self.address);
        let webhook = Webhook::new(&address, Some(SECRET)).expect("a webhook");
        EventConfig {
            folder: folder.join("events"),
            targets: [("indexer".to_owned(), EventTarget::Webhook(webhook))].into(),
            labels: BTreeMap::new(),
            max_waiting,
            status: EventStatus::default(),
        }
    }

    pub(crate) fn set_away(&self, away: bool) {
        self.is_away.store(away, Ordering::SeqCst);
    }

    /// Names and keys of the events, once there are so many.
    pub(crate) async fn events(&self, count: usize) -> Vec<String> {
        let began = Instant::now();
        loop {
            let received = self.received.lock().expect("whole").clone();
            if received.len() >= count || began.elapsed() > PATIENCE {
                let text = |event: &Value| {
                    let key = event["s3"]["object"]["key"].as_str().expect("a key");
                    format!("{} {key}", event["eventName"].as_str().expect("a name"))
                };
                return received.iter().map(text).collect();
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

async fn world(target: &Target, folder: &Path, max_waiting: usize) -> World {
    let events = target.config(folder, max_waiting);
    let world = World::with(|config| config.events = Some(events)).await;
    ask("PUT", "/bucket").send(world.address).await;
    world
}

pub(crate) async fn configure(at: SocketAddr, events: &[&str], more: &str) -> Reply {
    let events = events.iter().map(|event| format!("<Event>{event}</Event>"));
    let document = format!(
        "<NotificationConfiguration><QueueConfiguration><Id>one</Id>\
         <Queue>arn:strongroom:sqs::indexer:webhook</Queue>{}{more}</QueueConfiguration></NotificationConfiguration>",
        events.collect::<String>()
    );
    let set = ask("PUT", "/bucket").query("notification", "");
    set.body(document).send(at).await
}

async fn put(at: SocketAddr, key: &str) -> u16 {
    let path = format!("/bucket/{key}");
    ask("PUT", path).body("data").send(at).await.status
}

/// A target gets the chosen changes in their order, as S3 writes them.
/// Method: every operation that changes an object, inside and outside the filter; then in a bucket with versions.
#[tokio::test]
async fn changes_are_reported_in_order() {
    let folder = tempfile::tempdir().expect("a folder");
    let target = Target::start().await;
    let world = world(&target, folder.path(), 100).await;
    let at = world.address;
    let all = [
        "s3:ObjectCreated:*",
        "s3:ObjectRemoved:*",
        "s3:ObjectTagging:Put",
    ];
    let filter = "<Filter><S3Key><FilterRule><Name>Prefix</Name><Value>a+b/</Value></FilterRule>\
                  <FilterRule><Name>suffix</Name><Value>.x</Value></FilterRule></S3Key></Filter>";
    let set = configure(at, &all, filter).await;
    assert_eq!(set.status, 200, "{}", set.text());

    for key in ["a%20b/1.x", "a%20b/1.y", "b/1.x"] {
        assert_eq!(put(at, key).await, 200);
    }
    let copy = ask("PUT", "/bucket/a%20b/2.x").header("x-amz-copy-source", "/bucket/b/1.x");
    assert_eq!(copy.send(at).await.status, 200);
    let tags = "<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>";
    let tag = ask("PUT", "/bucket/a%20b/2.x").query("tagging", "");
    assert_eq!(tag.clone().body(tags).send(at).await.status, 200);
    let untag = ask("DELETE", "/bucket/a%20b/2.x").query("tagging", "");
    assert_eq!(untag.send(at).await.status, 204);

    let begin = ask("POST", "/bucket/a%20b/3.x").query("uploads", "");
    let upload = begin.send(at).await.all("UploadId").concat();
    let part = ask("PUT", "/bucket/a%20b/3.x").query("partNumber", "1");
    let part = part.query("uploadId", &upload).body("part").send(at).await;
    let etag = part.header("etag").expect("an ETag").to_owned();
    let parts = format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    );
    let complete = ask("POST", "/bucket/a%20b/3.x").query("uploadId", &upload);
    assert_eq!(complete.body(parts).send(at).await.status, 200);

    let deleted = ask("DELETE", "/bucket/a%20b/1.x").send(at).await;
    assert_eq!(deleted.status, 204);
    let both =
        "<Delete><Object><Key>a b/2.x</Key></Object><Object><Key>b/1.x</Key></Object></Delete>";
    let delete = ask("POST", "/bucket").query("delete", "").body(both);
    assert_eq!(delete.send(at).await.status, 200);
    let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let enable = ask("PUT", "/bucket").query("versioning", "");
    assert_eq!(enable.body(versioning).send(at).await.status, 200);
    let hidden = ask("DELETE", "/bucket/a%20b/3.x").send(at).await;
    let marker = hidden.header("x-amz-version-id").expect("a version");

    let expected = [
        "ObjectCreated:Put a+b/1.x",
        "ObjectCreated:Copy a+b/2.x",
        "ObjectTagging:Put a+b/2.x",
        "ObjectCreated:CompleteMultipartUpload a+b/3.x",
        "ObjectRemoved:Delete a+b/1.x",
        "ObjectRemoved:Delete a+b/2.x",
        "ObjectRemoved:DeleteMarkerCreated a+b/3.x",
    ];
    assert_eq!(target.events(expected.len()).await, expected);
    let received = target.received.lock().expect("whole").clone();
    let first = &received[0];
    for (pointer, value) in [
        ("/eventSource", "aws:s3"),
        ("/eventVersion", "2.1"),
        ("/s3/bucket/name", "bucket"),
        ("/s3/configurationId", "one"),
        ("/s3/object/eTag", "8d777f385d3dfec8815d20f7496026dc"),
    ] {
        assert_eq!(first.pointer(pointer), Some(&value.into()), "{pointer}");
    }
    let sizes = [0, 1, 3].map(|event| received[event]["s3"]["object"]["size"].clone());
    assert_eq!(sizes, [4, 4, 4]);
    assert_eq!(received[6]["s3"]["object"]["versionId"], marker);
    let sequence = received
        .iter()
        .map(|event| event["s3"]["object"]["sequencer"].as_str());
    assert!(sequence.is_sorted_by(|one, next| one < next));
}

/// An event names the request that caused it, and encodes its key as a form does.
#[tokio::test]
async fn events_name_their_request() {
    let folder = tempfile::tempdir().expect("a folder");
    let target = Target::start().await;
    let world = world(&target, folder.path(), 100).await;
    configure(world.address, &["s3:ObjectCreated:*"], "").await;
    let reply = ask("PUT", "/bucket/a%20b%2Bc/%C3%A4")
        .send(world.address)
        .await;
    assert_eq!(target.events(1).await, ["ObjectCreated:Put a+b%2Bc/%C3%A4"]);
    let event = target.received.lock().expect("whole")[0].clone();
    assert_eq!(event["requestParameters"]["sourceIPAddress"], "127.0.0.1");
    assert_eq!(
        event["userIdentity"]["principalId"],
        world.user_id("tester").await
    );
    for name in ["x-amz-request-id", "x-amz-id-2"] {
        assert_eq!(
            event["responseElements"][name],
            reply.header(name).expect("a header")
        );
    }
}

/// A repeated completion of an upload reports the same event as the first, so that its sequencer shows the duplicate.
/// Method: complete an upload twice while versioning is suspended.
#[tokio::test]
async fn repeated_completions_report_the_same() {
    let folder = tempfile::tempdir().expect("a folder");
    let target = Target::start().await;
    let world = world(&target, folder.path(), 100).await;
    let at = world.address;
    configure(at, &["s3:ObjectCreated:*"], "").await;
    for status in ["Enabled", "Suspended"] {
        let document =
            format!("<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>");
        let set = ask("PUT", "/bucket").query("versioning", "");
        assert_eq!(set.body(document).send(at).await.status, 200);
    }
    let begin = ask("POST", "/bucket/key").query("uploads", "");
    let upload = begin.send(at).await.all("UploadId").concat();
    let part = ask("PUT", "/bucket/key").query("partNumber", "1");
    let part = part.query("uploadId", &upload).body("part").send(at).await;
    let etag = part.header("etag").expect("an ETag").to_owned();
    let parts = format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    );
    for _ in 0..2 {
        let complete = ask("POST", "/bucket/key").query("uploadId", &upload);
        let done = complete.body(parts.clone()).send(at).await;
        assert_eq!(
            (done.status, done.header("x-amz-version-id")),
            (200, None),
            "{}",
            done.text()
        );
    }
    assert_eq!(target.events(2).await.len(), 2);
    let received = target.received.lock().expect("whole").clone();
    assert!(received[0]["s3"]["object"]["sequencer"].is_string());
    assert_eq!(received[0]["s3"], received[1]["s3"]);
}

/// Events wait for a target that is away, also while the gateway is stopped. They arrive in order.
/// Method: a target that refuses; a second gateway on the same folder; then the target accepts.
#[tokio::test]
async fn events_wait_for_their_target() {
    let folder = tempfile::tempdir().expect("a folder");
    let target = Target::start().await;
    target.set_away(true);
    let first = world(&target, folder.path(), 100).await;
    configure(first.address, &["s3:ObjectCreated:Put"], "").await;
    for key in ["1", "2", "3"] {
        assert_eq!(put(first.address, key).await, 200);
    }
    let began = Instant::now();
    while target.refused.load(Ordering::SeqCst) == 0 {
        assert!(began.elapsed() < PATIENCE);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    first.gateway.shutdown().await;

    let second = world(&target, folder.path(), 100).await;
    configure(second.address, &["s3:ObjectCreated:Put"], "").await;
    assert_eq!(put(second.address, "4").await, 200);
    assert_eq!(target.events(0).await, [""; 0]);
    target.set_away(false);
    let expected = ["1", "2", "3", "4"].map(|key| format!("ObjectCreated:Put {key}"));
    assert_eq!(target.events(expected.len()).await, expected);
}

/// When too many events wait, a request that would cause another one is refused and changes nothing. Other requests
/// are not affected.
/// Method: room for two events, and a target that is away.
#[tokio::test]
async fn a_full_queue_refuses_changes() {
    let folder = tempfile::tempdir().expect("a folder");
    let target = Target::start().await;
    target.set_away(true);
    let world = world(&target, folder.path(), 2).await;
    let at = world.address;
    let filter = "<Filter><S3Key><FilterRule><Name>prefix</Name><Value>in/</Value></FilterRule></S3Key></Filter>";
    configure(at, &["s3:ObjectCreated:*"], filter).await;
    for (key, status) in [("in/1", 200), ("in/2", 200), ("in/3", 503), ("out/1", 200)] {
        assert_eq!(put(at, key).await, status, "{key}");
    }
    assert_eq!(ask("HEAD", "/bucket/in/3").send(at).await.status, 404);
    target.set_away(false);
    assert_eq!(target.events(2).await.len(), 2);
    let began = Instant::now();
    while put(at, "in/3").await != 200 {
        assert!(began.elapsed() < PATIENCE);
    }
    let expected = ["1", "2", "3"].map(|key| format!("ObjectCreated:Put in/{key}"));
    assert_eq!(target.events(3).await, expected);
}

/// The owner of a bucket can choose only targets and events that exist. An empty configuration ends the notifications.
/// Method: a table of configurations; read the setting afterwards.
#[tokio::test]
async fn notifications_are_checked() {
    let folder = tempfile::tempdir().expect("a folder");
    let target = Target::start().await;
    let world = world(&target, folder.path(), 100).await;
    let at = world.address;
    let other = "<Queue>arn:strongroom:sqs::other:webhook</Queue>";
    let queue = |arn: &str, event: &str| {
        format!("<QueueConfiguration>{arn}<Event>{event}</Event></QueueConfiguration>")
    };
    let known = "<Queue>arn:strongroom:sqs::indexer:webhook</Queue>";
    let topic = "<TopicConfiguration><Topic>a</Topic><Event>s3:ObjectCreated:*</Event></TopicConfiguration>";
    for (content, status, code) in [
        (queue(known, "s3:ObjectCreated:*"), 200, ""),
        (queue(known, "s3:Nothing"), 400, "InvalidArgument"),
        (
            queue(known, "s3:LifecycleExpiration:*"),
            501,
            "NotImplemented",
        ),
        (queue(other, "s3:ObjectCreated:*"), 400, "InvalidArgument"),
        (
            queue("<Queue>http://a</Queue>", "s3:ObjectCreated:*"),
            400,
            "InvalidArgument",
        ),
        (topic.to_owned(), 501, "NotImplemented"),
        (
            "<EventBridgeConfiguration/>".to_owned(),
            501,
            "NotImplemented",
        ),
    ] {
        let document = format!("<NotificationConfiguration>{content}</NotificationConfiguration>");
        let set = ask("PUT", "/bucket").query("notification", "");
        let reply = set.body(document).send(at).await;
        assert_eq!(
            (reply.status, reply.code().as_str()),
            (status, code),
            "{content}"
        );
    }
    let get = ask("GET", "/bucket").query("notification", "");
    let read = get.send(at).await;
    assert_eq!(read.all("Event"), ["s3:ObjectCreated:*"]);
    assert_eq!(read.all("Id").len(), 1);
    let none = ask("PUT", "/bucket").query("notification", "");
    let removed = none.body("<NotificationConfiguration/>").send(at).await;
    assert_eq!(
        (removed.status, get.send(at).await.all("Event").len()),
        (200, 0)
    );
}

/// A stream of NATS that speaks the protocol on one address. It can be stopped and started.
struct Stream {
    address: SocketAddr,
    received: Arc<Mutex<Vec<String>>>,
    server: JoinSet<()>,
}

impl Stream {
    async fn start() -> Self {
        let mut stream = Self {
            address: SocketAddr::from(([127, 0, 0, 1], 0)),
            received: Arc::default(),
            server: JoinSet::new(),
        };
        stream.start_again().await;
        stream
    }

    async fn start_again(&mut self) {
        let listener = TcpListener::bind(self.address).await.expect("listens");
        self.address = listener.local_addr().expect("an address");
        let into = self.received.clone();
        self.server.spawn(async move {
            loop {
                let (socket, _) = listener.accept().await.expect("a client");
                serve_nats(socket, into.clone()).await;
            }
        });
    }

    /// A gateway with this target, and a bucket that reports to it.
    async fn world(&self, folder: &Path) -> World {
        let address = format!("nats://{}", self.address);
        let nats = Nats::new(&address, "corpus.events", Some(SECRET)).expect("a target");
        let events = EventConfig {
            folder: folder.join("events"),
            targets: [("pipeline".to_owned(), EventTarget::Nats(Box::new(nats)))].into(),
            labels: BTreeMap::new(),
            max_waiting: 10,
            status: EventStatus::default(),
        };
        let world = World::with(|config| config.events = Some(events)).await;
        ask("PUT", "/bucket").send(world.address).await;
        let document = "<NotificationConfiguration><QueueConfiguration><Queue>arn:strongroom:sqs::pipeline:nats</Queue>\
                        <Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>";
        let set = ask("PUT", "/bucket").query("notification", "");
        assert_eq!(set.body(document).send(world.address).await.status, 200);
        world
    }

    /// Waits until there are so many messages, then returns all.
    async fn messages(&self, count: usize) -> Vec<String> {
        let began = Instant::now();
        loop {
            let received = self.received.lock().expect("whole").clone();
            if received.len() >= count {
                return received;
            }
            assert!(began.elapsed() < PATIENCE);
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// A stream of NATS gets the events, and each only once it was stored. Without a stream they wait.
/// Method: a server that speaks the protocol; it first answers that there is no stream.
#[tokio::test]
async fn streams_of_nats_store_events() {
    let folder = tempfile::tempdir().expect("a folder");
    let stream = Stream::start().await;
    let world = stream.world(folder.path()).await;
    assert_eq!(put(world.address, "1").await, 200);
    let received = stream.messages(2).await;
    assert_eq!(received[0], received[1]);
    let event = "\"ObjectCreated:Put\"";
    assert!(received[0].contains(event), "{}", received[0]);
}

/// Events reach a stream also if NATS or the gateway restarts before it has stored them.
/// Method: stop the server, change objects, start it; then the same with another gateway on the same folder.
#[tokio::test]
async fn events_outlive_restarts_of_nats_and_of_the_gateway() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut stream = Stream::start().await;
    let first = stream.world(folder.path()).await;
    let has = |messages: &[String], key: &str| {
        let key = format!("\"key\":\"{key}\"");
        messages.iter().any(|message| message.contains(&key))
    };
    assert_eq!(put(first.address, "before").await, 200);
    stream.messages(2).await;
    stream.server.shutdown().await;
    assert_eq!(put(first.address, "away").await, 200);
    stream.start_again().await;
    assert!(has(&stream.messages(3).await, "away"));

    stream.server.shutdown().await;
    assert_eq!(put(first.address, "both").await, 200);
    first.gateway.shutdown().await;
    let count = stream.messages(0).await.len();
    let _second = stream.world(folder.path()).await;
    stream.start_again().await;
    assert!(has(&stream.messages(count + 1).await, "both"));
}

/// Refuses the first message, and stores the others.
async fn serve_nats(mut socket: TcpStream, stored: Arc<Mutex<Vec<String>>>) {
    let (read, mut write) = socket.split();
    let mut read = BufReader::new(read);
    let info = "INFO {\"server_id\":\"a\",\"version\":\"2.10.0\",\"host\":\"127.0.0.1\",\"port\":1,\"headers\":true,\
                \"max_payload\":1048576,\"proto\":1,\"auth_required\":true}\r\n";
    write.write_all(info.as_bytes()).await.expect("sent");
    let (mut line, mut subscription) = (String::new(), String::new());
    while read
        .read_line(&mut line)
        .await
        .is_ok_and(|length| length > 0)
    {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            ["CONNECT", ..] => assert!(line.contains(SECRET)),
            ["PING"] => write.write_all(b"PONG\r\n").await.expect("sent"),
            ["SUB", .., id] => subscription = (*id).to_owned(),
            ["PUB" | "HPUB", subject, reply, .., length] => {
                assert_eq!(*subject, "corpus.events");
                let mut body = vec![0; length.parse::<usize>().expect("a length") + 2];
                read.read_exact(&mut body).await.expect("a body");
                let first = {
                    let mut stored = stored.lock().expect("whole");
                    stored.push(String::from_utf8(body).expect("text"));
                    stored.len() == 1
                };
                let answer = match first {
                    true => {
                        "{\"error\":{\"code\":503,\"err_code\":10059,\"description\":\"no stream\"}}"
                    }
                    false => "{\"stream\":\"corpus\",\"seq\":1}",
                };
                let message = format!(
                    "MSG {reply} {subscription} {}\r\n{answer}\r\n",
                    answer.len()
                );
                write.write_all(message.as_bytes()).await.expect("sent");
            }
            _ => {}
        }
        line.clear();
    }
}
