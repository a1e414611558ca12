//! Uploads by form.

use crate::cluster::{ACCESS_KEY, FOREIGN_KEY, HIGH_KEY, OTHER_KEY, SECRET, World};
use crate::wire::{ask, cut};
use messages::AccountService;
use messages::accounts::AccessKeyState;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use strongroom_wire::{BOUNDARY, Form};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const FILE: &[u8] = b"123456789";
/// SHA-256 of [`FILE`].
const SHA256: &str = "FeKw08M4keuw8e9gnsQZQgwg4yDOlMZfvIwzEkSOsiU=";

async fn world() -> World {
    let world = World::new().await;
    ask("PUT", "/bucket").send(world.address).await;
    world
}

fn by(access_key: &str) -> Form {
    Form::new("bucket", access_key, SECRET, FILE)
}

/// A form of the test user for the object `key`.
fn form() -> Form {
    by(ACCESS_KEY).with("key", "key")
}

async fn assert_absent(at: SocketAddr, what: &str) {
    let status = ask("HEAD", "/bucket/key").send(at).await.status;
    assert_eq!(status, 404, "{what}");
}

/// A form stores its file with what its fields say about the object.
/// Method: each kind of field; then read the object.
#[tokio::test]
async fn files_are_stored() {
    let world = world().await;
    let at = world.address;
    let tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b c</Value></Tag></TagSet></Tagging>";
    let reply = by(ACCESS_KEY)
        .condition("[\"starts-with\", \"$key\", \"u/\"]")
        .field("Key", "u/${filename}")
        .with("acl", "private")
        .with("Content-Type", "image/png")
        .with("Cache-Control", "no-cache")
        .with("x-amz-meta-name", "ä")
        .with("x-amz-checksum-sha256", SHA256)
        .with("tagging", tags)
        .with("x-amz-storage-class", "STANDARD")
        .field("x-ignore-this", "anything")
        .signed()
        .send(at)
        .await;
    assert_eq!(
        (reply.status, reply.body.len()),
        (204, 0),
        "{}",
        reply.text()
    );
    let etag = "\"25f9e794323b453885f5181f1b624d0b\"";
    assert_eq!(reply.header("etag"), Some(etag));
    let location = format!("http://{at}/bucket/u/file.txt");
    assert_eq!(reply.header("location"), Some(location.as_str()));
    assert_eq!(reply.header("x-amz-checksum-sha256"), Some(SHA256));
    let get = ask("GET", "/bucket/u/file.txt").send(at).await;
    assert_eq!((get.status, get.body.as_slice()), (200, FILE));
    assert_eq!(get.header("content-type"), Some("image/png"));
    assert_eq!(get.header("cache-control"), Some("no-cache"));
    assert!(get.header("x-amz-meta-name").is_some());
    let tags = ask("GET", "/bucket/u/file.txt").query("tagging", "");
    assert_eq!(tags.send(at).await.all("Value"), ["b c"]);
}

/// The form chooses how its success is answered.
/// Method: each field for that; an ending that browsers send after the file.
#[tokio::test]
async fn success_is_answered_as_asked() {
    let world = world().await;
    let at = world.address;
    let status = |status| form().with("success_action_status", status).signed();
    assert_eq!(status("200").send(at).await.status, 200);
    assert_eq!(status("404").send(at).await.status, 204);
    let reply = status("201").send(at).await;
    assert_eq!(reply.status, 201);
    let url = format!("http://{at}/bucket/key");
    let named = ["Location", "Bucket", "Key"].map(|name| reply.all(name).concat());
    assert_eq!(named, [url.as_str(), "bucket", "key"]);
    assert_eq!(reply.header("content-type"), Some("application/xml"));
    let redirect = "http://example.org/done?a=b";
    let reply = form().with("success_action_redirect", redirect).signed();
    let reply = reply.send(at).await;
    let location =
        format!("{redirect}&bucket=bucket&key=key&etag=%2225f9e794323b453885f5181f1b624d0b%22");
    assert_eq!(
        (reply.status, reply.header("location")),
        (303, Some(location.as_str()))
    );
}

/// A form that is not right in every respect stores nothing, and the answer names the reason.
/// Method: a table of forms with one fault each.
#[tokio::test]
async fn wrong_forms_store_nothing() {
    let world = world().await;
    let at = world.address;
    let mut secret = form();
    secret.ask.secret = "another".into();
    let mut expired = form();
    expired.expiration = "2020-01-01T00:00:00Z".into();
    let mut changed = form().with("acl", "private").signed();
    changed.fields[0].1 = "other".into();
    let mut resigned = form().signed();
    let policy = resigned
        .fields
        .iter_mut()
        .find(|(name, _)| name == "policy");
    policy.expect("signed").1 = form().condition("{\"acl\": \"private\"}").policy();
    let mut unsigned = form().signed();
    unsigned.fields.pop();
    let mut elsewhere = form();
    elsewhere.ask.path = "/other".into();
    let mut object = form();
    object.ask.path = "/bucket/key".into();
    let mut renamed = form().signed();
    renamed.file.0 = "x\"; name=\"other".into();
    let mut region = form().signed();
    region.fields.retain(|(name, _)| name != "x-amz-date");
    let denied = (403, "AccessDenied");
    for (what, form, (status, code)) in [
        ("no signature", form(), denied),
        (
            "no signature, but a policy",
            unsigned,
            (400, "InvalidArgument"),
        ),
        ("no date", region, (400, "InvalidArgument")),
        (
            "wrong secret",
            secret.signed(),
            (403, "SignatureDoesNotMatch"),
        ),
        ("another policy", resigned, (403, "SignatureDoesNotMatch")),
        (
            "unknown key",
            by("AKNOBODY").with("key", "key").signed(),
            (403, "InvalidAccessKeyId"),
        ),
        (
            "another user",
            by(OTHER_KEY).with("key", "key").signed(),
            denied,
        ),
        (
            "a higher label",
            by(HIGH_KEY).with("key", "key").signed(),
            denied,
        ),
        (
            "another tenant",
            by(FOREIGN_KEY).with("key", "key").signed(),
            (404, "NoSuchBucket"),
        ),
        ("expired", expired.signed(), denied),
        ("changed field", changed, denied),
        (
            "extra field",
            form().field("acl", "private").signed(),
            denied,
        ),
        (
            "missing field",
            form().condition("{\"acl\": \"private\"}").signed(),
            denied,
        ),
        ("another bucket", elsewhere.signed(), denied),
        (
            "an object in the path",
            object.signed(),
            (405, "MethodNotAllowed"),
        ),
        ("no key", by(ACCESS_KEY).signed(), (400, "InvalidArgument")),
        (
            "empty key",
            by(ACCESS_KEY).with("key", "").signed(),
            (400, "InvalidArgument"),
        ),
        (
            "two keys",
            form().field("KEY", "key").signed(),
            (400, "InvalidArgument"),
        ),
        (
            "a copy",
            form().with("x-amz-copy-source", "/bucket/a").signed(),
            (501, "NotImplemented"),
        ),
        (
            "long fields",
            form().with("x-ignore-a", &"x".repeat(21_000)).signed(),
            (400, "MaxPostPreDataLengthExceededError"),
        ),
        (
            "wrong checksum",
            form()
                .with("x-amz-checksum-sha256", &SHA256.replace('F', "G"))
                .signed(),
            (400, "BadDigest"),
        ),
        (
            "bad tags",
            form().with("tagging", "a=b").signed(),
            (400, "MalformedXML"),
        ),
        (
            "too short",
            form()
                .condition("[\"content-length-range\", 10, 20]")
                .signed(),
            (400, "EntityTooSmall"),
        ),
        (
            "too long",
            form()
                .condition("[\"content-length-range\", 0, 8]")
                .signed(),
            (400, "EntityTooLarge"),
        ),
        (
            "bad policy",
            form().condition("{}").signed(),
            (400, "InvalidPolicyDocument"),
        ),
        (
            "version 2",
            form().field("signature", "x").field("policy", "x"),
            (400, "InvalidRequest"),
        ),
    ] {
        let reply = form.send(at).await;
        let answer = (reply.status, reply.code());
        assert_eq!(
            answer,
            (status, code.to_owned()),
            "{what}: {}",
            reply.text()
        );
        assert_absent(at, what).await;
    }
    // The name of a file cannot change that of its field.
    assert_eq!(renamed.send(at).await.status, 204);
    let range = "[\"content-length-range\", 9, 9]";
    assert_eq!(form().condition(range).signed().send(at).await.status, 204);
}

/// A form without a file, and a body that is no form, are refused.
#[tokio::test]
async fn malformed_forms_are_refused() {
    let world = world().await;
    let at = world.address;
    let fields = format!(
        "--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\nkey\r\n--{BOUNDARY}--\r\n"
    );
    for (body, code) in [
        (fields.as_str(), "IncorrectNumberOfFilesInPostRequest"),
        ("", "MalformedPOSTRequest"),
        ("key=key", "MalformedPOSTRequest"),
        (&fields[..60], "MalformedPOSTRequest"),
    ] {
        let head = form().head(at, body.len());
        let reply = strongroom_wire::exchange(at, head.as_bytes(), body.as_bytes()).await;
        assert_eq!((reply.status, reply.code().as_str()), (400, code), "{body}");
    }
}

/// A file that is longer than its policy allows is refused as soon as that shows.
/// Method: announce a gigabyte, and send a little more than is allowed. The answer arrives.
#[tokio::test]
async fn long_files_are_cut_off() {
    let world = world().await;
    let at = world.address;
    let form = form()
        .condition("[\"content-length-range\", 0, 100000]")
        .signed();
    let mut stream = TcpStream::connect(at).await.expect("listens");
    let head = form.head(at, 1 << 30);
    stream.write_all(head.as_bytes()).await.expect("sent");
    stream.write_all(&form.before_file()).await.expect("sent");
    stream.write_all(&vec![7; 150_000]).await.expect("sent");
    let mut answer = Vec::new();
    let read = stream.read_to_end(&mut answer);
    let read = tokio::time::timeout(Duration::from_secs(10), read).await;
    read.expect("before the rest is sent").expect("answered");
    let answer = String::from_utf8_lossy(&answer);
    assert!(answer.contains("<Code>EntityTooLarge</Code>"), "{answer}");
    assert!(
        answer.contains("<MaxSizeAllowed>100000</MaxSizeAllowed>"),
        "{answer}"
    );
    assert_absent(at, "too long").await;
}

/// A form that breaks off stores nothing, wherever that happens.
/// Method: cut the body in a field, in the file, and before its last boundary is complete.
#[tokio::test]
async fn broken_forms_store_nothing() {
    let world = world().await;
    let at = world.address;
    let form = form().signed();
    let (body, file) = (form.body(), form.before_file().len());
    for end in [
        20,
        file / 2,
        file,
        file + 5,
        file + FILE.len(),
        body.len() - 6,
    ] {
        cut(at, form.head(at, body.len()).as_bytes(), &body[..end]).await;
        assert_absent(at, &format!("{end} bytes")).await;
    }
}

/// A client that stops in the middle of a form is refused in time.
/// Method: a short idle timeout; stop in the fields and in the file.
#[tokio::test]
async fn forms_must_move() {
    let world = World::with(|config| config.limits.idle_timeout = Duration::from_millis(50)).await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let form = form().signed();
    let (body, file) = (form.body(), form.before_file().len());
    for end in [20, file + 5] {
        let mut stream = TcpStream::connect(at).await.expect("listens");
        let head = form.head(at, body.len());
        stream.write_all(head.as_bytes()).await.expect("sent");
        stream.write_all(&body[..end]).await.expect("sent");
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await.expect("answered");
        let answer = String::from_utf8_lossy(&answer);
        assert!(answer.contains("RequestTimeout"), "{answer}");
        assert_absent(at, "stopped").await;
    }
}

/// A file of any length arrives whole, with data that looks like a boundary.
/// Method: lengths around those of segments and chunks.
#[tokio::test]
async fn files_arrive_whole() {
    let world = world().await;
    let at = world.address;
    let almost = format!("\r\n--{}", &BOUNDARY[..BOUNDARY.len() - 1]);
    for length in [0, 1, 4096, 65_536, 3_000_000] {
        let pattern = almost.bytes().cycle();
        let file: Vec<u8> = pattern.take(length).collect();
        let mut form = form().signed();
        form.file.1 = file.clone();
        assert_eq!(form.send(at).await.status, 204);
        let get = ask("GET", "/bucket/key").send(at).await;
        assert!(get.body == file, "{length}");
    }
}

/// Within a second, a disabled key signs no forms any more.
/// Method: disable it, and send the same form until the answer changes.
#[tokio::test]
async fn forms_end_with_their_key() {
    let world = world().await;
    let at = world.address;
    let form = form().signed();
    assert_eq!(form.send(at).await.status, 204);
    let disabled = AccessKeyState::Disabled;
    let set = world.service.set_key_state(ACCESS_KEY.to_owned(), disabled);
    set.await.expect("known");
    let changed = Instant::now();
    while form.send(at).await.status != 403 {
        assert!(changed.elapsed() < Duration::from_secs(1));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Signature Version 2 is accepted in forms only if the gateway is configured so.
/// Method: the same form, signed with it, at both kinds of gateways; then with a wrong signature.
#[tokio::test]
async fn version_2_is_optional() {
    // HMAC-SHA-1 of the policy.
    let right = "yfF6L9vNMwn+5Ca2Fa/XAG/ofUA=";
    for (accepts, signature, status) in [
        (false, right, 400),
        (true, right, 204),
        (true, "yfF6L9vNMwn+5Ca2Fa/XAG/ofUB=", 403),
    ] {
        let world = World::with(|config| config.signature_v2_forms = accepts).await;
        let at = world.address;
        ask("PUT", "/bucket").send(at).await;
        let form = form();
        let policy = form.policy();
        let form = form
            .field("AWSAccessKeyId", ACCESS_KEY)
            .field("policy", &policy)
            .field("signature", signature);
        let reply = form.send(at).await;
        assert_eq!(reply.status, status, "{}", reply.text());
    }
}

/// The bucket of a form can be in its host name. A configured region counts for forms, too.
/// Method: a gateway with a domain and a region.
#[tokio::test]
async fn hosts_and_regions_count() {
    let world = World::with(|config| {
        config.domains = vec!["s3.example.org".to_owned()];
        config.region = Some("eu-central-1".to_owned());
    })
    .await;
    let at = world.address;
    let mut create = ask("PUT", "/bucket");
    create.region = "eu-central-1".into();
    assert_eq!(create.send(at).await.status, 200);
    for (region, status) in [("eu-central-1", 204), ("us-east-1", 400)] {
        let mut form = form();
        form.ask.path = "/".into();
        form.ask.region = region.into();
        let form = form.signed();
        let body = form.body();
        let head = form.head(at, body.len());
        let head = head.replace(&format!("host: {at}"), "host: bucket.s3.example.org");
        let reply = strongroom_wire::exchange(at, head.as_bytes(), &body).await;
        assert_eq!(reply.status, status, "{}", reply.text());
    }
}
