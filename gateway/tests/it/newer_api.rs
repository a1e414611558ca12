//! Additions to S3 that Strongroom lacks: a request for what happens anyway is accepted, and one for more is refused.

use crate::cluster::World;
use crate::verdicts::{deny_if, done, set_bucket_policy, statement, world};
use crate::wire::ask;
use serde_json::json;

const UNTIL: &str =
    "<Mode>GOVERNANCE</Mode><RetainUntilDate>2130-01-01T00:00:00Z</RetainUntilDate>";

/// A retention may say that it has no event hold. It cannot get one, and the end of one does not remove it.
#[tokio::test]
async fn event_holds_are_off() {
    let world = world().await;
    let retention = |method| ask(method, "/bucket/old").query("retention", "");
    for (content, status) in [
        (format!("{UNTIL}<EventHold>OFF</EventHold>"), 200),
        (format!("{UNTIL}<EventHold>ON</EventHold>"), 501),
        (format!("{UNTIL}<EventHold>on</EventHold>"), 400),
        (
            format!("{UNTIL}<EventHoldDuration><Days>1</Days></EventHoldDuration>"),
            501,
        ),
        ("<EventHold>OFF</EventHold>".to_owned(), 400),
    ] {
        let put = retention("PUT").header("x-amz-bypass-governance-retention", "true");
        let put = put.body(format!("<Retention>{content}</Retention>"));
        assert_eq!(put.send(world.address).await.status, status, "{content}");
        let kept = done(&world, retention("GET")).await;
        assert_eq!(kept.all("Mode"), ["GOVERNANCE"], "{content}");
    }
}

/// The default storage class of a bucket is `STANDARD`. Setting it creates no bucket.
#[tokio::test]
async fn the_default_class_is_standard() {
    let world = world().await;
    let setting = |method, path| ask(method, path).query("default-storage-class", "");
    for (path, class, status) in [
        ("/bucket", "STANDARD", 200),
        ("/bucket", "INTELLIGENT_TIERING", 501),
        ("/missing", "STANDARD", 404),
    ] {
        let put = setting("PUT", path).body(format!(
            "<DefaultStorageClassConfiguration><DefaultStorageClass>{class}</DefaultStorageClass>\
             </DefaultStorageClassConfiguration>"
        ));
        assert_eq!(
            put.send(world.address).await.status,
            status,
            "{path} {class}"
        );
    }
    let read = done(&world, setting("GET", "/bucket")).await;
    assert_eq!(read.all("DefaultStorageClass"), ["STANDARD"]);
}

/// A policy sees what a copy says about annotations.
#[tokio::test]
async fn policies_see_the_annotation_directive() {
    let world = world().await;
    let condition = json!({ "StringEquals": { "s3:x-amz-object-annotation-directive": "COPY" } });
    deny_if(&world, "s3:PutObject", condition).await;
    for (directive, status) in [("EXCLUDE", 200), ("COPY", 403), ("OTHER", 501)] {
        let copy = ask("PUT", "/bucket/new")
            .header("x-amz-copy-source", "/bucket/old")
            .header("x-amz-object-annotation-directive", directive);
        assert_eq!(copy.send(world.address).await.status, status, "{directive}");
    }
}

/// A policy may name an action whose operation does not exist here, and its other actions count.
#[tokio::test]
async fn policies_name_actions_that_do_not_exist_here() {
    let world = world().await;
    let denial = statement(
        "Deny",
        &["s3:GetObjectAnnotation", "s3:GetObject"],
        &["bucket/*"],
    );
    set_bucket_policy(&world, "tester", &[denial]).await;
    let read = ask("GET", "/bucket/old").send(world.address).await;
    assert_eq!(read.status, 403);
}

/// A bucket gets no policy that the gateways of an unfinished upgrade cannot read.
#[tokio::test]
async fn new_actions_wait_for_the_upgrade() {
    let world = World::older().await;
    done(&world, ask("PUT", "/bucket")).await;
    let mut denial = statement("Deny", &["s3:*Annotation"], &["bucket/*"]);
    denial["Principal"] = json!("*");
    let put = ask("PUT", "/bucket").query("policy", "");
    let put = put.body(json!({ "Statement": denial }).to_string());
    let refused = put.send(world.address).await;
    assert_eq!(refused.status, 501);
    assert!(refused.text().contains("feature level 11"));
}
