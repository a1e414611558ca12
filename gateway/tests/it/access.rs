//! Only signed requests are served, and only their bodies are read.

use crate::cluster::World;
use crate::wire::{ask, exchange};

/// Without a valid signature no operation runs. The response has the id of the request.
/// Method: each kind of wrong signature, for reads and writes.
#[tokio::test]
async fn nothing_without_a_signature() {
    let world = World::new().await;
    ask("PUT", "/bucket").send(world.address).await;
    for (method, path) in [
        ("GET", "/"),
        ("GET", "/bucket"),
        ("PUT", "/bucket/key"),
        ("DELETE", "/bucket"),
    ] {
        let unsigned = ask(method, path).unsigned(world.address);
        let reply = exchange(world.address, unsigned.as_bytes(), b"").await;
        assert_eq!((reply.status, reply.code().as_str()), (403, "AccessDenied"));
        assert_eq!(
            reply.all("RequestId"),
            [reply.header("x-amz-request-id").expect("named")]
        );

        let mut wrong = ask(method, path);
        wrong.secret = "another".into();
        let reply = wrong.send(world.address).await;
        assert_eq!(
            (reply.status, reply.code().as_str()),
            (403, "SignatureDoesNotMatch")
        );

        let mut unknown = ask(method, path);
        unknown.access_key = "AKOTHER".into();
        let reply = unknown.send(world.address).await;
        assert_eq!(
            (reply.status, reply.code().as_str()),
            (403, "InvalidAccessKeyId")
        );
    }
    assert_eq!(ask("GET", "/bucket").send(world.address).await.status, 200);
}

/// A client without a signature learns nothing, not even which operations and names exist.
/// Method: requests that get different answers when they are signed.
#[tokio::test]
async fn unsigned_requests_learn_nothing() {
    let world = World::new().await;
    let at = world.address;
    for request in [
        ask("GET", "/bucket").query("versions", ""),
        ask("GET", "/bucket").query("unheard-of", ""),
        ask("PATCH", "/bucket/key"),
        ask("POST", "/bucket/key").query("uploads", ""),
        ask("POST", "/bucket").query("delete", "").body("<Delete/>"),
        ask("PUT", "/Bad_Name"),
        ask("GET", format!("/bucket/{}", "x".repeat(1025))),
        ask("PUT", "/bucket/key").header("x-amz-copy-source", "/b/k"),
        ask("GET", "/")
            .header("authorization", "a")
            .header("authorization", "b"),
    ] {
        let head = request.unsigned(at);
        let reply = exchange(at, head.as_bytes(), b"").await;
        assert_eq!(
            (reply.status, reply.code().as_str()),
            (403, "AccessDenied"),
            "{head}"
        );
    }
    let head = ask("HEAD", "/Bad_Name").unsigned(at);
    let reply = exchange(at, head.as_bytes(), b"").await;
    assert_eq!((reply.status, reply.body.len()), (403, 0));
}

/// The gateway asks for a body only after it has checked the signature, the headers and the bucket.
/// Method: `Expect: 100-continue` for uploads that fail at each check, and for one that passes.
#[tokio::test]
async fn bodies_of_refused_requests_are_not_asked_for() {
    let world = World::new().await;
    ask("PUT", "/bucket").send(world.address).await;
    let expecting = |path: &str| {
        ask("PUT", path)
            .header("expect", "100-continue")
            .body("hello")
    };
    let unsigned = expecting("/bucket/key").unsigned(world.address);
    let reply = exchange(world.address, unsigned.as_bytes(), b"hello").await;
    assert_eq!((reply.status, reply.continued), (403, false));
    let form = ask("POST", "/bucket")
        .header("expect", "100-continue")
        .header("content-type", "multipart/form-data; boundary=x")
        .body("hello");
    let reply = form.send(world.address).await;
    assert_eq!((reply.status, reply.continued), (400, false));

    let mut wrong = expecting("/bucket/key");
    wrong.secret = "another".into();
    let refused = expecting("/bucket/key").header("x-amz-something-new", "x");
    let nowhere = expecting("/elsewhere/key");
    for (ask, status) in [(wrong, 403), (refused, 501), (nowhere, 404)] {
        let reply = ask.send(world.address).await;
        assert_eq!((reply.status, reply.continued), (status, false));
    }
    let reply = expecting("/bucket/key").send(world.address).await;
    assert_eq!((reply.status, reply.continued), (200, true));
}

/// A presigned URL allows only the signed request.
/// Method: read and write with URLs; then with another header, path and method.
#[tokio::test]
async fn presigned_urls_do_what_was_signed() {
    let world = World::new().await;
    ask("PUT", "/bucket").send(world.address).await;
    let put = ask("PUT", "/bucket/key")
        .body("hello")
        .presigned(world.address);
    assert_eq!(
        exchange(world.address, put.as_bytes(), b"hello")
            .await
            .status,
        200
    );
    let get = ask("GET", "/bucket/key").presigned(world.address);
    assert_eq!(
        exchange(world.address, get.as_bytes(), b"").await.body,
        b"hello"
    );

    let copy = put.replace("host:", "x-amz-copy-source: /bucket/other\r\nhost:");
    let renamed = put.replace("/key", "/other");
    let deleted = get.replace("GET ", "DELETE ");
    for changed in [copy, renamed, deleted] {
        let reply = exchange(world.address, changed.as_bytes(), b"hello").await;
        assert_eq!(reply.status, 403, "{}", reply.code());
    }
    let meta = ask("PUT", "/bucket/key")
        .query("x-amz-meta-a", "1")
        .body("x");
    let reply = exchange(
        world.address,
        meta.presigned(world.address).as_bytes(),
        b"x",
    )
    .await;
    assert_eq!(reply.status, 200);
    let stored = ask("HEAD", "/bucket/key").send(world.address).await;
    assert_eq!(stored.header("x-amz-meta-a"), Some("1"));
}

/// An operation that S3 adds later changes nothing, and is not answered with the object or the listing.
/// Method: each method on an object, on an empty bucket and on a missing one, with each way to name an operation.
#[tokio::test]
async fn unknown_operations_are_not_taken_for_others() {
    let world = World::new().await;
    let at = world.address;
    for path in ["/bucket", "/empty"] {
        ask("PUT", path).send(at).await;
    }
    ask("PUT", "/bucket/key").body("old").send(at).await;
    for method in ["GET", "HEAD", "PUT", "DELETE"] {
        for path in ["/bucket/key", "/empty", "/missing"] {
            for (name, value) in [("something-new", ""), ("x-id", "SomethingNew")] {
                let reply = ask(method, path).query(name, value).send(at).await;
                assert_eq!(reply.status, 501, "{method} {path}?{name}");
            }
        }
    }
    assert_eq!(ask("GET", "/bucket/key").send(at).await.text(), "old");
    let buckets = ask("GET", "/").send(at).await;
    assert_eq!(buckets.all("Name"), ["bucket", "empty"]);
}

/// Operations that are not implemented are answered `NotImplemented`.
/// Method: several operations and subresources.
#[tokio::test]
async fn missing_operations_are_not_implemented() {
    let world = World::new().await;
    ask("PUT", "/bucket").send(world.address).await;
    for request in [
        ask("PUT", "/bucket")
            .query("accelerate", "")
            .body("<AccelerateConfiguration><Status>Enabled</Status></AccelerateConfiguration>"),
        ask("POST", "/bucket/key").query("restore", ""),
        ask("PUT", "/bucket/key").header("x-amz-something-new", "x"),
        ask("PUT", "/bucket/key").header("x-amz-server-side-encryption", "aws:kms:dsse"),
    ] {
        let reply = request.send(world.address).await;
        assert_eq!(
            (reply.status, reply.code().as_str()),
            (501, "NotImplemented"),
            "{}",
            reply.text()
        );
    }
    // Naming another operation does not hide a header.
    let claimed = ask("PUT", "/bucket/key")
        .query("x-id", "PutObject")
        .header("x-amz-copy-source", "/bucket/other");
    let reply = claimed.send(world.address).await;
    assert_eq!((reply.status, reply.code().as_str()), (404, "NoSuchKey"));
    let listed = ask("GET", "/bucket").send(world.address).await;
    assert_eq!(listed.all("Key"), [""; 0]);
}
