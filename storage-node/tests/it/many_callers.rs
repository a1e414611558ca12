//! Many gateways with bursts against one storage server.

use crate::face::ClusterCertificates;
use crate::wire::{Fake, blocks};
use crate::world::{CLUSTER, DISK, run, shard};
use ca::Role;
use futures::future::join_all;
use messages::ShardStore;
use rpc::bulk::{BulkLimits, PoolLimits};
use std::sync::Arc;
use std::time::Duration;
use strongroom_storage_node::ServeLimits;
use tokio::runtime::Builder;
use types::{ByteCount, NodeId};

/// Each gateway sends two bursts of 128 requests, half of them uploads of `bytes`. The gateways share one thread, and the
/// server has another. Returns the failures.
async fn bursts(gateways: u64, bytes: usize, limits: ServeLimits, pool: PoolLimits) -> Vec<String> {
    let (certificates, fake) = (Arc::new(ClusterCertificates::new()), Fake::new());
    fake.answers.add_permits(1 << 20);
    let own_thread = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let serving = Arc::clone(&certificates);
    let server = own_thread.spawn(async move { serving.serve(fake, limits).await });
    let server = server.await.unwrap();
    let put = shard(DISK, 1, bytes, 0);
    let gateway = |number| {
        let own = certificates.of(CLUSTER, Role::Gateway, NodeId::new(100 + number));
        let caller = Arc::new(certificates.caller(&own, &server, pool.clone()));
        let put = put.clone();
        tokio::spawn(async move {
            let mut failures = Vec::new();
            for _ in 0..2 {
                let puts = join_all((0..64).map(|_| caller.put(put.clone())));
                let read = async |first| caller.read(blocks(first, 3)).await.err();
                let (puts, reads) = futures::join!(puts, join_all((0..64).map(read)));
                let puts = puts.into_iter().filter_map(Result::err);
                failures.extend(puts.map(|error| error.to_string()));
                failures.extend(reads.iter().flatten().map(ToString::to_string));
            }
            (failures, caller)
        })
    };
    let ended = join_all((0..gateways).map(gateway)).await;
    own_thread.shutdown_background();
    ended.into_iter().flat_map(|one| one.unwrap().0).collect()
}

/// The gateways want many times the connections and the memory that the server has, and keep their idle connections.
#[test]
fn bursts_of_many_gateways_fail_no_request() {
    let limits = ServeLimits {
        receive_memory: ByteCount::new(256 << 10),
        send_memory: ByteCount::new(512 << 10),
        memory_wait: Duration::from_secs(20),
        bulk: BulkLimits {
            connections: 48,
            ..BulkLimits::default()
        },
    };
    let pool = PoolLimits {
        connect: Duration::from_secs(20),
        ..PoolLimits::default()
    };
    assert_eq!(run(bursts(6, 60_000, limits, pool)), [""; 0]);
}

/// The same with the default limits, and as many gateways as a large cluster has.
#[test]
#[ignore = "sends 8 GiB; `cargo xtask test --all --part seeds` runs it"]
fn bursts_of_64_gateways_fail_no_request() {
    let failures = run(bursts(
        64,
        1 << 20,
        ServeLimits::default(),
        PoolLimits::default(),
    ));
    assert_eq!((failures.len(), failures.first()), (0, None));
}
