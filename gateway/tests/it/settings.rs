//! Settings of buckets that do not exist here are answered as on S3.

use crate::cluster::{FOREIGN_KEY, OTHER_KEY, World};
use crate::wire::ask;

/// Tools read settings before they use a bucket, and get the answers of S3. Other users learn nothing about the bucket.
/// Method: read and remove every setting of a bucket and of an object, as its owner, as another user, and as a user of
/// another tenant.
#[tokio::test]
async fn unset_settings_are_answered_as_on_s3() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    for (path, query, status, outcome) in [
        ("/bucket", "abac", 200, "<Status>Disabled</Status>"),
        ("/bucket", "accelerate", 200, "<AccelerateConfiguration "),
        ("/bucket", "cors", 404, "NoSuchCORSConfiguration"),
        (
            "/bucket",
            "encryption",
            200,
            "<SSEAlgorithm>AES256</SSEAlgorithm>",
        ),
        (
            "/bucket",
            "inventory",
            200,
            "<IsTruncated>false</IsTruncated>",
        ),
        ("/bucket", "inventory&id=x", 404, "NoSuchConfiguration"),
        ("/bucket", "lifecycle", 404, "NoSuchLifecycleConfiguration"),
        ("/bucket", "logging", 200, "<BucketLoggingStatus "),
        (
            "/bucket",
            "notification",
            200,
            "<NotificationConfiguration ",
        ),
        (
            "/bucket",
            "object-lock",
            404,
            "ObjectLockConfigurationNotFoundError",
        ),
        ("/bucket", "ownershipControls", 200, "BucketOwnerEnforced"),
        ("/bucket", "policy", 404, "NoSuchBucketPolicy"),
        ("/bucket", "policyStatus", 200, "<IsPublic>false<"),
        (
            "/bucket",
            "publicAccessBlock",
            200,
            "<RestrictPublicBuckets>true<",
        ),
        (
            "/bucket",
            "replication",
            404,
            "ReplicationConfigurationNotFoundError",
        ),
        (
            "/bucket",
            "requestPayment",
            200,
            "<Payer>BucketOwner</Payer>",
        ),
        ("/bucket", "versioning", 200, "<VersioningConfiguration "),
        ("/bucket", "website", 404, "NoSuchWebsiteConfiguration"),
        ("/bucket/key", "retention", 400, "InvalidRequest"),
        ("/bucket/key", "legal-hold", 400, "InvalidRequest"),
    ] {
        let asked = |method| {
            let pairs = query.split('&').map(|pair| pair.split_once('='));
            let names = query.split('&').zip(pairs);
            names.fold(ask(method, path), |ask, (name, pair)| {
                let (name, value) = pair.unwrap_or((name, ""));
                ask.query(name, value)
            })
        };
        let reply = asked("GET").send(at).await;
        let text = reply.text().to_owned();
        assert_eq!(reply.status, status, "{query}: {text}");
        assert!(text.contains(outcome), "{query}: {text}");
        for (key, status) in [(OTHER_KEY, 403), (FOREIGN_KEY, 404)] {
            let mut foreign = asked("GET");
            foreign.access_key = key.into();
            assert_eq!(foreign.send(at).await.status, status, "{query}");
        }
    }
    for query in ["cors", "encryption", "lifecycle", "policy", "website"] {
        let removed = ask("DELETE", "/bucket").query(query, "").send(at).await;
        assert_eq!((removed.status, removed.body.len()), (204, 0), "{query}");
    }
    assert_eq!(ask("HEAD", "/bucket").send(at).await.status, 200);
}

/// A new bucket has some settings. After a client has deleted one, it is gone, as on S3, and nothing is open by that.
/// Method: delete each, read it, and try to share the bucket with everybody; then set it again.
#[tokio::test]
async fn deleted_settings_are_gone() {
    let world = World::new().await;
    let at = world.address;
    assert_eq!(ask("PUT", "/bucket").send(at).await.status, 200);
    for (setting, code, document) in [
        (
            "ownershipControls",
            "OwnershipControlsNotFoundError",
            "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>",
        ),
        (
            "publicAccessBlock",
            "NoSuchPublicAccessBlockConfiguration",
            "<PublicAccessBlockConfiguration><BlockPublicAcls>false</BlockPublicAcls></PublicAccessBlockConfiguration>",
        ),
    ] {
        let asked = |method| ask(method, "/bucket").query(setting, "");
        for _ in 0..2 {
            assert_eq!(asked("DELETE").send(at).await.status, 204);
            let read = asked("GET").send(at).await;
            assert_eq!((read.status, read.code().as_str()), (404, code));
        }
        let policy = r#"{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
            "Resource": "arn:aws:s3:::bucket/*"}}"#;
        let share = ask("PUT", "/bucket").query("policy", "").body(policy);
        assert_eq!(share.send(at).await.status, 403);
        assert_eq!(asked("PUT").body(document).send(at).await.status, 200);
        assert_eq!(asked("GET").send(at).await.status, 200);
    }
}

/// A setting with one state here can be set to it. Everything else is refused, and the answer says what is off.
/// Method: a table of documents; read each setting before and afterwards.
#[tokio::test]
async fn fixed_settings_accept_what_holds() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let target = "<LoggingEnabled><TargetBucket>a</TargetBucket><TargetPrefix>b</TargetPrefix></LoggingEnabled>";
    let logging = format!("<BucketLoggingStatus>{target}</BucketLoggingStatus>");
    let replication = "<ReplicationConfiguration><Role>a</Role><Rule><Status>Enabled</Status><Destination><Bucket>b</Bucket>\
                       </Destination></Rule></ReplicationConfiguration>";
    let index = "<WebsiteConfiguration><IndexDocument><Suffix>a</Suffix></IndexDocument></WebsiteConfiguration>";
    let payer = |payer| {
        format!("<RequestPaymentConfiguration><Payer>{payer}</Payer></RequestPaymentConfiguration>")
    };
    let speed = |status| {
        format!("<AccelerateConfiguration><Status>{status}</Status></AccelerateConfiguration>")
    };
    let abac = |status| format!("<AbacStatus><Status>{status}</Status></AbacStatus>");
    for (setting, document, status, code) in [
        ("requestPayment", payer("BucketOwner"), 200, ""),
        ("requestPayment", payer("Requester"), 501, "NotImplemented"),
        ("requestPayment", payer("Nobody"), 400, "MalformedXML"),
        ("accelerate", speed("Suspended"), 200, ""),
        ("accelerate", speed("Enabled"), 501, "NotImplemented"),
        ("accelerate", speed("On"), 400, "MalformedXML"),
        ("logging", "<BucketLoggingStatus/>".into(), 200, ""),
        ("logging", logging, 501, "NotImplemented"),
        ("abac", abac("Disabled"), 200, ""),
        ("abac", abac("Enabled"), 501, "NotImplemented"),
        ("replication", replication.into(), 501, "NotImplemented"),
        ("website", index.into(), 501, "NotImplemented"),
        ("website", "<".into(), 400, "MalformedXML"),
        ("analytics", "<a/>".into(), 501, "NotImplemented"),
        ("inventory", "<a/>".into(), 501, "NotImplemented"),
        ("metrics", "<a/>".into(), 501, "NotImplemented"),
        ("intelligent-tiering", "<a/>".into(), 501, "NotImplemented"),
    ] {
        let read = || async { ask("GET", "/bucket").query(setting, "").send(at).await };
        let id = |reply: crate::wire::Reply| reply.all("RequestId").concat();
        let before = read().await;
        let set = ask("PUT", "/bucket").query(setting, "");
        let reply = set.body(document.clone()).send(at).await;
        let text = reply.text().to_owned();
        assert_eq!(
            (reply.status, reply.code().as_str()),
            (status, code),
            "{document}: {text}"
        );
        assert!(status != 501 || text.contains(" off"), "{text}");
        let after = read().await;
        let (was, is) = (before.text().to_owned(), after.text().to_owned());
        assert_eq!(was.replace(&id(before), ""), is.replace(&id(after), ""));
    }
    for list in ["analytics", "inventory", "metrics", "intelligent-tiering"] {
        let remove = ask("DELETE", "/bucket").query(list, "").query("id", "x");
        let removed = remove.send(at).await;
        assert_eq!(
            (removed.status, removed.code().as_str()),
            (404, "NoSuchConfiguration")
        );
    }
}
