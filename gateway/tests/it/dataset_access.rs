//! Who may read a version of a data set: policies that name it, and the last ACL and tags of its objects.

use crate::cluster::World;
use crate::verdicts::{
    ALLOWED, DENIED, Verdicts, by_neighbour, done, set_bucket_policy, set_user_policy, statement,
};
use crate::wire::{Ask, ask};
use serde_json::{Value, json};

/// `/bucket` with access control lists, and its versions 1 and 2. Both have the objects `a`, `b` and `c`, whose lists let
/// the neighbour read if `granted`.
async fn world(versioned: bool, granted: bool) -> World {
    let world = World::new().await;
    let create = ask("PUT", "/bucket").header("x-amz-object-ownership", "ObjectWriter");
    done(&world, create).await;
    if versioned {
        crate::versions::set_versioning(world.address, "Enabled").await;
    }
    for key in ["a", "b", "c"] {
        let put = ask("PUT", format!("/bucket/{key}")).body("old");
        done(
            &world,
            if granted {
                granting(&world, put).await
            } else {
                put
            },
        )
        .await;
    }
    for version in ["v1", "v2"] {
        done(&world, ask("PUT", "/bucket").query("dataset", version)).await;
    }
    world
}

async fn granting(world: &World, request: Ask) -> Ask {
    let grantee = format!("id={}", world.user_id("neighbour").await);
    request.header("x-amz-grant-read", &grantee)
}

/// Has the neighbour read an object by GET, HEAD, a batch and a copy into its own bucket.
async fn expect_reads(
    verdicts: &mut Verdicts,
    world: &World,
    allowed: bool,
    case: &str,
    object: &str,
) {
    let at = world.address;
    let (bucket, key) = object.split_once('/').expect("a bucket and a key");
    by_neighbour(ask("PUT", "/own")).send(at).await;
    let copy = ask("PUT", "/own/copy").header("x-amz-copy-source", object);
    for (how, request) in [
        ("GET", ask("GET", format!("/{object}"))),
        ("HEAD", ask("HEAD", format!("/{object}"))),
        ("copy", copy),
    ] {
        let reply = by_neighbour(request).send(at).await;
        verdicts.expect(allowed, &format!("{case}, {how} of {object}"), &reply);
    }
    let item = json!({ "bucket": bucket, "key": key }).to_string();
    let batch = by_neighbour(ask("POST", "/own").query("batch", "").body(item));
    let mut reply = batch.send(at).await;
    // A batch answers a refused item like a missing one.
    if reply.status == 404 {
        (reply.status, reply.body) = (403, Vec::new());
    }
    verdicts.expect(allowed, &format!("{case}, batch with {object}"), &reply);
}

/// A policy that names one version shares or withdraws this version alone. A denial on the bucket covers its versions.
/// Method: the same statements in the policy of the neighbour and in that of the bucket; read and list the bucket and
/// two versions.
#[tokio::test]
async fn policies_name_one_version() {
    let about = |effect, bucket: &str| {
        let resources = [bucket, &format!("{bucket}/*")];
        statement(effect, &["s3:GetObject", "s3:ListBucket"], &resources)
    };
    let cases: [(&str, Vec<Value>, [bool; 3]); 3] = [
        (
            "shared",
            vec![about("Allow", "bucket--v1")],
            [DENIED, ALLOWED, DENIED],
        ),
        (
            "withdrawn",
            vec![about("Allow", "bucket"), about("Deny", "bucket--v1")],
            [ALLOWED, DENIED, ALLOWED],
        ),
        (
            "bucket denied",
            vec![about("Allow", "bucket--v1"), about("Deny", "bucket")],
            [DENIED; 3],
        ),
    ];
    let mut verdicts = Verdicts::default();
    for (case, statements, expected) in cases {
        for holder in ["user", "bucket"] {
            let world = world(false, false).await;
            match holder {
                "user" => set_user_policy(&world, "neighbour", &statements).await,
                _ => set_bucket_policy(&world, "neighbour", &statements).await,
            }
            let case = format!("{case} by the {holder}'s policy");
            let buckets = ["bucket", "bucket--v1", "bucket--v2"];
            for (bucket, allowed) in buckets.into_iter().zip(expected) {
                expect_reads(
                    &mut verdicts,
                    &world,
                    allowed,
                    &case,
                    &format!("{bucket}/a"),
                )
                .await;
                let list = by_neighbour(ask("GET", format!("/{bucket}")));
                let listed = list.send(world.address).await;
                verdicts.expect(allowed, &format!("{case}, listing of {bucket}"), &listed);
            }
        }
    }
}

/// The names and objects of a withdrawn version do not leave by the requests that are addressed to its bucket.
/// Method: the manifest and a fork of each version, and their comparison in both directions.
#[tokio::test]
async fn a_withdrawn_version_has_no_manifest_comparison_or_fork() {
    let world = world(false, false).await;
    let statements = [
        statement("Allow", &["s3:*"], &["bucket", "bucket/*"]),
        statement("Deny", &["s3:*"], &["bucket--v1", "bucket--v1/*"]),
    ];
    set_user_policy(&world, "neighbour", &statements).await;
    done(&world, by_neighbour(ask("PUT", "/own"))).await;
    let mut verdicts = Verdicts::default();
    for (allowed, method, version, (name, value)) in [
        (DENIED, "GET", "v1", ("manifest", "")),
        (DENIED, "GET", "v1", ("since", "v2")),
        (DENIED, "GET", "v2", ("since", "v1")),
        (ALLOWED, "GET", "v2", ("since", "v2")),
        (DENIED, "POST", "v1", ("fork", "own")),
        (ALLOWED, "POST", "v2", ("fork", "own")),
    ] {
        let request = ask(method, "/bucket").query("dataset", version);
        let reply = by_neighbour(request.query(name, value))
            .send(world.address)
            .await;
        verdicts.expect(allowed, &format!("{version} {name}={value}"), &reply);
    }
}

/// Closes `a` and `b` by `close`, deletes `b` and `c`, and expects that both versions show only `c`. A new object under
/// the key `b`, which `reopen` makes, does not open the old one.
async fn expect_last_state_decides(world: &World, case: &str, close: fn(&str) -> Ask, reopen: Ask) {
    let mut verdicts = Verdicts::default();
    expect_reads(&mut verdicts, world, ALLOWED, case, "bucket--v1/a").await;
    for path in ["/bucket/a", "/bucket/b"] {
        done(world, close(path)).await;
    }
    for path in ["/bucket/b", "/bucket/c"] {
        done(world, ask("DELETE", path)).await;
    }
    for version in ["bucket--v1", "bucket--v2"] {
        for (key, allowed) in [("a", DENIED), ("b", DENIED), ("c", ALLOWED)] {
            expect_reads(
                &mut verdicts,
                world,
                allowed,
                case,
                &format!("{version}/{key}"),
            )
            .await;
        }
    }
    done(world, reopen).await;
    let case = format!("{case}, written again");
    expect_reads(&mut verdicts, world, ALLOWED, &case, "bucket/b").await;
    expect_reads(&mut verdicts, world, DENIED, &case, "bucket--v1/b").await;
}

/// The last access control list that an object had in the bucket decides in its versions, also after it was deleted.
/// Method: lists that become private after the versions were made, with and without versioning.
#[tokio::test]
async fn the_last_acl_decides() {
    for versioned in [false, true] {
        let world = world(versioned, true).await;
        let close = |path: &str| {
            ask("PUT", path)
                .query("acl", "")
                .header("x-amz-acl", "private")
        };
        let reopen = granting(&world, ask("PUT", "/bucket/b")).await;
        let case = format!("versioned: {versioned}");
        expect_last_state_decides(&world, &case, close, reopen).await;
    }
}

/// So do its last tags.
/// Method: a policy that denies a tag, which objects get after the versions were made.
#[tokio::test]
async fn the_last_tags_decide() {
    const RESTRICTED: &str =
        "<Tagging><TagSet><Tag><Key>class</Key><Value>restricted</Value></Tag></TagSet></Tagging>";
    for versioned in [false, true] {
        let world = world(versioned, false).await;
        let about = |effect| statement(effect, &["s3:GetObject"], &["bucket/*"]);
        let mut denial = about("Deny");
        denial["Condition"] =
            json!({ "StringEquals": { "s3:ExistingObjectTag/class": "restricted" } });
        set_bucket_policy(&world, "neighbour", &[about("Allow"), denial]).await;
        let close = |path: &str| ask("PUT", path).query("tagging", "").body(RESTRICTED);
        let case = format!("versioned: {versioned}");
        expect_last_state_decides(&world, &case, close, ask("PUT", "/bucket/b")).await;
    }
}
