//! Server-side encryption: keys of customers (SSE-C), named keys (SSE-KMS), and the default of a bucket.

use crate::cluster::{HIGH_KEY, World};
use crate::wire::{Ask, Reply, ask};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use messages::accounts::AccountService;
use messages::named_keys::{NamedKeyChange, NewNamedKey};
use messages::{MetadataService, UsageService};
use seal::md5::Md5;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use types::{Label, TenantId};

const MIB: usize = 1 << 20;
const SSE: &str = "x-amz-server-side-encryption";
const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";
const CUSTOMER_MD5: &str = "x-amz-server-side-encryption-customer-key-md5";

/// How an object is encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Plain,
    /// With the key that always exists.
    Cluster,
    /// With the named key `k`.
    Named,
    /// With a customer's key of this byte.
    Customer(u8),
}

const KINDS: [Kind; 5] = [
    Kind::Plain,
    Kind::Cluster,
    Kind::Named,
    Kind::Customer(1),
    Kind::Customer(2),
];

/// A gateway behind a proxy that ends TLS, with a bucket and the named key `k`.
async fn world() -> World {
    let world = World::with(|config| config.behind_tls_proxy = true).await;
    assert_eq!(ask("PUT", "/bucket").send(world.address).await.status, 200);
    let key = NewNamedKey {
        name: "k".to_owned(),
        tenant: TenantId::new(1),
        label: Label::default(),
    };
    world.service.add_named_key(key).await.expect("added");
    world
}

/// The headers of a customer's key. `copied`: of the source of a copy.
pub(crate) fn with_key(mut request: Ask, byte: u8, copied: bool) -> Ask {
    let key = [byte; 32];
    let mut md5 = Md5::new();
    md5.update(&key);
    let prefix = match copied {
        true => "x-amz-copy-source-server-side-encryption-customer",
        false => "x-amz-server-side-encryption-customer",
    };
    for (name, value) in [
        ("algorithm", "AES256".to_owned()),
        ("key", STANDARD.encode(key)),
        ("key-md5", STANDARD.encode(md5.finalize())),
    ] {
        request = request.header(&format!("{prefix}-{name}"), &value);
    }
    request
}

impl Kind {
    /// Adds the headers of a request that creates an object.
    fn creates(self, request: Ask) -> Ask {
        match self {
            Self::Plain => request,
            Self::Cluster => request.header(SSE, "aws:kms"),
            Self::Named => request.header(SSE, "aws:kms").header(KEY_ID, "k"),
            Self::Customer(byte) => with_key(request, byte, false),
        }
    }

    /// Adds the headers of a request that reads an object, or sends a part of it.
    fn opens(self, request: Ask) -> Ask {
        match self {
            Self::Customer(byte) => with_key(request, byte, false),
            _ => request,
        }
    }

    /// Checks the headers of a response.
    fn is_named_by(self, reply: &Reply) {
        assert_eq!(reply.status / 100, 2, "{self:?}: {}", reply.text());
        let shown = [SSE, KEY_ID].map(|name| reply.header(name));
        let expected = match self {
            Self::Plain => [Some("AES256"), None],
            Self::Cluster => [Some("aws:kms"), Some("aws/s3")],
            Self::Named => [Some("aws:kms"), Some("k")],
            Self::Customer(_) => [None, None],
        };
        assert_eq!(shown, expected, "{self:?}");
        let is_customer = matches!(self, Self::Customer(_));
        assert_eq!(reply.header(CUSTOMER_MD5).is_some(), is_customer);
    }
}

fn noise(length: usize) -> Vec<u8> {
    (0..=250).cycle().take(length).collect()
}

fn md5(bytes: &[u8]) -> String {
    let mut md5 = Md5::new();
    md5.update(bytes);
    hex::encode(md5.finalize())
}

fn etag(reply: &Reply) -> String {
    let etag = reply.header("etag").expect("an ETag");
    etag.trim_matches('"').to_owned()
}

fn outcome(reply: &Reply) -> (u16, String) {
    (reply.status, reply.code())
}

fn is(status: u16, code: &str) -> (u16, String) {
    (status, code.to_owned())
}

async fn get(at: SocketAddr, path: &str, kind: Kind) -> Reply {
    kind.opens(ask("GET", path)).send(at).await
}

/// An object of each kind is returned as it was stored, as a whole and in ranges. Its ETag is the MD5 of its bytes only
/// under SSE-S3, and differs between uploads of the same bytes otherwise.
/// Method: objects in metadata rows and on disks, of each kind.
#[tokio::test]
async fn objects_of_each_kind_come_back() {
    let world = world().await;
    let at = world.address;
    for kind in KINDS {
        for length in [0, 100, 200_000] {
            let body = noise(length);
            let put = || kind.creates(ask("PUT", "/bucket/key")).body(body.clone());
            let first = put().send(at).await;
            let second = put().send(at).await;
            kind.is_named_by(&second);
            let tag = etag(&second);
            assert_eq!(tag.len(), 32);
            assert_eq!(tag == md5(&body), kind == Kind::Plain);
            assert_eq!(tag == etag(&first), kind == Kind::Plain);

            let whole = get(at, "/bucket/key", kind).await;
            kind.is_named_by(&whole);
            assert!(whole.body == body, "{kind:?} {length}");
            assert_eq!(etag(&whole), tag);
            let head = kind.opens(ask("HEAD", "/bucket/key")).send(at).await;
            kind.is_named_by(&head);
            assert_eq!(etag(&head), tag);
            if length > 0 {
                let range = kind.opens(ask("GET", "/bucket/key"));
                let range = range.header("range", "bytes=70-99").send(at).await;
                kind.is_named_by(&range);
                assert!(range.body == body[70..100]);
            }
        }
    }
}

/// Without its key, an object cannot be read, copied or described. A key that is not needed is refused as well.
/// Method: no key, a wrong one and the right one, for each way to read an object.
#[tokio::test]
async fn only_the_right_key_opens() {
    let world = world().await;
    let at = world.address;
    for (name, kind) in [("secret", Kind::Customer(1)), ("plain", Kind::Plain)] {
        let put = ask("PUT", format!("/bucket/{name}"));
        let put = kind.creates(put).body("hello").send(at).await;
        assert_eq!(put.status, 200, "{}", put.text());
    }
    let read = |name: &str| {
        let path = format!("/bucket/{name}");
        let describe = ask("GET", path.clone()).query("attributes", "");
        [
            (ask("GET", path.clone()), false),
            (
                describe.header("x-amz-object-attributes", "ObjectSize"),
                false,
            ),
            (
                ask("PUT", "/bucket/copy").header("x-amz-copy-source", &path),
                true,
            ),
        ]
    };
    for (name, key, expected) in [
        ("secret", None, is(400, "InvalidRequest")),
        ("secret", Some(2), is(403, "AccessDenied")),
        ("secret", Some(1), is(200, "")),
        ("plain", Some(1), is(400, "InvalidRequest")),
        ("plain", None, is(200, "")),
    ] {
        for (request, copied) in read(name) {
            let request = match key {
                Some(byte) => with_key(request, byte, copied),
                None => request,
            };
            let reply = request.send(at).await;
            assert_eq!(outcome(&reply), expected, "{name} {key:?}");
        }
        let head = ask("HEAD", format!("/bucket/{name}"));
        let head = match key {
            Some(byte) => with_key(head, byte, false),
            None => head,
        };
        assert_eq!(head.send(at).await.status, expected.0, "{name} {key:?}");
    }
}

/// A customer's key is not accepted over a connection that others can read.
#[tokio::test]
async fn keys_are_not_sent_in_the_clear() {
    let world = World::new().await;
    let at = world.address;
    assert_eq!(ask("PUT", "/bucket").send(at).await.status, 200);
    let put = with_key(ask("PUT", "/bucket/key"), 1, false).body("hello");
    assert_eq!(outcome(&put.send(at).await), is(400, "InvalidRequest"));
    let listed = ask("GET", "/bucket").send(at).await;
    assert_eq!(listed.all("Key"), [""; 0]);
}

fn complete(id: &str, parts: &[(u32, String)]) -> Ask {
    let part = |(number, etag): &(u32, String)| {
        format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
    };
    let parts: String = parts.iter().map(part).collect();
    ask("POST", "/bucket/parts")
        .query("uploadId", id)
        .body(format!(
            "<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
        ))
}

/// The parts of an upload are encrypted like the upload, and need its key. A part that is sent again with the same bytes
/// keeps its ETag.
/// Method: an upload of each kind with a part that is sent twice, and one that is copied.
#[tokio::test]
async fn parts_are_encrypted_like_their_upload() {
    let world = world().await;
    let at = world.address;
    let put = ask("PUT", "/bucket/source").body(noise(2 * MIB));
    assert_eq!(put.send(at).await.status, 200);
    for kind in KINDS {
        let create = ask("POST", "/bucket/parts").query("uploads", "");
        let created = kind.creates(create).send(at).await;
        kind.is_named_by(&created);
        let id = created.all("UploadId").remove(0);
        let part = |number: u32| {
            ask("PUT", "/bucket/parts")
                .query("partNumber", &number.to_string())
                .query("uploadId", &id)
        };
        let large = noise(5 * MIB);
        let mut etags = Vec::new();
        for _ in 0..2 {
            let sent = kind.opens(part(1)).body(large.clone()).send(at).await;
            kind.is_named_by(&sent);
            etags.push(etag(&sent));
        }
        assert_eq!(etags[0], etags[1]);
        assert_eq!(etags[0] == md5(&large), kind == Kind::Plain);
        let copied = part(2).header("x-amz-copy-source", "/bucket/source");
        let copied = kind.opens(copied).send(at).await;
        kind.is_named_by(&copied);
        let wrong = with_key(part(3), 9, false).body("x").send(at).await;
        assert_eq!(outcome(&wrong), is(400, "InvalidRequest"));
        if matches!(kind, Kind::Customer(_)) {
            let missing = part(3).body("x").send(at).await;
            assert_eq!(outcome(&missing), is(400, "InvalidRequest"));
        }

        let parts = [
            (1, etags.remove(0)),
            (2, copied.all("ETag").remove(0).replace("&quot;", "\"")),
        ];
        let done = complete(&id, &parts).send(at).await;
        assert_eq!(done.status, 200, "{}", done.text());
        let whole = get(at, "/bucket/parts", kind).await;
        kind.is_named_by(&whole);
        assert!(etag(&whole).ends_with("-2"));
        assert!(whole.body == [large, noise(2 * MIB)].concat(), "{kind:?}");
        let second = ask("GET", "/bucket/parts").query("partNumber", "2");
        let second = kind.opens(second).send(at).await;
        assert!(second.body == noise(2 * MIB), "{kind:?}");
    }
}

/// An upload with a checksum and a customer's key can be completed only with that key. A repeated completion has the
/// same answer.
/// Method: complete it without a key, with another one, and with the right one; then again.
#[tokio::test]
async fn a_completion_needs_the_key_of_its_upload() {
    let world = world().await;
    let at = world.address;
    let create = ask("POST", "/bucket/parts")
        .query("uploads", "")
        .header("x-amz-checksum-algorithm", "CRC32");
    let id = with_key(create, 1, false).send(at).await.all("UploadId");
    let part = ask("PUT", "/bucket/parts")
        .query("partNumber", "1")
        .query("uploadId", &id[0])
        .body("hello");
    let parts = [(1, etag(&with_key(part, 1, false).send(at).await))];
    let complete = || complete(&id[0], &parts);
    for request in [complete(), with_key(complete(), 9, false)] {
        assert_eq!(outcome(&request.send(at).await), is(400, "InvalidRequest"));
    }
    for _ in 0..2 {
        let done = with_key(complete(), 1, false).send(at).await;
        assert_eq!(done.status, 200, "{}", done.text());
        Kind::Customer(1).is_named_by(&done);
    }
    let other = with_key(complete(), 9, false).send(at).await;
    assert_eq!(outcome(&other), is(400, "InvalidRequest"));
}

/// A copy has the encryption that its request names, whatever its source has.
/// Method: copy objects of two lengths, one of which can be shared, from each kind to each kind.
#[tokio::test]
async fn copies_are_encrypted_as_asked() {
    let world = world().await;
    let at = world.address;
    for length in [100, 2 * MIB] {
        let body = noise(length);
        for from in KINDS {
            let put = from.creates(ask("PUT", "/bucket/source"));
            from.is_named_by(&put.body(body.clone()).send(at).await);
            for to in KINDS {
                let copy = ask("PUT", "/bucket/copy").header("x-amz-copy-source", "/bucket/source");
                let copy = match from {
                    Kind::Customer(byte) => with_key(copy, byte, true),
                    _ => copy,
                };
                to.is_named_by(&to.creates(copy).send(at).await);
                let copied = get(at, "/bucket/copy", to).await;
                to.is_named_by(&copied);
                assert!(copied.body == body, "{length} from {from:?} to {to:?}");
                // Clients compare the ETag with the MD5 if the object is under SSE-S3.
                assert!(to != Kind::Plain || etag(&copied) == md5(&body));
            }
        }
    }
}

/// An object under a named key can be read only while the key is active, and after its bucket's key was replaced, too.
/// Method: replace the bucket's key, then disable the named key, enable it, and begin to remove it.
#[tokio::test]
async fn named_keys_decide() {
    let world = world().await;
    let at = world.address;
    for (name, code) in [
        ("none", "KMS.NotFoundException"),
        ("a/b", "KMS.NotFoundException"),
    ] {
        let put = ask("PUT", "/bucket/key").header(SSE, "aws:kms");
        let refused = put.header(KEY_ID, name).body("x").send(at).await;
        assert_eq!(outcome(&refused), is(400, code));
    }
    let arn = "arn:aws:kms:eu-central-1:1234:key/k";
    let put = ask("PUT", "/bucket/key").header(SSE, "aws:kms");
    let put = put
        .header(KEY_ID, arn)
        .header("x-amz-server-side-encryption-context", "eyJhIjoiYiJ9")
        .header("x-amz-server-side-encryption-bucket-key-enabled", "true");
    let put = put.body("hello").send(at).await;
    for (name, value) in [
        (KEY_ID, arn),
        ("x-amz-server-side-encryption-context", "eyJhIjoiYiJ9"),
        ("x-amz-server-side-encryption-bucket-key-enabled", "true"),
    ] {
        assert_eq!(put.header(name), Some(value));
    }
    let bucket = "bucket".to_owned().try_into().expect("a name");
    let bucket = world.service.bucket(bucket).await.expect("there").id;
    let rotated = world.service.rotate_key(bucket, 1).await;
    rotated.expect("replaced");

    let uses = world.service.named_key_uses("k".to_owned(), None).await;
    let uses = uses.expect("searched");
    let keys: Vec<&str> = uses.objects.iter().map(|(_, key)| key.as_str()).collect();
    assert_eq!((keys, uses.next), (vec!["key"], None));

    for (change, expected) in [
        (NamedKeyChange::Enable, is(200, "")),
        (NamedKeyChange::Disable, is(400, "KMS.DisabledException")),
        (NamedKeyChange::Enable, is(200, "")),
        (
            NamedKeyChange::Remove { days: 7 },
            is(400, "KMS.KMSInvalidStateException"),
        ),
    ] {
        let changed = world.service.change_named_key("k".to_owned(), change);
        changed.await.expect("changed");
        // The gateway keeps a key for a few seconds.
        let deadline = Instant::now() + Duration::from_secs(20);
        while outcome(&ask("GET", "/bucket/key").send(at).await) != expected {
            assert!(Instant::now() < deadline, "{change:?}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Uploads that name no encryption get the default of their bucket.
/// Method: set defaults, and upload with and without headers.
#[tokio::test]
async fn buckets_have_a_default() {
    let world = world().await;
    let at = world.address;
    let setting = |method| ask(method, "/bucket").query("encryption", "");
    let set = async |rule: &str| {
        let document = format!(
            "\u{feff}<ServerSideEncryptionConfiguration>\r\n  <Rule>{rule}</Rule>\r\n</ServerSideEncryptionConfiguration>"
        );
        setting("PUT").body(document).send(at).await
    };
    let apply = |inside: &str| {
        format!("<ApplyServerSideEncryptionByDefault>{inside}</ApplyServerSideEncryptionByDefault>")
    };
    let put = async |kind: Kind| {
        let put = kind.creates(ask("PUT", "/bucket/key")).body("hello");
        put.send(at).await
    };
    Kind::Plain.is_named_by(&put(Kind::Plain).await);
    let named = apply("<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>k</KMSMasterKeyID>");
    assert_eq!(set(&named).await.status, 200);
    let shown = setting("GET").send(at).await;
    assert_eq!(shown.all("KMSMasterKeyID"), ["k"]);
    assert_eq!(shown.all("BucketKeyEnabled"), ["false"]);
    Kind::Named.is_named_by(&put(Kind::Plain).await);
    Kind::Named.is_named_by(&get(at, "/bucket/key", Kind::Named).await);
    let explicit = ask("PUT", "/bucket/key").header(SSE, "AES256").body("x");
    Kind::Plain.is_named_by(&explicit.send(at).await);
    Kind::Customer(1).is_named_by(&put(Kind::Customer(1)).await);

    let blocked =
        "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>";
    assert_eq!(set(blocked).await.status, 200);
    let refused = put(Kind::Customer(1)).await;
    assert_eq!(outcome(&refused), is(403, "AccessDenied"));
    Kind::Plain.is_named_by(&put(Kind::Plain).await);
    let unknown = set(&apply("<SSEAlgorithm>rot13</SSEAlgorithm>")).await;
    assert_eq!(outcome(&unknown), is(400, "MalformedXML"));

    assert_eq!(set(&named).await.status, 200);
    assert_eq!(setting("DELETE").send(at).await.status, 204);
    let shown = setting("GET").send(at).await;
    assert_eq!(shown.all("SSEAlgorithm"), ["AES256"]);
    Kind::Plain.is_named_by(&put(Kind::Plain).await);
}

/// The search for the objects under a named key lists each of them once, although it answers in parts and two buckets
/// have objects with the same key.
/// Method: fill the first answer with the last object of a bucket, and give the next bucket an object with its key.
#[tokio::test]
async fn every_object_under_a_named_key_is_found() {
    let world = world().await;
    let at = world.address;
    assert_eq!(ask("PUT", "/second").send(at).await.status, 200);
    let put = async |path: &str, kind: Kind| {
        let put = kind.creates(ask("PUT", path)).body("x").send(at).await;
        assert_eq!(put.status, 200, "{path}");
    };
    put("/bucket/k0000", Kind::Plain).await;
    let mut expected: Vec<String> = (1..1000).map(|index| format!("k{index:04}")).collect();
    expected.push("z".to_owned());
    for key in &expected {
        put(&format!("/bucket/{key}"), Kind::Named).await;
    }
    put("/second/a", Kind::Plain).await;
    put("/second/z", Kind::Plain).await;

    let second = "second".to_owned().try_into().expect("a name");
    let second = world.service.bucket(second).await.expect("there").id;
    let (mut found, mut after) = (Vec::new(), None);
    loop {
        let uses = world.service.named_key_uses("k".to_owned(), after).await;
        let uses = uses.expect("searched");
        let keys = uses
            .objects
            .into_iter()
            .map(|(_, key)| key.as_str().to_owned());
        found.extend(keys);
        after = uses.next;
        match &after {
            Some((bucket, _)) => assert_eq!(*bucket, second, "the first answer ends there"),
            None => break,
        }
    }
    assert!(found == expected, "{} of 1000", found.len());
}

/// The document that makes a named key the default of a bucket.
fn default_key(bucket: &str, name: &str) -> Ask {
    let document = format!(
        "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms\
         </SSEAlgorithm><KMSMasterKeyID>{name}</KMSMasterKeyID></ApplyServerSideEncryptionByDefault></Rule>\
         </ServerSideEncryptionConfiguration>"
    );
    ask("PUT", bucket).query("encryption", "").body(document)
}

/// An object keeps its named key in a fork, whatever the default there is, so disabling the key closes the fork. A fork
/// at another label needs a named key of its own. An object with a customer's key is not forked.
/// Method: a small object, which is written again, and a large one, which is shared.
#[tokio::test]
async fn a_fork_keeps_the_named_key() {
    let world = world().await;
    let at = world.address;
    let high = world.service.credential(HIGH_KEY.into()).await;
    let high = high.expect("read").expect("a key").key.label;
    for (name, label) in [("other", Label::default()), ("high", high)] {
        let (name, tenant) = (name.to_owned(), TenantId::new(1));
        let added = world.service.add_named_key(NewNamedKey {
            name,
            tenant,
            label,
        });
        added.await.expect("added");
    }
    for (name, length) in [("small", 10), ("large", MIB)] {
        let put = ask("PUT", format!("/bucket/{name}")).body(vec![7; length]);
        assert_eq!(Kind::Named.creates(put).send(at).await.status, 200);
    }
    let version = |name| ask("PUT", "/bucket").query("dataset", name);
    assert_eq!(crate::datasets::made(at, version("v1")).await.status, 200);
    let fork = |name, target| {
        ask("POST", "/bucket")
            .query("dataset", name)
            .query("fork", target)
    };
    assert_eq!(ask("PUT", "/fork").send(at).await.status, 200);
    assert_eq!(default_key("/fork", "other").send(at).await.status, 200);
    assert_eq!(fork("v1", "fork").send(at).await.status, 200);
    for path in ["/fork/small", "/fork/large"] {
        let read = ask("GET", path).send(at).await;
        assert_eq!((read.status, read.header(KEY_ID)), (200, Some("k")));
    }

    let by_high = async |mut request: Ask| {
        request.access_key = HIGH_KEY.into();
        request.send(at).await
    };
    assert_eq!(by_high(ask("PUT", "/above")).await.status, 200);
    let refused = by_high(fork("v1", "above")).await;
    assert_eq!(refused.code(), "KMS.NotFoundException");
    assert_eq!(by_high(ask("PUT", "/keyed")).await.status, 200);
    assert_eq!(by_high(default_key("/keyed", "high")).await.status, 200);
    assert_eq!(by_high(fork("v1", "keyed")).await.status, 200);
    let read = by_high(ask("GET", "/keyed/small")).await;
    assert_eq!((read.body.len(), read.header(KEY_ID)), (10, Some("high")));

    let put = Kind::Customer(1).creates(ask("PUT", "/bucket/own").body("bytes"));
    assert_eq!(put.send(at).await.status, 200);
    assert_eq!(crate::datasets::made(at, version("v2")).await.status, 200);
    assert_eq!(fork("v2", "fork").send(at).await.code(), "InvalidRequest");

    let disabled = world
        .service
        .change_named_key("k".into(), NamedKeyChange::Disable);
    disabled.await.expect("disabled");
    let deadline = Instant::now() + Duration::from_secs(30);
    for path in ["/fork/small", "/fork/large"] {
        while ask("GET", path).send(at).await.status == 200 {
            assert!(Instant::now() < deadline, "{path} stays open");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        assert_eq!(
            ask("GET", path).send(at).await.code(),
            "KMS.DisabledException"
        );
    }
}

/// After a bucket was lowered, its objects under a key of the old label are read, and no new ones are written.
#[tokio::test]
async fn a_lowered_bucket_refuses_its_old_key() {
    let world = world().await;
    let at = world.address;
    let high = world.service.credential(HIGH_KEY.into()).await;
    let label = high.expect("read").expect("a key").key.label;
    let added = world.service.add_named_key(NewNamedKey {
        name: "high".to_owned(),
        tenant: TenantId::new(1),
        label: label.clone(),
    });
    added.await.expect("added");
    let put = || ask("PUT", "/lowered/key").body("bytes");
    for mut request in [
        ask("PUT", "/lowered"),
        default_key("/lowered", "high"),
        put(),
    ] {
        request.access_key = HIGH_KEY.into();
        assert_eq!(request.send(at).await.status, 200);
    }
    let name = "lowered".to_owned().try_into().expect("a name");
    let bucket = world.service.bucket(name).await.expect("a bucket").id;
    for by in [1, 2] {
        let change = messages::labels::Relabel {
            bucket,
            from: label.clone(),
            to: Label::default(),
            reason: "declassified".to_owned(),
        };
        world.service.keys.relabel(by, change).await.expect("asked");
    }
    assert_eq!(ask("GET", "/lowered/key").send(at).await.text(), "bytes");
    let begin = ask("POST", "/lowered/key").query("uploads", "");
    assert_eq!(begin.send(at).await.code(), "KMS.NotFoundException");
    assert_eq!(put().send(at).await.code(), "KMS.NotFoundException");
    // It takes none of the data keys that the gateway got under the old label.
    assert_eq!(put().header(SSE, "AES256").send(at).await.status, 200);
}
