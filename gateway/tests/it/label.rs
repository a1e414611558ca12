//! Tenants and labels: a bucket that a key may not read does not exist for it, and a key writes only at its own label.

use crate::cluster::{FOREIGN_KEY, HIGH_KEY, OTHER_KEY, SECRET, World};
use crate::wire::{Ask, Reply, ask, exchange};
use client::NewBucket;
use messages::accounts::{AccessKeySecret, AccountService, NewAccessKey};
use types::label_catalogue::{LabelEntry, LabelKind};
use types::{Label, TenantId};

const DELETIONS: &str = "<Delete><Object><Key>key</Key></Object></Delete>";

pub(crate) fn by(key: &str, mut ask: Ask) -> Ask {
    ask.access_key = key.into();
    ask
}

/// A bucket at the default label, one above it, and one of another tenant, with an object in each. Their policies allow
/// everything to everybody.
async fn world() -> World {
    let world = World::with(|config| config.sharing.public_buckets = true).await;
    let at = world.address;
    for (key, bucket) in [
        (crate::cluster::ACCESS_KEY, "low"),
        (HIGH_KEY, "high"),
        (FOREIGN_KEY, "foreign"),
    ] {
        let made = by(key, ask("PUT", format!("/{bucket}"))).send(at).await;
        assert_eq!(made.status, 200);
        let put = ask("PUT", format!("/{bucket}/key")).body("hello");
        assert_eq!(by(key, put).send(at).await.status, 200);
        let policy = ask("PUT", format!("/{bucket}")).query("policy", "").body(format!(
            r#"{{"Version": "2012-10-17", "Statement": {{"Effect": "Allow", "Principal": "*", "Action": "s3:*",
                "Resource": ["arn:aws:s3:::{bucket}", "arn:aws:s3:::{bucket}/*"]}}}}"#
        ));
        let set = by(key, policy).send(at).await;
        assert_eq!(set.status, 204, "{}", set.text());
    }
    world
}

fn reads(bucket: &str) -> Vec<Ask> {
    vec![
        ask("GET", format!("/{bucket}/key")),
        ask("HEAD", format!("/{bucket}/key")),
        ask("GET", format!("/{bucket}")),
        ask("GET", format!("/{bucket}")).query("list-type", "2"),
        ask("GET", format!("/{bucket}")).query("location", ""),
        ask("HEAD", format!("/{bucket}")),
        ask("GET", format!("/{bucket}")).query("acl", ""),
        ask("GET", format!("/{bucket}")).query("policy", ""),
        ask("GET", format!("/{bucket}")).query("policyStatus", ""),
        ask("GET", format!("/{bucket}")).query("uploads", ""),
        ask("GET", format!("/{bucket}")).query("versioning", ""),
        ask("GET", format!("/{bucket}")).query("versions", ""),
        ask("GET", format!("/{bucket}/key")).query("acl", ""),
        ask("GET", format!("/{bucket}/key")).query("tagging", ""),
        ask("GET", format!("/{bucket}/key"))
            .query("attributes", "")
            .header("x-amz-object-attributes", "ETag"),
    ]
}

fn writes(bucket: &str) -> Vec<Ask> {
    vec![
        ask("PUT", format!("/{bucket}/key")).body("other"),
        ask("DELETE", format!("/{bucket}/key")),
        ask("POST", format!("/{bucket}"))
            .query("delete", "")
            .body(DELETIONS),
        ask("POST", format!("/{bucket}/key")).query("uploads", ""),
        ask("PUT", format!("/{bucket}/key")).header("x-amz-copy-source", "/low/key"),
        ask("PUT", format!("/{bucket}/key"))
            .query("tagging", "")
            .body("<Tagging><TagSet/></Tagging>"),
        ask("DELETE", format!("/{bucket}/key")).query("tagging", ""),
        ask("PUT", format!("/{bucket}/key"))
            .query("acl", "")
            .header("x-amz-acl", "private"),
        ask("PUT", format!("/{bucket}"))
            .query("acl", "")
            .header("x-amz-acl", "private"),
        ask("PUT", format!("/{bucket}"))
            .query("policy", "")
            .body("{}"),
        ask("DELETE", format!("/{bucket}")).query("policy", ""),
        ask("DELETE", format!("/{bucket}")).query("publicAccessBlock", ""),
        ask("DELETE", format!("/{bucket}")),
    ]
}

fn outcome(reply: &Reply) -> (u16, String) {
    let code = if reply.body.is_empty() {
        String::new()
    } else {
        reply.code()
    };
    (reply.status, code)
}

/// A bucket that a key may not read does not exist for it, whatever the bucket's policy allows.
/// Method: every operation on a bucket of another tenant and on one above the key's label. The answers are the same as
/// for a missing bucket, with and without an expected owner, and without a signature.
#[tokio::test]
async fn what_may_not_be_read_does_not_exist() {
    let world = world().await;
    let at = world.address;
    for bucket in ["foreign", "high"] {
        let hidden = reads(bucket).into_iter().chain(writes(bucket));
        let absent = reads("absent").into_iter().chain(writes("absent"));
        for (hidden, absent) in hidden.zip(absent) {
            let what = format!("{} {} {:?}", hidden.method, hidden.path, hidden.query);
            let expected = outcome(&absent.send(at).await);
            assert_eq!(expected.0, 404, "{what}");
            assert_eq!(outcome(&hidden.clone().send(at).await), expected, "{what}");
            if bucket == "high" {
                // Without a signature nobody can copy, whatever the bucket.
                let [hidden, absent] = [&hidden, &absent].map(|ask| async {
                    let unsigned = ask.unsigned(at);
                    outcome(&exchange(at, unsigned.as_bytes(), &ask.body).await)
                });
                assert_eq!(hidden.await, absent.await, "{what}");
            }
            let owned = hidden.header("x-amz-expected-bucket-owner", "someone");
            assert_eq!(outcome(&owned.send(at).await), expected, "{what}");
        }
    }
    let listed = |key| async move { by(key, ask("GET", "/")).send(at).await };
    assert_eq!(
        listed(crate::cluster::ACCESS_KEY).await.all("Name"),
        ["low"]
    );
    assert_eq!(listed(HIGH_KEY).await.all("Name"), ["high", "low"]);
    assert_eq!(listed(FOREIGN_KEY).await.all("Name"), ["foreign"]);
    for (key, bucket) in [(FOREIGN_KEY, "foreign"), (HIGH_KEY, "high")] {
        let kept = by(key, ask("GET", format!("/{bucket}/key"))).send(at).await;
        assert_eq!(kept.body, b"hello");
    }
}

/// A key can read buckets below its label, but not write to them.
/// Method: every writing operation on such a bucket. The object in it does not change.
#[tokio::test]
async fn keys_do_not_write_below_their_label() {
    let world = world().await;
    let at = world.address;
    for read in reads("low") {
        assert_eq!(by(HIGH_KEY, read).send(at).await.status, 200);
    }
    for write in writes("low") {
        let reply = by(HIGH_KEY, write).send(at).await;
        assert_eq!(outcome(&reply), (403, "AccessDenied".to_owned()));
    }
    assert_eq!(ask("GET", "/low/key").send(at).await.body, b"hello");
}

/// A key sees exactly the buckets whose labels its own dominates, and writes only at its own.
/// Method: a bucket at each of 5 levels × 2⁶ sets of compartments × 2⁴ sets of nations, and a key in the middle. Every
/// bucket gets one of the operations in turn, and every operation meets buckets of both kinds.
#[tokio::test]
async fn every_label_is_dominated_or_hidden() {
    const KEY: &str = "AKMIDDLE";
    let label = |(level, compartments, nations): (u16, u32, u32)| {
        let set = |bits: u32| (0..6).filter(|bit| bits >> bit & 1 == 1).collect();
        Label {
            level,
            compartments: set(compartments),
            releasability: set(nations),
        }
    };
    let own = (2, 0b01_0101, 0b0010);
    let world = World::new().await;
    let at = world.address;
    let key = world.service.add_key(NewAccessKey {
        user: "tester".to_owned(),
        label: label(own),
        given: Some((KEY.to_owned(), AccessKeySecret::new(SECRET.to_owned()))),
    });
    let owner = key.await.expect("added").user.id;
    let (mut visible, mut hidden) = (Vec::new(), 0);
    for number in 0..5 << 10 {
        let bits = (
            u16::try_from(number >> 10).unwrap(),
            number >> 4 & 63,
            number & 15,
        );
        let name = format!("bucket-{number:04}");
        let made = world.client.create_bucket(NewBucket {
            tenant: TenantId::new(1),
            owner: owner.clone(),
            name: name.clone().try_into().expect("a name"),
            label: label(bits),
            profile: None,
        });
        made.await.expect("made");
        let is_released = bits.2 == 0 || bits.2 & own.2 == own.2;
        let is_dominated = bits.0 <= own.0 && bits.1 & !own.1 == 0 && is_released;
        let (reads, writes) = (reads(&name), writes(&name));
        let turn = if is_dominated { visible.len() } else { hidden } % (reads.len() + writes.len());
        let is_write = turn >= reads.len();
        let request = reads
            .into_iter()
            .chain(writes)
            .nth(turn)
            .expect("one of them");
        let what = format!("{} {} {:?}", request.method, request.path, request.query);
        let has_body = request.method != "HEAD";
        let (status, code) = outcome(&by(KEY, request).send(at).await);
        if is_dominated {
            assert_ne!(code, "NoSuchBucket", "{what}");
            assert_eq!(status == 403, is_write && bits != own, "{what}");
            visible.push(name);
        } else {
            assert!(
                status == 404 && (code == "NoSuchBucket" || !has_body),
                "{what}"
            );
            hidden += 1;
        }
    }
    assert_eq!(visible.len(), 3 * 8 * 9);
    assert_eq!(by(KEY, ask("GET", "/")).send(at).await.all("Name"), visible);
}

/// Buckets at different labels can have the same name. A key reaches the one at its own label, or else the one below.
/// Method: the same name at two labels; then delete the upper bucket.
#[tokio::test]
async fn a_name_is_a_bucket_at_each_label() {
    let world = World::new().await;
    let at = world.address;
    let keys = [(crate::cluster::ACCESS_KEY, "below"), (HIGH_KEY, "above")];
    for (key, body) in keys {
        assert_eq!(by(key, ask("PUT", "/data")).send(at).await.status, 200);
        let put = ask("PUT", "/data/key").body(body);
        assert_eq!(by(key, put).send(at).await.status, 200);
    }
    for (key, body) in keys {
        let got = by(key, ask("GET", "/data/key")).send(at).await;
        assert_eq!((got.status, got.text()), (200, body));
        let listed = by(key, ask("GET", "/")).send(at).await;
        assert_eq!(listed.all("Name"), ["data"]);
    }
    for path in ["/data/key", "/data"] {
        let gone = by(HIGH_KEY, ask("DELETE", path)).send(at).await;
        assert_eq!(gone.status, 204);
    }
    let got = by(HIGH_KEY, ask("GET", "/data/key")).send(at).await;
    assert_eq!(got.text(), "below");
}

/// If a name is used by a bucket that the caller may not see, the caller learns only that the name is in use.
/// Method: create each bucket again with each key.
#[tokio::test]
async fn a_name_in_use_reveals_nothing_else() {
    let world = world().await;
    let at = world.address;
    for (key, bucket, code) in [
        (crate::cluster::ACCESS_KEY, "foreign", "BucketAlreadyExists"),
        (FOREIGN_KEY, "low", "BucketAlreadyExists"),
        (OTHER_KEY, "low", "BucketAlreadyExists"),
    ] {
        let reply = by(key, ask("PUT", format!("/{bucket}"))).send(at).await;
        assert_eq!(outcome(&reply), (409, code.to_owned()), "{bucket} by {key}");
        for owner in ["tester", "foreigner"] {
            assert!(!reply.text().contains(owner), "{}", reply.text());
        }
    }
}

/// Once labels have names, a GET or HEAD of a bucket or an object says the label of the bucket, and nothing else does.
/// Without names there is no header.
/// Method: buckets at two labels, read by the key above both; then refused and writing requests.
#[tokio::test]
async fn reads_say_the_label_by_name() {
    let label = |reply: &Reply| reply.header("x-strongroom-label").map(str::to_owned);
    let without = world().await;
    for read in reads("high") {
        let reply = by(HIGH_KEY, read).send(without.address).await;
        assert_eq!((reply.status, label(&reply)), (200, None));
    }

    let world = world().await;
    let at = world.address;
    let entry = |kind, number, name: &str| LabelEntry {
        kind,
        number,
        name: name.to_owned(),
        abbreviation: None,
        colour: None,
    };
    let names = vec![
        entry(LabelKind::Level, 0, "OFFEN"),
        entry(LabelKind::Level, 1, "SECRET"),
        entry(LabelKind::Compartment, 7, "CRYPTO"),
    ];
    world.service.core.load_labels(1, names).await.unwrap();
    for (bucket, expected) in [("low", "OFFEN"), ("high", "SECRET//CRYPTO")] {
        for read in reads(bucket) {
            let what = format!("{} {} {:?}", read.method, read.path, read.query);
            let reply = by(HIGH_KEY, read).send(at).await;
            assert_eq!(label(&reply).as_deref(), Some(expected), "{what}");
        }
    }
    for read in reads("high") {
        let hidden = read.send(at).await;
        assert_eq!((hidden.status, label(&hidden)), (404, None));
    }
    let written = by(HIGH_KEY, ask("PUT", "/high/key").body("x"))
        .send(at)
        .await;
    assert_eq!((written.status, label(&written)), (200, None));
}

/// A bucket's owner raises its label, and the key at the old one no longer sees it. Whatever a user could not see up there
/// is answered alike: an unknown label, one above all keys, one that does not cover the present one.
#[tokio::test]
async fn owners_raise_labels() {
    let world = world().await;
    let at = world.address;
    let raise = |key, bucket, label| {
        let ask = ask("PUT", format!("/{bucket}")).query("label", label);
        async move { outcome(&by(key, ask).send(at).await) }
    };
    let (low_key, high) = (crate::cluster::ACCESS_KEY, "level 1 compartments 7");
    let bad = (400, "InvalidArgument".to_owned());
    assert_eq!(
        raise(HIGH_KEY, "low", high).await,
        (403, "AccessDenied".to_owned())
    );
    assert_eq!(
        raise(OTHER_KEY, "low", high).await,
        (403, "AccessDenied".to_owned()),
        "this user is not the owner"
    );
    for label in ["", "TOP", "level 9", "level 1 compartments 8"] {
        assert_eq!(raise(low_key, "low", label).await, bad, "{label}");
    }
    assert_eq!(raise(HIGH_KEY, "high", "level 0").await, bad);
    assert_eq!(ask("GET", "/low/key").send(at).await.body, b"hello");

    assert_eq!(raise(low_key, "low", high).await.0, 204);
    assert_eq!(ask("GET", "/low/key").send(at).await.status, 404);
    let kept = by(HIGH_KEY, ask("GET", "/low/key")).send(at).await;
    assert_eq!(kept.body, b"hello");
    let put = by(HIGH_KEY, ask("PUT", "/low/key").body("secret"));
    assert_eq!(put.send(at).await.status, 200);
}
