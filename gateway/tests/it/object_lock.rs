//! Object lock over HTTP.

use crate::cluster::{OTHER_KEY, World};
use crate::multipart::Lab;
use crate::versions::{KEY, is, named, outcome, put, set_versioning, version, world};
use crate::wire::{Ask, Reply, ask};
use std::net::SocketAddr;

const FAR: &str = "2130-01-01T00:00:00.000Z";
const FARTHER: &str = "2131-01-01T00:00:00.000Z";
/// The MD5 of `x`.
const MD5: &str = "ndTkYSaMgDT1yFZOFVxnpg==";

/// A gateway with a bucket that has an object lock.
async fn locked_world() -> World {
    let world = World::new().await;
    let create = ask("PUT", "/bucket").header("x-amz-bucket-object-lock-enabled", "true");
    let made = create.send(world.address).await;
    assert_eq!(made.status, 200, "{}", made.text());
    world
}

fn configuration(rule: &str) -> String {
    format!(
        "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}</ObjectLockConfiguration>"
    )
}

fn retention(mode: &str, until: &str) -> String {
    format!("<Retention><Mode>{mode}</Mode><RetainUntilDate>{until}</RetainUntilDate></Retention>")
}

fn bypassing(ask: Ask) -> Ask {
    ask.header("x-amz-bypass-governance-retention", "true")
}

fn retained(path: &str, mode: &str) -> Ask {
    ask("PUT", path)
        .body("x")
        .header("content-md5", MD5)
        .header("x-amz-object-lock-mode", mode)
        .header("x-amz-object-lock-retain-until-date", FAR)
}

async fn retain(at: SocketAddr, version: &str, mode: &str, until: &str, bypass: bool) -> Reply {
    let put = named("PUT", KEY, version)
        .query("retention", "")
        .body(retention(mode, until));
    let put = if bypass { bypassing(put) } else { put };
    put.send(at).await
}

/// The lock headers of a response: mode, date, hold.
fn lock_of(reply: &Reply) -> [Option<&str>; 3] {
    ["mode", "retain-until-date", "legal-hold"]
        .map(|name| reply.header(&format!("x-amz-object-lock-{name}")))
}

/// A bucket gets an object lock when it is created, or later if it keeps versions. It never loses it, and keeps
/// versions from then on.
/// Method: read the configuration after each change.
#[tokio::test]
async fn buckets_are_locked_for_good() {
    let world = world().await;
    let at = world.address;
    let set = |document: String| {
        ask("PUT", "/bucket")
            .query("object-lock", "")
            .body(document)
    };
    let get = || ask("GET", "/bucket").query("object-lock", "");
    let rule =
        "<Rule><DefaultRetention><Days>1</Days><Mode>GOVERNANCE</Mode></DefaultRetention></Rule>";
    let missing = is(404, "ObjectLockConfigurationNotFoundError");
    assert_eq!(outcome(&get().send(at).await), missing);
    let needs_versions = is(409, "InvalidBucketState");
    let early = set(configuration(rule)).send(at).await;
    assert_eq!(outcome(&early), needs_versions);
    set_versioning(at, "Suspended").await;
    let early = set(configuration(rule)).send(at).await;
    assert_eq!(outcome(&early), needs_versions);
    set_versioning(at, "Enabled").await;
    for rule in [rule, ""] {
        let locked = set(configuration(rule)).send(at).await;
        assert_eq!(locked.status, 200, "{}", locked.text());
        let read = get().send(at).await;
        assert!(
            read.text().contains(&configuration(rule)),
            "{}",
            read.text()
        );
    }
    // As an editor saves it.
    let document = configuration("").replace("><", ">\r\n  <");
    let saved = set(format!("\u{feff}<?xml version=\"1.0\"?>\r\n{document}\r\n"));
    let saved = saved.send(at).await;
    assert_eq!(saved.status, 200, "{}", saved.text());
    let suspend = "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>";
    let suspend = ask("PUT", "/bucket").query("versioning", "").body(suspend);
    let suspend = suspend.send(at).await;
    assert_eq!(outcome(&suspend), needs_versions);
    let known_to_terraform = "An Object Lock configuration is present on this bucket, so the versioning state cannot \
                              be changed";
    assert!(suspend.text().contains(known_to_terraform));
    let disabled = configuration("").replace("Enabled<", "Disabled<");
    let malformed = set(disabled).send(at).await;
    assert_eq!(outcome(&malformed), is(400, "MalformedXML"));
    let mut foreign = set(configuration(""));
    foreign.access_key = OTHER_KEY.into();
    assert_eq!(foreign.send(at).await.status, 403);

    let create = || ask("PUT", "/second").header("x-amz-bucket-object-lock-enabled", "true");
    assert_eq!(create().send(at).await.status, 200);
    let read = ask("GET", "/second").query("versioning", "").send(at).await;
    assert_eq!(read.all("Status"), ["Enabled"]);
    let again = create().send(at).await;
    assert_eq!(outcome(&again), is(409, "BucketAlreadyOwnedByYou"));
}

/// A version in governance mode can be deleted only with the bypass, and one in compliance mode not at all. A deletion
/// without a version adds a delete marker.
/// Method: each mode, through both ways to delete.
#[tokio::test]
async fn retained_versions_stay() {
    let world = locked_world().await;
    let at = world.address;
    let denied = is(403, "AccessDenied");
    for mode in ["GOVERNANCE", "COMPLIANCE"] {
        let stored = retained(KEY, mode).send(at).await;
        assert_eq!(stored.status, 200, "{}", stored.text());
        let id = version(&stored);
        let head = ask("HEAD", KEY).send(at).await;
        assert_eq!(lock_of(&head), [Some(mode), Some(FAR), None]);
        let hidden = ask("DELETE", KEY).send(at).await;
        assert_eq!(hidden.header("x-amz-delete-marker"), Some("true"));
        let deleted = named("DELETE", KEY, &id).send(at).await;
        assert_eq!(outcome(&deleted), denied);
        let document =
            format!("<Delete><Object><Key>key</Key><VersionId>{id}</VersionId></Object></Delete>");
        let several = || {
            let ask = ask("POST", "/bucket").query("delete", "");
            ask.body(document.as_str())
        };
        let reply = several().send(at).await;
        assert_eq!(
            (reply.status, reply.code()),
            (200, "AccessDenied".to_owned())
        );
        let reply = bypassing(several()).send(at).await;
        assert_eq!(reply.status, 200);
        let left = named("GET", KEY, &id).send(at).await;
        match mode {
            "GOVERNANCE" => assert_eq!(left.status, 404),
            _ => {
                assert_eq!(reply.code(), "AccessDenied");
                let deleted = bypassing(named("DELETE", KEY, &id)).send(at).await;
                assert_eq!(outcome(&deleted), denied);
                assert_eq!(left.text(), "x");
            }
        }
    }
}

/// A retention can be extended. Everything that weakens it needs governance mode and the bypass.
/// Method: a table of changes to one version, in order.
#[tokio::test]
async fn retention_only_grows() {
    let world = locked_world().await;
    let at = world.address;
    let id = put(at, KEY, "x").await;
    let get = || named("GET", KEY, &id).query("retention", "");
    let none = get().send(at).await;
    assert_eq!(outcome(&none), is(404, "NoSuchObjectLockConfiguration"));
    for (mode, until, bypass, status, code) in [
        ("governance", FAR, false, 400, "MalformedXML"),
        (
            "GOVERNANCE",
            "2001-01-01T00:00:00Z",
            false,
            400,
            "InvalidArgument",
        ),
        ("GOVERNANCE", FARTHER, false, 200, ""),
        ("GOVERNANCE", FAR, false, 403, "AccessDenied"),
        ("GOVERNANCE", FAR, true, 200, ""),
        ("GOVERNANCE", FARTHER, false, 200, ""),
        ("COMPLIANCE", FARTHER, false, 403, "AccessDenied"),
        ("COMPLIANCE", FAR, true, 200, ""),
        ("COMPLIANCE", FARTHER, false, 200, ""),
        ("COMPLIANCE", FAR, true, 403, "AccessDenied"),
        ("GOVERNANCE", FARTHER, true, 403, "AccessDenied"),
    ] {
        let reply = retain(at, &id, mode, until, bypass).await;
        assert_eq!(outcome(&reply), is(status, code), "{mode} {until} {bypass}");
        if status == 200 {
            let read = get().send(at).await;
            let shown = (read.all("Mode"), read.all("RetainUntilDate"));
            assert_eq!(shown, (vec![mode.to_owned()], vec![until.to_owned()]));
        }
    }
    let id = version(&retained(KEY, "GOVERNANCE").send(at).await);
    let remove = || {
        named("PUT", KEY, &id)
            .query("retention", "")
            .body("<Retention/>")
    };
    assert_eq!(outcome(&remove().send(at).await), is(403, "AccessDenied"));
    assert_eq!(bypassing(remove()).send(at).await.status, 200);
    assert_eq!(named("DELETE", KEY, &id).send(at).await.status, 204);
}

/// A legal hold protects a version until it is released, whatever the bypass.
/// Method: set, read and release it.
#[tokio::test]
async fn held_versions_stay() {
    let world = locked_world().await;
    let at = world.address;
    let id = put(at, KEY, "x").await;
    let hold = |status: &str| {
        let document = format!("<LegalHold><Status>{status}</Status></LegalHold>");
        ask("PUT", KEY).query("legal-hold", "").body(document)
    };
    let get = || ask("GET", KEY).query("legal-hold", "");
    let none = get().send(at).await;
    assert_eq!(outcome(&none), is(404, "NoSuchObjectLockConfiguration"));
    assert_eq!(outcome(&hold("on").send(at).await), is(400, "MalformedXML"));
    for (status, deleted) in [("ON", 403), ("OFF", 204)] {
        assert_eq!(hold(status).send(at).await.status, 200);
        assert_eq!(get().send(at).await.all("Status"), [status]);
        let head = ask("HEAD", KEY).send(at).await;
        assert_eq!(lock_of(&head), [None, None, Some(status)]);
        let delete = bypassing(named("DELETE", KEY, &id)).send(at).await;
        assert_eq!(delete.status, deleted, "{status}");
    }
}

/// Copies and uploads in parts carry the lock that their requests name, and else get the default of their bucket.
/// Method: each way to make a version, with headers and without.
#[tokio::test]
async fn every_new_version_gets_its_lock() {
    let lab = Lab::new().await;
    let at = lab.at;
    set_versioning(at, "Enabled").await;
    let rule =
        "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Years>1</Years></DefaultRetention></Rule>";
    let set = ask("PUT", "/bucket").query("object-lock", "");
    assert_eq!(set.body(configuration(rule)).send(at).await.status, 200);
    let headers = [
        ("x-amz-object-lock-mode", "GOVERNANCE"),
        ("x-amz-object-lock-retain-until-date", FAR),
        ("x-amz-object-lock-legal-hold", "ON"),
    ];
    for (headers, mode, hold) in [
        (&headers[..], "GOVERNANCE", Some("ON")),
        (&headers[..0], "COMPLIANCE", None),
    ] {
        put(at, KEY, "x").await;
        let copy = ask("PUT", "/bucket/copy").header("x-amz-copy-source", KEY);
        let copy = headers
            .iter()
            .fold(copy, |copy, (name, value)| copy.header(name, value));
        let copied = copy.send(at).await;
        assert_eq!(copied.status, 200, "{}", copied.text());
        let upload = lab.begin("parts", headers).await;
        let etag = lab.put("parts", &upload, 1, b"part").await;
        let complete = lab.complete("parts", &upload, &[(1, etag.as_str())]);
        assert_eq!(complete.send(at).await.status, 200);
        for path in ["/bucket/copy", "/bucket/parts"] {
            let head = ask("HEAD", path).send(at).await;
            let [shown, until, held] = lock_of(&head);
            assert_eq!((shown, held), (Some(mode), hold), "{path}");
            assert_eq!(until == Some(FAR), mode == "GOVERNANCE");
            let get = ask("GET", path).send(at).await;
            assert_eq!(lock_of(&get), lock_of(&head));
        }
    }
}

/// Requests for a lock that cannot be are refused before anything is stored.
/// Method: a table of headers, for buckets with and without object lock.
#[tokio::test]
async fn impossible_locks_are_refused() {
    let world = locked_world().await;
    let at = world.address;
    ask("PUT", "/plain").send(at).await;
    let mode = ("x-amz-object-lock-mode", "GOVERNANCE");
    let until = ("x-amz-object-lock-retain-until-date", FAR);
    let hold = ("x-amz-object-lock-legal-hold", "ON");
    let md5 = ("content-md5", MD5);
    for (path, headers, code) in [
        ("/plain/key", vec![md5, hold], "InvalidRequest"),
        ("/plain/key", vec![md5, mode, until], "InvalidRequest"),
        (KEY, vec![mode, until], "InvalidRequest"),
        (KEY, vec![md5, mode], "InvalidArgument"),
        (KEY, vec![md5, until], "InvalidArgument"),
        (
            KEY,
            vec![md5, ("x-amz-object-lock-mode", "governance"), until],
            "InvalidArgument",
        ),
        (
            KEY,
            vec![
                md5,
                mode,
                (
                    "x-amz-object-lock-retain-until-date",
                    "2001-01-01T00:00:00Z",
                ),
            ],
            "InvalidArgument",
        ),
        (
            KEY,
            vec![md5, ("x-amz-object-lock-legal-hold", "on")],
            "InvalidArgument",
        ),
    ] {
        let put = headers
            .iter()
            .fold(ask("PUT", path).body("x"), |put, (name, value)| {
                put.header(name, value)
            });
        let refused = put.send(at).await;
        assert_eq!(outcome(&refused), is(400, code), "{headers:?}");
        assert_eq!(ask("HEAD", path).send(at).await.status, 404);
    }
    put(at, "/plain/key", "x").await;
    for (query, document) in [
        ("retention", retention("GOVERNANCE", FAR)),
        (
            "legal-hold",
            "<LegalHold><Status>ON</Status></LegalHold>".to_owned(),
        ),
    ] {
        let set = ask("PUT", "/plain/key").query(query, "").body(document);
        assert_eq!(outcome(&set.send(at).await), is(400, "InvalidRequest"));
    }
}
