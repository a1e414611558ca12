//! ListBuckets in pages.

use crate::cluster::{ACCESS_KEY, FOREIGN_KEY, HIGH_KEY, OTHER_KEY, World, gateway_config};
use crate::label::by;
use crate::wire::ask;
use client::{Client, ClientConfig};
use futures::future::BoxFuture;
use messages::calls::{Call, RemoteServices, Transport};
use messages::metadata::MetadataError;
use messages::metadata_calls::{self, PREFIX};
use metadata::MetadataServer;
use std::net::SocketAddr;
use std::sync::Arc;
use strongroom_gateway::{Authenticator, Gateway};
use types::codec;

const OWN: [&str; 5] = ["aab", "aac", "bbb", "bbc", "bbd"];

/// The way to a metadata service that lacks one call.
struct Without(&'static str, Arc<MetadataServer>);

impl Transport for Without {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        Box::pin(async move {
            let name = call.path.strip_prefix(PREFIX).expect("about objects");
            if name == self.0 {
                return Ok(codec::encode(&Err::<(), _>(MetadataError::NoSuchCall)));
            }
            let answer = metadata_calls::answer(&*self.1, name, &call.body);
            Ok(answer.expect("a call").expect("its arguments").await)
        })
    }
}

async fn gateway_without(world: &World, call: &'static str) -> Gateway {
    let metadata = Arc::new(RemoteServices(Without(call, world.service.clone())));
    let node = world.service.fleet.admit_node().await.expect("admitted");
    let client = Client::start(ClientConfig::new(node), metadata, world.disks.clone());
    let identity = Authenticator::new(world.service.clone());
    let gateway = Gateway::start(gateway_config(), client, identity);
    gateway.await.expect("starts")
}

async fn pages(at: SocketAddr, key: &str, prefix: &str, size: usize) -> Vec<Vec<String>> {
    let first = by(key, ask("GET", "/"))
        .query("prefix", prefix)
        .query("max-buckets", &size.to_string());
    let (mut pages, mut next) = (Vec::new(), Some(first.clone()));
    while let Some(request) = next {
        let reply = request.send(at).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
        pages.push(reply.all("Name"));
        let token = reply.all("ContinuationToken").pop();
        next = token.map(|token| first.clone().query("continuation-token", &token));
    }
    pages
}

/// Each of the caller's buckets is on one page. Other buckets neither shorten a page nor add one.
/// Method: read all pages for each size and prefix. One gateway cannot ask for all buckets, and another cannot ask for a
/// page, as with metadata servers of 0.5.0.
#[tokio::test]
async fn pages_have_each_own_bucket_once() {
    let world = World::new().await;
    let others = [
        (HIGH_KEY, "aaa"),
        (HIGH_KEY, "bbb"),
        (HIGH_KEY, "bbz"),
        (OTHER_KEY, "aad"),
        (FOREIGN_KEY, "bbe"),
    ];
    for (key, name) in others.into_iter().chain(OWN.map(|name| (ACCESS_KEY, name))) {
        let made = by(key, ask("PUT", format!("/{name}")));
        assert_eq!(made.send(world.address).await.status, 200);
    }
    let above = ["aaa", "aab", "aac", "bbb", "bbc", "bbd", "bbz"];
    for missing in ["buckets", "list_buckets"] {
        let gateway = gateway_without(&world, missing).await;
        let at = gateway.addresses().s3.expect("listens");
        for (key, names) in [(ACCESS_KEY, &OWN[..]), (HIGH_KEY, &above[..])] {
            for prefix in ["", "bb"] {
                let mut names = names.to_vec();
                names.retain(|name| name.starts_with(prefix));
                for size in 1..=6 {
                    let expected = Vec::from_iter(names.chunks(size));
                    assert_eq!(pages(at, key, prefix, size).await, expected, "{missing}");
                }
            }
            assert_eq!(pages(at, key, "x", 1).await, [[""; 0]]);
        }
    }
    let wrong = ask("GET", "/").query("continuation-token", "?");
    assert_eq!(wrong.send(world.address).await.code(), "InvalidArgument");
}

/// Two data set versions are compared without a list of all versions, unless the metadata servers are of 0.5.0.
#[tokio::test]
async fn a_comparison_asks_only_for_its_versions() {
    let world = World::new().await;
    assert_eq!(ask("PUT", "/bucket").send(world.address).await.status, 200);
    for (version, keys) in [("v1", &[][..]), ("v2", &["b", "a"])] {
        for key in keys {
            let put = ask("PUT", format!("/bucket/{key}"));
            assert_eq!(put.send(world.address).await.status, 200);
        }
        let name = ask("PUT", "/bucket").query("dataset", version);
        assert_eq!(crate::datasets::made(world.address, name).await.status, 200);
    }
    for missing in ["datasets", "selected_datasets"] {
        let gateway = gateway_without(&world, missing).await;
        let compare = ask("GET", "/bucket").query("dataset", "v2");
        let compare = compare.query("since", "v1").query("order", "any");
        let reply = compare.send(gateway.addresses().s3.expect("listens")).await;
        let place = |key| reply.text().find(key).expect("a change");
        assert!(place(r#""b""#) < place(r#""a""#), "the index is used");
    }
}
