//! Users have their own buckets, and a revoked key is refused.

use crate::cluster::{ACCESS_KEY, FOREIGN_KEY, HIGH_KEY, OTHER_KEY, World};
use crate::wire::{Ask, Reply, ask};
use messages::accounts::{AccessKeyState, AccountService};
use std::time::{Duration, Instant};

fn by(key: &str, mut ask: Ask) -> Ask {
    ask.access_key = key.into();
    ask
}

fn outcome(reply: &Reply) -> (u16, String) {
    let code = if reply.body.is_empty() {
        String::new()
    } else {
        reply.code()
    };
    (reply.status, code)
}

/// Another user of the same tenant and label gets `AccessDenied` for every operation, and changes nothing. It sees only
/// its own buckets.
/// Method: every operation on another user's bucket; then the owner's view of the bucket.
#[tokio::test]
async fn buckets_belong_to_their_owner() {
    let world = World::new().await;
    let at = world.address;
    for (key, bucket) in [(ACCESS_KEY, "mine"), (OTHER_KEY, "theirs")] {
        let made = by(key, ask("PUT", format!("/{bucket}"))).send(at).await;
        assert_eq!(made.status, 200);
    }
    let put = ask("PUT", "/mine/key").body("hello").send(at).await;
    assert_eq!(put.status, 200);
    for request in [
        ask("GET", "/mine/key"),
        ask("HEAD", "/mine/key"),
        ask("GET", "/mine"),
        ask("GET", "/mine").query("list-type", "2"),
        ask("GET", "/mine").query("location", ""),
        ask("HEAD", "/mine"),
        ask("PUT", "/mine/key").body("other"),
        ask("DELETE", "/mine/key"),
        ask("POST", "/mine")
            .query("delete", "")
            .body("<Delete><Object><Key>key</Key></Object></Delete>"),
        ask("DELETE", "/mine"),
    ] {
        let what = format!("{} {} {:?}", request.method, request.path, request.query);
        let reply = by(OTHER_KEY, request).send(at).await;
        let code = if reply.body.is_empty() {
            ""
        } else {
            "AccessDenied"
        };
        assert_eq!(outcome(&reply), (403, code.to_owned()), "{what}");
    }
    assert_eq!(ask("GET", "/mine/key").send(at).await.body, b"hello");
    for (key, names, name) in [
        (ACCESS_KEY, ["mine"], "tester"),
        (OTHER_KEY, ["theirs"], "neighbour"),
    ] {
        let listed = by(key, ask("GET", "/")).send(at).await;
        assert_eq!(listed.all("Name"), names);
        assert_eq!(listed.all("DisplayName"), [name]);
        assert_eq!(listed.all("ID"), [world.user_id(name).await]);
    }
}

/// In the default region a user can create its own bucket again. In another region it cannot. The name of another
/// user's bucket is in use.
/// Method: two regions; the owner and other users.
#[tokio::test]
async fn buckets_are_made_twice_as_on_s3() {
    for (region, again) in [
        ("us-east-1", (200, "")),
        ("eu-1", (409, "BucketAlreadyOwnedByYou")),
    ] {
        let world = World::with(|config| config.region = Some(region.into())).await;
        let at = world.address;
        let ask = |method, path| Ask {
            region: region.into(),
            ..ask(method, path)
        };
        assert_eq!(ask("PUT", "/bucket").send(at).await.status, 200);
        let kept = ask("PUT", "/bucket/key").body("kept").send(at).await;
        assert_eq!(kept.status, 200);
        let taken = (409, "BucketAlreadyExists");
        for (key, (status, code)) in [
            (ACCESS_KEY, again),
            (OTHER_KEY, taken),
            (FOREIGN_KEY, taken),
        ] {
            let reply = by(key, ask("PUT", "/bucket")).send(at).await;
            assert_eq!(outcome(&reply), (status, code.to_owned()), "{region} {key}");
        }
        assert_eq!(ask("GET", "/bucket/key").send(at).await.body, b"kept");
    }
}

/// The expected owner is the id of a user.
#[tokio::test]
async fn the_expected_owner_is_the_user() {
    let world = World::new().await;
    let at = world.address;
    ask("PUT", "/bucket").send(at).await;
    let user = world.user_id("tester").await;
    for (owner, status) in [(user.as_str(), 200), ("tester", 403), (ACCESS_KEY, 403)] {
        let head = ask("HEAD", "/bucket").header("x-amz-expected-bucket-owner", owner);
        assert_eq!(head.send(at).await.status, status, "{owner}");
    }
}

/// Within a second, a disabled, a removed and an unknown key are refused in the same way, and an enabled key works.
/// Other keys of the same user keep working.
/// Method: change a key while it is in use, and repeat requests until the answer changes.
#[tokio::test]
async fn revoked_keys_are_refused() {
    let world = World::new().await;
    let at = world.address;
    let list = async |key| by(key, ask("GET", "/")).send(at).await;
    let refused = (403, "InvalidAccessKeyId".to_owned());
    assert_eq!(outcome(&list("AKNOBODY").await), refused);
    let set = |state| world.service.set_key_state(ACCESS_KEY.to_owned(), state);
    for step in 0..3 {
        assert_eq!(list(ACCESS_KEY).await.status, 200);
        let expected = match step {
            0 => {
                set(AccessKeyState::Disabled).await.expect("known");
                refused.clone()
            }
            1 => {
                set(AccessKeyState::Disabled).await.expect("known");
                set(AccessKeyState::Active).await.expect("known");
                (200, String::new())
            }
            _ => {
                let removed = world.service.remove_key(ACCESS_KEY.to_owned());
                removed.await.expect("known");
                refused.clone()
            }
        };
        let changed = Instant::now();
        while outcome(&list(ACCESS_KEY).await) != expected {
            assert!(changed.elapsed() < Duration::from_secs(1), "step {step}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        assert_eq!(list(HIGH_KEY).await.status, 200);
        if step == 0 {
            set(AccessKeyState::Active).await.expect("known");
            while list(ACCESS_KEY).await.status != 200 {
                assert!(changed.elapsed() < Duration::from_secs(2), "enabled again");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }
}

/// Whatever a user sends just before or after its removal, nothing is left that nobody owns.
/// Method: the gateway has just cached the user's key. It may write into another user's bucket, where writers own objects.
#[tokio::test]
async fn a_removed_user_leaves_nothing_without_an_owner() {
    let world = World::new().await;
    let at = world.address;
    let neighbour = format!("id={}", world.user_id("neighbour").await);
    let shared = ask("PUT", "/shared")
        .header("x-amz-object-ownership", "ObjectWriter")
        .header("x-amz-grant-write", &neighbour);
    assert_eq!(shared.send(at).await.status, 200);
    let send = async |request| by(OTHER_KEY, request).send(at).await;
    let write = async |path: &str| {
        let put = send(ask("PUT", path).body("left")).await;
        let begun = send(ask("POST", path).query("uploads", "")).await;
        [put.status, begun.status]
    };
    assert_eq!(write("/shared/before").await, [200, 200]);
    world.service.remove_key(OTHER_KEY.into()).await.unwrap();
    world.service.remove_user("neighbour".into()).await.unwrap();

    let created = send(ask("PUT", "/late")).await;
    assert_eq!(outcome(&created), (403, "InvalidAccessKeyId".to_owned()));
    assert_eq!(ask("HEAD", "/late").send(at).await.status, 404);

    write("/shared/after").await;
    for key in ask("GET", "/shared").send(at).await.all("Key") {
        let path = format!("/shared/{key}");
        assert_eq!(ask("GET", &path).send(at).await.body, b"left");
        assert_eq!(ask("DELETE", &path).send(at).await.status, 204);
    }
    let uploads = ask("GET", "/shared").query("uploads", "").send(at).await;
    assert!(!uploads.all("Key").is_empty());
    for (key, id) in uploads.all("Key").iter().zip(uploads.all("UploadId")) {
        let abort = ask("DELETE", format!("/shared/{key}")).query("uploadId", &id);
        assert_eq!(abort.send(at).await.status, 204);
    }
    assert_eq!(ask("DELETE", "/shared").send(at).await.status, 204);
}
