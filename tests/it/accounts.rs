//! Users and their access keys, from the command line to S3.

use crate::scheme::{Reach, Scheme, over_both};
use crate::support::{self, Refusal};
use aws_sdk_s3::Client;
use serde_json::Value;
use std::fs;
use std::process::Output;
use std::time::{Duration, Instant};
use strongroom_tests::{Cluster, Content};

over_both!(users_are_apart, keys_that_are_taken_away_open_nothing);

/// An access key, as printed by `key add --json` and `key rotate --json`.
pub(crate) struct Key {
    pub(crate) id: String,
    pub(crate) secret: String,
}

impl Key {
    pub(crate) fn of(key: &Value) -> Self {
        let text = |name: &str| key[name].as_str().expect("a text").to_owned();
        Self {
            id: text("id"),
            secret: text("secret"),
        }
    }

    fn client(&self, cluster: &Cluster, scheme: Scheme) -> Client {
        support::client_as(cluster, scheme, &self.id, &self.secret)
    }
}

/// Runs a command that must succeed.
pub(crate) fn done(cluster: &Cluster, arguments: &[&str]) -> String {
    let output = cluster.run(arguments).expect("it runs");
    let message = String::from_utf8_lossy(&output.stderr).into_owned();
    let said = String::from_utf8(output.stdout).expect("text");
    assert!(output.status.success(), "{arguments:?}: {said}{message}");
    said
}

/// Runs a command that must succeed and print JSON.
pub(crate) fn json(cluster: &Cluster, arguments: &[&str]) -> Value {
    serde_json::from_str(&done(cluster, arguments)).expect("JSON")
}

/// Runs a command that must fail. Returns its exit code and its message.
pub(crate) fn failed(cluster: &Cluster, arguments: &[&str]) -> (Option<i32>, String) {
    let Output { status, stderr, .. } = cluster.run(arguments).expect("it runs");
    assert!(!status.success(), "{arguments:?}");
    (status.code(), String::from_utf8(stderr).expect("text"))
}

pub(crate) fn make_key(cluster: &Cluster, user: &str) -> Key {
    Key::of(&json(cluster, &["key", "add", user, "--json"]))
}

async fn listed(client: &Client) -> Result<Vec<String>, Refusal> {
    let answer = client
        .list_buckets()
        .send()
        .await
        .map_err(support::refusal)?;
    let names = answer.buckets().iter().filter_map(|bucket| bucket.name());
    Ok(names.map(str::to_owned).collect())
}

/// Asks until the answer is as expected. It must be for a request that is sent a second from now, however long that takes.
async fn within_a_second(client: &Client, works: bool) {
    let changed = Instant::now();
    let mut was_reset = false;
    loop {
        let sent = changed.elapsed();
        match listed(client).await {
            Ok(_) if works => return,
            // The gateway resets a connection whose last request had that key. The client may notice only now.
            Err(cut) if !works && cut.status.is_none() && !was_reset => was_reset = true,
            Err(refused) if !works => {
                assert!(refused.is(403, "InvalidAccessKeyId"), "{refused:?}");
                return;
            }
            other => assert!(sent < Duration::from_secs(1), "{other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Users have separate buckets and cannot use those of others. A name is given once. A user can be removed when it owns
/// nothing.
/// Method: a user beside root; each tries every operation on the other's bucket.
async fn users_are_apart(reach: Reach) {
    let cluster = support::cluster();
    let (root, roots) = reach.with_bucket().await;
    let name = format!("apart-{:?}", reach.scheme).to_lowercase();
    done(cluster, &["user", "add", &name]);
    let key = make_key(cluster, &name);
    let user = key.client(cluster, reach.scheme);
    assert_eq!(listed(&user).await.unwrap(), [""; 0]);
    let users = format!("{roots}-theirs");
    support::make_bucket(&user, &users).await;
    let content = Content::new(3, 10_000);
    for (client, bucket) in [(&root, &roots), (&user, &users)] {
        support::put(client, bucket, "key", content)
            .await
            .expect("its own");
    }
    for (client, bucket) in [(&root, &users), (&user, &roots)] {
        let create = client.create_bucket().bucket(bucket).send().await;
        let taken = support::refusal(create.expect_err("it is another's"));
        assert!(taken.is(409, "BucketAlreadyExists"), "{taken:?}");
        let head = client.head_bucket().bucket(bucket).send().await;
        let head = support::refusal(head.expect_err("it is another's"));
        assert_eq!(head.status, Some(403));
        let delete = client
            .delete_object()
            .bucket(bucket)
            .key("key")
            .send()
            .await;
        let get = support::get(client, bucket, "key").await;
        for refused in [
            support::put(client, bucket, "key", Content::new(4, 10)).await,
            get.map(drop),
            support::list(client, bucket, "").await.map(drop),
            delete.map(drop).map_err(support::refusal),
            client
                .delete_bucket()
                .bucket(bucket)
                .send()
                .await
                .map(drop)
                .map_err(support::refusal),
        ] {
            let refused = refused.expect_err("it is another's");
            assert!(refused.is(403, "AccessDenied"), "{refused:?}");
        }
    }
    for (client, bucket) in [(&root, &roots), (&user, &users)] {
        support::check(client, bucket, "key", content)
            .await
            .unwrap();
    }
    assert_eq!(listed(&user).await.unwrap(), std::slice::from_ref(&users));
    assert!(!listed(&root).await.unwrap().contains(&users));
    let owner = user
        .list_buckets()
        .send()
        .await
        .unwrap()
        .owner()
        .cloned()
        .unwrap();
    assert_eq!(owner.display_name(), Some(name.as_str()));
    assert_eq!(owner.id().map(str::len), Some(64));

    let (code, message) = failed(cluster, &["user", "rm", &name]);
    assert_eq!(code, Some(1));
    assert!(message.contains("access keys or owns buckets"), "{message}");
    user.delete_object()
        .bucket(&users)
        .key("key")
        .send()
        .await
        .expect("its own");
    user.delete_bucket()
        .bucket(&users)
        .send()
        .await
        .expect("its own");
    done(cluster, &["key", "rm", &key.id]);
    done(cluster, &["user", "rm", &name]);
    let (_, message) = failed(cluster, &["key", "ls", &name]);
    assert!(message.contains("no user of that name"), "{message}");
    within_a_second(&user, false).await;
}

/// An access key that was disabled, rotated or removed is refused within a second. An enabled one works again. Other
/// keys are not affected.
async fn keys_that_are_taken_away_open_nothing(reach: Reach) {
    let cluster = support::cluster();
    let name = format!("revoked-{:?}", reach.scheme).to_lowercase();
    done(cluster, &["user", "add", &name]);
    let (first, beside) = (make_key(cluster, &name), make_key(cluster, &name));
    let client = first.client(cluster, reach.scheme);
    let other = beside.client(cluster, reach.scheme);
    within_a_second(&client, true).await;
    done(cluster, &["key", "disable", &first.id]);
    within_a_second(&client, false).await;
    done(cluster, &["key", "enable", &first.id]);
    within_a_second(&client, true).await;

    let kept = json(
        cluster,
        &["key", "rotate", &first.id, "--keep-old", "--json"],
    );
    let kept = Key::of(&kept);
    within_a_second(&kept.client(cluster, reach.scheme), true).await;
    within_a_second(&client, true).await;
    let rotated = Key::of(&json(cluster, &["key", "rotate", &first.id, "--json"]));
    within_a_second(&client, false).await;
    let client = rotated.client(cluster, reach.scheme);
    within_a_second(&client, true).await;
    done(cluster, &["key", "rm", &rotated.id]);
    within_a_second(&client, false).await;
    let (code, message) = failed(cluster, &["key", "enable", &rotated.id]);
    assert_eq!(code, Some(1));
    assert!(message.contains("no access key of that id"), "{message}");
    within_a_second(&other, true).await;
}

/// Users and keys survive a restart, and a restart adds none: a root key that was rotated away stays away. If nobody
/// has a key any more, the next start creates one.
/// Method: restart after a rotation; then remove the last key and the credentials, and restart.
#[tokio::test]
async fn users_survive_restarts() {
    let mut cluster = Cluster::start("accounts-restart").unwrap();
    let first = cluster.credentials().unwrap();
    support::make_bucket(&support::client(&cluster), "kept").await;
    let users = json(&cluster, &["user", "ls", "--json"]);
    assert_eq!(users[0]["name"], "root");
    let rotated = Key::of(&json(
        &cluster,
        &["key", "rotate", &first.access_key, "--json"],
    ));
    assert!(cluster.stop().unwrap().success());
    cluster.start_again().unwrap();
    assert_eq!(json(&cluster, &["user", "ls", "--json"]), users);
    let client = rotated.client(&cluster, Scheme::Http);
    assert_eq!(listed(&client).await.unwrap(), ["kept"]);
    let old = listed(&support::client(&cluster)).await.unwrap_err();
    assert!(old.is(403, "InvalidAccessKeyId"), "{old:?}");

    done(&cluster, &["key", "rm", &rotated.id]);
    assert!(cluster.stop().unwrap().success());
    cluster.start_again().unwrap();
    assert_eq!(
        cluster.credentials().unwrap(),
        first,
        "it is nobody's, and left alone"
    );
    let keys = json(&cluster, &["key", "ls", "--json"]);
    assert_eq!(keys.as_array().map(Vec::len), Some(0));
    assert!(cluster.stop().unwrap().success());
    fs::remove_file(cluster.data().join("credentials")).unwrap();
    cluster.start_again().unwrap();
    assert_eq!(listed(&support::client(&cluster)).await.unwrap(), ["kept"]);
    assert_eq!(json(&cluster, &["user", "ls", "--json"]), users);
}
