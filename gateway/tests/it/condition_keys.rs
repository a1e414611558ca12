//! The condition keys of S3 have the values that AWS documents.

use crate::cluster::World;
use crate::server::Tls;
use crate::verdicts::{
    ALLOWED, DENIED, Upload, Verdicts, by_neighbour, deny_if, done, form, furnished,
    set_user_policy, statement, uploads, world,
};
use crate::wire::{Ask, Reply, ask, exchange, now};
use serde_json::json;
use std::net::SocketAddr;
use strongroom_gateway::TlsEndpoint;
use time::format_description::well_known::Rfc3339;
use time::{Duration, OffsetDateTime};

fn date_in(time: Duration) -> String {
    let then = OffsetDateTime::now_utc() + time;
    let then = then.replace_nanosecond(0).expect("a time");
    then.format(&Rfc3339).expect("a date")
}

/// A policy limits the mode, the date and the length of a retention, however it is set.
/// Method: for each key, a retention inside and one outside the limit; by PUT, copy, multipart upload and its own request.
#[tokio::test]
async fn retentions_are_limited() {
    let world = world().await;
    let mut verdicts = Verdicts::default();
    let limit = date_in(Duration::days(30));
    for (condition, beyond) in [
        (
            json!({ "NumericGreaterThan": { "s3:object-lock-remaining-retention-days": "10" } }),
            ("GOVERNANCE", 36_000),
        ),
        (
            json!({ "DateGreaterThan": { "s3:object-lock-retain-until-date": limit } }),
            ("GOVERNANCE", 300),
        ),
        (
            json!({ "StringEquals": { "s3:object-lock-mode": "COMPLIANCE" } }),
            ("COMPLIANCE", 5),
        ),
    ] {
        // AWS's examples name either action.
        for action in ["s3:PutObjectRetention", "s3:PutObject"] {
            deny_if(&world, action, condition.clone()).await;
            for (allowed, (mode, days)) in [(ALLOWED, ("GOVERNANCE", 5)), (DENIED, beyond)] {
                let until = date_in(Duration::days(days));
                let locking = |(how, upload): (&'static str, Ask)| {
                    let upload = upload.header("x-amz-object-lock-mode", mode);
                    (
                        how,
                        upload.header("x-amz-object-lock-retain-until-date", &until),
                    )
                };
                let mut requests = uploads().map(locking).to_vec();
                if action == "s3:PutObjectRetention" {
                    done(&world, ask("PUT", "/bucket/fresh")).await;
                    let document = format!(
                        "<Retention><Mode>{mode}</Mode><RetainUntilDate>{until}</RetainUntilDate></Retention>"
                    );
                    let retain = ask("PUT", "/bucket/fresh").query("retention", "");
                    requests.push(("retention", retain.body(document)));
                }
                for (how, request) in requests {
                    let what = format!("{how}, {mode} for {days} days, {action} if {condition}");
                    verdicts.expect(allowed, &what, &request.send(world.address).await);
                }
            }
        }
    }
}

/// A policy forbids legal holds, however they are set.
/// Method: `ON` and `OFF`; by PUT, copy, multipart upload and its own request.
#[tokio::test]
async fn legal_holds_are_limited() {
    let world = world().await;
    let mut verdicts = Verdicts::default();
    let is_on = json!({ "StringEquals": { "s3:object-lock-legal-hold": "ON" } });
    deny_if(&world, "s3:PutObjectLegalHold", is_on).await;
    for (allowed, status) in [(ALLOWED, "OFF"), (DENIED, "ON")] {
        let holding =
            |(how, upload): (_, Ask)| (how, upload.header("x-amz-object-lock-legal-hold", status));
        let hold = ask("PUT", "/bucket/old").query("legal-hold", "");
        let hold = hold.body(format!("<LegalHold><Status>{status}</Status></LegalHold>"));
        for (how, request) in uploads().map(holding).into_iter().chain([("hold", hold)]) {
            let reply = request.send(world.address).await;
            verdicts.expect(allowed, &format!("{how} with {status}"), &reply);
        }
    }
}

/// Under a write-once policy, only requests with `If-None-Match` make objects. Parts need no condition.
/// Method: every request that makes an object, with the header and without it.
#[tokio::test]
async fn a_write_once_policy_allows_no_overwrite() {
    let world = world().await;
    let at = world.address;
    done(&world, ask("PUT", "/source")).await;
    done(&world, ask("PUT", "/source/old").body("other")).await;
    done(&world, ask("PUT", "/source").query("dataset", "v1")).await;
    let condition = json!({
        "Null": { "s3:if-none-match": "true" },
        "Bool": { "s3:ObjectCreationOperation": "true" },
    });
    deny_if(&world, "s3:PutObject", condition).await;
    let once = |request: Ask| request.header("if-none-match", "*");
    let copy = |path| ask("PUT", path).header("x-amz-copy-source", "/source/old");
    let fork = ask("POST", "/source")
        .query("dataset", "v1")
        .query("fork", "bucket");
    let mut verdicts = Verdicts::default();
    for (allowed, what, request) in [
        (DENIED, "PUT", ask("PUT", "/bucket/old").body("other")),
        (ALLOWED, "conditional PUT", once(ask("PUT", "/bucket/put"))),
        (DENIED, "copy", copy("/bucket/old")),
        (ALLOWED, "conditional copy", once(copy("/bucket/copy"))),
        (DENIED, "fork", fork.clone()),
    ] {
        verdicts.expect(allowed, what, &request.send(at).await);
    }
    verdicts.expect(DENIED, "form", &form("old").signed().send(at).await);
    // A header that has no effect on these requests must not satisfy the policy.
    once(fork).send(at).await;
    let mut with_header = form("old").signed();
    with_header.ask = once(with_header.ask);
    with_header.send(at).await;

    for (allowed, path) in [(DENIED, "/bucket/old"), (ALLOWED, "/bucket/parts")] {
        let upload = Upload::of(&done(&world, ask("POST", path).query("uploads", "")).await);
        let part = done(&world, upload.part(1).body("other")).await;
        done(
            &world,
            upload.part(2).header("x-amz-copy-source", "/source/old"),
        )
        .await;
        let completion = upload.completion(&[&part]);
        let completion = if allowed {
            once(completion)
        } else {
            completion
        };
        verdicts.expect(
            allowed,
            &format!("completion of {path}"),
            &completion.send(at).await,
        );
    }
    drop(verdicts);
    assert_eq!(ask("GET", "/bucket/old").send(at).await.text(), "old");
}

/// A policy demands `If-Match` of uploads and deletions.
/// Method: both, with the header and without it.
#[tokio::test]
async fn a_policy_demands_if_match() {
    let world = world().await;
    let mut verdicts = Verdicts::default();
    for (action, method) in [("s3:PutObject", "PUT"), ("s3:DeleteObject", "DELETE")] {
        deny_if(&world, action, json!({ "Null": { "s3:if-match": "true" } })).await;
        let head = done(&world, ask("HEAD", "/bucket/old")).await;
        let plain = ask(method, "/bucket/old");
        let matching = plain
            .clone()
            .header("if-match", head.header("etag").expect("an ETag"));
        for (allowed, request) in [(DENIED, plain), (ALLOWED, matching)] {
            let what = format!("{method} with {:?}", request.headers);
            verdicts.expect(allowed, &what, &request.send(world.address).await);
        }
    }
}

/// A GET of `/bucket/old` by a URL that was signed so many minutes ago, and is valid for an hour.
async fn presigned_ago(at: SocketAddr, minutes: i64) -> Reply {
    let date = date_in(Duration::minutes(-minutes)).replace(['-', ':'], "");
    let request = ask("GET", "/bucket/old");
    let signer = request.signer(&date);
    let credential = format!("{}/{}", signer.access_key, signer.scope()).replace('/', "%2F");
    let query = format!(
        "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential={credential}&X-Amz-Date={date}&X-Amz-Expires=3600\
         &X-Amz-SignedHeaders=host"
    );
    let host = [("host".to_owned(), at.to_string())];
    let signature = signer.request("GET", &request.path, &query, &host, "UNSIGNED-PAYLOAD");
    let head = format!(
        "GET /bucket/old?{query}&X-Amz-Signature={signature} HTTP/1.1\r\nhost: {at}\r\nconnection: close\r\n\r\n"
    );
    exchange(at, head.as_bytes(), &[]).await
}

/// A policy limits the age of a signature, in milliseconds.
/// Method: URLs of 2 and of 20 minutes under a limit of 10.
#[tokio::test]
async fn old_signatures_are_denied() {
    let world = world().await;
    let is_old = json!({ "NumericGreaterThan": { "s3:signatureAge": "600000" } });
    deny_if(&world, "s3:GetObject", is_old).await;
    let mut verdicts = Verdicts::default();
    for (allowed, minutes) in [(ALLOWED, 2), (DENIED, 20)] {
        let reply = presigned_ago(world.address, minutes).await;
        verdicts.expect(allowed, &format!("{minutes} minutes"), &reply);
    }
}

/// A policy sees the version of TLS. Without TLS, the key is absent.
/// Method: a client that speaks TLS 1.3, under limits on both sides of it.
#[tokio::test]
async fn the_version_of_tls_is_known() {
    let tls = Tls::new();
    let endpoint = TlsEndpoint::fixed(SocketAddr::from(([127, 0, 0, 1], 0)), tls.server(false));
    let world = furnished(World::with(|config| config.s3_tls = Some(endpoint)).await).await;
    let secure = world.gateway.addresses().s3_tls.expect("listens");
    let get = ask("GET", "/bucket/old");
    for (condition, expected) in [
        (
            json!({ "NumericLessThan": { "s3:TlsVersion": "1.3" } }),
            ("200", 200),
        ),
        (
            json!({ "NumericLessThan": { "s3:TlsVersion": "1.4" } }),
            ("403", 200),
        ),
        (json!({ "Null": { "s3:TlsVersion": "true" } }), ("200", 403)),
    ] {
        deny_if(&world, "s3:GetObject", condition.clone()).await;
        let (head, _) = get.head(secure, &now());
        let with_tls = tls.exchange(secure, false, &head).await.expect("answered");
        let without = get.send(world.address).await.status;
        assert_eq!((&with_tls[9..12], without), expected, "{condition}");
    }
}

/// A policy tells headers, presigned URLs and forms apart.
/// Method: deny each in turn, and upload in all three ways.
#[tokio::test]
async fn the_kind_of_signature_is_known() {
    let world = world().await;
    let at = world.address;
    let kinds = ["REST-HEADER", "REST-QUERY-STRING", "POST"];
    let mut verdicts = Verdicts::default();
    for denied in kinds {
        let condition = json!({ "StringEquals": { "s3:authType": denied } });
        deny_if(&world, "s3:PutObject", condition).await;
        let put = ask("PUT", "/bucket/new");
        let replies = [
            put.send(at).await,
            exchange(at, put.presigned(at).as_bytes(), &[]).await,
            form("new").signed().send(at).await,
        ];
        for (kind, reply) in kinds.into_iter().zip(replies) {
            verdicts.expect(
                kind != denied,
                &format!("{kind} if {denied} is denied"),
                &reply,
            );
        }
    }
}

/// A policy limits the regions of new buckets.
/// Method: a user who may create buckets in one region only.
#[tokio::test]
async fn the_region_of_a_new_bucket_is_known() {
    let world = world().await;
    let mut denial = statement("Deny", &["s3:CreateBucket"], &["*"]);
    denial["Condition"] = json!({ "StringNotEquals": { "s3:LocationConstraint": "eu-central-1" } });
    set_user_policy(&world, "neighbour", &[denial]).await;
    let mut verdicts = Verdicts::default();
    for (allowed, region) in [(ALLOWED, "eu-central-1"), (DENIED, "eu-west-1")] {
        let mut create = by_neighbour(ask("PUT", format!("/in-{region}"))).body(format!(
            "<CreateBucketConfiguration><LocationConstraint>{region}</LocationConstraint></CreateBucketConfiguration>"
        ));
        create.region = region.to_owned();
        verdicts.expect(allowed, region, &create.send(world.address).await);
    }
}

/// Where a policy demands encryption, parts and the completion are judged by what their upload was begun with.
/// Method: the two usual conditions; an upload that was begun with encryption, and one from before the policy without.
#[tokio::test]
async fn parts_are_judged_by_their_upload() {
    const HEADER: &str = "x-amz-server-side-encryption";
    let mut verdicts = Verdicts::default();
    for condition in [
        json!({ "StringNotEquals": { "s3:x-amz-server-side-encryption": "aws:kms" } }),
        json!({ "Null": { "s3:x-amz-server-side-encryption": "true" } }),
    ] {
        let world = world().await;
        let at = world.address;
        let begin = || ask("POST", "/bucket/new").query("uploads", "");
        let plain = Upload::of(&done(&world, begin()).await);
        let early = done(&world, plain.part(1).body("x")).await;
        deny_if(&world, "s3:PutObject", condition.clone()).await;
        let encrypted = Upload::of(&done(&world, begin().header(HEADER, "aws:kms")).await);
        let part = encrypted.part(1).body("x").send(at).await;
        verdicts.expect(ALLOWED, &format!("part, {condition}"), &part);
        let copy = |upload: &Upload| upload.part(2).header("x-amz-copy-source", "/bucket/old");
        // A part is encrypted like its upload, whatever its own headers say.
        let claiming = |request: Ask| request.header(HEADER, "aws:kms");
        for (allowed, what, request) in [
            (ALLOWED, "copied part", copy(&encrypted)),
            (ALLOWED, "completion", encrypted.completion(&[&part])),
            (DENIED, "plain upload", begin()),
            (DENIED, "plain part", plain.part(2).body("x")),
            (
                DENIED,
                "plain part with the header",
                claiming(plain.part(2).body("x")),
            ),
            (
                DENIED,
                "plain copied part with the header",
                claiming(copy(&plain)),
            ),
            (
                DENIED,
                "plain completion with the header",
                claiming(plain.completion(&[&early])),
            ),
        ] {
            verdicts.expect(
                allowed,
                &format!("{what}, {condition}"),
                &request.send(at).await,
            );
        }
    }
}

/// A policy refuses an encryption before its name is checked.
#[tokio::test]
async fn an_unknown_encryption_is_denied_first() {
    let (world, mut verdicts) = (world().await, Verdicts::default());
    let condition = json!({ "StringNotEquals": { "s3:x-amz-server-side-encryption": "AES256" } });
    deny_if(&world, "s3:PutObject", condition).await;
    let put = ask("PUT", "/bucket/new").header("x-amz-server-side-encryption", "AES192");
    verdicts.expect(DENIED, "AES192", &put.send(world.address).await);
}

/// A policy about a named key holds however the policy and the client spell that key.
#[tokio::test]
async fn a_named_key_has_many_spellings() {
    let spellings = [
        "aws/s3",
        "alias/aws/s3",
        "arn:aws:kms:us-east-1:000000000001:key/aws/s3",
    ];
    let key = "s3:x-amz-server-side-encryption-aws-kms-key-id";
    let mut verdicts = Verdicts::default();
    let world = world().await;
    for (operator, verdict) in [("StringEquals", DENIED), ("StringNotEquals", ALLOWED)] {
        for written in spellings {
            deny_if(
                &world,
                "s3:PutObject",
                json!({ operator: { key: written } }),
            )
            .await;
            for sent in spellings {
                let put = ask("PUT", "/bucket/new")
                    .body("x")
                    .header("x-amz-server-side-encryption", "aws:kms")
                    .header("x-amz-server-side-encryption-aws-kms-key-id", sent);
                verdicts.expect(
                    verdict,
                    &format!("{operator} {written}, {sent}"),
                    &put.send(world.address).await,
                );
            }
        }
    }
}
