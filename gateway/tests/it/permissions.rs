//! Which permissions a request needs besides that of its operation, and what only the owner of a bucket may do.

use crate::cluster::{HIGH_KEY, OTHER_KEY, SECRET};
use crate::verdicts::{
    ALLOWED, DENIED, Verdicts, by_neighbour, done, form, set_bucket_policy, statement, uploads,
    world,
};
use crate::wire::{Ask, ask};
use messages::accounts::{AccessKeySecret, AccountService, NewAccessKey};
use types::Label;

/// Tags, a retention, a legal hold and an access control list on a new object each need their own permission.
/// Method: a neighbour with `s3:PutObject`, without and with the further action; by PUT, copy, multipart upload and form.
#[tokio::test]
async fn what_an_upload_sets_needs_its_permission() {
    const TAGS: &str =
        "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    let world = world().await;
    let at = world.address;
    let retention = [
        ("x-amz-object-lock-mode", "GOVERNANCE"),
        (
            "x-amz-object-lock-retain-until-date",
            "2130-01-01T00:00:00Z",
        ),
    ];
    let grantee = format!("id={}", world.user_id("tester").await);
    let mut verdicts = Verdicts::default();
    for (action, headers, field) in [
        (
            "s3:PutObjectTagging",
            &[("x-amz-tagging", "a=b")][..],
            Some(("tagging", TAGS)),
        ),
        ("s3:PutObjectRetention", &retention, None),
        (
            "s3:PutObjectLegalHold",
            &[("x-amz-object-lock-legal-hold", "ON")],
            None,
        ),
        (
            "s3:PutObjectAcl",
            &[("x-amz-acl", "bucket-owner-read")],
            Some(("acl", "bucket-owner-read")),
        ),
        ("s3:PutObjectAcl", &[("x-amz-grant-read", &grantee)], None),
    ] {
        for (allowed, further) in [(DENIED, "s3:GetObjectTagging"), (ALLOWED, action)] {
            let actions = [
                "s3:GetObject",
                "s3:GetObjectTagging",
                "s3:PutObject",
                further,
            ];
            let grant = statement("Allow", &actions, &["bucket/*"]);
            set_bucket_policy(&world, "neighbour", &[grant]).await;
            for (how, plain) in uploads() {
                let mut request = by_neighbour(plain);
                verdicts.expect(ALLOWED, &format!("plain {how}"), &request.send(at).await);
                if how == "copy" && action == "s3:PutObjectTagging" {
                    request = request.header("x-amz-tagging-directive", "REPLACE");
                }
                let add = |request: Ask, (name, value): &(&str, &str)| request.header(name, value);
                let reply = headers.iter().fold(request, add).send(at).await;
                verdicts.expect(
                    allowed,
                    &format!("{how} with {headers:?}, may {further}"),
                    &reply,
                );
            }
            if let Some((name, value)) = field {
                let mut form = form("new").with(name, value);
                form.ask.access_key = OTHER_KEY.into();
                let reply = form.signed().send(at).await;
                verdicts.expect(allowed, &format!("form with {name}, may {further}"), &reply);
            }
        }
    }
}

/// Whoever may write by the bucket's access control list may give the new object tags and a list, too.
#[tokio::test]
async fn a_grant_to_write_covers_tags_and_lists() {
    let world = world().await;
    let grantee = format!("id={}", world.user_id("neighbour").await);
    let grant = ask("PUT", "/bucket").query("acl", "");
    done(&world, grant.header("x-amz-grant-write", &grantee)).await;
    let put = ask("PUT", "/bucket/new")
        .header("x-amz-tagging", "a=b")
        .header("x-amz-acl", "bucket-owner-read");
    done(&world, by_neighbour(put)).await;
}

/// A request may expect the account of a bucket by its 12 digits, as well as its owner by the id.
/// Method: a read, a setting, and both buckets of a copy; with the right and with another account.
#[tokio::test]
async fn the_expected_owner_is_the_account() {
    let world = world().await;
    let id = world.user_id("tester").await;
    let copy = || ask("PUT", "/bucket/new").header("x-amz-copy-source", "/bucket/old");
    let mut verdicts = Verdicts::default();
    for (allowed, owner) in [
        (ALLOWED, "000000000001"),
        (ALLOWED, &id),
        (DENIED, "000000000002"),
    ] {
        let expecting = |request: Ask| request.header("x-amz-expected-bucket-owner", owner);
        for (what, request) in [
            ("GET", expecting(ask("GET", "/bucket/old"))),
            (
                "setting",
                expecting(ask("GET", "/bucket").query("encryption", "")),
            ),
            ("target", expecting(copy())),
            (
                "source",
                copy().header("x-amz-source-expected-bucket-owner", owner),
            ),
        ] {
            let reply = request.send(world.address).await;
            verdicts.expect(allowed, &format!("{what} of {owner}"), &reply);
        }
    }
}

/// Only its owner raises the label of a bucket, whatever a policy allows to others.
/// Method: a neighbour with `s3:*` and with a key that covers the new label; then the owner.
#[tokio::test]
async fn only_the_owner_raises_a_label() {
    let world = world().await;
    let at = world.address;
    let added = world.service.add_key(NewAccessKey {
        user: "neighbour".to_owned(),
        label: Label {
            level: 1,
            ..Label::default()
        },
        given: Some((
            "AKABOVE".to_owned(),
            AccessKeySecret::new(SECRET.to_owned()),
        )),
    });
    added.await.expect("added");
    let everything = statement("Allow", &["s3:*"], &["bucket", "bucket/*"]);
    set_bucket_policy(&world, "neighbour", &[everything]).await;
    let raise = ask("PUT", "/bucket").query("label", "level 1");
    let refused = by_neighbour(raise.clone()).send(at).await;
    assert_eq!((refused.status, &*refused.code()), (403, "AccessDenied"));
    let mut read = ask("GET", "/bucket/old");
    assert_eq!(read.send(at).await.status, 200);

    done(&world, raise).await;
    assert_eq!(read.send(at).await.status, 404);
    read.access_key = HIGH_KEY.into();
    assert_eq!(read.send(at).await.status, 200);
}
