//! Copies of objects and into uploads, by reference and by value.

use crate::cluster::HIGH_KEY;
use crate::multipart::Lab;
use crate::wire::{Ask, Reply, ask, exchange, now, path};

const MIB: usize = 1 << 20;
/// Lengths of an object in the metadata, of one on disks that is too small to be shared, and of one that can be shared.
const SIZES: [usize; 6] = [0, 4096, 4097, MIB - 1, MIB, 3 * MIB + 5];
/// How often copies run concurrently with other requests.
const ROUNDS: usize = 20;

fn outcome(reply: &Reply) -> (u16, String) {
    (reply.status, reply.code())
}

fn is(status: u16, code: &str) -> (u16, String) {
    (status, code.to_owned())
}

fn noise(length: usize) -> Vec<u8> {
    (0..=250).cycle().skip(length % 251).take(length).collect()
}

fn copy(from: &str, to: &str) -> Ask {
    ask("PUT", to).header("x-amz-copy-source", from)
}

async fn source(lab: &Lab, length: usize) -> Vec<u8> {
    let body = noise(length);
    let put = ask("PUT", "/bucket/source")
        .header("content-type", "text/x-noise")
        .header("content-language", "de")
        .header("x-amz-meta-colour", "blue")
        .header("x-amz-tagging", "a=1")
        .header("x-amz-website-redirect-location", "/elsewhere")
        .body(body.clone());
    assert_eq!(put.send(lab.at).await.status, 200);
    body
}

async fn tags(lab: &Lab, at: &str) -> Vec<String> {
    let tags = ask("GET", at).query("tagging", "").send(lab.at).await;
    tags.all("Value")
}

/// A copy has the bytes, ETag, checksum, metadata and tags of its source. It stays when the source is deleted.
/// Method: objects of each kind of length, copied into the same bucket and into another one.
#[tokio::test]
async fn copies_are_their_sources() {
    let lab = Lab::new().await;
    ask("PUT", "/another").send(lab.at).await;
    for length in SIZES {
        let body = source(&lab, length).await;
        let old = ask("GET", "/bucket/source").header("x-amz-checksum-mode", "ENABLED");
        let old = old.send(lab.at).await;
        for (from, to) in [
            ("/bucket/source", "/bucket/copy"),
            ("bucket/source?versionId=null", "/another/copy"),
            ("%2Fbucket%2Fsource", "/another/copy"),
        ] {
            let what = format!("{length} from {from} to {to}");
            let reply = copy(from, to).send(lab.at).await;
            assert_eq!(reply.status, 200, "{what}: {}", reply.text());
            assert_eq!(reply.all("ETag"), [old.header("etag").expect("an ETag")]);
            assert_eq!(reply.all("LastModified").len(), 1);
            let got = ask("GET", to).header("x-amz-checksum-mode", "ENABLED");
            let got = got.send(lab.at).await;
            assert!(got.body == body, "{what}");
            for name in [
                "etag",
                "content-type",
                "content-language",
                "x-amz-meta-colour",
                "x-amz-checksum-crc64nvme",
                "x-amz-tagging-count",
            ] {
                assert_eq!(got.header(name), old.header(name), "{what}: {name}");
            }
            assert_eq!(got.header("x-amz-website-redirect-location"), None);
            assert_eq!(tags(&lab, to).await, ["1"], "{what}");
        }
        ask("DELETE", "/bucket/source").send(lab.at).await;
        let kept = ask("GET", "/bucket/copy").send(lab.at).await;
        assert!(kept.body == body, "{length}");
    }
}

/// Metadata and tags come from the request or from the source, as the directive says, and are never mixed.
/// Method: each directive, for another key and for the object itself.
#[tokio::test]
async fn directives_are_kept() {
    let lab = Lab::new().await;
    for length in [3, 2 * MIB] {
        for to in ["/bucket/copy", "/bucket/source"] {
            let body = source(&lab, length).await;
            let replaced = copy("/bucket/source", to)
                .header("x-amz-metadata-directive", "REPLACE")
                .header("x-amz-tagging-directive", "REPLACE")
                .header("x-amz-tagging", "b=2&c=3")
                .header("content-type", "text/other")
                .header("x-amz-meta-shape", "round");
            assert_eq!(replaced.send(lab.at).await.status, 200);
            let got = ask("GET", to).send(lab.at).await;
            assert!(got.body == body);
            assert_eq!(got.header("content-type"), Some("text/other"));
            assert_eq!(got.header("x-amz-meta-shape"), Some("round"));
            assert_eq!(got.header("x-amz-meta-colour"), None);
            assert_eq!(got.header("content-language"), None);
            assert_eq!(tags(&lab, to).await, ["2", "3"]);
        }
        source(&lab, length).await;
        let bare = copy("/bucket/source", "/bucket/copy")
            .header("x-amz-metadata-directive", "REPLACE")
            .header("x-amz-tagging-directive", "REPLACE");
        assert_eq!(bare.send(lab.at).await.status, 200);
        let got = ask("HEAD", "/bucket/copy").send(lab.at).await;
        assert_eq!(got.header("content-type"), Some("binary/octet-stream"));
        assert_eq!(tags(&lab, "/bucket/copy").await, [""; 0]);
    }
}

/// A copy of an object onto itself must change something.
/// Method: a copy that changes nothing, and each possible change.
#[tokio::test]
async fn copies_onto_themselves_change_something() {
    let lab = Lab::new().await;
    let body = source(&lab, 5000).await;
    let itself = || copy("/bucket/source", "/bucket/source");
    for refused in [
        itself(),
        itself().header("x-amz-metadata-directive", "COPY"),
        itself().header("x-amz-checksum-algorithm", "CRC64NVME"),
    ] {
        assert_eq!(
            outcome(&refused.send(lab.at).await),
            is(400, "InvalidRequest")
        );
    }
    for done in [
        itself().header("x-amz-metadata-directive", "REPLACE"),
        itself()
            .header("x-amz-tagging-directive", "REPLACE")
            .header("x-amz-tagging", "x=y"),
        itself().header("x-amz-website-redirect-location", "/there"),
        itself().header("x-amz-checksum-algorithm", "SHA1"),
    ] {
        let reply = done.send(lab.at).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
        assert!(ask("GET", "/bucket/source").send(lab.at).await.body == body);
    }
}

/// A copy of an object onto itself does not undo a concurrent change that was acknowledged.
/// Method: copy an object by value. During the copy, upload another one, change its metadata, or delete it, a little
/// later in each round. Every change remains.
#[tokio::test]
async fn copies_onto_themselves_undo_nothing() {
    let lab = Lab::new().await;
    let old = noise(MIB - 1);
    let put = |colour: &str, body: &[u8]| {
        let put = ask("PUT", "/bucket/key").header("x-amz-meta-colour", colour);
        put.body(body)
    };
    for round in 0..ROUNDS {
        for (other, status, body) in [
            (put("red", b"new"), 200, &b"new"[..]),
            (put("red", &old), 200, &old),
            (ask("DELETE", "/bucket/key"), 404, b""),
        ] {
            assert_eq!(put("blue", &old).send(lab.at).await.status, 200);
            let copy = copy("/bucket/key", "/bucket/key")
                .header("x-amz-tagging-directive", "REPLACE")
                .header("x-amz-tagging", "a=1");
            let other = async {
                for _ in 0..round {
                    ask("HEAD", "/bucket/key").send(lab.at).await;
                }
                other.send(lab.at).await
            };
            let (copied, other) = tokio::join!(copy.send(lab.at), other);
            assert!(matches!(other.status, 200 | 204), "{}", other.text());
            assert!(copied.status == 200 || copied.status == status);
            let left = ask("GET", "/bucket/key").send(lab.at).await;
            assert_eq!(left.status, status, "round {round}");
            if status == 200 {
                assert_eq!(left.header("x-amz-meta-colour"), Some("red"));
                assert!(left.body == body, "round {round}");
            }
        }
    }
}

/// A copy has the checksum that the client requires, otherwise that of its source.
/// Method: every algorithm, for lengths that can be shared and that cannot.
#[tokio::test]
async fn copies_have_the_checksum_asked_for() {
    let lab = Lab::new().await;
    for length in [9, 2 * MIB] {
        let body = source(&lab, length).await;
        for name in ["CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"] {
            let header = format!("x-amz-checksum-{}", name.to_ascii_lowercase());
            let copy =
                copy("/bucket/source", "/bucket/copy").header("x-amz-checksum-algorithm", name);
            let reply = copy.send(lab.at).await;
            assert_eq!(reply.status, 200, "{}", reply.text());
            assert_eq!(reply.all("ChecksumType"), ["FULL_OBJECT"]);
            let sum = reply.all(&format!("Checksum{name}")).remove(0);
            let put = ask("PUT", "/bucket/again")
                .body(body.clone())
                .header(&header, &sum);
            assert_eq!(put.send(lab.at).await.status, 200, "{name} of {length}");
            let head = ask("HEAD", "/bucket/copy").header("x-amz-checksum-mode", "ENABLED");
            let head = head.send(lab.at).await;
            assert_eq!(head.header(&header), Some(sum.as_str()));
        }
    }
}

/// Conditions on the source work as on S3, where a copy is never answered with "not modified".
/// Method: a table of conditions, for CopyObject and for UploadPartCopy.
#[tokio::test]
async fn conditions_on_the_source_are_kept() {
    let lab = Lab::new().await;
    source(&lab, 100).await;
    let head = ask("HEAD", "/bucket/source").send(lab.at).await;
    let etag = head.header("etag").expect("an ETag");
    let (before, then) = (
        "Sun, 06 Nov 1994 08:49:36 GMT",
        "Sun, 06 Nov 1994 08:49:37 GMT",
    );
    let id = lab.begin("parted", &[]).await;
    for (conditions, status) in [
        (vec![("if-match", etag)], 200),
        (vec![("if-match", etag.trim_matches('"'))], 200),
        (vec![("if-match", "ABCORZ")], 412),
        (vec![("if-none-match", etag)], 412),
        (vec![("if-none-match", "ABCORZ")], 200),
        (vec![("if-modified-since", before)], 200),
        (vec![("if-modified-since", then)], 412),
        (vec![("if-unmodified-since", then)], 200),
        (vec![("if-unmodified-since", before)], 412),
        (
            vec![("if-match", etag), ("if-unmodified-since", before)],
            200,
        ),
        (
            vec![("if-none-match", etag), ("if-modified-since", before)],
            412,
        ),
        (
            vec![("if-none-match", "x"), ("if-modified-since", then)],
            200,
        ),
    ] {
        let part = lab.part("parted", &id, 1);
        let part = part.header("x-amz-copy-source", "/bucket/source");
        for mut request in [copy("/bucket/source", "/bucket/copy"), part] {
            for (name, value) in &conditions {
                request = request.header(&format!("x-amz-copy-source-{name}"), value);
            }
            let reply = request.send(lab.at).await;
            let code = if status == 412 {
                "PreconditionFailed"
            } else {
                ""
            };
            assert_eq!(outcome(&reply), is(status, code), "{conditions:?}");
        }
    }
    let there = copy("/bucket/source", "/bucket/copy").header("if-none-match", "*");
    assert_eq!(
        outcome(&there.send(lab.at).await),
        is(412, "PreconditionFailed")
    );
    let absent = copy("/bucket/source", "/bucket/new").header("if-match", "*");
    assert_eq!(outcome(&absent.send(lab.at).await), is(404, "NoSuchKey"));
}

/// A missing or malformed source is refused.
/// Method: a table of sources.
#[tokio::test]
async fn sources_must_be_there() {
    let lab = Lab::new().await;
    source(&lab, 5).await;
    for (from, status, code) in [
        ("/bucket/absent", 404, "NoSuchKey"),
        ("/absent/source", 404, "NoSuchBucket"),
        ("bucket", 400, "InvalidArgument"),
        ("/bucket/", 400, "InvalidArgument"),
        ("/Bad_Bucket/source", 400, "InvalidArgument"),
        ("/bucket/source?versionId=abc", 400, "InvalidArgument"),
        ("/bucket/%ff", 400, "InvalidArgument"),
        (
            "arn:aws:s3:eu-1:123456789012:accesspoint/name/object/key",
            501,
            "NotImplemented",
        ),
    ] {
        let reply = copy(from, "/bucket/copy").send(lab.at).await;
        assert_eq!(outcome(&reply), is(status, code), "{from}");
    }
    let owned = copy("/bucket/source", "/bucket/copy")
        .header("x-amz-source-expected-bucket-owner", "somebody-else");
    assert_eq!(outcome(&owned.send(lab.at).await), is(403, "AccessDenied"));
    let dropped = copy("/bucket/source", "/bucket/copy").header("x-amz-tagging", "a=b");
    assert_eq!(
        outcome(&dropped.send(lab.at).await),
        is(400, "InvalidArgument")
    );
    assert_eq!(ask("HEAD", "/bucket/copy").send(lab.at).await.status, 404);
    for key in [
        " ",
        "_",
        "?versionId",
        "a%25b",
        "a+b",
        "ä/🗄",
        "x?versionId=null",
    ] {
        let put = ask("PUT", path("bucket", key)).body(key).send(lab.at).await;
        assert_eq!(put.status, 200);
        let reply = copy(&path("bucket", key), "/bucket/copy")
            .send(lab.at)
            .await;
        assert_eq!(reply.status, 200, "{key}: {}", reply.text());
        assert_eq!(
            ask("GET", "/bucket/copy").send(lab.at).await.body,
            key.as_bytes()
        );
    }
}

/// A copy into a bucket at a higher label is a copy by value, with a key of that label. Nothing can be copied to a
/// lower label, and a source that the caller may not read does not exist for it.
/// Method: a higher key copies up, and may not copy down; a lower key does not see a higher source.
#[tokio::test]
async fn copies_go_only_to_higher_labels() {
    let lab = Lab::new().await;
    let body = source(&lab, 2 * MIB).await;
    let high = |mut ask: Ask| {
        ask.access_key = HIGH_KEY.into();
        ask
    };
    assert_eq!(high(ask("PUT", "/above")).send(lab.at).await.status, 200);
    let up = high(copy("/bucket/source", "/above/copy"))
        .send(lab.at)
        .await;
    assert_eq!(up.status, 200, "{}", up.text());
    assert!(high(ask("GET", "/above/copy")).send(lab.at).await.body == body);
    let down = high(copy("/above/copy", "/bucket/down")).send(lab.at).await;
    assert_eq!(outcome(&down), is(403, "AccessDenied"));
    let unseen = copy("/above/copy", "/bucket/down").send(lab.at).await;
    assert_eq!(outcome(&unseen), is(404, "NoSuchBucket"));
}

/// Ranges of objects can become parts, also across the parts of the source.
/// Method: an upload from ranges around the borders of another upload's parts, with lengths that can be shared and that
/// cannot, and with and without a chosen checksum.
#[tokio::test]
async fn ranges_become_parts() {
    let lab = Lab::new().await;
    let id = lab.begin("source", &[]).await;
    let first = noise(5 * MIB + 3);
    let second = noise(2 * MIB);
    let tags = [
        lab.put("source", &id, 1, &first).await,
        lab.put("source", &id, 2, &second).await,
    ];
    let parts = [(1, tags[0].as_str()), (2, tags[1].as_str())];
    assert_eq!(
        lab.complete("source", &id, &parts)
            .send(lab.at)
            .await
            .status,
        200
    );
    let whole = [first, second].concat();
    let end = whole.len() - 1;

    for choice in [vec![], vec![("x-amz-checksum-algorithm", "SHA256")]] {
        let id = lab.begin("copy", &choice).await;
        let mut parts = Vec::new();
        let mut expected = Vec::new();
        let ranges = [
            (0, 5 * MIB + 2),
            (1, 6 * MIB),
            (5 * MIB - 1, end),
            (end, end),
        ];
        // Every part except the last needs 5 MiB, so the third one is left out unless it is the last.
        for (number, (from, to)) in (1..).zip(ranges) {
            let part = lab
                .part("copy", &id, number)
                .header("x-amz-copy-source", "bucket/source")
                .header("x-amz-copy-source-range", &format!("bytes={from}-{to}"));
            let reply = part.send(lab.at).await;
            assert_eq!(reply.status, 200, "{from}-{to}: {}", reply.text());
            let sums = reply.all("ChecksumSHA256").len();
            assert_eq!(sums, choice.len(), "{from}-{to}");
            if number != 3 {
                parts.push((number, reply.all("ETag").remove(0)));
                expected.extend_from_slice(&whole[from..=to]);
            }
        }
        let parts: Vec<_> = parts.iter().map(|(n, tag)| (*n, tag.as_str())).collect();
        let reply = lab.complete("copy", &id, &parts).send(lab.at).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
        assert!(lab.get("copy").await.body == expected, "{choice:?}");
    }
    let id = lab.begin("copy", &[]).await;
    let part = || {
        lab.part("copy", &id, 1)
            .header("x-amz-copy-source", "bucket/source")
    };
    for (range, status, code) in [
        (format!("bytes=0-{}", end + 1), 416, "InvalidRange"),
        ("bytes=5-".to_owned(), 400, "InvalidArgument"),
        ("0-2".to_owned(), 400, "InvalidArgument"),
        ("bytes=0-2,3-5".to_owned(), 400, "InvalidArgument"),
    ] {
        let reply = part()
            .header("x-amz-copy-source-range", &range)
            .send(lab.at)
            .await;
        assert_eq!(outcome(&reply), is(status, code), "{range}");
    }
    let all = part().send(lab.at).await;
    let etag = all.all("ETag").remove(0);
    let reply = lab.complete("copy", &id, &[(1, &etag)]).send(lab.at).await;
    assert_eq!(reply.status, 200);
    assert!(lab.get("copy").await.body == whole);
    let copied = copy("/bucket/source", "/bucket/whole").send(lab.at).await;
    let head = ask("HEAD", "/bucket/source").send(lab.at).await;
    assert_eq!(copied.all("ETag"), [head.header("etag").expect("an ETag")]);
    assert!(lab.get("whole").await.body == whole);
}

/// An unsigned header never turns an upload into a copy. Otherwise the holder of a signed request could read what its
/// signer may read (GHSA-g8w9-qw9q-fghr, GHSA-xm99-m3gq-83g8).
/// Method: add every header of a copy to requests that are signed in headers and in URLs, for objects and for parts. A
/// signed header does not cover another one.
#[tokio::test]
async fn unsigned_headers_copy_nothing() {
    let lab = Lab::new().await;
    source(&lab, 100).await;
    let id = lab.begin("target", &[]).await;
    let put = ask("PUT", "/bucket/target").body("mine");
    let part = lab.part("target", &id, 1).body("mine");
    for request in [put, part] {
        for added in [
            "x-amz-copy-source: /bucket/source",
            "X-AMZ-COPY-SOURCE: /bucket/source",
            "x-amz-metadata-directive: REPLACE",
            "x-amz-copy-source-range: bytes=0-1",
            "x-amz-tagging: a=b",
            "x-amz-meta-a: b",
            "x-amz-checksum-crc32: AAAAAA==",
            "x-amz-acl: private",
        ] {
            for head in [request.head(lab.at, &now()).0, request.presigned(lab.at)] {
                let head = head.replacen("\r\n", &format!("\r\n{added}\r\n"), 1);
                let reply = exchange(lab.at, head.as_bytes(), b"mine").await;
                assert_eq!(outcome(&reply), is(403, "AccessDenied"), "{head}");
            }
        }
        let added =
            request
                .presigned(lab.at)
                .replacen('?', "?x-amz-copy-source=%2Fbucket%2Fsource&", 1);
        let reply = exchange(lab.at, added.as_bytes(), b"mine").await;
        assert_eq!(outcome(&reply), is(403, "SignatureDoesNotMatch"));
    }
    let signed = copy("/bucket/source", "/bucket/target")
        .head(lab.at, &now())
        .0;
    let other = signed.replace("/bucket/source", "/bucket/sauce!");
    let reply = exchange(lab.at, other.as_bytes(), b"").await;
    assert_eq!(outcome(&reply), is(403, "SignatureDoesNotMatch"));
    let twice = signed.replacen(
        "x-amz-copy-source:",
        "x-amz-copy-source: /bucket/other\r\nx-amz-copy-source:",
        1,
    );
    let reply = exchange(lab.at, twice.as_bytes(), b"").await;
    assert_eq!(reply.status, 403, "{}", reply.text());
    assert_eq!(ask("HEAD", "/bucket/target").send(lab.at).await.status, 404);
    let listed = ask("GET", "/bucket/target").query("uploadId", &id);
    assert_eq!(listed.send(lab.at).await.all("Part").len(), 0);
}
