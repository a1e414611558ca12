//! Bytes on the wire: the short form of `cargo xtask bench links`. It counts bytes, not time.

use super::client;
use crate::support::{self, MIB, make_bucket};
use aws_sdk_s3::Client;
use futures::future::join_all;
use strongroom_tests::{Cable, Content, Processes};

const BUCKET: &str = "wire";
const LENGTH: u64 = 4 * MIB;
const STREAMS: u64 = 24;
const READERS: usize = 4;

/// Full links cause no further reads, and readers of one object at the same moment share one read of it.
/// Method: three storage servers behind slow cables that count what they carry, and a gateway without a read cache.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn storage_servers_send_each_byte_once() {
    let mut cluster = Processes::start("wire", 2, 1).unwrap();
    cluster.use_only_cables().unwrap();
    cluster.gateway.stop().unwrap();
    cluster.gateway.set("STRONGROOM_READ_CACHE_MIB", "0");
    cluster.gateway.start().unwrap();
    let client = client(&cluster);
    make_bucket(&client, BUCKET).await;
    for object in 0..=STREAMS {
        let content = Content::new(object, LENGTH);
        let put = support::put(&client, BUCKET, &object.to_string(), content).await;
        put.unwrap();
    }

    let different: Vec<u64> = (0..STREAMS).collect();
    let sent = sent_for(&client, &cluster.cables, 8 * MIB, &different).await;
    let each = sent as f64 / (STREAMS * LENGTH) as f64;
    assert!((1.0..=1.05).contains(&each), "{each:.3} for each byte");

    let sent = sent_for(&client, &cluster.cables, MIB, &[STREAMS; READERS]).await;
    // A reader that comes late reads again what it has missed, so the bound is the second whole read.
    let reads = sent as f64 / LENGTH as f64;
    assert!((1.0..2.0).contains(&reads), "{reads:.2} reads");
}

/// Reads these objects at once, over cables of so many bytes a second. Returns the bytes that the cables have carried.
async fn sent_for(client: &Client, cables: &[Cable], rate: u64, objects: &[u64]) -> u64 {
    for cable in cables {
        cable.limit(rate);
    }
    let carried = || cables.iter().map(Cable::answered).sum::<u64>();
    let before = carried();
    let read = async |object: &u64| {
        let content = Content::new(*object, LENGTH);
        let read = support::check(client, BUCKET, &object.to_string(), content).await;
        read.unwrap();
    };
    join_all(objects.iter().map(read)).await;
    carried() - before
}
