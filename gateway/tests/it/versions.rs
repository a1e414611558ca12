//! Versions of objects, in buckets that keep them.

use crate::cluster::World;
use crate::wire::{Ask, Reply, ask};
use std::net::SocketAddr;

pub(crate) const KEY: &str = "/bucket/key";
/// An id that no version has.
const ABSENT: &str = "abababababababababababababababab";

/// A gateway whose metadata service keeps versions, with an unversioned bucket.
pub(crate) async fn world() -> World {
    let world = World::new().await;
    let made = ask("PUT", "/bucket").send(world.address).await;
    assert_eq!(made.status, 200);
    world
}

pub(crate) async fn set_versioning(at: SocketAddr, status: &str) {
    let document =
        format!("<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>");
    let set = ask("PUT", "/bucket").query("versioning", "").body(document);
    let reply = set.send(at).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
}

/// Uploads a version, and returns its id.
pub(crate) async fn put(at: SocketAddr, path: &str, body: &str) -> String {
    let reply = ask("PUT", path).body(body).send(at).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
    version(&reply)
}

/// The id in a response; empty without one.
pub(crate) fn version(reply: &Reply) -> String {
    reply
        .header("x-amz-version-id")
        .unwrap_or_default()
        .to_owned()
}

pub(crate) fn named(method: &'static str, path: &str, version: &str) -> Ask {
    ask(method, path).query("versionId", version)
}

pub(crate) fn outcome(reply: &Reply) -> (u16, String) {
    (reply.status, reply.code())
}

pub(crate) fn is(status: u16, code: &str) -> (u16, String) {
    (status, code.to_owned())
}

/// Ids and `IsLatest` of all versions and delete markers, sorted.
pub(crate) async fn listed(at: SocketAddr) -> Vec<(String, String)> {
    let list = ask("GET", "/bucket").query("versions", "").send(at).await;
    let latest = list.all("IsLatest");
    let mut all: Vec<_> = list.all("VersionId").into_iter().zip(latest).collect();
    all.sort();
    all
}

/// The parameters that lead to the next page of a listing. None: this was the last one.
pub(crate) fn next_markers(page: &Reply) -> Vec<(&'static str, String)> {
    let next = [
        ("key-marker", "NextKeyMarker"),
        ("version-id-marker", "NextVersionIdMarker"),
    ];
    let next = next.into_iter();
    let next: Vec<_> = next
        .filter_map(|(name, element)| Some((name, page.all(element).pop()?)))
        .collect();
    assert_eq!(page.all("IsTruncated"), [(!next.is_empty()).to_string()]);
    next
}

/// Each version can be read by its id until it is deleted. A delete marker hides the object, and no longer after the
/// marker was deleted.
/// Method: two versions and a marker; then remove the marker and the newer version.
#[tokio::test]
async fn versions_are_kept() {
    let world = world().await;
    let at = world.address;
    assert_eq!(put(at, KEY, "zero").await, "");
    set_versioning(at, "Enabled").await;
    let one = put(at, KEY, "one").await;
    let two = put(at, KEY, "twoo").await;
    for (id, body) in [("null", "zero"), (&one, "one"), (&two, "twoo")] {
        let get = named("GET", KEY, id).send(at).await;
        assert_eq!((get.text(), version(&get).as_str()), (body, id));
        let head = named("HEAD", KEY, id).send(at).await;
        let length = body.len().to_string();
        assert_eq!(head.header("content-length"), Some(length.as_str()));
        assert_eq!(version(&head), id);
        let range = named("GET", KEY, id)
            .header("range", "bytes=1-1")
            .send(at)
            .await;
        assert_eq!(range.text(), &body[1..2]);
    }
    assert_eq!(version(&ask("GET", KEY).send(at).await), two);

    let deleted = ask("DELETE", KEY).send(at).await;
    assert_eq!(
        (deleted.status, deleted.header("x-amz-delete-marker")),
        (204, Some("true"))
    );
    let marker = version(&deleted);
    for method in ["GET", "HEAD"] {
        let hidden = ask(method, KEY).send(at).await;
        assert_eq!((hidden.status, version(&hidden)), (404, marker.clone()));
        assert_eq!(hidden.header("x-amz-delete-marker"), Some("true"));
        let refused = named(method, KEY, &marker).send(at).await;
        assert_eq!(
            (refused.status, refused.header("allow")),
            (405, Some("DELETE"))
        );
        assert_eq!(refused.header("x-amz-delete-marker"), Some("true"));
        assert!(refused.header("last-modified").is_some());
    }
    assert_eq!(ask("GET", KEY).send(at).await.code(), "NoSuchKey");
    assert_eq!(
        named("GET", KEY, &marker).send(at).await.code(),
        "MethodNotAllowed"
    );
    let objects = ask("GET", "/bucket").send(at).await;
    assert_eq!(objects.all("Key"), [""; 0]);
    let no = || "false".to_owned();
    let mut expected = vec![
        ("null".to_owned(), no()),
        (one.clone(), no()),
        (two.clone(), no()),
        (marker.clone(), "true".to_owned()),
    ];
    expected.sort();
    assert_eq!(listed(at).await, expected);
    assert_eq!(
        outcome(&ask("DELETE", "/bucket").send(at).await),
        is(409, "BucketNotEmpty")
    );

    let removed = named("DELETE", KEY, &marker).send(at).await;
    assert_eq!((removed.status, version(&removed)), (204, marker));
    assert_eq!(removed.header("x-amz-delete-marker"), Some("true"));
    assert_eq!(ask("GET", KEY).send(at).await.text(), "twoo");
    let removed = named("DELETE", KEY, &two).send(at).await;
    assert_eq!(
        (removed.status, removed.header("x-amz-delete-marker")),
        (204, None)
    );
    assert_eq!(ask("GET", KEY).send(at).await.text(), "one");
    assert_eq!(
        outcome(&named("GET", KEY, &two).send(at).await),
        is(404, "NoSuchVersion")
    );
}

/// An id that no version can have is refused. A missing version is not found, and deleting it succeeds.
/// Method: each operation that takes an id, in an unversioned bucket and in one that keeps versions.
#[tokio::test]
async fn missing_versions_are_reported() {
    let world = world().await;
    let at = world.address;
    put(at, KEY, "x").await;
    for state in ["", "Enabled", "Suspended"] {
        if !state.is_empty() {
            set_versioning(at, state).await;
        }
        for (method, subresource) in [
            ("GET", ""),
            ("GET", "acl"),
            ("GET", "tagging"),
            ("DELETE", "tagging"),
        ] {
            let asked = |version| match subresource {
                "" => named(method, KEY, version),
                name => named(method, KEY, version).query(name, ""),
            };
            for (id, status, code) in [
                ("7", 400, "InvalidArgument"),
                (ABSENT, 404, "NoSuchVersion"),
            ] {
                let reply = asked(id).send(at).await;
                assert_eq!(
                    outcome(&reply),
                    is(status, code),
                    "{state} {method} {subresource} {id}"
                );
            }
            let there = asked("null").send(at).await;
            assert!(
                [200, 204].contains(&there.status),
                "{state} {method} {subresource}"
            );
        }
        assert_eq!(
            outcome(&named("DELETE", KEY, "7").send(at).await),
            is(400, "InvalidArgument")
        );
        assert_eq!(named("DELETE", KEY, ABSENT).send(at).await.status, 204);
        assert_eq!(ask("GET", KEY).send(at).await.text(), "x");
    }
}

/// DeleteObjects creates and removes delete markers, and says which.
/// Method: an object without a version, then its marker and its version by their ids.
#[tokio::test]
async fn many_versions_are_deleted_at_once() {
    let world = world().await;
    let at = world.address;
    set_versioning(at, "Enabled").await;
    let object = put(at, KEY, "x").await;
    let delete = |objects: String| {
        let document = format!("<Delete>{objects}</Delete>");
        ask("POST", "/bucket").query("delete", "").body(document)
    };
    let hidden = delete("<Object><Key>key</Key></Object>".into())
        .send(at)
        .await;
    assert_eq!(hidden.all("DeleteMarker"), ["true"], "{}", hidden.text());
    assert_eq!(hidden.all("VersionId"), [""; 0]);
    let marker = hidden.all("DeleteMarkerVersionId").pop().expect("an id");
    let one = |id: &str| format!("<Object><Key>key</Key><VersionId>{id}</VersionId></Object>");
    let removed = delete(one(&marker) + &one(&object) + &one(ABSENT))
        .send(at)
        .await;
    assert_eq!(removed.all("DeleteMarkerVersionId"), [marker.as_str()]);
    assert_eq!(
        removed.all("VersionId"),
        [marker, object, ABSENT.to_owned()]
    );
    assert_eq!(listed(at).await, []);
    assert_eq!(ask("DELETE", "/bucket").send(at).await.status, 204);
}

/// Each version has its own tags and attributes.
/// Method: set and delete the tags of an older version; read the attributes of both.
#[tokio::test]
async fn versions_have_their_own_tags() {
    let world = world().await;
    let at = world.address;
    set_versioning(at, "Enabled").await;
    let old = put(at, KEY, "older").await;
    let new = put(at, KEY, "new").await;
    let document = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    let tagged = named("PUT", KEY, &old)
        .query("tagging", "")
        .body(document)
        .send(at)
        .await;
    assert_eq!((tagged.status, version(&tagged)), (200, old.clone()));
    for (id, tags, size) in [(&old, 1, "5"), (&new, 0, "3")] {
        let get = named("GET", KEY, id).query("tagging", "").send(at).await;
        assert_eq!((get.all("Tag").len(), version(&get)), (tags, id.clone()));
        let attributes = named("GET", KEY, id).query("attributes", "");
        let attributes = attributes
            .header("x-amz-object-attributes", "ObjectSize")
            .send(at)
            .await;
        assert_eq!(attributes.all("ObjectSize"), [size]);
        assert_eq!(version(&attributes), *id);
    }
    let removed = named("DELETE", KEY, &old)
        .query("tagging", "")
        .send(at)
        .await;
    assert_eq!((removed.status, version(&removed)), (204, old.clone()));
    let none = named("GET", KEY, &old).query("tagging", "").send(at).await;
    assert_eq!(none.all("Tag").len(), 0);
}

/// A copy can have any version as its source, also one of the object that it replaces. A delete marker cannot be
/// copied.
/// Method: restore an older version after the object was deleted; copy the marker by its id.
#[tokio::test]
async fn versions_are_restored_by_copies() {
    let world = world().await;
    let at = world.address;
    set_versioning(at, "Enabled").await;
    let old = put(at, KEY, "old").await;
    put(at, KEY, "new").await;
    let marker = version(&ask("DELETE", KEY).send(at).await);
    let copy = |id: &str| {
        let source = format!("{KEY}?versionId={id}");
        ask("PUT", KEY).header("x-amz-copy-source", &source)
    };
    assert_eq!(
        outcome(&copy(&marker).send(at).await),
        is(400, "InvalidRequest")
    );
    assert_eq!(
        outcome(&copy(ABSENT).send(at).await),
        is(404, "NoSuchVersion")
    );
    let current = ask("PUT", "/bucket/other").header("x-amz-copy-source", KEY);
    assert_eq!(outcome(&current.send(at).await), is(404, "NoSuchKey"));
    let restored = copy(&old).send(at).await;
    assert_eq!(restored.status, 200, "{}", restored.text());
    assert_eq!(
        restored.header("x-amz-copy-source-version-id"),
        Some(old.as_str())
    );
    let get = ask("GET", KEY).send(at).await;
    assert_eq!((get.text(), version(&get)), ("old", version(&restored)));
    assert_ne!(version(&restored), old);
}

/// Conditions are about the current version. A delete marker counts as no object.
/// Method: conditional uploads before and after a deletion. Then delete the hidden version under a condition that
/// requires an object, and under one that holds without any.
#[tokio::test]
async fn delete_markers_count_as_no_object() {
    let world = world().await;
    let at = world.address;
    set_versioning(at, "Enabled").await;
    let first = put(at, KEY, "x").await;
    let create = || ask("PUT", KEY).header("if-none-match", "*").body("y");
    assert_eq!(
        outcome(&create().send(at).await),
        is(412, "PreconditionFailed")
    );
    ask("DELETE", KEY).send(at).await;
    let replace = ask("PUT", KEY).header("if-match", "*").body("y");
    assert_eq!(outcome(&replace.send(at).await), is(404, "NoSuchKey"));
    let remove = |name, value| named("DELETE", KEY, &first).header(name, value);
    let refused = remove("if-match", "*").send(at).await;
    assert_eq!(outcome(&refused), is(404, "NoSuchKey"));
    assert_eq!(named("GET", KEY, &first).send(at).await.text(), "x");
    let removed = remove("x-amz-if-match-size", "999").send(at).await;
    assert_eq!((removed.status, version(&removed)), (204, first.clone()));
    let gone = named("GET", KEY, &first).send(at).await;
    assert_eq!(outcome(&gone), is(404, "NoSuchVersion"));
    assert_eq!(create().send(at).await.status, 200);
}

/// Every version and delete marker is on exactly one page.
/// Method: read all pages, for each page size, with and without a prefix and a delimiter.
#[tokio::test]
async fn pages_cover_all_versions_once() {
    let world = world().await;
    let at = world.address;
    put(at, "/bucket/a", "0").await;
    set_versioning(at, "Enabled").await;
    for key in ["a", "b/x", "b/y", "c"] {
        let path = format!("/bucket/{key}");
        put(at, &path, "1").await;
        put(at, &path, "2").await;
        ask("DELETE", path).send(at).await;
    }
    for (prefix, delimiter, entries) in [("", "", 13), ("", "/", 8), ("b/", "/", 6), ("d", "", 0)] {
        for size in 1..=14 {
            let mut seen = Vec::new();
            let mut markers: Vec<(&str, String)> = Vec::new();
            loop {
                let list = ask("GET", "/bucket")
                    .query("versions", "")
                    .query("prefix", prefix)
                    .query("delimiter", delimiter)
                    .query("max-keys", &size.to_string());
                let list = markers
                    .iter()
                    .fold(list, |list, (name, value)| list.query(name, value));
                let page = list.send(at).await;
                assert_eq!(page.status, 200, "{}", page.text());
                let found = page.all("VersionId").len() + page.all("CommonPrefixes").len();
                assert!(found <= size);
                seen.extend(page.all("VersionId").into_iter().zip(page.all("Key")));
                seen.extend(
                    page.all("CommonPrefixes")
                        .into_iter()
                        .map(|prefix| (prefix, String::new())),
                );
                markers = next_markers(&page);
                if markers.is_empty() {
                    break;
                }
            }
            let count = seen.len();
            seen.sort();
            seen.dedup();
            assert_eq!(
                (seen.len(), count),
                (entries, entries),
                "{prefix} {delimiter} by {size}"
            );
        }
    }
}
