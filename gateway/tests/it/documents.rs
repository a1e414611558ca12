//! How much memory documents can take, in requests and in responses.

use crate::cluster::World;
use crate::wire::{Ask, ask, now};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use types::size::ByteCount;

/// Shorter than a client may stall if nobody needs its memory.
const SOON: Duration = Duration::from_secs(20);

/// If documents need too much memory, they are answered `SlowDown`. An announced document takes no memory, and a
/// stalled one is refused for others. So other documents are soon accepted again.
/// Method: memory for one and a half documents. One is announced and not sent, and one is sent except for its last
/// byte. Another one is sent until it is refused, and then until it is accepted.
#[tokio::test]
async fn stalled_documents_are_refused() {
    // The gateway reads a document of less than a few thousand bytes only when it is complete.
    let document = format!(
        "{:<50000}",
        "<Delete><Object><Key>a</Key></Object></Delete>"
    );
    let memory = ByteCount::new(document.len() as u64 * 3 / 2);
    let world = World::with(|config| config.limits.document_memory = memory).await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let delete = ask("POST", "/bucket")
        .query("delete", "")
        .body(document.as_str());
    let _announced = begin(&delete, 0, at).await;
    assert_eq!(delete.send(at).await.status, 200);

    let mut stalled = begin(&delete, document.len() - 1, at).await;
    send_until(503, &delete, at).await;
    send_until(200, &delete, at).await;
    let mut answer = String::new();
    let read = stalled.read_to_string(&mut answer).await;
    read.expect("answered");
    assert!(answer.starts_with("HTTP/1.1 503"), "{answer}");
    assert!(answer.contains("<Code>SlowDown</Code>"), "{answer}");
}

/// A long response that its client does not read breaks off when another one needs the memory. The other one arrives
/// complete.
/// Method: memory for less than two responses. Each lists a thousand objects whose characters take six bytes each, so
/// that it does not fit into the buffers of the sockets. Only the beginning of the first one is read.
#[tokio::test]
async fn unread_responses_break_off() {
    const END: &str = "</DeleteResult>";
    let world = World::with(|config| config.limits.response_memory = ByteCount::ZERO).await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let quotes = "\"".repeat(1000);
    let object = |i| format!("<Object><Key>{i}{quotes}</Key></Object>");
    let objects: String = (0..1000).map(object).collect();
    let document = format!("<Delete>{objects}</Delete>");
    let delete = ask("POST", "/bucket").query("delete", "").body(document);
    let mut left = begin(&delete, delete.body.len(), at).await;
    let mut status = [0; 12];
    left.read_exact(&mut status).await.expect("answered");
    assert_eq!(&status, b"HTTP/1.1 200");

    let reply = delete.send(at).await;
    assert_eq!(reply.status, 200);
    assert_eq!(reply.text().matches("<Deleted>").count(), 1000);
    assert!(reply.text().ends_with(END));
    let mut rest = Vec::new();
    // It may end with an error.
    let _ = left.read_to_end(&mut rest).await;
    assert!(!rest.ends_with(END.as_bytes()));
}

/// Sends a request with the first `bytes` of its body.
async fn begin(ask: &Ask, bytes: usize, at: SocketAddr) -> TcpStream {
    let mut stream = TcpStream::connect(at).await.expect("listens");
    let (head, _) = ask.head(at, &now());
    let sent = [head.as_bytes(), &ask.body[..bytes]].concat();
    stream.write_all(&sent).await.expect("sent");
    stream
}

/// Sends a request repeatedly until its response has this status.
async fn send_until(status: u16, ask: &Ask, at: SocketAddr) {
    let began = Instant::now();
    while ask.send(at).await.status != status {
        assert!(began.elapsed() < SOON, "never {status}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// The document of CreateBucket has the same limit as others.
/// Method: a CreateBucket document, followed by spaces.
#[tokio::test]
async fn new_buckets_have_short_documents() {
    let world = World::new().await;
    let document = "<CreateBucketConfiguration></CreateBucketConfiguration>";
    for (blanks, status) in [(1000, 200), (2 << 20, 400)] {
        let create = ask("PUT", "/bucket").body(document.to_owned() + &" ".repeat(blanks));
        let reply = create.send(world.address).await;
        assert_eq!(reply.status, status, "{}", reply.text());
    }
}
