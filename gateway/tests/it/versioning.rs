//! Whether a bucket keeps versions: unversioned, enabled or suspended.

use crate::versions::{KEY, is, listed, named, outcome, put, set_versioning, version, world};
use crate::wire::ask;

/// A bucket is unversioned until a client enables versioning. It can be suspended afterwards. Wrong documents change
/// nothing.
/// Method: read the state after each document of a table.
#[tokio::test]
async fn buckets_have_a_versioning_state() {
    let world = world().await;
    let at = world.address;
    let mut state: Vec<String> = Vec::new();
    for (document, status, code) in [
        (
            "<VersioningConfiguration/>",
            400,
            "IllegalVersioningConfigurationException",
        ),
        (
            "<VersioningConfiguration><Status>On</Status></VersioningConfiguration>",
            400,
            "MalformedXML",
        ),
        (
            "<VersioningConfiguration><Status>Enabled</Status><MfaDelete>Enabled</MfaDelete></VersioningConfiguration>",
            501,
            "NotImplemented",
        ),
        (
            "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
            200,
            "",
        ),
        (
            "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>",
            200,
            "",
        ),
        (
            "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
            200,
            "",
        ),
    ] {
        let set = ask("PUT", "/bucket").query("versioning", "").body(document);
        assert_eq!(outcome(&set.send(at).await), is(status, code), "{document}");
        if status == 200 {
            state = vec![
                document
                    .split(['<', '>'])
                    .nth(4)
                    .unwrap_or_default()
                    .to_owned(),
            ];
        }
        let get = ask("GET", "/bucket").query("versioning", "").send(at).await;
        assert_eq!((get.status, get.all("Status")), (200, state.clone()));
    }
    let digest = ask("PUT", "/bucket")
        .query("versioning", "")
        .header("content-md5", "1B2M2Y8AsgTpgAmY7PhCfg==");
    let reply = digest.body("<VersioningConfiguration/>").send(at).await;
    assert_eq!(outcome(&reply), is(400, "BadDigest"));
}

/// In a suspended bucket, an upload or a deletion replaces only the null version. As on S3, the response to an upload
/// does not name it, but later ones do.
/// Method: one version with an id; then two uploads and a deletion after versioning was suspended.
#[tokio::test]
async fn suspended_buckets_replace_the_null_version() {
    let world = world().await;
    let at = world.address;
    set_versioning(at, "Enabled").await;
    let kept = put(at, KEY, "kept").await;
    set_versioning(at, "Suspended").await;
    for body in ["first", "second"] {
        assert_eq!(put(at, KEY, body).await, "");
        let get = named("GET", KEY, "null").send(at).await;
        assert_eq!((get.text(), version(&get).as_str()), (body, "null"));
        assert_eq!(listed(at).await.len(), 2);
    }
    let deleted = ask("DELETE", KEY).send(at).await;
    assert_eq!(
        (
            version(&deleted).as_str(),
            deleted.header("x-amz-delete-marker")
        ),
        ("null", Some("true"))
    );
    assert_eq!(named("GET", KEY, "null").send(at).await.status, 405);
    assert_eq!(named("GET", KEY, &kept).send(at).await.text(), "kept");
    assert_eq!(listed(at).await.len(), 2);
}
