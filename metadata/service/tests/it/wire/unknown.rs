//! Calls of a newer build to an older one.

use super::{CLUSTER, IDS, World, credentials, real_disks};
use ca::Role;
use client::MetadataRouter;
use messages::calls::{Call, RetrySafety, Transport};
use messages::metadata::MetadataError;
use rpc::AddressResolver;
use std::sync::Arc;
use std::time::{Duration, Instant};
use types::NodeId;

/// A call that the server does not know is refused at once, so that nobody waits for an answer.
#[test]
fn an_unknown_call_is_told_from_a_failed_one() {
    let world = World::start(&real_disks(), |_| {});
    let credentials = credentials(&world.authority, Role::Gateway, NodeId::new(9));
    let addresses: Arc<dyn AddressResolver> = Arc::new(world.book.clone());
    let inside = world.outside.enter();
    let servers = MetadataRouter::start(&credentials, CLUSTER, &IDS, &addresses).unwrap();
    drop(inside);
    world.leader();
    for path in ["/metadata/foresee", "/upkeep/foresee"] {
        let call = Call {
            path,
            body: Vec::new(),
            repeat: RetrySafety::Idempotent,
        };
        let began = Instant::now();
        let answer = world.outside.block_on(servers.send(call));
        assert_eq!(answer, Err(MetadataError::NoSuchCall), "{path}");
        assert!(
            began.elapsed() < Duration::from_secs(5),
            "{path}: {:?}",
            began.elapsed()
        );
    }
}
