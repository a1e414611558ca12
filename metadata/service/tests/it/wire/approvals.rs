//! Approvals of access keys by two operators, whose certificates tell them apart.

use super::downtime::operator;
use super::{CLUSTER, IDS, World, credentials, real_disks};
use ca::Role;
use client::MetadataRouter;
use messages::accounts::NewAccessKey;
use messages::approvals::ApprovalSubject;
use messages::calls::RemoteServices;
use messages::metadata::MetadataError;
use messages::{AccountService, Approvals};
use rpc::AddressResolver;
use std::sync::Arc;
use types::{Label, NodeId, TenantId};

/// Even a stolen gateway certificate creates no key at a label before two operators have approved it. Another
/// certificate of the same operator does not count as a second operator.
#[test]
fn a_gateway_makes_the_keys_that_two_operators_approve() {
    let world = World::start(&real_disks(), |_| {});
    let gateway = credentials(&world.authority, Role::Gateway, NodeId::new(101));
    let addresses: Arc<dyn AddressResolver> = Arc::new(world.book.clone());
    let inside = world.outside.enter();
    let gateway =
        RemoteServices(MetadataRouter::start(&gateway, CLUSTER, &IDS, &addresses).unwrap());
    drop(inside);
    let first = operator(&world, None);
    let (renewed, second) = (operator(&world, Some(1)), operator(&world, Some(2)));
    world.until_level(&first);
    let label = Label {
        level: 2,
        ..Label::default()
    };
    let subject = ApprovalSubject::AddKey {
        user: "ada".to_owned(),
        label: label.clone(),
    };
    let add = || {
        gateway.add_key(NewAccessKey {
            user: "ada".to_owned(),
            label: label.clone(),
            given: None,
        })
    };
    world.outside.block_on(async {
        let tenant = TenantId::new(0);
        gateway.add_user("ada".to_owned(), tenant).await.unwrap();
        assert_eq!(first.key_rule().await.unwrap().operators, 1);
        first.require_two_operators().await.unwrap();
        for (by, approved) in [(&first, false), (&renewed, false), (&second, true)] {
            let refused = add().await;
            assert!(
                matches!(refused, Err(MetadataError::NotApproved(_))),
                "{refused:?}"
            );
            let number = by.request_approval(subject.clone()).await.unwrap();
            assert_eq!(by.approve_request(number).await, Ok(approved));
        }
        let rule = second.key_rule().await.unwrap();
        let [request] = &rule.requests[..] else {
            panic!("{rule:?}");
        };
        assert_eq!((rule.operators, request.approved_by), (2, Some(2)));
        assert_eq!(add().await.unwrap().key.label, label);
        assert_eq!(first.key_rule().await.unwrap().requests, []);
    });
}
