//! Who learns and changes the names of labels.

use super::downtime::operator;
use super::{CLUSTER, IDS, World, real_disks};
use ca::{Identity, Role};
use client::{MetadataRouter, RemoteMetadata};
use messages::accounts::NewAccessKey;
use messages::calls::RemoteServices;
use messages::labels::{GuardedChange, LabelLoad};
use messages::metadata::MetadataError;
use messages::{AccountService, LabelNames};
use rpc::AddressResolver;
use std::sync::Arc;
use types::label_catalogue::{LabelEntry, LabelKind};
use types::{Label, NodeId, TenantId};

fn gateway(world: &World, node: u64, label: Option<Label>) -> RemoteMetadata {
    let identity = Identity::server(CLUSTER, Role::Gateway, NodeId::new(node)).with_label(label);
    let credentials = world.authority.credentials(&identity, &[]).unwrap();
    let addresses: Arc<dyn AddressResolver> = Arc::new(world.book.clone());
    let _inside = world.outside.enter();
    RemoteServices(MetadataRouter::start(&credentials, CLUSTER, &IDS, &addresses).unwrap())
}

fn entry(kind: LabelKind, number: u32, name: &str) -> LabelEntry {
    LabelEntry {
        kind,
        number,
        name: name.to_owned(),
        abbreviation: None,
        colour: None,
    }
}

/// A gateway with a label learns the names that its label covers. Operators are told apart by their certificates.
/// Method: two gateways and two operators over the network.
#[test]
fn names_above_a_label_are_not_told() {
    let world = World::start(&real_disks(), |_| {});
    let (first, second) = (operator(&world, None), operator(&world, Some(2)));
    let renewed = operator(&world, Some(1));
    let bound = Label {
        level: 1,
        compartments: [3].into(),
        releasability: [].into(),
    };
    let (all, below) = (
        gateway(&world, 101, None),
        gateway(&world, 102, Some(bound)),
    );
    world.until_level(&first);
    let names = vec![
        entry(LabelKind::Level, 1, "RESTRICTED"),
        entry(LabelKind::Level, 2, "SECRET"),
        entry(LabelKind::Compartment, 3, "CRYPTO"),
        entry(LabelKind::Compartment, 4, "ATOMAL"),
        entry(LabelKind::Nation, 7, "DEU"),
    ];
    world.outside.block_on(async {
        assert_eq!(
            first.load_labels(names.clone()).await,
            Ok(LabelLoad::Loaded)
        );
        assert_eq!(first.labels().await, Ok(names.clone()));
        assert_eq!(all.label_names().await, Ok(names.clone()));
        let covered = vec![names[0].clone(), names[2].clone()];
        assert_eq!(below.label_names().await, Ok(covered));

        let misleading = vec![entry(LabelKind::Compartment, 3, "SECRET//CRYPTO")];
        let refused = first.load_labels(misleading).await;
        assert!(
            matches!(refused, Err(MetadataError::Malformed(_))),
            "{refused:?}"
        );

        all.add_user("ada".to_owned(), TenantId::new(0))
            .await
            .unwrap();
        let label = Label {
            compartments: [4].into(),
            ..Label::default()
        };
        let (user, given) = ("ada".to_owned(), None);
        all.add_key(NewAccessKey { user, label, given })
            .await
            .unwrap();
        let without = vec![names[0].clone()];
        let guarded = GuardedChange {
            kind: LabelKind::Compartment,
            number: 4,
            name: None,
        };
        assert_eq!(
            first.review_labels(without.clone()).await,
            Ok(vec![guarded])
        );
        for one in [&first, &renewed] {
            let waits = one.load_labels(without.clone()).await;
            assert!(matches!(waits, Ok(LabelLoad::Waiting { .. })), "{waits:?}");
        }
        assert_eq!(
            second.load_labels(without.clone()).await,
            Ok(LabelLoad::Loaded)
        );
        assert_eq!(second.labels().await, Ok(without));
    });
}
