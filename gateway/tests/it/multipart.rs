//! Multipart uploads.

use crate::cluster::{FOREIGN_KEY, World};
use crate::notifications::PATIENCE;
use crate::wire::{Ask, Reply, ask, exchange, now, signed_chunks};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const MIB: usize = 1 << 20;
/// The smallest length of a part that is not the last.
const PART: usize = 5 * MIB;

/// A bucket, and a client for uploads into it.
pub(crate) struct Lab {
    /// Keeps the gateway running.
    pub(crate) world: World,
    pub(crate) at: SocketAddr,
}

impl Lab {
    pub(crate) async fn new() -> Self {
        Self::on(World::new().await).await
    }

    pub(crate) async fn on(world: World) -> Self {
        let at = world.address;
        assert_eq!(ask("PUT", "/bucket").send(at).await.status, 200);
        Self { world, at }
    }

    pub(crate) async fn begin(&self, key: &str, headers: &[(&str, &str)]) -> String {
        let mut create = ask("POST", format!("/bucket/{key}")).query("uploads", "");
        for (name, value) in headers {
            create = create.header(name, value);
        }
        let reply = create.send(self.at).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
        assert_eq!(reply.all("Key"), [key]);
        reply.all("UploadId").remove(0)
    }

    pub(crate) fn part(&self, key: &str, id: &str, number: u32) -> Ask {
        ask("PUT", format!("/bucket/{key}"))
            .query("partNumber", &number.to_string())
            .query("uploadId", id)
    }

    /// Uploads a part, and returns its ETag.
    pub(crate) async fn put(&self, key: &str, id: &str, number: u32, body: &[u8]) -> String {
        let reply = self.part(key, id, number).body(body).send(self.at).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
        reply.header("etag").expect("an ETag").to_owned()
    }

    pub(crate) fn complete(&self, key: &str, id: &str, parts: &[(u32, &str)]) -> Ask {
        let part = |(number, etag): &(u32, &str)| {
            format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
        };
        let parts: String = parts.iter().map(part).collect();
        let document = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        ask("POST", format!("/bucket/{key}"))
            .query("uploadId", id)
            .body(document)
    }

    pub(crate) async fn get(&self, key: &str) -> Reply {
        ask("GET", format!("/bucket/{key}"))
            .header("x-amz-checksum-mode", "ENABLED")
            .send(self.at)
            .await
    }

    async fn uploads(&self) -> Vec<String> {
        let list = ask("GET", "/bucket").query("uploads", "");
        list.send(self.at).await.all("UploadId")
    }
}

fn outcome(reply: &Reply) -> (u16, String) {
    (reply.status, reply.code())
}

fn is(status: u16, code: &str) -> (u16, String) {
    (status, code.to_owned())
}

/// `length` bytes that differ between parts and positions.
fn noise(seed: u8, length: usize) -> Vec<u8> {
    let bytes = (0..=250).cycle().skip(usize::from(seed) * 7);
    let mut bytes: Vec<u8> = bytes.take(length).collect();
    bytes
        .iter_mut()
        .step_by(1000)
        .for_each(|byte| *byte ^= seed);
    bytes
}

/// A multipart copy may have the headers of CopyObject, which have no meaning for it.
/// Method: an upload with the headers of s3cmd and s3fs-fuse, a tagged part, and a copied part. Headers that have a
/// meaning are refused.
#[tokio::test]
async fn headers_of_a_copy_are_ignored() {
    let lab = Lab::new().await;
    for directive in ["COPY", "REPLACE"] {
        let headers = [
            ("x-amz-metadata-directive", directive),
            ("x-amz-tagging-directive", directive),
            ("x-amz-tagging", "a=b"),
            ("x-amz-meta-colour", "blue"),
        ];
        let id = lab.begin("key", &headers).await;
        let part = lab.part("key", &id, 1).header("x-amz-tagging", "c=d");
        let part = part.body("hello").send(lab.at).await;
        assert_eq!(part.status, 200, "{}", part.text());
        let etag = part.header("etag").expect("an ETag").to_owned();
        let done = lab.complete("key", &id, &[(1, &etag)]).send(lab.at).await;
        assert_eq!(done.status, 200, "{}", done.text());
        let got = lab.get("key").await;
        assert_eq!(got.header("x-amz-meta-colour"), Some("blue"));
        let tags = ask("GET", "/bucket/key").query("tagging", "");
        assert_eq!(tags.send(lab.at).await.all("Key"), ["a"]);
        let copied = lab
            .part("copy", &lab.begin("copy", &[]).await, 1)
            .header("x-amz-copy-source", "/bucket/key")
            .header("x-amz-metadata-directive", directive);
        assert_eq!(copied.send(lab.at).await.status, 200);
    }
    for (name, value) in [
        ("x-amz-copy-source", "/bucket/key"),
        ("x-amz-something-new", "x"),
    ] {
        let begin = ask("POST", "/bucket/key").query("uploads", "");
        let refused = begin.header(name, value).send(lab.at).await;
        assert_eq!(outcome(&refused), is(501, "NotImplemented"), "{name}");
    }
}

/// Parts can arrive in any order, repeatedly, and with any numbers. The object consists of the named parts in the order
/// of their numbers, and has the metadata of the upload.
/// Method: three parts out of order, one of them sent twice, and one that is not named; then ranges around the border
/// of each part.
#[tokio::test]
async fn parts_become_an_object() {
    let lab = Lab::new().await;
    let headers = [
        ("content-type", "text/x-noise"),
        ("x-amz-meta-colour", "blue"),
        ("cache-control", "no-store"),
    ];
    let id = lab.begin("key", &headers).await;
    assert_eq!(lab.uploads().await, [id.as_str()]);
    let (first, second, last) = (noise(1, PART), noise(2, PART + 77), noise(3, 12_345));
    let last_tag = lab.put("key", &id, 10_000, &last).await;
    lab.put("key", &id, 7, &noise(9, PART)).await;
    let second_tag = lab.put("key", &id, 7, &second).await;
    let first_tag = lab.put("key", &id, 2, &first).await;
    lab.put("key", &id, 9, &noise(4, 5)).await;
    assert_eq!(lab.get("key").await.status, 404);

    let parts = [
        (2, first_tag.as_str()),
        (7, second_tag.trim_matches('"')),
        (10_000, last_tag.as_str()),
    ];
    let reply = lab.complete("key", &id, &parts).send(lab.at).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
    let etag = reply.all("ETag").remove(0);
    assert!(etag.ends_with("-3\""), "{etag}");
    assert_eq!(reply.all("ChecksumType"), ["FULL_OBJECT"]);
    let whole = [first, second, last].concat();
    let got = lab.get("key").await;
    assert!(got.body == whole);
    for (name, value) in [
        ("etag", etag.as_str()),
        ("content-type", "text/x-noise"),
        ("cache-control", "no-store"),
        ("x-amz-meta-colour", "blue"),
        ("x-amz-checksum-type", "FULL_OBJECT"),
        (
            "x-amz-checksum-crc64nvme",
            &reply.all("ChecksumCRC64NVME")[0],
        ),
    ] {
        assert_eq!(got.header(name), Some(value), "{name}");
    }
    for border in [PART, 2 * PART + 77, whole.len() - 1] {
        for (first, last) in [
            (border - 1, border),
            (border, border),
            (border - 70_000, border + 10),
            (0, border),
            (PART - 3, border),
        ] {
            let last = last.min(whole.len() - 1);
            let range = format!("bytes={first}-{last}");
            let get = ask("GET", "/bucket/key").header("range", &range);
            let got = get.send(lab.at).await;
            assert_eq!(got.status, 206, "{range}");
            assert!(got.body == whole[first..=last], "{range}");
        }
    }
    assert_eq!(lab.uploads().await, [""; 0]);
    let again = lab.complete("key", &id, &parts).send(lab.at).await;
    assert_eq!((again.status, again.all("ETag")), (200, vec![etag]));
    let other = lab.complete("key", &id, &parts[..1]).send(lab.at).await;
    assert_eq!(outcome(&other), is(400, "InvalidPart"));
    let late = lab.part("key", &id, 3).body("late").send(lab.at).await;
    assert_eq!(outcome(&late), is(404, "NoSuchUpload"));
    ask("PUT", "/bucket/key").body("new").send(lab.at).await;
    let replaced = lab.complete("key", &id, &parts).send(lab.at).await;
    assert_eq!(outcome(&replaced), is(404, "NoSuchUpload"));
}

/// A wrong completion is refused with the code of S3, and the upload stays open.
/// Method: a table of documents for two parts; then the right one.
#[tokio::test]
async fn wrong_completions_change_nothing() {
    let lab = Lab::new().await;
    let id = lab.begin("key", &[]).await;
    let small = lab.put("key", &id, 1, b"small").await;
    let last = lab.put("key", &id, 2, b"last").await;
    let (small, last) = (small.as_str(), last.as_str());
    let other = format!("\"{}\"", "f".repeat(32));
    for (parts, code) in [
        (vec![(1, small), (2, last)], "EntityTooSmall"),
        (vec![(2, last), (1, small)], "InvalidPartOrder"),
        (vec![(1, small), (1, &other)], "InvalidPart"),
        (vec![(1, small), (9999, last)], "InvalidPart"),
        (vec![(1, &other)], "InvalidPart"),
        (vec![(1, last)], "InvalidPart"),
        (vec![(0, small)], "InvalidArgument"),
        (vec![], "MalformedXML"),
    ] {
        let reply = lab.complete("key", &id, &parts).send(lab.at).await;
        assert_eq!(outcome(&reply), is(400, code), "{parts:?}");
    }
    let post = || ask("POST", "/bucket/key").query("uploadId", &id);
    let many = "<Part><PartNumber>1</PartNumber><ETag>a</ETag></Part>".repeat(10_001);
    let many = format!("<CompleteMultipartUpload>{many}</CompleteMultipartUpload>");
    for document in [
        "",
        "<CompleteMultipartUpload>",
        "<Other/>",
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber></Part></CompleteMultipartUpload>",
        "<CompleteMultipartUpload><Part><ETag>a</ETag></Part></CompleteMultipartUpload>",
        &many,
    ] {
        let reply = post().body(document).send(lab.at).await;
        let document = &document[..document.len().min(80)];
        assert_eq!(outcome(&reply), is(400, "MalformedXML"), "{document}");
    }
    let long = post().body(vec![b' '; 5 * MIB]).send(lab.at).await;
    assert_eq!(outcome(&long), is(400, "EntityTooLarge"));
    let complete = |parts: &[(u32, &str)]| lab.complete("key", &id, parts);
    let wrong = complete(&[(1, small)]).header("content-md5", "1B2M2Y8AsgTpgAmY7PhCfg==");
    assert_eq!(outcome(&wrong.send(lab.at).await), is(400, "BadDigest"));
    for (name, value, code) in [
        ("x-amz-mp-object-size", "6", "InvalidRequest"),
        ("x-amz-checksum-crc64nvme", "AAAAAAAAAAA=", "BadDigest"),
        ("x-amz-checksum-crc64nvme", "bad", "BadDigest"),
        (
            "x-amz-checksum-sha1",
            "AAAAAAAAAAAAAAAAAAAAAAAAAAA=",
            "InvalidRequest",
        ),
        ("x-amz-checksum-type", "COMPOSITE", "InvalidRequest"),
    ] {
        let reply = complete(&[(1, small)])
            .header(name, value)
            .send(lab.at)
            .await;
        assert_eq!(outcome(&reply), is(400, code), "{name}");
    }
    assert_eq!(ask("GET", "/bucket").send(lab.at).await.all("Key"), [""; 0]);
    let good = complete(&[(1, small)])
        .header("x-amz-mp-object-size", "5")
        .send(lab.at)
        .await;
    assert_eq!(good.status, 200, "{}", good.text());
    assert_eq!(lab.get("key").await.body, b"small");
}

/// A request for an unknown upload is answered `NoSuchUpload`.
/// Method: every operation with malformed ids, and with the id of an upload for another key.
#[tokio::test]
async fn unknown_uploads_are_not_found() {
    let lab = Lab::new().await;
    let other = lab.begin("other", &[]).await;
    let gone = "0".repeat(32);
    for id in ["abc1234def", "../..", "", &gone, &other] {
        for request in [
            lab.part("key", id, 1).body("x"),
            lab.part("key", id, 1)
                .header("x-amz-copy-source", "/bucket/source"),
            lab.complete("key", id, &[(1, "1234")]),
            ask("GET", "/bucket/key").query("uploadId", id),
            ask("DELETE", "/bucket/key").query("uploadId", id),
        ] {
            let reply = request.send(lab.at).await;
            assert_eq!(
                outcome(&reply),
                is(404, "NoSuchUpload"),
                "{} {id}",
                request.method
            );
        }
    }
    for number in ["0", "10001", "-1"] {
        let part = ask("PUT", "/bucket/other")
            .query("partNumber", number)
            .query("uploadId", &other)
            .body("x");
        let reply = part.send(lab.at).await;
        assert_eq!(outcome(&reply), is(400, "InvalidArgument"), "{number}");
    }
}

/// An aborted upload is removed. Its parts are not listed, no part can be added, and the object with this key does not
/// change.
/// Method: abort an upload with one part, for an existing object.
#[tokio::test]
async fn aborted_uploads_are_gone() {
    let lab = Lab::new().await;
    ask("PUT", "/bucket/key").body("old").send(lab.at).await;
    let id = lab.begin("key", &[]).await;
    let etag = lab.put("key", &id, 1, &noise(1, 100_000)).await;
    let abort = || ask("DELETE", "/bucket/key").query("uploadId", &id);
    assert_eq!(abort().send(lab.at).await.status, 204);
    assert_eq!(
        outcome(&abort().send(lab.at).await),
        is(404, "NoSuchUpload")
    );
    assert_eq!(lab.uploads().await, [""; 0]);
    let reply = lab.complete("key", &id, &[(1, &etag)]).send(lab.at).await;
    assert_eq!(outcome(&reply), is(404, "NoSuchUpload"));
    assert_eq!(lab.get("key").await.body, b"old");
    ask("DELETE", "/bucket/key").send(lab.at).await;
    lab.begin("key", &[]).await;
    assert_eq!(ask("DELETE", "/bucket").send(lab.at).await.status, 204);
}

/// Parts are listed by number, in pages, with their attributes.
/// Method: five parts in pages of each size; an upload with a chosen checksum.
#[tokio::test]
async fn parts_are_listed() {
    let lab = Lab::new().await;
    let choice = [
        ("x-amz-checksum-algorithm", "SHA256"),
        ("content-type", "a/b"),
    ];
    let id = lab.begin("key", &choice).await;
    let list = || ask("GET", "/bucket/key").query("uploadId", &id);
    let none = list().send(lab.at).await;
    assert_eq!((none.status, none.all("Part").len()), (200, 0));
    let mut tags = Vec::new();
    for number in [9, 2, 4, 30, 11] {
        let etag = lab
            .put("key", &id, number, &noise(1, number as usize))
            .await;
        tags.push((number, etag));
    }
    tags.sort();
    for size in 1..=6 {
        let mut seen = Vec::new();
        let mut marker = "0".to_owned();
        loop {
            let page = list()
                .query("max-parts", &size.to_string())
                .query("part-number-marker", &marker)
                .send(lab.at)
                .await;
            assert_eq!(page.all("MaxParts"), [size.to_string()]);
            assert_eq!(page.all("PartNumberMarker"), [marker.clone()]);
            let numbers = page.all("PartNumber");
            assert!(numbers.len() <= size);
            for (number, etag) in numbers.iter().zip(page.all("ETag")) {
                seen.push((number.parse::<u32>().expect("a number"), etag));
            }
            assert_eq!(page.all("Size"), numbers);
            marker = page.all("NextPartNumberMarker").remove(0);
            if page.all("IsTruncated") == ["false"] {
                break;
            }
        }
        assert_eq!(seen, tags, "pages of {size}");
    }
    let all = list().send(lab.at).await;
    assert_eq!(all.all("ChecksumAlgorithm"), ["SHA256"]);
    assert_eq!(all.all("ChecksumType"), ["COMPOSITE"]);
    assert_eq!(all.all("ChecksumSHA256").len(), 5);
    assert_eq!(all.all("StorageClass"), ["STANDARD"]);
    assert_eq!(all.all("ID").len(), 2);
    let bad = list().query("max-parts", "-1").send(lab.at).await;
    assert_eq!(outcome(&bad), is(400, "InvalidArgument"));
}

/// Open uploads are listed by key, in pages. Those for one key are sorted by age.
/// Method: uploads for several keys, two of them for one; every page size, with a prefix and a delimiter.
#[tokio::test]
async fn uploads_are_listed() {
    let lab = Lab::new().await;
    let mut began = Vec::new();
    for key in ["b/2", "a", "b/1", "c", "b/1", "b/x/y"] {
        began.push((key.to_owned(), lab.begin(key, &[]).await));
    }
    began.sort_by(|a, b| a.0.cmp(&b.0));
    let list = || ask("GET", "/bucket").query("uploads", "");
    for size in 1..=7 {
        let mut seen = Vec::new();
        let (mut key, mut upload) = (String::new(), String::new());
        loop {
            let page = list()
                .query("max-uploads", &size.to_string())
                .query("key-marker", &key)
                .query("upload-id-marker", &upload)
                .send(lab.at)
                .await;
            let keys = page.all("Key");
            assert!(keys.len() <= size);
            seen.extend(keys.into_iter().zip(page.all("UploadId")));
            if page.all("IsTruncated") == ["false"] {
                break;
            }
            key = page.all("NextKeyMarker").remove(0);
            upload = page.all("NextUploadIdMarker").remove(0);
        }
        assert_eq!(seen, began, "pages of {size}");
    }
    let page = list().query("prefix", "b/").query("delimiter", "/");
    let page = page.send(lab.at).await;
    assert_eq!(page.all("Key"), ["b/1", "b/1", "b/2"]);
    assert!(page.text().contains("<Prefix>b/x/</Prefix>"));
    let mut foreign = list();
    foreign.access_key = FOREIGN_KEY.into();
    assert_eq!(foreign.send(lab.at).await.status, 404);
}

/// A listing goes on behind the upload that has ended a page, also once that upload is gone.
/// Method: abort it, and ask until a marker without a position shows that its rows are swept.
#[tokio::test]
async fn a_listing_outlives_its_marker() {
    let lab = Lab::new().await;
    let mut began = Vec::new();
    for _ in 0..4 {
        began.push(lab.begin("key", &[]).await);
    }
    let list = || ask("GET", "/bucket").query("uploads", "");
    let page = list().query("max-uploads", "2").send(lab.at).await;
    let marker = page.all("NextUploadIdMarker").concat();
    let abort = ask("DELETE", "/bucket/key").query("uploadId", &began[1]);
    assert_eq!(abort.send(lab.at).await.status, 204);
    let after = async |marker: &str| {
        let next = list().query("key-marker", "key");
        let page = next.query("upload-id-marker", marker).send(lab.at).await;
        page.all("UploadId")
    };
    let deadline = Instant::now() + PATIENCE;
    while after(&began[1]).await.len() < 3 {
        assert!(Instant::now() < deadline, "the upload is not swept");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(after(&marker).await, began[2..]);
    // A damaged position leaves no upload out.
    assert_eq!(after(&format!("{marker}00")).await, lab.uploads().await);
}

/// Every checksum of S3 is stored for the parts and for the object, in every possible kind.
/// Method: parts with a checksum in a header; a wrong and a right checksum of the object at completion; then HEAD, GET
/// and GetObjectAttributes.
#[tokio::test]
async fn checksums_are_kept() {
    let lab = Lab::new().await;
    let parts = [noise(1, PART), noise(2, 1000)];
    // Computed by Python's zlib, hashlib and awscrt for the same bytes.
    for (name, kind) in [
        ("CRC32", "COMPOSITE"),
        ("CRC32", "FULL_OBJECT"),
        ("CRC32C", "COMPOSITE"),
        ("CRC32C", "FULL_OBJECT"),
        ("CRC64NVME", "FULL_OBJECT"),
        ("SHA1", "COMPOSITE"),
        ("SHA256", "COMPOSITE"),
        ("SHA512", "COMPOSITE"),
        ("XXHASH128", "COMPOSITE"),
    ] {
        let what = format!("{name} {kind}");
        let header = format!("x-amz-checksum-{}", name.to_ascii_lowercase());
        let choice = [
            ("x-amz-checksum-algorithm", name),
            ("x-amz-checksum-type", kind),
        ];
        let id = lab.begin("key", &choice).await;
        let mut sums = Vec::new();
        let mut named = String::new();
        for (number, part) in (1..).zip(&parts) {
            let reply = lab
                .part("key", &id, number)
                .body(&part[..])
                .send(lab.at)
                .await;
            let sum = reply.header(&header).expect("computed").to_owned();
            let wrong = lab.part("key", &id, number).body("x").header(&header, &sum);
            assert_eq!(
                outcome(&wrong.send(lab.at).await),
                is(400, "BadDigest"),
                "{what}"
            );
            let right = lab
                .part("key", &id, number)
                .body(&part[..])
                .header(&header, &sum);
            let right = right.send(lab.at).await;
            assert_eq!(
                (right.status, right.header(&header)),
                (200, Some(sum.as_str()))
            );
            named.push_str(&format!(
                "<Part><PartNumber>{number}</PartNumber><ETag>{}</ETag><Checksum{name}>{sum}</Checksum{name}></Part>",
                right.header("etag").expect("an ETag"),
            ));
            sums.push(sum);
        }
        let list = ask("GET", "/bucket/key").query("uploadId", &id);
        let listed = list.send(lab.at).await.all(&format!("Checksum{name}"));
        assert_eq!(listed, sums, "{what}");
        let another = if name == "SHA1" {
            "x-amz-checksum-crc32"
        } else {
            "x-amz-checksum-sha1"
        };
        let other = lab
            .part("key", &id, 1)
            .body("x")
            .header(another, "AAAAAA==");
        assert_eq!(other.send(lab.at).await.status, 400);

        let document = format!("<CompleteMultipartUpload>{named}</CompleteMultipartUpload>");
        let complete = || {
            let post = ask("POST", "/bucket/key").query("uploadId", &id);
            post.header("x-amz-checksum-type", kind)
                .body(document.clone())
        };
        let wrong = complete().header(&header, &sums[0]).send(lab.at).await;
        assert_eq!(outcome(&wrong), is(400, "BadDigest"), "{what}");
        let swapped = document.replace(&sums[1], &sums[0]);
        let swapped = complete().body(swapped).send(lab.at).await;
        assert_eq!(outcome(&swapped), is(400, "InvalidPart"), "{what}");
        let reply = complete().send(lab.at).await;
        assert_eq!(reply.status, 200, "{what}: {}", reply.text());
        assert_eq!(reply.all("ChecksumType"), [kind]);
        let sum = reply.all(&format!("Checksum{name}")).remove(0);
        let put = ask("PUT", "/bucket/plain")
            .body(parts.concat())
            .header("x-amz-sdk-checksum-algorithm", name);
        // An upload of the same bytes in one piece, with the checksum from the earlier response.
        if kind == "FULL_OBJECT" {
            let plain = put.header(&header, &sum).send(lab.at).await;
            assert_eq!(plain.status, 200, "{what}: {}", plain.text());
        } else {
            let raw: Vec<u8> = sums
                .iter()
                .flat_map(|sum| STANDARD.decode(sum).expect("base64"))
                .collect();
            let (value, count) = sum.split_once('-').expect("how many parts");
            assert_eq!(count, "2", "{what}");
            let put = ask("PUT", "/bucket/plain").body(raw).header(&header, value);
            assert_eq!(put.send(lab.at).await.status, 200, "{what}");
        }
        let again = complete().header(&header, &sum).send(lab.at).await;
        assert_eq!(again.status, 200, "{what}");
        let head = ask("HEAD", "/bucket/key");
        assert_eq!(head.clone().send(lab.at).await.header(&header), None);
        let head = head
            .header("x-amz-checksum-mode", "ENABLED")
            .send(lab.at)
            .await;
        assert_eq!(head.header(&header), Some(sum.as_str()), "{what}");
        assert_eq!(head.header("x-amz-checksum-type"), Some(kind), "{what}");
        let outcome = ask("GET", "/bucket/key")
            .query("attributes", "")
            .header(
                "x-amz-object-attributes",
                "Checksum,ObjectParts,ETag,ObjectSize,StorageClass",
            )
            .send(lab.at)
            .await;
        let mut expected = vec![sum];
        expected.extend(sums);
        assert_eq!(outcome.all(&format!("Checksum{name}")), expected, "{what}");
        assert_eq!(outcome.all("ChecksumType"), [kind]);
        assert_eq!(outcome.all("PartsCount"), ["2"]);
        assert_eq!(outcome.all("ObjectSize"), [(PART + 1000).to_string()]);
        assert_eq!(outcome.all("Size"), [PART.to_string(), "1000".to_owned()]);
        assert_eq!(outcome.all("StorageClass"), ["STANDARD"]);
        let etag = head
            .header("etag")
            .expect("an ETag")
            .trim_matches('"')
            .to_owned();
        assert_eq!(outcome.all("ETag"), [etag], "without quotes, as on S3");
    }
}

/// Parts can arrive in aws-chunks, with a trailer or with signatures.
/// Method: one part of each kind; then one with a changed byte.
#[tokio::test]
async fn parts_come_in_chunks() {
    let lab = Lab::new().await;
    let id = lab
        .begin("key", &[("x-amz-checksum-algorithm", "CRC32")])
        .await;
    for (sum, status) in [("AAAAAA==", 400), ("y/Q5Jg==", 200)] {
        let body = format!("4\r\n1234\r\n5\r\n56789\r\n0\r\nx-amz-checksum-crc32:{sum}\r\n\r\n");
        let part = lab.part("key", &id, 1);
        let reply = part
            .header("content-encoding", "aws-chunked")
            .header("x-amz-decoded-content-length", "9")
            .header("x-amz-trailer", "x-amz-checksum-crc32")
            .payload("STREAMING-UNSIGNED-PAYLOAD-TRAILER")
            .body(body)
            .send(lab.at)
            .await;
        assert_eq!(reply.status, status, "{}", reply.text());
    }
    for (flip, status) in [(true, 403), (false, 200)] {
        let part = lab
            .part("key", &id, 1)
            .header("x-amz-decoded-content-length", "100000")
            .payload("STREAMING-AWS4-HMAC-SHA256-PAYLOAD");
        let date = now();
        let piece = vec![7; 50_000];
        let (_, seed) = part.head(lab.at, &date);
        let mut body = signed_chunks(&part.signer(&date), &seed, &[&piece, &piece]).body;
        if flip {
            body[75_000] ^= 1;
        }
        let part = part.header("content-length", &body.len().to_string());
        let (head, _) = part.head(lab.at, &date);
        let reply = exchange(lab.at, head.as_bytes(), &body).await;
        assert_eq!(reply.status, status, "{}", reply.text());
    }
    let listed = ask("GET", "/bucket/key").query("uploadId", &id);
    assert_eq!(listed.send(lab.at).await.all("Size"), ["100000"]);
}

/// A completion can be conditional. After several concurrent completions, there is one complete object.
/// Method: If-None-Match and If-Match for an existing, a missing and a deleted object; then concurrent completions.
#[tokio::test]
async fn completions_are_conditional() {
    let lab = Lab::new().await;
    let mut last = String::new();
    for (name, value, status, code) in [
        ("if-match", "*", 404, "NoSuchKey"),
        ("if-match", "badetag", 404, "NoSuchKey"),
        ("if-none-match", "*", 200, ""),
        ("if-none-match", "*", 412, "PreconditionFailed"),
        ("if-none-match", "LAST", 412, "PreconditionFailed"),
        ("if-none-match", "badetag", 200, ""),
        ("if-match", "badetag", 412, "PreconditionFailed"),
        ("if-match", "LAST", 200, ""),
        ("if-match", "*", 200, ""),
    ] {
        let id = lab.begin("key", &[]).await;
        let etag = lab.put("key", &id, 1, b"abc").await;
        let value = if value == "LAST" {
            last.as_str()
        } else {
            value
        };
        let complete = lab.complete("key", &id, &[(1, &etag)]);
        let reply = complete.header(name, value).send(lab.at).await;
        assert_eq!(outcome(&reply), is(status, code), "{name}: {value}");
        if status == 200 {
            last = reply.all("ETag").remove(0);
        }
    }
    let mut racers = Vec::new();
    for seed in 0..6 {
        let id = lab.begin("raced", &[]).await;
        let etag = lab.put("raced", &id, 1, &noise(seed, 5000)).await;
        racers.push(lab.complete("raced", &id, &[(1, &etag)]));
    }
    let racing = racers.iter().map(|complete| {
        let complete = complete.clone().header("if-none-match", "*");
        async move { complete.send(lab.at).await.status }
    });
    let statuses = futures::future::join_all(racing).await;
    let won = statuses.iter().filter(|status| **status == 200).count();
    assert_eq!(won, 1, "{statuses:?}");
    assert!(statuses.iter().all(|status| matches!(status, 200 | 412)));
}

/// An upload with an unsupported header, or with headers that contradict each other, is refused.
/// Method: a table of headers.
#[tokio::test]
async fn uploads_are_done_or_refused() {
    let lab = Lab::new().await;
    for (headers, status, code) in [
        (
            vec![("x-amz-checksum-type", "COMPOSITE")],
            400,
            "InvalidRequest",
        ),
        (
            vec![("x-amz-checksum-algorithm", "ROT13")],
            400,
            "InvalidRequest",
        ),
        (
            vec![
                ("x-amz-checksum-algorithm", "SHA512"),
                ("x-amz-checksum-type", "FULL_OBJECT"),
            ],
            400,
            "InvalidRequest",
        ),
        (
            vec![
                ("x-amz-checksum-algorithm", "SHA1"),
                ("x-amz-checksum-type", "FULL_OBJECT"),
            ],
            400,
            "InvalidRequest",
        ),
        (vec![("x-amz-tagging", "a=1&a=2")], 400, "InvalidArgument"),
        (
            vec![("x-amz-storage-class", "GLACIER")],
            501,
            "NotImplemented",
        ),
        (
            vec![("x-amz-copy-source", "/bucket/key")],
            501,
            "NotImplemented",
        ),
        (
            vec![("x-amz-server-side-encryption", "aws:kms:dsse")],
            501,
            "NotImplemented",
        ),
    ] {
        let mut create = ask("POST", "/bucket/key").query("uploads", "");
        for (name, value) in &headers {
            create = create.header(name, value);
        }
        let reply = create.send(lab.at).await;
        assert_eq!(outcome(&reply), is(status, code), "{headers:?}");
    }
    assert_eq!(lab.uploads().await, [""; 0]);
    let id = lab.begin("key", &[("x-amz-tagging", "a=1&b=2")]).await;
    let etag = lab.put("key", &id, 1, b"tagged").await;
    let reply = lab.complete("key", &id, &[(1, &etag)]).send(lab.at).await;
    assert_eq!(reply.status, 200);
    let tags = ask("GET", "/bucket/key")
        .query("tagging", "")
        .send(lab.at)
        .await;
    assert_eq!(tags.all("Value"), ["1", "2"]);
}
