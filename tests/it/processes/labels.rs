//! A gateway that gets only keys up to one label.

use super::{SOON, content};
use crate::accounts::Key;
use crate::support::{self, make_bucket};
use aws_sdk_s3::Client;
use aws_smithy_http_client::Builder;
use serde_json::Value;
use std::fs;
use std::time::{Duration, Instant};
use strongroom_tests::roles::Server;
use strongroom_tests::{Joined, wait_until};

const BUCKET: &str = "labelled";

fn client(gateway: &Server, key: &Key) -> Client {
    let url = format!("http://{}", gateway.address("s3").unwrap());
    support::client_at(url, Builder::new().build_http(), &key.id, &key.secret)
}

/// A gateway whose token has a label serves only access keys and buckets that the label covers. For this gateway, no
/// others exist. This also holds after its certificate was renewed.
/// Method: two gateways; an access key for each level, each with a bucket of the same name.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_serves_up_to_its_label() {
    let cluster = Joined::start("joined-labels", 1, 1, 1).unwrap();
    let levels = ["level 1", "level 2"];
    let keys = levels.map(|label| {
        let add = ["key", "add", "steward", "--label", label, "--json"];
        let made = cluster.command(&add).unwrap();
        Key::of(&serde_json::from_slice(&made.stdout).unwrap())
    });
    for (key, length) in keys.iter().zip([100, 40_000]) {
        let everywhere = client(&cluster.gateway, key);
        make_bucket(&everywhere, BUCKET).await;
        let put = support::put(&everywhere, BUCKET, "object", content(length));
        put.await.unwrap();
    }
    let mut bound = tokio::task::block_in_place(|| cluster.bound_gateway(levels[0]).unwrap());
    serves_the_lower(&bound, &keys).await;

    tokio::task::block_in_place(|| {
        let certificate = cluster.folder("gateway-bound").join("server.pem");
        let before = fs::read(&certificate).unwrap();
        let soon = "renew_before_days = 1000";
        cluster.configure("gateway-bound", "gateway", soon).unwrap();
        bound.stop().unwrap();
        bound.start().unwrap();
        wait_until("it is renewed", SOON, || {
            fs::read(&certificate).unwrap() != before
        });
        // From the start on, the gateway uses the renewed certificate.
        bound.stop().unwrap();
        bound.start().unwrap();
    });
    serves_the_lower(&bound, &keys).await;
    let servers = cluster.command(&["server", "ls"]).unwrap();
    let text = String::from_utf8(servers.stdout).unwrap();
    assert!(
        text.contains("up to level 1") && text.contains("of every label"),
        "{text}"
    );
    learnt_keys_are_replaced(&cluster, &keys).await;
}

/// When a gateway is removed, the operator sees which access keys it has learnt. One command replaces these keys and no
/// others.
async fn learnt_keys_are_replaced(cluster: &Joined, [lower, higher]: &[Key; 2]) {
    let text = |arguments: &[&str]| cluster.command(arguments).unwrap().stdout;
    let servers: Vec<Value> = serde_json::from_slice(&text(&["server", "ls", "--json"])).unwrap();
    let bound = servers.iter().find(|server| !server["label"].is_null());
    let bound = bound.unwrap()["node"].to_string();
    let removed = String::from_utf8(text(&["server", "rm", &bound])).unwrap();
    let next = format!("key rotate --learnt-by server{bound}");
    assert!(
        removed.contains("1 access key") && removed.contains(&next),
        "{removed}"
    );

    let rotate = ["key", "rotate", "--learnt-by", &bound, "--json"];
    let made: Vec<Value> = serde_json::from_slice(&text(&rotate)).unwrap();
    let [new] = &made[..] else {
        panic!("{} keys were replaced", made.len());
    };
    for (key, length) in [(&Key::of(new), 100), (higher, 40_000)] {
        let client = client(&cluster.gateway, key);
        let read = support::check(&client, BUCKET, "object", content(length));
        read.await.unwrap();
    }
    let deadline = Instant::now() + SOON;
    let old = client(&cluster.gateway, lower);
    while support::get(&old, BUCKET, "object").await.is_ok() {
        assert!(
            Instant::now() < deadline,
            "the old key opens other gateways"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn serves_the_lower(gateway: &Server, [lower, higher]: &[Key; 2]) {
    let covered = client(gateway, lower);
    let read = support::check(&covered, BUCKET, "object", content(100));
    read.await.unwrap();
    let refused = support::get(&client(gateway, higher), BUCKET, "object").await;
    let refused = refused.unwrap_err();
    assert_eq!(
        refused.code.as_deref(),
        Some("InvalidAccessKeyId"),
        "{refused:?}"
    );
}
