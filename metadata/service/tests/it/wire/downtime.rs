//! Operators are distinguished by their certificates.

use super::{CLUSTER, IDS, World, eventually, real_disks};
use ca::Identity;
use client::{MetadataRouter, RemoteMetadata};
use messages::DowntimeService;
use messages::calls::RemoteServices;
use messages::metadata::MetadataError;
use rpc::AddressResolver;
use std::sync::Arc;
use types::NodeId;

const DAY: u64 = 24 * 3_600_000;

pub(super) fn operator(world: &World, number: Option<u64>) -> RemoteMetadata {
    let identity = Identity {
        node: number.map(NodeId::new),
        ..Identity::operator(CLUSTER)
    };
    let credentials = world.authority.credentials(&identity, &[]).unwrap();
    let addresses: Arc<dyn AddressResolver> = Arc::new(world.book.clone());
    let _inside = world.outside.enter();
    RemoteServices(MetadataRouter::start(&credentials, CLUSTER, &IDS, &addresses).unwrap())
}

/// Another operator, with another number, has to approve proposed downtime. Another certificate of the same operator is
/// not enough. The first operator has no number.
#[test]
fn two_operators_add_time() {
    let world = World::start(&real_disks(), |_| {});
    let first = operator(&world, None);
    eventually("time passes", || {
        let time = world.outside.block_on(first.cluster_time());
        time.is_ok_and(|time| time.now_ms > 0)
    });
    let (renewed, second) = (operator(&world, Some(1)), operator(&world, Some(2)));
    world.outside.block_on(async {
        let proposed = first.propose_downtime(DAY, "the data centre moved".into());
        let number = proposed.await.unwrap();
        for own in [&first, &renewed] {
            let refused = own.approve_downtime(number).await;
            assert!(
                matches!(refused, Err(MetadataError::TimeUnchanged(_))),
                "{refused:?}"
            );
        }
        let before = first.cluster_time().await.unwrap();
        assert!(before.now_ms < DAY && before.added_ms == 0);
        second.approve_downtime(number).await.unwrap();
        let after = first.cluster_time().await.unwrap();
        assert!(after.now_ms >= before.now_ms + DAY);
        let last = after.last.unwrap();
        let by = (last.number, last.proposed_by, last.approved_by);
        assert_eq!((after.added_ms, by), (DAY, (number, 1, Some(2))));
    });
}
