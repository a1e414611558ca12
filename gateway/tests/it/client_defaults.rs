//! What clients send with their default settings.

use crate::cluster::{ACCESS_KEY, SECRET, World};
use crate::verdicts::{
    ALLOWED, DENIED, Upload, Verdicts, deny_if, done, form, furnished, set_bucket_policy,
    statement, world,
};
use crate::wire::{Ask, Reply, ask, exchange};
use aws_lc_rs::hmac;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::json;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};
use time::OffsetDateTime;

/// The CRC-32 of `hello`, and of no bytes.
const HELLO_CRC32: &str = "NhCmhg==";
const EMPTY_CRC32: &str = "AAAAAA==";

async fn presigned(request: &Ask, at: SocketAddr) -> Reply {
    exchange(at, request.presigned(at).as_bytes(), &request.body).await
}

fn put_with(name: &str, value: &str) -> Ask {
    let put = ask("PUT", "/bucket/new").query("x-id", "PutObject");
    put.query(name, value).body("hello")
}

/// Metadata, tags and a checksum in the query of a presigned PUT have the effect of their headers.
/// Method: one upload with all three, as the JavaScript SDK signs it; then read them.
#[tokio::test]
async fn headers_in_a_presigned_query_have_their_effect() {
    let world = world().await;
    let put = put_with("x-amz-meta-run", "7 b+c")
        .query("x-amz-tagging", "class=open&two%20words=a%3Db")
        .query("x-amz-checksum-crc32", HELLO_CRC32)
        .query("x-amz-sdk-checksum-algorithm", "CRC32");
    let reply = presigned(&put, world.address).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
    let head = ask("HEAD", "/bucket/new").header("x-amz-checksum-mode", "ENABLED");
    let head = done(&world, head).await;
    assert_eq!(head.header("x-amz-meta-run"), Some("7 b+c"));
    assert_eq!(head.header("x-amz-checksum-crc32"), Some(HELLO_CRC32));
    let tags = done(&world, ask("GET", "/bucket/new").query("tagging", "")).await;
    assert_eq!(tags.all("Key"), ["class", "two words"]);
    assert_eq!(tags.all("Value"), ["open", "a=b"]);
}

/// A checksum in the query is verified. That of no bytes is not: SDKs sign it before there is a body.
/// Method: other bytes under both checksums.
#[tokio::test]
async fn a_checksum_in_a_presigned_query_is_verified() {
    let world = world().await;
    let at = world.address;
    let other = |sum| put_with("x-amz-checksum-crc32", sum).body("other");
    let wrong = presigned(&other(HELLO_CRC32), at).await;
    assert_eq!((wrong.status, &*wrong.code()), (400, "BadDigest"));
    assert_eq!(ask("GET", "/bucket/new").send(at).await.status, 404);
    assert_eq!(presigned(&other(EMPTY_CRC32), at).await.status, 200);
}

/// Policies see the tags in the query of a presigned PUT.
/// Method: a denial of one tag, then one of all tagging.
#[tokio::test]
async fn policies_see_a_presigned_query() {
    let world = world().await;
    let at = world.address;
    let tagged = async |tags| presigned(&put_with("x-amz-tagging", tags), at).await;
    let mut verdicts = Verdicts::default();
    let condition = json!({ "StringEquals": { "s3:RequestObjectTag/class": "secret" } });
    deny_if(&world, "s3:PutObject", condition).await;
    verdicts.expect(ALLOWED, "another tag", &tagged("class=open").await);
    verdicts.expect(DENIED, "the denied tag", &tagged("class=secret").await);
    let denial = statement("Deny", &["s3:PutObjectTagging"], &["bucket/*"]);
    set_bucket_policy(&world, "tester", &[denial]).await;
    verdicts.expect(DENIED, "no tagging", &tagged("class=open").await);
}

/// Signs the URL of a request for `/bucket/old` with Signature Version 2, valid for so many seconds from now.
fn version_2(method: &'static str, seconds: i64) -> Ask {
    let expires = (OffsetDateTime::now_utc().unix_timestamp() + seconds).to_string();
    let text = format!("{method}\n\n\n{expires}\n/bucket/old");
    ask(method, "/bucket/old")
        .query("AWSAccessKeyId", ACCESS_KEY)
        .query("Expires", &expires)
        .query("Signature", &sign_version_2(&text))
}

fn sign_version_2(text: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, SECRET.as_bytes());
    BASE64_STANDARD.encode(hmac::sign(&key, text.as_bytes()))
}

async fn as_it_is(request: Ask, at: SocketAddr) -> Reply {
    exchange(at, request.unsigned(at).as_bytes(), &request.body).await
}

/// By default a URL with Signature Version 2 is refused, and the message names the setting that accepts it.
#[tokio::test]
async fn the_refusal_of_version_2_names_its_setting() {
    let world = world().await;
    let refused = as_it_is(version_2("GET", 600), world.address).await;
    assert_eq!(refused.status, 400);
    let message = refused.all("Message").concat();
    let mut words = message.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    assert!(
        words.any(|word| word == "STRONGROOM_S3_SIGNATURE_V2"),
        "{message}"
    );
}

/// With the setting, such a URL allows what it was signed for, until it expires, and policies see its version.
/// Method: a PUT and a GET; then URLs that have expired or were changed.
#[tokio::test]
async fn version_2_is_accepted_with_its_setting() {
    let world = furnished(World::with(|config| config.signature_v2 = true).await).await;
    let at = world.address;
    let put = as_it_is(version_2("PUT", 600).body("newer"), at).await;
    assert_eq!(put.status, 200, "{}", put.text());
    let get = || version_2("GET", 600);
    assert_eq!(as_it_is(get(), at).await.text(), "newer");
    let tagging = version_2("PUT", 600).header("x-amz-tagging", "a=b");
    for (what, request) in [
        ("expired", version_2("GET", -600)),
        (
            "another method",
            Ask {
                method: "DELETE",
                ..get()
            },
        ),
        (
            "another key",
            Ask {
                path: "/bucket/other".into(),
                ..get()
            },
        ),
        ("another operation", get().query("acl", "")),
        ("a header that is not signed", tagging),
    ] {
        assert_eq!(as_it_is(request, at).await.status, 403, "{what}");
    }
    let condition = json!({ "StringEquals": { "s3:signatureversion": "AWS" } });
    deny_if(&world, "s3:GetObject", condition).await;
    assert_eq!(as_it_is(get(), at).await.code(), "AccessDenied");
    done(&world, ask("GET", "/bucket/old")).await;
}

/// A client that is configured for Version 2 signs its other requests in a header. The same setting accepts them.
/// Method: requests for a bucket, a setting and an object as boto3 signs them; then one that is an hour old.
#[tokio::test]
async fn version_2_is_accepted_in_a_header() {
    let world = World::with(|config| config.signature_v2 = true).await;
    let send = async |request: Ask, resource: &str, age: u64| {
        let date = httpdate::fmt_http_date(SystemTime::now() - Duration::from_secs(age));
        let text = format!(
            "{}\n\n\n{date}\nx-amz-acl:private\n{resource}",
            request.method
        );
        let signature = sign_version_2(&text);
        let request = request
            .header("x-amz-acl", "private")
            .header("date", &date)
            .header("authorization", &format!("AWS {ACCESS_KEY}:{signature}"));
        as_it_is(request, world.address).await.status
    };
    let put = || ask("PUT", "/bucket/key").body("x");
    assert_eq!(send(ask("PUT", "/bucket"), "/bucket/", 0).await, 200);
    let acl = ask("PUT", "/bucket").query("acl", "");
    assert_eq!(send(acl, "/bucket/?acl", 0).await, 200);
    assert_eq!(send(put(), "/bucket/key", 0).await, 200);
    assert_eq!(send(put(), "/bucket/key", 3600).await, 403);
}

/// The time that counts for Version 2 is the signed one.
/// Method: a request with `x-amz-date`; then the same with that header in the query, beside an unsigned `Date`.
#[tokio::test]
async fn version_2_takes_no_unsigned_date() {
    let world = World::with(|config| config.signature_v2 = true).await;
    let date = httpdate::fmt_http_date(SystemTime::now());
    let signature = sign_version_2(&format!("GET\n\n\n\nx-amz-date:{date}\n/"));
    let list = ask("GET", "/")
        .header("date", &date)
        .header("authorization", &format!("AWS {ACCESS_KEY}:{signature}"));
    let signed = list.clone().header("x-amz-date", &date);
    assert_eq!(as_it_is(signed, world.address).await.status, 200);
    let moved = as_it_is(list.query("x-amz-date", &date), world.address).await;
    assert_eq!(moved.code(), "SignatureDoesNotMatch");
}

/// Version 2 does not sign the parameters that name Strongroom's own operations, so they cannot be added to such a URL.
/// Method: the URL of a listing, with each of them.
#[tokio::test]
async fn a_url_of_version_2_opens_no_other_operation() {
    let world = furnished(World::with(|config| config.signature_v2 = true).await).await;
    let at = world.address;
    let expires = (OffsetDateTime::now_utc().unix_timestamp() + 600).to_string();
    let url = |method| {
        let text = format!("{method}\n\n\n{expires}\n/bucket/");
        // boto3 signs the path of a bucket with a slash, and sends it without.
        ask(method, "/bucket")
            .query("AWSAccessKeyId", ACCESS_KEY)
            .query("Expires", &expires)
            .query("Signature", &sign_version_2(&text))
    };
    assert_eq!(as_it_is(url("GET"), at).await.all("Key"), ["old"]);
    for request in [
        url("GET").query("audit", ""),
        url("GET").query("dataset", ""),
        url("POST").query("batch", "").body(r#"{"key":"old"}"#),
        url("PUT").query("label", "level 1"),
    ] {
        let reply = as_it_is(request.clone(), at).await;
        assert!(
            matches!(reply.status, 400 | 403),
            "{request:?}: {}",
            reply.status
        );
    }
}

/// A range that is exactly one part has the checksum of this part. Other ranges have none.
/// Method: an object of two parts; GET and HEAD.
#[tokio::test]
async fn a_range_of_one_part_has_its_checksum() {
    const PART: usize = 5 << 20;
    let world = world().await;
    let begin = ask("POST", "/bucket/new")
        .query("uploads", "")
        .header("x-amz-checksum-algorithm", "CRC32")
        .header("x-amz-checksum-type", "COMPOSITE");
    let upload = Upload::of(&done(&world, begin).await);
    let first = done(&world, upload.part(1).body(vec![7; PART])).await;
    let second = done(&world, upload.part(2).body("hello")).await;
    done(&world, upload.completion(&[&first, &second])).await;
    let of_first = first.header("x-amz-checksum-crc32").expect("a checksum");
    for (method, range, expected) in [
        ("GET", format!("0-{}", PART - 1), Some(of_first)),
        ("GET", format!("{PART}-{}", PART + 4), Some(HELLO_CRC32)),
        ("HEAD", format!("{PART}-{}", PART + 4), Some(HELLO_CRC32)),
        ("GET", format!("{PART}-"), Some(HELLO_CRC32)),
        ("GET", "-5".to_owned(), Some(HELLO_CRC32)),
        ("GET", format!("{PART}-{}", PART + 3), None),
        ("GET", format!("{}-{}", PART - 1, PART + 3), None),
        ("GET", "0-4".to_owned(), None),
    ] {
        let read = ask(method, "/bucket/new")
            .header("range", &format!("bytes={range}"))
            .header("x-amz-checksum-mode", "ENABLED");
        let read = done(&world, read).await;
        assert_eq!(
            read.header("x-amz-checksum-crc32"),
            expected,
            "{method} {range}"
        );
    }
}

/// An empty session token counts as none.
/// Method: a lasting access key with an empty token in a header, in a presigned URL and in a form.
#[tokio::test]
async fn an_empty_session_token_is_none() {
    let world = world().await;
    let at = world.address;
    let get = || ask("GET", "/bucket/old");
    let mut verdicts = Verdicts::default();
    let in_header = get().header("x-amz-security-token", "");
    verdicts.expect(ALLOWED, "header", &in_header.send(at).await);
    let in_query = get().query("X-Amz-Security-Token", "");
    verdicts.expect(ALLOWED, "query", &presigned(&in_query, at).await);
    let in_form = form("new").with("x-amz-security-token", "").signed();
    verdicts.expect(ALLOWED, "form", &in_form.send(at).await);
}
